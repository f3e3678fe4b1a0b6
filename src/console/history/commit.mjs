// One commit of the history: its rows before and after, and the ways to undo it.

/** @import { Page } from "../api.mjs" */
/** @import { Schema } from "../schema.mjs" */
/** @import { Step, Undo } from "./undo.mjs" */
/** @import { Value } from "../values.mjs" */

import { json, pathOf } from "../api.mjs";
import { bar, button, dialog, element, fill, heading, note, span, table, warning } from "../dom.mjs";
import { presentParents } from "./parents.mjs";
import { checked, showBlocked, showTriggers, sortOut } from "./rehearsal.mjs";
import { commitButton, sqlText } from "../data/review.mjs";
import { primaryKey, readSchema } from "../schema.mjs";
import { distinctChanges, writesAfter } from "./triggers.mjs";
import { countersOf, obstacle, ownTables, planUndo, undoing } from "./undo.mjs";
import { counted, difference, isSame, notShown, time } from "../values.mjs";

/** @typedef {{ rowid: number | string | null, before: Value[] | null, after: Value[] | null }} RowChange */
/** @typedef {{ inserted: number, updated: number, deleted: number }} Counts */
/** @typedef {Counts & { name: string, is_shadow?: boolean, is_compared: boolean, definition: string, columns: string[], rows: RowChange[] }} TableChange */
/** @typedef {{ version: number, time_ms: number, sql: string | null, tables: TableChange[] | null }} Commit */

/**
 * @typedef {object} Listing
 * @property {{ version: number | null, trouble: string | null } | null} archive
 * @property {number} version
 * @property {Commit[]} commits
 * @property {number | null} next
 * @property {string | null} note
 */

const ROWS_SHOWN = 200;

const BADGES = { deleted: "badge bad", updated: "badge", inserted: "badge good" };

/** @param {TableChange} change */
export function countsOf(change) {
  if (!change.is_compared) return [span("rows not compared", "badge")];
  const kinds = /** @type {(keyof Counts)[]} */ (Object.keys(BADGES));
  return kinds
    .filter((kind) => change[kind] > 0)
    .map((kind) => span(`${change[kind].toLocaleString()} ${kind}`, BADGES[kind]));
}

/**
 * Returns the indexes of the columns: the key, then those that have changed, then the rest. In a wide
 * table, a change could otherwise lie beyond the right edge.
 * @param {string[]} columns
 * @param {string[]} key
 * @param {RowChange[]} rows
 */
function columnOrder(columns, key, rows) {
  const changed = [...columns.keys()].filter((at) =>
    rows.some(({ before, after }) => before && after && !isSame(before[at], after[at])),
  );
  return [...new Set([...key.map((name) => columns.indexOf(name)), ...changed, ...columns.keys()])];
}

/**
 * @param {Schema} schema
 * @param {TableChange} change
 */
function rowsOf(schema, change) {
  const listed = change.rows.slice(0, ROWS_SHOWN);
  // The table may have been dropped or altered since the commit.
  const current = schema.tables.find(({ name }) => name === change.name);
  const key = (current ? primaryKey(current) : []).filter((name) => change.columns.includes(name));
  const showsRowid = key.length === 0 && listed.every(({ rowid }) => rowid !== null);
  const order = columnOrder(change.columns, key, listed);

  const names = [...(showsRowid ? ["rowid"] : []), ...order.map((at) => change.columns[at])];
  const rows = listed.map(({ rowid, before, after }) => {
    const kind = before && after ? "updated" : before ? "deleted" : "inserted";
    const values = order.map((at) => difference(before?.[at], after?.[at]));
    return [span(kind, BADGES[kind]), ...(showsRowid ? [span(String(rowid), "number")] : []), ...values];
  });
  const hidden = change.inserted + change.updated + change.deleted - rows.length;
  return [
    bar(heading(change.name), ...countsOf(change)),
    ...(rows.length > 0 ? [table(["", ...names], rows, "rows")] : []),
    ...notShown(hidden, "row"),
  ];
}

/**
 * @param {string} database
 * @param {number | string} version The one before the mistake.
 */
export function restoreAdvice(database, version) {
  const copy = `${database.slice(0, 40)}_at_${version}`;
  return [
    note(
      "This command, run by an admin of the cluster, makes a copy of the version before the mistake. It changes no live data.",
    ),
    element("pre", {}, `quire restore ${database} --as-of ${version} --into ${copy}`),
    note('Then copy back what you need, as the manual shows in "Restores", under "Undo a mistake".'),
  ];
}

/**
 * Warns of each virtual table that the commit has changed, and that no trigger changes back.
 * @param {Schema} schema
 * @param {Commit} commit
 * @param {Step[]} steps
 */
function staleTables(schema, commit, steps) {
  const written = writesAfter(schema, distinctChanges(steps)).map((it) => it.table);
  const isChanged = (/** @type {string} */ name) =>
    commit.tables?.some((it) => it.is_shadow && it.name.slice(0, it.name.lastIndexOf("_")) === name);
  const stale = schema.tables.filter((it) => it.type === "virtual" && isChanged(it.name) && !written.includes(it));
  return stale.map(({ name }) =>
    warning(`The commit also changed the virtual table ${name}, which the undo leaves as it is.`),
  );
}

/**
 * Dry-runs the undo. If only rows that triggers maintain block it, such as a daily total that the
 * commit has created, tries again and lets the triggers update those tables.
 * @param {Page} page
 * @param {Undo} undo
 */
async function tryUndo(page, undo) {
  const first = await sortOut(page, undo);
  const inTheWay = undo.parts.filter(
    (it) => it.hasMirror && first.blocked.some(({ table, counters }) => table === it.table && !counters?.length),
  );
  if (inTheWay.length === 0) return first;

  const mirrored = new Set([...undo.mirrored, ...inTheWay.map((it) => it.table)]);
  const second = await sortOut(page, { ...undo, mirrored });
  return second.steps.length > 0 && second.blocked.length === 0 ? second : first;
}

/**
 * @param {Page} page
 * @param {Commit} commit
 * @param {Awaited<ReturnType<typeof tryUndo>>} tried
 */
async function reviewUndo(page, commit, { undo, steps, blocked }) {
  const { schema, mirrored, isByColumn } = undo;
  const obstacles = await showBlocked(page, schema, blocked);

  if (steps.length === 0)
    return [
      ...obstacles,
      note("Nothing is left to undo here. The command at the end of the page makes a copy of the old rows."),
    ];

  const rows = counted(steps.length, "row");
  const success =
    blocked.length > 0
      ? `Version ${commit.version} is undone in ${rows}, and stays in ${counted(blocked.length, "row")}.`
      : `The changes of version ${commit.version} are undone.`;
  const undoButton = commitButton(page, {
    position: schema.position,
    statements: checked(undo, steps),
    verb: blocked.length > 0 ? `Undo the other ${rows}` : "Undo",
    success: isByColumn ? `${success} Columns that have changed since stay as they are.` : success,
    mismatch: "Nothing was saved. A row has changed since this dialog was opened. Open it again to see which one.",
  });
  return [
    ...obstacles,
    ...staleTables(schema, commit, steps),
    ...(await presentParents(page, schema, commit)),
    ...[...mirrored].map(({ name }) => note(`What triggers wrote to ${name} is left to the triggers.`)),
    ...(await showTriggers(page, undo, steps)),
    sqlText(steps.map((it) => it.sql)),
    note("This is one new transaction, and later commits stay."),
    undoButton,
  ];
}

/**
 * @param {Page} page
 * @param {Schema} schema
 * @param {Commit} commit
 */
function askToUndo(page, schema, commit) {
  const undo = planUndo(schema, commit);
  // If two tables' triggers write to each other, all would be left to triggers. Undo it directly.
  if (undoing(undo).length === 0) {
    undo.logs.clear();
    undo.mirrored.clear();
  }

  const container = element("div");
  const show = () => {
    // An earlier dry run may still be running, and must not write into the new output.
    const output = element("div", { className: "stack" });
    container.replaceChildren(output);
    fill(output, async () => {
      const tried = await tryUndo(page, { ...undo });
      byColumn.hidden = !undo.isByColumn && !tried.blocked.some(({ columns = [] }) => columns.length > 1);
      return reviewUndo(page, commit, tried);
    });
  };
  /** @type {(text: string, isChecked: boolean, choose: (isChecked: boolean) => unknown) => HTMLElement} */
  const choice = (text, isChecked, choose) => {
    const box = element("input", { type: "checkbox", checked: isChecked });
    box.onchange = () => {
      choose(box.checked);
      show();
    };
    return element("label", {}, box, ` ${text}`);
  };

  const byColumn = choice("Where a column has changed since, undo the other columns", false, (isChecked) => {
    undo.isByColumn = isChecked;
  });
  byColumn.hidden = true;
  const counters = undo.parts.flatMap((part) =>
    countersOf(part).map((name) =>
      choice(`${name} of ${part.table.name} is a counter: take the commit's difference back`, true, (isUndone) =>
        isUndone ? part.kept.delete(name) : part.kept.add(name),
      ),
    ),
  );
  const logs = undo.parts
    .filter((it) => undo.logs.has(it.table))
    .map(({ table }) =>
      choice(`${table.name} is a log: keep its rows of this commit`, true, (isLog) =>
        isLog ? undo.logs.add(table) : undo.logs.delete(table),
      ),
    );
  dialog(page.main, `Undo version ${commit.version} of ${page.database}?`, ...counters, ...logs, byColumn, container);
  show();
}

/** @param {Page} page */
export async function commit(page) {
  const { database, params, signal } = page;
  const version = params.get("commit") ?? "";
  if (!/^[1-9]\d*$/.test(version)) throw new Error(`There is no version ${version}.`);
  // The schema's position is read first, so the undo fails if the database is replaced meanwhile.
  const schema = await readSchema(page);
  /** @type {Listing} */
  const listing = await json(`${pathOf(database)}/commits/${version}`, { signal });
  if (!listing.archive) throw new Error("This database has no archive.");

  const title = bar(element("h1", {}, `Version ${version}`));
  const advice = [heading("Restore a copy"), ...restoreAdvice(database, Number(version) - 1)];
  const found = listing.commits.at(0);
  if (!found) return [title, warning(`Its rows cannot be shown: ${listing.note}.`), ...advice];

  const why = obstacle(schema, found);
  title.append(span(time(found.time_ms), "faint"));
  if (!why)
    title.append(button("Undo this commit…", () => askToUndo(page, schema, found), { className: "primary end" }));
  return [
    title,
    ...(why ? [warning(`The console cannot undo this commit, because ${why}.`)] : []),
    ...(found.sql ? [element("pre", {}, found.sql)] : []),
    ...ownTables(found).flatMap((change) => rowsOf(schema, change)),
    ...advice,
  ];
}
