// The page History: the commits in the archive of a database, and what can be restored.

/** @import { Page } from "../api.mjs" */
/** @import { Commit, Listing } from "./commit.mjs" */

import { json, pathOf } from "../api.mjs";
import { commit, countsOf, restoreAdvice } from "./commit.mjs";
import {
  bar,
  code,
  element,
  failure,
  fill,
  form,
  go,
  heading,
  link,
  menuLink,
  note,
  optionsOf,
  span,
  table,
  warning,
} from "../dom.mjs";
import { readSchema } from "../schema.mjs";
import { figure, time } from "../values.mjs";

/** @typedef {{ first_version: number, first_ms: number, last_version: number, last_ms: number, end: string, line: string }} Span */
/** @typedef {{ version: number, time_ms: number, pages: number, changes_schema: boolean, line: string, sql: string | null, tables: string[] | null }} Notable */

const SEARCHES_MAX = 10;
const FILTER = ["table", "rows", "change"];
const POSITIVE_NUMBER = { type: "number", min: "1", required: true };

const RECENT = "Each commit";
const NOTABLE = "Schema changes and large commits";

/** @type {(database: string, version: number) => HTMLElement} */
const commitLink = (database, version) =>
  link(`Version ${version}`, { page: "History", database, commit: String(version) });

/** @param {Commit} commit */
function changesOf({ sql, tables }) {
  // Shadow tables, as of a search index, are left out if ordinary tables have changed too.
  const hasOwn = tables?.some((it) => !it.is_shadow);
  const listed = (tables ?? []).filter((it) => (it.is_compared || !sql) && !(it.is_shadow && hasOwn));
  const lines = listed.map((it) => bar(it.name, ...countsOf(it)));
  if (!tables) lines.push(bar(span("Open it to see its rows.", "faint")));
  if (sql) lines.unshift(bar(code(sql)));
  return lines.length > 0 ? element("div", {}, ...lines) : span("No rows of your tables", "faint");
}

/**
 * Lets the user leave out the everyday commits of a busy table.
 * @param {Record<string, string>} here
 */
function narrowing(here) {
  const kinds = optionsOf(["inserted", "updated", "deleted"], here.change);
  const change = element("select", { ariaLabel: "Kind of change" }, new Option("changed", ""), ...kinds);
  const rows = element("input", { ...POSITIVE_NUMBER, value: here.rows ?? "1", ariaLabel: "Rows" });
  const { page, database, table } = here;
  const narrow = () => go({ page, database, table, rows: rows.value, ...(change.value && { change: change.value }) });
  return form(narrow, "At least", rows, "rows", change, element("button", {}, "Filter"));
}

/**
 * @param {Record<string, string>} here The URL parameters of the newest commits.
 * @param {string[]} tables
 */
function jumps(here, tables) {
  const options = optionsOf([...new Set([...tables, here.table])].filter(Boolean), here.table);
  const chooser = element("select", { id: "table", ariaLabel: "Table" }, new Option("All tables", ""), ...options);
  chooser.onchange = () =>
    go({ page: "History", database: here.database, ...(chooser.value && { table: chooser.value }) });
  const version = element("input", { ...POSITIVE_NUMBER, placeholder: "Version", ariaLabel: "Version" });
  const moment = element("input", { type: "datetime-local", step: "1", required: true, ariaLabel: "Local time" });
  const toVersion = () => go({ ...here, until: version.value });
  const toTime = () => go({ ...here, around_ms: String(new Date(moment.value).getTime()) });
  return bar(
    chooser,
    ...(here.table ? [narrowing(here)] : []),
    form(toVersion, version, element("button", {}, "Go to version")),
    form(toTime, moment, element("button", {}, "Go to time")),
  );
}

/**
 * The node searches for a limited time. So this asks again while it has found nothing.
 * @param {Page} page
 * @param {URLSearchParams} options
 */
async function firstMatches({ database, signal }, options) {
  for (let searches = 1; ; searches++) {
    /** @type {Listing} */
    const listing = await json(`${pathOf(database)}/commits?${options}`, { signal });
    if (listing.commits.length > 0 || listing.next === null || searches === SEARCHES_MAX) return listing;
    options.delete("around_ms");
    options.set("until", String(listing.next));
  }
}

/** @param {Page} page */
async function recent(page) {
  const { database, params } = page;
  const only = params.get("table");
  const given = (/** @type {string[]} */ names) => [...params].filter(([name]) => names.includes(name));
  const here = { page: "History", database, ...Object.fromEntries(given(FILTER)) };
  const options = new URLSearchParams(given(["until", "around_ms", ...FILTER]));
  const { archive, version, commits, next, note: why } = await firstMatches(page, options);
  if (!archive)
    return [warning("This database has no archive, so no mistake can be undone. See `quire archive on --help`.")];

  /** @type {HTMLElement[]} */
  const parts = [];
  if (archive.trouble) parts.push(failure(archive.trouble));
  if ((archive.version ?? 0) < version)
    parts.push(warning(`The archive does not have the newest version, ${version}, yet.`));
  if (why)
    return [
      ...parts,
      warning(`The commits cannot be listed: ${why}. Try "${NOTABLE}", or \`quire history ${database}\`.`),
    ];

  const rows = commits.map((it) => [commitLink(database, it.version), changesOf(it), span(time(it.time_ms), "moment")]);
  const names = (await readSchema(page)).tables.filter((it) => it.type === "table").map((it) => it.name);
  const none = only
    ? `No commit ${next === null ? "up to here" : `after version ${next}`} has changed ${only}${params.has("rows") ? " in that way" : ""}.`
    : "The archive has no commit up to here.";
  parts.push(jumps(here, names), rows.length > 0 ? table(["Commit", "Changes", "Time"], rows) : note(none));
  if (next === null)
    return [...parts, note("Open a commit to see its rows, and to undo it. The archive has no older commits.")];
  const oldest = commits.at(-1)?.version ?? 0;
  if (!only && next < oldest - 1) parts.push(warning(`The archive lacks the commits ${next + 1} to ${oldest - 1}.`));
  const older = link("Older", { ...here, until: String(next) }, { id: "older", className: "button" });
  return [...parts, bar(older, span("Open a commit to see its rows, and to undo it.", "faint"))];
}

/** @param {Span} it */
function spanRow(it) {
  const end = span(it.end.replace("_", " "), ["gap", "missing_file"].includes(it.end) ? "bad" : "");
  return [String(it.first_version), time(it.first_ms), String(it.last_version), time(it.last_ms), end, it.line];
}

/** @param {Page} page */
async function notable({ database, signal }) {
  /** @type {{ spans: Span[], commits: Notable[], faults: string[], notes?: string[] }} */
  const { spans, commits, faults, notes = [] } = await json(`${pathOf(database)}/archive?details`, { signal });
  const rows = commits.reverse().map((it) => {
    // In another timeline, the same number is another commit.
    const isLive = spans.some(({ line, end }) => line === it.line && end === "open");
    const version = isLive ? commitLink(database, it.version) : `Version ${it.version} of line ${it.line}`;
    const sql = it.sql ? code(it.sql) : it.changes_schema ? "a change of the schema" : "";
    return [version, sql, it.tables?.join(", ") ?? "", figure(it.pages), span(time(it.time_ms), "moment")];
  });
  return [
    ...faults.map(failure),
    table(["Commit", "SQL", "Tables", "Pages", "Time"], rows),
    ...notes.map((it) => note(it)),
    heading("What can be restored"),
    table(["From version", "At", "To version", "At", "End", "Line"], spans.map(spanRow), "single"),
    ...restoreAdvice(database, "VERSION"),
  ];
}

/** @param {Page} page */
export async function history(page) {
  const { main, database, caller, params } = page;
  if (caller.roles[database] !== "admin") return main.append(note(`The history needs the role admin on ${database}.`));

  const show = params.has("commit") ? commit : params.has("notable") ? notable : recent;
  const tabs = [
    menuLink(RECENT, { page: "History", database, recent: "" }, show === recent),
    menuLink(NOTABLE, { page: "History", database, notable: "" }, show === notable),
  ];
  const content = element("section", { className: "stack" });
  main.append(element("nav", { className: "tabs", ariaLabel: "History" }, ...tabs), content);
  await fill(content, () => show(page));
}
