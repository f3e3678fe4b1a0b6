// Offers the names of tables and columns, and SQL's words, while the user types.

/** @import { Table } from "../schema.mjs" */

import { element, span } from "../dom.mjs";
import { quoted } from "../sql.mjs";

const OFFERS_MAX = 8;

/** Reserved words, which need quotes as names, and other keywords. The most used come first. */
const KEYWORDS =
  `SELECT FROM WHERE ORDER GROUP BY LIMIT JOIN LEFT INSERT INTO VALUES UPDATE SET DELETE CREATE TABLE INDEX AND OR
  NOT NULL DISTINCT HAVING RETURNING DESC ADD ALL ALTER AS AUTOINCREMENT BETWEEN CASE CAST CHECK COLLATE COLUMN COMMIT CONSTRAINT
  CROSS CURRENT_DATE CURRENT_TIME CURRENT_TIMESTAMP DEFAULT DEFERRABLE DROP ELSE END ESCAPE EXCEPT EXISTS FALSE FOREIGN FULL IF IN
  INDEXED INNER INTEGER INTERSECT IS ISNULL KEY LIKE NATURAL NOTHING NOTNULL OFFSET ON OUTER PRAGMA PRIMARY RAISE REFERENCES RIGHT
  THEN TO TRANSACTION TRIGGER TRUE UNION UNIQUE USING VIEW WHEN WITH`.split(/\s+/);

/** Strings, quoted names and comments. The last one may be unfinished. */
const QUOTED = /'[^']*'?|"[^"]*"?|`[^`]*`?|\[[^\]]*\]?|--.*|\/\*[^]*?(?:\*\/|$)/g;

/** @typedef {{ name: string, text: string, kind: string }} Offer */

/** @param {string} name */
export function written(name) {
  return /^[A-Za-z_]\w*$/.test(name) && !KEYWORDS.includes(name.toUpperCase()) ? name : String(quoted(name));
}

/**
 * @param {Table[]} tables
 * @param {string} text
 * @param {number} caret
 */
function offersAt(tables, text, caret) {
  const before = text.slice(0, caret).replace(QUOTED, " ").slice(-200);
  const [, qualifier, word = ""] = before.match(/(?:(\w+)\.)?([\p{L}\d_]*)$/u) ?? [];
  if (!word && !qualifier) return { word, offers: [] };

  // A qualifier is a table's name, or its alias: the word after that name.
  const words = text
    .toLowerCase()
    .split(/[^\p{L}\d_]+/u)
    .filter((it) => it !== "as");
  const alias = qualifier?.toLowerCase();
  /** @param {string} name */
  const isMeant = (name) =>
    alias
      ? name === alias || words.some((it, at) => it === name && words[at + 1] === alias)
      : text.toLowerCase().includes(name);
  const meant = tables.filter((table) => isMeant(table.name.toLowerCase()));

  /** @type {(name: string, kind: string) => Offer} */
  const offer = (name, kind) => ({ name, text: written(name), kind });
  const columns = (meant.length > 0 || alias ? meant : tables).flatMap((table) =>
    table.columns.map((it) => offer(it.name, table.name)),
  );
  const names = tables.map((table) => offer(table.name, table.type));
  const keywords = KEYWORDS.map((name) => ({ name, text: name, kind: "" }));
  let all = [...columns, ...names, ...keywords];
  if (alias) all = columns;
  else if (/\b(from|join|into|update|table)\s+\S*$/i.test(before)) all = names;

  const fitting = all.filter(({ name }) => name.toLowerCase().startsWith(word.toLowerCase()));
  const offers = [...new Map(fitting.map((it) => [it.text, it])).values()].slice(0, OFFERS_MAX);
  return { word, offers: offers.every((it) => it.text === word) ? [] : offers };
}

/**
 * Replaces the selection so that Ctrl+Z can undo it, which only this old command allows.
 * @param {HTMLTextAreaElement} input
 * @param {string} text
 */
export function insert(input, text) {
  input.focus();
  document.execCommand("insertText", false, text);
}

/**
 * Returns `input` with its list of offers. Tab takes the marked offer, and Escape closes the list.
 * @param {HTMLTextAreaElement} input
 * @param {Table[]} tables
 */
export function withCompletion(input, tables) {
  const list = element("div", { id: "offers", role: "listbox", ariaLabel: "Completions" });
  input.ariaAutoComplete = "list";
  input.setAttribute("aria-controls", list.id);
  let marked = 0;

  const close = () => list.replaceChildren();
  /** @param {number} at */
  const mark = (at) => {
    marked = (at + list.childElementCount) % list.childElementCount;
    for (const [index, item] of [...list.children].entries()) item.ariaSelected = String(index === marked);
    input.setAttribute("aria-activedescendant", `offer-${marked}`);
  };

  input.addEventListener("input", () => {
    const caret = input.selectionStart;
    const { word, offers } = offersAt(tables, input.value, caret);
    const items = offers.map(({ text, kind }, at) => {
      const onclick = () => {
        input.setSelectionRange(caret - word.length, caret);
        insert(input, text);
        close();
      };
      return element("div", { id: `offer-${at}`, role: "option", onclick }, text, span(kind, "faint"));
    });
    list.replaceChildren(...items);
    mark(0);
  });
  input.addEventListener("keydown", (event) => {
    if (list.childElementCount === 0) return;
    if (event.key === "ArrowDown") mark(marked + 1);
    else if (event.key === "ArrowUp") mark(marked - 1);
    else if (event.key === "Tab" && !event.shiftKey) list.children[marked].dispatchEvent(new MouseEvent("click"));
    else return close();
    event.preventDefault();
  });
  input.addEventListener("blur", close);
  input.addEventListener("click", close);
  // A click on an offer must not take the focus, which would close the list first.
  list.onmousedown = (event) => event.preventDefault();
  return element("div", { className: "editor" }, input, list);
}
