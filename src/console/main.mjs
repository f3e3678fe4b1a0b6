// The frame of the console: signing in, the menu, and the page that the URL's fragment names.

import { Problem, json, pause, token } from "./api.mjs";
import { backups } from "./backups.mjs";
import { changes } from "./changes.mjs";
import { cluster } from "./cluster/cluster.mjs";
import { data } from "./data/data.mjs";
import { button, element, failure, form, go, menuLink, note, optionsOf, span } from "./dom.mjs";
import { editor } from "./editor/editor.mjs";
import { events } from "./events.mjs";
import { history } from "./history/history.mjs";
import { measure } from "./cluster/rates.mjs";
import { askOtherTabs, signInEverywhere, signOutEverywhere } from "./tabs.mjs";

/** @type {Map<string, (page: import("./api.mjs").Page) => Promise<void>>} */
const PAGES = new Map([
  ["Cluster", cluster],
  ["Data", data],
  ["SQL", editor],
  ["History", history],
  ["Changes", changes],
  ["Events", events],
  ["Backups", backups],
]);

/** With more databases, the menu has a search instead of a list. */
const LISTED_MAX = 200;

/** The old page stays for this long while the new one loads, so that a quick change does not flicker. */
const OLD_PAGE_MS = 400;

/** Pause between two samples for the charts, while another page is shown. */
const MEASURE_EVERY_MS = 10_000;

const needsToken = document.documentElement.dataset.access === "users";
let shown = new AbortController();

/**
 * @param {HTMLElement} main
 * @param {Node[]} before
 */
function signIn(main, ...before) {
  const input = element("input", {
    type: "password",
    required: true,
    size: 40,
    autocomplete: "off",
    className: "first",
  });
  const fields = form(
    () => signInEverywhere(input.value),
    element("label", {}, "Token ", input),
    element("button", { className: "primary" }, "Sign in"),
  );
  fields.classList.add("sign-in");
  main.replaceChildren(...before, fields, note("`quire user token NAME` makes a token."));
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
  const names = optionsOf(Object.keys(caller.roles), database);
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

function themeButton() {
  const { style } = document.documentElement;
  const toggle = () => {
    const isDark = style.colorScheme
      ? style.colorScheme === "dark"
      : matchMedia("(prefers-color-scheme: dark)").matches;
    style.colorScheme = isDark ? "light" : "dark";
    localStorage.setItem("theme", style.colorScheme);
  };
  return button("◐", toggle, { className: "quiet", ariaLabel: "Dark or light theme", title: "Dark or light theme" });
}

/**
 * @param {string} page
 * @param {string} database
 * @param {import("./api.mjs").Caller} caller
 * @param {string | null} tab
 */
function menu(page, database, caller, tab) {
  const links = [...PAGES.keys()].map((name) => menuLink(name, { page: name, database }, name === page));
  const [chooser, ...suggestions] = caller.next ? search(database, caller) : [list(database, caller)];
  chooser.id = "database";
  chooser.ariaLabel = "Database";
  chooser.onchange = () => go({ page, database: chooser.value, ...(tab && { tab }) });
  return [
    chooser,
    ...suggestions,
    element("nav", { className: "tabs", ariaLabel: "Pages" }, ...links),
    span(caller.user ?? "", "faint user"),
    themeButton(),
    button("Sign out", signOutEverywhere, { hidden: !token.get(), className: "quiet" }),
  ];
}

/**
 * @param {HTMLElement} header
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 */
async function build(header, main, signal) {
  document.title = "Quire";
  if (needsToken && !token.get()) return askOtherTabs().then(() => signIn(main));
  try {
    const params = new URLSearchParams(location.hash.slice(1));
    const caller = await callerWith("", signal);
    const named = params.get("database");
    if (named && caller.next && !named.includes("*") && !Object.hasOwn(caller.roles, named)) {
      Object.assign(caller.roles, (await callerWith(named, signal)).roles);
    }
    const names = Object.keys(caller.roles);
    const page = params.get("page") || "Cluster";
    const database = params.get("database") || (names[0] ?? "");
    if (database && !params.get("database")) {
      // After a reload, another database may be the first one.
      params.set("database", database);
      window.history.replaceState(null, "", `#${params}`);
    }
    const subject = params.has("commit") ? `Version ${params.get("commit")}` : params.get("table");
    if (!signal.aborted) document.title = [subject, page, database, "Quire"].filter(Boolean).join(" · ");
    header.append(...menu(page, database, caller, params.get("tab")));
    if (!PAGES.has(page)) throw new Error(`There is no page ${page}. Choose one above.`);
    if (database && !names.includes(database) && page !== "Cluster") {
      throw new Error(`There is no database ${database} that you may read. Choose one above.`);
    }
    if (!database && !["Cluster", "Backups"].includes(page)) {
      return main.append(note("There is no database that you may read. `quire database create NAME` makes one."));
    }
    await PAGES.get(page)?.({ main, signal, caller, database, params });
  } catch (error) {
    // Without a menu, the 403 came from `/caller`: the token has no rights at all.
    const status = error instanceof Problem ? error.status : 0;
    if (status === 401 || (status === 403 && header.childElementCount === 1)) signIn(main, failure(error));
    else main.append(failure(error));
  }
}

/** Saves the focus and the scroll positions. The returned function restores them, by the elements' ids. */
function saveFocusAndScroll() {
  const focused = document.activeElement?.id ?? "";
  const listTop = document.getElementById("tables")?.scrollTop;
  const grid = document.querySelector(".browser .scroll");
  const gridLeft = grid?.scrollLeft;
  return () => {
    document.getElementById("tables")?.scrollTo({ top: listTop });
    document.getElementById(grid?.id ?? "")?.scrollTo({ left: gridLeft });
    const wanted = document.querySelector(".first") ?? document.getElementById(focused);
    if (document.activeElement === document.body && wanted instanceof HTMLElement) wanted.focus();
  };
}

async function show() {
  shown.abort();
  shown = new AbortController();
  const { signal } = shown;

  // Closing a dialog gives the focus back to its button.
  for (const dialog of [...document.querySelectorAll("dialog")].reverse()) dialog.close();
  const restoreFocusAndScroll = saveFocusAndScroll();

  // The old page may belong to another database. So only an inert clone stays while the new one loads.
  const [oldHeader, oldMain] = document.body.children;
  const picture = Object.assign(oldMain.cloneNode(true), { inert: true, ariaHidden: "true" });
  oldMain.replaceWith(picture);
  restoreFocusAndScroll();

  const header = element("header", {}, element("strong", {}, "Quire"));
  const main = element("main");
  const built = build(header, main, signal);
  await Promise.race([built, pause(OLD_PAGE_MS)]);
  if (signal.aborted) return;
  oldHeader.replaceWith(header);
  document.body.replaceChild(main, picture);
  restoreFocusAndScroll();
  await built;
  if (!signal.aborted) restoreFocusAndScroll();
}

function measureInBackground() {
  const isSignedIn = document.querySelector("header nav") && !document.querySelector("[type=password]");
  if (document.hidden || !isSignedIn || document.querySelector(".charts")) return;
  // A missing sample shows as a gap.
  measure(AbortSignal.timeout(MEASURE_EVERY_MS)).catch(() => {});
}

document.documentElement.style.colorScheme = localStorage.getItem("theme") ?? "";
addEventListener("hashchange", show);
setInterval(measureInBackground, MEASURE_EVERY_MS);
show();

// A held Enter would press a button again and again, and so repeat its write.
document.addEventListener("keydown", (event) => {
  if (event.repeat && event.key === "Enter" && event.target instanceof HTMLButtonElement) event.preventDefault();
});
