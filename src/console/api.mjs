// Calls the node's public routes, with the user's token. The token lives as long as the console's tabs.

/** @import { Value } from "./values.mjs" */

import { Sql } from "./sql.mjs";

/** @typedef {{ user: string | null, is_admin: boolean, roles: Record<string, string>, next?: string | null }} Caller */

/**
 * @typedef {object} Page
 * @property {HTMLElement} main
 * @property {AbortSignal} signal Ends when the user leaves the page.
 * @property {Caller} caller
 * @property {string} database Empty if the user may read none.
 * @property {URLSearchParams} params The parameters in the URL's fragment.
 */

/**
 * @typedef {object} Result
 * @property {string} statement The start of its SQL.
 * @property {string[]} columns
 * @property {Value[][]} rows
 * @property {number} rows_left_out
 * @property {number | null} changes Null unless it is an INSERT, UPDATE or DELETE.
 * @property {number} total_changes With the rows of triggers and foreign keys.
 */

/** @typedef {{ sql: Sql, expect_changes?: number, expect_total_changes?: number }} Statement */
/** @typedef {{ row_limit?: number, value_limit?: number, dry_run?: boolean, key?: string, args?: object }} Options */

/** Attempts to send a write, before the user is asked. */
const ATTEMPTS_MAX = 4;
const ATTEMPT_MS = 40_000;

const PROXY_LOGIN = "A proxy has refused the request. Reload the page to sign in there again.";

export const token = {
  get: () => sessionStorage.getItem("token") ?? "",
  /** @param {string} text */
  set: (text) => sessionStorage.setItem("token", text.trim()),
};

/** An error that a node has sent. */
export class Problem extends Error {
  /**
   * @param {number} status
   * @param {{ code: string, message: string }} body
   */
  constructor(status, { code, message }) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

/**
 * Returns the code of a node's error, and "" for any other error.
 * @param {unknown} error
 */
export const codeOf = (error) => (error instanceof Problem ? error.code : "");

/**
 * A browser retries a request by itself if its connection closes, and shows only the second answer. So
 * each write needs an idempotency key, and a 429 or 5xx does not prove that the first attempt failed.
 * @param {unknown} error
 */
export const mayHaveRun = (error) => !(error instanceof Problem) || error.status >= 500 || error.status === 429;

export const randomKey = () => `console-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`;

/**
 * @param {string} path
 * @param {RequestInit} options
 */
export async function call(path, options = {}) {
  const headers = new Headers(options.headers);
  if (token.get()) headers.set("Authorization", `Bearer ${token.get()}`);
  // With this header, the node's 401 does not make the browser ask for a password.
  headers.set("X-Requested-With", "quire-console");
  // A proxy may serve the node below a prefix, and may want the cookie of its own login.
  const url = new URL(`..${path}`, import.meta.url);
  const response = await fetch(url, { ...options, headers, redirect: "manual", cache: "no-store" });
  if (response.ok) return response;
  const body = await response.json().catch(() => null);
  if (typeof body?.code !== "string" || typeof body.message !== "string") {
    const wantsLogin = response.type === "opaqueredirect" || [401, 403].includes(response.status);
    throw new Error(wantsLogin ? PROXY_LOGIN : `status ${response.status}`);
  }
  throw new Problem(response.status, body);
}

/** @typedef {(this: unknown, key: string, value: unknown, context?: { source: string }) => unknown} Reviver */

/**
 * Returns a number as the node has written it. JavaScript's own numbers have only 53 bits.
 * @param {{ source: string } | undefined} context
 */
export function digitsOf(context) {
  if (!context) throw new Error("This browser cannot read 64-bit integers exactly. Update it.");
  return context.source;
}

/**
 * Keeps the exact digits of row values (numbers in arrays), and of ids that need more than 53 bits.
 * @type {Reviver}
 */
function keepDigits(_, value, context) {
  if (typeof value !== "number") return value;
  if (Array.isArray(this)) return { number: digitsOf(context) };
  return Math.abs(value) > Number.MAX_SAFE_INTEGER ? digitsOf(context) : value;
}

/**
 * For JSON in which each number is a value of a row.
 * @type {Reviver}
 */
export const keepAllDigits = (_, value, context) => (typeof value === "number" ? { number: digitsOf(context) } : value);

/** @type {(path: string, options?: RequestInit) => Promise<any>} */
export const json = async (path, options) => JSON.parse(await (await call(path, options)).text(), keepDigits);

/** @param {string} database */
export const pathOf = (database) => `/db/${encodeURIComponent(database)}`;

/**
 * Yields the body as it arrives.
 * @param {Response} response
 */
export async function* texts(response) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let next; reader && !(next = await reader.read()).done;) yield next.value;
  } finally {
    reader?.cancel().catch(() => {});
  }
}

/** @param {Sql | Statement} statement */
const toItem = (statement) =>
  statement instanceof Sql ? statement.bound() : { ...statement, ...statement.sql.bound() };

/**
 * Runs a script or a list of statements as one transaction.
 * @param {Pick<Page, "database" | "signal">} page
 * @param {string | (Sql | Statement)[]} statements
 * @param {Options} options
 * @returns {Promise<{ results: Result[], position: string }>}
 */
export async function run({ database, signal }, statements, { key, ...options } = {}) {
  const work = typeof statements === "string" ? { sql: statements } : { statements: statements.map(toItem) };
  const body = JSON.stringify({ ...work, ...options, each: true });
  const headers = key ? { "Idempotency-Key": key } : undefined;
  const response = await call(`${pathOf(database)}/query`, { method: "POST", headers, body, signal });
  const { results } = JSON.parse(await response.text(), keepDigits);
  return { results, position: response.headers.get("Quire-Position") ?? "" };
}

/** @type {(page: Page, statement: Sql | Statement, options?: Options) => Promise<Result>} */
export const runOne = async (page, statement, options) => (await run(page, [statement], options)).results[0];

/**
 * Runs a query that gives one number.
 * @type {(page: Page, query: Sql) => Promise<number>}
 */
export const count = async (page, query) => numberOf((await runOne(page, query)).rows[0][0]);

/** @param {Value} value */
export const numberOf = (value) => Number(/** @type {{ number: string }} */ (value).number);

/** A transaction that runs once, however often it is sent. */
export class Write {
  #path;
  #request;
  /** True once an attempt may have run. No later error rules that out. */
  isInDoubt = false;

  /**
   * @param {string} database
   * @param {string} position An earlier `Quire-Position`. The write fails if the database was replaced since.
   * @param {Statement[]} statements
   */
  constructor(database, position, statements) {
    const key = `${position}.${randomKey()}`;
    const body = JSON.stringify({ statements: statements.map(toItem) });
    this.#path = `${pathOf(database)}/query`;
    this.#request = { method: "POST", headers: { "Idempotency-Key": key }, body };
  }

  async send() {
    for (let attempt = 1; ; attempt++) {
      try {
        await json(this.#path, { ...this.#request, signal: AbortSignal.timeout(ATTEMPT_MS) });
        return;
      } catch (error) {
        this.isInDoubt ||= mayHaveRun(error);
        const isFinal = error instanceof Problem && ![503, 504].includes(error.status);
        if (isFinal || attempt === ATTEMPTS_MAX) throw error;
        await pause(500 * attempt);
      }
    }
  }
}

/**
 * @param {number} ms
 * @returns {Promise<void>}
 */
export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
