// Reads one page of a table, by keyset pagination: it begins after the last row of the page before.
// So SQLite seeks in the table or an index. Only a view needs OFFSET.

/** @import { TablePage } from "./data.mjs" */
/** @import { Table } from "../schema.mjs" */
/** @import { Sql } from "../sql.mjs" */
/** @import { Value } from "../values.mjs" */

import { run } from "../api.mjs";
import { columnOf, conditionsOf, firstPage } from "./filters.mjs";
import { integer, joined, quoted, sql, where } from "../sql.mjs";
import { isShortened } from "../values.mjs";

const PAGE_ROWS = 50;

/** A longer value is shortened. */
const VALUE_BYTES_MAX = 2000;

/** Of a longer value, the node reads only the size. */
const READ_BYTES_MAX = 256 << 10;

/** @typedef {{ name: string, term: Sql, isDescending: boolean, mayBeNull: boolean }} Order */
/** @typedef {{ values: Map<string, Value>, extras: Value[] }} Row `values` has the columns and the key. */

/** @param {Table} table */
const namesOf = ({ columns, key }) => [...new Set([...columns, ...key].map((it) => it.name))];

/**
 * Begins a query for rows of the alias `t`, with further expressions. `toRow` reads its result.
 * @param {Table} table
 * @param {Sql[]} extras
 */
export function selectRows(table, extras) {
  const columns = namesOf(table).map((name) => sql`t.${quoted(name)}`);
  const sizes = sql`json_array(${joined(columns.map((it) => sql`octet_length(${it})`))})`;
  const values = columns.map((it) => sql`iif(octet_length(${it}) > ${integer(READ_BYTES_MAX)}, NULL, ${it})`);
  return sql`SELECT ${joined([sizes, ...values, ...extras])} FROM ${quoted(table.name)} AS t`;
}

/**
 * @param {Table} table
 * @param {Value[]} cells
 * @returns {Row}
 */
export function toRow(table, [sizesJson, ...cells]) {
  const names = namesOf(table);
  const sizes = JSON.parse(String(sizesJson));
  const values = new Map(
    names.map((name, at) => [name, sizes[at] > READ_BYTES_MAX ? { omitted: sizes[at] } : cells[at]]),
  );
  return { values, extras: cells.slice(names.length) };
}

/** @type {(row: Pick<Row, "values">, names: string[]) => Value[]} */
export const valuesOf = (row, names) => names.map((name) => row.values.get(name) ?? null);

/**
 * Returns the chosen column and then the key, so that no two rows tie.
 * @param {TablePage} page
 * @returns {Order[]}
 */
function orderOf({ params, table }) {
  const sort = params.get("sort");
  const isDescending = params.has("descending");
  const key = table.key.map(({ name, collation, isDescending: isStoredDescending }) => ({
    name,
    term: collation ? sql`t.${quoted(name)} COLLATE ${quoted(collation)}` : sql`t.${quoted(name)}`,
    isDescending: isDescending !== Boolean(isStoredDescending),
    mayBeNull: false,
  }));
  if (sort === null) return key;
  if (key.at(0)?.name === sort) return key[0].isDescending === isDescending ? key : reversed(key);
  return [{ name: columnOf(table, sort).name, term: sql`t.${quoted(sort)}`, isDescending, mayBeNull: true }, ...key];
}

/** @param {Order[]} order */
const reversed = (order) => order.map((it) => ({ ...it, isDescending: !it.isDescending }));

/** @param {Order[]} order */
function orderBy(order) {
  const terms = order.map(({ term, isDescending }) => (isDescending ? sql`${term} DESC` : term));
  return terms.length > 0 ? sql`\nORDER BY ${joined(terms)}` : sql``;
}

/**
 * Returns the query for all rows that the URL selects, with whole values.
 * @param {TablePage} page
 */
export function wholeQuery(page) {
  return sql`SELECT * FROM ${quoted(page.table.name)} AS t${where(conditionsOf(page))}${orderBy(orderOf(page))}`;
}

/**
 * Returns the ranges of rows that follow `cursor`, the nearest first. Each is a query of its own,
 * because an OR would keep SQLite from seeking. NULL sorts before all other values.
 * @param {Order[]} order
 * @param {Value[]} cursor
 * @returns {Sql[][]}
 */
function rangesAfter([first, ...order], [value, ...cursor]) {
  if (!first) return [];
  const { term, isDescending, mayBeNull } = first;
  const ranges = rangesAfter(order, cursor).map((range) => [sql`${term} IS ${value}`, ...range]);
  if (!isDescending) {
    ranges.push([value === null ? sql`${term} IS NOT NULL` : sql`${term} > ${value}`]);
  } else if (value !== null) {
    ranges.push([sql`${term} < ${value}`]);
    if (mayBeNull) ranges.push([sql`${term} IS NULL`]);
  }
  return ranges;
}

/**
 * Returns the rows of the URL's page, the number of rows before them, and the URL parameters of its neighbours.
 * @param {TablePage} page
 * @param {Sql[]} extras
 */
export async function readPage(page, extras) {
  const { params, table } = page;
  const isBackwards = params.has("before");
  const order = isBackwards ? reversed(orderOf(page)) : orderOf(page);
  const cursor = JSON.parse(params.get("before") ?? params.get("after") ?? "null");
  if (cursor && cursor.length !== order.length) throw new Error("This link is older than the table's key.");
  let from = Math.max(0, parseInt(params.get("from") ?? "") || 0);

  // One more row tells whether there is another page.
  const limit = sql`LIMIT ${integer(PAGE_ROWS + 1)} OFFSET ${integer(cursor ? 0 : from)}`;
  const conditions = conditionsOf(page);
  const ranges = cursor ? rangesAfter(order, cursor) : [[]];
  const queries = ranges.map(
    (it) => sql`${selectRows(table, extras)}${where([...conditions, ...it])}${orderBy(order)} ${limit}`,
  );
  // The JSON array of sizes from `selectRows` is a value too, and must not be shortened.
  const { results } = await run(page, queries, { value_limit: Math.max(VALUE_BYTES_MAX, 12 * table.columns.length) });
  const found = results.flatMap((result) => result.rows);
  const hasMore = found.length > PAGE_ROWS;
  const rows = found.slice(0, PAGE_ROWS).map((cells) => toRow(table, cells));
  if (isBackwards) {
    rows.reverse();
    from = hasMore ? Math.max(1, from) : 0;
  }

  /** @type {(side: "before" | "after", edge: Row | undefined, start: number) => URLSearchParams} */
  const neighbour = (side, edge, start) => {
    const next = firstPage(params);
    if (!edge) return next;
    next.set("from", String(Math.max(0, start)));
    const values = valuesOf(
      edge,
      order.map((it) => it.name),
    );
    if (table.key.length > 0 && !values.some(isShortened)) next.set(side, JSON.stringify(values));
    return next;
  };
  const previous = from > 0 ? neighbour("before", rows.at(0), from - PAGE_ROWS) : null;
  const next = hasMore || isBackwards ? neighbour("after", rows.at(-1), from + rows.length) : null;
  return { rows, from, previous, next };
}
