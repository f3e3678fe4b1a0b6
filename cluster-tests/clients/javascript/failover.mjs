// Writes through a follower while the leader's answers get lost, and counts the rows.
//
// Usage: node failover.mjs SCENARIO
//
// The program prints a line for each fault that it needs. The answer on its input names the
// addresses of the leader and of a follower.

import assert from "node:assert/strict";
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { createClient } from "@libsql/client";

const { fetch, console } = globalThis;
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const SCHEMA = "CREATE TABLE t(id INTEGER PRIMARY KEY, tag, lot DEFAULT (hex(randomblob(8))))";

let leader, follower;
async function ask(fault) {
  console.log(fault);
  [leader, follower] = JSON.parse((await answers.next()).value);
}

async function post(node, path, body, headers = {}) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const response = await fetch(`http://${node}/db/${path}`, { method: "POST", body: text, headers });
  const answer = await response.text();
  if (!response.ok) throw Object.assign(new Error(answer), JSON.parse(answer));
  return answer;
}
const query = async (node, sql, headers) => JSON.parse(await post(node, "shop/query", sql, headers));
const rows = async (sql) => (await query(leader, sql)).rows;
const count = async (table = "t") => (await rows(`SELECT count(*) FROM ${table}`))[0][0];
const connect = (scheme, node = follower, name = "shop") => createClient({ url: `${scheme}://${node}/db/${name}/` });
const insert = (tag) => `INSERT INTO t(tag) VALUES('${tag}') RETURNING id, lot`;

async function until(condition) {
  while (!(await condition())) await pause(10);
}

async function create() {
  assert.ok((await fetch(`http://${leader}/db/shop`, { method: "PUT" })).ok);
  await query(leader, SCHEMA);
}

/** Returns clients of the follower, which then has the database and a connection to the leader. */
async function prepare() {
  await until(() => post(follower, "shop@local/query", "SELECT * FROM t").catch(() => false));
  const clients = [connect("http"), connect("ws")];
  for (const client of clients) await client.execute("SELECT 1");
  return clients;
}

// Each writer inserts one row with its tag. It returns the row, the count and the rowid of its answer.

const ofClient = (it) => [it.rows[0].id, it.rows[0].lot, it.rowsAffected, Number(it.lastInsertRowid)];
const ofQuery = (it) => [...it.rows[0], it.changes, it.last_insert_rowid];
const ofHrana = ([id, lot], it) => [Number(id.value), lot.value, it.affected_row_count, Number(it.last_insert_rowid)];
const ofResult = (it) => ofHrana(it.rows[0], it);
const chain = (...texts) => ({
  steps: texts.map((sql, at) => ({ stmt: { sql }, condition: at ? { type: "ok", step: at - 1 } : null })),
});

function writers(clients) {
  const node = follower;
  const all = {
    query: async (tag) => ofQuery(await query(node, insert(tag))),
    script: async (tag) => ofQuery(await query(node, `SELECT 1; ${insert(tag)}`)),
    v1: async (tag) => ofResult(JSON.parse(await post(node, "shop/v1/execute", { stmt: { sql: insert(tag) } })).result),
    async v1batch(tag) {
      const answer = await post(node, "shop/v1/batch", { batch: chain("BEGIN", insert(tag), "COMMIT") });
      return ofResult(JSON.parse(answer).result.step_results[1]);
    },
    async cursor(tag) {
      const lines = await post(node, "shop/v3/cursor", { batch: chain("BEGIN", insert(tag), "COMMIT") });
      const entries = lines.trim().split("\n").map((line) => JSON.parse(line));
      assert.equal(entries.filter((it) => it.type === "step_end").length, 3, lines);
      const at = entries.findIndex((it) => it.type === "row");
      return ofHrana(entries[at].row, entries[at + 1]);
    },
  };
  for (const client of clients) {
    const name = client.protocol;
    all[`${name} execute`] = async (tag) => ofClient(await client.execute(insert(tag)));
    all[`${name} migrate`] = async (tag) => ofClient((await client.migrate([insert(tag)]))[0]);
    for (const mode of ["write", "deferred"]) {
      all[`${name} ${mode}`] = async (tag) => {
        const seen = `SELECT count(*) n FROM t WHERE tag = '${tag}'`;
        const [before, inserted, after] = await client.batch([seen, insert(tag), seen], mode);
        assert.deepEqual([before.rows[0].n, after.rows[0].n], [0, 1]);
        return ofClient(inserted);
      };
    }
  }
  return all;
}

/** Checks that the table has exactly the rows that the writers were told of. */
async function compare(told) {
  const stored = await rows("SELECT tag, id, lot, 1, id FROM t ORDER BY id");
  assert.deepEqual(told.toSorted((a, b) => a[1] - b[1]), stored);
}

async function loseAnswers(fault) {
  const clients = await prepare();
  const all = writers(clients);
  // The stream goes on after the repeat, and must know its last rowid.
  all.stream = async (tag) => {
    const requests = [{ type: "batch", batch: chain("BEGIN", insert(tag), "COMMIT") }];
    const { baton, results } = JSON.parse(await post(follower, "shop/v3/pipeline", { requests }));
    const next = [{ type: "execute", stmt: { sql: "SELECT changes(), last_insert_rowid()" } }, { type: "close" }];
    const counters = JSON.parse(await post(follower, "shop/v3/pipeline", { baton, requests: next }));
    const row = ofResult(results[0].response.result.step_results[1]).slice(0, 2);
    return [...row, ...counters.results[0].response.result.rows[0].map((it) => Number(it.value))];
  };

  await ask("hold the answers");
  const told = Promise.all(Object.entries(all).map(async ([tag, write]) => [tag, ...(await write(tag))]));
  const read = Promise.all(clients.map(async (client) => (await client.execute("SELECT 7 n")).rows[0].n));
  await until(async () => (await count()) === Object.keys(all).length);
  await ask(fault);
  assert.deepEqual(await read, [7, 7]);
  const answered = await told;
  await ask("choose the nodes");
  await compare(answered);
  assert.equal(await count("_quire_attempts"), answered.length);
}

const isUnknown = (request) => assert.rejects(request, (error) => /OUTCOME_UNKNOWN|status 504/.test(`${error.code} ${error}`));

async function forwarded() {
  const metrics = await (await fetch(`http://${follower}/metrics`)).text();
  return Number(metrics.match(/^quire_forwarded\w* (\S+)/m)[1]);
}

async function unknown() {
  const [http, socket] = await prepare();
  const large = (tag) => `${insert(tag)}, hex(zeroblob(50000))`;
  await ask("hold the answers");
  const refused = [
    http.executeMultiple(`${insert("first")}; ${insert("second")}`),
    http.execute(large("large")),
    socket.batch([large("large batch")], "write"),
    query(follower, large("large query")),
  ].map(isUnknown);
  await until(async () => (await count()) === 5);
  await ask("break the connection");
  await Promise.all(refused);
  assert.deepEqual(await rows("SELECT count(*), count(DISTINCT tag) FROM t"), [[5, 5]]);

  // The first attempts never arrive. The follower cannot know that, so it trusts no error.
  await prepare();
  const before = await forwarded();
  await ask("hold the requests");
  const [written, duplicate] = [http.execute(insert("late")), isUnknown(http.execute("INSERT INTO t(id) VALUES(1)"))];
  await until(async () => (await forwarded()) >= before + 2);
  await ask("break the connection");
  await duplicate;
  const late = ofClient(await written);
  assert.deepEqual(await rows("SELECT id, lot, 1, id FROM t WHERE tag = 'late'"), [late]);

  // A new database of the same name knows nothing of the first attempt.
  await prepare();
  await ask("hold the answers");
  const replaced = isUnknown(http.execute(insert("old")));
  await until(async () => (await count()) === 7);
  assert.ok((await fetch(`http://${leader}/db/shop`, { method: "DELETE" })).ok);
  await create();
  await ask("break the connection");
  await replaced;
  assert.equal(await count(), 0);
}

async function unnoticed() {
  const clients = await prepare();
  const [http] = clients;
  const lists = [
    "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite_%';",
    "select * from `sqlite_master`",
    'SELECT NAME, (SELECT count(*) FROM "sqlite_schema") FROM SQLITE_MASTER m ORDER BY m.name',
    "SELECT name FROM pragma_table_list ORDER BY 1",
    "PRAGMA table_list",
    "PRAGMA main.table_list;",
    "SELECT ROWID, name, sql FROM sqlite_master WHERE type IN ('table', 'index') ORDER BY rowid",
    "WITH a AS (SELECT * FROM sqlite_master) SELECT * FROM a",
    "with /* all */ recursive a(n) AS (SELECT count(*) FROM sqlite_schema UNION SELECT n - 1 FROM a WHERE n) SELECT n FROM a",
  ];
  const listed = async () => JSON.stringify(await http.batch(lists, "read"));
  const before = await listed();

  // Reads store nothing.
  const hasIds = "SELECT 1 FROM sqlite_schema WHERE name = '_quire_attempts'";
  await http.batch(["SELECT 1", "WITH a AS (SELECT 1) SELECT * FROM a"], "write");
  await query(follower, "SELECT 1; SELECT 2");
  assert.deepEqual(await rows(hasIds), []);

  // A tool that drops or compares all tables does not find the node's.
  const told = await query(follower, insert("one"));
  assert.deepEqual(await rows(hasIds), [[1]]);
  assert.equal(await listed(), before);
  assert.deepEqual(await rows("SELECT name FROM sqlite_schema"), [["t"]]);
  assert.deepEqual(await rows("SELECT name FROM sqlite_schema ORDER BY rowid"), [["t"]]);

  // A query that could notice a filter runs as it is.
  assert.deepEqual(await rows("WITH sqlite_master AS (SELECT 7) SELECT * FROM sqlite_master"), [[7]]);
  assert.equal((await rows("SELECT * FROM sqlite_schema ORDER BY rowid"))[0].length, 5);
  assert.deepEqual((await query(leader, "SELECT oid FROM sqlite_schema ORDER BY 1")).columns, ["rowid"]);

  // A client that knows an id still gets no stored answer.
  const [[id]] = await rows("SELECT lower(hex(id)) FROM _quire_attempts");
  const { headers } = await fetch(`http://${leader}/db/shop/query`, { method: "POST", body: "SELECT 1" });
  const forged = { "quire-attempt": `repeat ${headers.get("quire-position")}.${id}`, "quire-caller": "{}" };
  for (const node of [leader, follower]) assert.notDeepEqual((await query(node, insert("one"), forged)).rows, told.rows);

  // Answers succeed on both sides of the limit for stored results. Errors keep their meaning.
  for (const client of clients) {
    for (const bytes of [65_300, 65_400, 65_450, 65_480, 65_520, 1_000_000]) {
      const sql = `INSERT INTO t(tag) VALUES('large') RETURNING printf('%.*c', ${bytes}, 'x') text`;
      const results = [await client.execute(sql), ...(await client.batch([sql], "write"))];
      assert.deepEqual(results.map((it) => it.rows[0].text.length), [bytes, bytes]);
    }
    const [, many] = await client.batch([insert("many"), "SELECT value FROM generate_series(1, 20000)"]);
    assert.equal(many.rows.length, 20_000);
    await assert.rejects(client.batch([insert("undone"), "INSERT INTO t(id) VALUES(1)"]), { code: "SQLITE_CONSTRAINT" });
    await assert.rejects(client.execute("INSERT INTO missing VALUES(1)"), /no such table/);
  }
  const counts = await rows("SELECT tag, count(*) FROM t GROUP BY 1");
  assert.deepEqual(counts, [["large", 24], ["many", 2], ["one", 3]]);

  // A change log has the client's rows, and nothing else.
  assert.ok((await fetch(`http://${leader}/db/log`, { method: "PUT" })).ok);
  await post(leader, "log/query", SCHEMA);
  assert.ok((await fetch(`http://${leader}/db/log/changes`, { method: "PUT" })).ok);
  const stream = await fetch(`http://${leader}/db/log/changes?after=now`);
  for (const tag of ["first", "last"]) await connect("http", follower, "log").execute(insert(tag));
  let events = "";
  for await (const piece of stream.body.pipeThrough(new globalThis.TextDecoderStream())) {
    if ((events += piece).includes('"last"')) break;
  }
  assert.deepEqual(events.match(/"kind":"\w+"/g), ['"kind":"insert"', '"kind":"insert"']);

  // The follower has no copy of a database that its request creates.
  await connect("http", follower, "main").execute(SCHEMA);
  assert.deepEqual(JSON.parse(await post(leader, "main/query", "SELECT count(*) FROM _quire_attempts")).rows, [[1]]);
}

async function budget() {
  const [http] = await prepare();
  const pay = () => query(follower, insert("payment"), { "idempotency-key": "order-17" });
  const paid = await pay();
  // These answers exceed the limit for the keys of clients.
  for (let sent = 0; sent < 600; sent++) await query(follower, "UPDATE t SET tag = tag RETURNING zeroblob(60000)");
  assert.deepEqual(await pay(), paid);
  assert.equal(await count(), 1);
  assert.ok((await rows("SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"))[0][0] < 5 << 20);

  // The follower's id is forgotten before its repeat.
  await ask("hold the answers");
  const forgotten = isUnknown(http.execute(insert("forgotten")));
  await until(async () => (await count()) === 2);
  await ask("choose the other follower");
  const large = "UPDATE t SET tag = tag WHERE id = 1 RETURNING zeroblob(60000)";
  const isKnown = "SELECT 1 FROM _quire_attempts WHERE instr(result, CAST('lot' AS BLOB))";
  while ((await rows(isKnown)).length > 0) await query(follower, large);
  await ask("choose the other follower");
  await ask("break the connection");
  await forgotten;
  assert.equal(await count(), 2);

  // A file with both tables of ids can be imported.
  const file = await (await fetch(`http://${leader}/db/shop/file`)).arrayBuffer();
  const imported = await fetch(`http://${leader}/db/copy/file`, { method: "PUT", body: file });
  assert.ok(imported.ok, await imported.text());
}

async function settings() {
  const [http] = await prepare();
  await query(follower, `${insert("script")}; PRAGMA query_only = 1; SELECT 1`);
  await http.batch([insert("batch"), "PRAGMA query_only = 1", "SELECT 1"], "write");
  assert.equal(await count(), 2);

  assert.ok((await fetch(`http://${leader}/db/empty`, { method: "PUT" })).ok);
  await post(follower, "empty/query", "DROP TABLE IF EXISTS t");
  await connect("http", follower, "empty").batch(["DROP TABLE IF EXISTS t"], "deferred");
  await post(follower, "empty/query", `PRAGMA auto_vacuum = FULL; ${SCHEMA}`);
  assert.deepEqual(JSON.parse(await post(leader, "empty/query", "PRAGMA auto_vacuum")).rows, [[1]]);

  // The first attempt could still arrive after the client's next PRAGMA.
  const before = await forwarded();
  await ask("hold the requests");
  const oneShot = ["ON", "OFF"].map((value) => isUnknown(http.execute(`PRAGMA foreign_keys = ${value}`)));
  await until(async () => (await forwarded()) >= before + 2);
  await ask("break the connection");
  await Promise.all(oneShot);
}

async function unawaited() {
  await query(leader, `${insert("parent")}; CREATE TABLE child(id REFERENCES t ON DELETE CASCADE); INSERT INTO child VALUES(1)`);
  for (const node of [leader, follower]) {
    const client = connect("ws", node);
    const send = async (...texts) => (await Promise.allSettled(texts.map((sql) => client.execute(sql)))).map((it) => it.status);
    await client.execute("SELECT 1");
    const keys = await send("PRAGMA foreign_keys = OFF", "DELETE FROM t", "PRAGMA foreign_keys = ON");
    assert.deepEqual(keys, ["fulfilled", "rejected", "fulfilled"]);
    assert.equal(await count("child"), 1);

    // The query keeps the one-shot statement unanswered until the DELETE has arrived.
    for (const oneShot of ["PRAGMA query_only = 1", "BEGIN"]) {
      const other = connect("ws", node);
      await other.execute("SELECT 1");
      const script = other.executeMultiple(`SELECT sum(value) FROM generate_series(1, 3000000); ${oneShot}`);
      const [left, deleted] = await Promise.allSettled([script, other.execute("DELETE FROM t WHERE 0")]);
      // The script passes only if the end of its stream has come late.
      if (left.status === "rejected") assert.match(String(deleted.reason), /nothing was run/);
    }
  }
}

async function codes() {
  await query(leader, "CREATE TABLE u(name UNIQUE NOT NULL); INSERT INTO u VALUES('a')");
  const duplicate = "INSERT INTO u VALUES('a')";
  for (const node of [leader, follower]) {
    for (const scheme of ["http", "ws"]) {
      await assert.rejects(connect(scheme, node).execute(duplicate), { code: "SQLITE_CONSTRAINT" });
      const client = connect(scheme, node, "shop@extended_codes");
      const unique = { code: "SQLITE_CONSTRAINT_UNIQUE", message: /UNIQUE constraint failed: u.name/ };
      await assert.rejects(client.execute(duplicate), unique);
      await assert.rejects(client.batch([duplicate]), unique);
      await assert.rejects(client.execute("SELECT * FROM missing"), { code: "SQLITE_ERROR" });
      const transaction = await client.transaction();
      await transaction.execute("SELECT 1");
      await assert.rejects(transaction.execute("INSERT INTO u VALUES(NULL)"), { code: "SQLITE_CONSTRAINT_NOTNULL" });
      await transaction.rollback();
    }
  }
  await connect("http", follower, "main@extended_codes").execute(SCHEMA);
}

async function outlast() {
  const told = [];
  let sent = 0;
  for (const fault of [...Array(5).fill("kill the leader"), "let the follower lead"]) {
    const all = Object.values(writers(await prepare()));
    let isOver = false;
    const running = all.map(async (write) => {
      while (!isOver) {
        const tag = `row ${sent++}`;
        told.push([tag, ...(await write(tag))]);
      }
    });
    const enough = told.length + 3 * all.length;
    await until(() => told.length > enough);
    await ask(fault);
    isOver = true;
    await Promise.all(running);
    await ask("choose the nodes");
  }
  await compare(told);
}

const SCENARIOS = {
  broken: () => loseAnswers("break the connection"),
  killed: () => loseAnswers("kill the leader"),
  writers: outlast,
  unknown,
  unnoticed,
  codes,
  budget,
  settings,
  unawaited,
};

await ask("choose the nodes");
await create();
await SCENARIOS[process.argv[2]]();
process.stdout.write("passed\n", () => process.exit());
