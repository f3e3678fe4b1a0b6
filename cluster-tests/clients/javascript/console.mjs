// Uses each page of the console in headless Chromium, with and without access control.
//
// Usage: node console.mjs URL PID
//
// URL is a follower of an open cluster, with an empty database `shop` and a schedule of its backups.
// PID is the other follower, which the program kills. With PICTURES, it saves each page in that directory.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import { chromium } from "playwright-core";

const { fetch, console } = globalThis;
const [node, pid] = process.argv.slice(2);
const HTML = `<img src=x onerror="document.title='run'">`;
const NAME = `"${HTML.replaceAll('"', '""')}"`;

let headers = {};
async function call(method, path, body) {
  const response = await fetch(node + path, { method, headers, body: body && JSON.stringify(body) });
  assert.ok(response.ok, `${path}: ${response.status}`);
  return response.json();
}
const sql = (sql, ...args) => call("POST", "/db/shop/query", { sql, args });

const browser = await chromium.launch({
  executablePath: execSync("command -v chromium", { encoding: "utf8" }).trim(),
  args: ["--disable-background-networking", "--disable-component-update"],
});
const page = await browser.newPage({ viewport: { width: 1100, height: 560 } });
const faults = [];
page.on("console", (message) => ["error", "warning"].includes(message.type()) && faults.push(message.text()));
page.on("pageerror", (error) => faults.push(error.message));
page.on("request", (request) => request.url().includes(`${node}/`) || faults.push(request.url()));

const sees = (text) => page.getByText(text).first().waitFor();
const press = (name) => page.getByRole("button", { name, exact: true }).click();
const picture = (name) => process.env.PICTURES && page.screenshot({ path: `${process.env.PICTURES}/${name}.png` });
async function open(name) {
  await page.getByRole("link", { name, exact: true }).click();
  await page.locator("header [aria-current]", { hasText: name }).waitFor();
}
async function run(text, button = "Run") {
  await page.getByLabel("SQL").fill(text);
  await press(button);
}

async function cluster() {
  await sees(/Node \d leads/);
  assert.equal(await page.getByRole("cell", { name: "up", exact: true }).count(), 3);
  await sees(/^writes 0$/);
  for (let row = 0; !(await page.getByText(/^writes [1-9]/).count()); row++) {
    await sql("INSERT INTO item(name) VALUES(?)", `item ${row}`);
  }
  await picture("cluster");
}

async function data() {
  await open("Data");
  await sees(`CREATE TABLE ${NAME}`);
  for (const text of [HTML, "9223372036854775807", "x'00ff'", "NULL"]) {
    await page.getByRole("cell", { name: text, exact: true }).waitFor();
  }
  await page.getByRole("columnheader", { name: HTML }).waitFor();
  await page.getByRole("link", { name: "item" }).click();
  await page.getByRole("link", { name: "Next" }).click();
  await sees("Rows 51 to 100");
  await picture("data");
}

async function editor() {
  await open("SQL");
  await run("UPDATE item SET name = 'tea' WHERE id = 1; SELECT name, 1.0 FROM item WHERE id = 1");
  await page.getByRole("cell", { name: "tea" }).waitFor();
  await picture("sql");
  await run("SELECT * FROM item WHERE id = 1; -- why?", "Explain");
  await sees("SEARCH item USING INTEGER PRIMARY KEY");
  await run("SELECT 1; DELETE FROM item", "Explain");
  await sees("Select one statement");
  await run(`SELECT value, '"],[\\' FROM generate_series(1)`);
  await sees(/Rows: more than \d+/);
}

async function changes() {
  await open("Changes");
  await press("Record changes");
  await sees("Following shop");
  await sql(`UPDATE ${NAME} SET ${NAME} = ?`, `${HTML}\n\nnew`);
  await sees(/onerror.*new.*9223372036854775807/);
  await picture("changes");
}

async function backups() {
  await open("Backups");
  await page.getByRole("cell", { name: "3,600" }).waitFor();
  const [download] = await Promise.all([page.waitForEvent("download"), press("Download a backup")]);
  await page.getByLabel("File").setInputFiles(await download.path());
  await page.getByLabel("New database").fill("thawed");
  await press("Restore");
  await sees("The database thawed is restored");
  await picture("backups");
  await open("Data");
  await page.getByLabel("Database").selectOption("thawed");
  await page.getByRole("link", { name: "item" }).waitFor();
}

/** A bookmark names a database that was renamed or dropped. No page may use another one instead. */
async function missingNames() {
  const asked = [];
  const note = (request) => request.url().includes("/db/") && asked.push(request.url());
  await page.goto("about:blank");
  page.on("request", note);
  for (const name of ["SQL", "Data", "Changes", "Backups", "History"]) {
    await page.goto(`${node}/console#page=${name}&database=staging`);
    await page.locator("header [aria-current]", { hasText: name }).waitFor();
    await sees("There is no database staging");
    assert.equal(await page.locator("main").locator("button, textarea, table").count(), 0);
    assert.equal(await page.getByLabel("Database").inputValue(), "staging");
  }
  await open("Cluster");
  await open("SQL");
  await sees("There is no database staging");
  page.off("request", note);
  assert.deepEqual(asked, []);

  await page.getByLabel("Database").selectOption("shop");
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
  assert.equal(await page.getByLabel("Database").inputValue(), "shop");
}

async function history() {
  await page.getByLabel("Database").selectOption("shop");
  await open("History");
  await sees("has no archive");
  const [{ destination }] = (await call("GET", "/schedules")).schedules;
  await call("PUT", "/db/shop/archive", { destination, keep_seconds: 3600 });
  await call("POST", "/db/shop/archive");
  await sql("CREATE TABLE later(x)");
  await call("POST", "/db/shop/archive");
  await page.reload();
  for (const name of ["open", "schema", "CREATE TABLE later(x)"]) await page.getByRole("cell", { name, exact: true }).waitFor();
  await picture("history");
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
  headers = { authorization: `Bearer ${(await call("PUT", "/access", { access: "users" })).token}` };
  while ((await fetch(`${node}/version`)).ok);
  await page.goto(`${node}/console`);
  await page.getByLabel("Token").fill(token);
  await press("Sign in");
  for (const [name, text] of [["Data", "Tables"], ["Changes", "Following"], ["Backups", "needs the role admin"]]) {
    await open(name);
    await sees(text);
  }
  await open("Cluster");
  await sees(/Node \d leads/);
  process.kill(Number(pid), "SIGKILL");
  await sees("no answer");
  assert.deepEqual(faults, []);
  await open("SQL");
  await run("DELETE FROM item");
  await sees("needs the role write");
  await press("Sign out");
  await page.getByLabel("Token").waitFor();
}

async function manyDatabases() {
  for (let number = 100; number < 320; number++) await call("PUT", `/db/t_${number}`);
  await page.goto(`${node}/console#page=SQL&database=t_319`);
  const field = page.getByLabel("Database");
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

try {
  await sql(`CREATE TABLE ${NAME}(${NAME}, b, c, d); INSERT INTO ${NAME} VALUES(?, ~(1 << 63), x'00ff', NULL)`, HTML);
  await sql("CREATE TABLE item(id INTEGER PRIMARY KEY, name); INSERT INTO item SELECT value, 'a' FROM generate_series(1, 120)");
  await page.goto(`${node}/console`);
  for (const part of [cluster, data, editor, changes, backups, missingNames, history, manyDatabases, anotherOrigin]) {
    await part();
    assert.deepEqual([await page.title(), await page.locator("img").count(), faults], ["Quire", 0, []], part.name);
  }
  await withAccessControl();
} catch (error) {
  console.error(faults, await page.locator("body").innerText());
  throw error;
} finally {
  await browser.close();
}
