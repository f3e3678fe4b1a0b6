// SQLite's values: how the page shows them, and how it reads a typed number.

import { element, note, span } from "./dom.mjs";
import { jsonbText } from "./jsonb.mjs";
import { INTEGER, toHex } from "./sql.mjs";

/** @typedef {{ base64: string, type?: "text" }} Bytes A blob, or a text that is not UTF-8. */
/** @typedef {{ omitted: number, start?: string | Bytes }} Shortened `omitted` is the size of the whole value. */
/** @typedef {null | string | { number: string } | Bytes | Shortened} Value */

/** Characters of a text, and of a blob's base64, that a cell shows. */
const TEXT_SHOWN_MAX = 2000;
const BASE64_SHOWN_MAX = 32;

/** @type {(value: Value) => value is Shortened} */
export const isShortened = (value) => typeof value === "object" && value !== null && "omitted" in value;

/** @type {(first: Value | undefined, second: Value | undefined) => boolean} */
export const isSame = (first, second) => JSON.stringify(first) === JSON.stringify(second);

/** @type {(number: number, noun: string) => string} */
export const counted = (number, noun) => `${number.toLocaleString()} ${noun}${number === 1 ? "" : "s"}`;

/** @type {(number: number, noun: string) => HTMLElement[]} */
export const notShown = (number, noun) => (number > 0 ? [note(`Not shown: ${counted(number, noun)}.`)] : []);

/** @param {number} value */
export const rounded = (value) => value.toLocaleString(undefined, { maximumSignificantDigits: 3 });

/** @param {number} bytes */
export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return power === 0 ? counted(bytes, "byte") : `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB`;
}

/** @param {number | null} seconds */
export function duration(seconds) {
  if (seconds === null) return "";
  return seconds < 1 ? `${rounded(seconds * 1000)} ms` : `${rounded(seconds)} s`;
}

/** @param {number | string} moment */
export const time = (moment) => new Date(moment).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

/** @param {number | string} value */
export const figure = (value) => span(value.toLocaleString(), "number");

/**
 * @param {Value} value
 * @returns {HTMLElement}
 */
export function shown(value) {
  if (value === null) return span("NULL", "null");
  if (typeof value === "string") {
    const text = value.length > TEXT_SHOWN_MAX ? `${value.slice(0, TEXT_SHOWN_MAX)}…` : value;
    return element("span", { className: "text" }, text);
  }
  if ("number" in value) return span(value.number, "number");
  if ("omitted" in value) {
    const start =
      value.start === undefined ? [] : [" ", shown(value.start), typeof value.start === "string" ? "…" : ""];
    return element("span", {}, span(size(value.omitted), "badge"), ...start);
  }
  const json = value.type ? null : jsonbText(value.base64);
  if (json !== null) return element("span", {}, span("JSONB", "badge"), " ", shown(json));
  const rest = value.base64.length > BASE64_SHOWN_MAX ? "…" : "";
  return span(`x'${toHex(value.base64.slice(0, BASE64_SHOWN_MAX))}'${rest}${value.type ? " as text" : ""}`, "faint");
}

/**
 * Shows a column of a changed row. A missing side is undefined.
 * @param {Value | undefined} before
 * @param {Value | undefined} after
 */
export function difference(before, after) {
  if (before === undefined || after === undefined || isSame(before, after)) return shown(before ?? after ?? null);
  return element("span", {}, element("del", {}, shown(before)), " → ", element("ins", {}, shown(after)));
}

/**
 * Returns null unless the text is a float or a 64-bit integer.
 * @param {string} typed
 */
export function readNumber(typed) {
  const text = typed.trim();
  if (INTEGER.test(text)) {
    const whole = BigInt(text);
    return BigInt.asIntN(64, whole) === whole ? { number: String(whole) } : null;
  }
  if (!/^-?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?$/i.test(text) || !Number.isFinite(Number(text))) return null;
  const digits = String(Number(text));
  return { number: INTEGER.test(digits) ? `${digits}.0` : digits };
}
