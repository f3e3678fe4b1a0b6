// Names what else an edit changes, by following the foreign keys that refer to its row.

/** @import { Page } from "../api.mjs" */
/** @import { TablePage } from "./data.mjs" */
/** @import { Values } from "./edits.mjs" */
/** @import { ForeignKey } from "../schema.mjs" */

import { count } from "../api.mjs";
import { hasKey } from "./edits.mjs";
import { keysTo } from "../schema.mjs";
import { joined, quoted, sql, where } from "../sql.mjs";
import { counted } from "../values.mjs";

/** Foreign keys can form a cycle, so a path is followed only this far. */
const DEPTH_MAX = 12;
const QUERIES_MAX = 200;

/**
 * Counts the rows at the end of a path of foreign keys, which begins at one parent row.
 * @param {Page} page
 * @param {Values} row
 * @param {ForeignKey[]} path
 */
function countChildren(page, row, path) {
  const joins = path.map(({ child, from, to }, at) => {
    // The parent is the left operand, because a foreign key compares by the parent's collation.
    const pairs = from.map((name, part) => sql`${quoted(`t${at}`, to[part])} = ${quoted(`t${at + 1}`, name)}`);
    return sql`JOIN ${quoted(child.name)} AS ${quoted(`t${at + 1}`)} ON ${joined(pairs, " AND ")}`;
  });
  const [{ parent }] = path;
  return count(
    page,
    sql`SELECT count(*) FROM ${quoted(parent.name)} AS t0 ${joined(joins, " ")}${where(hasKey(parent, row, sql`t0.`))}`,
  );
}

/**
 * @param {ForeignKey} key
 * @param {"DELETE" | "UPDATE"} event
 * @param {string} action
 * @param {number} number
 */
function describe({ child, from, parent }, event, action, number) {
  const rows = `${counted(number, "row")} of ${child.name}`;
  const rule = `ON ${event} ${action}`;
  if (action === "CASCADE" && event === "DELETE") return `This also deletes ${rows} (${rule}).`;
  if (acts(action)) return `This also changes ${from.join(", ")} in ${rows} (${rule}).`;
  return `${parent.name} is still needed by ${rows} (${rule}).`;
}

/** @param {string} action */
export const acts = (action) => !["NO ACTION", "RESTRICT"].includes(action);

/**
 * Returns a sentence for each foreign key that has rows to act on, and the tables that may change.
 * @param {TablePage} page
 * @param {Values} row
 * @param {string[] | null} columns Those that change, or null if the row is deleted.
 */
export async function cascades(page, row, columns) {
  const { schema, table } = page;
  const sentences = [];
  const tables = new Set([table]);
  const queue = [{ parent: table, path: /** @type {ForeignKey[]} */ ([]), changed: columns }];
  let queries = 0;
  for (const { parent, path, changed } of queue) {
    for (const key of keysTo(schema, parent, changed)) {
      if (path.length === DEPTH_MAX || ++queries > QUERIES_MAX) {
        return { sentences: [...sentences, "The cascade may go on further than the console follows it."], tables };
      }
      const number = await countChildren(page, row, [...path, key]);
      if (number === 0) continue;

      const action = changed ? key.onUpdate : key.onDelete;
      sentences.push(describe(key, changed ? "UPDATE" : "DELETE", action, number));
      if (!acts(action)) continue;
      tables.add(key.child);
      const deletes = !changed && action === "CASCADE";
      queue.push({ parent: key.child, path: [...path, key], changed: deletes ? null : key.from });
    }
  }
  return { sentences, tables };
}
