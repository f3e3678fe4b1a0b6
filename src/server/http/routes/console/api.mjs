// Calls the node's public routes, with the user's token. The token lives as long as the tab.

/** @typedef {null | string | { number: string } | { base64: string }} Value */
/** @typedef {{ columns: string[], rows: Value[][], changes?: { number: string } }} Result */
/** @typedef {{ user: string | null, is_admin: boolean, roles: Record<string, string>, next?: string | null }} Caller */

/**
 * @typedef {object} Page
 * @property {HTMLElement} main
 * @property {AbortSignal} signal Ends when the user leaves the page.
 * @property {Caller} caller
 * @property {string} database Empty if the user may read none.
 * @property {URLSearchParams} place
 */

/** Size of a result after which the rest is not read. */
const RESULT_MAX = 4 << 20;

export const token = {
  get: () => sessionStorage.getItem("token") ?? "",
  /** @param {string} text */
  set: (text) => sessionStorage.setItem("token", text.trim()),
};

/**
 * @param {string} path
 * @param {RequestInit} options
 */
export async function call(path, options = {}) {
  const headers = new Headers(options.headers);
  if (token.get()) headers.set("Authorization", `Bearer ${token.get()}`);
  // Without credentials, the browser asks for no password of its own.
  const response = await fetch(path, { ...options, headers, credentials: "omit", cache: "no-store" });
  if (response.ok) return response;
  const problem = await response.json().catch(() => ({ message: `status ${response.status}` }));
  throw new Error(problem.message, { cause: response.status });
}

/** @type {(path: string, options?: RequestInit) => Promise<any>} */
export const json = async (path, options) => (await call(path, options)).json();

/** @param {string} database */
export const pathOf = (database) => `/db/${encodeURIComponent(database)}`;

/** @param {string} name */
export const quoted = (name) => `"${name.replaceAll('"', '""')}"`;

/**
 * Yields the body as it arrives.
 * @param {Response} response
 */
export async function* texts(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let next; reader && !(next = await reader.read()).done; ) yield next.value;
  } finally {
    reader?.cancel().catch(() => {});
  }
}

/**
 * Keeps the digits of each number, which may have 64 bits.
 * @type {(key: string, value: unknown, context?: { source: string }) => unknown}
 */
const exact = (_, value, context) =>
  typeof value === "number" ? { number: context?.source ?? String(value) } : value;

/**
 * Returns the complete rows of an answer that is cut short.
 * @param {string} text
 */
function wholeRows(text) {
  let [depth, end, isText] = [0, text.indexOf('"rows":[') + 8, false];
  for (let at = end; at < text.length; at++) {
    if (text[at] === "\\") at++;
    else if (text[at] === '"') isText = !isText;
    else if (!isText && text[at] === "[") depth++;
    else if (!isText && text[at] === "]" && --depth === 0) end = at + 1;
  }
  return `${text.slice(0, end)}]}`;
}

/**
 * Runs SQL as one transaction. A result that is cut short has no `changes`.
 * @param {Pick<Page, "database" | "signal">} page
 * @param {string} sql
 * @param {unknown[]} args
 * @returns {Promise<Result>}
 */
export async function query({ database, signal }, sql, args = []) {
  const body = JSON.stringify({ sql, args });
  let text = "";
  for await (const piece of texts(await call(`${pathOf(database)}/query`, { method: "POST", body, signal }))) {
    text += piece;
    if (text.length > RESULT_MAX) return JSON.parse(wholeRows(text), exact);
  }
  return JSON.parse(text, exact);
}

/**
 * @param {number} ms
 * @returns {Promise<void>}
 */
export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
