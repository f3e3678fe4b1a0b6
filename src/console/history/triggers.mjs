// Reads from the definitions of triggers what they may write. Their conditions are not looked at.

/** @import { Schema, Table } from "../schema.mjs" */

import { folded } from "../schema.mjs";
import { tokens } from "../sql.mjs";

/** @typedef {"INSERT" | "UPDATE" | "DELETE"} Verb */
/** @typedef {{ table: Table, verb: Verb, columns?: string[] }} Change An update sets `columns`, or else any. */

/**
 * How a trigger sets a column. A "counter" adds to its own value, and a "derived" column reads other stored
 * values. Any other is a "stamp", such as a time or the id of the last order.
 * @typedef {"counter" | "derived" | "stamp"} Setting
 */

/** @typedef {Change & { columns: string[], settings: Map<string, Setting> }} Effect */

/**
 * A statement of a trigger. `cause` is the change that fires it, perhaps through other triggers.
 * @typedef {Effect & { trigger: string, cause: Change }} Write
 */

const VERBS = ["INSERT", "UPDATE", "DELETE"];

/** @param {string} token */
function nameOf(token) {
  const quote = token[0];
  if (quote === "[") return folded(token.slice(1, -1));
  return folded(`"'\``.includes(quote) ? token.slice(1, -1).replaceAll(quote + quote, quote) : token);
}

/**
 * Returns each name before a `=` of the list that follows SET, with the words of its value.
 * @param {string[]} words
 */
function assignments(words) {
  /** @type {Map<string, string[]>} */
  const values = new Map();
  /** @type {string[]} */
  let value = [];
  let [depth, isInValue] = [0, false];
  for (const word of words) {
    if (depth === 0 && ["WHERE", "ON"].includes(word.toUpperCase())) break;
    if (word === "(" || word === ")") depth += word === "(" ? 1 : -1;
    else if (depth === 0 && word === ",") [value, isInValue] = [[], false];
    else if (isInValue) value.push(nameOf(word));
    else if (word === "=") isInValue = true;
    else if (word !== ",") values.set(nameOf(word), value);
  }
  return values;
}

/**
 * @param {string} name
 * @param {string[]} value
 * @param {string[]} all The columns of the table.
 * @returns {Setting}
 */
function settingOf(name, value, all) {
  const select = value.indexOf("select");
  const outside = select < 0 ? value : value.slice(0, select);
  const isOfCause = (/** @type {number} */ at) =>
    value[at - 1] === "." && ["new", "old", "excluded"].includes(value[at - 2]);
  const read = outside.filter((word, at) => all.includes(word) && !isOfCause(at) && value[at + 1] !== "(");
  const adds = outside.some((word) => word === "+" || word === "-");
  if (adds && read.length > 0 && read.every((word) => word === name)) return "counter";
  return select < 0 && read.length === 0 ? "stamp" : "derived";
}

/**
 * @param {Schema} schema
 * @param {string[]} words One statement.
 * @returns {Effect[]}
 */
function effectsOf(schema, words) {
  const upper = words.map((it) => it.toUpperCase());
  const verb = /** @type {Verb} */ (upper[0] === "REPLACE" ? "INSERT" : upper[0]);
  const name = words.find((_, at) => at > (upper[1] === "OR" ? 2 : 0) && !["INTO", "FROM"].includes(upper[at]));
  const table = schema.tables.find((it) => name && folded(it.name) === nameOf(name));
  if (!VERBS.includes(verb) || !table) return [];

  const all = table.columns.map((it) => it.name);
  /** @type {Effect[]} */
  const effects = verb === "UPDATE" ? [] : [{ table, verb, columns: [], settings: new Map() }];
  if (upper.includes("SET")) {
    const values = assignments(words.slice(upper.indexOf("SET") + 1));
    const columns = all.filter((it) => values.has(folded(it)));
    const settings = new Map(
      columns.map((it) => [it, settingOf(folded(it), values.get(folded(it)) ?? [], all.map(folded))]),
    );
    effects.push({ table, verb: "UPDATE", columns, settings });
  }
  // To a reader of the table, a replaced row is an updated one.
  if (verb === "INSERT" && [upper[0], upper[2]].includes("REPLACE"))
    effects.push({ table, verb: "UPDATE", columns: all, settings: new Map() });
  return effects;
}

/**
 * Returns the statements of a trigger, or none if the change does not fire it.
 * @param {string} definition
 * @param {Change} change
 */
function statementsOn(definition, { verb, columns }) {
  const words = tokens(definition);
  const upper = words.map((it) => it.toUpperCase());
  const event = upper.findIndex((it) => VERBS.includes(it));
  if (upper[event] !== verb) return [];
  if (columns && upper[event + 1] === "OF") {
    const watched = words.slice(event + 2, upper.indexOf("ON", event)).map(nameOf);
    if (!columns.some((name) => watched.includes(folded(name)))) return [];
  }

  // A column may be named "begin". The keyword is the one that a statement follows.
  const begin = upper.findIndex((it, at) => it === "BEGIN" && [...VERBS, "REPLACE", "SELECT"].includes(upper[at + 1]));
  /** @type {string[][]} */
  const statements = [[]];
  for (const word of words.slice(begin + 1)) {
    if (word === ";") statements.push([]);
    else statements.at(-1)?.push(word);
  }
  return statements;
}

/**
 * Changes of one kind fire the same triggers.
 * @param {Change} change
 */
export const kindOf = ({ table, verb, columns }) => JSON.stringify([table.name, verb, columns]);

/** @param {Change[]} changes */
export const distinctChanges = (changes) => [...new Map(changes.map((it) => [kindOf(it), it])).values()];

/**
 * Returns all that triggers may write after these changes, also through further triggers.
 * @param {Schema} schema
 * @param {Change[]} changes
 * @returns {Write[]}
 */
export function writesAfter(schema, changes) {
  /** @type {Write[]} */
  const writes = [];
  for (const first of changes) {
    const queue = [first];
    for (const cause of queue) {
      for (const { name, definition } of cause.table.triggers) {
        for (const change of statementsOn(definition, cause).flatMap((words) => effectsOf(schema, words))) {
          writes.push({ ...change, trigger: name, cause: first });
          if (!queue.some((it) => kindOf(it) === kindOf(change))) queue.push(change);
        }
      }
    }
  }
  return writes;
}
