// What a user of the package meets without a fault, and with mistakes.
//
// Usage: node ordinary.mjs OTHER
//
// OTHER is the address of a node without TLS, which is a cluster of its own.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { drizzle } from "drizzle-orm/libsql";

import { rememberingLookup } from "../../../../clients/javascript/src/names.mjs";
import { PrismaClient } from "../generated/index.js";
import { AUTHORS, FILES, PrismaQuire, SERVERS, ask, column, createClient, fileStore, pass, relayTo, retrying, urlOf } from "./support.mjs";

const same = assert.deepEqual;
const OTHER = process.argv[2];
const token = readFileSync(`${FILES}/admin.token`, "utf8").trim();
const ca = readFileSync(`${FILES}/ca.pem`, "utf8");
const shop = createClient(urlOf("shop"));
await shop.executeMultiple(AUTHORS);

// A wrong URL fails at once, and no error shows a token.
for (const [url, words] of [
  [undefined, /write quire:\/\//],
  ["http://a:1/shop", /write quire:\/\//],
  ["quire://a:1", /write quire:\/\//],
  ["quire://a/shop", /write host:port/],
  ["quire://a:99999/shop", /write host:port/],
  ["quire://a:1/shop?timeout=5", /"timeout=5" is invalid/],
  ["quire://a:1/shop?cafile=x", /use timeout/],
  [`quire://a:1/shop?token=${token}`, /must not contain a token/],
  ["quire://a:1/shop?token_file=missing", /token_file: ENOENT/],
  [`quire://a:1/shop?token_file=${FILES}/ca.pem`, /has no token/],
  [`quire://a:1/shop?ca_file=${FILES}/admin.token`, /no certificate/],
  [`quire://a:1/shop?cert_file=${FILES}/ca.pem`, /set both/],
]) {
  assert.throws(() => createClient({ url }), (error) => words.test(error.message) && !error.message.includes(token), url);
}

// Credentials in each form, also from files that an editor of Windows has saved.
const bare = `quire://${SERVERS}/shop`;
const ping = (config) => column(createClient(config), "SELECT 1");
writeFileSync(`${FILES}/saved.token`, `\uFEFF${token}\r\n`);
writeFileSync(`${FILES}/saved.pem`, `\uFEFF${ca.replaceAll("\n", "\r\n")}`);
same(await ping(`${bare}?ca_file=${FILES}/saved.pem&token_file=${FILES}/saved.token`), [1]);
same(await ping({ url: bare, authToken: token, tls: { ca } }), [1]);
same(await ping(`${bare}?ca_file=${FILES}/ca.pem&cert_file=${FILES}/shop.pem&key_file=${FILES}/shop.key`), [1]);
await assert.rejects(ping({ url: bare, authToken: token, tls: true }), { code: "TLS_FAILED" });
await assert.rejects(ping({ url: bare, authToken: "qt_wrong", tls: { ca } }), { code: "UNAUTHORIZED" });
await assert.rejects(ping(`${urlOf("missing")}&create=false`), { code: "NO_DATABASE" });

// A secure node takes plain text only from its own machine. This one answers as it would to others.
const shown = [];
const remote = createServer((request, response) => {
  shown.push(request.headers.authorization);
  response.writeHead(...(request.url.startsWith("/readyz") ? [200] : [403, { "quire-error": "TLS_REQUIRED" }])).end();
});
await once(remote.listen(0, "127.0.0.1"), "listening");
const withoutCa = { url: `quire://127.0.0.1:${remote.address().port}/shop`, authToken: token };
await assert.rejects(ping(withoutCa), { code: "TLS_REQUIRED", message: /ca_file/ });
same(shown, [undefined, undefined]);

// Each kind of request runs with a key, also a script and a large answer.
const NUMBERS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)";
const fresh = createClient(urlOf("fresh"));
await fresh.executeMultiple("PRAGMA auto_vacuum = FULL; CREATE TABLE t(n); CREATE TABLE u(n)");
same(await column(fresh, "PRAGMA auto_vacuum"), [1]);
same((await fresh.execute(`${NUMBERS} INSERT INTO t SELECT i FROM n RETURNING n`)).rows.length, 5000);
same((await fresh.batch(["INSERT INTO u SELECT n FROM t RETURNING n"]))[0].rows.length, 5000);
await fresh.migrate(["DROP TABLE u"]);
await fresh.execute("VACUUM");
same(await column(fresh, "SELECT name FROM sqlite_master"), ["t"]);

// A statement may take longer than the timeout, while its member serves.
const holder = await fresh.transaction();
await holder.execute("DELETE FROM t");
const waiting = createClient(`${urlOf("fresh")}&timeout=2s`).execute("INSERT INTO t VALUES (1)");
await sleep(3000);
await holder.commit();
await waiting;

// A write after a restore is ordinary, although the client's position is of the old database.
await ask("replace fresh");
await fresh.migrate(["INSERT INTO t VALUES (2)"]);
same(await column(fresh, "SELECT n FROM t"), [1, 2]);

// A script whose answer is lost runs once, and the client says that it does not know.
let toDrop = 0;
const drops = (bytes) => toDrop > 0 && bytes.includes('"results"') && toDrop--;
const alone = `quire://${await relayTo(OTHER, drops)}/alone`;
const lossy = createClient(alone);
await lossy.execute("CREATE TABLE t(n)");
function losingAnswer(work, times = 1) {
  toDrop = times;
  return work().finally(() => same(toDrop, 0));
}
const script = () => lossy.executeMultiple("INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)");
await assert.rejects(losingAnswer(script), { code: "OUTCOME_UNKNOWN" });
const open = await lossy.transaction();
await open.execute("INSERT INTO t VALUES (3)");
await losingAnswer(() => open.commit());
same(await column(lossy, "SELECT n FROM t"), [1, 2, 3]);

// A write that loses several answers is stored once, or refused with its own error.
await lossy.execute("CREATE TABLE u(n UNIQUE)");
const intoU = (n) => `INSERT INTO u VALUES (${n})`;
for (const times of [1, 2, 3, 4]) {
  await losingAnswer(() => lossy.execute(intoU(times)), times);
  await losingAnswer(() => lossy.batch([intoU(-times)]), times);
  await assert.rejects(losingAnswer(() => lossy.execute(intoU(1)), times), /UNIQUE/);
  await assert.rejects(losingAnswer(() => lossy.batch([intoU(0), intoU(1)]), times), /UNIQUE/);
}
same(await column(lossy, "SELECT n FROM u ORDER BY n"), [-4, -3, -2, -1, 1, 2, 3, 4]);

// The members that a store has count only for the URL's own cluster.
const plain = (addresses, stored) => createClient({
  url: `quire://${addresses}/alone?timeout=300ms`,
  serverStore: { get: async () => stored, set: async () => {} },
});
const DEAD = "127.0.0.1:1";
const stranger = { given: [DEAD], cluster: "0123456789abcdef", members: [OTHER] };
await assert.rejects(plain(DEAD, stranger).execute("DELETE FROM t"), { code: "UNAVAILABLE", message: /ECONNREFUSED/ });
await assert.rejects(plain([OTHER, SERVERS[0]]).execute("DELETE FROM t"), /different clusters/);
same(await column(lossy, "SELECT count(*) FROM t"), [3]);

// A name takes its new address if the name server answers, and else its last one.
const at = (address) => async () => [{ address, family: 4 }];
const replies = [at("10.0.0.1"), at("10.0.0.2"), () => Promise.reject(new Error("down")), () => new Promise(() => {})];
const lookUp = promisify(rememberingLookup(() => replies.shift()()));
for (const expected of ["10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.2"]) same(await lookUp("member", {}), expected);
same(await column(createClient(`quire://${OTHER.replace("127.0.0.1", "localhost")}/alone`), "SELECT 1"), [1]);

// Prisma gets the codes that it gets from a file.
const prisma = new PrismaClient({ adapter: new PrismaQuire(urlOf("shop")) });
await assert.rejects(prisma.author.create({ data: { name: "taken" } }), { code: "P2002" });
await assert.rejects(prisma.$transaction((tx) => tx.author.create({ data: { name: "taken" } })), { code: "P2002" });
await assert.rejects(prisma.book.create({ data: { title: "x", authorId: 99 } }), { code: "P2003" });

// A user's text in an error does not make `retrying` repeat.
const failure = (code) => Object.assign(new Error(code), { code });
for (const [error, expected] of [
  [new Error("Failed query", { cause: failure("TRANSACTION_LOST") }), 2],
  [failure("SQLITE_BUSY"), 2],
  [failure("STREAM_EXPIRED"), 2],
  [new Error("params: SQLITE_BUSY: database is locked", { cause: failure("OUTCOME_UNKNOWN") }), 1],
  [failure("SQLITE_CONSTRAINT"), 1],
  [undefined, 1],
]) {
  let runs = 0;
  await retrying(async () => ++runs === 1 && Promise.reject(error)).catch((thrown) => same(thrown, error));
  same(runs, expected, error?.message);
}

// The leader changes at each step of each form of a transaction, and `retrying` runs it again.
const db = drizzle({ client: shop });
const insert = (on, name) => on.run(`INSERT INTO Author (name) VALUES ('${name}')`);
const hooked = new PrismaQuire(urlOf("shop"));
const { createClient: make } = hooked;
let beforeCommit;
hooked.createClient = (config) => {
  const client = make.call(hooked, config);
  const { transaction: begin } = client;
  client.transaction = async (mode) => {
    const transaction = await begin(mode);
    const { commit } = transaction;
    transaction.commit = () => beforeCommit().then(commit);
    return transaction;
  };
  return client;
};
const late = new PrismaClient({ adapter: hooked });
for (const [name, work] of Object.entries({
  outer: (name, fault) => db.transaction((tx) => insert(tx, name).then(fault).then(() => tx.run("SELECT 1"))),
  nested: (name, fault) => db.transaction((tx) => tx.transaction((inner) => insert(inner, name).then(fault))),
  callback: (name) => late.$transaction((tx) => tx.author.create({ data: { name } })),
  array: (name) => late.$transaction([late.author.create({ data: { name } }), late.author.count()]),
  related: (name) => late.author.create({ data: { name, books: { create: { title: name } } } }),
})) {
  let runs = 0;
  beforeCommit = async () => runs === 1 && ask("transfer leadership");
  await retrying(() => ++runs && work(name, beforeCommit));
  assert.ok(runs > 1, name);
  same(await column(shop, `SELECT count(*) FROM Author WHERE name = '${name}'`), [1], name);
}

// One address is enough: the client learns the others, and its store keeps them for the next start.
const config = { url: urlOf("shop", [SERVERS[0]]), serverStore: fileStore(`${FILES}/servers.json`) };
// The store is from an earlier cluster at these addresses.
await config.serverStore.set({ given: [SERVERS[0]], cluster: stranger.cluster, members: [...SERVERS, "a:99999"] });
const first = createClient(config);
await first.execute("SELECT 1");
while ((await config.serverStore.get()).cluster === stranger.cluster) await sleep(10);
same((await config.serverStore.get()).members.toSorted(), SERVERS.toSorted());
await ask(`kill ${SERVERS[0]}`);
for (const client of [first, createClient(config)]) await client.execute("INSERT INTO Author (name) VALUES ('later')");
same(await column(shop, "SELECT count(*) FROM Author WHERE name = 'later'"), [2]);
pass();
