// Saves rows as CSV or JSON, in the forms that `quire import` reads.
//
// Invariant: a file has all rows of its query, with whole values. Otherwise there is no file.

/** @import { Page, Result } from "./api.mjs" */
/** @import { Sql } from "./sql.mjs" */
/** @import { Value } from "./values.mjs" */

import { codeOf, run } from "./api.mjs";
import { action, announce, download, forgetSuccess } from "./dom.mjs";
import { literal, sql, toJson } from "./sql.mjs";
import { counted } from "./values.mjs";

const ROWS_MAX = 200_000;

const PHONE_DIGITS_MIN = 7;

const TOO_LARGE = `The console exports at most ${counted(ROWS_MAX, "row")} and 64 MiB. Use \`quire export\` for more.`;

/**
 * Runs a query for an export. The node refuses it if it writes.
 * @param {Page} page
 * @param {Sql} query
 */
export async function readWhole(page, query) {
  try {
    const { results } = await run(page, [sql`PRAGMA query_only = ON`, query], { row_limit: ROWS_MAX });
    if (results[1].rows_left_out === 0) return results[1];
  } catch (error) {
    if (codeOf(error) !== "SQLITE_TOOBIG") throw error;
  }
  throw new Error(TOO_LARGE);
}

/**
 * True if a spreadsheet would run a text as a formula. A phone number has no letter, so it can name no
 * function and no cell. `quire export` has the same rule.
 * @param {string} text
 */
function needsGuard(text) {
  const isPhoneNumber = /^\+[\d ()./-]+$/.test(text) && text.replace(/\D/g, "").length >= PHONE_DIGITS_MIN;
  return /^'*[=+\-@\t\r]/.test(text) && !isPhoneNumber;
}

/**
 * @param {Value} value
 * @param {boolean} isExact
 */
function csvField(value, isExact) {
  if (value === null) return "";
  // Without a decimal point, `quire import` would read 1e21 as text, like a product code.
  if (typeof value !== "string") return literal(value).replace(/^(-?\d+)e/, "$1.0e");
  const guard = !isExact && needsGuard(value) ? "'" : "";
  return `"${guard}${value.replaceAll('"', '""')}"`;
}

/** @type {(result: Result, isExact: boolean) => string[]} */
const toCsv = ({ columns, rows }, isExact) => [
  // If the header quoted plain names, an import would no longer take quotes as the sign of a text.
  `${columns.map((name) => (/^\w+$/.test(name) ? name : csvField(name, isExact))).join(",")}\r\n`,
  ...rows.map((row) => {
    // A row of NULLs could be an empty line, which a CSV reader would skip.
    const mark = row.every((value) => value === null) ? "\\N" : "";
    return `${mark}${row.map((value) => csvField(value, isExact)).join(",")}\r\n`;
  }),
];

/** @param {Result} result */
function toJsonArray({ columns, rows }) {
  const twice = columns.find((name, at) => columns.indexOf(name) !== at);
  if (twice !== undefined)
    throw new Error(`Two columns are named ${twice}, and JSON would keep only one. Rename one with AS.`);
  const objects = rows.map((row) =>
    JSON.stringify(Object.fromEntries(row.map((value, at) => [columns[at], toJson(value)]))),
  );
  return ["[\n", objects.join(",\n"), "\n]\n"];
}

/** @type {{ format: string, extension: string, hint: string, write: (result: Result) => string[] }[]} */
const FORMATS = [
  {
    format: "CSV",
    extension: "csv",
    hint: "For a spreadsheet: a formula gets a ' in front",
    write: (it) => toCsv(it, false),
  },
  { format: "Exact CSV", extension: "csv", hint: "For a program: each text as it is", write: (it) => toCsv(it, true) },
  { format: "JSON", extension: "json", hint: "An array of objects", write: toJsonArray },
];

/**
 * @param {string} name
 * @param {HTMLElement} output
 * @param {() => Promise<Result>} read
 */
export function exportButtons(name, output, read) {
  return FORMATS.map(({ format, extension, hint, write }) => {
    const save = async () => {
      forgetSuccess();
      const result = await read();
      download(`${name}.${extension}`, new Blob(write(result)));
      announce(`Exported ${counted(result.rows.length, "row")}.`, "good");
    };
    return Object.assign(action(format, output, save), { ariaLabel: `Export as ${format}`, title: hint });
  });
}
