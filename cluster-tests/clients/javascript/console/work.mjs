// A day's work in the console of a secure cluster, by the admin of one database.
//
// Usage: node work.mjs URL
//
// The database `shop` is Chinook, and has an archive. The QUIRE_ variables let `quire` act as the cluster's admin.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import process from "node:process";
import { call, cell, column, exported, follow, input, leave, look, main, node, openRow } from "./browser.mjs";
import { page, play, press, run, sees, signIn, sql } from "./browser.mjs";

const { fetch } = globalThis;
const INVOICES = "SELECT InvoiceId, Total FROM Invoice WHERE CustomerId = 23 ORDER BY InvoiceId";
const LINES = "SELECT * FROM InvoiceLine";

async function begin() {
  await call("PUT", "/users/ann", { roles: { shop: "admin" } });
  const { token } = await call("POST", "/users/ann/tokens");
  while (!(await fetch(`${node}/version`, { headers: { authorization: `Bearer ${token}` } })).ok);
  await page.goto(`${node}/console`);
  await signIn(token);
  await follow("Data");
  await follow("Track");
  await sees("3,503 rows");
  const { y, height } = await main.locator("tbody tr").nth(14).boundingBox();
  assert.ok(y + height < 720, "fifteen rows fit on the screen");
  await look("data");
}

async function anotherTabIsSignedIn() {
  assert.equal(await page.title(), "Track · Data · shop · Quire");
  const other = await page.context().newPage();
  await other.goto(page.url());
  await other.getByText("3,503 rows").waitFor();
  assert.equal(await other.evaluate(() => JSON.stringify(globalThis.localStorage)), "{}");
  await other.close();
}

async function signingOutEndsAllTabs() {
  const other = await page.context().newPage();
  await other.goto(page.url());
  await other.getByRole("button", { name: "Sign out" }).click();
  for (const tab of [other, page]) await tab.getByLabel("Token").waitFor();
}

async function findInvoices() {
  const [[email]] = await sql("SELECT Email FROM Customer WHERE CustomerId = 23");
  await follow("Customer");
  await input("Search").fill(email.toUpperCase());
  await leave(() => page.keyboard.press("Enter"));
  assert.deepEqual(await column(1), ["23"]);
  await openRow();
  await follow(`Invoice by CustomerId ${(await sql(INVOICES)).length}`);
  assert.deepEqual(
    await column(1),
    (await sql(INVOICES)).map(([id]) => String(id)),
  );
}

/** Only with the keyboard, from the first row on. */
async function correctOne() {
  const expected = await sql(INVOICES);
  expected[1][1] = 12.34;
  await main.locator("#row-0").press("ArrowDown");
  await page.keyboard.press("Enter");
  await input("Total").waitFor();
  while (!(await input("Total").evaluate((it) => it.matches(":focus")))) await page.keyboard.press("Tab");
  await page.keyboard.press("Control+A");
  await page.keyboard.type("12.34");
  await look("row");
  await page.keyboard.press("Control+Enter");
  await sees('UPDATE "Invoice" SET "Total" = 12.34 WHERE "InvoiceId"');
  await sees("No other row changes");
  await look("review");
  while (!(await main.locator("button:focus", { hasText: "Save" }).count())) await page.keyboard.press("Tab");
  await leave(() => page.keyboard.press("Enter"));
  await cell("12.34");
  await main.locator("#row-1:focus").waitFor();
  assert.deepEqual(await sql(INVOICES), expected);
}

async function exportThem() {
  const expected = await sql(INVOICES);
  assert.deepEqual(
    JSON.parse(await exported("JSON")).map((it) => [it.InvoiceId, it.Total]),
    expected,
  );
  const words = [":memory:", ".import --csv '|cat' t", "SELECT InvoiceId, Total FROM t"];
  const read = execFileSync("sqlite3", words, { input: await exported("CSV"), encoding: "utf8" });
  assert.equal(read, expected.map((row) => `${row.join("|")}\n`).join(""));

  await leave(() => main.getByTitle("Customer").first().click());
  assert.deepEqual(await column(1), ["23"]);
}

/** The DELETE is small, and larger commits follow it. They must outlast the undo. */
async function undoDelete() {
  const lines = await sql(LINES);
  await follow("SQL");
  await run("DELETE FROM InvoiceLine WHERE InvoiceLineId BETWEEN 7 AND 9");
  await sees("3 rows changed");
  for (let round = 0; round < 12; round++)
    await sql("UPDATE Track SET Milliseconds = ? WHERE TrackId % 100 = 0", round);

  await follow("History");
  const mistake = page.getByRole("row", { name: "InvoiceLine 3 deleted" });
  await mistake.waitFor();
  await look("history");
  await leave(() => mistake.getByRole("link").click());
  const advice = await main.getByText(/^quire restore/).innerText();
  await look("commit");
  await press("Undo this commit…");
  await sees('INSERT INTO "InvoiceLine"');
  await press("Undo");
  await sees("are undone");
  assert.deepEqual(await sql(LINES), lines);
  assert.deepEqual(await sql("SELECT Milliseconds FROM Track WHERE TrackId = 100"), [[11]]);

  // The page's other advice leads to the same rows.
  const words = advice.split(" ").slice(1);
  execFileSync(process.env.QUIRE_BIN, words);
  assert.deepEqual((await call("POST", `/db/${words.at(-1)}/query`, { sql: LINES })).rows, lines);
}

await play([begin, anotherTabIsSignedIn, findInvoices, correctOne, exportThem, undoDelete, signingOutEndsAllTabs]);
