// Keeps the triggers that run during an undo from doing their work a second time.
//
// A row that comes back has all its old values, such as a counter that already includes its children. And a
// trigger that has lowered a stock for a new row must not lower it again when that row comes back.
//
// Invariant: a shield is a temporary trigger, and ends within the undo's transaction.

/** @import { Schema, Table } from "./schema.mjs" */
/** @import { Sql } from "./sql.mjs" */
/** @import { Step } from "./undo.mjs" */

import { joined, quoted, sql } from "./sql.mjs";
import { writesAfter } from "./triggers.mjs";
import { distinctChanges, namesOfKey } from "./undo.mjs";

/** @typedef {{ before: Sql[], after: Sql[] }} Shields The statements that stand around the steps. */

/**
 * @param {string} name
 * @param {Table} table
 * @param {Sql} condition
 * @returns {Shields}
 */
function ignoringUpdates(name, table, condition) {
  const create = sql`CREATE TEMP TRIGGER ${quoted(name)} BEFORE UPDATE ON ${quoted("main", table.name)}
    WHEN ${condition} BEGIN SELECT RAISE(IGNORE); END`;
  return { before: [create], after: [sql`DROP TRIGGER ${quoted("temp", name)}`] };
}

/**
 * The keys stand in a table, because a trigger would read a list again for each row.
 * @param {string} name
 * @param {Table} table
 * @param {Step[]} insertions
 * @returns {Shields}
 */
function ofRows(name, table, insertions) {
  const keys = quoted(`${name} keys`);
  const names = namesOfKey(table);
  const places = names.map((_, at) => quoted(`key ${at}`));
  const isSame = names.map((it, at) => sql`${places[at]} = +${quoted("old", it)}`);
  const rows = insertions.map(({ expected }) => sql`(${joined(names.map((it) => expected.get(it) ?? null))})`);
  const trigger = ignoringUpdates(name, table, sql`EXISTS (SELECT 1 FROM ${keys} WHERE ${joined(isSame, " AND ")})`);
  return {
    before: [
      sql`CREATE TEMP TABLE ${keys}(${joined(places)}, UNIQUE(${joined(places)}))`,
      sql`INSERT INTO ${keys} VALUES ${joined(rows)}`,
      ...trigger.before,
    ],
    after: [...trigger.after, sql`DROP TABLE temp.${keys}`],
  };
}

/**
 * @param {Schema} schema
 * @param {Step[]} steps
 * @param {Set<Table>} spared Triggers update no row of these.
 * @returns {Shields}
 */
export function shieldsOf(schema, steps, spared) {
  const updates = writesAfter(schema, distinctChanges(steps)).filter((it) => it.verb === "UPDATE");
  const tables = [...new Set(updates.map((it) => it.table))].filter((it) => it.type === "table");
  const shields = tables.flatMap((table, at) => {
    const name = `quire shield ${at}`;
    if (spared.has(table)) return [ignoringUpdates(name, table, sql`1`)];
    const insertions = steps.filter((it) => it.table === table && it.verb === "INSERT");
    return insertions.length > 0 ? [ofRows(name, table, insertions)] : [];
  });
  return { before: shields.flatMap((it) => it.before), after: shields.flatMap((it) => it.after) };
}
