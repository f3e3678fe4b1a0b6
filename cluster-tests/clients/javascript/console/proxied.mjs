// The console works behind a proxy, and asks for nothing outside of its prefix.
//
// Usage: node proxied.mjs URL [PROXY]
//
// With PROXY, this program is itself a login proxy at URL, which wants a cookie.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { request as requestOf } from "node:https";
import process from "node:process";
import { pipeline } from "node:stream";
import { URL } from "node:url";
import { call, cell, follow, headers, node, page, play, press, refused, run, sees, signIn, sql } from "./browser.mjs";

const proxy = process.argv[3];
const token = process.env.QUIRE_TEST_TOKEN;
const { port, pathname: prefix } = new URL(node);
headers.cookie = "login=ada";
if (token) headers.authorization = `Bearer ${token}`;

const login = createServer((request, response) => {
  if (request.url === `${prefix}/login`) {
    const cookie = `${headers.cookie}; HttpOnly; Path=/`;
    response.writeHead(302, { "set-cookie": cookie, location: `${prefix}/console` }).end();
  } else if (request.headers.cookie !== headers.cookie) {
    response.writeHead(302, { location: `${prefix}/login` }).end();
  } else {
    const passed = requestOf(proxy + request.url, { method: request.method, headers: request.headers }, (answer) => {
      pipeline(answer, response.writeHead(answer.statusCode, answer.headers), () => {});
    });
    request.pipe(passed).on("error", () => response.destroy());
  }
});
if (proxy) await once(login.listen(Number(port), "127.0.0.1"), "listening");

async function opens() {
  // The proxy's certificate is the test's own.
  const tools = await page.context().newCDPSession(page);
  await tools.send("Security.setIgnoreCertificateErrors", { ignore: true });

  await call("PUT", "/db/shop");
  await sql("CREATE TABLE item(name)");
  await page.goto(`${node}/console#page=SQL&database=shop`);
  if (token) {
    await page.getByLabel("Token").fill("wrong");
    await press("Sign in");
    await page.getByRole("alert").waitFor();
    await refused("makes a token");
    await signIn(token);
  }
  await run("SELECT 6 * 7");
  await cell("42");
}

async function followsChanges() {
  await page.goto(`${node}/console/#page=Changes&database=shop`);
  await press("Record changes");
  await sees("Following shop");
  await sql("INSERT INTO item VALUES('honey')");
  await sees("honey");
}

async function restoresABackup() {
  await follow("Backups");
  const [download] = await Promise.all([page.waitForEvent("download"), press("Download a backup")]);
  await page.getByLabel("File").setInputFiles(await download.path());
  await page.getByLabel("New database").fill("thawed");
  await press("Restore");
  await sees("The database thawed is restored");
  assert.deepEqual((await call("POST", "/db/thawed/query", { sql: "SELECT * FROM item" })).rows, [["honey"]]);
}

async function outlastsItsLogin() {
  await page.context().clearCookies();
  await follow("Data");
  await sees("Reload the page to sign in");
  await page.reload();
  await page.getByRole("link", { name: "item" }).waitFor();
}

await play([opens, followsChanges, restoresABackup, ...(proxy ? [outlastsItsLogin] : [])]);
login.close().closeAllConnections();
