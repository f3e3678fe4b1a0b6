// Builds elements. A string always becomes text, never HTML.

/** @typedef {Node | string} Child */

/** Characters of a value that a cell shows. */
const CELL_MAX = 2000;

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Partial<HTMLElementTagNameMap[K]>} properties
 * @param {Child[]} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function element(tag, properties = {}, ...children) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

/** @type {(text: string, className?: string) => HTMLElement} */
export const note = (text, className = "faint") => element("p", { className }, text);

/** @type {(text: string, className: string) => HTMLElement} */
export const span = (text, className) => element("span", { className }, text);

/** @param {unknown} error */
export function failure(error) {
  const text = error instanceof Error ? error.message : String(error);
  return element("p", { className: "bad", role: "alert" }, text);
}

/**
 * Links to a page of the console.
 * @param {string} text
 * @param {Record<string, string>} place
 */
export function link(text, place, isCurrent = false) {
  const href = `#${new URLSearchParams(place)}`;
  return element("a", { href, ariaCurrent: isCurrent ? "page" : null }, text);
}

/**
 * Makes a button that shows the result of `work`, or its error, in `output`.
 * @param {string} text
 * @param {HTMLElement} output
 * @param {() => Promise<Child[]>} work
 */
export function action(text, output, work) {
  const button = element("button", { type: "button" }, text);
  button.onclick = async () => {
    button.disabled = true;
    output.replaceChildren(note("Working…"));
    output.replaceChildren(...(await work().catch((error) => [failure(error)])));
    button.disabled = false;
  };
  return button;
}

/** @param {Child[]} cells */
export const tableRow = (cells) => element("tr", {}, ...cells.map((it) => element("td", {}, it)));

/**
 * @param {string[]} columns
 * @param {Child[][]} rows
 */
export function table(columns, rows, className = "") {
  const head = element("tr", {}, ...columns.map((name) => element("th", {}, name)));
  const parts = [element("thead", {}, head), element("tbody", {}, ...rows.map(tableRow))];
  return element("div", { className: "scroll" }, element("table", { className }, ...parts));
}

/** @param {string} text */
export const shorten = (text) => (text.length > CELL_MAX ? `${text.slice(0, CELL_MAX)}…` : text);

/** @param {import("./api.mjs").Value} value */
function cell(value) {
  if (value === null) return span("NULL", "faint");
  if (typeof value !== "object") return shorten(value);
  if ("number" in value) return value.number;
  const bytes = atob(value.base64);
  const hex = Array.from(bytes.slice(0, 32), (it) => it.charCodeAt(0).toString(16).padStart(2, "0"));
  return span(`x'${hex.join("")}'${bytes.length > 32 ? `… ${bytes.length} bytes` : ""}`, "faint");
}

/** @param {import("./api.mjs").Result} result */
export const resultTable = ({ columns, rows }) => table(columns, rows.map((it) => it.map(cell)), "rows");
