// Shows the rows that the rows of an undo will refer to. Another row may have taken a parent's key since
// the commit. The keys cannot tell that from an edit of the parent, so the user decides.

/** @import { Page } from "../api.mjs" */
/** @import { Commit, TableChange } from "./commit.mjs" */
/** @import { ForeignKey, Schema } from "../schema.mjs" */
/** @import { Value } from "../values.mjs" */

import { runOne } from "../api.mjs";
import { note, table, warning } from "../dom.mjs";
import { joined, quoted, sql } from "../sql.mjs";
import { counted, isSame, shown } from "../values.mjs";

const KEYS_SHOWN = 20;

/**
 * Returns the distinct values of a foreign key that an undo writes.
 * @param {ForeignKey} key
 * @param {TableChange} change
 * @returns {Value[][]}
 */
function restoredKeys({ from }, { columns, rows }) {
  const indexes = from.map((name) => columns.indexOf(name));
  const distinct = new Map();
  for (const { before, after } of rows) {
    if (!before || (after && indexes.every((at) => isSame(before[at], after[at])))) continue;
    const values = indexes.map((at) => before[at] ?? null);
    if (!values.includes(null)) distinct.set(JSON.stringify(values), values);
  }
  return [...distinct.values()];
}

/**
 * @param {Page} page
 * @param {ForeignKey} key
 * @param {Value[][]} keys
 */
async function parentsWith(page, { child, parent, to }, keys) {
  const target = joined(to.map((name) => quoted(parent.name, name)));
  const matches = keys.slice(0, KEYS_SHOWN).map((values) => sql`(${target}) = (${joined(values)})`);
  const query = sql`SELECT * FROM ${quoted(parent.name)} WHERE ${joined(matches, " OR ")}`;
  const found = await runOne(page, query, { row_limit: KEYS_SHOWN, value_limit: 100 });

  const parts = [];
  const rows = found.rows.map((row) => row.map(shown));
  if (rows.length > 0) {
    const advice = "Check that they are the same as before the commit, and not new rows with the old keys.";
    parts.push(
      warning(`Rows of ${child.name} will refer to these rows of ${parent.name}. ${advice}`),
      table(found.columns, rows, "rows"),
    );
  }
  if (keys.length > KEYS_SHOWN) {
    const rest = counted(keys.length - KEYS_SHOWN, "more row");
    parts.push(note(`Not shown: ${rest} of ${parent.name} that ${child.name} will refer to.`));
  }
  return parts;
}

/**
 * @param {Page} page
 * @param {Schema} schema
 * @param {Commit} commit
 */
export async function presentParents(page, schema, commit) {
  const parts = [];
  for (const key of schema.foreignKeys) {
    const change = commit.tables?.find((it) => it.name === key.child.name);
    const keys = change ? restoredKeys(key, change) : [];
    if (keys.length > 0) parts.push(...(await parentsWith(page, key, keys)));
  }
  return parts;
}
