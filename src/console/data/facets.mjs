// The counts of the page Data: the rows of each table, the rows that match, and *facets*, which are
// the most frequent values of a column.
//
// Invariant: counts are requested only after the rows have arrived. None reads more than a fixed number
// of matching rows, unless the user asks for that.

/** @import { Page } from "../api.mjs" */
/** @import { TablePage } from "./data.mjs" */
/** @import { RowSelection } from "./filters.mjs" */
/** @import { Row } from "./paging.mjs" */
/** @import { Table } from "../schema.mjs" */
/** @import { Sql } from "../sql.mjs" */
/** @import { Value } from "../values.mjs" */

import { count, numberOf, run, runOne } from "../api.mjs";
import { action, bar, element, fill, go, link, span } from "../dom.mjs";
import { columnOf, conditionsOf, exactFilter, firstPage } from "./filters.mjs";
import { labelOf } from "../schema.mjs";
import { integer, quoted, sql, where } from "../sql.mjs";
import { counted, isShortened, shown } from "../values.mjs";

/** More rows are counted only on request. */
const COUNTED_MAX = 10_000;

const TABLES_COUNTED_MAX = 200;
const SUGGESTED_MAX = 5;

/** Values that a facet shows at first, and after each request for more. */
const VALUES_SHOWN = [12, 100, 1000];

/** @type {(rows: Sql) => Sql} */
const boundedCount = (rows) => sql`SELECT count(*) FROM (SELECT 1 ${rows} LIMIT ${integer(COUNTED_MAX + 1)})`;

/** @param {number} found */
const boundedText = (found) => (found > COUNTED_MAX ? `${COUNTED_MAX.toLocaleString()}+` : found.toLocaleString());

/** @type {(selection: RowSelection) => Sql} */
const matching = (selection) => sql`FROM ${quoted(selection.table.name)} AS t${where(conditionsOf(selection))}`;

/** @param {TablePage} page */
export function total(page) {
  const output = element("div", { className: "bar faint" });
  const rows = matching(page);
  const countAll = async () => [counted(await count(page, sql`SELECT count(*) ${rows}`), "row")];
  fill(output, async () => {
    const found = await count(page, boundedCount(rows));
    if (found <= COUNTED_MAX) return [counted(found, "row")];
    return [`more than ${counted(COUNTED_MAX, "row")}`, action("Count all", output, countAll, "quiet")];
  });
  return output;
}

/**
 * Adds the number of rows to each entry of the list of tables. A view may be slow, and gets none.
 * @param {Page} page
 * @param {{ table: Table, item: HTMLElement }[]} entries
 */
export async function addRowCounts(page, entries) {
  const stored = entries.filter(({ table }) => table.type === "table").slice(0, TABLES_COUNTED_MAX);
  const queries = stored.map(({ table }) => boundedCount(sql`FROM ${quoted(table.name)}`));
  // The list works without its numbers.
  const answer = queries.length > 0 ? await run(page, queries).catch(() => null) : null;
  for (const [at, { rows }] of (answer?.results ?? []).entries()) {
    const text = boundedText(numberOf(rows[0][0]));
    stored[at].item.prepend(element("span", { className: "count", ariaHidden: "true" }, text));
  }
}

/**
 * Adds to each link the number of rows that it leads to. A count without an index may be slow, so each is
 * shown when it arrives.
 * @param {Page} page
 * @param {(RowSelection & { item: HTMLElement })[]} links
 */
export async function addLinkCounts(page, links) {
  for (const { item, ...selection } of links.slice(0, TABLES_COUNTED_MAX)) {
    // A link works without its number.
    const found = await count(page, boundedCount(matching(selection))).catch(() => null);
    if (found !== null) item.append(" ", span(boundedText(found), "faint"));
  }
}

/**
 * Makes the link that adds a value to the filters, or removes it from them.
 * @param {URLSearchParams} params
 * @param {string} name
 * @param {Value[]} row The value, its count, and its label.
 */
function valueLink(params, name, [value, rows, label]) {
  // Two parent rows of a foreign key may have the same label, so the key is shown too.
  const naming = typeof label === "string" ? [shown(value), " · ", shown(label)] : [shown(value)];
  const text = element("span", {}, ...naming, " ", span(numberOf(rows).toLocaleString(), "faint"));
  if (isShortened(value)) return element("span", { className: "chip" }, text);
  const [filter, next] = [exactFilter(name, value), firstPage(params)];
  const isChosen = params.has("where", filter);
  if (isChosen) next.delete("where", filter);
  else next.append("where", filter);
  return link(text, next, { className: "chip", ariaCurrent: isChosen ? "true" : null });
}

/**
 * @param {TablePage} page
 * @param {string} name
 */
function facet(page, name) {
  const { params, table } = page;
  const output = element("div", { className: "bar" });
  const key = table.foreignKeys.find((it) => it.from.length === 1 && it.from[0] === name);

  /** @type {(limit: number, valuesMax: number) => Promise<Node[]>} */
  const read = async (limit, valuesMax) => {
    const column = quoted(columnOf(table, name).name);
    const counts = sql`SELECT ${column}, count(*) AS "quire rows", sum(count(*)) OVER () AS "quire total"
      FROM (SELECT t.${column} ${matching(page)} LIMIT ${integer(limit)})
      GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT ${integer(valuesMax + 1)}`;
    const query = sql`SELECT ${column}, "quire rows", ${key ? labelOf(key) : sql`NULL`}, "quire total"
      FROM (${counts}) AS t ORDER BY 2 DESC, 1`;
    const { rows } = await runOne(page, query, { value_limit: 100 });

    const parts = rows.slice(0, valuesMax).map((row) => valueLink(params, name, row));
    if (rows.length > valuesMax) {
      const more = VALUES_SHOWN.find((number) => number > valuesMax);
      parts.push(
        more ? action("More values", output, () => read(limit, more), "quiet") : span("and rarer values", "faint"),
      );
    }
    if (rows.length > 0 && numberOf(rows[0][3]) === limit) {
      const all = action("Count in all rows", output, () => read(-1, valuesMax), "quiet");
      parts.push(span(`in the first ${counted(limit, "row")}`, "faint"), all);
    }
    return parts;
  };
  fill(output, () => read(COUNTED_MAX, VALUES_SHOWN[0]));

  const without = new URLSearchParams(params);
  without.delete("facet", name);
  const remove = link("×", without, { ariaLabel: `Stop counting by ${name}` });
  return element("div", { className: "facet" }, element("strong", {}, name, " ", remove), output);
}

/**
 * Returns the columns whose values repeat among the shown rows. That needs no query.
 * @param {Table} table
 * @param {Row[]} rows
 */
function suggested(table, rows) {
  return table.columns.filter(({ name }) => {
    const distinct = new Set(rows.map((row) => JSON.stringify(row.values.get(name)))).size;
    return distinct > 1 && distinct <= Math.min(VALUES_SHOWN[0], rows.length / 2);
  });
}

/**
 * Returns the controls that add a facet, and the facets of the URL.
 * @param {TablePage} page
 * @param {Row[]} rows
 */
export function facets(page, rows) {
  const { params, table } = page;
  const chosen = params.getAll("facet");
  /** @param {string} name */
  const paramsWith = (name) => new URLSearchParams([...params, ["facet", name]]);
  const isFree = (/** @type {{ name: string }} */ { name }) => !chosen.includes(name);

  const options = table.columns.filter(isFree).map(({ name }) => new Option(name, name));
  const chooser = element("select", { ariaLabel: "Count by" }, new Option("Count by…"), ...options);
  chooser.onchange = () => go(paramsWith(chooser.value));
  const offers = suggested(table, rows).filter(isFree).slice(0, SUGGESTED_MAX);
  const links = offers.map(({ name }) => link(name, paramsWith(name), { ariaLabel: `Count by ${name}` }));
  return { controls: bar(chooser, ...links), lists: chosen.map((name) => facet(page, name)) };
}
