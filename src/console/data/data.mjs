// The page Data: the rows of a table or a view.

/** @import { Page } from "../api.mjs" */
/** @import { Row } from "./paging.mjs" */
/** @import { Column, Schema, Table } from "../schema.mjs" */

import { findRow } from "./address.mjs";
import {
  bar,
  button,
  dialog,
  element,
  failure,
  fill,
  link,
  menuLink,
  note,
  span,
  table as grid,
  tableList,
} from "../dom.mjs";
import { openInEditor } from "../editor/editor.mjs";
import { exportButtons, readWhole } from "../export.mjs";
import { addRowCounts, facets, total } from "./facets.mjs";
import { filterBar, firstPage, paramsOfRows } from "./filters.mjs";
import { readPage, valuesOf, wholeQuery } from "./paging.mjs";
import { addRow, mayEdit, openRow } from "./row.mjs";
import { labelOf, readColumns, readSchema } from "../schema.mjs";
import { shown } from "../values.mjs";

/** @typedef {Page & { schema: Schema, table: Table }} TablePage The page, with the table that it shows. */

/**
 * @param {TablePage} page
 * @param {Row} row Its extras are the labels of the table's foreign keys.
 * @param {Column} column
 */
function cell({ database, table }, row, { name }) {
  const keys = table.foreignKeys;
  const value = shown(row.values.get(name) ?? null);
  const key = keys.find((it) => it.from.includes(name));
  const parent = key && paramsOfRows(database, key.parent, key.to, valuesOf(row, key.from));
  if (!parent) return value;
  const label = row.extras[keys.indexOf(key)];
  const text = typeof label === "string" ? [" ", span(label, "faint")] : [];
  return link(element("span", {}, value, ...text), parent, { title: key.parent.name });
}

/**
 * @param {URLSearchParams} params
 * @param {Column} column
 */
function header(params, { name, type, keyPlace }) {
  const direction = params.has("descending") ? "descending" : "ascending";
  const className = params.get("sort") === name ? direction : "";
  const sorted = firstPage(params);
  sorted.set("sort", name);
  sorted.delete("descending");
  if (className === "ascending") sorted.set("descending", "");
  const details = [keyPlace > 0 ? "key" : "", type.toLowerCase()].filter(Boolean).join(" · ");
  return element("span", {}, link(name, sorted, { id: `sort-${name}`, className }), element("small", {}, details));
}

/**
 * @param {TablePage} page
 * @param {HTMLElement} output
 */
function tools(page, output) {
  const { table } = page;
  const query = wholeQuery(page);
  const buttons = [
    button("Schema", () => dialog(page.main, table.name, element("pre", {}, table.definition))),
    button("Open in SQL", () => openInEditor(page.database, String(query))),
    ...exportButtons(table.name, output, () => readWhole(page, query)),
  ];
  if (mayEdit(page)) buttons.push(button("Add row", () => addRow(page), { id: "add", className: "primary" }));
  return element("div", { className: "bar end" }, ...buttons);
}

/**
 * Lets the arrow keys move between the buttons that open rows.
 * @param {KeyboardEvent} event
 */
function moveBetweenRows(event) {
  const row = event.target instanceof Element ? event.target.closest("tr") : null;
  const next = { ArrowUp: row?.previousElementSibling, ArrowDown: row?.nextElementSibling }[event.key];
  if (!next) return;
  event.preventDefault();
  next.querySelector("button")?.focus();
}

/** @type {(text: string, params: URLSearchParams | null) => HTMLElement} */
const turn = (text, params) =>
  params ? link(text, params, { id: text, className: "button" }) : span(text, "button off");

/** @param {TablePage} page */
async function browse(page) {
  const { params, table } = page;
  await readColumns(page, table);
  const { rows, from, previous, next } = await readPage(page, table.foreignKeys.map(labelOf));

  const lines = rows.map((row, at) => [
    button("Open", () => openRow(page, row), { id: `row-${at}`, className: "quiet" }),
    ...table.columns.map((column) => cell(page, row, column)),
  ]);
  const shownRows = grid(["", ...table.columns.map((it) => header(params, it))], lines, "rows single");
  shownRows.id = `rows-${table.name}`;
  shownRows.onkeydown = moveBetweenRows;
  shownRows.ondblclick = ({ target }) => {
    if (target instanceof Element && !target.closest("a, button"))
      target.closest("tr")?.querySelector("button")?.click();
  };

  const { controls, lists } = facets(page, rows);
  const filters = filterBar(page);
  filters.append(controls);

  const output = element("div");
  const range =
    rows.length > 0 ? `Rows ${(from + 1).toLocaleString()} to ${(from + rows.length).toLocaleString()}` : "No rows";
  return [
    bar(element("h1", {}, table.name), total(page), tools(page, output)),
    filters,
    ...lists,
    output,
    shownRows,
    bar(
      turn("First", previous && firstPage(params)),
      turn("Previous", previous),
      turn("Next", next),
      span(range, "faint"),
    ),
  ];
}

/**
 * @param {TablePage} page
 * @param {string} address
 */
async function openLinkedRow(page, address) {
  const row = await findRow(page, address);
  // The user may have left the page meanwhile.
  if (page.main.isConnected) openRow(page, row);
}

/** @param {Page} page */
export async function data(page) {
  const { main, database, params } = page;
  const schema = await readSchema(page);
  const wanted = params.get("table") ?? schema.tables.at(0)?.name;
  if (wanted === undefined) return main.append(note(`The database ${database} has no tables.`));
  if (!params.has("table")) {
    // After a reload, another table may be the first one.
    params.set("table", wanted);
    window.history.replaceState(null, "", `#${params}`);
  }

  // The links of the list must not open the row again.
  const address = params.get("row");
  params.delete("row");

  const links = schema.tables.map((table) => ({
    table,
    name: table.name,
    item: menuLink(table.name, { page: "Data", database, table: table.name }, table.name === wanted),
  }));
  const section = element("section", { className: "browser" });
  main.className = "split";
  main.append(tableList(links), section);
  const table = schema.tables.find((it) => it.name === wanted);
  if (!table) return section.append(failure(`There is no table ${wanted} in ${database}.`));
  const tablePage = { ...page, schema, table };
  // The user must be able to remove a filter that fails.
  await fill(section, () => browse(tablePage).catch((error) => [filterBar(tablePage), failure(error)]));
  addRowCounts(page, links);
  if (address !== null) openLinkedRow(tablePage, address).catch((error) => section.prepend(failure(error)));
}
