// The statements that add, change and delete one row.
//
// Invariant: an UPDATE or a DELETE finds its row only while that row has all the expected values.

/** @import { Table } from "../schema.mjs" */
/** @import { Sql } from "../sql.mjs" */
/** @import { Value } from "../values.mjs" */

import { joined, quoted, sql, where } from "../sql.mjs";
import { isShortened } from "../values.mjs";

/** @typedef {Map<string, Value>} Values */
/** @typedef {{ values: Values, hashes?: Map<string, string> }} Expected `hashes` replace the large values. */

/**
 * @param {Table} table
 * @param {Values} values
 */
export function hasKey(table, values, alias = sql``) {
  return table.key.map(({ name, collation }) => {
    const value = values.get(name) ?? null;
    if (isShortened(value)) throw new Error("The key of this row is too long for the console. Use SQL.");
    const term = sql`${alias}${quoted(name)} = ${value}`;
    return collation && mentions(table, "COLLATE") ? sql`${term} COLLATE ${quoted(collation)}` : term;
  });
}

/**
 * Searches the CREATE statement. A match in a name or a comment only makes our SQL stricter.
 * @type {(table: Table, word: string) => boolean}
 */
const mentions = (table, word) => table.creation.toUpperCase().includes(word);

/**
 * @param {Table} table
 * @param {Expected} row
 */
function whereUnchanged(table, { values, hashes }) {
  const hasCollations = mentions(table, "COLLATE");
  const conditions = hasKey(table, values);
  for (const { name, isGenerated } of table.columns) {
    const value = values.get(name);
    const isInKey = table.key.some((it) => it.name === name);
    if (value === undefined || isGenerated || (isInKey && !hasCollations)) continue;

    // If the column was renamed, SQLite reads its unqualified "name" as a string, which would match.
    const column = value === name ? quoted(table.name, name) : quoted(name);
    const hash = hashes?.get(name);
    if (hash) conditions.push(sql`sha256(${column}) = ${hash}`);
    else if (hasCollations) conditions.push(sql`${column} COLLATE BINARY IS ${value}`);
    else conditions.push(sql`${column} IS ${value}`);
  }
  return where(conditions);
}

/**
 * With ON CONFLICT REPLACE in the table's definition, a plain statement would delete another row.
 * @param {Table} table
 */
const onConflict = (table) => (mentions(table, "CONFLICT") && mentions(table, "REPLACE") ? sql` OR ABORT` : sql``);

/**
 * @param {Table} table
 * @param {Map<string, Value | Sql>} values
 */
export function insertion(table, values) {
  const start = sql`INSERT${onConflict(table)} INTO ${quoted(table.name)}`;
  if (values.size === 0) return sql`${start} DEFAULT VALUES`;
  return sql`${start} (${joined([...values.keys()].map((name) => quoted(name)))})\nVALUES (${joined([...values.values()])})`;
}

/**
 * @param {Table} table
 * @param {Expected} row
 * @param {Map<string, Value | Sql>} changed
 */
export function update(table, row, changed) {
  const settings = [...changed].map(([name, value]) => sql`${quoted(name)} = ${value}`);
  return sql`UPDATE${onConflict(table)} ${quoted(table.name)}\nSET ${joined(settings)}${whereUnchanged(table, row)}`;
}

/** @type {(table: Table, row: Expected) => Sql} */
export const deletion = (table, row) => sql`DELETE FROM ${quoted(table.name)}${whereUnchanged(table, row)}`;
