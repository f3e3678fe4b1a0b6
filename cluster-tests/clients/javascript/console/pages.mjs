// Uses each page of the console in headless Chromium, with and without access control.
//
// Usage: node pages.mjs URL PID
//
// URL is a follower of an open cluster, with an empty database `shop` and a schedule of its backups.
// PID is the other follower, which the program kills.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import {
  HTML,
  NAME,
  browser,
  call,
  cell,
  exported,
  faults,
  follow,
  headers,
  input,
  look,
  main,
  node,
} from "./browser.mjs";
import { openRow, page, play, press, refused, run, sees, signIn, sql } from "./browser.mjs";

const { fetch } = globalThis;
const pid = process.argv[3];

async function cluster() {
  await sql(`CREATE TABLE ${NAME}(${NAME}, b, c, d); INSERT INTO ${NAME} VALUES(?, ~(1 << 63), x'00ff', NULL)`, HTML);
  await sql(
    "CREATE TABLE item(id INTEGER PRIMARY KEY, name); INSERT INTO item SELECT value, 'a' FROM generate_series(1, 120)",
  );
  await page.goto(`${node}/console`);
  await sees(/Node \d leads/);
  for (const name of ["up", (await call("GET", "/version")).quire, /\d [MGT]iB/]) {
    await page.getByRole("cell", { name, exact: true }).nth(2).waitFor();
  }
  await sees(/^writes 0$/);
  for (let row = 0; !(await page.getByText(/^writes (0\.0*)?[1-9]/).count()); row++) {
    await sql("INSERT INTO item(name) VALUES(?)", `item ${row}`);
  }
  await look("cluster");

  await page.getByRole("row", { name: /shop .* KiB/ }).waitFor();
  await input("Name begins with").fill("x");
  await sees("None.");
  await follow("Statements");
  await sees("INSERT INTO item(name) VALUES(?)");
  await look("statements");

  // The charts still have the earlier visit.
  await follow("Overview");
  assert.match(await main.locator("path.series1").first().getAttribute("d"), /^M.*L/);
}

async function frozenNode() {
  await page.route("**/cluster", () => {});
  await sees("This node does not answer");
  assert.equal(await page.getByRole("cell", { name: "up", exact: true }).count(), 0);
  await page.unroute("**/cluster");
  await cell("up");
}

const ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n";
const isEndlessRunning = async () => JSON.stringify(await call("GET", "/sessions?leader")).includes("RECURSIVE");

async function sessions() {
  const ended = assert.rejects(sql(ENDLESS), /SQLITE_INTERRUPT/);
  while (!(await isEndlessRunning()));
  await follow("Sessions");
  await sees(ENDLESS);
  await look("sessions");
  await page.getByRole("row", { name: "RECURSIVE" }).getByRole("button").click();
  const restarted = await call("GET", "/sessions?leader");
  for (const session of restarted.sessions) session.client = "another";
  await page.route("**/sessions?leader", (route) => route.fulfill({ json: restarted }), { times: 1 });
  await press("End");
  await sees("Nothing was ended");
  assert.ok(await isEndlessRunning());
  await press("End");
  await sees(/The statement of session \d+ has ended/);
  await ended;
  await follow("Slow");
  await sees("slow statements");
  await follow("Users");
  await sees("Access control is off");
}

async function data() {
  await follow("Data");
  for (const text of [HTML, "9223372036854775807", "x'00ff'", "NULL"]) await cell(text);
  await page.getByRole("columnheader", { name: HTML }).waitFor();
  await press("Schema");
  await sees(`CREATE TABLE ${NAME}`);
  await page.keyboard.press("Escape");
  await follow("item");
  await follow("Next");
  await sees("Rows 51 to 100");
}

async function editor() {
  await follow("SQL");
  await input("SQL").pressSequentially("sel");
  for (const next of [" * FROM it", " AS i WHERE i.na", ""]) {
    await page.keyboard.press("Tab");
    await page.keyboard.type(next);
  }
  assert.equal(await input("SQL").inputValue(), "SELECT * FROM item AS i WHERE i.name");

  const script = `UPDATE item SET name = 'tea' WHERE id < 3;\nCREATE INDEX by_name ON item(name);\nDELETE FROM item WHERE id = 0;
SELECT name, 1.0 FROM item WHERE id = 1;\nSELECT id FROM item LIMIT 2`;
  await run(script);
  await cell("1.0");
  assert.deepEqual(await main.locator("article strong").allTextContents(), [
    "2 rows changed",
    "Done",
    "0 rows changed",
    "1 row",
    "2 rows",
  ]);
  await look("sql");

  await run("SELECT * FROM item WHERE id = 1; -- why?", "Explain");
  await sees("SEARCH item USING INTEGER PRIMARY KEY");
  await run("SELECT 1; DELETE FROM item", "Explain");
  await refused("Select one statement");
  await run("SELECT value, zeroblob(100), abs(~(1 << 63) * -1 - value / 5000) FROM generate_series(1, 6000)");
  await refused("integer overflow");
  await run(`SELECT value, '"],[\\' FROM generate_series(1, 1500)`);
  await sees("1,500 rows, the first 1,000 are shown");
  assert.equal(JSON.parse(await exported("JSON")).length, 1500);

  await run(`DELETE FROM item; ${ENDLESS}`);
  while (!(await isEndlessRunning()));
  await press("Cancel");
  await sees("The SQL was cancelled");
  assert.deepEqual(await sql("UPDATE item SET name = 'tea' WHERE id = 1 RETURNING id"), [[1]]);

  await page.reload();
  await press("Earlier");
  await page.getByRole("button", { name: "CREATE INDEX by_name" }).click();
  assert.equal(await input("SQL").inputValue(), script);
}

async function changes() {
  await follow("Changes");
  await press("Record changes");
  await sees("Following shop");
  await sql(`UPDATE ${NAME} SET ${NAME} = ?`, `${HTML}\n\nnew`);
  await sees("9223372036854775807");
  assert.deepEqual(await main.locator("del, ins").allTextContents(), [HTML, `${HTML}\n\nnew`]);
  await look("changes");
}

async function events() {
  await follow("Events");
  await sees("has no event logs");
  await call("PUT", "/db/shop/logs/orders");
  const { position } = await call("POST", "/db/shop/logs/orders", { events: [{ type: "First", data: {} }] });
  await call("PUT", "/db/shop/checkpoints/mailer?log=orders", { from: "0", to: position });
  await call("POST", "/db/shop/logs/orders", { events: Array(60).fill({ type: "Later", data: { text: HTML } }) });
  await press("Refresh");
  await page.getByRole("row", { name: `mailer orders 60 ${position}` }).waitFor();
  await look("events");
  await follow("orders");
  assert.match(await main.locator("td").first().innerText(), /^61-/);
  await look("log");
  await follow("Older");
  await cell("First");

  await follow("Data");
  await follow("ev_log");
  await cell("orders");
  assert.equal(await main.locator("button", { hasText: "Add row" }).count(), 0);
}

async function backups() {
  await follow("Backups");
  await page.getByRole("cell", { name: "3,600" }).waitFor();
  const [download] = await Promise.all([page.waitForEvent("download"), press("Download a backup")]);
  await page.getByLabel("File").setInputFiles(await download.path());
  await page.getByLabel("New database").fill("thawed");
  await press("Restore");
  await sees("The database thawed is restored");
  await look("backups");
  await follow("Data");
  await page.getByLabel("Database", { exact: true }).selectOption("thawed");
  await page.getByRole("link", { name: "item" }).waitFor();
}

/** A bookmark names a database that was renamed or dropped. No page may use another one instead. */
async function missingNames() {
  const asked = [];
  const note = (request) => request.url().includes("/db/") && asked.push(request.url());
  await page.goto("about:blank");
  page.on("request", note);
  for (const name of ["SQL", "Data", "Changes", "Events", "Backups", "History"]) {
    await page.goto(`${node}/console#page=${name}&database=staging`);
    await page.locator("header [aria-current]", { hasText: name }).waitFor();
    await sees("There is no database staging");
    assert.equal(await page.locator("main").locator("button, textarea, table").count(), 0);
    assert.equal(await page.getByLabel("Database", { exact: true }).inputValue(), "staging");
  }
  await follow("Cluster");
  await follow("SQL");
  await sees("There is no database staging");
  page.off("request", note);
  assert.deepEqual(asked, []);

  await page.getByLabel("Database", { exact: true }).selectOption("shop");
  await page.getByLabel("SQL").waitFor();
  await page.goto(`${node}/console#page=Data&database=shop&table=gone`);
  await sees("There is no table gone in shop");
  await page.goto(`${node}/console#page=Gone&database=shop`);
  await sees("There is no page Gone");

  // A URL without a database keeps its choice, even if another one becomes the first.
  await page.goto(`${node}/console#page=SQL`);
  await page.waitForURL(/database=shop/);
  await call("PUT", "/db/archive");
  await page.reload();
  assert.equal(await page.getByLabel("Database", { exact: true }).inputValue(), "shop");
}

async function history() {
  await follow("History");
  await sees("has no archive");
  const [{ destination }] = (await call("GET", "/schedules")).schedules;
  await call("PUT", "/db/shop/archive", { destination, keep_seconds: 3600 });
  await call("POST", "/db/shop/archive");
  await sql("CREATE TABLE later(x)");
  await call("POST", "/db/shop/archive");
  await page.reload();
  await cell("CREATE TABLE later(x)");
  await follow("Schema changes and large commits");
  for (const name of ["open", "CREATE TABLE later(x)"]) await cell(name);
  await look("notable");
}

/** A page of another port tries each kind of request that a browser lets it make. */
async function anotherOrigin() {
  const server = createServer((_, response) => response.end("<p>other")).listen(0, "127.0.0.1");
  await once(server, "listening");
  const other = await browser.newPage();
  await other.goto(`http://127.0.0.1:${server.address().port}`);
  const before = await call("GET", "/db");
  const outcomes = await other.evaluate(async (node) => {
    const { document, WebSocket, fetch } = globalThis;
    const body = "DROP TABLE item";
    await fetch(`${node}/db/shop/query`, { method: "POST", mode: "no-cors", body }).catch(() => {});
    await fetch(`${node}/info`, { mode: "no-cors" }).catch(() => {});
    const frame = Object.assign(document.createElement("iframe"), { src: `${node}/console` });
    await new Promise((onload) => document.body.append(Object.assign(frame, { onload })));
    const socket = new WebSocket(`${node.replace("http", "ws")}/db/shop/`);
    const tries = [
      new Promise((onopen, onerror) => Object.assign(socket, { onopen, onerror })),
      fetch(`${node}/db/shop`, { method: "DELETE" }),
      fetch(`${node}/db/shop/file`),
    ];
    return (await Promise.allSettled(tries)).map((it) => it.status);
  }, node);
  assert.deepEqual(outcomes, ["rejected", "rejected", "rejected"]);
  assert.ok(other.frames().every((frame) => !frame.url().startsWith(node)));
  assert.deepEqual(await call("GET", "/db"), before);
  await sql("SELECT * FROM item");
  server.close();
}

/** Each page works for a reader, who is offered nothing that needs more. */
async function withAccessControl() {
  await call("PUT", "/users/ann", { roles: { shop: "read" } });
  const { token } = await call("POST", "/users/ann/tokens");
  await page.goto("about:blank");
  headers.authorization = `Bearer ${(await call("PUT", "/access", { access: "users" })).token}`;
  while ((await fetch(`${node}/version`)).ok);
  await page.goto(`${node}/console`);
  await signIn(token);
  await follow("Data");
  await openRow();
  assert.equal(await input("b").isEditable(), false);
  assert.equal(await main.locator("button", { hasText: /Add row|Review|Delete/ }).count(), 0);
  await press("Close");
  for (const [name, text] of [
    ["Events", "mailer"],
    ["History", "needs the role admin"],
    ["Changes", "Following"],
    ["Backups", "needs the role admin"],
  ]) {
    await follow(name);
    await sees(text);
  }
  await follow("Cluster");
  await sees(/Node \d leads/);
  process.kill(Number(pid), "SIGKILL");
  await sees("no answer");
  assert.deepEqual(faults, []);
  await follow("SQL");
  await run("DELETE FROM item");
  await refused("needs the role write");
  await press("Sign out");
  await page.getByLabel("Token").waitFor();
}

async function manyDatabases() {
  for (let number = 100; number < 320; number++) await call("PUT", `/db/t_${number}`);
  await page.goto(`${node}/console#page=SQL&database=t_319`);
  const field = page.getByLabel("Database", { exact: true });
  await page.locator("header input").waitFor();
  assert.equal(await field.inputValue(), "t_319");
  await field.fill("t_31");
  await page.locator("datalist option:first-child[value=t_310]").waitFor({ state: "attached" });
  await field.fill("shop");
  await field.press("Enter");
  await page.waitForURL(/database=shop/);
  for (let number = 100; number < 320; number++) await call("DELETE", `/db/t_${number}`);
  await page.goto(`${node}/console`);
}

await play([
  cluster,
  frozenNode,
  sessions,
  data,
  editor,
  changes,
  events,
  backups,
  missingNames,
  history,
  manyDatabases,
  anotherOrigin,
  withAccessControl,
]);
