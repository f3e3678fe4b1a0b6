// Makes the transaction that takes back the rows of one commit.
//
// Triggers run during an undo, as they do during an edit. So the undo leaves to them what they look after:
// taking back a counter that a trigger then corrects as well would count twice.
//
// Invariant: each statement changes one row, and only while the columns that the commit has changed still
// have its values. No foreign key acts. So only a trigger can overwrite a later change, and the dialog shows that.

/** @import { Commit, RowChange, TableChange } from "./commit.mjs" */
/** @import { Values } from "./edits.mjs" */
/** @import { Schema, Table } from "./schema.mjs" */
/** @import { Sql } from "./sql.mjs" */
/** @import { Change, Verb, Write } from "./triggers.mjs" */
/** @import { Value } from "./values.mjs" */

import { acts } from "./cascades.mjs";
import { deletion, insertion, update } from "./edits.mjs";
import { primaryKey } from "./schema.mjs";
import { joined, quoted, sql } from "./sql.mjs";
import { kindOf, writesAfter } from "./triggers.mjs";
import { isSame } from "./values.mjs";

/**
 * One statement of an undo. `expected` has the key of its row, and the values that the row must still have.
 * @typedef {Change & { sql: Sql, expected: Values }} Step
 */

/**
 * The part of a table's changes that the triggers of other tables look after.
 * @typedef {{ inserted: boolean, deleted: boolean, columns: string[] }} Share
 */

/** @typedef {{ table: Table, change: TableChange, share: Share | null }} Part */

/**
 * @typedef {object} Choices
 * @property {Set<Part>} leftToTriggers The parts whose shares are left out.
 * @property {Set<Table>} spared The tables in which triggers update no row.
 * @property {boolean} isByColumn If a column has changed again, the other columns of its row are still undone.
 */

/** @type {Share} */
const NO_SHARE = { inserted: false, deleted: false, columns: [] };

/** @param {Commit} commit */
export const ownTables = (commit) => (commit.tables ?? []).filter((it) => !it.is_shadow);

/** @param {Step[]} steps */
export const distinctChanges = (steps) => [...new Map(steps.map((it) => [kindOf(it), it])).values()];

/** @param {Table} table */
export const namesOfKey = (table) =>
  primaryKey(table).length > 0 ? primaryKey(table) : table.key.map((it) => it.name);

/**
 * Returns the reason why a commit cannot be undone, or null.
 * @param {Schema} schema
 * @param {Commit} commit
 */
export function obstacle(schema, commit) {
  if (commit.sql) return "it did more than change rows";
  if (!commit.tables?.length) return "it changed no rows of your tables";
  if (ownTables(commit).length === 0) return "it changed only a virtual table";
  for (const { name, is_compared: isCompared, definition, rows, inserted, updated, deleted } of ownTables(commit)) {
    const table = schema.tables.find((it) => it.name === name && it.type === "table");
    if (!table) return `${name} is gone, or is part of a virtual table`;
    if (table.isOfEvents) return `${name} belongs to the event logs, whose readers have seen it`;
    if (!isCompared) return `the rows of ${name} cannot be compared`;
    if (rows.length < inserted + updated + deleted) return "it is too large";
    if (table.creation !== definition) return `${name} has another definition now`;
  }
  return null;
}

/** @type {(columns: string[], row: RowChange) => string[]} */
const changedIn = (columns, { before, after }) =>
  before && after ? columns.filter((_, at) => !isSame(before[at], after[at])) : [];

/** @type {(writes: Write[], table: Table, verb: Verb) => Write[]} */
const writesTo = (writes, table, verb) => writes.filter((it) => it.table === table && it.verb === verb);

/**
 * @param {Table} table
 * @param {TableChange} change
 * @param {Write[]} done What the triggers of other tables may have written in the commit.
 * @param {Write[]} undone What they may write in the undo.
 * @returns {Share | null}
 */
function shareOf(table, { inserted, deleted, columns, rows }, done, undone) {
  const changed = new Set(rows.flatMap((row) => changedIn(columns, row)));
  const kept = writesTo(undone, table, "UPDATE").flatMap((it) => it.columns);
  const share = {
    // Such rows are a log, which should keep the mistake, or a copy, which a trigger removes again.
    inserted: inserted > 0 && writesTo(done, table, "INSERT").length > 0,
    deleted: deleted > 0 && writesTo(done, table, "DELETE").length > 0 && writesTo(undone, table, "INSERT").length > 0,
    columns: [...changed].filter((name) => kept.includes(name)),
  };
  return share.inserted || share.deleted || share.columns.length > 0 ? share : null;
}

/**
 * Returns the changed tables of a commit, with the children first. `bystanders` are the tables that
 * triggers would update in the undo, although none could in the commit.
 * @param {Schema} schema
 * @param {Commit} commit One without an obstacle.
 * @returns {{ parts: Part[], bystanders: Table[] }}
 */
export function partsOf(schema, commit) {
  const parts = childrenFirst(schema).flatMap((table) => {
    const change = ownTables(commit).find((it) => it.name === table.name);
    return change ? [{ table, change }] : [];
  });
  /** @type {(ofInserted: Verb, ofDeleted: Verb) => Write[]} */
  const writes = (ofInserted, ofDeleted) => {
    const changes = parts.flatMap(({ table, change: { inserted, updated, deleted, columns, rows } }) => {
      const changed = [...new Set(rows.flatMap((row) => changedIn(columns, row)))];
      /** @type {[number, Verb][]} */
      const counts = [
        [inserted, ofInserted],
        [updated, "UPDATE"],
        [deleted, ofDeleted],
      ];
      return counts.filter(([count]) => count > 0).map(([, verb]) => ({ table, verb, columns: changed }));
    });
    return writesAfter(schema, changes).filter((it) => it.origin !== it.table);
  };
  const [done, undone] = [writes("INSERT", "DELETE"), writes("DELETE", "INSERT")];
  const isBystander = (/** @type {Table} */ table) =>
    table.type === "table" &&
    writesTo(undone, table, "UPDATE").length > 0 &&
    writesTo(done, table, "UPDATE").length === 0 &&
    !parts.some((it) => it.table === table);
  return {
    parts: parts.map(({ table, change }) => ({ table, change, share: shareOf(table, change, done, undone) })),
    bystanders: schema.tables.filter(isBystander),
  };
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
 * Returns further conditions, which keep a statement from a row whose children a foreign key would change.
 * @param {Schema} schema
 * @param {Table} table
 * @param {string[] | null} columns Those that change, or null if the row is deleted.
 */
function withoutChildren(schema, table, columns) {
  const keys = schema.foreignKeys.filter(
    ({ parent, to, onDelete, onUpdate }) =>
      parent === table && (columns ? acts(onUpdate) && to.some((name) => columns.includes(name)) : acts(onDelete)),
  );
  const conditions = keys.map(({ child, from, to }) => {
    const pairs = from.map((name, at) => sql`${quoted(table.name, to[at])} = ${quoted("quire child", name)}`);
    return sql`\n  AND NOT EXISTS (SELECT 1 FROM ${quoted(child.name)} AS "quire child" WHERE ${joined(pairs, " AND ")})`;
  });
  return joined(conditions, "");
}

/**
 * @param {Schema} schema
 * @param {Table} table
 * @param {TableChange} change
 * @param {Share} share What to leave out.
 * @param {boolean} isByColumn
 */
function stepsOf(schema, table, { columns, rows }, share, isByColumn) {
  const hiddenRowid = table.key.find(({ name }) => !columns.includes(name))?.name;
  const identity = [...table.key.map((it) => it.name), ...primaryKey(table)];
  /** @type {(values: Value[]) => Values} */
  const named = (values) => new Map(columns.map((name, at) => [name, values[at]]));

  // A column such as updated_at changes with each later write, which must not stand in the way. It only
  // counts if the commit has changed nothing else.
  const stamped = writesTo(writesAfter(schema, [{ table, verb: "UPDATE" }]), table, "UPDATE").flatMap(
    (it) => it.columns,
  );
  const hasOtherChanges = rows.some((row) => changedIn(columns, row).some((name) => !stamped.includes(name)));
  const mayStay = (/** @type {string} */ name) =>
    (isByColumn || (hasOtherChanges && stamped.includes(name))) && !identity.includes(name);

  /** @type {Record<Verb, Step[]>} */
  const steps = { UPDATE: [], DELETE: [], INSERT: [] };
  for (const row of rows) {
    const [old, now] = [named(row.before ?? []), named(row.after ?? [])];
    const rowid = { number: String(row.rowid) };
    if (hiddenRowid) now.set(hiddenRowid, rowid);

    const changed = changedIn(columns, row).filter((name) => !share.columns.includes(name));
    if (changed.length > 0) {
      const expected = new Map(
        [...now].filter(([name]) => identity.includes(name) || (changed.includes(name) && !mayStay(name))),
      );
      const settings = changed.map((name) => {
        const [before, after] = [old.get(name) ?? null, now.get(name) ?? null];
        return /** @type {const} */ ([
          name,
          mayStay(name) ? sql`iif(${quoted(name)} IS ${after}, ${before}, ${quoted(name)})` : before,
        ]);
      });
      const statement = sql`${update(table, { values: expected }, new Map(settings))}${withoutChildren(schema, table, changed)}`;
      steps.UPDATE.push({ table, verb: "UPDATE", columns: changed, sql: statement, expected });
    } else if (!row.before && !share.inserted) {
      const statement = sql`${deletion(table, { values: now })}${withoutChildren(schema, table, null)}`;
      // In a table that refers to itself, the later row is usually the child.
      steps.DELETE.unshift({ table, verb: "DELETE", sql: statement, expected: now });
    } else if (!row.after && !share.deleted) {
      /** @type {Map<string, Value | Sql>} */
      const values = new Map(old);
      if (hiddenRowid) values.set(hiddenRowid, rowidFor(schema, table, old, rowid));
      const expected = hiddenRowid ? old.set(hiddenRowid, rowid) : old;
      steps.INSERT.push({ table, verb: "INSERT", sql: insertion(table, values), expected });
    }
  }
  return steps;
}

/**
 * @param {Schema} schema
 * @param {Part[]} parts
 * @param {Choices} choices
 * @returns {Step[]}
 */
export function undoing(schema, parts, { leftToTriggers, isByColumn }) {
  const all = parts.map((it) =>
    stepsOf(schema, it.table, it.change, (leftToTriggers.has(it) && it.share) || NO_SHARE, isByColumn),
  );
  // Updates let go of the rows that are then deleted, and deletions free the unique values of the old rows.
  return [
    ...all.flatMap((it) => it.UPDATE),
    ...all.flatMap((it) => it.DELETE),
    ...all.reverse().flatMap((it) => it.INSERT),
  ];
}
