// drizzle and Prisma work through faults, and then each write must be stored as it was answered.
//
// Usage: node faults.mjs direct|dropping|mixed
//
// `dropping` reaches the members through relays that drop answers. `mixed` does too, and allows
// failures, because some members are of the last release. The program answers the line `progress`
// once each kind of work has finished again, and ends at the line `stop`.

import assert from "node:assert/strict";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

import { count, eq } from "drizzle-orm";
import { drizzle } from "drizzle-orm/libsql";
import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";

import { PrismaClient } from "../generated/index.js";
import { AUTHORS, PrismaQuire, SERVERS, column, createClient, hear, pass, relayTo, retrying, say, urlOf } from "./support.mjs";

const mode = process.argv[2];
const direct = createClient(urlOf("shop"));
await direct.executeMultiple(AUTHORS);

let answers = 0;
let drops = 0;
const dropsAnswer = () => ++answers % 97 === 0 && ++drops;
const addresses = mode === "direct" ? SERVERS : await Promise.all(SERVERS.map((it) => relayTo(it, dropsAnswer)));
const url = urlOf("shop", addresses);

const author = sqliteTable("Author", { id: integer().primaryKey(), name: text() });
const db = drizzle({ client: createClient(url) });
const prisma = new PrismaClient({ adapter: new PrismaQuire(url) });

const add = (on, name) => on.insert(author).values({ name });
const create = (on, name) => on.author.create({ data: { name } });
const countTaken = (on) => on.select({ n: count() }).from(author).where(eq(author.name, "taken"));

/** Each work stores `name` this many times, or is refused. */
const WORKS = {
  read: [0, async () => assert.deepEqual(await countTaken(db), [{ n: 1 }])],
  write: [1, async (name) => assert.equal((await add(db, name).returning())[0].name, name)],
  batch: [2, (name) => db.batch([add(db, name), countTaken(db), add(db, name)])],
  transaction: [2, (name) => retrying(() => db.transaction(async (tx) => {
    await add(tx, name);
    await tx.transaction((inner) => add(inner, name));
  }))],
  refusedBatch: [/UNIQUE/, (name) => db.batch([add(db, name), add(db, "taken")])],
  prismaRead: [0, async () => assert.equal(await prisma.author.count({ where: { name: "taken" } }), 1)],
  prismaWrite: [1, async (name) => assert.equal((await create(prisma, name)).name, name)],
  prismaTransaction: [2, (name) => retrying(() => prisma.$transaction(async (tx) => {
    await create(tx, name);
    await create(tx, name);
  }))],
  prismaArray: [2, (name) => retrying(() => prisma.$transaction([create(prisma, name), create(prisma, name)]))],
  prismaRefused: [/P2002/, () => create(prisma, "taken")],
};

/** The numbers of rows that each name may have. */
const allowed = new Map([["taken", [1]]]);
const finished = Object.fromEntries(Object.keys(WORKS).map((kind) => [kind, 0]));
const failures = [];
let isStopping = false;

async function keepWorking([kind, [expected, work]]) {
  const rows = expected instanceof RegExp ? 0 : expected;
  while (!isStopping) {
    const name = `${kind} ${finished[kind]}`;
    try {
      await work(name);
      assert.equal(rows, expected, `${name} was not refused`);
      allowed.set(name, [rows]);
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
      const said = `${error.code} ${error.message} ${error.cause?.message}`;
      allowed.set(name, said.includes("OUTCOME_UNKNOWN") ? [0, rows] : [0]);
      if (!(expected instanceof RegExp && expected.test(said))) failures.push(`${name}: ${said}`);
    }
    finished[kind]++;
    await sleep(10);
  }
}

const working = Promise.all(Object.entries(WORKS).map(keepWorking));
while ((await hear()) === "progress") {
  const before = { ...finished };
  while (Object.keys(WORKS).some((kind) => finished[kind] < before[kind] + 3)) await sleep(10);
  say("done");
}
isStopping = true;
await working;

const stored = new Map();
for (const name of await column(direct, "SELECT name FROM Author")) stored.set(name, (stored.get(name) ?? 0) + 1);
for (const name of new Set([...allowed.keys(), ...stored.keys()])) {
  assert.ok(allowed.get(name).includes(stored.get(name) ?? 0), `${name} is stored ${stored.get(name) ?? 0} times`);
}
if (mode !== "mixed") assert.deepEqual(failures, []);
if (mode !== "direct") assert.ok(drops > 0, "no answer was dropped");
process.stderr.write(`${allowed.size} calls, ${failures.length} failed, ${drops} answers dropped\n`);
pass();
