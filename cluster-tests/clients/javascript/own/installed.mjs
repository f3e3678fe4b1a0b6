// A new user packs the package, installs it elsewhere, and runs the first program of its README.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { URL, fileURLToPath } from "node:url";

import { FILES, pass, urlOf } from "./support.mjs";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const source = here("../../../../clients/javascript");
const { dependencies } = JSON.parse(readFileSync(here("../package.json"), "utf8"));
const cwd = `${FILES}/shop`;
const run = (program, ...words) => execFileSync(program, words, { cwd, encoding: "utf8" }).trim();

mkdirSync(cwd);
writeFileSync(`${cwd}/package.json`, "{}");
const packed = run("npm", "pack", "--silent", source);
const others = ["@libsql/client", "drizzle-orm"].map((name) => `${name}@${dependencies[name]}`);
run("npm", "install", "--silent", "--no-audit", "--prefer-offline", "--ignore-scripts", `./${packed}`, ...others);

const [, example] = /```js\n(.*?)```/s.exec(readFileSync(`${source}/README.md`, "utf8"));
const program = example.replace(/quire:\/\/[^"]*/, urlOf("teashop"));
writeFileSync(`${cwd}/shop.mjs`, program);
assert.equal(run("node", "shop.mjs"), "[ { name: 'tea', stock: 4 } ]");

// The types reach a program in TypeScript.
writeFileSync(`${cwd}/shop.mts`, `${program}\n// @ts-expect-error\ncreateClient({ uri: "" });`);
const flags = ["--noEmit", "--strict", "--skipLibCheck", "--target", "es2022", "--module", "nodenext"];
run(here("../node_modules/.bin/tsc"), ...flags, "shop.mts");
pass();
