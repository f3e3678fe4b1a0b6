// Makes the transaction that reverts the rows of one commit.
//
// That includes the rows that triggers wrote. So triggers are suppressed (shields.mjs): some would count
// twice, and others have no inverse. They still write to audit logs and virtual tables, and update the
// values that only they can compute.
//
// Invariant: each statement changes one row, overwrites no later change, and causes no cascade.

/** @import { Commit, RowChange, TableChange } from "./commit.mjs" */
/** @import { Values } from "../data/edits.mjs" */
/** @import { Schema, Table } from "../schema.mjs" */
/** @import { Sql } from "../sql.mjs" */
/** @import { Change, Setting, Verb, Write } from "./triggers.mjs" */
/** @import { Value } from "../values.mjs" */

import { acts } from "../data/cascades.mjs";
import { deletion, insertion, update } from "../data/edits.mjs";
import { keysTo, primaryKey } from "../schema.mjs";
import { joined, quoted, sql } from "../sql.mjs";
import { writesAfter } from "./triggers.mjs";
import { isSame } from "../values.mjs";

/**
 * One statement of an undo. `expected` has the key of its row, and the values that the row must still have.
 * From its `counters`, it subtracts what the commit has added, whatever their values are now.
 * @typedef {Change & { sql: Sql, expected: Values, counters?: string[] }} Step
 */

/**
 * The tables that an undo changes, and the user's choices. `logs` and `mirrored` are left to triggers.
 * @typedef {object} Undo
 * @property {Schema} schema
 * @property {Part[]} parts The children come first.
 * @property {Set<Table>} logs Audit tables. They keep the commit's rows, and get those of the undo.
 * @property {Set<Table>} mirrored Tables that are reverted by the inverse of the triggers that wrote them.
 * @property {boolean} isByColumn If a column has changed again, the other columns of its row are still undone.
 */

/**
 * A changed table.
 * @typedef {object} Part
 * @property {Table} table
 * @property {TableChange} change
 * @property {Verb[]} verbs How the triggers of other tables may have written it in the commit.
 * @property {Map<string, Setting>} settings The columns that they may have set.
 * @property {Set<string>} kept The counters that the user leaves as they are.
 * @property {boolean} hasMirror True if the undo fires triggers that revert what those wrote.
 */

/** @param {Commit} commit */
export const ownTables = (commit) => (commit.tables ?? []).filter((it) => !it.is_shadow);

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

/** @param {TableChange} change */
const changedColumns = ({ columns, rows }) => [...new Set(rows.flatMap((row) => changedIn(columns, row)))];

/** @type {(writes: Write[], table: Table, verb: Verb) => Write[]} */
const writesTo = (writes, table, verb) => writes.filter((it) => it.table === table && it.verb === verb);

/**
 * Returns the undo of a commit, with the choices that the schema suggests.
 * @param {Schema} schema
 * @param {Commit} commit One without an obstacle.
 * @returns {Undo}
 */
export function planUndo(schema, commit) {
  const changeOf = (/** @type {Table} */ table) => ownTables(commit).find((it) => it.name === table.name);
  const changed = childrenFirst(schema).flatMap((table) => {
    const change = changeOf(table);
    return change ? [{ table, change }] : [];
  });
  /** @type {(ofInserted: Verb, ofDeleted: Verb) => Write[]} */
  const writes = (ofInserted, ofDeleted) => {
    const changes = changed.flatMap(({ table, change }) => {
      const set = changedColumns(change);
      /** @type {[number, Verb][]} */
      const counts = [
        [change.inserted, ofInserted],
        [change.updated, "UPDATE"],
        [change.deleted, ofDeleted],
      ];
      return counts.filter(([count]) => count > 0).map(([, verb]) => ({ table, verb, columns: set }));
    });
    return writesAfter(schema, changes).filter((it) => it.cause.table !== it.table);
  };
  const [done, undone] = [writes("INSERT", "DELETE"), writes("DELETE", "INSERT")];

  /** @param {Table} table */
  const isLog = (table) => {
    const { inserted = 0, updated = 0, deleted = 0 } = changeOf(table) ?? {};
    const isOnlyAddedTo = [...done, ...undone].every((it) => it.table !== table || it.verb === "INSERT");
    // Rows that a trigger adds for a new parent, such as a user's settings, are no audit log.
    const hasNewParent = schema.foreignKeys.some((it) => it.child === table && changeOf(it.parent)?.inserted);
    const isByTrigger = inserted === 0 || (writesTo(done, table, "INSERT").length > 0 && !hasNewParent);
    return isOnlyAddedTo && isByTrigger && updated + deleted === 0;
  };

  const parts = changed.map(({ table, change }) => {
    const [forth, back] = [done, undone].map((all) => all.filter((it) => it.table === table));
    const verbs = forth.map((it) => it.verb);
    const settings = new Map(forth.flatMap((it) => [...it.settings]));
    const isSetBack = (/** @type {string} */ name) =>
      settings.get(name) === "stamp" || back.some((it) => it.columns.includes(name));
    // A reinserted row already has its old totals, so triggers must not add its children again.
    const getsRowsBack = change.deleted > 0 && !verbs.includes("DELETE");
    const hasMirror = settings.size > 0 && back.length > 0 && [...settings.keys()].every(isSetBack) && !getsRowsBack;
    return { table, change, verbs, settings, hasMirror, kept: new Set() };
  });
  // Only a trigger knows how to derive a value.
  const mirrored = parts.filter((it) => it.hasMirror && isDerived(it)).map((it) => it.table);
  return { schema, parts, logs: new Set(schema.tables.filter(isLog)), mirrored: new Set(mirrored), isByColumn: false };
}

/**
 * Returns the counters of a table that the commit has changed.
 * @param {Part} part
 */
export function countersOf(part) {
  return isDerived(part) ? [] : changedColumns(part.change).filter((name) => part.settings.get(name) === "counter");
}

/** @param {Part} part */
const isDerived = ({ settings }) => [...settings.values()].includes("derived");

/**
 * Orders tables so that each comes before those that it refers to, unless they form a cycle.
 * @param {Schema} schema
 */
function childrenFirst(schema) {
  /** @type {Table[]} */
  const ordered = [];
  const seen = new Set();
  /** @param {Table} table */
  const visit = (table) => {
    if (seen.has(table)) return;
    seen.add(table);
    for (const { child } of keysTo(schema, table)) visit(child);
    ordered.push(table);
  };
  schema.tables.forEach(visit);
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
  // The old rowid is needed to make a second undo fail without a primary key, and for virtual tables.
  const key = primaryKey(table);
  const isUnique = key.length > 0 && key.every((name) => values.get(name) !== null);
  if (!isUnique || schema.tables.some((it) => it.type === "virtual")) return old;
  return sql`iif(${old} IN (SELECT ${quoted(table.key[0].name)} FROM ${quoted(table.name)}), NULL, ${old})`;
}

/**
 * Returns further conditions, so that a statement skips a row whose change would cascade to children.
 * @param {Schema} schema
 * @param {Table} table
 * @param {string[] | null} columns Those that change, or null if the row is deleted.
 */
function withoutChildren(schema, table, columns) {
  const keys = keysTo(schema, table, columns).filter((key) => acts(columns ? key.onUpdate : key.onDelete));
  const conditions = keys.map(({ child, from, to }) => {
    const pairs = from.map((name, at) => sql`${quoted(table.name, to[at])} = ${quoted("quire child", name)}`);
    return sql`\n  AND NOT EXISTS (SELECT 1 FROM ${quoted(child.name)} AS "quire child" WHERE ${joined(pairs, " AND ")})`;
  });
  return joined(conditions, "");
}

/** @param {Value | undefined} value */
const isNumber = (value) => typeof value === "object" && value !== null && "number" in value;

/**
 * Returns the function that makes the statement for an updated row of a table.
 * @param {Undo} undo
 * @param {Part} part
 */
function updating({ schema, isByColumn }, part) {
  const { table, settings, change } = part;
  const identity = [...table.key.map((it) => it.name), ...primaryKey(table)];

  // A column such as updated_at changes with each later write, which must not block the undo. It is
  // compared only if the commit has changed nothing else.
  const ownWrites = writesTo(writesAfter(schema, [{ table, verb: "UPDATE" }]), table, "UPDATE");
  const own = ownWrites.flatMap((it) => it.columns);
  const isVersion = (/** @type {string} */ name) => ownWrites.some((it) => it.settings.get(name) === "counter");
  const hasOtherChanges = changedColumns(change).some((name) => !own.includes(name));
  const isStamp = (/** @type {string} */ name) =>
    (hasOtherChanges && own.includes(name)) || settings.get(name) === "stamp";

  /** @type {(changed: string[], old: Values, now: Values) => Step} */
  return (all, old, now) => {
    // A version column that the table's trigger raises is not set back, or a number would repeat.
    const changed = all.every((name) => own.includes(name)) ? all : all.filter((name) => !isVersion(name));
    const counters = changed.filter(
      (name) =>
        !isDerived(part) && settings.get(name) === "counter" && isNumber(old.get(name)) && isNumber(now.get(name)),
    );
    const mayDiffer = (/** @type {string} */ name) =>
      !identity.includes(name) && (isByColumn || isStamp(name) || counters.includes(name));
    const expected = new Map(
      [...now].filter(([name]) => identity.includes(name) || (changed.includes(name) && !mayDiffer(name))),
    );

    /** @param {string} name */
    const valueOf = (name) => {
      const [column, before, after] = [quoted(name), old.get(name) ?? null, now.get(name) ?? null];
      if (!mayDiffer(name)) return before;
      const later = counters.includes(name) ? sql`${column} - (${after} - (${before}))` : column;
      return sql`iif(${column} IS ${after}, ${before}, ${later})`;
    };
    const statement = update(table, { values: expected }, new Map(changed.map((name) => [name, valueOf(name)])));
    const guarded = sql`${statement}${withoutChildren(schema, table, changed)}`;
    return { table, verb: "UPDATE", columns: changed, sql: guarded, expected, counters };
  };
}

/**
 * @param {Undo} undo
 * @param {Part} part
 */
function stepsOf(undo, part) {
  const {
    table,
    change: { columns, rows },
  } = part;
  const hiddenRowid = table.key.find(({ name }) => !columns.includes(name))?.name;
  /** @type {(values: Value[]) => Values} */
  const named = (values) => new Map(columns.map((name, at) => [name, values[at]]));
  const isMirrored = undo.mirrored.has(table);
  const leftColumns = isMirrored ? [...part.settings.keys()] : [];
  const isLeft = (/** @type {Verb} */ verb) => isMirrored && part.verbs.includes(verb);
  const updateOf = updating(undo, part);

  /** @type {Record<Verb, Step[]>} */
  const steps = { UPDATE: [], DELETE: [], INSERT: [] };
  for (const row of rows) {
    const [old, now] = [named(row.before ?? []), named(row.after ?? [])];
    const rowid = { number: String(row.rowid) };
    if (hiddenRowid) now.set(hiddenRowid, rowid);

    const changed = changedIn(columns, row).filter((name) => !leftColumns.includes(name) && !part.kept.has(name));
    if (changed.length > 0) {
      steps.UPDATE.push(updateOf(changed, old, now));
    } else if (!row.before && !undo.logs.has(table) && !isLeft("INSERT")) {
      // The children are deleted first, and their triggers may then set columns of this row.
      for (const name of leftColumns) now.delete(name);
      const statement = sql`${deletion(table, { values: now })}${withoutChildren(undo.schema, table, null)}`;
      // In a table that refers to itself, the later row is usually the child.
      steps.DELETE.unshift({ table, verb: "DELETE", sql: statement, expected: now });
    } else if (!row.after && !isLeft("DELETE")) {
      /** @type {Map<string, Value | Sql>} */
      const values = new Map(old);
      if (hiddenRowid) values.set(hiddenRowid, rowidFor(undo.schema, table, old, rowid));
      const expected = hiddenRowid ? old.set(hiddenRowid, rowid) : old;
      steps.INSERT.push({ table, verb: "INSERT", sql: insertion(table, values), expected });
    }
  }

  // An update that compares nothing is last: the table's own trigger may have reverted it by then.
  const comparesNothing = (/** @type {Step} */ { columns = [], expected }) =>
    Number(!columns.some((name) => expected.has(name)));
  steps.UPDATE.sort((one, other) => comparesNothing(one) - comparesNothing(other));
  return steps;
}

/**
 * @param {Undo} undo
 * @returns {Step[]}
 */
export function undoing(undo) {
  const all = undo.parts.map((it) => stepsOf(undo, it));
  // Updates remove references to the rows that are then deleted. Deletions free unique values for inserts.
  return [
    ...all.flatMap((it) => it.UPDATE),
    ...all.flatMap((it) => it.DELETE),
    ...all.reverse().flatMap((it) => it.INSERT),
  ];
}
