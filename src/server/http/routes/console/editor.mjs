// Runs the user's SQL, or shows its query plan.

import { query } from "./api.mjs";
import { action, element, note, resultTable } from "./dom.mjs";

const ROWS_MAX = 1000;

/** The text outlives a change of page. */
let draft = "";

/**
 * @param {import("./api.mjs").Page} page
 * @param {string} sql
 */
async function run(page, sql) {
  const began = performance.now();
  const result = await query(page, sql);
  const took = `in ${Math.round(performance.now() - began)} ms`;
  if (result.columns.length === 0) return [note(`Rows changed: ${result.changes?.number}, ${took}`)];
  const count = `${result.changes ? "" : "more than "}${result.rows.length}`;
  const shown = result.rows.splice(ROWS_MAX).length > 0 ? `. The first ${ROWS_MAX} are shown` : "";
  return [note(`Rows: ${count}, ${took}${shown}`), resultTable(result)];
}

/**
 * @param {import("./api.mjs").Page} page
 * @param {string} sql
 */
async function explain(page, sql) {
  // Later statements would run.
  const bare = sql.replace(/'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--.*|\/\*[^]*?\*\//g, " ");
  if (/;[\s;]*[^\s;]/.test(bare)) throw new Error("Select one statement to explain.");
  /** @type {Map<string, number>} */
  const depths = new Map();
  const lines = (await query(page, `EXPLAIN QUERY PLAN ${sql}`)).rows.map(([id, parent, , detail]) => {
    const depth = (depths.get(JSON.stringify(parent)) ?? -1) + 1;
    depths.set(JSON.stringify(id), depth);
    return `${"  ".repeat(depth)}${detail}`;
  });
  return [element("pre", {}, lines.join("\n") || "This statement has no plan.")];
}

/** @param {import("./api.mjs").Page} page */
export async function editor(page) {
  const text = element("textarea", { rows: 8, value: draft, spellcheck: false, ariaLabel: "SQL" });
  const output = element("section");
  const chosen = () => text.value.slice(text.selectionStart, text.selectionEnd) || text.value;
  const start = action("Run", output, () => run(page, chosen()));
  const plan = action("Explain", output, () => explain(page, chosen()));
  text.oninput = () => (draft = text.value);
  text.onkeydown = (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) start.click();
  };
  const hint = note("Ctrl+Enter runs the selection, or all, as one transaction.");
  page.main.append(text, element("div", { className: "row" }, start, plan, hint), output);
  text.focus();
}
