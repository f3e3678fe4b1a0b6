// A user looks for a name, a row and a change, and finds each without scrolling or guessing.
//
// Usage: node finding.mjs URL
//
// The database `shop` is empty, and has an archive.

import assert from "node:assert/strict";
import { HTML, NAME, cell, column, follow, input, leave, look, main, openRow, page } from "./browser.mjs";
import { play, press, run, sees, sql, visit } from "./browser.mjs";

const { URL, URLSearchParams } = globalThis;

const NAMES = [
  "Luís Gonçalves",
  "SAO PAULO",
  "São Paulo",
  "São Paulo".normalize("NFD"),
  "Bjørn Łódź",
  "Große Straße",
  "İstanbul",
  "ΟΔΌΣ",
  "Nguyễn",
  "a.c (x) [y] \\d+ ^$|{2}",
  "abc",
  "がっこう".normalize("NFD"),
  "かっこう",
  `${"é".repeat(200)}!`,
  "z".repeat(5000),
];

const dialog = page.getByRole("dialog");
const headers = () => main.locator("th").allTextContents();
const linkedRow = () => new URLSearchParams(new URL(page.url()).hash.slice(1)).get("row");

async function begin() {
  const notes = Array.from({ length: 20 }, (_, at) => `note_${at} DEFAULT 'a wide value'`);
  await sql(`CREATE TABLE employee(id INTEGER PRIMARY KEY, title, LastName, first_name);
    INSERT INTO employee VALUES(1, 'Agent', 'Peacock', 'Jane'), (2, 'Agent', 'Peacock', 'Jane'), (3, 'Agent', 'Park', NULL);
    CREATE TABLE customer(name, agent REFERENCES employee, ${notes}, id INTEGER PRIMARY KEY, email);
    CREATE TABLE call(agent REFERENCES employee, minutes);
    INSERT INTO call SELECT 1, value % 1100 FROM generate_series(1, 10001)`);
  for (const [at, name] of NAMES.entries())
    await sql("INSERT INTO customer(name, agent) VALUES(?, ?)", name, Math.min(at + 1, 3));
  await sql("CREATE VIEW named AS SELECT id, name FROM customer");
  await visit({ page: "Cluster" });
  await sees("leads in term");
}

async function searchIgnoresAccents() {
  for (const [search, expected] of [
    ["Luis Goncalves", [1]],
    ["sao paulo", [2, 3, 4]],
    ['"SÃO PAULO"', [2, 3, 4]],
    ["bjorn lodz", [5]],
    ["grosse STRAẞE", [6]],
    ["istanbul", [7]],
    ["οδος", [8]],
    ["nguyen", [9]],
    ["a.c", [10]],
    ['"(x) [y] \\d+ ^$|{2}"', [10]],
    [NAMES[11], [12]],
    [NAMES[13].toUpperCase(), [14]],
    [NAMES[14].toUpperCase(), [15]],
    ["' OR 1 --", []],
  ]) {
    await visit({ page: "Data", table: "named", search });
    assert.deepEqual(await column(1), expected.map(String), search);
  }
  for (const [operator, text, expected] of [
    ["contains", "lodz", ["5"]],
    ["starts with", "sao", ["2", "3", "4"]],
    ["starts with", "paulo", []],
    ["=", "Sao Paulo", []],
  ]) {
    await visit({ page: "Data", table: "named", where: JSON.stringify(["name", operator, text]) });
    assert.deepEqual(await column(1), expected, `${operator} ${text}`);
  }
}

async function labelsDiffer() {
  await visit({ page: "Data", table: "customer", facet: "agent" });
  await sees("3 · Park");
  const labels = await main.locator(".facet .chip").allTextContents();
  assert.deepEqual(labels, ["3 · Park 13", "1 · Jane Peacock 1", "2 · Jane Peacock 1"]);
  await cell("1 Jane Peacock");
  await look("labels");
  await follow("2 · Jane Peacock 1");
  assert.deepEqual(await column(1), ["SAO PAULO"]);
}

async function aFacetShowsMoreValues() {
  const values = main.locator(".facet .chip");
  await visit({ page: "Data", table: "call", facet: "minutes" });
  await press("Count in all rows");
  for (const shown of [12, 100]) {
    await values.nth(shown - 1).waitFor();
    assert.equal(await values.count(), shown);
    await press("More values");
  }
  await sees("and rarer values");
  assert.equal(await values.count(), 1000);
  assert.equal(await main.getByText("in the first").count(), 0);
  await look("more-values");
}

async function linksToChildrenHaveCounts() {
  for (const [at, links] of [
    [0, ["call by agent 10,000+", "customer by agent 1"]],
    [2, ["call by agent 0", "customer by agent 13"]],
  ]) {
    await visit({ page: "Data", table: "employee" });
    await openRow(at);
    for (const name of links) await dialog.getByRole("link", { name, exact: true }).waitFor();
  }
  await look("children");
  await follow("customer by agent 13");
  await sees(/^13 rows$/);

  await leave(() => page.goBack());
  assert.equal(await input("LastName").inputValue(), "Park");
  await press("Close");
  await page.waitForURL(() => linkedRow() === null);
}

async function eachRowHasAUrl() {
  await sql(`CREATE TABLE big(id INTEGER PRIMARY KEY, mark); CREATE TABLE keyless(mark);
    INSERT INTO big VALUES(9223372036854775806, 'other'), (9223372036854775807, 'wanted');
    INSERT INTO keyless VALUES('other'), ('wanted');
    CREATE TABLE pair(a COLLATE NOCASE, b, mark, PRIMARY KEY(a COLLATE BINARY, b)) WITHOUT ROWID;
    INSERT INTO pair VALUES('A', x'00ff', 'other'), ('a', x'00ff', 'wanted');
    CREATE TABLE nulls(k PRIMARY KEY, mark); INSERT INTO nulls VALUES(NULL, 'other'), (NULL, 'wanted');
    CREATE TABLE odd(${NAME} PRIMARY KEY, mark); INSERT INTO odd VALUES(0.1, 'other')`);
  await sql("INSERT INTO odd VALUES(?, 'wanted')", `${HTML}' OR 1 --&#%`);

  for (const table of ["big", "keyless", "pair", "nulls", "odd"]) {
    await visit({ page: "Data", table, search: "wanted" });
    await openRow();
    const link = await dialog.getByRole("link", { name: "Link to this row" }).evaluate((it) => it.href);
    assert.doesNotMatch(link, /search/);
    for (const url of [page.url(), link]) {
      await page.goto("about:blank");
      await page.goto(url);
      assert.equal(await dialog.getByLabel("mark", { exact: true }).inputValue(), "wanted", url);
    }
  }

  // The link holds the primary key, so it outlives a new rowid.
  await sql("UPDATE odd SET rowid = rowid + 10");
  await page.reload();
  await input("mark").fill("saved");
  await press("Review…");
  await leave(() => press("Save"));
  await cell("saved");
  assert.deepEqual([linkedRow(), await dialog.count()], [null, 0]);

  for (const [row, text] of [
    ['{"id":7}', "It may have been deleted"],
    ['{"mark":"wanted"}', "does not fit the key"],
    ['{"id":{"number":"1 OR 1"}}', "cannot use it in SQL"],
  ]) {
    await visit({ page: "Data", table: "big", row });
    await sees(text);
    assert.equal(await dialog.count(), 0);
  }
}

async function theEditorLeadsToTheChange() {
  await visit({ page: "SQL" });
  await run("UPDATE customer SET email = 'leonie@example.com' WHERE id <= 2");
  await main.getByRole("link", { name: "Show its commit" }).waitFor();
  await look("editor-link");
  await follow("Show its commit");
  await cell("NULL → leonie@example.com");
  assert.deepEqual((await headers()).slice(0, 5), ["", "id", "email", "name", "agent"]);
  const { x, width } = await main.locator("ins").first().boundingBox();
  assert.ok(x + width < page.viewportSize().width);
  await look("changed-first");

  await visit({ page: "SQL" });
  await run("UPDATE call SET minutes = -1 WHERE rowid = 77");
  await follow("Show its commit");
  await cell("77 → -1");
  assert.deepEqual(await headers(), ["", "rowid", "minutes", "agent"]);

  await visit({ page: "SQL" });
  await run("/* new */ CREATE TABLE later(v)");
  await follow("Show its commit");
  await sees("CREATE TABLE later(v)");

  await visit({ page: "SQL" });
  await run("DELETE FROM later");
  await sees("0 rows changed");
  assert.equal(await main.locator("section p > span").count(), 0);
}

/** Another program commits right after the editor, so the newest version is not the editor's. */
async function theEditorLinksToNoCommitOfOthers() {
  const writeAfterIt = async (route) => {
    const response = await route.fetch();
    await sql("INSERT INTO later VALUES('theirs')");
    await route.fulfill({ response });
  };
  await page.route("**/query", (route) =>
    route.request().postData().includes("'mine'") ? writeAfterIt(route) : route.continue(),
  );
  await run("INSERT INTO keyless VALUES('mine')");
  await follow("Find its commit");
  await page.unrouteAll({ behavior: "wait" });
  await page.getByRole("row", { name: "keyless 1 inserted" }).waitFor();
}

async function changesShowTheChangedColumnFirst() {
  await follow("Changes");
  await press("Record changes");
  await sees("Following shop");
  await sql("UPDATE customer SET email = 'luis@example.com' WHERE id = 1");
  await sees("luis@example.com");
  assert.match(await main.locator("tbody td").last().textContent(), /^email /);
}

await play([
  begin,
  searchIgnoresAccents,
  labelsDiffer,
  aFacetShowsMoreValues,
  linksToChildrenHaveCounts,
  eachRowHasAUrl,
  theEditorLeadsToTheChange,
  theEditorLinksToNoCommitOfOthers,
  changesShowTheChangedColumnFirst,
]);
