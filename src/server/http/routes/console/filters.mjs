// The filters and the search of the page Data. They live in the URL, as data and never as SQL.

/** @import { Page } from "./api.mjs" */
/** @import { Column, Table } from "./schema.mjs" */
/** @import { Sql } from "./sql.mjs" */
/** @import { Value } from "./values.mjs" */

import { bar, element, form, go, link, select } from "./dom.mjs";
import { holdsText } from "./schema.mjs";
import { joined, literal, quoted, sql } from "./sql.mjs";
import { isShortened, readNumber } from "./values.mjs";

/** @typedef {[column: string, operator: string, value: Value]} Filter */

/** The operator of a link. Its value has a type, whereas the others have what the user has typed. */
const EXACT = "is";

/** What a user may mean as a number, such as 1,5 or $3. */
const ODD_NUMBER = /^\s*[-+\p{Sc}]*\d[\d.,\s\p{Sc}%]*$/u;

/** @type {(column: Sql, text: string) => Sql} */
const contains = (column, text) => sql`instr(lower(${column}), lower(${text})) > 0`;

/**
 * `value` is the typed text, or the number that it spells. Most columns may hold either.
 * @typedef {(column: Sql, value: Value, text: string) => Sql} Operator
 */

// In SQLite, each text is above each number, so '2021-05-01' >= 2025. The next two compare a text with the typed
// text instead. `+` keeps the column's type from making that a number, and the terms without it can use an index.

/** @type {(sign: Sql) => Operator} */
const below = (sign) => (column, value, text) =>
  value === text
    ? sql`(${column} >= '' AND ${column} ${sign} ${text})`
    : sql`(${column} ${sign} ${value} OR ${column} >= '' AND +${column} ${sign} ${text})`;

/** @type {(sign: Sql) => Operator} */
const above = (sign) => (column, value, text) =>
  value === text
    ? sql`${column} ${sign} ${text}`
    : sql`(${column} ${sign} ${value} AND (+${column} < '' OR +${column} ${sign} ${text}))`;

/** @type {Record<string, Operator>} */
const OPERATORS = {
  "=": (column, value, text) => (value === text ? sql`${column} = ${text}` : sql`${column} IN (${value}, ${text})`),
  "≠": (column, value, text) => sql`(${OPERATORS["="](column, value, text)}) IS NOT 1`,
  contains: (column, _, text) => contains(column, text),
  "starts with": (column, _, text) => sql`instr(lower(${column}), lower(${text})) = 1`,
  "<": below(sql`<`),
  "≤": below(sql`<=`),
  ">": above(sql`>`),
  "≥": above(sql`>=`),
  "is NULL": (column) => sql`${column} IS NULL`,
  "is not NULL": (column) => sql`${column} IS NOT NULL`,
};

/** @param {string} operator */
const takesValue = (operator) => !operator.endsWith("NULL");

/** @type {(place: URLSearchParams) => Filter[]} */
const filtersOf = (place) => place.getAll("where").map((text) => JSON.parse(text));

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
 * @param {URLSearchParams} place
 * @param {Table} table
 */
export function conditionsOf(place, table) {
  const conditions = filtersOf(place).map(([name, operator, value]) => {
    const column = columnOf(table, name);
    if (operator === EXACT) return sql`t.${quoted(name)} IS ${value}`;
    if (!Object.hasOwn(OPERATORS, operator)) throw new Error(`There is no filter ${operator}.`);
    const text = String(value);
    const number = holdsText(column) ? null : readNumber(text);
    if (!holdsText(column) && "<≤>≥".includes(operator) && number === null && ODD_NUMBER.test(text))
      throw new Error(`${text} is no number here. Write it like 1234.5, with at most 64 bits.`);
    return OPERATORS[operator](sql`t.${quoted(name)}`, number ?? text, text);
  });

  const search = place.get("search");
  if (search) {
    const columns = table.columns.map((it) => contains(sql`t.${quoted(it.name)}`, search));
    conditions.push(sql`(${joined(columns, " OR ")})`);
  }
  return conditions;
}

/**
 * Returns the place of the rows at the other end of a foreign key, or null if the values name none.
 * @param {string} database
 * @param {Table} table
 * @param {string[]} columns
 * @param {Value[]} values
 */
export function placeOfRows(database, table, columns, values) {
  if (values.some((value) => value === null || isShortened(value))) return null;
  const place = new URLSearchParams({ page: "Data", database, table: table.name });
  for (const [at, name] of columns.entries()) place.append("where", JSON.stringify([name, EXACT, values[at]]));
  return place;
}

/** @param {URLSearchParams} place */
export function firstPage(place) {
  const first = new URLSearchParams(place);
  for (const name of ["from", "after", "before"]) first.delete(name);
  return first;
}

/**
 * @param {URLSearchParams} place
 * @param {string} filter
 */
function chip(place, filter) {
  /** @type {Filter} */
  const [name, operator, value] = JSON.parse(filter);
  const operand = operator === EXACT ? literal(value) : value;
  const text = takesValue(operator) ? `${name} ${operator} ${operand}` : `${name} ${operator}`;
  const without = firstPage(place);
  without.delete("where", filter);
  return element("span", { className: "chip" }, text, link("×", without, { ariaLabel: `Remove the filter ${text}` }));
}

/**
 * @param {Page} page
 * @param {Table} table
 */
export function filterBar({ place }, table) {
  const search = element("input", { id: "search", type: "search", placeholder: "Search", ariaLabel: "Search" });
  search.value = place.get("search") ?? "";
  const applySearch = () => {
    const next = firstPage(place);
    next.set("search", search.value);
    go(next);
  };

  const column = select(
    "Column",
    table.columns.map((it) => it.name),
  );
  const operator = select("Operator", Object.keys(OPERATORS));
  const value = element("input", { id: "filter", placeholder: "Value", ariaLabel: "Value", size: 12 });
  operator.onchange = () => (value.disabled = !takesValue(operator.value));
  const addFilter = () => {
    const next = firstPage(place);
    next.append("where", JSON.stringify([column.value, operator.value, value.value]));
    go(next);
  };

  const adding = form(addFilter, column, operator, value, element("button", {}, "Filter"));
  adding.classList.add("filter");
  return bar(form(applySearch, search), adding, ...place.getAll("where").map((it) => chip(place, it)));
}
