// The conditions for what a user types: comparisons, days, and words in any case and with any accents.

/** @import { Column, Table } from "../schema.mjs" */
/** @import { Sql } from "../sql.mjs" */
/** @import { Value } from "../values.mjs" */

import { patternOf, plain } from "./patterns.mjs";
import { holdsText, namingColumns } from "../schema.mjs";
import { integer, joined, quoted, sql } from "../sql.mjs";
import { readNumber } from "../values.mjs";

/** Text that looks like a number, but may not parse as one, such as 1,5 or $3. */
const ODD_NUMBER = /^\s*[-+\p{Sc}]*\d[\d.,\s\p{Sc}%]*$/u;

const DAY = /^\d{4}-\d\d-\d\d$/;
const DAY_MS = 86_400_000;

/** A lower number counts seconds since 1970, and a higher one milliseconds. */
const MILLISECONDS_MIN = 1e11;

/**
 * @param {Sql} column
 * @param {string} text
 * @param {"^" | ""} anchor With "^", the value must begin with the text.
 */
function contains(column, text, anchor = "") {
  const found = anchor ? sql`= 1` : sql`> 0`;
  const pattern = patternOf(text, anchor);
  if (pattern === null) return sql`instr(lower(${column}), lower(${text})) ${found}`;

  // Most values are ASCII, and `instr` searches those faster than REGEXP does.
  const isBeyondAscii = sql`length(CAST(${column} AS TEXT)) < octet_length(${column})`;
  return sql`iif(${isBeyondAscii}, ${column} REGEXP ${pattern}, instr(lower(${column}), ${plain(text)}) ${found})`;
}

/**
 * `value` is the typed text, or the number that it spells. Most columns may hold either.
 * @typedef {(column: Sql, value: Value, text: string) => Sql} Operator
 */

// In SQLite, any text is greater than any number, so '2021-05-01' >= 2025. `below` and `above` compare stored
// texts with the typed text instead. `+` removes the column's affinity; the other terms can use an index.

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

/**
 * Returns a text that sorts after all timestamps of a day, as "U" is above " " and "T".
 * @param {string} day
 */
const endOf = (day) => `${day}U`;

/** @type {Operator} */
function equals(column, value, text) {
  if (!DAY.test(text)) return value === text ? sql`${column} = ${text}` : sql`${column} IN (${value}, ${text})`;
  return sql`(${column} BETWEEN ${text} AND ${endOf(text)} AND substr(${column}, 11, 1) IN ('', ' ', 'T'))`;
}

/** @type {(operator: Operator) => Operator} */
const withWholeDay = (operator) => (column, value, text) =>
  DAY.test(text) ? operator(column, endOf(text), endOf(text)) : operator(column, value, text);

/** @type {Record<string, Operator>} */
const OPERATORS = {
  "=": equals,
  "≠": (column, value, text) => sql`(${equals(column, value, text)}) IS NOT 1`,
  contains: (column, _, text) => contains(column, text),
  "starts with": (column, _, text) => contains(column, text, "^"),
  "<": below(sql`<`),
  "≤": withWholeDay(below(sql`<=`)),
  ">": withWholeDay(above(sql`>`)),
  "≥": above(sql`>=`),
  "is NULL": (column) => sql`${column} IS NULL`,
  "is not NULL": (column) => sql`${column} IS NOT NULL`,
};

/** The operators that take a day, each with the one that it uses for dates stored as text. */
const OF_DAYS = new Map([
  ["on day", "="],
  ["from day", "≥"],
  ["until day", "≤"],
]);

export const OPERATOR_NAMES = [...Object.keys(OPERATORS), ...OF_DAYS.keys()];

/** @param {string} operator */
export const takesValue = (operator) => !operator.endsWith("NULL");

/** @param {string} operator */
export const takesDay = (operator) => OF_DAYS.has(operator);

/**
 * Compares numbers as times since 1970, in UTC.
 * @param {Sql} column
 * @param {string} sign
 * @param {number} startMs
 */
function dayOfNumbers(column, sign, startMs) {
  const ms = sql`iif(${column} < ${integer(MILLISECONDS_MIN)}, ${column} * 1000, ${column})`;
  const terms = [sql`typeof(${column}) IN ('integer', 'real')`];
  if (sign !== "≤") terms.push(sql`${ms} >= ${integer(startMs)}`);
  if (sign !== "≥") terms.push(sql`${ms} < ${integer(startMs + DAY_MS)}`);
  return joined(terms, " AND ");
}

/**
 * Returns the condition of a filter, for a table with the alias `t`.
 * @param {Column} column
 * @param {string} operator
 * @param {string} text
 */
export function condition(column, operator, text) {
  const term = sql`t.${quoted(column.name)}`;
  const sign = OF_DAYS.get(operator);
  if (sign) {
    const startMs = DAY.test(text) ? Date.parse(text) : NaN;
    if (Number.isNaN(startMs)) throw new Error(`Choose a day for the filter of ${column.name}, such as 2025-03-01.`);
    const ofTexts = OPERATORS[sign](term, text, text);
    return holdsText(column) ? ofTexts : sql`(${ofTexts} OR ${dayOfNumbers(term, sign, startMs)})`;
  }

  if (!Object.hasOwn(OPERATORS, operator)) throw new Error(`There is no filter ${operator}.`);
  const number = holdsText(column) ? null : readNumber(text);
  if (!holdsText(column) && "<≤>≥".includes(operator) && number === null && ODD_NUMBER.test(text))
    throw new Error(`${text} is no number here. Write it like 1234.5, with at most 64 bits.`);
  return OPERATORS[operator](term, number ?? text, text);
}

/**
 * Returns a condition for each word of a search. The word must be in a column, or in a name of a parent
 * row. Words in double quotes stay together.
 * @param {Table} table
 * @param {string} search
 */
export function wordConditions(table, search) {
  const words = [...search.matchAll(/"([^"]+)"|\S+/g)].map(([word, phrase]) => phrase ?? word.replace(/(?<=.),$/, ""));
  return words.map((word) => {
    const tests = table.columns.map((it) => contains(sql`t.${quoted(it.name)}`, word));
    for (const key of table.foreignKeys) {
      const names = namingColumns(key).map((name) => contains(sql`p.${quoted(name)}`, word));
      if (names.length === 0) continue;
      tests.push(sql`t.${quoted(key.from[0])} IN (SELECT p.${quoted(key.to[0])} FROM ${quoted(key.parent.name)} AS p
        WHERE ${joined(names, " OR ")})`);
    }
    return sql`(${joined(tests, " OR ")})`;
  });
}
