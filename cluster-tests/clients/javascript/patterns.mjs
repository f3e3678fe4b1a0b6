// Four workers of drizzle or Prisma move money between two rows, with `quire concurrent on`. Each
// transaction reads the rows that it changes, so most of them conflict. With the loop that the
// manual shows, every call must succeed once.
//
// Usage: node patterns.mjs URL drizzle|prisma

import assert from "node:assert/strict";
import process from "node:process";

import { createClient } from "@libsql/client/http";

import { retrying } from "@quire/client";

const [url, scenario] = process.argv.slice(2);
const WORKERS = 4;
const ROUNDS = 8;
const CALLS = WORKERS * ROUNDS;

const firstRuns = Array.from({ length: WORKERS }, () => {
  const run = {};
  run.hasWorked = new Promise((resolve) => (run.note = resolve));
  return run;
});

/** Makes the first runs of all workers overlap. */
async function meet(worker) {
  firstRuns[worker].note();
  await Promise.all(firstRuns.map((run) => run.hasWorked));
}

/** Returns a function that runs one transfer. It calls `pause` before its commit. */
async function drizzleWorker() {
  const { eq, sql } = await import("drizzle-orm");
  const { integer, sqliteTable } = await import("drizzle-orm/sqlite-core");
  const { drizzle } = await import("drizzle-orm/libsql/http");
  const author = sqliteTable("Author", { id: integer().primaryKey(), score: integer() });
  const client = createClient({ url });

  // drizzle's own `db.transaction` sends BEGIN IMMEDIATE. This is the manual's concurrent form.
  async function concurrently(work) {
    const transaction = await client.transaction("deferred");
    try {
      const result = await work(drizzle({ client: transaction }));
      await transaction.commit();
      return result;
    } finally {
      transaction.close();
    }
  }

  const add = async (tx, id, amount) => {
    const change = tx.update(author).set({ score: sql`score + ${amount}` });
    return (await change.where(eq(author.id, id)).returning())[0].score;
  };
  return (pause) =>
    concurrently(async (tx) => {
      const scores = [await add(tx, 1, -1), await add(tx, 2, 1)];
      await pause();
      return scores;
    });
}

async function prismaWorker() {
  const { PrismaLibSql } = await import("@prisma/adapter-libsql");
  const { PrismaClient } = await import("./generated/index.js");
  const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
  const prisma = new PrismaClient({ adapter: new PrismaLibSql({ url }), transactionOptions });
  const change = async (tx, id, score) =>
    (await tx.author.update({ where: { id }, data: { score } })).score;
  return (pause) =>
    prisma.$transaction(async (tx) => {
      const scores = [await change(tx, 1, { decrement: 1 }), await change(tx, 2, { increment: 1 })];
      await pause();
      return scores;
    });
}

const observer = createClient({ url });
await observer.executeMultiple(`
  CREATE TABLE Author (id INTEGER PRIMARY KEY, name TEXT, big BIGINT, score REAL, photo BLOB,
    born DATETIME);
  INSERT INTO Author (id, name, score) VALUES (1, 'a', 0), (2, 'b', 0)`);

let runs = 0;
const results = [];
async function work(worker) {
  const transfer = await { drizzle: drizzleWorker, prisma: prismaWorker }[scenario]();
  for (let round = 0; round < ROUNDS; round++) {
    const run = () => {
      runs++;
      return transfer(() => meet(worker));
    };
    results.push(await retrying(run));
  }
}
await Promise.all(firstRuns.map((_, worker) => work(worker)));

assert.ok(runs > CALLS, "no transaction met a conflict");
const inOrder = Array.from({ length: CALLS }, (_, at) => [-at - 1, at + 1]);
assert.deepEqual(
  results.sort((one, other) => one[1] - other[1]),
  inOrder,
);
const stored = await observer.execute("SELECT score FROM Author ORDER BY id");
assert.deepEqual(
  stored.rows.map((row) => row.score),
  [-CALLS, CALLS],
);
process.stdout.write(`ok ${scenario}: ${runs} runs of ${CALLS} calls\n`);
