// What the programs for the console share: headless Chromium, and the cluster behind the first argument.
//
// With PICTURES, each page is saved in that directory, for a desktop and for a phone.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import process from "node:process";
import { chromium } from "playwright-core";

const { fetch, console, URLSearchParams } = globalThis;
export const node = process.argv[2];
export const HTML = `<img src=x onerror="document.title='run'">`;
export const NAME = `"${HTML.replaceAll('"', '""')}"`;
const DESKTOP = { width: 1366, height: 768 };

const tokenFile = process.env.QUIRE_TOKEN_FILE;
export const headers = tokenFile ? { authorization: `Bearer ${readFileSync(tokenFile, "utf8")}` } : {};
export async function call(method, path, body) {
  const response = await fetch(node + path, { method, headers, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${path}: ${text}`);
  return JSON.parse(text);
}
export const sql = async (sql, ...args) => (await call("POST", "/db/shop/query", { sql, args })).rows;

export const browser = await chromium.launch({
  executablePath: execSync("command -v chromium", { encoding: "utf8" }).trim(),
  args: ["--disable-background-networking", "--disable-component-update"],
});
export const page = await (await browser.newContext({ viewport: DESKTOP, locale: "en-US" })).newPage();
export const faults = [];
page.on("console", (message) => ["error", "warning"].includes(message.type()) && faults.push(message.text()));
page.on("pageerror", (error) => faults.push(error.message));
page.on("request", (request) => request.url().includes(`${node}/`) || faults.push(request.url()));

/** Without the copy of the old page, which stays while a new one loads. */
export const main = page.locator("main:not([inert])");
export const sees = (text) => page.locator("main:not([inert]), footer").getByText(text).first().waitFor();
export const press = (name) => page.getByRole("button", { name, exact: true }).last().click();
export const cell = (name) => page.getByRole("cell", { name, exact: true }).first().waitFor();
export const input = (name) => main.getByLabel(name, { exact: true });

/** Does something that leads to another page, and waits until the old one has gone. */
export async function leave(act) {
  const old = await main.elementHandle();
  await act();
  await old.waitForElementState("hidden");
  await main.waitFor();
}
export const follow = (name) => leave(() => page.getByRole("link", { name, exact: true }).first().click());

export async function visit(params) {
  const url = `${node}/console#${new URLSearchParams({ database: "shop", ...params })}`;
  if (page.url() === url) await page.reload();
  else if (page.url().startsWith(node)) await leave(() => page.goto(url));
  else await page.goto(url);
}

export async function signIn(token) {
  await page.getByLabel("Token").fill(token);
  await press("Sign in");
  await page.getByRole("button", { name: "Sign out" }).waitFor();
}

export async function run(text, button = "Run") {
  await input("SQL").fill(text);
  await press(button);
}

export const openRow = (at = 0) => page.getByRole("button", { name: "Open", exact: true }).nth(at).click();

/** Returns the texts of a column of the rows, from 1. */
export async function column(at) {
  await sees(/^(Rows [\d,]+ to|No rows)/);
  return main.locator(`tbody td:nth-child(${at + 1})`).allTextContents();
}

export async function exported(format) {
  const [download] = await Promise.all([page.waitForEvent("download"), press(`Export as ${format}`)]);
  return readFileSync(await download.path(), "utf8");
}

/** Waits for the message of a failed request. The browser logs each such request. */
export async function refused(text) {
  await sees(text);
  assert.deepEqual(
    faults.splice(0).filter((it) => !it.startsWith("Failed to load resource")),
    [],
  );
}

/** Checks that the page fits a phone, in the dark theme. */
export async function look(name) {
  const save = (file) => process.env.PICTURES && page.screenshot({ path: `${process.env.PICTURES}/${file}.png` });
  await save(name);
  await page.setViewportSize({ width: 390, height: 800 });
  await page.emulateMedia({ colorScheme: "dark" });
  await page.evaluate(() => new Promise(globalThis.requestAnimationFrame));
  await save(`${name}-phone`);
  const frames = page.locator("html, header, main, main > section, dialog");
  const wide = await frames.evaluateAll((all) =>
    all.filter((it) => it.scrollWidth > it.clientWidth).map((it) => it.tagName),
  );
  assert.deepEqual(wide, [], `${name} scrolls sideways`);
  assert.doesNotMatch(await main.innerText(), /`quire/);
  await page.setViewportSize(DESKTOP);
  await page.emulateMedia({ colorScheme: "light" });
}

/** Runs the parts of a program. None may make the browser log an error, or turn a text into HTML. */
export async function play(parts) {
  try {
    for (const part of parts) {
      await part();
      assert.match(await page.title(), /Quire$/, part.name);
      assert.deepEqual([await page.locator("img").count(), faults], [0, []], part.name);
    }
  } catch (error) {
    console.error(faults, (await page.locator("body").innerText()).slice(-3000));
    throw error;
  } finally {
    await browser.close();
  }
}
