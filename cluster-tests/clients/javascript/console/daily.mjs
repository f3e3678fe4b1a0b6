// Daily work in a database that is in use: it has triggers, a search index, and a running writer.
//
// Usage: node daily.mjs URL
//
// The database `shop` is empty, and has an archive.

import assert from "node:assert/strict";
import { call, cell, column, exported, follow, input, leave, look, main, openRow, page } from "./browser.mjs";
import { play, press, refused, run, sees, sql, visit } from "./browser.mjs";

const ids = async (condition) => (await sql(`SELECT id FROM usr WHERE ${condition}`)).map(([id]) => String(id));

async function begin() {
  await sql(`CREATE TABLE team(id INTEGER PRIMARY KEY, name, members); INSERT INTO team VALUES(1, 'Zürich', 0), (2, 'Oslo', 0);
    CREATE TABLE usr(id INTEGER PRIMARY KEY, first, last, plan, team REFERENCES team, phone TEXT, joined DATETIME,
      prefs, last_seen, updated_at);
    CREATE TABLE audit(id INTEGER PRIMARY KEY, what); CREATE TABLE session(at);
    CREATE VIRTUAL TABLE words USING fts5(first, last, plan, content = usr, content_rowid = id);
    CREATE TRIGGER touch AFTER UPDATE ON usr BEGIN
      UPDATE usr SET updated_at = strftime('%F %H:%M:%f') WHERE id = new.id; END;
    CREATE TRIGGER joins AFTER INSERT ON usr BEGIN
      INSERT INTO words(rowid, first, last, plan) VALUES(new.id, new.first, new.last, new.plan);
      UPDATE "team" SET members = members + 1 WHERE id = new.team; END;
    CREATE TRIGGER leaves AFTER DELETE ON usr BEGIN
      INSERT INTO words(words, rowid, first, last, plan) VALUES('delete', old.id, old.first, old.last, old.plan);
      UPDATE team SET members = members - 1 WHERE id = old.team; INSERT INTO audit(what) VALUES('left; ' || old.id); END;
    CREATE TRIGGER reindexes AFTER UPDATE OF first, last, plan ON usr BEGIN
      INSERT INTO words(words, rowid, first, last, plan) VALUES('delete', old.id, old.first, old.last, old.plan);
      INSERT INTO words(rowid, first, last, plan) VALUES(new.id, new.first, new.last, new.plan); END;
    INSERT INTO usr(id, first, last, plan, team, phone, joined, prefs)
      SELECT value, iif(value % 10, 'Ann', 'Émile'), 'No' || value, iif(value % 4, 'pro', 'team'), 1 + (value > 5),
        '+55 (12) 3923-5555', iif(value < 90, datetime('2021-01-01', (6 * value) || ' hours'), 1609459200 + value),
        jsonb_object('tags', jsonb_array(value, 'a"b'))
      FROM generate_series(1, 100)`);
  await visit({ page: "Cluster" });
  await sees("leads in term");
}

async function searchFindsWordsInAnyCase() {
  for (const [search, condition] of [
    ["ann no17 ", "id = 17"],
    ["no2 éMILE", "id = 20"],
    ["ZÜRICH team", "id = 4"],
    ['"ann no17"', "0"],
    ["É*", "0"],
  ]) {
    await visit({ page: "Data", table: "usr", search });
    assert.deepEqual(await column(1), await ids(condition), search);
  }
}

async function filtersKnowDaysAndCanBeChanged() {
  for (const [operator, day, condition] of [
    ["=", "2021-01-02", "id BETWEEN 4 AND 7"],
    ["≤", "2021-01-02", "id <= 7"],
    [">", "2021-01-22", "id IN (88, 89)"],
    ["on day", "2021-01-01", "id <= 3 OR id >= 90"],
    ["from day", "2021-01-22", "id BETWEEN 84 AND 89"],
  ]) {
    await visit({ page: "Data", table: "usr", where: JSON.stringify(["joined", operator, day]) });
    assert.deepEqual(await column(1), await ids(condition), operator);
  }
  await press("joined from day 2021-01-22");
  await input("Value").fill("2021-01-23");
  await leave(() => press("Change"));
  assert.deepEqual(await column(1), ["88", "89"]);
  assert.equal(await page.getByLabel("Remove the filter").count(), 1);
}

async function facetsAndCountsLeadToRows() {
  await visit({ page: "Data", table: "usr" });
  await main.locator("#tables a", { hasText: /^100usr$/ }).waitFor();
  await cell('JSONB {"tags":[1,"a\\"b"]}');
  await follow("Count by plan");
  await leave(() => input("Count by").selectOption("team"));
  await follow("1 · Zürich 5");
  await sees("pro 4");
  await look("facets");
  await follow("team 1");
  assert.deepEqual(await column(1), ["4"]);
}

async function csvKeepsPhoneNumbers() {
  await visit({ page: "SQL" });
  await run("SELECT phone AS it FROM usr WHERE id = 1 UNION ALL VALUES('+1+cmd|x'), ('=1234567')");
  await cell("=1234567");
  const lines = (guard) => `it\r\n"+55 (12) 3923-5555"\r\n"${guard}+1+cmd|x"\r\n"${guard}=1234567"\r\n`;
  assert.deepEqual([await exported("CSV"), await exported("Exact CSV")], [lines("'"), lines("")]);
}

async function queriesHaveParametersAndLinks() {
  await run("PRAGMA foreign_keys = ON; BEGIN; INSERT INTO session VALUES(1); COMMIT;");
  await sees("1 row changed");
  const query = "SELECT last, quote(:code), ':no' FROM usr WHERE id = :id -- :not";
  await input("SQL").fill(query);
  await page.reload();
  await input(":code").fill("007");
  await input(":id").fill("3");
  await press("Link");
  await sees("link to this SQL");
  const link = page.url();
  await page.goto("about:blank");
  await page.goto(link);
  for (const text of ["No3", "'007'"]) await cell(text);
  await look("parameters");

  // A link never writes.
  await visit({ page: "SQL", sql: "DELETE FROM session" });
  assert.equal(await input("SQL").inputValue(), "DELETE FROM session");
  await run("SELECT 40 + count(*) FROM session");
  await cell("41");
}

async function openNewestOfUsr(changes) {
  await follow("History");
  await leave(() => input("Table").selectOption("usr"));
  const mistake = page.getByRole("row", { name: changes }).first();
  await Promise.race([mistake.waitFor(), page.getByRole("link", { name: "Older" }).waitFor()]);
  while ((await mistake.count()) === 0) {
    await follow("Older");
    await sees("Open a commit");
  }
  await leave(() => mistake.getByRole("link").click());
  await press("Undo this commit…");
}

const commitWith = (changes) => page.getByRole("row", { name: changes }).getByRole("link");

const INDEX_IS_SOUND = "INSERT INTO words(words, rank) VALUES('integrity-check', 1)";

async function aWrongUpdateIsUndoneBesideAWriter() {
  const plans = await sql("SELECT plan FROM usr");
  await sql("UPDATE usr SET plan = 'free'");
  await sql("UPDATE usr SET plan = 'gold' WHERE id = 7");
  const seen = new Map();
  let isWriting = true;
  const writer = (async () => {
    for (let round = 0; isWriting; round++) {
      for (let visits = 0; visits < 9; visits++) await sql("INSERT INTO session VALUES(?)", round);
      await sql("UPDATE usr SET last_seen = ? WHERE id = ?", round, 1 + (round % 100));
      seen.set(1 + (round % 100), round);
    }
  })();

  await openNewestOfUsr("usr 100 updated");
  await sees("1 row cannot be undone");
  await cell("usr id = 7");
  await sees("plan has changed since");
  await sees("reindexes will bring words up to date");
  await sees(/touch will make \d+ changes to usr/);
  await look("undo");
  await press("Undo the other 99 rows");
  await sees("is undone in 99 rows, and stays in 1 row");
  isWriting = false;
  await writer;

  assert.deepEqual(await sql("SELECT plan FROM usr"), plans.with(6, ["gold"]));
  assert.deepEqual(new Map(await sql("SELECT id, last_seen FROM usr WHERE last_seen NOT NULL")), seen);
  await sql(INDEX_IS_SOUND);
}

/** The counter has changed again meanwhile. The log keeps the mistake. */
async function countersKeepLaterChanges() {
  const before = await sql("SELECT * FROM usr");
  await sql("DELETE FROM usr WHERE id <= 2");
  await sql("INSERT INTO usr(id, team) VALUES(101, 1)");
  await openNewestOfUsr("usr 2 deleted");
  await sees("audit is a log");
  await sees("members of team is a counter");
  await look("undo-triggers");
  await press("Undo");
  await sees("are undone");
  assert.deepEqual(await sql("SELECT * FROM usr WHERE id <= 100"), before);
  assert.deepEqual(await sql("SELECT members, (SELECT count(*) FROM audit) FROM team WHERE id = 1"), [[6, 2]]);
  await sql(INDEX_IS_SOUND);
}

/** Each sale has raised a counter and lowered a stock. When the sales come back, neither may happen again. */
async function triggersDoNotWorkTwice() {
  await sql(`CREATE TABLE buyer(id INTEGER PRIMARY KEY, first_name, last_name, sales DEFAULT 0);
    CREATE TABLE tea(stock); CREATE TABLE sale(id INTEGER PRIMARY KEY, buyer REFERENCES buyer ON DELETE CASCADE);
    CREATE TRIGGER sells AFTER INSERT ON sale BEGIN
      UPDATE buyer SET sales = sales + 1 WHERE id = new.buyer; UPDATE tea SET stock = stock - 1; END;
    CREATE TRIGGER cancels AFTER DELETE ON sale BEGIN UPDATE buyer SET sales = sales - 1 WHERE id = old.buyer; END;
    INSERT INTO tea VALUES(100); INSERT INTO buyer VALUES(1, 'Eva', 'Müller', 0), (2, 'Bob', 'Ng', 0);
    INSERT INTO sale(buyer) VALUES(1), (1), (2), (2)`);
  await sql("DELETE FROM buyer WHERE id = 1; DELETE FROM sale WHERE id = 3");
  await sql("INSERT INTO sale(buyer) VALUES(2)");

  await visit({ page: "History", table: "sale" });
  await input("Kind of change").selectOption("deleted");
  await leave(() => press("Filter"));
  await commitWith("sale 3 deleted").waitFor();
  await look("history-filter");
  assert.equal(await commitWith("sale 1 inserted").count(), 0);
  await leave(() => commitWith("sale 3 deleted").click());
  await press("Undo this commit…");
  await sees("sales of buyer is a counter");
  await look("undo-shields");
  await press("Undo");
  await sees("are undone");
  assert.deepEqual(await sql("SELECT sales, stock FROM buyer, tea"), [
    [2, 95],
    [3, 95],
  ]);

  await sql("INSERT INTO sale(buyer) VALUES(1)");
  assert.deepEqual(await sql("SELECT sales, stock FROM buyer, tea WHERE id = 1"), [[3, 94]]);
  await visit({ page: "Data", table: "sale", search: "müller, eva" });
  assert.deepEqual(await column(1), ["1", "2", "6"]);
}

const DEPOT = `CREATE TABLE good(id INTEGER PRIMARY KEY, stock, last_line); INSERT INTO good VALUES(1, 100, 0), (2, 100, 0);
  CREATE TABLE cart(id INTEGER PRIMARY KEY, state, total DEFAULT 0);
  CREATE TABLE line(id INTEGER PRIMARY KEY, cart REFERENCES cart ON DELETE CASCADE, n);
  CREATE TABLE note(id INTEGER PRIMARY KEY, cart REFERENCES cart ON DELETE CASCADE, text);
  CREATE TABLE pay(id INTEGER PRIMARY KEY, day, amount); CREATE TABLE daily(day PRIMARY KEY, sum);
  CREATE TABLE debt(paid, state); INSERT INTO debt VALUES(0, 'open');
  CREATE TRIGGER pays AFTER INSERT ON pay BEGIN
    INSERT INTO daily VALUES(new.day, new.amount) ON CONFLICT DO UPDATE SET sum = sum + excluded.sum;
    UPDATE debt SET paid = paid + new.amount, state = iif(paid + new.amount >= 100, 'paid', 'open'); END;
  CREATE TRIGGER refunds AFTER DELETE ON pay BEGIN
    UPDATE daily SET sum = sum - old.amount WHERE day = old.day;
    UPDATE debt SET paid = paid - old.amount, state = iif(paid - old.amount >= 100, 'paid', 'open'); END;
  CREATE TRIGGER opens AFTER INSERT ON cart BEGIN INSERT INTO note(cart, text) VALUES(new.id, 'default'); END;
  CREATE TRIGGER adds AFTER INSERT ON line BEGIN
    UPDATE good SET stock = stock - new.n, last_line = new.id WHERE id = 1;
    UPDATE cart SET total = (SELECT total(n) FROM line WHERE cart = new.cart) WHERE id = new.cart; END;
  CREATE TRIGGER removes AFTER DELETE ON line BEGIN
    UPDATE good SET stock = stock + old.n WHERE id = 1;
    UPDATE cart SET total = (SELECT total(n) FROM line WHERE cart = old.cart) WHERE id = old.cart; END;
  CREATE TRIGGER returns AFTER UPDATE OF state ON cart WHEN new.state = 'cancelled' BEGIN
    UPDATE good SET stock = stock + new.total WHERE id = 1; END;
  INSERT INTO cart(id) VALUES(1), (2); INSERT INTO line VALUES(1, 1, 3), (2, 1, 4), (3, 2, 5); UPDATE note SET text = 'mine'`;

/** After each undo, the rows must be those of a database that only had the later write. */
async function anUndoEqualsNoMistake() {
  await sql(DEPOT);
  const tables = ["good", "cart", "line", "note", "pay", "daily", "debt"].map((name) => ({
    sql: `SELECT * FROM ${name}`,
  }));
  const rowsAfter = async (...writes) => {
    const statements = [...writes.map((sql) => ({ sql })), ...tables];
    const { results } = await call("POST", "/db/shop/query", { statements, each: true, dry_run: true });
    return results.slice(writes.length).map((it) => it.rows);
  };
  const newest = async () => (await call("GET", "/db/shop/commits")).version;

  let lines = 100;
  let commit;
  for (const mistake of [
    "INSERT INTO pay VALUES(1, 'Monday', 99)",
    "UPDATE cart SET state = 'cancelled' WHERE id = 1",
    "INSERT INTO cart(id) VALUES(3); INSERT INTO line VALUES(4, 3, 6)",
    "INSERT INTO line VALUES(5, 2, 7); UPDATE good SET stock = 0 WHERE id = 2",
    "DELETE FROM cart WHERE id = 1",
    "DELETE FROM line WHERE id = 3",
  ]) {
    const later = [`INSERT INTO line VALUES(${++lines}, 2, 1)`, `INSERT INTO pay VALUES(${lines}, 'Monday', 1)`];
    const expected = await rowsAfter(...later);
    await sql(mistake);
    commit = await newest();
    await sql(later.join(";"));
    await visit({ page: "History", commit });
    await press("Undo this commit…");
    await press("Undo");
    await sees(`version ${commit} are undone`);
    assert.deepEqual(await rowsAfter(), expected, mistake);
  }

  // A second undo must not take the counter back again.
  await press("Undo this commit…");
  await sees("It is a counter");
  await refused("Nothing is left to undo");
}

async function numbersAreNotGivenOutTwice() {
  await sql(`CREATE TABLE serial(n); INSERT INTO serial VALUES(0);
    CREATE TABLE bill(text, revision DEFAULT 1); INSERT INTO bill(text) VALUES('right');
    CREATE TRIGGER revises AFTER UPDATE OF text ON bill BEGIN
      UPDATE bill SET revision = revision + 1 WHERE rowid = new.rowid; UPDATE serial SET n = n + 1; END`);
  await sql("UPDATE bill SET text = 'wrong'");
  await visit({ page: "History", table: "bill" });
  await leave(() => commitWith("bill 1 updated").click());
  await press("Undo this commit…");
  await main.getByLabel("n of serial is a counter").uncheck();
  await press("Undo");
  await page.getByRole("dialog").waitFor({ state: "hidden" });
  assert.deepEqual(await sql("SELECT * FROM bill, serial"), [["right", 3, 1]]);
}

/** Here the program keeps updated_at, and no trigger tells the console of that. */
async function theOtherColumnsOfARowCanBeUndone() {
  await sql("CREATE TABLE doc(title, views, updated_at); INSERT INTO doc VALUES('a', 0, 0), ('b', 0, 0)");
  await sql("UPDATE doc SET title = 'wrong', updated_at = 1");
  await sql("UPDATE doc SET views = 1, updated_at = 2 WHERE rowid = 1");
  await visit({ page: "History", table: "doc", rows: "2", change: "updated" });
  await leave(() => commitWith("doc 2 updated").click());
  await press("Undo this commit…");
  await sees("updated_at has changed since");
  await main.getByLabel("undo the other columns").check();
  await press("Undo");
  await sees("Columns that have changed since stay");
  assert.deepEqual(await sql("SELECT * FROM doc"), [
    ["a", 1, 2],
    ["b", 0, 0],
  ]);
}

async function anEditLinksToItsCommit() {
  await visit({ page: "Data", table: "team" });
  await openRow();
  await input("name").fill("Bern");
  await press("Review…");
  await leave(() => press("Save"));
  await follow("Show its commit");
  await cell("Zürich → Bern");
  await visit({ page: "History", table: "team" });
  assert.match(await main.locator("tbody tr").first().innerText(), /team\s+1 updated/);
  await look("history-of-a-table");
}

async function backupsShowTheArchive() {
  await follow("Backups");
  await page.getByRole("row", { name: /^shop .*archive/ }).waitFor();
  await refused("Archives");
  assert.equal(await main.locator(".notice").count(), 0);
  await look("archives");
}

await play([
  begin,
  searchFindsWordsInAnyCase,
  filtersKnowDaysAndCanBeChanged,
  facetsAndCountsLeadToRows,
  csvKeepsPhoneNumbers,
  queriesHaveParametersAndLinks,
  aWrongUpdateIsUndoneBesideAWriter,
  countersKeepLaterChanges,
  triggersDoNotWorkTwice,
  anUndoEqualsNoMistake,
  numbersAreNotGivenOutTwice,
  theOtherColumnsOfARowCanBeUndone,
  anEditLinksToItsCommit,
  backupsShowTheArchive,
]);
