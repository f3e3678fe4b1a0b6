// The input for one column of a row: a type, and a text.
//
// Invariant: a field that the user has left alone gives no value. A value that a text field cannot
// hold exactly is never put into one.

/** @import { Column } from "../schema.mjs" */
/** @import { Value } from "../values.mjs" */

import { element, select } from "../dom.mjs";
import { toHex } from "../sql.mjs";
import { isShortened, readNumber, size } from "../values.mjs";

const TYPES = ["text", "number", "blob", "NULL"];

/**
 * Returns the type that a user most likely types into an empty field.
 * @param {Column} column
 */
function usualType({ type }) {
  if (/INT|REAL|FLOA|DOUB|NUM|DEC|BOOL/i.test(type)) return "number";
  return /BLOB/i.test(type) ? "blob" : "text";
}

/**
 * @param {Column} column
 * @param {Value | undefined} value Undefined in a new row.
 * @returns {{ type: string, text?: string, hint?: string, lineEnd?: string }}
 */
function initial(column, value) {
  if (value === undefined) return { type: "default", hint: column.fallback ?? "" };
  if (value === null) return { type: "NULL" };
  if (isShortened(value)) return { type: "keep", hint: `${size(value.omitted)}, too large to edit` };
  if (typeof value === "string") {
    // A text field turns each line end into \n.
    const lineEnds = [...new Set(value.match(/\r\n|\r|\n/g))];
    if (lineEnds.length > 1) return { type: "keep", hint: `Mixed line ends, which an edit would change:\n${value}` };
    return { type: "text", text: value, lineEnd: lineEnds.at(0) };
  }
  if ("number" in value) return { type: "number", text: value.number };
  return value.type ? { type: "keep", hint: "A text that is not UTF-8" } : { type: "blob", text: toHex(value.base64) };
}

/**
 * @param {string} name
 * @param {string} type
 * @param {string} text
 * @returns {Value}
 */
function parse(name, type, text) {
  if (type === "NULL") return null;
  if (type === "text") return text;
  if (type === "number") {
    const number = readNumber(text);
    if (number) return number;
    throw new Error(`${name}: write a number such as 12.5, or an integer of at most 64 bits; or choose another type.`);
  }
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 === 1 || /[^0-9a-f]/i.test(digits))
    throw new Error(`${name}: write a blob as pairs of hexadecimal digits.`);
  return { base64: btoa(digits.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16)))) };
}

/**
 * @param {Column} column
 * @param {Value | undefined} value Undefined in a new row.
 * @param {boolean} isEditable
 */
export function field(column, value, isEditable) {
  const { name } = column;
  const start = initial(column, value);
  const type = select(`Type of ${name}`, [...new Set([...TYPES, start.type])], start.type);
  const input = element("textarea", { rows: 1, spellcheck: false, ariaLabel: name, value: start.text ?? "" });
  const startText = input.value;
  type.disabled = !isEditable;

  const followType = () => {
    const hasText = ["text", "number", "blob"].includes(type.value);
    if (!hasText) input.value = "";
    input.placeholder = hasText ? "" : type.value === "NULL" ? "NULL" : (start.hint ?? "");
    // A stray keystroke must not replace a value that the user cannot see.
    input.readOnly = !isEditable || type.value === "keep";
    whole.classList.toggle("changed", isChanged());
  };
  const isChanged = () => type.value !== start.type || input.value !== startText;
  type.onchange = followType;
  input.oninput = () => {
    if (["NULL", "default"].includes(type.value)) type.value = usualType(column);
    followType();
  };

  const details = [column.keyPlace > 0 ? "key" : "", column.type.toLowerCase(), column.isGenerated ? "generated" : ""];
  const label = element("span", {}, name, element("small", {}, details.filter(Boolean).join(" · ")));
  const whole = element("div", { className: "field" }, label, input, type);
  followType();

  /** Returns undefined unless the user has changed the field. */
  const read = () =>
    isChanged() ? parse(name, type.value, input.value.replaceAll("\n", start.lineEnd ?? "\n")) : undefined;
  return { name, element: whole, read };
}
