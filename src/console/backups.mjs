// Downloads a backup, restores one under a new name, and shows the schedules.

import { call, json, pathOf } from "./api.mjs";
import { action, bar, download, element, heading, note, span, table, warning } from "./dom.mjs";
import { duration, figure, notShown } from "./values.mjs";

/** A cluster with a database per tenant has thousands. Those with trouble come first. */
const ARCHIVES_SHOWN = 100;

/**
 * @typedef {object} Schedule
 * @property {string} database
 * @property {string} destination
 * @property {number} every_seconds
 * @property {number} keep
 * @property {number | null} succeeded_at
 * @property {string | null} error
 */

/**
 * @typedef {object} Archive
 * @property {string} database
 * @property {string} destination
 * @property {number} keep_seconds
 * @property {number | null} version
 * @property {number} lag_seconds
 * @property {boolean} is_dropped
 * @property {string | null} error
 * @property {string | null} concern
 */

/**
 * @param {string} path
 * @param {string} name
 */
async function save(path, name) {
  const response = await call(path);
  download(name, await response.blob());
  return [note(`${name} has version ${response.headers.get("Quire-Version")}.`, "good")];
}

/** @param {string} database */
function downloads(database) {
  const [output, path] = [element("div"), pathOf(database)];
  const backup = action("Download a backup", output, () => save(`${path}/backup`, `${database}.db.zst`));
  const file = action("Download an SQLite file", output, () => save(`${path}/file`, `${database}.db`));
  return [bar(backup, file), output];
}

function restoring() {
  const [output, file, name] = [element("div"), element("input", { type: "file" }), element("input")];
  const start = action("Restore", output, async () => {
    const body = file.files?.[0];
    if (!body || !name.value) throw new Error("Choose a file and a name.");
    const route = (await body.slice(0, 6).text()) === "SQLite" ? "file" : "backup";
    const { warning: flaw } = await json(`${pathOf(name.value)}/${route}`, { method: "PUT", body });
    return [note(`The database ${name.value} is restored. ${flaw ?? ""}`, flaw ? "bad" : "good")];
  });
  const fields = [element("label", {}, "File ", file), element("label", {}, "New database ", name)];
  return [heading("Restore"), bar(...fields, start), output];
}

/** @param {Schedule[]} all */
function schedules(all) {
  const rows = all.map((it) => [
    it.database,
    it.destination,
    it.every_seconds.toLocaleString(),
    String(it.keep),
    it.succeeded_at ? new Date(it.succeeded_at * 1000).toLocaleString() : "never",
    span(it.error ?? "", "bad"),
  ]);
  if (rows.length === 0) return note("None. See `quire backup schedule --help`.");
  return table(["Database", "Destination", "Every, s", "Keeps", "Last success", "Error"], rows);
}

/** @param {Archive[]} all */
function archives(all) {
  if (all.length === 0) return [note("None. See `quire archive on --help`.")];
  const troubleOf = (/** @type {Archive} */ it) => it.error ?? it.concern ?? "";
  const rows = [...all.filter(troubleOf), ...all.filter((it) => !troubleOf(it))]
    .slice(0, ARCHIVES_SHOWN)
    .map((it) => [
      it.database,
      it.destination,
      figure(it.version ?? ""),
      duration(it.lag_seconds),
      figure(it.keep_seconds / 86_400),
      span(troubleOf(it), "bad"),
    ]);
  const rest = notShown(all.length - rows.length, "archive");
  return [table(["Database", "Destination", "Has version", "Lag", "Keeps, days", "Trouble"], rows), ...rest];
}

/** @param {import("./api.mjs").Page} page */
export async function backups({ main, database, caller, signal }) {
  if (database) {
    const parts = caller.roles[database] === "admin" ? downloads(database) : [note("A copy needs the role admin.")];
    main.append(heading(`Copy ${database}`), ...parts);
  }
  if (!caller.is_admin) return main.append(note("Restores and schedules need the role admin on all databases."));
  main.append(...restoring());

  /** @type {[{ archives: Archive[] }, { schedules: Schedule[] }]} */
  const [archived, scheduled] = await Promise.all([json("/archives", { signal }), json("/schedules", { signal })]);
  const running = archived.archives.filter((it) => !it.is_dropped);
  if (running.length + scheduled.schedules.length === 0)
    main.append(warning("No database has an archive or a schedule of backups."));
  main.append(heading("Archives"), ...archives(running), heading("Schedules"), schedules(scheduled.schedules));
}
