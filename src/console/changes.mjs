// The changed rows of a database, as they are committed. An EventSource could not send a token.

/** @import { Value } from "./values.mjs" */

import { Problem, call, count, keepAllDigits, pathOf, pause, texts } from "./api.mjs";
import { action, bar, element, failure, link, note, reload, span, table, tableRow } from "./dom.mjs";
import { sql } from "./sql.mjs";
import { difference, isSame } from "./values.mjs";

const ROWS_MAX = 200;

const IS_RECORDED = sql`SELECT count(*) FROM sqlite_schema WHERE name = '_quire_changes_kept'`;

/** @typedef {Record<string, any> | null | undefined} Columns */

/**
 * `keepAllDigits` has also wrapped the size of an omitted value. This makes it a number again.
 * @type {(value: any) => Value | undefined}
 */
const toValue = (value) => (value?.omitted ? { omitted: Number(value.omitted.number) } : value);

/**
 * Lists the columns of a row, with those that have changed first.
 * @param {Columns} before
 * @param {Columns} after
 */
function columns(before, after) {
  const names = Object.keys(before ?? after ?? {});
  const changed = before && after ? names.filter((name) => !isSame(before[name], after[name])) : [];
  const pairs = [...new Set([...changed, ...names])].map((name) =>
    element("span", {}, span(`${name} `, "faint"), difference(toValue(before?.[name]), toValue(after?.[name]))),
  );
  return bar(...pairs);
}

/**
 * @param {string} database
 * @param {string} data
 */
function row(database, data) {
  const { kind, table = "", key, before, after } = JSON.parse(data, keepAllDigits);
  const values =
    kind === "schema" ? link("The history has its SQL.", { page: "History", database }) : columns(before, after);
  return tableRow([new Date().toLocaleTimeString(), kind, table, columns(key, null), values]);
}

/** @param {import("./api.mjs").Page} page */
async function follow({ main, database, signal }) {
  const status = element("div");
  const shown = table(["Seen", "Kind", "Table", "Key", "Row"], [], "rows");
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
          if (data && data !== "{}") rows.prepend(row(database, data));
        }
        while (rows.childElementCount > ROWS_MAX) rows.lastElementChild?.remove();
      }
    } catch (error) {
      if (error instanceof Problem && error.status !== 503) throw error;
      status.replaceChildren(failure(error));
    }
  }
}

/** @param {import("./api.mjs").Page} page */
export async function changes(page) {
  const { main, database, caller } = page;
  if ((await count(page, IS_RECORDED)) > 0) return follow(page);
  const output = element("div");
  const turnOn = action("Record changes", output, async () => {
    await call(`${pathOf(database)}/changes`, { method: "PUT" });
    reload();
  });
  const how =
    caller.roles[database] === "admin" ? bar(turnOn) : note(`An admin can run \`quire changes on ${database}\`.`);
  main.append(note(`The database ${database} records no changes.`), how, output);
}
