// drizzle-kit 1.0, Kysely and better-auth work unchanged. The arguments are those of ../own.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import process from "node:process";

import { LibsqlDialect } from "@libsql/kysely-libsql";
import { betterAuth } from "better-auth";
import { getMigrations } from "better-auth/db/migration";
import { Kysely } from "kysely";

import { FILES, SERVERS, column, createClient, pass, retrying, urlOf } from "../own/support.mjs";

const authToken = readFileSync(`${FILES}/admin.token`, "utf8").trim();
const curl = (...words) => execFileSync("curl", ["-sf", "--cacert", `${FILES}/ca.pem`, "--oauth2-bearer", authToken, ...words]);
const pushed = createClient(urlOf("pushed"));
await pushed.execute("SELECT 1");

// The schema imports drizzle-orm, so its directory must be below this one.
const dir = mkdtempSync("scratch-");
process.on("exit", () => rmSync(dir, { recursive: true }));

function push(dialect, columns) {
  const url = `https://${SERVERS[0]}/db/pushed/?authToken=${authToken}`;
  const config = { dialect, schema: `${dir}/schema.ts`, dbCredentials: { url } };
  writeFileSync(`${dir}/config.ts`, `export default ${JSON.stringify(config)};`);
  writeFileSync(
    `${dir}/schema.ts`,
    `import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
    export const item = sqliteTable("item", { id: integer().primaryKey(), ${columns} });`,
  );
  const words = ["node_modules/.bin/drizzle-kit", "push", `--config=${dir}/config.ts`];
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: `${FILES}/ca.pem` };
  return execFileSync(process.execPath, words, { env, encoding: "utf8" });
}

push("turso", "name: text()");
// A write with a key makes one of the node's tables, and a write through a follower the other.
await pushed.execute("INSERT INTO item VALUES (1, 'tea')");
for (const address of SERVERS) curl("-d", "UPDATE item SET id = 1", `https://${address}/db/pushed/query`);
assert.equal((await column(pushed, "SELECT name FROM main.sqlite_schema WHERE name GLOB '_quire_*'")).length, 2);
curl("-X", "PUT", `https://${SERVERS[0]}/db/pushed/changes`);
for (const dialect of ["turso", "sqlite"]) assert.match(push(dialect, "name: text()"), /No changes detected/);
push("turso", "name: text().notNull(), price: integer()");
assert.deepEqual(await column(pushed, "SELECT name FROM item WHERE price IS NULL"), ["tea"]);

const dialect = new LibsqlDialect({ client: createClient(urlOf("accounts")) });
const options = {
  database: { dialect, type: "sqlite" },
  emailAndPassword: { enabled: true },
  secret: "a secret that only this test has, of full length",
  baseURL: "http://localhost",
};
await (await getMigrations(options)).runMigrations();
const auth = betterAuth(options);
const body = { name: "first", email: "first@example.com", password: "long enough" };
await auth.api.signUpEmail({ body });
assert.equal((await auth.api.signInEmail({ body })).user.email, body.email);

const db = new Kysely({ dialect });
await retrying(() => db.transaction().execute((tx) => tx.updateTable("user").set({ name: "second" }).execute()));
assert.deepEqual(await db.selectFrom("user").select("name").execute(), [{ name: "second" }]);
pass();
