// The JavaScript worker of interfaces.py: node javascript.mjs [drizzle]
//
// workers.py describes its requests. PostgreSQL gets pg, and the file gets @libsql/client.

import { performance } from "node:perf_hooks";
import process from "node:process";
import { createInterface } from "node:readline";

/**
 * @typedef {{ work: string, url: string, sql: string, keys: number[], items: unknown[][] }} Request
 * @typedef {object} Driver
 * @property {() => Promise<object[]>} fetch
 * @property {(key: number) => Promise<object[]>} read
 * @property {(item: unknown[]) => Promise<unknown>} insert
 * @property {(items: unknown[][]) => Promise<unknown>} load
 */

const USES_DRIZZLE = process.argv[2] === "drizzle";
const ROWS_PER_INSERT = 500;
const UNNEST = "INSERT INTO item SELECT * FROM unnest($1::int8[], $2::text[], $3::int8[], $4::float8[], $5::text[])";

/**
 * Imports a package without its types, so that a check of this file needs no installation.
 * @param {string} name
 */
const untyped = (name) => import(name);

const { default: pg } = await untyped("pg");
const quire = await untyped("@quire/client");
const libsql = await untyped("@libsql/client");
pg.types.setTypeParser(pg.types.builtins.INT8, Number);

/**
 * @param {any} client
 * @param {string} sql
 * @returns {Driver}
 */
function libsqlDriver(client, sql) {
  return {
    fetch: async () => (await client.execute(sql)).rows,
    read: async (key) => (await client.execute(sql, [key])).rows,
    insert: (item) => client.execute(sql, item),
    load: (items) => client.batch(items.map((item) => [sql, item]), "write"),
  };
}

/**
 * @param {any} client
 * @param {string} text
 * @returns {Driver}
 */
function pgDriver(client, text) {
  // With a name, pg prepares the statement only once.
  const run = async (/** @type {unknown[]} */ values) => (await client.query({ name: "work", text, values })).rows;
  return {
    fetch: () => run([]),
    read: (key) => run([key]),
    insert: run,
    // pg has no batches, so each column becomes an array.
    load: (items) => client.query(UNNEST, items[0].map((_, column) => items.map((item) => item[column]))),
  };
}

/**
 * @param {any} client
 * @param {boolean} isPostgres
 * @returns {Promise<Driver>}
 */
async function drizzleDriver(client, isPostgres) {
  const { eq } = await untyped("drizzle-orm");
  const { drizzle } = await untyped(isPostgres ? "drizzle-orm/node-postgres" : "drizzle-orm/libsql");
  const core = await untyped(isPostgres ? "drizzle-orm/pg-core" : "drizzle-orm/sqlite-core");
  const integer = () => (isPostgres ? core.bigint({ mode: "number" }) : core.integer());
  const table = (isPostgres ? core.pgTable : core.sqliteTable)("item", {
    id: integer().primaryKey(),
    name: core.text(),
    quantity: integer(),
    price: isPostgres ? core.doublePrecision() : core.real(),
    day: core.text(),
  });

  const db = drizzle({ client });
  const fields = (/** @type {unknown[]} */ [id, name, quantity, price, day]) => ({ id, name, quantity, price, day });
  return {
    fetch: () => db.select().from(table),
    read: (key) => db.select().from(table).where(eq(table.id, key)),
    insert: (item) => db.insert(table).values(fields(item)),
    load: (items) =>
      db.transaction(async (/** @type {any} */ transaction) => {
        for (let start = 0; start < items.length; start += ROWS_PER_INSERT) {
          await transaction.insert(table).values(items.slice(start, start + ROWS_PER_INSERT).map(fields));
        }
      }),
  };
}

/** @param {string} url */
async function connect(url) {
  if (url.startsWith("postgres:")) {
    const client = new pg.Client(url);
    await client.connect();
    return client;
  }
  const { createClient } = url.startsWith("quire:") ? quire : libsql;
  const client = createClient({ url: url.replace("sqlite:", "file:") });
  await client.execute("SELECT 1");
  return client;
}

/**
 * @param {Driver} driver
 * @param {Request} request
 */
async function run(driver, { work, keys, items }) {
  const rows = [];
  switch (work) {
    case "fetch":
      return driver.fetch();
    case "read":
      for (const key of keys) rows.push(...(await driver.read(key)));
      break;
    case "insert":
      for (const item of items) await driver.insert(item);
      break;
    case "load":
      await driver.load(items);
      break;
    default:
      throw new Error(`unknown work ${work}`);
  }
  return rows;
}

for await (const line of createInterface({ input: process.stdin })) {
  /** @type {Request} */
  const request = JSON.parse(line);
  const client = await connect(request.url);
  const isPostgres = client instanceof pg.Client;
  const plainDriver = isPostgres ? pgDriver : libsqlDriver;
  const driver = USES_DRIZZLE ? await drizzleDriver(client, isPostgres) : plainDriver(client, request.sql);

  const began = performance.eventLoopUtilization();
  const rows = await run(driver, request);
  const { active, idle } = performance.eventLoopUtilization(began);
  const times = { seconds: (active + idle) / 1000, client_seconds: active / 1000 };

  await (isPostgres ? client.end() : client.close());
  process.stdout.write(`${JSON.stringify({ ...times, rows: rows.map(Object.values) })}\n`);
}
