// Makes the transaction that takes back the rows of one commit.
//
// Invariant: each statement must change exactly one row, counting triggers and foreign keys. So an
// undo never overwrites a later change, and never has an effect that its SQL does not show.

/** @import { Statement } from "./api.mjs" */
/** @import { Commit, TableChange } from "./commit.mjs" */
/** @import { Values } from "./edits.mjs" */
/** @import { Schema, Table } from "./schema.mjs" */
/** @import { Sql } from "./sql.mjs" */
/** @import { Value } from "./values.mjs" */

import { deletion, insertion, update } from "./edits.mjs";
import { primaryKey } from "./schema.mjs";
import { quoted, sql } from "./sql.mjs";
import { isSame } from "./values.mjs";

/**
 * Returns the reason why a commit cannot be undone, or null.
 * @param {Schema} schema
 * @param {Commit} commit
 */
export function obstacle(schema, commit) {
  if (commit.sql) return "it did more than change rows";
  if (!commit.tables?.length) return "it changed no rows of your tables";
  for (const { name, is_compared: isCompared, definition, rows, inserted, updated, deleted } of commit.tables) {
    const table = schema.tables.find((it) => it.name === name && it.type === "table");
    if (!table) return `${name} is gone, or is part of a virtual table`;
    if (table.isOfEvents) return `${name} belongs to the event logs, whose readers have seen it`;
    if (!isCompared) return `the rows of ${name} cannot be compared`;
    if (rows.length < inserted + updated + deleted) return "it is too large";
    if (table.creation !== definition) return `${name} has another definition now`;
  }
  return null;
}

/**
 * Orders tables so that each comes before those that it refers to, unless they form a cycle.
 * @param {Schema} schema
 */
function childrenFirst({ tables, foreignKeys }) {
  /** @type {Table[]} */
  const ordered = [];
  const seen = new Set();
  /** @param {Table} table */
  const visit = (table) => {
    if (seen.has(table)) return;
    seen.add(table);
    for (const { parent, child } of foreignKeys) {
      if (parent === table) visit(child);
    }
    ordered.push(table);
  };
  tables.forEach(visit);
  return ordered;
}

/**
 * Returns the hidden rowid for a row that comes back: its old one, or a new one if a later row has that.
 * @param {Schema} schema
 * @param {Table} table
 * @param {Values} values
 * @param {Value} old
 */
function rowidFor(schema, table, values, old) {
  // Without a primary key, only the old rowid makes a second undo fail. A virtual table may know rows by it.
  const key = primaryKey(table);
  const isUnique = key.length > 0 && key.every((name) => values.get(name) !== null);
  if (!isUnique || schema.tables.some((it) => it.type === "virtual")) return old;
  return sql`iif(${old} IN (SELECT ${quoted(table.key[0].name)} FROM ${quoted(table.name)}), NULL, ${old})`;
}

/**
 * @param {Schema} schema
 * @param {Table} table
 * @param {TableChange} change
 */
function statementsOf(schema, table, { columns, rows }) {
  const hiddenRowid = table.key.find(({ name }) => !columns.includes(name))?.name;
  /** @type {(values: Value[]) => Values} */
  const named = (values) => new Map(columns.map((name, at) => [name, values[at]]));

  const updates = [];
  const deletions = [];
  const insertions = [];
  for (const { rowid, before, after } of rows) {
    /** @type {(values: Values) => Values} */
    const withRowid = (values) => (hiddenRowid ? values.set(hiddenRowid, { number: String(rowid) }) : values);
    if (before && after) {
      const changed = new Map([...named(before)].filter((_, at) => !isSame(before[at], after[at])));
      updates.push(update(table, { values: withRowid(named(after)) }, changed));
    } else if (after) {
      // In a table that refers to itself, the later row is usually the child.
      deletions.unshift(deletion(table, { values: withRowid(named(after)) }));
    } else if (before) {
      /** @type {Map<string, Value | Sql>} */
      const values = named(before);
      if (hiddenRowid) values.set(hiddenRowid, rowidFor(schema, table, named(before), { number: String(rowid) }));
      insertions.push(insertion(table, values));
    }
  }
  return { updates, deletions, insertions };
}

/**
 * @param {Schema} schema
 * @param {Commit} commit One without an obstacle.
 * @returns {Statement[]}
 */
export function undoing(schema, commit) {
  const parts = childrenFirst(schema).flatMap((table) => {
    const change = commit.tables?.find((it) => it.name === table.name);
    return change ? [statementsOf(schema, table, change)] : [];
  });
  // Updates let go of the rows that are then deleted, and deletions free the unique values of the old rows.
  const all = [
    ...parts.flatMap((it) => it.updates),
    ...parts.flatMap((it) => it.deletions),
    ...parts.reverse().flatMap((it) => it.insertions),
  ];
  const checked = all.map((statement) => ({ sql: statement, expect_changes: 1, expect_total_changes: 1 }));
  return [{ sql: sql`PRAGMA defer_foreign_keys = ON` }, ...checked];
}
