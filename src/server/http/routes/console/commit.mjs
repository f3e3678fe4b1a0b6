// One commit of the history: its rows before and after, and the ways to undo it.

/** @import { Page } from "./api.mjs" */
/** @import { Schema } from "./schema.mjs" */
/** @import { Value } from "./values.mjs" */

import { json, pathOf } from "./api.mjs";
import { bar, button, dialog, element, fill, heading, note, span, table, warning } from "./dom.mjs";
import { presentParents } from "./parents.mjs";
import { commitButton, sqlText } from "./review.mjs";
import { readSchema } from "./schema.mjs";
import { obstacle, undoing } from "./undo.mjs";
import { counted, difference, time } from "./values.mjs";

/** @typedef {{ rowid: number | string | null, before: Value[] | null, after: Value[] | null }} RowChange */
/** @typedef {{ inserted: number, updated: number, deleted: number }} Counts */
/** @typedef {Counts & { name: string, is_compared: boolean, definition: string, columns: string[], rows: RowChange[] }} TableChange */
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

/** @param {TableChange} change */
function rowsOf(change) {
  const rows = change.rows.slice(0, ROWS_SHOWN).map(({ before, after }) => {
    const kind = before && after ? "updated" : before ? "deleted" : "inserted";
    return [span(kind, BADGES[kind]), ...change.columns.map((_, at) => difference(before?.[at], after?.[at]))];
  });
  const hidden = change.inserted + change.updated + change.deleted - rows.length;
  return [
    bar(heading(change.name), ...countsOf(change)),
    ...(rows.length > 0 ? [table(["", ...change.columns], rows, "rows")] : []),
    ...(hidden > 0 ? [note(`Not shown: ${counted(hidden, "row")}.`)] : []),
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
 * @param {Page} page
 * @param {Schema} schema
 * @param {Commit} commit
 */
function askToUndo(page, schema, commit) {
  const statements = undoing(schema, commit);
  const undo = commitButton(page, {
    position: schema.position,
    statements,
    verb: "Undo",
    success: `The rows of version ${commit.version} are as they were before it.`,
    mismatch:
      "Nothing was saved. One of these rows has changed since, or a trigger or a foreign key would write to another " +
      "row. Use the command at the end of the page.",
  });
  const effect = note(
    "This is one new transaction, and later commits stay. It fails if it would change any other row.",
  );
  const output = element("div", { className: "stack" });
  dialog(page.main, `Undo version ${commit.version} of ${page.database}?`, output);
  fill(output, async () => {
    const parents = await presentParents(page, schema, commit);
    return [...parents, sqlText(statements.map((it) => it.sql)), effect, undo];
  });
}

/** @param {Page} page */
export async function commit(page) {
  const { database, place, signal } = page;
  const version = place.get("commit") ?? "";
  if (!/^[1-9]\d*$/.test(version)) throw new Error(`There is no version ${version}.`);
  // The schema comes first, so that its position is not of a database that has replaced the commit's.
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
    ...(found.tables ?? []).flatMap(rowsOf),
    ...advice,
  ];
}
