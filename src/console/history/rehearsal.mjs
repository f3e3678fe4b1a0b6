// Dry-runs an undo, to find the rows that block it, and what triggers would write.

/** @import { Page, Statement } from "../api.mjs" */
/** @import { Schema, Table } from "../schema.mjs" */
/** @import { Sql } from "../sql.mjs" */
/** @import { Write } from "./triggers.mjs" */
/** @import { Step, Undo } from "./undo.mjs" */

import { Problem, count, numberOf, run, runOne } from "../api.mjs";
import { bar, element, heading, link, note, span, table as grid, warning } from "../dom.mjs";
import { hasKey } from "../data/edits.mjs";
import { paramsOfRows } from "../data/filters.mjs";
import { keysTo, primaryKey } from "../schema.mjs";
import { unshielded, withShields } from "./shields.mjs";
import { integer, joined, literal, quoted, sql, where } from "../sql.mjs";
import { distinctChanges, kindOf, writesAfter } from "./triggers.mjs";
import { namesOfKey, undoing } from "./undo.mjs";
import { counted, difference, isSame, notShown, shown } from "../values.mjs";

/** @typedef {Step & { error?: string }} Blocked Without an error, the statement has found no row. */

const ROWS_SHOWN = 20;

/** Most dry runs. An error ends one, so each row that SQLite refuses needs another. */
const REHEARSALS_MAX = 25;

const NO_EFFECTS = "No trigger writes, and no other row changes.";
const NO_SHARE = "It is a counter, and nothing tells which part of its change belongs to the rows that stay.";

/**
 * Splits the steps into those that would succeed and those that are blocked.
 * @param {Page} page
 * @param {Undo} undo
 */
export async function sortOut(page, undo) {
  /** @type {Blocked[]} */
  const blocked = [];
  let steps = undoing(undo);
  for (let round = 0; round < REHEARSALS_MAX && steps.length > 0; round++) {
    if (undo.isByColumn || blocked.length > 0) {
      blocked.push(...steps.filter((it) => it.counters?.length).map((it) => ({ ...it, error: NO_SHARE })));
      steps = steps.filter((it) => !it.counters?.length);
      if (steps.length === 0) break;
    }

    const statements = withShields(undo, steps);
    try {
      const { results } = await run(
        page,
        statements.map((it) => it.sql),
        { dry_run: true },
      );
      const unfound = new Set(statements.flatMap(({ step }, at) => (step && results[at].changes !== 1 ? [step] : [])));
      if (unfound.size === 0) return { undo, steps, blocked };
      blocked.push(...unfound);
      steps = steps.filter((it) => !unfound.has(it));
    } catch (error) {
      const isOfRow = error instanceof Problem && error.code.startsWith("SQLITE_CONSTRAINT");
      const [, number, text] = (isOfRow && /^statement (\d+): (.*)/s.exec(error.message)) || [];
      const refused = statements[Number(number) - 1]?.step;
      if (!refused) throw error;
      blocked.push({ ...refused, error: text });
      steps = steps.filter((it) => it !== refused);
    }
  }
  return { undo, steps: [], blocked };
}

/**
 * Returns the statements of the commit. Where no trigger writes, no further row may change.
 * @param {Undo} undo
 * @param {Step[]} steps
 * @returns {Statement[]}
 */
export function checked(undo, steps) {
  const firing = distinctChanges(steps)
    .filter((it) => writesAfter(undo.schema, [it]).length > 0)
    .map(kindOf);
  return withShields(undo, steps).map(({ sql, step }) => {
    if (!step) return { sql };
    return { sql, expect_changes: 1, ...(!firing.includes(kindOf(step)) && { expect_total_changes: 1 }) };
  });
}

/**
 * @param {string} database
 * @param {Step} step
 */
function rowLink(database, { table, expected }) {
  const key = primaryKey(table);
  const names = namesOfKey(table);
  const values = names.map((name) => expected.get(name) ?? null);
  const text = `${table.name} ${names.map((name, at) => `${name} = ${literal(values[at]).slice(0, 60)}`).join(", ")}`;
  const params = key.length > 0 && paramsOfRows(database, table, key, values);
  return params ? link(text, params, { target: "_blank" }) : text;
}

/**
 * Says why a row cannot be undone.
 * @param {Page} page
 * @param {Schema} schema
 * @param {Blocked} step
 */
async function reason(page, schema, { table, expected, error }) {
  if (error) return error;
  const names = [...expected.keys()];
  const query = sql`SELECT ${joined(names.map((it) => quoted(it)))} FROM ${quoted(table.name)}${where(hasKey(table, expected))}`;
  const now = (await runOne(page, query)).rows.at(0);
  if (!now) return "It was deleted since.";
  const changes = names.flatMap((name, at) =>
    isSame(expected.get(name), now[at])
      ? []
      : [bar(`${name} has changed since:`, difference(expected.get(name), now[at]))],
  );
  if (changes.length > 0) return element("div", {}, ...changes);

  const children = [];
  for (const { child, from, to } of keysTo(schema, table)) {
    const refers = from.map((name, at) => sql`${quoted(name)} = ${expected.get(to[at]) ?? null}`);
    const rows = await count(page, sql`SELECT count(*) FROM ${quoted(child.name)}${where(refers)}`);
    if (rows > 0) children.push(`${counted(rows, "row")} of ${child.name}`);
  }
  return children.length > 0 ? `Other rows refer to it: ${children.join(", ")}.` : "A trigger keeps it as it is.";
}

/**
 * @param {Page} page
 * @param {Schema} schema
 * @param {Blocked[]} blocked
 */
export async function showBlocked(page, schema, blocked) {
  if (blocked.length === 0) return [];
  const rows = [];
  for (const step of blocked.slice(0, ROWS_SHOWN))
    rows.push([rowLink(page.database, step), await reason(page, schema, step)]);
  const rest = notShown(blocked.length - rows.length, "row");
  return [warning(`${counted(blocked.length, "row")} cannot be undone.`), grid(["Row", "Why"], rows, "rows"), ...rest];
}

/**
 * Returns the statements that log what triggers write to a table, and the query for that log. They make
 * temporary triggers, which the dry run rolls back.
 * @param {Table} table
 * @param {Write[]} writes
 * @param {number} number
 */
function watching(table, writes, number) {
  const log = quoted(`quire log ${number}`);
  const names = table.columns.filter((it) => !it.isGenerated).map((it) => it.name);
  const logColumns = ["old", "new"].flatMap((side) => names.map((_, at) => quoted(`${side} ${at}`)));
  /** @type {(side: string | null) => Sql[]} */
  const valuesOf = (side) => names.map((name) => (side ? sql`${quoted(side, name)}` : sql`NULL`));

  // Logs only the triggers' updates. One by the undo itself changes a column that no trigger sets.
  const isSet = (/** @type {string} */ name) => writes.some((it) => it.columns.includes(name));
  const same = (/** @type {string} */ name) => sql`${quoted("old", name)} IS ${quoted("new", name)}`;
  const isByTrigger = joined(
    [sql`NOT (${joined(names.map(same), " AND ")})`, ...names.filter((it) => !isSet(it)).map(same)],
    " AND ",
  );
  const events = {
    INSERT: [sql`INSERT`, sql`1`, sql`'inserted'`, joined([...valuesOf(null), ...valuesOf("new")])],
    UPDATE: [sql`UPDATE`, isByTrigger, sql`'updated'`, joined([...valuesOf("old"), ...valuesOf("new")])],
    DELETE: [sql`DELETE`, sql`1`, sql`'deleted'`, joined([...valuesOf("old"), ...valuesOf(null)])],
  };
  const triggers = [...new Set(writes.map((it) => it.verb))].map((verb) => {
    const [event, when, kind, values] = events[verb];
    return sql`CREATE TEMP TRIGGER ${quoted(`quire watch ${number} ${verb}`)} AFTER ${event} ON ${quoted("main", table.name)}
      WHEN ${when} BEGIN INSERT INTO ${log} VALUES (${kind}, ${values}); END`;
  });
  const query = sql`SELECT count(*) OVER (), * FROM ${log} LIMIT ${integer(ROWS_SHOWN)}`;
  return { table, names, setUp: [sql`CREATE TEMP TABLE ${log}(kind, ${joined(logColumns)})`, ...triggers], query };
}

/**
 * Shows the rows that triggers would write.
 * @param {Page} page
 * @param {Undo} undo
 * @param {Step[]} steps
 */
export async function showTriggers(page, undo, steps) {
  const writes = unshielded(undo, steps);
  if (writes.length === 0) return [note(NO_EFFECTS)];
  const writesTo = (/** @type {Table} */ table) => writes.filter((it) => it.table === table);
  const byWhom = (/** @type {Table} */ table) => [...new Set(writesTo(table).map((it) => it.trigger))].join(", ");
  const tables = [...new Set(writes.map((it) => it.table))];

  const logs = tables.filter((it) => it.type === "table").map((table, at) => watching(table, writesTo(table), at));
  const statements = [
    ...logs.flatMap((it) => it.setUp),
    ...withShields(undo, steps).map((it) => it.sql),
    ...logs.map((it) => it.query),
  ];
  const { results } =
    logs.length > 0 ? await run(page, statements, { dry_run: true, value_limit: 100 }) : { results: [] };

  const parts = logs.flatMap(({ table, names }, at) => {
    const found = results[results.length - logs.length + at].rows;
    if (found.length === 0) return [];
    // If all rows are updates, only the key and the changed columns are shown.
    const isTelling = (/** @type {number} */ column) =>
      namesOfKey(table).includes(names[column]) ||
      found.some(([, kind, ...values]) => kind !== "updated" || !isSame(values[column], values[names.length + column]));
    const columns = [...names.keys()].filter(isTelling);
    const rows = found.map(([, kind, ...values]) => [
      span(String(kind), "badge"),
      ...columns.map((column) => {
        const [before, after] = [values[column], values[names.length + column]];
        return kind === "updated" ? difference(before, after) : shown(before ?? after);
      }),
    ]);
    const total = numberOf(found[0][0]);
    return [
      note(`${byWhom(table)} will make ${counted(total, "change")} to ${table.name}.`),
      grid(["", ...columns.map((column) => names[column])], rows, "rows single effects"),
    ];
  });
  const virtual = tables
    .filter((it) => it.type === "virtual")
    .map((it) => note(`${byWhom(it)} will bring ${it.name} up to date.`));
  const effects = [...virtual, ...parts];
  return effects.length > 0 ? [heading("What triggers will do"), ...effects] : [note(NO_EFFECTS)];
}
