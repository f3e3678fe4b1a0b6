// Asks SQLite for the tables of a database, with their columns, keys and triggers.

/** @import { Page } from "./api.mjs" */

import { run, runOne } from "./api.mjs";
import { joined, quoted, sql } from "./sql.mjs";

/**
 * @typedef {object} Column
 * @property {string} name
 * @property {string} type
 * @property {number} keyPlace Its position in the primary key, from 1; or 0.
 * @property {string | null} fallback The SQL of its default.
 * @property {number} isGenerated
 */

/** @typedef {{ name: string, collation?: string, isDescending?: number }} KeyPart */

/**
 * @typedef {object} Table
 * @property {string} name
 * @property {"table" | "view" | "virtual"} type
 * @property {string} creation Its CREATE statement.
 * @property {string} definition That statement, with its indexes and triggers.
 * @property {Column[]} columns For a view or a virtual table, only after `readColumns`.
 * @property {KeyPart[]} key Identifies a row, and gives the stored order. Empty if there is none.
 * @property {{ name: string, definition: string }[]} triggers
 * @property {ForeignKey[]} foreignKeys Those by which it refers to other tables.
 * @property {boolean} isOfEvents True for the tables of event logs, whose rows depend on each other.
 */

/** @typedef {{ child: Table, from: string[], parent: Table, to: string[], onDelete: string, onUpdate: string }} ForeignKey */
/** @typedef {{ tables: Table[], foreignKeys: ForeignKey[], position: string }} Schema */

const COLUMNS = sql`json_group_array(json_object(
  'name', name, 'type', type, 'keyPlace', pk, 'fallback', dflt_value, 'isGenerated', hidden > 1))`;

// Asking for the columns of a broken view would fail the whole query.
const TABLES = sql`SELECT json_object(
    'name', t.name, 'type', t.type, 'hasRowid', t.type <> 'view' AND NOT t.wr,
    'columns', json((SELECT ${COLUMNS} FROM pragma_table_xinfo(iif(t.type = 'table', t.name, '')))),
    'hasKeyIndex', EXISTS (SELECT 1 FROM pragma_index_list(t.name) WHERE origin = 'pk'),
    'key', json((SELECT json_group_array(json_object('name', name, 'collation', coll, 'isDescending', "desc"))
      FROM pragma_index_xinfo(t.name) WHERE key)),
    'references', json((SELECT json_group_array(json_array(seq, "table", "from", "to", on_delete, on_update) ORDER BY id, seq)
      FROM pragma_foreign_key_list(t.name))))
  FROM pragma_table_list AS t
  WHERE t.schema = 'main' AND t.type <> 'shadow' AND t.name NOT GLOB 'sqlite_*' AND t.name NOT GLOB '_quire_*'
  ORDER BY t.name COLLATE NOCASE`;

const DEFINITIONS = sql`SELECT tbl_name, type, name, sql FROM sqlite_schema WHERE sql NOT NULL`;

/**
 * SQLite ignores the case of a name, but only for ASCII.
 * @param {string} name
 */
export const folded = (name) => name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());

/** @param {Table} table */
export function primaryKey({ columns }) {
  const parts = columns.filter((it) => it.keyPlace > 0).sort((a, b) => a.keyPlace - b.keyPlace);
  return parts.map((it) => it.name);
}

/**
 * Returns the INTEGER PRIMARY KEY, or else a name of the rowid that no column hides.
 * @param {Table & { hasKeyIndex?: number }} table
 * @returns {KeyPart[]}
 */
function rowidKey(table) {
  const alias = table.type === "table" && !table.hasKeyIndex ? primaryKey(table) : [];
  const free = ["rowid", "_rowid_", "oid"].filter((name) => table.columns.every((it) => folded(it.name) !== name));
  return [...alias, ...free].slice(0, 1).map((name) => ({ name }));
}

/**
 * @param {Table & { references: [number, string, string, string | null, string, string][] }} child
 * @param {Map<string, Table>} byName
 */
function foreignKeysOf(child, byName) {
  /** @type {ForeignKey[]} */
  const keys = [];
  for (const [at, parentName, from, to, onDelete, onUpdate] of child.references) {
    const parent = byName.get(folded(parentName));
    if (!parent) continue;
    if (at === 0) keys.push({ child, from: [], parent, to: [], onDelete, onUpdate });
    const target =
      to === null ? primaryKey(parent).at(at) : parent.columns.find((it) => folded(it.name) === folded(to))?.name;
    keys.at(-1)?.from.push(from);
    if (target !== undefined) keys.at(-1)?.to.push(target);
  }
  return keys.filter(({ from, to }) => from.length === to.length);
}

/**
 * @param {Page} page
 * @returns {Promise<Schema>}
 */
export async function readSchema(page) {
  const { results, position } = await run(page, [TABLES, DEFINITIONS]);
  const tables = results[0].rows.map(([json]) => ({ ...JSON.parse(String(json)), definition: "", triggers: [] }));
  const byName = new Map(tables.map((table) => [folded(table.name), table]));
  for (const table of tables) {
    table.isOfEvents = byName.has("ev_log") && table.name.startsWith("ev_");
    if (table.hasRowid) table.key = rowidKey(table);
  }
  for (const [owner, type, name, definition] of results[1].rows) {
    const table = byName.get(folded(String(owner)));
    if (!table) continue;
    table.definition += `${definition};\n`;
    if (type === "table" || type === "view") table.creation = definition;
    if (type === "trigger") table.triggers.push({ name, definition });
  }
  for (const table of tables) table.foreignKeys = foreignKeysOf(table, byName);
  return { tables, foreignKeys: tables.flatMap((table) => table.foreignKeys), position };
}

/**
 * Returns the foreign keys that refer to a table: all, or those that refer to one of `columns`.
 * @type {(schema: Schema, table: Table, columns?: string[] | null) => ForeignKey[]}
 */
export const keysTo = ({ foreignKeys }, table, columns) =>
  foreignKeys.filter(({ parent, to }) => parent === table && (!columns || to.some((name) => columns.includes(name))));

/** Suffixes of the names of columns that describe their row to a person. */
const LABEL_ENDINGS = ["name", "title", "label", "email"];

/** Sets of columns that make a row's label, the best first. "title" is late: it may be a job title. */
const LABELS = [
  ["name"],
  ["fullname"],
  ["displayname"],
  ["companyname"],
  ["firstname", "lastname"],
  ["firstname", "surname"],
  ["givenname", "familyname"],
  ["lastname"],
  ["firstname"],
  ["title"],
  ["label"],
  ["username"],
  ["email"],
];

/**
 * Returns the columns of the parent that are shown beside a value of a foreign key.
 * @param {ForeignKey} key
 */
function labelColumns({ parent, to }) {
  // Only a primary key is sure to have an index.
  if (to.length !== 1 || to[0] !== primaryKey(parent)[0]) return [];
  const names = new Map(parent.columns.map(({ name }) => [name.toLowerCase().replace(/[_ ]/g, ""), name]));
  const label = LABELS.find((words) => words.every((word) => names.has(word))) ?? [];
  return label.flatMap((word) => names.get(word) ?? []).filter((name) => name !== to[0]);
}

/**
 * Returns the parent's columns that a search looks in, such as first_name or LastName.
 * @param {ForeignKey} key
 */
export function namingColumns({ parent, to }) {
  const isNaming = (/** @type {string} */ name) => LABEL_ENDINGS.some((it) => name.toLowerCase().endsWith(it));
  return to.length === 1 ? parent.columns.map((it) => it.name).filter(isNaming) : [];
}

/**
 * Returns an expression for the label of the parent of the row `t`.
 * @param {ForeignKey} key
 */
export function labelOf(key) {
  const parts = labelColumns(key).map((name) => sql`substr(p.${quoted(name)}, 1, 100)`);
  if (parts.length === 0) return sql`NULL`;
  const label = parts.length === 1 ? parts[0] : sql`nullif(concat_ws(' ', ${joined(parts)}), '')`;
  return sql`(SELECT ${label} FROM ${quoted(key.parent.name)} AS p
    WHERE p.${quoted(key.to[0])} = +t.${quoted(key.from[0])})`;
}

/**
 * Reads the columns of a view or a virtual table, which `readSchema` leaves out.
 * @param {Page} page
 * @param {Table} table
 */
export async function readColumns(page, table) {
  if (table.type === "table") return;
  const { rows } = await runOne(page, sql`SELECT ${COLUMNS} FROM pragma_table_xinfo(${table.name}) WHERE hidden <> 1`);
  table.columns = JSON.parse(String(rows[0][0]));
  if (table.key.length > 0) table.key = rowidKey(table);
}

/**
 * True if SQLite stores a number in this column as a text.
 * @param {Column} column
 */
export const holdsText = ({ type }) => !/INT/i.test(type) && /CHAR|CLOB|TEXT/i.test(type);
