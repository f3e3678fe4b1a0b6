// Reads from the definitions of triggers what they may write. Their conditions are not looked at.

/** @import { Schema, Table } from "./schema.mjs" */

import { folded } from "./schema.mjs";
import { tokens } from "./sql.mjs";

/** @typedef {"INSERT" | "UPDATE" | "DELETE"} Verb */
/** @typedef {{ table: Table, verb: Verb, columns?: string[] }} Change An update sets `columns`, or else any. */

/**
 * A statement of a trigger. `columns` are those that it sets, and `origin` is the table whose change fires it.
 * @typedef {Change & { columns: string[], trigger: string, origin: Table }} Write
 */

const VERBS = ["INSERT", "UPDATE", "DELETE"];

/** @param {string} token */
function nameOf(token) {
  const quote = token[0];
  if (quote === "[") return folded(token.slice(1, -1));
  return folded(`"'\``.includes(quote) ? token.slice(1, -1).replaceAll(quote + quote, quote) : token);
}

/**
 * Returns the names before each `=` of the list that follows SET.
 * @param {string[]} words
 */
function namesSet(words) {
  const names = [];
  let [depth, isInValue] = [0, false];
  for (const word of words) {
    if (depth === 0 && ["WHERE", "ON"].includes(word.toUpperCase())) break;
    if (word === "(" || word === ")") depth += word === "(" ? 1 : -1;
    else if (word === "," || word === "=") isInValue = depth === 0 ? word === "=" : isInValue;
    else if (!isInValue) names.push(nameOf(word));
  }
  return names;
}

/**
 * @param {Schema} schema
 * @param {string[]} words One statement.
 * @returns {(Change & { columns: string[] })[]}
 */
function changesOf(schema, words) {
  const upper = words.map((it) => it.toUpperCase());
  const verb = /** @type {Verb} */ (upper[0] === "REPLACE" ? "INSERT" : upper[0]);
  const name = words.find((_, at) => at > (upper[1] === "OR" ? 2 : 0) && !["INTO", "FROM"].includes(upper[at]));
  const table = schema.tables.find((it) => name && folded(it.name) === nameOf(name));
  if (!VERBS.includes(verb) || !table) return [];

  const all = table.columns.map((it) => it.name);
  /** @type {(Change & { columns: string[] })[]} */
  const changes = verb === "UPDATE" ? [] : [{ table, verb, columns: [] }];
  if (upper.includes("SET")) {
    const set = namesSet(words.slice(upper.indexOf("SET") + 1));
    changes.push({ table, verb: "UPDATE", columns: all.filter((it) => set.includes(folded(it))) });
  }
  // To a reader of the table, a replaced row is an updated one.
  if (verb === "INSERT" && [upper[0], upper[2]].includes("REPLACE"))
    changes.push({ table, verb: "UPDATE", columns: all });
  return changes;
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

  // A column may be named "begin", but no statement follows that.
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
        for (const change of statementsOn(definition, cause).flatMap((words) => changesOf(schema, words))) {
          writes.push({ ...change, trigger: name, origin: first.table });
          if (!queue.some((it) => kindOf(it) === kindOf(change))) queue.push(change);
        }
      }
    }
  }
  return writes;
}
