// The last step of an edit or an undo: shows the SQL and its effects, and then commits it.
//
// Invariant: the console reports a success only after the node has, and says so if it does not know.

/** @import { Page, Statement } from "../api.mjs" */
/** @import { TablePage } from "./data.mjs" */
/** @import { Values } from "./edits.mjs" */
/** @import { Sql } from "../sql.mjs" */

import { Write, codeOf, runOne } from "../api.mjs";
import { cascades } from "./cascades.mjs";
import {
  action,
  announce,
  dialog,
  element,
  failure,
  fill,
  forgetSuccess,
  messageOf,
  note,
  reload,
  table as grid,
  warning,
} from "../dom.mjs";
import { prepareCommitLink } from "../history/link.mjs";
import { readSchema } from "../schema.mjs";
import { joined, quoted, sql } from "../sql.mjs";
import { counted, difference } from "../values.mjs";

/** Characters of SQL that the dialog shows. */
const SQL_SHOWN_MAX = 100_000;

const ROW_HAS_CHANGED =
  "Nothing was saved. Someone has changed or deleted this row or its child rows, or the schema " +
  "makes SQLite ignore this edit. Open the row again.";

/**
 * @typedef {object} Commit
 * @property {string} position See `Write`.
 * @property {Statement[]} statements
 * @property {string} verb The text of the button.
 * @property {string} success
 * @property {string} [table] The only table that the statements name.
 * @property {string} mismatch What to say if a statement changes another number of rows.
 */

/** @param {Sql[]} statements */
export function sqlText(statements) {
  const text = statements.map((it) => `${it};`).join("\n");
  const rest = text.length > SQL_SHOWN_MAX ? `\n… and ${counted(text.length - SQL_SHOWN_MAX, "more character")}` : "";
  return element("pre", { tabIndex: 0 }, text.slice(0, SQL_SHOWN_MAX), rest);
}

/**
 * @param {unknown} error
 * @param {string} mismatch
 */
function refusal(error, mismatch) {
  const code = codeOf(error);
  if (code === "UNEXPECTED_CHANGES") return mismatch;
  if (code === "KEY_FORGOTTEN")
    return "Nothing was saved. The database was replaced, or this page is too old. Reload it.";
  return `Nothing was saved: ${messageOf(error).replace(/^statement 1: /, "")}`;
}

/**
 * @param {Page} page
 * @param {Commit} commit
 */
export function commitButton(
  { database, signal, caller },
  { position, statements, verb, success, mismatch, table },
  className = "primary",
) {
  const write = new Write(database, position, statements);
  const output = element("div");
  let isUnsettled = false;
  /** @type {(() => HTMLElement) | undefined} */
  let commitLink;

  // After an unknown outcome, the stale rows and the filled form would tempt the user to write again.
  const onClose = () => {
    if (!isUnsettled) return;
    announce("It is unknown whether your change was saved. Look at the data before you repeat it.", "bad");
    if (!signal.aborted) reload();
  };
  const send = async () => {
    forgetSuccess();
    isUnsettled = true;
    output.closest("dialog")?.addEventListener("close", onClose);
    // Prepared only once, because a retry may find that the first attempt has committed.
    commitLink ??= await prepareCommitLink({ database, caller }, table);
    try {
      await write.send();
    } catch (error) {
      isUnsettled = write.isInDoubt;
      const doubt = `It is unknown whether this was saved (${messageOf(error)}).`;
      const text = write.isInDoubt ? doubt : refusal(error, mismatch);
      if (!output.isConnected) announce(text, "bad");
      return [
        failure(
          write.isInDoubt ? `${text} Press ${verb} again, which never runs it twice, or look at the data.` : text,
        ),
      ];
    }
    isUnsettled = false;
    announce(success, "good", commitLink());
    if (!signal.aborted) reload();
  };
  return element("div", { className: "bottom" }, output, action(verb, output, send, className));
}

/**
 * @typedef {object} Edit
 * @property {string} position
 * @property {Sql} statement
 * @property {Values | null} before Null for a new row.
 * @property {Values | null} changed Null if the row is deleted.
 */

/**
 * Runs the edit and rolls it back, to learn from SQLite the stored values and the number of rows.
 * @param {TablePage} page
 * @param {Edit} edit
 * @param {string[]} names
 */
async function rehearse(page, { statement }, names) {
  /** @param {Sql} tried */
  const dryRun = (tried) => runOne(page, { sql: tried, expect_changes: 1 }, { dry_run: true, value_limit: 2000 });
  const counts = await dryRun(statement);
  if (names.length === 0) return counts;

  // With RETURNING, FTS5 writes its index earlier, so the counts would not be those of the commit.
  const { rows } = await dryRun(sql`${statement} RETURNING ${joined(names.map((name) => quoted(name)))}`);
  return { ...counts, rows };
}

/**
 * @param {TablePage} page
 * @param {Edit} edit
 * @param {Pick<Commit, "verb" | "success">} words
 */
async function effects(page, edit, words) {
  const { position, statement, before, changed } = edit;
  const names = [...(changed?.keys() ?? [])];
  // The dry run comes first. A child row that appears after it makes the commit fail.
  const rehearsed = await rehearse(page, edit, names).catch((error) => failure(refusal(error, ROW_HAS_CHANGED)));

  const schema = await readSchema(page);
  const table = schema.tables.find((it) => it.name === page.table.name);
  if (table?.definition !== page.table.definition)
    throw new Error("The table's definition has changed. Reload the page.");
  const found = before
    ? await cascades({ ...page, schema, table }, before, changed && names)
    : { sentences: [], tables: [table] };
  const warnings = found.sentences.map(warning);
  if (rehearsed instanceof HTMLElement) return [rehearsed, ...warnings, sqlText([statement])];

  const others = rehearsed.total_changes - 1;
  const triggers = [...found.tables].flatMap((it) => it.triggers.map(({ name }) => name));
  const ofTriggers = triggers.length > 0 ? ` These tables have the triggers ${triggers.join(", ")}.` : "";
  const total =
    others > 0
      ? warning(`In all, ${counted(others, "more row")} will be written.${ofTriggers}`)
      : note("No other row changes.");

  const values = names.map((name, at) => [name, difference(before?.get(name), rehearsed.rows[0][at])]);
  const title = others > 0 && triggers.length > 0 ? "Before the triggers run" : "As SQLite will store it";
  const stored = values.length > 0 ? [grid(["Column", title], values, "rows")] : [];
  const statements = [{ sql: statement, expect_changes: 1, expect_total_changes: rehearsed.total_changes }];
  const commit = { position, statements, mismatch: ROW_HAS_CHANGED, table: table.name, ...words };
  if (others > 0 && table.triggers.length > 0) commit.success += " Its triggers may have changed it again.";
  // The warnings come first, so that no long value pushes them out of sight.
  return [
    ...warnings,
    total,
    ...stored,
    sqlText([statement]),
    commitButton(page, commit, changed ? "primary" : "danger"),
  ];
}

/**
 * @param {TablePage} page
 * @param {Edit} edit
 */
export function review(page, edit) {
  let words = { verb: "Save", success: "The row is saved." };
  if (!edit.before) words = { verb: "Add", success: "The row is added." };
  if (!edit.changed) words = { verb: "Delete", success: "The row is deleted." };

  forgetSuccess();
  const output = element("div", { className: "stack" });
  dialog(page.main, `${words.verb} this row in ${page.database}?`, output);
  fill(output, () => effects(page, edit, words));
}
