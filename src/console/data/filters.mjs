// The filters and the search of the page Data. They live in the URL, as data and never as SQL.

/** @import { Column, Table } from "../schema.mjs" */
/** @import { Value } from "../values.mjs" */

import { bar, button, element, form, go, link, select } from "../dom.mjs";
import { OPERATOR_NAMES, condition, takesDay, takesValue, wordConditions } from "./matching.mjs";
import { literal, quoted, sql } from "../sql.mjs";
import { isShortened } from "../values.mjs";

/** @typedef {[column: string, operator: string, value: Value]} Filter */
/** @typedef {{ table: Table, params: URLSearchParams }} RowSelection The rows of a table that a URL selects. */

/** The operator in links' filters. It has an SQL value, whereas others have the user's text. */
const EXACT = "is";

/** @type {(name: string, value: Value) => string} */
export const exactFilter = (name, value) => JSON.stringify([name, EXACT, value]);

/** @type {(params: URLSearchParams) => Filter[]} */
const filtersOf = (params) => params.getAll("where").map((text) => JSON.parse(text));

/**
 * @param {Table} table
 * @param {string} name
 * @returns {Column}
 */
export function columnOf(table, name) {
  const column = table.columns.find((it) => it.name === name);
  if (!column) throw new Error(`There is no column ${name} in ${table.name}.`);
  return column;
}

/**
 * Returns the conditions of the URL, for a table with the alias `t`.
 * @param {RowSelection} selection
 */
export function conditionsOf({ params, table }) {
  const conditions = filtersOf(params).map(([name, operator, value]) => {
    const column = columnOf(table, name);
    return operator === EXACT ? sql`t.${quoted(name)} IS ${value}` : condition(column, operator, String(value));
  });
  return [...conditions, ...wordConditions(table, params.get("search") ?? "")];
}

/**
 * Returns the URL parameters of the rows at the other end of a foreign key, or null if the values name none.
 * @param {string} database
 * @param {Table} table
 * @param {string[]} columns
 * @param {Value[]} values
 */
export function paramsOfRows(database, table, columns, values) {
  if (values.some((value) => value === null || isShortened(value))) return null;
  const params = new URLSearchParams({ page: "Data", database, table: table.name });
  for (const [at, name] of columns.entries()) params.append("where", exactFilter(name, values[at]));
  return params;
}

/** @param {URLSearchParams} params */
export function firstPage(params) {
  const first = new URLSearchParams(params);
  for (const name of ["from", "after", "before"]) first.delete(name);
  return first;
}

/**
 * @param {URLSearchParams} params
 * @param {string} filter
 * @param {() => void} edit
 */
function chip(params, filter, edit) {
  /** @type {Filter} */
  const [name, operator, value] = JSON.parse(filter);
  const operand = operator === EXACT ? literal(value) : value;
  const text = takesValue(operator) ? `${name} ${operator} ${operand}` : `${name} ${operator}`;
  const without = firstPage(params);
  without.delete("where", filter);
  return element(
    "span",
    { className: "chip" },
    button(text, edit, { className: "quiet", title: "Change this filter" }),
    link("×", without, { ariaLabel: `Remove the filter ${text}` }),
  );
}

/**
 * Returns a filter as a user would type it.
 * @param {Filter} filter
 * @returns {[column: string, operator: string, text: string]}
 */
function asTyped([name, operator, value]) {
  if (operator !== EXACT) return [name, operator, String(value)];
  return value === null ? [name, "is NULL", ""] : [name, "=", typeof value === "string" ? value : literal(value)];
}

/**
 * Makes the form that adds a filter, and a function that lets it change one instead.
 * @param {RowSelection} selection
 */
function filterForm({ params, table }) {
  const names = table.columns.map((it) => it.name);
  const [column, operator] = [select("Column", names), select("Operator", OPERATOR_NAMES)];
  const value = element("input", { id: "filter", placeholder: "Value", ariaLabel: "Value", size: 12 });
  const submit = element("button", {}, "Filter");
  const fitValue = () => {
    value.disabled = !takesValue(operator.value);
    value.type = takesDay(operator.value) ? "date" : "text";
  };
  operator.onchange = fitValue;

  let replaced = "";
  const apply = () => {
    const next = firstPage(params);
    next.delete("where", replaced);
    next.append("where", JSON.stringify([column.value, operator.value, value.value]));
    go(next);
  };
  /** @param {string} filter */
  const edit = (filter) => {
    const [name, sign, text] = asTyped(JSON.parse(filter));
    [column.value, operator.value, replaced] = [name, sign, filter];
    fitValue();
    value.value = text;
    submit.textContent = "Change";
    (value.disabled ? operator : value).focus();
  };

  const made = form(apply, column, operator, value, submit);
  made.classList.add("filter");
  return { made, edit };
}

/** @param {RowSelection} selection */
export function filterBar(selection) {
  const { params } = selection;
  const search = element("input", { id: "search", type: "search", placeholder: "Search", ariaLabel: "Search" });
  search.value = params.get("search") ?? "";
  const applySearch = () => {
    const next = firstPage(params);
    next.set("search", search.value);
    go(next);
  };
  const { made, edit } = filterForm(selection);
  return bar(form(applySearch, search), made, ...params.getAll("where").map((it) => chip(params, it, () => edit(it))));
}
