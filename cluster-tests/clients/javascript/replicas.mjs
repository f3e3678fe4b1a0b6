// Two clients of `@libsql/client` share the file of a replica, as two workers or a pool do. No
// write may raise WalConflict after it has committed, because a retry would store it again.
//
// Usage: node replicas.mjs URLS two-clients
//
// The arguments are those of `clients.mjs`. The token is an admin's.

import assert from "node:assert/strict";
import console from "node:console";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { createClient } from "@libsql/client";

const [syncUrl] = process.argv[2].split(",");
const authToken = process.env.QUIRE_TEST_TOKEN;
const directory = mkdtempSync(join(tmpdir(), "replicas-"));
process.on("exit", () => rmSync(directory, { recursive: true }));

const open = () => createClient({ url: `file:${directory}/shop.db`, syncUrl, authToken });
const values = async (db) => (await db.execute("SELECT v FROM t ORDER BY rowid")).rows.map((row) => row.v);
const written = [];

async function write(db) {
  written.push(written.length);
  await db.execute({ sql: "INSERT INTO t VALUES(?)", args: [written.at(-1)] });
}

const first = open();
await first.execute("CREATE TABLE t(v)");
const second = open();
for (const db of [first, second, second, first, first, second]) {
  await write(db);
  assert.deepEqual(await values(db), written);
}

for (const [db, other] of [[first, second], [second, first], [first, second]]) {
  const transaction = await db.transaction("write");
  await write(transaction);
  assert.deepEqual(await values(other), written.slice(0, -1));
  await transaction.commit();
  await write(db);
  await db.sync();
}

await second.sync();
for (const db of [first, second, createClient({ url: syncUrl, authToken })]) {
  assert.deepEqual(await values(db), written);
}
console.log(`ok ${process.argv[3]}`);
// Open sockets would keep the program running.
process.stdout.write("", () => process.exit());
