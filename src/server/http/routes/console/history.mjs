// What the archive of a database can restore, and the commits that an operator may look for.

import { json, pathOf } from "./api.mjs";
import { element, note, span, table } from "./dom.mjs";

/** @typedef {{ first_version: number, first_ms: number, last_version: number, last_ms: number, end: string, line: string }} Span */
/** @typedef {{ version: number, time_ms: number, pages: number, changes_schema: boolean, sql?: string | null, tables?: string[] | null }} Commit */
/** @typedef {{ database: string, is_dropped: boolean, lag_seconds: number, error: string | null, concern?: string | null }} Status */

/** @param {number} ms */
const time = (ms) => new Date(ms).toISOString();

/** @param {Span} it */
function spanRow(it) {
  const end = span(it.end.replace("_", " "), ["gap", "missing_file"].includes(it.end) ? "bad" : "");
  return [String(it.first_version), time(it.first_ms), String(it.last_version), time(it.last_ms), end, it.line];
}

/** @param {Commit} it */
function commitRow(it) {
  const changes = it.changes_schema ? "schema" : "rows";
  return [time(it.time_ms), String(it.version), String(it.pages), changes, it.tables?.join(", ") ?? "", it.sql ?? ""];
}

/** @param {import("./api.mjs").Page} page */
export async function history({ main, database, caller, signal }) {
  if (!caller.is_admin) return main.append(note("The history needs the role admin on all databases."));
  /** @type {Status[]} */
  const all = (await json(`/archives?database=${encodeURIComponent(database)}`, { signal })).archives;
  const status = all.filter((it) => it.database === database).pop();
  if (!status) return main.append(note("This database has no archive: see `quire archive on --help`.", "bad"));
  const trouble = status.error ?? status.concern;
  main.append(trouble ? note(trouble, "bad") : note(`The archive is ${status.lag_seconds.toFixed(1)} s behind.`));
  /** @type {{ spans: Span[], commits: Commit[], faults: string[], notes?: string[] }} */
  const { spans, commits, faults, notes = [] } = await json(`${pathOf(database)}/archive?details`, { signal });
  main.append(
    ...faults.map((it) => note(it, "bad")),
    element("h2", {}, "What can be restored"),
    table(["From version", "At", "To version", "At", "End", "Line"], spans.map(spanRow)),
    element("h2", {}, "Changes of the schema, and the largest commits"),
    table(["Time", "Version", "Pages", "Changes", "Tables", "SQL"], commits.reverse().map(commitRow)),
    ...notes.map((it) => note(it)),
    note(`To undo a commit, restore the version before it: quire restore ${database} --as-of VERSION --into NAME`),
  );
}
