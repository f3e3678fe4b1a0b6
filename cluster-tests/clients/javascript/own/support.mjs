// What the tests of Quire's own package share. `clients/javascript.rs` runs them.
//
// QUIRE_TEST_SERVERS has the addresses of a secure cluster. The folder QUIRE_TEST_CREDENTIALS has
// `ca.pem` and `admin.token`.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import process from "node:process";
import { createInterface } from "node:readline";

export * from "@quire/client";
export { PrismaQuire } from "@quire/client/prisma";

export const SERVERS = process.env.QUIRE_TEST_SERVERS.split(",");
export const FILES = process.env.QUIRE_TEST_CREDENTIALS;

export const AUTHORS = `
  CREATE TABLE Author (id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT NOT NULL, big, score, photo, born);
  CREATE UNIQUE INDEX taken ON Author (name) WHERE name LIKE 'taken%';
  CREATE TABLE Book (id INTEGER PRIMARY KEY, title TEXT NOT NULL, authorId INTEGER NOT NULL REFERENCES Author);
  INSERT INTO Author (name) VALUES ('taken');`;

export const urlOf = (database, addresses = SERVERS) =>
  `quire://${addresses}/${database}?ca_file=${FILES}/ca.pem&token_file=${FILES}/admin.token`;

export const column = async (client, sql) => (await client.execute(sql)).rows.map((row) => row[0]);

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

export const say = (line) => process.stdout.write(`${line}\n`);
export const hear = async () => (await lines.next()).value;

/** Asks the test for a fault, such as `kill ADDRESS`, and waits until it has happened. */
export async function ask(line) {
  say(line);
  await hear();
}

export function pass() {
  say("passed");
  process.exit(0);
}

/** Returns the address of a relay. If `drops` is true for the bytes of an answer, it breaks that connection. */
export async function relayTo(address, drops) {
  const [host, port] = address.split(":");
  const server = createServer({ noDelay: true }, (client) => {
    const member = connect({ host, port, noDelay: true });
    const end = () => [client, member].forEach((socket) => socket.destroy());
    [client, member].forEach((socket) => socket.on("error", end).on("close", end));
    client.pipe(member);
    member.on("data", (bytes) => (drops(bytes) ? end() : client.write(bytes)));
  });
  await once(server.listen(0, host), "listening");
  return `${host}:${server.address().port}`;
}
