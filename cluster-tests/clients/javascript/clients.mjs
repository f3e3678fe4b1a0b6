// Unmodified JavaScript clients do their ordinary work against a cluster with TLS and a token.
//
// Usage: node clients.mjs URLS libsql|socket|replica|drizzle|prisma
//
// URLS names an empty database on each node, with commas between them. The first node is a
// follower. QUIRE_TEST_TOKEN holds the token. After the line `kill the leader`, the program waits
// for the line `done`.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";

const scenario = process.argv[3];
const isSocket = scenario === "socket";
const urls = process.argv[2].replaceAll("https:", isSocket ? "libsql:" : "https:").split(",");
const { createClient } = await import(`@libsql/client/${{ socket: "ws", replica: "node" }[scenario] ?? "http"}`);
const config = { url: urls[0], authToken: process.env.QUIRE_TEST_TOKEN };
const wrongConfig = { ...config, authToken: "qt_wrong" };
const input = createInterface({ input: process.stdin });
const lines = input[Symbol.asyncIterator]();
const same = assert.deepEqual;

const [MIN, MAX] = [-(2n ** 63n), 2n ** 63n - 1n];
const BYTES = Uint8Array.from({ length: 100_000 }, (_, at) => at);
const TEXT = "a \"quote\", a \\, a\nline, é and 🦀";
// A parser that is not exact gets the last digit of the third one wrong.
const FLOATS = [0.1 + 0.2, -Number.MAX_VALUE, 1.0715660391465826e-75, Number.MIN_VALUE];
const MANY = 10_000;
const NUMBERS = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${MANY})`;

/** The code for a transaction on a leader that was killed. That leader may have had the socket. */
const LOST = isSocket
  ? /^(STREAM_EXPIRED|TRANSACTION_(LOST|CLOSED)|HRANA_WEBSOCKET_ERROR)$/
  : /^(STREAM_EXPIRED|TRANSACTION_LOST)$/;

async function killLeader() {
  console.log("kill the leader");
  same((await lines.next()).value, "done");
}

/** Returns the rows of a result as plain arrays. */
const arrays = (result) => result.rows.map((row) => Array.from(row));

/** Checks the rows of a query on each node. */
async function checkEverywhere(sql, rows) {
  for (const url of urls) {
    same(arrays(await createClient({ ...config, url }).execute(sql)), rows, url);
  }
}

async function libsql() {
  const db = createClient(config);
  const rows = async (sql, args, on = db) => arrays(await on.execute({ sql, args }));
  const add = (name) => ({ sql: "INSERT INTO author (name) VALUES (?)", args: [name] });
  const names = async (on) => (await rows("SELECT name FROM author ORDER BY id", [], on)).join();

  await db.executeMultiple(`
    CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE);
    CREATE TABLE book (author INTEGER REFERENCES author ON DELETE CASCADE); -- a comment;
    CREATE TRIGGER first_book AFTER INSERT ON author BEGIN INSERT INTO book VALUES (new.id); END;
    CREATE TABLE value (v);
  `);
  const added = await db.execute(add("a"));
  same([added.rowsAffected, added.lastInsertRowid], [1, 1n]);
  const read = await db.execute("SELECT id, name FROM author");
  same([read.columns, read.columnTypes], [["id", "name"], ["INTEGER", "TEXT"]]);

  // Arguments and values.
  same(await rows("SELECT ?2, ?1, ?", [1, "b", null]), [["b", 1, null]]);
  same(await rows("SELECT :a, @b, $c, :a", { a: 1, "@b": 2, c: 3 }), [[1, 2, 3, 1]]);
  const values = [MIN, MAX, ...FLOATS, TEXT, "", BYTES.buffer, new ArrayBuffer(0), null];
  await db.batch(values.map((value) => ["INSERT INTO value VALUES (?)", [value]]), "write");
  const exact = createClient({ ...config, intMode: "bigint" });
  same((await rows("SELECT v FROM value ORDER BY rowid", [], exact)).flat(), values);
  const many = Array.from({ length: MANY }, (_, at) => [at + 1, `row ${at + 1}`]);
  same(await rows(`${NUMBERS} SELECT i, 'row ' || i FROM n`), many);

  // Errors.
  await assert.rejects(db.execute(add("a")), { code: "SQLITE_CONSTRAINT", message: /UNIQUE/ });
  await assert.rejects(db.execute("SELEC 1"), { code: "SQLITE_ERROR", message: /syntax error/ });
  await assert.rejects(db.executeMultiple("SELECT 1; SELEC 2"), { code: "SQLITE_ERROR" });
  await assert.rejects(db.execute("SELECT ?"), { code: "ARGS_INVALID" });
  await assert.rejects(createClient(wrongConfig).execute("SELECT 1"), { code: "UNAUTHORIZED" });

  // Batches.
  const written = await db.batch([add("b"), add("c")], "write");
  same(written.map((result) => result.lastInsertRowid), [2n, 3n]);
  const counts = await db.batch(["SELECT count(*) FROM author", "SELECT 7"], "read");
  same(counts.map(arrays), [[[3]], [[7]]]);
  await assert.rejects(db.batch([add("no")], "read"), { code: "SQLITE_AUTH" });
  const failing = db.batch([add("no"), add("a"), add("never")], "write");
  await assert.rejects(failing, { code: "SQLITE_CONSTRAINT", statementIndex: 1 });
  same(await names(), "a,b,c");

  // A migration turns foreign keys off. Otherwise DROP TABLE would delete the books.
  await db.migrate([
    "CREATE TABLE next (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, born INTEGER)",
    "INSERT INTO next (id, name) SELECT id, name FROM author",
    "DROP TABLE author",
    "ALTER TABLE next RENAME TO author",
  ]);
  same(await rows("SELECT count(*) FROM book"), [[3]]);
  await assert.rejects(db.execute("INSERT INTO book VALUES (99)"), { code: "SQLITE_CONSTRAINT" });

  // Interactive transactions.
  let tx = await db.transaction("write");
  await tx.execute(add("d"));
  await assert.rejects(tx.execute(add("a")), { code: "SQLITE_CONSTRAINT" });
  await tx.batch([add("e")]);
  await tx.executeMultiple("DELETE FROM author WHERE name = 'b'; DELETE FROM author WHERE id = 3");
  same([await names(tx), await names()], ["a,d,e", "a,b,c"]);
  await tx.commit();
  for (const end of ["rollback", "close"]) {
    tx = await db.transaction("write");
    await tx.execute(add("no"));
    await tx[end]();
  }
  tx = await db.transaction("read");
  same(await names(tx), "a,d,e");
  await db.execute(add("f"));
  same(await names(tx), "a,d,e");
  await tx.commit();

  await killLeader();
  await db.execute(add("g"));

  const addTwo = async (between) => {
    tx = await db.transaction("write");
    await tx.execute(add("h"));
    await between?.();
    await tx.execute(add("i"));
    await tx.commit();
  };
  await assert.rejects(addTwo(killLeader), { code: LOST });
  await assert.rejects(tx.commit(), { code: LOST });
  same(await names(), "a,d,e,f,g");
  await addTwo();
  await checkEverywhere("SELECT group_concat(name, '' ORDER BY id) FROM author", [["adefghi"]]);
}

async function replica() {
  const url = `file:${process.env.QUIRE_TEST_CREDENTIALS}/replica.db`;
  const [db, remote] = [createClient({ ...config, url, syncUrl: urls[0] }), createClient(config)];
  const follows = async (sql) => {
    await db.sync();
    same(arrays(await db.execute(sql)), arrays(await remote.execute(sql)), sql);
  };
  await remote.execute(`CREATE TABLE number AS ${NUMBERS} SELECT i, vector32('[1,2]') v FROM n`);
  await follows("SELECT i, vector_extract(v) FROM number");
  await db.execute("DELETE FROM number WHERE i > 5000");
  same(arrays(await db.execute("SELECT count(*) FROM number")), [[5000]]);
  await killLeader();
  await remote.execute("DELETE FROM number WHERE i % 2");
  await follows("SELECT i FROM number");

  const headers = { authorization: `Bearer ${config.authToken}` };
  const body = await (await fetch(`${urls[0]}file`, { headers })).arrayBuffer();
  await remote.executeMultiple("DROP TABLE number; CREATE TABLE other(a)");
  await follows("SELECT name FROM sqlite_schema WHERE tbl_name NOT GLOB '_quire_*'");
  assert.ok((await fetch(`${urls[0]}file?replace`, { method: "PUT", headers, body })).ok);
  await follows("SELECT i FROM number");
}

async function drizzle() {
  const { count, eq, relations, sql, TransactionRollbackError } = await import("drizzle-orm");
  const { blob, integer, real, sqliteTable, text } = await import("drizzle-orm/sqlite-core");
  const { drizzle: open } = await import("drizzle-orm/libsql/http");
  const author = sqliteTable("author", {
    id: integer().primaryKey(),
    name: text(),
    big: blob({ mode: "bigint" }),
    score: real(),
    photo: blob({ mode: "buffer" }),
    born: integer({ mode: "timestamp_ms" }),
  });
  const book = sqliteTable("book", { title: text(), author: integer() });
  const writer = { fields: [book.author], references: [author.id] };
  const schema = {
    author,
    book,
    ofAuthor: relations(author, ({ many }) => ({ books: many(book) })),
    ofBook: relations(book, ({ one }) => ({ writer: one(author, writer) })),
  };
  const db = open(createClient(config), { schema });
  const add = (name, on = db) => on.insert(author).values({ name });
  const names = async (on = db) =>
    (await on.select().from(author).orderBy(author.id)).map((row) => row.name).join();
  // drizzle wraps some errors of the client, and passes others on.
  const fails = (work, code) =>
    assert.rejects(work, (error) => !assert.match(error.code ?? error.cause.code, code));

  await db.batch([
    db.run(sql`CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, big BLOB,
      score REAL, photo BLOB, born INTEGER)`),
    db.run(sql`CREATE TABLE book (title TEXT, author INTEGER REFERENCES author)`),
  ]);
  const photo = Buffer.from(BYTES);
  const first = { name: "a", big: MAX, score: FLOATS[2], photo, born: new Date() };
  same(await db.insert(author).values(first).returning(), [{ id: 1, ...first }]);
  const byName = db.select().from(author).where(eq(author.name, sql.placeholder("name"))).prepare();
  same(await byName.get({ name: "a" }), { id: 1, ...first });
  const exact = open(createClient({ ...config, intMode: "bigint" }));
  same(await exact.get(sql`SELECT ${MIN} + 1 AS low, ${MAX} AS high`), { low: -MAX, high: MAX });

  const books = Array.from({ length: MANY }, (_, at) => ({ title: `book ${at}`, author: 1 }));
  same((await db.insert(book).values(books)).rowsAffected, MANY);
  same(await db.select().from(book).orderBy(sql`rowid`), books);
  const joined = db.select({ name: author.name, books: count() }).from(author);
  same(await joined.innerJoin(book, eq(book.author, author.id)), [{ name: "a", books: MANY }]);
  const nested = db.query.author.findMany({ columns: { id: true }, with: { books: { limit: 2 } } });
  same(await nested, [{ id: 1, books: books.slice(0, 2) }]);

  await fails(add("a"), /^SQLITE_CONSTRAINT$/);
  await fails(db.run(sql`SELEC 1`), /^SQLITE_ERROR$/);
  await fails(names(open(createClient(wrongConfig))), /^UNAUTHORIZED$/);
  await fails(db.batch([add("no"), add("a")]), /^SQLITE_CONSTRAINT$/);
  const [, found] = await db.batch([add("b"), db.select({ authors: count() }).from(author)]);
  same(found, [{ authors: 2 }]);

  const giveUp = async (tx) => {
    await add("no", tx);
    tx.rollback();
  };
  await assert.rejects(db.transaction(giveUp), TransactionRollbackError);
  await db.transaction(async (tx) => {
    await add("c", tx);
    // A nested transaction is a savepoint.
    await assert.rejects(tx.transaction(giveUp), TransactionRollbackError);
    same([await names(tx), await names()], ["a,b,c", "a,b"]);
  });

  await killLeader();
  await add("d");

  const addTwo = (between) =>
    db.transaction(async (tx) => {
      await add("e", tx);
      await between?.();
      await add("f", tx);
    });
  await fails(addTwo(killLeader), LOST);
  same(await names(), "a,b,c,d");
  await addTwo();
  await checkEverywhere("SELECT group_concat(name, '' ORDER BY id) FROM author", [["abcdef"]]);
}

async function prisma() {
  const { PrismaLibSql } = await import("@prisma/adapter-libsql");
  const { PrismaClient } = await import("./generated/index.js");
  // Prisma's default of 5 s for a transaction may be shorter than a change of leader.
  const transactionOptions = { maxWait: 60_000, timeout: 120_000 };
  const open = (it) => new PrismaClient({ adapter: new PrismaLibSql(it), transactionOptions });
  const db = open({ ...config, intMode: "bigint" });
  const add = (name, on = db) => on.author.create({ data: { name } });
  const names = async (on = db) =>
    (await on.author.findMany({ orderBy: { id: "asc" } })).map((row) => row.name).join();
  // Hrana has no numeric codes, so the adapter cannot make P2002 and the like. The code of the
  // client is in the message.
  const fails = (work, message) => assert.rejects(async () => await work, { message });

  await db.$executeRaw`CREATE TABLE Author (id INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT,
    name TEXT NOT NULL UNIQUE, big BIGINT, score REAL, photo BLOB, born DATETIME)`;
  await db.$executeRaw`CREATE TABLE Book (id INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT,
    title TEXT NOT NULL, authorId INTEGER NOT NULL REFERENCES Author (id))`;
  const first = { name: "a", big: MAX, score: FLOATS[2], photo: BYTES, born: new Date() };
  await db.author.create({ data: { ...first, books: { create: [{ title: TEXT }] } } });
  const found = await db.author.findUnique({ where: { name: "a" }, include: { books: true } });
  same(found, { id: 1, ...first, books: [{ id: 1, title: TEXT, authorId: 1 }] });
  const upsert = { where: { name: "a" }, create: { name: "a" }, update: { big: MIN } };
  same((await db.author.upsert(upsert)).big, MIN);
  same(await db.$queryRaw`SELECT name FROM Author WHERE big = ${MIN}`, [{ name: "a" }]);

  same(await db.book.deleteMany(), { count: 1 });
  const books = Array.from({ length: MANY }, (_, at) => ({ title: `book ${at}`, authorId: 1 }));
  same(await db.book.createMany({ data: books }), { count: MANY });
  same(await db.book.findMany({ omit: { id: true }, orderBy: { id: "asc" } }), books);

  await fails(add("a"), /SQLITE_CONSTRAINT: UNIQUE/);
  const orphan = { title: "no", authorId: 99 };
  await fails(db.book.create({ data: orphan }), /SQLITE_CONSTRAINT: FOREIGN KEY/);
  await fails(db.$queryRaw`SELEC 1`, /SQLITE_ERROR: .*syntax error/);
  await fails(names(open(wrongConfig)), /UNAUTHORIZED/);
  await fails(db.$transaction([add("no"), add("a")]), /SQLITE_CONSTRAINT/);
  same((await db.$transaction([add("b"), db.author.count()]))[1], 2);

  const giveUp = async (tx) => {
    await add("no", tx);
    throw new Error("given up");
  };
  await fails(db.$transaction(giveUp), /given up/);
  await db.$transaction(async (tx) => {
    await add("c", tx);
    same(await names(tx), "a,b,c");
  });

  await killLeader();
  await add("d");

  const addTwo = (between) =>
    db.$transaction(async (tx) => {
      await add("e", tx);
      await between?.();
      await add("f", tx);
    });
  await fails(addTwo(killLeader), /STREAM_EXPIRED|TRANSACTION_LOST/);
  same(await names(), "a,b,c,d");
  await addTwo();
  await checkEverywhere("SELECT group_concat(name, '' ORDER BY id) FROM Author", [["abcdef"]]);
  await db.$disconnect();
}

await { libsql, socket: libsql, replica, drizzle, prisma }[scenario]();
console.log(`ok ${scenario}`);
// Open sockets would keep the program running.
process.stdout.write("", () => process.exit());
