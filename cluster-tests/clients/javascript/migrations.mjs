// Unmodified migration tools change a schema with foreign keys, and keep every row.
//
// Usage: node migrations.mjs URLS drizzle-kit|prisma-sql|payload-sql|knex
//
// The arguments are those of clients.mjs. After the line `kill the leader` or `let the streams
// expire`, the program waits for the line `done`.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import process from "node:process";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { createClient } from "@libsql/client";

const [[url], scenario] = [process.argv[2].split(","), process.argv[3]];
const config = { url, authToken: process.env.QUIRE_TEST_TOKEN };
const input = createInterface({ input: process.stdin });
const lines = input[Symbol.asyncIterator]();
const db = createClient(config);
const same = assert.deepEqual;

const FILL = "INSERT INTO parent (id, name) VALUES (1, 'a'); INSERT INTO child VALUES (1)";

/** @param {string} line */
async function ask(line) {
  process.stdout.write(`${line}\n`);
  same((await lines.next()).value, "done");
}

/** @param {string} sql */
const rows = async (sql) => (await db.execute(sql)).rows.map((row) => Array.from(row));

/**
 * Checks that both rows are there, and that the parent's definition has changed.
 * @param {RegExp} definition
 */
async function check(definition) {
  same(await rows("SELECT name FROM parent JOIN child ON parent = id"), [["a"]]);
  assert.match((await rows("SELECT sql FROM sqlite_schema WHERE name = 'parent'"))[0][0], definition);
  await assert.rejects(db.execute("INSERT INTO child VALUES (9)"), { code: "SQLITE_CONSTRAINT" });
}

async function drizzleKit() {
  // The schema imports drizzle-orm, so its directory must be below this one.
  const dir = await mkdtemp("scratch-");
  /** @type {(command: string, dialect: string, name: string) => Promise<unknown>} */
  const kit = async (command, dialect, name) => {
    // Only the dialect turso has a field for the token.
    const dbCredentials = dialect === "turso" ? config : { url: `${url}?authToken=${config.authToken}` };
    const settings = { dialect, schema: `${dir}/schema.ts`, out: `${dir}/out`, dbCredentials };
    await writeFile(`${dir}/config.json`, JSON.stringify(settings));
    await writeFile(
      `${dir}/schema.ts`,
      `import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
      export const parent = sqliteTable("parent", { id: integer().primaryKey(), name: ${name} });
      export const child = sqliteTable("child", {
        parent: integer().references(() => parent.id, { onDelete: "cascade" }),
      });`,
    );
    const words = ["node_modules/drizzle-kit/bin.cjs", command, `--config=${dir}/config.json`];
    return promisify(execFile)(process.execPath, words);
  };
  try {
    await kit("generate", "sqlite", "text()");
    await kit("generate", "sqlite", "text().notNull()");
    await kit("push", "sqlite", "text()");
    await db.executeMultiple(FILL);
    // This dialect sends the PRAGMA on a stream of its own.
    await kit("push", "sqlite", "text().notNull()");
    await check(/`name` text NOT NULL\n/);
    await kit("push", "turso", "text().notNull().default('x')");
    await check(/text NOT NULL DEFAULT 'x'/);

    // The tables exist, so the first migration must do nothing.
    const [first] = JSON.parse(await readFile(`${dir}/out/meta/_journal.json`, "utf8")).entries;
    await writeFile(`${dir}/out/${first.tag}.sql`, "SELECT 1");
    await kit("migrate", "sqlite", "text().notNull()");
    await check(/`name` text NOT NULL\n/);
  } finally {
    await rm(dir, { recursive: true });
  }
}

async function prismaSql() {
  const { PrismaLibSql } = await import("@prisma/adapter-libsql");
  const adapter = await new PrismaLibSql(config).connect();
  await adapter.executeScript(`CREATE TABLE parent (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE child (parent INTEGER REFERENCES parent ON DELETE CASCADE); ${FILL}`);
  /** @param {string} name */
  const migration = (name) => `-- RedefineTables
    PRAGMA defer_foreign_keys=ON;
    PRAGMA foreign_keys=OFF;
    CREATE TABLE "new_parent" ("id" INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT, "name" ${name});
    INSERT INTO "new_parent" ("id", "name") SELECT "id", "name" FROM "parent";
    DROP TABLE "parent";
    ALTER TABLE "new_parent" RENAME TO "parent";
    PRAGMA foreign_keys=ON;
    PRAGMA defer_foreign_keys=OFF;`;
  await adapter.executeScript(migration("TEXT NOT NULL"));
  await check(/TEXT NOT NULL/);
  await adapter.executeScript(`BEGIN; ${migration("TEXT DEFAULT 1")} COMMIT;`);
  await check(/TEXT DEFAULT 1/);
  await db.migrate(migration("TEXT UNIQUE").split(";").slice(0, -1));
  await check(/TEXT UNIQUE/);
  // `prisma db push` sends each statement alone.
  for (const sql of migration("TEXT DEFAULT 2").split(";").slice(0, -1)) {
    await adapter.executeRaw({ sql, args: [], argTypes: [] });
  }
  await check(/TEXT DEFAULT 2/);
  await adapter.dispose();
}

/**
 * Payload sends each statement of a migration alone, with `execute()`. Such a migration must get
 * past its first PRAGMA over HTTPS. Over a WebSocket, a DELETE after that PRAGMA must not remove
 * the child rows.
 */
async function payloadSql() {
  await db.executeMultiple(`CREATE TABLE parent (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE child (parent INTEGER REFERENCES parent ON DELETE CASCADE); ${FILL}`);
  for (const scheme of ["https", "wss"]) {
    const app = createClient({ ...config, url: url.replace("https", scheme) });
    const rebuild = [
      `CREATE TABLE \`__new_parent\` (\`id\` integer PRIMARY KEY NOT NULL, \`name\` text DEFAULT '${scheme}');`,
      'INSERT INTO `__new_parent`("id", "name") SELECT "id", "name" FROM `parent`;',
      "DROP TABLE `parent`;",
      "ALTER TABLE `__new_parent` RENAME TO `parent`;",
    ];
    // drizzle-kit puts the PRAGMAs around only the first rebuild of a migration.
    for (const sql of ["PRAGMA foreign_keys=OFF;", ...rebuild, "PRAGMA foreign_keys=ON;", ...rebuild]) {
      await app.execute(sql);
    }
    await check(new RegExp(`DEFAULT '${scheme}'`));

    // The error's advice works.
    const reload = ["DELETE FROM parent", "INSERT INTO parent VALUES (1, 'a')"];
    await app.execute("PRAGMA foreign_keys=OFF");
    await assert.rejects(app.execute(reload[0]), { message: /migrate\(\)/ });
    await app.migrate(reload);
    await app.execute("PRAGMA foreign_keys=ON");
    await check(/parent/);

    const insert = "INSERT INTO parent VALUES (2, 'undone')";
    const byHand = app.execute("BEGIN").then(() => app.execute(insert));
    await assert.rejects(byHand, { message: /transaction\(\)/ });
    const setting = app.batch(["PRAGMA recursive_triggers=ON"]).then(() => app.execute(insert));
    await assert.rejects(setting, { message: /no effect/ });
    const transaction = await app.transaction();
    await transaction.executeMultiple(insert);
    transaction.close();
    await app.execute("DELETE FROM parent WHERE id = 1");
    same(await rows("SELECT id FROM parent UNION ALL SELECT parent FROM child"), []);
    await app.executeMultiple(FILL);
    app.close();
  }
}

async function knex() {
  const { default: open } = await import("knex");
  const { default: client } = await import("@libsql/knex-libsql");
  const connection = { filename: `${url}?authToken=${config.authToken}` };
  // With one connection, each query must use the stream that was lost.
  const app = open({ client, connection, useNullAsDefault: true, pool: { min: 1, max: 1 } });
  const migrations = [];
  const migrationSource = {
    getMigrations: async () => [...migrations.keys()],
    getMigrationName: (at) => `step ${at}`,
    getMigration: async (at) => ({ up: migrations[at], down: async () => {} }),
  };
  /** @param {(on: import("knex").Knex) => Promise<unknown>} up */
  const migrate = (up) => migrations.push(up) && app.migrate.latest({ migrationSource });
  const change = (edit) => migrate((on) => on.schema.alterTable("parent", edit));

  await migrate((on) =>
    on.schema
      .createTable("parent", (t) => [t.increments(), t.text("name"), t.text("old")])
      .createTable("child", (t) => t.integer("parent").references("parent.id").onDelete("CASCADE")),
  );
  await db.executeMultiple(FILL);
  await change((t) => t.text("name").notNullable().alter());
  await check(/`name` text NOT NULL/i);
  await change((t) => [t.dropColumn("old"), t.setNullable("name")]);
  await check(/`name` text( NULL)?\)/i);

  for (const loss of ["let the streams expire", "kill the leader"]) {
    await app("parent").insert({ name: loss });
    await ask(loss);
    same(await app("parent").where({ name: loss }).delete(), 1);
  }
  const interrupted = app.transaction(async (tx) => {
    await tx("parent").insert({ name: "no" });
    await ask("kill the leader");
    await tx("parent").insert({ name: "never" });
  });
  await assert.rejects(interrupted, { code: /STREAM_EXPIRED|TRANSACTION_LOST/ });
  same(await app("parent").pluck("name"), ["a"]);
  await app.destroy();
}

await { "drizzle-kit": drizzleKit, "prisma-sql": prismaSql, "payload-sql": payloadSql, knex }[scenario]();
process.stdout.write(`ok ${scenario}\n`);
input.close();
process.stdin.destroy();
