// Repeats a whole transaction. It works with each client of libSQL, and the ORMs on it.
//
// Invariant: only the code or the start of a message decides. The rest can hold a user's text.

import { setTimeout as sleep } from "node:timers/promises";

const RUNS_MAX = 20;
const TOTAL_MS_MAX = 60_000;
const PAUSE_MS_MAX = 200;
const CAUSES_MAX = 8;

/** libSQL's messages begin with their code, and those of a batch have it twice. */
const NOT_STORED = new RegExp(
  "^(SQLITE_BUSY\\w*|TRANSACTION_LOST|NOT_LEADER): " +
    "|^(SQLITE_CONSTRAINT\\w*: )+the transaction was rolled back because another transaction",
);

/** Prisma has its own time limits for a transaction, and a change of leader can exceed them. */
const PRISMA_TIMEOUT = /Unable to start a transaction in the given time|cannot be executed on an expired transaction/;

/**
 * Returns the error of the client that an ORM has wrapped, and the errors around it.
 * @param {any} error
 */
function causesOf(error) {
  const causes = [];
  for (let it = error; it && causes.length < CAUSES_MAX; it = it.meta?.driverAdapterError ?? it.cause) causes.push(it);
  return causes;
}

/** @param {unknown} error */
function hasStoredNothing(error) {
  return causesOf(error).some((it) => {
    const message = String(it.originalMessage ?? it.message);
    return it.code === "P2028" ? PRISMA_TIMEOUT.test(message) : NOT_STORED.test(message);
  });
}

/** @type {typeof import("../types/index.mjs").retrying} */
export async function retrying(transaction) {
  const deadline = performance.now() + TOTAL_MS_MAX;
  for (let run = 1; ; run++) {
    try {
      return await transaction();
    } catch (error) {
      if (run === RUNS_MAX || performance.now() >= deadline || !hasStoredNothing(error)) throw error;
      await sleep(Math.random() * Math.min(2 ** run, PAUSE_MS_MAX));
    }
  }
}
