// The page SQL: runs the user's statements as one transaction, and shows the result of each.

/** @import { Page, Result } from "../api.mjs" */
/** @import { Table } from "../schema.mjs" */

import { codeOf, mayHaveRun, randomKey, run, runOne } from "../api.mjs";
import { insert, withCompletion, written } from "./completion.mjs";
import {
  announce,
  bar,
  button,
  code,
  dialog,
  element,
  fill,
  forgetSuccess,
  go,
  messageOf,
  note,
  span,
  table,
  tableList,
} from "../dom.mjs";
import { exportButtons, readWhole } from "../export.mjs";
import { prepareCommitLink } from "../history/link.mjs";
import { Parameters } from "./parameters.mjs";
import { readSchema } from "../schema.mjs";
import { Sql, sql, tokens } from "../sql.mjs";
import { counted, duration, isShortened, shown } from "../values.mjs";

const LIMITS = { row_limit: 1000, value_limit: 2000 };

/** Further results show when the user asks. */
const RESULTS_SHOWN = 50;

const HISTORY_MAX = 50;
const REMEMBERED_CHARACTERS_MAX = 20_000;

/** @typedef {{ text: string, args: Record<string, unknown> }} Typed SQL, and the values of its parameters. */

/**
 * The text of each database outlives a change of page. It never moves to another database.
 * @type {Map<string, string>}
 */
const drafts = new Map();

/** @param {string} database */
const readDraft = (database) => drafts.get(database) ?? sessionStorage.getItem(`draft ${database}`) ?? "";

/**
 * A short text also outlives a reload.
 * @param {string} database
 * @param {string} text
 */
function saveDraft(database, text) {
  drafts.set(database, text);
  sessionStorage.setItem(`draft ${database}`, text.length > REMEMBERED_CHARACTERS_MAX ? "" : text);
}

/**
 * SQL can hold secrets, so the history lives only as long as the token.
 * @returns {{ database: string, text: string }[]}
 */
const readHistory = () => JSON.parse(sessionStorage.getItem("history") ?? "[]");

/**
 * @param {string} database
 * @param {string} text
 */
function remember(database, text) {
  if (!text.trim() || text.length > REMEMBERED_CHARACTERS_MAX) return;
  const others = readHistory().filter((it) => it.database !== database || it.text !== text);
  sessionStorage.setItem("history", JSON.stringify([{ database, text }, ...others].slice(0, HISTORY_MAX)));
}

/**
 * @param {string} database
 * @param {string} text
 */
export function openInEditor(database, text) {
  remember(database, readDraft(database));
  saveDraft(database, text);
  go({ page: "SQL", database });
}

/** @param {Result} result */
function summary({ columns, rows, rows_left_out: leftOut, changes, total_changes: total }) {
  const parts = [];
  if (changes !== null) parts.push(`${counted(changes, "row")} changed`);
  if (changes !== null && total > changes) parts.push(`${(total - changes).toLocaleString()} more written indirectly`);
  if (changes === null && total > 0) parts.push(`Done, and ${counted(total, "row")} written or deleted indirectly`);
  if (columns.length > 0) parts.push(counted(rows.length + leftOut, "row"));
  if (leftOut > 0) parts.push(`the first ${rows.length.toLocaleString()} are shown`);
  return parts.join(", ") || "Done";
}

/**
 * @param {Page} page
 * @param {Result} result
 * @param {Sql | null} query Its SQL, if it can run again by itself.
 */
function showResult(page, result, query) {
  const { statement, columns, rows } = result;
  const title = bar(element("strong", {}, summary(result)), span(statement, "statement"));
  if (columns.length === 0) return element("article", {}, title);

  const read = async () => {
    if (result.rows_left_out === 0 && !rows.flat().some(isShortened)) return result;
    if (query === null) throw new Error("This result is shortened. To export all of it, run one SELECT by itself.");
    return readWhole(page, query);
  };
  const output = element("div");
  title.append(...exportButtons(page.database, output, read));
  return element(
    "article",
    { className: "stack" },
    title,
    output,
    table(
      columns,
      rows.map((it) => it.map(shown)),
      "rows",
    ),
  );
}

/**
 * @param {Page} page
 * @param {Result[]} results
 * @param {Sql | null} query
 * @returns {HTMLElement[]}
 */
function showResults(page, results, query) {
  const first = results.slice(0, RESULTS_SHOWN).map((result) => showResult(page, result, query));
  const rest = results.slice(RESULTS_SHOWN);
  const more = button(counted(rest.length, "more result"), () => more.replaceWith(...showResults(page, rest, query)));
  return rest.length > 0 ? [...first, more] : first;
}

/**
 * @param {Page} page
 * @param {Typed} typed
 */
async function runOnce(page, { text, args }) {
  try {
    return await run(page, text, { ...LIMITS, args, key: randomKey() });
  } catch (error) {
    // The node refuses an idempotency key for VACUUM. Running that twice does no harm.
    const isVacuum = codeOf(error) === "KEY_INVALID" && /\bVACUUM\b/i.test(text);
    if (!isVacuum) throw error;
    return run(page, text, { ...LIMITS, args });
  }
}

/** @param {Result} result */
const hasWritten = (result) =>
  result.total_changes > 0 || /^(CREATE|ALTER|DROP)$/i.test(tokens(result.statement).at(0) ?? "");

/**
 * @param {Page} page
 * @param {AbortSignal} signal
 * @param {Typed} typed
 */
async function execute(page, signal, typed) {
  const { text, args } = typed;
  remember(page.database, text);
  const commitLink = isOneQuery(text) ? null : await prepareCommitLink(page);
  const began = performance.now();
  const { results } = await runOnce({ ...page, signal }, typed).catch((error) => {
    if (codeOf(error) === "KEY_FORGOTTEN") throw error;
    if (!mayHaveRun(error)) throw new Error(`${messageOf(error)}\nNothing was changed.`);
    const cause = signal.aborted ? "The SQL was cancelled" : `The outcome is unknown (${messageOf(error)})`;
    const doubt = `${cause}. If it writes, look at the data: either all of it was committed, or none of it.`;
    if (page.signal.aborted) announce(doubt, "bad");
    throw new Error(doubt);
  });
  const took = duration((performance.now() - began) / 1000);
  const query = results.length === 1 && results[0].changes === null ? new Sql([text], args) : null;
  const outcome = note(`${counted(results.length, "statement")} in ${took}`);
  if (commitLink && results.some(hasWritten)) outcome.append(commitLink());
  return [outcome, ...showResults(page, results, query)];
}

/**
 * Runs the query of a link. Anyone can send a link, so the node must refuse it if it writes.
 * @type {typeof execute}
 */
async function runLinked(page, signal, { text, args }) {
  const query = new Sql([text], args);
  const { results } = await run({ ...page, signal }, [sql`PRAGMA query_only = ON`, query], LIMITS);
  return showResults(page, results.slice(1), query);
}

/** @param {string} text */
function isOneQuery(text) {
  const words = tokens(text).map((it) => it.toUpperCase());
  const writes = words.some((it) => ["INTO", "UPDATE", "DELETE"].includes(it));
  return ["SELECT", "WITH", "VALUES"].includes(words[0]) && !writes && !words.slice(0, -1).includes(";");
}

/**
 * Puts the SQL into the URL. That happens only on request, because a browser stores its URLs.
 * @param {string} database
 * @param {string} text
 * @param {Parameters} parameters
 */
async function share(database, text, parameters) {
  const params = new URLSearchParams([
    ["page", "SQL"],
    ["database", database],
    ["sql", text],
    ...parameters.entriesFor(text),
  ]);
  window.history.replaceState(null, "", `#${params}`);
  // Without HTTPS, a page has no clipboard.
  const isCopied = await navigator.clipboard?.writeText(location.href).then(
    () => true,
    () => false,
  );
  announce(isCopied ? "The link to this SQL is copied." : "The address bar now has the link to this SQL.", "good");
}

/** @type {typeof execute} */
async function explain(page, signal, { text, args }) {
  // As a list item, several statements are refused. As a script, the later ones would run.
  const { rows } = await runOne({ ...page, signal }, new Sql([`EXPLAIN QUERY PLAN ${text}`], args)).catch((error) => {
    throw codeOf(error) === "SQL_MANY_STATEMENTS" ? new Error("Select one statement to explain.") : error;
  });
  /** @type {Map<string, number>} */
  const depths = new Map();
  const lines = rows.map(([id, parent, , detail]) => {
    const depth = (depths.get(JSON.stringify(parent)) ?? -1) + 1;
    depths.set(JSON.stringify(id), depth);
    return `${"  ".repeat(depth)}${detail}`;
  });
  return [element("pre", {}, lines.join("\n") || "This statement has no plan.")];
}

/**
 * @param {Page} page
 * @param {HTMLTextAreaElement} input
 */
function showHistory({ main, database }, input) {
  /** @param {string} text */
  const take = (text) => {
    opened.close();
    input.select();
    insert(input, text);
  };
  const own = readHistory().filter((it) => it.database === database);
  const items = own.map(({ text }) =>
    element("button", { className: "earlier", onclick: () => take(text) }, code(text)),
  );
  const opened = dialog(main, `Earlier SQL for ${database}`, ...items, note("This tab keeps it until you sign out."));
}

/**
 * @param {Table} table
 * @param {HTMLTextAreaElement} input
 */
function tableItem({ name, columns }, input) {
  /** @type {(label: string, text: string) => HTMLElement} */
  const inserting = (label, text) => button(label, () => insert(input, text), { className: "quiet" });
  const all = inserting("SELECT *", `SELECT * FROM ${written(name)} LIMIT 100;\n`);
  const each = columns.map((it) => inserting(it.name, written(it.name)));
  return { name, item: element("details", {}, element("summary", {}, name), all, ...each) };
}

/** @param {Page} page */
export async function editor(page) {
  const { main, database, params } = page;
  const { tables } = await readSchema(page);
  const input = element("textarea", {
    rows: 8,
    spellcheck: false,
    autocapitalize: "off",
    ariaLabel: "SQL",
    className: "first",
  });
  const linked = params.get("sql");
  if (linked !== null && linked !== readDraft(database)) remember(database, readDraft(database));
  input.value = linked ?? readDraft(database);
  const parameters = new Parameters(params);
  parameters.show(input.value);
  input.oninput = () => {
    saveDraft(database, input.value);
    parameters.show(input.value);
    // A reload must not bring the link's text back.
    if (location.hash.includes("&sql="))
      window.history.replaceState(null, "", `#${new URLSearchParams({ page: "SQL", database })}`);
  };
  const listTables = () => tableList(tables.map((it) => tableItem(it, input)));

  const followSchema = async () => {
    // Without an answer, the earlier names stay.
    const now = await readSchema(page).catch(() => ({ tables }));
    const [before, after] = [tables, now.tables].map((all) => all.map((it) => it.definition).join());
    if (before === after) return;
    tables.splice(0, tables.length, ...now.tables);
    main.querySelector("#tables")?.replaceWith(listTables());
  };

  const output = element("section", { className: "stack" });
  let running = new AbortController();
  const cancel = button("Cancel", () => running.abort(), { disabled: true });
  /** @param {typeof execute} work */
  const start = async (work) => {
    if (!cancel.disabled) return;
    forgetSuccess();
    running = new AbortController();
    cancel.disabled = false;
    const text = input.value.slice(input.selectionStart, input.selectionEnd) || input.value;
    const typed = { text, args: parameters.valuesFor(text) };
    await fill(output, () => work(page, AbortSignal.any([page.signal, running.signal]), typed));
    cancel.disabled = true;
    await followSchema();
  };
  input.onkeydown = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) start(execute);
  };

  parameters.made.onkeydown = (event) => {
    if (event.key === "Enter" && event.target instanceof HTMLInputElement && !event.repeat) start(execute);
  };

  // Ignores the second click of a double click, which would repeat a quick write.
  const runButton = element("button", { className: "primary" }, "Run");
  runButton.onclick = ({ detail: clicks }) => {
    if (clicks <= 1) start(execute);
  };
  const buttons = bar(
    runButton,
    button("Explain", () => start(explain)),
    cancel,
    button("Earlier", () => showHistory(page, input)),
    button("Link", () => share(database, input.value, parameters)),
    span("Ctrl+Enter runs the selection, or all, as one transaction. Tab completes.", "faint"),
  );
  main.className = "split";
  main.append(listTables(), element("section", {}, withCompletion(input, tables), parameters.made, buttons, output));
  if (linked !== null && isOneQuery(linked)) start(runLinked);
}
