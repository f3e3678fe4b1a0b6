// The page Events: the logs of a database, their newest events, and the lag of their consumers.

/** @import { Page, Reviver } from "./api.mjs" */

import { call, digitsOf, json, pathOf } from "./api.mjs";
import { bar, button, element, heading, link, note, reload, span, table } from "./dom.mjs";
import { rawJson } from "./sql.mjs";
import { figure, shown, time } from "./values.mjs";

const PAGE_EVENTS = 50;

/** @typedef {{ name: string, part: string, log: string | null, position: string, lag: number | null, status: string }} Checkpoint */

/**
 * @typedef {object} Event
 * @property {string} position
 * @property {string} time
 * @property {string} type
 * @property {{ type: string, id: string } | null} source
 * @property {string[]} tags
 * @property {unknown} [data]
 * @property {string} [data_base64]
 */

/** @type {Record<string, string>} */
const TROUBLES = {
  unknown_log: "unknown: it names no log of this database",
  lost: "a restore has removed its event",
  dropped: "its log was dropped",
};

/** @type {Reviver} */
const keepDigits = (_, value, context) => (typeof value === "number" ? rawJson(digitsOf(context)) : value);

/** @param {Checkpoint} checkpoint */
function lagOf({ lag, status }) {
  if (lag !== null) return figure(lag);
  return span(TROUBLES[status] ?? status, status === "unknown_log" ? "faint" : "bad");
}

/** @param {Page} page */
async function overview({ main, database, params, signal }) {
  const options = new URLSearchParams([...params].filter(([name]) => name.startsWith("after")));
  /** @type {[{ logs: { kind: string, name: string, head: number }[] }, { checkpoints: Checkpoint[], next: object | null }]} */
  const [{ logs }, { checkpoints, next }] = await Promise.all([
    json(`${pathOf(database)}/logs`, { signal }),
    json(`${pathOf(database)}/checkpoints?${options}`, { signal }),
  ]);

  const logRows = logs.map(({ kind, name, head }) => [
    link(name, { page: "Events", database, log: name, kind }),
    kind,
    figure(head),
  ]);
  const consumers = checkpoints.map((it) => [it.name, it.part, it.log ?? "", lagOf(it), it.position]);
  main.append(
    bar(heading("Logs"), button("Refresh", reload, { id: "refresh" })),
    logs.length > 0
      ? table(["Log", "Kind", "Last position"], logRows)
      : note(`The database ${database} has no event logs.`),
    heading("Consumers"),
    consumers.length > 0
      ? table(["Checkpoint", "Part", "Log", "Lag, events", "Position"], consumers)
      : note("None has a checkpoint here."),
  );
  if (next) main.append(bar(link("Next", { page: "Events", database, ...next }, { className: "button" })));
}

/**
 * @param {Page} page
 * @param {string} log
 */
async function newest({ main, database, params, signal }, log) {
  const kind = params.get("kind") ?? "log";
  const options = new URLSearchParams({
    kind,
    order: "desc",
    before: params.get("before") ?? "now",
    limit: String(PAGE_EVENTS),
  });
  const response = await call(`${pathOf(database)}/logs/${encodeURIComponent(log)}?${options}`, { signal });
  /** @type {{ events: Event[], next: string | null }} */
  const { events, next } = JSON.parse(await response.text(), keepDigits);

  const rows = events.map((it) => [
    it.position,
    span(time(it.time), "moment"),
    it.type,
    it.source ? `${it.source.type} ${it.source.id}` : "",
    it.tags.join(", "),
    shown(it.data_base64 === undefined ? JSON.stringify(it.data ?? null) : { base64: it.data_base64 }),
  ]);
  main.append(
    bar(element("h1", {}, log), span("newest first", "faint"), button("Refresh", reload, { id: "refresh" })),
    rows.length > 0 ? table(["Position", "Time", "Type", "Source", "Tags", "Data"], rows, "rows") : note("No events."),
  );
  if (next)
    main.append(
      bar(link("Older", { page: "Events", database, log, kind, before: next }, { id: "older", className: "button" })),
    );
}

/** @param {Page} page */
export function events(page) {
  const log = page.params.get("log");
  return log === null ? overview(page) : newest(page, log);
}
