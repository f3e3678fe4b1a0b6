// Tries to make an edit or an undo of the console change something that the user has not asked for.
//
// Usage: node edits.mjs URL
//
// The database `shop` is empty, and has an archive.

import assert from "node:assert/strict";
import {
  HTML,
  NAME,
  call,
  cell,
  column,
  exported,
  input,
  leave,
  main,
  node,
  openRow,
  page,
  play,
  press,
  refused,
  run,
  sees,
  sql,
  visit,
} from "./browser.mjs";

const { fetch } = globalThis;

async function edit(table, values, row = 0) {
  await visit({ page: "Data", table });
  await openRow(row);
  for (const [name, text] of Object.entries(values)) await input(name).fill(text);
  await press("Review…");
}

const ready = (name) => page.getByRole("button", { name, exact: true }).waitFor();
const confirm = (name) => leave(() => press(name));

async function oddValuesStay() {
  await sql(
    `CREATE TABLE ${NAME}(id INTEGER PRIMARY KEY, ${NAME}, big, long, lines, mixed, broken, real, infinite, "?", twice AS (id / 2));
    INSERT INTO ${NAME} VALUES(9007199254740993, 'a', zeroblob(8000000), hex(zeroblob(3000)), ?, ?, CAST(x'e9' AS TEXT), 0.1 + 0.2, 9e999, 1);
    INSERT INTO ${NAME}(id) VALUES(9007199254740992)`,
    "a\r\nb",
    "a\r\nb\n\0",
  );
  const untouched = `SELECT sha256(big), hex(mixed), hex(broken), typeof(broken), real, quote(infinite) FROM ${NAME}`;
  const before = await sql(untouched);

  const hostile = `'); DROP TABLE x; -- ? ${HTML}`;
  await visit({ page: "Data", table: HTML });
  await cell("7.6 MiB");
  await openRow(1);
  assert.equal(await input("big").isEditable(), false);
  await input(HTML).fill(hostile);
  await input("long").fill(`${await input("long").inputValue()}!`);
  await input("lines").fill("a\nc");
  await input("?").fill("9223372036854775808");
  await press("Review…");
  await sees("at most 64 bits");
  await input("?").fill("9223372036854775807");
  await press("Review…");
  await sees(`UPDATE ${NAME} SET ${NAME} = '${hostile.replaceAll("'", "''")}'`);
  await confirm("Save");

  assert.deepEqual(await sql(untouched), before);
  const changed = await sql(`SELECT ${NAME}, length(long), lines, quote("?") FROM ${NAME}`);
  assert.deepEqual(changed, [
    [null, null, null, "NULL"],
    [hostile, 6001, "a\r\nc", "9223372036854775807"],
  ]);
  await sql(`UPDATE ${NAME} SET big = x'00'`);
}

async function anotherWriterWins() {
  await sql(
    "CREATE TABLE person(name COLLATE NOCASE, age, story); INSERT INTO person VALUES('ada', 1, hex(zeroblob(500)))",
  );
  for (const change of ["name = 'Ada'", "story = '1' || substr(story, 2)"]) {
    await edit("person", { age: "2" });
    await ready("Save");
    await sql(`UPDATE person SET ${change}`);
    await press("Save");
    await refused("Nothing was saved. Someone has changed");
    assert.deepEqual(await sql("SELECT age FROM person"), [[1]]);
  }
}

async function onlyOneRowChanges() {
  await sql(`CREATE TABLE twins(rowid, n); INSERT INTO twins VALUES(1, 1), (1, 1);
    CREATE TABLE seat(n UNIQUE ON CONFLICT REPLACE); INSERT INTO seat VALUES(1), (2)`);
  await edit("twins", { n: "2" }, 1);
  await confirm("Save");
  assert.deepEqual(await sql("SELECT n FROM twins"), [[1], [2]]);
  await edit("seat", { n: "2" });
  await refused("UNIQUE constraint failed");
  assert.deepEqual(await sql("SELECT n FROM seat"), [[1], [2]]);
}

async function lostAnswerAddsOnce() {
  await sql("CREATE TABLE note(id INTEGER PRIMARY KEY, text, mood DEFAULT 'fine')");
  await visit({ page: "Data", table: "note" });
  await press("Add row");
  await input("text").fill("=1+1");
  await press("Review…");
  await ready("Add");
  assert.deepEqual(await sql("SELECT * FROM note"), []);
  await page.route("**/query", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await confirm("Add");
  await refused("The row is added");
  assert.equal(await exported("CSV"), `id,text,mood\r\n1,"'=1+1","fine"\r\n`);
}

async function unknownOutcomeShowsFreshRows() {
  await press("Add row");
  await input("text").fill("in doubt");
  await press("Review…");
  await ready("Add");
  await page.route("**/query", (route) => route.fetch().then(() => route.abort()));
  await press("Add");
  await refused("It is unknown whether this was saved");
  await page.unroute("**/query");
  await leave(() => page.keyboard.press("Escape"));
  await sees("Look at the data before you repeat it");
  await cell("in doubt");
  assert.equal(await main.locator("dialog").count(), 0);
  await press("Dismiss");
}

/** A browser sends a request again if its connection closes, and shows only the second answer. */
async function resentSqlRunsOnce() {
  const resend = (second) => {
    const handle = async (route) => {
      if (!route.request().postData().includes("n + 100")) return route.continue();
      await route.fetch();
      return second(route);
    };
    return page.route("**/query", handle);
  };
  await sql("CREATE TABLE account(n); INSERT INTO account VALUES(0)");
  await visit({ page: "SQL" });
  await resend((route) => route.continue());
  await run("UPDATE account SET n = n + 100");
  await sees("1 row changed");
  assert.deepEqual(await sql("SELECT n FROM account"), [[100]]);

  await resend((route) => route.fulfill({ status: 503, json: { code: "NOT_LEADER", message: "no leader" } }));
  await press("Run");
  await refused("look at the data");
  await page.unrouteAll({ behavior: "wait" });
  await run("VACUUM");
  await refused("Done");
}

async function doubleClickAndHeldKeyRunOnce() {
  await input("SQL").fill("UPDATE account SET n = n + 1 RETURNING n");
  await page.getByRole("button", { name: "Run", exact: true }).focus();
  await page.keyboard.down("Enter");
  await cell("201");
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await page.getByRole("button", { name: "Run", exact: true }).dispatchEvent("click", { detail: 2 });
  await input("SQL").dispatchEvent("keydown", { key: "Enter", ctrlKey: true, repeat: true });
  await run("SELECT -n FROM account");
  await cell("-201");
}

async function searchIndexFollowsAnEdit() {
  await sql(`CREATE TABLE post(text); INSERT INTO post VALUES('old'); CREATE VIRTUAL TABLE words USING fts5(text);
    CREATE TRIGGER indexes AFTER UPDATE ON post BEGIN INSERT INTO words VALUES(new.text); END`);
  await edit("post", { text: "new" });
  await confirm("Save");
  assert.deepEqual(await sql("SELECT * FROM words('new')"), [["new"]]);
  // The page Data may still be counting the rows of these tables.
  await visit({ page: "SQL" });
  await sql("DROP TABLE post; DROP TABLE words");
}

async function triggersAndCascadesAreTold() {
  await sql(`CREATE TABLE stock(id INTEGER PRIMARY KEY, n); INSERT INTO stock VALUES(1, 1);
    CREATE TABLE copy(id UNIQUE REFERENCES stock ON DELETE CASCADE, n); INSERT INTO copy VALUES(1, 1);
    CREATE TRIGGER copies AFTER UPDATE ON stock BEGIN INSERT OR REPLACE INTO copy VALUES(1, new.n);
      INSERT INTO copy VALUES(1, 0) ON CONFLICT DO NOTHING; END`);
  await edit("stock", { n: "2" });
  await confirm("Save");
  await sees("Its triggers may have changed it again");
  assert.deepEqual(await sql("SELECT n FROM copy"), [[2]]);
  await visit({ page: "SQL" });
  await run("PRAGMA foreign_keys = ON; DROP TABLE stock");
  await sees("written or deleted indirectly");
}

async function renamedColumnIsNoText() {
  await sql("CREATE TABLE pair(a, b); INSERT INTO pair VALUES('a', 'b')");
  await edit("pair", { a: "mine" });
  await ready("Save");
  await sql("ALTER TABLE pair RENAME b TO c; UPDATE pair SET c = 'theirs'");
  await press("Save");
  await refused("Nothing was saved");
}

async function rangesFindDatesAndNumbers() {
  await sql("CREATE TABLE day(at DATETIME); INSERT INTO day VALUES('2024-12-31'), ('2025-03-01'), (300), (10000)");
  const filter = (...test) => visit({ page: "Data", table: "day", where: JSON.stringify(["at", ...test]) });
  for (const [operator, text, found] of [
    ["≥", "2025", ["2025-03-01", "10000"]],
    ["<", "2025", ["2024-12-31", "300"]],
    ["≤", "2025-01", ["2024-12-31"]],
    [">", "2025-01", ["2025-03-01"]],
  ]) {
    await filter(operator, text);
    assert.deepEqual(await column(1), found);
  }
  await filter("<", "1,5");
  await sees("1,5 is no number");
  await page.getByLabel("Remove the filter").waitFor();
}

const FAMILY = "SELECT * FROM team FULL JOIN player ON team = team.id FULL JOIN goal ON player = player.id";

async function cascadesAreNamed() {
  await sql(`CREATE TABLE team(id INTEGER PRIMARY KEY);
    CREATE TABLE player(id TEXT PRIMARY KEY, team REFERENCES TEAM ON DELETE CASCADE) WITHOUT ROWID;
    CREATE TABLE goal(player REFERENCES player(ID) ON DELETE SET NULL);
    INSERT INTO team VALUES(1); INSERT INTO player VALUES('a', 1), ('b', 1); INSERT INTO goal VALUES('a')`);
  await visit({ page: "Data", table: "team" });
  await openRow();
  await press("Delete…");
  await sees("also deletes 2 rows of player");
  await sees("also changes player in 1 row of goal");

  await sql("INSERT INTO player VALUES('c', 1)");
  const before = await sql(FAMILY);
  await press("Delete");
  await refused("Nothing was saved");
  await press("Close");
  await press("Delete…");
  await sees("also deletes 3 rows of player");
  await confirm("Delete");
  assert.deepEqual(await sql("SELECT * FROM player"), []);

  await undo(await newest());
  await sees("are undone");
  assert.deepEqual(await sql(FAMILY), before);
}

const newest = async () => (await call("GET", "/db?prefix=shop")).details[0].version;

async function undo(commit) {
  await visit({ page: "History", commit });
  await press("Undo this commit…");
  await press("Undo");
}

async function undoIsExact() {
  const all = `SELECT quote(id), ${NAME}, big, long, lines, mixed, broken, typeof(broken), real, infinite, quote("?") FROM ${NAME}`;
  const before = [await sql(all), await sql("SELECT * FROM twins")];
  await sql(`DELETE FROM ${NAME}; DELETE FROM twins; INSERT INTO ${NAME}(id) VALUES(5)`);
  await undo(await newest());
  await sees("are undone");
  assert.deepEqual([await sql(all), await sql("SELECT * FROM twins")], before);
}

async function undoKeepsRowidsAndTypes() {
  await sql(`CREATE TABLE ev_charger(k TEXT PRIMARY KEY, n);
    INSERT INTO ev_charger(rowid, k, n) VALUES(-9007199254740993, 'a', 9e999), (1, 'b', '007')`);
  await sql("DELETE FROM ev_charger");
  const commit = await newest();
  await sql("INSERT INTO ev_charger VALUES('later', 0)");
  await undo(commit);
  await sees(`version ${commit} are undone`);
  const rows = await sql("SELECT rowid || ' ' || k FROM ev_charger ORDER BY k");
  assert.deepEqual(rows.flat(), ["-9007199254740993 a", "2 b", "1 later"]);
  await visit({ page: "Data", table: "ev_charger" });
  assert.match(await exported("CSV"), /"a",9\.0e999/);

  await sql("ALTER TABLE ev_charger DROP n; ALTER TABLE ev_charger ADD n INTEGER");
  await visit({ page: "History", commit });
  await sees("has another definition now");
}

async function undoKeepsLaterWrites() {
  for (const [mistake, later, row, why] of [
    ["UPDATE person SET age = 5", "UPDATE person SET age = 6", "person rowid = 1", "age has changed since"],
    ["INSERT INTO team VALUES(2)", "INSERT INTO player VALUES('d', 2)", "team id = 2", "Other rows refer to it"],
    ["DELETE FROM seat WHERE n = 1", "INSERT INTO seat VALUES(1)", "seat rowid = 1", "UNIQUE constraint failed"],
  ]) {
    await sql(mistake);
    const commit = await newest();
    await sql(later);
    await visit({ page: "History", commit });
    await press("Undo this commit…");
    await cell(row);
    await refused(why);
    assert.equal(await main.locator("dialog button", { hasText: "Undo" }).count(), 0);
  }

  // These come while the dialog is open.
  for (const later of [
    "INSERT INTO note(id) VALUES(1)",
    "CREATE TRIGGER ages AFTER INSERT ON note BEGIN UPDATE person SET age = age + 1; END",
  ]) {
    await sql("DELETE FROM note");
    const commit = await newest();
    await visit({ page: "History", commit });
    await press("Undo this commit…");
    await ready("Undo");
    await sql(later);
    await press("Undo");
    await refused("Nothing was saved");
    assert.equal(await newest(), commit + 1, later);
  }

  await sql("INSERT INTO twins SELECT value, 0 FROM generate_series(1, 10001)");
  await visit({ page: "History", commit: await newest() });
  await sees("cannot undo this commit, because it is too large");
  assert.equal(await main.locator("button").count(), 0);
}

async function undoShowsWhoHasTheKeyNow() {
  await sql(`CREATE TABLE buyer(id INTEGER PRIMARY KEY, name); CREATE TABLE sale(buyer REFERENCES buyer);
    INSERT INTO buyer(name) VALUES('Ann'); INSERT INTO sale VALUES(1)`);
  await sql("DELETE FROM sale");
  const commit = await newest();
  await sql("DELETE FROM buyer; INSERT INTO buyer(name) VALUES('Bob')");
  await visit({ page: "History", commit });
  await press("Undo this commit…");
  await sees("Rows of sale will refer to these rows of buyer");
  await cell("Bob");
}

async function replacedDatabaseIsLeftAlone() {
  await edit("person", { age: "70" });
  await ready("Save");
  const body = await (await fetch(`${node}/db/shop/file`)).arrayBuffer();
  assert.ok((await fetch(`${node}/db/shop/file?replace`, { method: "PUT", body })).ok);
  await press("Save");
  await refused("The database was replaced");
  assert.deepEqual(await sql("SELECT age FROM person"), [[6]]);
}

await play([
  oddValuesStay,
  anotherWriterWins,
  onlyOneRowChanges,
  lostAnswerAddsOnce,
  unknownOutcomeShowsFreshRows,
  resentSqlRunsOnce,
  doubleClickAndHeldKeyRunOnce,
  searchIndexFollowsAnEdit,
  triggersAndCascadesAreTold,
  renamedColumnIsNoText,
  rangesFindDatesAndNumbers,
  cascadesAreNamed,
  undoIsExact,
  undoKeepsRowidsAndTypes,
  undoKeepsLaterWrites,
  undoShowsWhoHasTheKeyNow,
  replacedDatabaseIsLeftAlone,
]);
