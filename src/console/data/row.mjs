// The dialog of one row: its values, the rows that refer to it, and the start of an edit.

/** @import { TablePage } from "./data.mjs" */
/** @import { Values } from "./edits.mjs" */
/** @import { Row } from "./paging.mjs" */

import { addressOf, showAddress } from "./address.mjs";
import { run } from "../api.mjs";
import { action, bar, dialog, element, fill, link, span, table as grid } from "../dom.mjs";
import { deletion, hasKey, insertion, update } from "./edits.mjs";
import { addLinkCounts } from "./facets.mjs";
import { field } from "./field.mjs";
import { paramsOfRows } from "./filters.mjs";
import { selectRows, toRow, valuesOf } from "./paging.mjs";
import { review } from "./review.mjs";
import { keysTo, primaryKey } from "../schema.mjs";
import { integer, joined, quoted, sql, where } from "../sql.mjs";
import { isSame, isShortened, shown } from "../values.mjs";

/** An edit checks a longer value by its hash. */
const COMPARED_BYTES_MAX = 200;

/** @param {TablePage} page */
export const mayEdit = ({ caller, database, table }) =>
  caller.roles[database] !== "read" && table.type === "table" && table.key.length > 0 && !table.isOfEvents;

/** @param {string} position */
const historyOf = (position) => position.split("-")[0];

/**
 * Reads a row of the list again, because the list is older and has shortened its values.
 * @param {TablePage} page
 * @param {Row} listed
 */
async function readRow(page, listed) {
  const { schema, table } = page;
  const columns = table.columns.map(({ name }) => sql`t.${quoted(name)}`);
  const hashed = columns.map((it) => sql`iif(octet_length(${it}) > ${integer(COMPARED_BYTES_MAX)}, sha256(${it}), '')`);
  const query = sql`${selectRows(table, [sql`json_array(${joined(hashed)})`])}${where(hasKey(table, listed.values, sql`t.`))}`;
  const { results, position } = await run(page, [query]);
  if (historyOf(position) !== historyOf(schema.position))
    throw new Error("The database was replaced. Reload the page.");

  // A hidden rowid can be reused. Without a primary key, only equal values identify the row.
  const row = results[0].rows.map((cells) => toRow(table, cells)).at(0);
  const identity = primaryKey(table).length > 0 ? primaryKey(table) : [...listed.values.keys()];
  /** @param {string} name */
  const differs = (name) =>
    !isShortened(listed.values.get(name) ?? null) && !isSame(listed.values.get(name), row?.values.get(name));
  if (!row || identity.some(differs)) throw new Error("This row was changed or deleted. Reload the page.");

  const hashes = JSON.parse(String(row.extras[0]));
  return { values: row.values, hashes: new Map(table.columns.map(({ name }, at) => [name, hashes[at]])), position };
}

/**
 * @param {ReturnType<typeof field>[]} fields
 * @returns {Values}
 */
function changedValues(fields) {
  const changed = new Map();
  for (const { name, read } of fields) {
    const value = read();
    if (value !== undefined) changed.set(name, value);
  }
  return changed;
}

/**
 * @param {TablePage} page
 * @param {Pick<Row, "values">} row
 */
function referrers(page, row) {
  const links = keysTo(page.schema, page.table).flatMap(({ child, from, to }) => {
    const params = paramsOfRows(page.database, child, from, valuesOf(row, to));
    if (!params) return [];
    return [{ table: child, params, item: link(`${child.name} by ${from.join(", ")}`, params, { className: "chip" }) }];
  });
  addLinkCounts(page, links);
  return links.length > 0 ? [bar(span("Rows that refer to it", "faint"), ...links.map(({ item }) => item))] : [];
}

/**
 * Makes the button that leads to the review. Ctrl+Enter in `fields` presses it.
 * @param {HTMLElement} fields
 * @param {HTMLElement} output
 * @param {() => void} start
 */
function reviewButton(fields, output, start) {
  const made = action("Review…", output, async () => start(), "primary");
  fields.onkeydown = (event) => {
    if (event.key !== "Enter" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    made.click();
  };
  return made;
}

/**
 * @param {TablePage} page
 * @param {Row} listed
 */
export function openRow(page, listed) {
  const { table } = page;
  const content = element("div", { className: "stack" });
  const opened = dialog(page.main, `Row of ${table.name}`, content);
  if (table.key.length === 0) {
    return content.append(
      grid(
        ["Column", "Value"],
        [...listed.values].map(([name, value]) => [name, shown(value)]),
        "rows",
      ),
    );
  }

  const closing = new AbortController();
  opened.addEventListener("close", () => closing.abort());
  // A saved edit reloads the page before the dialog's close event. The URL must lose the row by then.
  page.signal.addEventListener("abort", () => closing.abort(), { signal: closing.signal });

  const address = addressOf(table, listed);
  if (address !== null) {
    showAddress(page.params, address, closing.signal);
    const params = { page: "Data", database: page.database, table: table.name, row: address };
    opened.querySelector("h2")?.after(link("Link to this row", params, { className: "end" }));
  }

  fill(content, async () => {
    const row = await readRow(page, listed);
    const isEditable = mayEdit(page);
    const fields = table.columns.map((it) => field(it, row.values.get(it.name) ?? null, isEditable && !it.isGenerated));
    const children = referrers({ ...page, signal: closing.signal }, row);
    const parts = [...children, ...fields.map((it) => it.element)];
    if (!isEditable) return parts;

    const output = element("div");
    const edit = { position: row.position, before: row.values };
    const save = reviewButton(content, output, () => {
      const changed = changedValues(fields);
      if (changed.size === 0) throw new Error("No value has changed.");
      review(page, { ...edit, changed, statement: update(table, row, changed) });
    });
    const remove = action("Delete…", output, async () => {
      review(page, { ...edit, changed: null, statement: deletion(table, row) });
    });
    return [...parts, element("div", { className: "bottom" }, output, bar(save, remove))];
  });
}

/** @param {TablePage} page */
export function addRow(page) {
  const { schema, table } = page;
  const fields = table.columns.filter((it) => !it.isGenerated).map((it) => field(it, undefined, true));
  const content = element("div", { className: "stack" }, ...fields.map((it) => it.element));
  const output = element("div");
  const add = reviewButton(content, output, () => {
    const changed = changedValues(fields);
    review(page, { position: schema.position, before: null, changed, statement: insertion(table, changed) });
  });
  dialog(page.main, `New row of ${table.name}`, content, element("div", { className: "bottom" }, output, add));
}
