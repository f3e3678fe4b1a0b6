// Repeats a whole transaction. It works with each client of libSQL, and the ORMs on it.
//
// Invariant: an error's code decides, and says that nothing is stored. A message can hold a user's text.

import { setTimeout as sleep } from "node:timers/promises";

const RUNS_MAX = 20;
const TOTAL_MS_MAX = 60_000;
const PAUSE_MS_MAX = 200;
const CAUSES_MAX = 8;

const NOT_STORED = /^(SQLITE_BUSY\w*|TRANSACTION_LOST|NOT_LEADER)$/;

/** A concurrent transaction has broken a constraint only at its COMMIT. */
const CAME_SECOND = "the transaction was rolled back because another transaction";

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

/**
 * Prisma keeps only the message of some errors. A message of libSQL begins with its code.
 * @param {any} error
 * @returns {string}
 */
function codeOf(error) {
  return error.originalMessage?.split(":", 1)[0] ?? String(error.code);
}

/**
 * @param {any} error
 * @param {number} run
 */
function isWorthRepeating(error, run) {
  const code = codeOf(error);
  const message = String(error.originalMessage ?? error.message);
  if (code === "P2028") return PRISMA_TIMEOUT.test(message);
  if (code.startsWith("SQLITE_CONSTRAINT")) return message.includes(CAME_SECOND);
  // The cluster may have stalled. If the function itself idles for too long, it would do so again.
  if (code === "STREAM_EXPIRED") return run === 1;
  return NOT_STORED.test(code);
}

/** @type {typeof import("../types/index.mjs").retrying} */
export async function retrying(transaction) {
  const deadline = performance.now() + TOTAL_MS_MAX;
  for (let run = 1; ; run++) {
    try {
      return await transaction();
    } catch (error) {
      const isOver = run === RUNS_MAX || performance.now() >= deadline;
      if (isOver || !causesOf(error).some((cause) => isWorthRepeating(cause, run))) throw error;
      await sleep(Math.random() * Math.min(2 ** run, PAUSE_MS_MAX));
    }
  }
}
