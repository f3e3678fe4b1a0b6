// The frame of the console: signing in, the menu, and the page that the URL's fragment names.

import { json, token } from "./api.mjs";
import { backups } from "./backups.mjs";
import { changes } from "./changes.mjs";
import { cluster } from "./cluster.mjs";
import { data } from "./data.mjs";
import { element, failure, link, note, span } from "./dom.mjs";
import { editor } from "./editor.mjs";
import { history } from "./history.mjs";

/** @type {Map<string, (page: import("./api.mjs").Page) => Promise<void>>} */
const PAGES = new Map([
  ["Cluster", cluster],
  ["Data", data],
  ["SQL", editor],
  ["Changes", changes],
  ["Backups", backups],
  ["History", history],
]);

/** With more databases, the menu has a search instead of a list. */
const LISTED_MAX = 200;

const needsToken = document.documentElement.dataset.access === "users";
let shown = new AbortController();

/**
 * @param {HTMLElement} main
 * @param {Node[]} before
 */
function signIn(main, ...before) {
  const input = element("input", { type: "password", required: true, size: 50, autocomplete: "off" });
  const label = element("label", {}, "Token ", input);
  const form = element("form", { className: "row" }, label, element("button", {}, "Sign in"));
  form.onsubmit = (event) => {
    event.preventDefault();
    token.set(input.value);
    show();
  };
  main.replaceChildren(...before, form, note("`quire user token NAME` makes a token."));
  input.focus();
}

/**
 * Asks who the caller is, and for its roles on the first databases whose names begin with `prefix`.
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<import("./api.mjs").Caller>}
 */
function callerWith(prefix, signal) {
  return json(`/caller?${new URLSearchParams({ prefix, limit: `${LISTED_MAX}` })}`, { signal });
}

/**
 * @param {string} database
 * @param {import("./api.mjs").Caller} caller
 */
function list(database, caller) {
  const names = Object.keys(caller.roles).map((name) => new Option(name, name, false, name === database));
  // A browser would show the first name, which the page does not use.
  const missing = Object.hasOwn(caller.roles, database) ? [] : [new Option("", database, false, true)];
  return element("select", {}, ...missing, ...names);
}

/**
 * A field for a name, with suggestions for what has been typed.
 * @param {string} database
 * @param {import("./api.mjs").Caller} caller
 * @returns {[HTMLInputElement, HTMLDataListElement]}
 */
function search(database, caller) {
  /** @param {import("./api.mjs").Caller} found */
  const options = (found) => Object.keys(found.roles).map((name) => new Option("", name));
  const suggestions = element("datalist", { id: "databases" }, ...options(caller));
  const input = element("input", { type: "search", value: database, autocomplete: "off" });
  input.setAttribute("list", suggestions.id);
  input.oninput = async () => {
    const typed = input.value;
    // Without an answer, the earlier suggestions stay.
    const found = await callerWith(typed, shown.signal).catch(() => null);
    if (found && typed === input.value) suggestions.replaceChildren(...options(found));
  };
  return [input, suggestions];
}

/**
 * @param {string} page
 * @param {string} database
 * @param {import("./api.mjs").Caller} caller
 */
function menu(page, database, caller) {
  const links = [...PAGES.keys()].map((name) => link(name, { page: name, database }, name === page));
  const [chooser, ...suggestions] = caller.next ? search(database, caller) : [list(database, caller)];
  chooser.onchange = () => (location.hash = `${new URLSearchParams({ page, database: chooser.value })}`);
  const signOut = element("button", { hidden: !token.get() }, "Sign out");
  signOut.onclick = () => {
    token.set("");
    location.reload();
  };
  const choice = element("label", { hidden: page === "Cluster" }, "Database ", chooser, ...suggestions);
  return [element("nav", {}, ...links), choice, span(caller.user ?? "", "faint"), signOut];
}

async function show() {
  shown.abort();
  const { signal } = (shown = new AbortController());
  // A page that is left may still write to its own elements.
  const [header, main] = [element("header", {}, element("strong", {}, "Quire")), element("main")];
  document.body.replaceChildren(header, main);
  if (needsToken && !token.get()) return signIn(main);
  try {
    const place = new URLSearchParams(location.hash.slice(1));
    const caller = await callerWith("", signal);
    const named = place.get("database");
    if (named && caller.next && !named.includes("*") && !Object.hasOwn(caller.roles, named)) {
      Object.assign(caller.roles, (await callerWith(named, signal)).roles);
    }
    const names = Object.keys(caller.roles);
    const page = place.get("page") || "Cluster";
    const database = place.get("database") || (names[0] ?? "");
    if (database && !place.get("database")) {
      // After a reload, another database may be the first one.
      place.set("database", database);
      window.history.replaceState(null, "", `#${place}`);
    }
    header.append(...menu(page, database, caller));
    if (!PAGES.has(page)) throw new Error(`There is no page ${page}. Choose one above.`);
    if (database && !names.includes(database) && page !== "Cluster") {
      throw new Error(`There is no database ${database} that you may read. Choose one above.`);
    }
    if (!database && !["Cluster", "Backups"].includes(page)) {
      return main.append(note("There is no database that you may read. `quire database create NAME` makes one."));
    }
    await PAGES.get(page)?.({ main, signal, caller, database, place });
  } catch (error) {
    // The menu is missing if the token may do nothing at all.
    const status = error instanceof Error ? error.cause : 0;
    if (status === 401 || (status === 403 && header.childElementCount === 1)) signIn(main, failure(error));
    else main.append(failure(error));
  }
}

addEventListener("hashchange", show);
show();
