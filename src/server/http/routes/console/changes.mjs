// The changed rows of a database, as they are committed. An EventSource could not send a token.

import { call, pathOf, pause, query, texts } from "./api.mjs";
import { action, element, failure, note, shorten, table, tableRow } from "./dom.mjs";

const ROWS_MAX = 200;

const IS_RECORDED = "SELECT 1 FROM sqlite_schema WHERE name = '_quire_changes_kept'";

/**
 * Keeps the digits of a number, where the browser can.
 * @type {(key: string, value: unknown, context?: { source: string }) => unknown}
 */
const exact = (_, value, context) =>
  typeof value === "number" && context ? Reflect.get(JSON, "rawJSON")(context.source) : value;

/** @param {string} data */
function row(data) {
  const { kind, table = "", key, before, after } = JSON.parse(data, exact);
  const values = [key, before, after].map((it) => (it ? shorten(JSON.stringify(it)) : ""));
  return tableRow([new Date().toLocaleTimeString(), kind, table, ...values]);
}

/** @param {import("./api.mjs").Page} page */
async function follow({ main, database, signal }) {
  const status = element("div");
  const shown = table(["Seen", "Kind", "Table", "Key", "Before", "After"], [], "rows");
  const rows = shown.getElementsByTagName("tbody")[0];
  main.replaceChildren(status, shown);
  for (let position = "now"; !signal.aborted; await pause(1000)) {
    try {
      let unread = "";
      for await (const piece of texts(await call(`${pathOf(database)}/changes?after=${position}`, { signal }))) {
        const events = (unread + piece).split("\n\n");
        unread = events.pop() ?? "";
        status.replaceChildren(note(`Following ${database}. The newest ${ROWS_MAX} changes are shown.`));
        for (const event of events.slice(-ROWS_MAX)) {
          const [, id, data] = event.match(/(?:^|\n)id: (\S+)\ndata: ([^\n]*)/) ?? [];
          position = id ?? position;
          if (data && data !== "{}") rows.prepend(row(data));
        }
        while (rows.childElementCount > ROWS_MAX) rows.lastElementChild?.remove();
      }
    } catch (error) {
      const cause = error instanceof Error ? error.cause : undefined;
      if (cause !== undefined && cause !== 503) throw error;
      status.replaceChildren(failure(error));
    }
  }
}

/** @param {import("./api.mjs").Page} page */
export async function changes(page) {
  const { main, database, caller } = page;
  if ((await query(page, IS_RECORDED)).rows.length > 0) return follow(page);
  const output = element("div");
  const turnOn = action("Record changes", output, async () => {
    await call(`${pathOf(database)}/changes`, { method: "PUT" });
    dispatchEvent(new HashChangeEvent("hashchange"));
    return [];
  });
  const how = caller.roles[database] === "admin" ? turnOn : note(`An admin can run \`quire changes on ${database}\`.`);
  main.append(note(`The database ${database} records no changes.`), how, output);
}
