// The tables and views of a database, with their schema and their rows.

import { query, quoted } from "./api.mjs";
import { element, failure, link, note, resultTable } from "./dom.mjs";

const PAGE_ROWS = 50;

const TABLES = String.raw`SELECT name FROM pragma_table_list WHERE schema = 'main' AND type <> 'shadow'
  AND name NOT LIKE 'sqlite\_%' ESCAPE '\' AND name NOT LIKE '\_quire\_%' ESCAPE '\' ORDER BY name`;

const SCHEMA = "SELECT sql || ';' FROM sqlite_schema WHERE tbl_name = ? AND sql NOT NULL ORDER BY rowid";

/** @param {import("./api.mjs").Page} page */
export async function data(page) {
  const { main, database, place } = page;
  const names = (await query(page, TABLES)).rows.map(([name]) => String(name));
  const table = place.get("table") ?? names.at(0);
  if (table === undefined) return main.append(note(`The database ${database} has no tables.`));
  const links = names.map((name) => link(name, { page: "Data", database, table: name }, name === table));
  const section = element("section", {}, element("h2", {}, table));
  main.append(element("div", { className: "split" }, element("nav", {}, element("h2", {}, "Tables"), ...links), section));
  if (!names.includes(table)) return section.append(failure(`There is no table ${table} in ${database}.`));

  const schema = element("pre", {}, (await query(page, SCHEMA, [table])).rows.join("\n"));
  section.append(schema);
  const from = Math.max(0, parseInt(place.get("from") ?? "") || 0);
  const result = await query(page, `SELECT * FROM ${quoted(table)} LIMIT ? OFFSET ?`, [PAGE_ROWS + 1, from]);
  const hasMore = result.rows.splice(PAGE_ROWS).length > 0 || !result.changes;
  const end = from + result.rows.length;
  /** @type {(text: string, start: number) => HTMLElement} */
  const turn = (text, start) => link(text, { page: "Data", database, table, from: String(start) });
  const pages = element("div", { className: "row" }, end > from ? `Rows ${from + 1} to ${end}` : "No rows");
  if (from > 0) pages.append(turn("Previous", Math.max(0, from - PAGE_ROWS)));
  if (hasMore) pages.append(turn("Next", Math.max(end, from + 1)));
  section.append(pages, resultTable(result));
}
