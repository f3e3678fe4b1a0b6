// JavaScript's drivers for ../commits/count.py, which describes the lines.

import process from "node:process";
import { createInterface } from "node:readline";

import { retrying } from "@quire/client";

const { ADDRESS, DATABASE, DRIVER } = process.env;
const urlOf = (scheme) => `${scheme}://${ADDRESS}/db/${DATABASE}/`;

async function libsql(scheme) {
  const { createClient } = await import(`@libsql/client/${scheme}`);
  const connect = () => createClient({ url: urlOf(scheme) });
  let client = connect();
  let transaction;
  return {
    traits: "concurrent manual",
    async run(query, insert) {
      transaction = await client.transaction("deferred");
      await transaction.execute(query);
      await transaction.execute(insert);
      await transaction.commit();
    },
    execute: (insert) => transaction.execute(insert),
    commit: () => transaction.commit(),
    rollback: () => transaction.rollback(),
    reset() {
      client.close();
      client = connect();
    },
  };
}

/** The client sends BEGIN, the statements and COMMIT in one request. */
async function batch(scheme) {
  const { createClient } = await import(`@libsql/client/${scheme}`);
  const client = createClient({ url: urlOf(scheme) });
  return { traits: "immediate", run: (...texts) => client.batch(texts, "deferred") };
}

/** drizzle's own transactions begin with BEGIN IMMEDIATE. */
async function drizzle(scheme, repeat) {
  const { drizzle: open } = await import(`drizzle-orm/libsql/${scheme}`);
  const db = open(urlOf(scheme));
  const run = (query, insert) =>
    db.transaction(async (tx) => {
      await tx.all(query);
      await tx.run(insert);
    });
  return { traits: "immediate", run: (...texts) => repeat(() => run(...texts)) };
}

async function prisma(repeat) {
  const { PrismaLibSql } = await import("@prisma/adapter-libsql");
  const { PrismaClient } = await import("./generated/index.js");
  const adapter = new PrismaLibSql({ url: urlOf("http") });
  const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
  const db = new PrismaClient({ adapter, transactionOptions });
  const run = (query, insert) =>
    db.$transaction(async (tx) => {
      await tx.$queryRawUnsafe(query);
      await tx.$executeRawUnsafe(insert);
    });
  const traits = repeat === retrying ? "concurrent repeats" : "concurrent";
  return { traits, run: (...texts) => repeat(() => run(...texts)) };
}

async function knex() {
  const { default: open } = await import("knex");
  const { default: client } = await import("@libsql/knex-libsql");
  const connect = () => {
    const connection = { filename: urlOf("ws") };
    return open({ client, connection, useNullAsDefault: true, pool: { min: 1, max: 1 } });
  };
  let db = connect();
  let transaction;
  return {
    traits: "concurrent manual",
    async run(query, insert) {
      transaction = await db.transaction();
      await transaction.raw(query);
      await transaction.raw(insert);
      await transaction.commit();
      await transaction.executionPromise;
    },
    execute: (insert) => transaction.raw(insert),
    commit: () => transaction.commit().then(() => transaction.executionPromise),
    rollback: () => transaction.rollback(),
    reset() {
      db = connect();
    },
  };
}

const once = (transaction) => transaction();
const drivers = {
  libsql: {
    "@libsql/client/http": () => libsql("http"),
    "@libsql/client/ws": () => libsql("ws"),
    "@libsql/client/http/batch": () => batch("http"),
    "@libsql/client/ws/batch": () => batch("ws"),
  },
  orms: {
    "drizzle/http": () => drizzle("http", once),
    "drizzle/http/retrying": () => drizzle("http", retrying),
    "drizzle/ws/retrying": () => drizzle("ws", retrying),
    prisma: () => prisma(once),
    "prisma/retrying": () => prisma(retrying),
    knex,
  },
};

const [name, make] = Object.entries(drivers[process.argv[2]])[Number(DRIVER)] ?? process.exit(0);
const driver = await make();
const say = (line) => process.stdout.write(`${line.replaceAll("\n", " ")}\n`);
say(`driver ${name} ${driver.traits}`);
for await (const line of createInterface({ input: process.stdin })) {
  const [command, ...texts] = line.split("\t");
  try {
    await driver[command](...texts);
    say("answer ok");
  } catch (error) {
    say(`answer error ${error.code ?? ""} ${error.message} ${error.cause?.message ?? ""}`);
  }
}
