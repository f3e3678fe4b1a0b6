// Builds SQL. In sql`...`, each ${} is a value, unless it is an `Sql` object.
//
// Invariant: no name or value can inject SQL, and a value that the node has shortened is refused.

/** @import { Value } from "./values.mjs" */

export const INTEGER = /^-?\d+$/;
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/;

export class Sql {
  /**
   * @param {(string | { value: Value })[]} parts
   * @param {Record<string, unknown>} [named] For a user's own SQL, the values of its parameters.
   */
  constructor(parts, named) {
    this.parts = parts;
    this.named = named;
  }

  /** Returns the statement as it is sent. A float is a parameter, because SQLite may round a literal. */
  bound() {
    const sql = this.parts.map((part) => (typeof part === "string" ? part : "?")).join("");
    const values = this.parts.filter((part) => typeof part !== "string").map((part) => part.value);
    return { sql, args: this.named ?? values.map(toJson) };
  }

  /** Returns the statement as the user sees it. */
  toString() {
    return this.parts.map((part) => (typeof part === "string" ? part : literal(part.value))).join("");
  }
}

/** @type {(text: string) => unknown} */
export const rawJson = (text) => Reflect.get(JSON, "rawJSON")(text);

/** @param {Value} value */
export const toJson = (value) =>
  value && typeof value === "object" && "number" in value ? rawJson(value.number) : value;

/** @param {string} base64 */
export const toHex = (base64) =>
  Array.from(atob(base64), (it) => it.charCodeAt(0).toString(16).padStart(2, "0")).join("");

/** @param {Value} value */
export function literal(value) {
  if (value === null) return "NULL";
  if (typeof value === "string") {
    // A text field would change these characters.
    const escaped = value.replaceAll("'", "''").replace(/[\0\r]/g, (it) => `' || char(${it.charCodeAt(0)}) || '`);
    return `'${escaped}'`;
  }
  if ("number" in value && NUMBER.test(value.number)) return String(value.number);
  if ("base64" in value) return value.type ? `CAST(x'${toHex(value.base64)}' AS TEXT)` : `x'${toHex(value.base64)}'`;
  throw new Error("This value is not whole, so the console cannot use it in SQL.");
}

/** @param {Value | Sql} item */
function partsOf(item) {
  if (item instanceof Sql) return item.parts;
  if (typeof item === "string") return [{ value: item }];
  if (item && "base64" in item && !item.type) return [{ value: item }];

  const text = literal(item);
  const isFloat = !INTEGER.test(text) && Number.isFinite(Number(text));
  return [isFloat ? { value: item } : text];
}

/**
 * @param {TemplateStringsArray} texts
 * @param {(Value | Sql)[]} items
 */
export function sql(texts, ...items) {
  return new Sql(texts.flatMap((text, at) => (at < items.length ? [text, ...partsOf(items[at])] : [text])));
}

/** @param {(Value | Sql)[]} items */
export function joined(items, separator = ", ") {
  return new Sql(items.flatMap((item, at) => (at > 0 ? [separator, ...partsOf(item)] : partsOf(item))));
}

/**
 * Quotes a name, or a table and its column. SQLite would take an unqualified unknown column for a text.
 * @param {string[]} names
 */
export const quoted = (...names) => new Sql([names.map((name) => `"${name.replaceAll('"', '""')}"`).join(".")]);

/** @param {number} number */
export const integer = (number) => ({ number: String(number) });

/** @param {Sql[]} conditions */
export const where = (conditions) => (conditions.length > 0 ? sql`\nWHERE ${joined(conditions, "\n  AND ")}` : sql``);

const COMMENT = /--[^\n]*|\/\*[^]*?(?:\*\/|$)/;
const IN_QUOTES = /'(?:[^']|'')*'?|"(?:[^"]|"")*"?|`(?:[^`]|``)*`?|\[[^\]]*\]?/;
const WORD = /[:@?]?[\w$\u0080-\uffff]+/;
const TOKEN = new RegExp([COMMENT, IN_QUOTES, WORD, /\S/].map((it) => it.source).join("|"), "g");

/**
 * Splits SQL into words, quoted texts, parameters and signs, without its comments.
 * @param {string} text
 */
export const tokens = (text) => (text.match(TOKEN) ?? []).filter((it) => !/^(--|\/\*)/.test(it));
