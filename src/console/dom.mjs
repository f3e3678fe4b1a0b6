// Builds elements. A string always becomes text, never HTML.

/** @typedef {Node | string} Child */
/** @typedef {Record<string, string> | URLSearchParams} UrlParams The fragment of a console URL. */

/** Time for which a success message is shown. A failure stays until it is closed. */
const ANNOUNCED_MS = 8000;

/** Matches where style.css has room for the list of tables. */
const WIDE = matchMedia("(min-width: 761px)");
WIDE.onchange = () => document.getElementById("tables")?.toggleAttribute("open", WIDE.matches);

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

/** @type {(text: string, className: string) => HTMLElement} */
export const span = (text, className) => element("span", { className }, text);

/** @param {string} text */
export const code = (text) => element("code", {}, text);

/** @param {string} text */
export const heading = (text) => element("h2", {}, text);

/** @param {Child[]} children */
export const bar = (...children) => element("div", { className: "bar" }, ...children);

/**
 * Makes a paragraph. A command such as `quire health` loses its backticks, but a user's name keeps any.
 * @param {string} text
 */
export function note(text, className = "faint") {
  const parts = text.split(/`(quire [^`]*)`/).map((part, at) => (at % 2 === 1 ? code(part) : part));
  return element("p", { className }, ...parts);
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export const failure = (error) => Object.assign(note(messageOf(error), "notice bad"), { role: "alert" });

/** @param {string} text */
export const warning = (text) => note(text, "notice");

/**
 * Links to a page of the console.
 * @param {Child} content
 * @param {UrlParams} params
 * @param {Partial<HTMLAnchorElement>} properties
 */
export function link(content, params, properties = {}) {
  return element("a", { href: `#${new URLSearchParams(params)}`, ...properties }, content);
}

/** @type {(text: string, params: UrlParams, isCurrent: boolean) => HTMLElement} */
export const menuLink = (text, params, isCurrent) =>
  link(text, params, { id: `to-${new URLSearchParams(params)}`, ariaCurrent: isCurrent ? "page" : null });

/** Builds the page again. */
export const reload = () => dispatchEvent(new HashChangeEvent("hashchange"));

/** @param {UrlParams} params */
export function go(params) {
  const hash = `#${new URLSearchParams(params)}`;
  if (hash === location.hash) reload();
  else location.hash = hash;
}

/**
 * @param {string} text
 * @param {() => unknown} onclick
 * @param {Partial<HTMLButtonElement>} properties
 */
export function button(text, onclick, properties = {}) {
  return element("button", { type: "button", onclick: () => void onclick(), ...properties }, text);
}

/**
 * Makes a button that shows the result of `work`, or its error, in `output`.
 * @param {string} text
 * @param {HTMLElement} output
 * @param {() => Promise<Child[] | void>} work
 */
export function action(text, output, work, className = "") {
  const start = async () => {
    // A disabled button would lose the keyboard's focus.
    if (made.ariaDisabled) return;
    made.ariaDisabled = "true";
    await fill(output, work);
    made.ariaDisabled = null;
  };
  const made = button(text, start, { className });
  return made;
}

/**
 * @param {HTMLElement} output
 * @param {() => Promise<Child[] | void>} work
 */
export async function fill(output, work) {
  output.replaceChildren(note("Working…"));
  output.replaceChildren(...((await work().catch((error) => [failure(error)])) ?? []));
}

/**
 * @param {() => void} submit
 * @param {Child[]} children
 */
export function form(submit, ...children) {
  const made = element("form", { className: "bar" }, ...children);
  made.onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  return made;
}

/** @type {(names: string[], chosen?: string) => HTMLOptionElement[]} */
export const optionsOf = (names, chosen) => names.map((name) => new Option(name, name, false, name === chosen));

/** @type {(label: string, names: string[], chosen?: string) => HTMLSelectElement} */
export const select = (label, names, chosen) => element("select", { ariaLabel: label }, ...optionsOf(names, chosen));

/** @param {Child[]} cells */
export const tableRow = (cells) => element("tr", {}, ...cells.map((it) => element("td", {}, it)));

/**
 * @param {Child[]} columns
 * @param {Child[][]} rows
 */
export function table(columns, rows, className = "") {
  const headers = columns.map((name, at) => {
    const hasNumbers = rows.some(({ [at]: cell }) => cell instanceof HTMLElement && cell.className === "number");
    return element("th", { scope: "col", className: hasNumbers ? "number" : "" }, name);
  });
  const head = element("thead", {}, element("tr", {}, ...headers));
  const whole = element("table", { className }, head, element("tbody", {}, ...rows.map(tableRow)));
  return element("div", { className: "scroll", tabIndex: 0 }, whole);
}

/**
 * Makes the sidebar with the list of tables. On a phone, the list is collapsed.
 * @param {{ name: string, item: HTMLElement }[]} tables
 */
export function tableList(tables) {
  const search = element("input", { type: "search", placeholder: "Find a table", ariaLabel: "Find a table" });
  search.oninput = () => {
    for (const { name, item } of tables) item.hidden = !name.toLowerCase().includes(search.value.toLowerCase());
  };
  const list = element("nav", { ariaLabel: "Tables" }, ...tables.map((it) => it.item));
  return element("details", { id: "tables", open: WIDE.matches }, element("summary", {}, "Tables"), search, list);
}

/**
 * Opens a dialog, which ends with its page.
 * @param {HTMLElement} main
 * @param {string} title
 * @param {Child[]} children
 */
export function dialog(main, title, ...children) {
  const close = button("×", () => made.close(), { ariaLabel: "Close", className: "quiet" });
  const top = element("div", { className: "bar top" }, heading(title), close);
  const made = element("dialog", { ariaLabel: title, onclose: () => made.remove() }, top, ...children);
  main.append(made);
  made.showModal();
  return made;
}

/**
 * Shows an outcome, even if the user has left its page.
 * @param {string} text
 * @param {"good" | "bad"} kind
 * @param {Child[]} more
 */
export function announce(text, kind, ...more) {
  const message = note(text, `notice ${kind}`);
  message.append(
    ...more,
    button("×", () => message.remove(), { ariaLabel: "Dismiss", className: "quiet" }),
  );
  document.querySelector("footer")?.replaceChildren(message);
  if (kind === "good") setTimeout(() => message.remove(), ANNOUNCED_MS);
}

/** Removes a success message, which could be mistaken for the result of the next action. */
export const forgetSuccess = () => document.querySelector("footer .good")?.remove();

/**
 * @param {string} name
 * @param {Blob} content
 */
export function download(name, content) {
  const href = URL.createObjectURL(content);
  element("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
