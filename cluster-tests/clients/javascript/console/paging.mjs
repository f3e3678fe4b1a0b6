// Sorts, filters and turns pages, and compares the rows with those of one query.
//
// Usage: node paging.mjs URL FILE
//
// The database `shop` has the table `million`. FILE gets the statements that the console sends for it.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import process from "node:process";
import { column, follow, input, leave, page, play, press, sees, sql, visit } from "./browser.mjs";

const ids = async (query) => (await sql(query)).map(([id]) => String(id));

async function million() {
  const sent = [];
  const note = (request) => sent.push(...(request.postDataJSON()?.statements ?? []).map((it) => it.sql));
  page.on("request", note);
  await visit({ page: "Data", table: "million" });
  await sees("more than 10,000 rows");
  await follow("Next");
  assert.equal((await column(1))[0], "51");
  await visit({ page: "Data", table: "million", from: 900000, after: '[{"number":"900000"}]' });
  await follow("Next");
  assert.equal((await column(1))[0], "900051");
  await follow("Previous");
  await sees("Rows 900,001 to 900,050");
  await follow("half");
  await follow("half ↑");
  await follow("Next");
  assert.equal((await column(1))[0], "999899");
  page.off("request", note);
  writeFileSync(process.argv[3], JSON.stringify(sent));

  await press("Count all");
  await sees("1,000,000 rows");

  // No count gets an answer, and the rows still come.
  await page.route("**/query", (route) => (route.request().postData().includes("count(*)") ? null : route.continue()));
  await visit({ page: "Data", table: "million", facet: "half" });
  assert.equal((await column(1)).length, 50);
  await page.unrouteAll();
  await page.reload();
  await sees("in the first 10,000 rows");
  await press("Count in all rows");
  await sees("1 500,000");
}

/** Pages end among NULLs, among equal values, at a shortened value, and between keys that differ only in case. */
async function noRowIsSkipped() {
  await sql(`CREATE TABLE mixed(id INTEGER PRIMARY KEY, x, long);
    INSERT INTO mixed SELECT value, CASE value % 8 WHEN 1 THEN 0.1 WHEN 3 THEN '5' WHEN 5 THEN x'00' WHEN 7 THEN 5 END,
      hex(zeroblob(1100)) || (value % 7) FROM generate_series(1, 120);
    CREATE TABLE pairs(id, a COLLATE NOCASE, b, PRIMARY KEY(b DESC, a COLLATE BINARY)) WITHOUT ROWID;
    INSERT INTO pairs SELECT id, iif(id % 2, 'a', 'A'), id / 2 FROM mixed;
    CREATE VIEW seen AS SELECT id FROM mixed;
    CREATE VIEW broken AS SELECT * FROM gone`);
  for (const [params, order] of [
    [{ table: "mixed", sort: "x" }, "x, id"],
    [{ table: "mixed", sort: "x", descending: "" }, "x DESC, id DESC"],
    [{ table: "mixed", sort: "long" }, "long, id"],
    [{ table: "pairs" }, "b DESC, a COLLATE BINARY"],
    [{ table: "seen", sort: "id", descending: "" }, "id DESC"],
  ]) {
    const expected = await ids(`SELECT id FROM ${params.table} ORDER BY ${order}`);
    await visit({ page: "Data", ...params });
    for (const [turn, from] of [
      ["Next", 50],
      ["Next", 100],
      ["Previous", 50],
      ["Previous", 0],
    ]) {
      await follow(turn);
      assert.deepEqual(await column(1), expected.slice(from, from + 50), `${order}: ${turn} to ${from}`);
    }
  }
}

async function filters() {
  for (const [name, operator, value, condition] of [
    ["x", "=", "5", "id % 4 = 3"],
    ["x", "≠", "5", "id % 4 <> 3"],
    ["id", "≥", "99", "id >= 99"],
    ["x", "contains", "%", "0"],
    ["x", "=", "' OR 1 --", "0"],
  ]) {
    await visit({ page: "Data", table: "mixed" });
    await input("Column").selectOption(name);
    await input("Operator").selectOption(operator);
    await input("Value").fill(value);
    await leave(() => press("Filter"));
    const expected = await ids(`SELECT id FROM mixed WHERE ${condition}`);
    assert.deepEqual(await column(1), expected.slice(0, 50));
    await sees(new RegExp(`^${expected.length} rows$`));
  }

  await visit({ page: "Data", table: "mixed", where: '["id","is",{"number":"1 OR 1"}]' });
  await sees("cannot use it in SQL");
  await visit({ page: "Data", table: "mixed", where: '["gone","=","gone"]' });
  await sees("There is no column gone");
}

await play([million, noRowIsSkipped, filters]);
