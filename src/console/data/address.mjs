// The URL of one row. Its parameter `row` holds the row's key as JSON, such as {"id":7}, and never SQL.

/** @import { TablePage } from "./data.mjs" */
/** @import { Row } from "./paging.mjs" */
/** @import { Table } from "../schema.mjs" */
/** @import { Value } from "../values.mjs" */

import { keepAllDigits, runOne } from "../api.mjs";
import { selectRows, toRow, valuesOf } from "./paging.mjs";
import { primaryKey } from "../schema.mjs";
import { quoted, sql, toJson, where } from "../sql.mjs";
import { isShortened } from "../values.mjs";

/**
 * Returns the sets of columns that can identify a row, the best first. A hidden rowid can be reused for
 * another row, so it serves only where the primary key is missing, NULL or too long.
 * @param {Table} table
 */
const keysOf = (table) => [primaryKey(table), table.key.map(({ name }) => name)].filter((names) => names.length > 0);

/**
 * Returns the value of the parameter `row`, or null if no key identifies this row.
 * @param {Table} table
 * @param {Row} row
 */
export function addressOf(table, row) {
  const names = keysOf(table).find((key) => valuesOf(row, key).every((value) => value !== null && !isShortened(value)));
  if (!names) return null;
  return JSON.stringify(Object.fromEntries(names.map((name) => [name, toJson(row.values.get(name) ?? null)])));
}

/**
 * @param {TablePage} page
 * @param {string} address
 */
export async function findRow(page, address) {
  const { table } = page;
  /** @type {Map<string, Value>} */
  const values = new Map(Object.entries(JSON.parse(address, keepAllDigits) ?? {}));
  const names = keysOf(table).find((key) => key.length === values.size && key.every((name) => values.has(name)));
  if (!names) throw new Error(`This link does not fit the key of ${table.name}.`);

  // The first term can use the key's index. The second tells "a" from "A" in a column with NOCASE.
  const conditions = [...values].map(
    ([name, value]) => sql`t.${quoted(name)} = ${value} AND t.${quoted(name)} = ${value} COLLATE BINARY`,
  );
  const { rows } = await runOne(page, sql`${selectRows(table, [])}${where(conditions)}`);
  const cells = rows.at(0);
  if (!cells) throw new Error(`The row of this link is not in ${table.name}. It may have been deleted.`);
  return toRow(table, cells);
}

/**
 * Keeps a row in the address bar until `closed` is aborted.
 * @param {URLSearchParams} params Those of the list behind the row.
 * @param {string} address
 * @param {AbortSignal} closed
 */
export function showAddress(params, address, closed) {
  window.history.replaceState(null, "", `#${new URLSearchParams([...params, ["row", address]])}`);
  const shown = location.hash;
  closed.addEventListener("abort", () => {
    // If the user has followed a link, Back leads to the row again.
    if (location.hash === shown) window.history.replaceState(null, "", `#${params}`);
  });
}
