// Reads a `quire://` URL, and the files that it names.
//
// Invariant: no error contains a token.

import { readFileSync } from "node:fs";

import { LibsqlError } from "@libsql/client/http";

/** @import { Config } from "../types/index.mjs" */

/**
 * @typedef {object} Settings
 * @property {string[]} addresses
 * @property {string} database
 * @property {string} suffix Follows the name in a path, such as `@extended_codes`.
 * @property {boolean} creates
 * @property {number} timeoutMs
 * @property {string | undefined} token
 * @property {import("node:tls").SecureContextOptions | undefined} tls
 * @property {Config} config
 */

const URL_FORM = /^quire:\/\/(?<addresses>[^/?]+)\/(?<database>[\w.-]+)(?<suffix>[@\w]*)\/?(\?(?<query>.*))?$/;
const ADDRESS = /^(\[[\da-f:.]+\]|[\w.-]+):\d{1,5}$/i;
const TOKEN_IN_URL = /[?&](auth)?token=|qt_\w{8}_\w{32}/i;

/** The settings of a URL, with the form of their values. */
const SETTINGS = new Map([
  ["ca_file", /./],
  ["cert_file", /./],
  ["key_file", /./],
  ["token_file", /./],
  ["create", /^(true|false)$/],
  ["timeout", /^[1-9]\d{0,5}(ms|s)$/],
]);

/** @param {string} text */
export const isAddress = (text) => ADDRESS.test(text) && URL.canParse(`http://${text}`);

/** @param {string} why */
const invalid = (why) => new LibsqlError(why, "URL_INVALID");

/**
 * @param {string | Config} urlOrConfig
 * @returns {Settings}
 */
export function readSettings(urlOrConfig) {
  const config = typeof urlOrConfig === "string" ? { url: urlOrConfig } : urlOrConfig;
  const url = String(config?.url).trim();
  if (TOKEN_IN_URL.test(url)) throw invalid("the URL must not contain a token: use token_file or authToken");
  const parts = URL_FORM.exec(url)?.groups;
  if (!parts) throw invalid(`"${url}" is invalid: write quire://host:port,host:port/database`);

  const addresses = [...new Set(parts.addresses.split(",").map((address) => address.trim()))];
  for (const address of addresses) {
    if (!isAddress(address)) throw invalid(`the address "${address}" is invalid: write host:port`);
  }

  const query = readQuery(parts.query ?? "");
  const timeout = query.timeout ?? "15s";
  return {
    addresses,
    database: parts.database,
    suffix: parts.suffix,
    creates: query.create !== "false",
    timeoutMs: parseInt(timeout) * (timeout.endsWith("ms") ? 1 : 1000),
    token: readToken(config.authToken || readFile(query, "token_file")),
    tls: readTls(config, query),
    config,
  };
}

/**
 * A value is taken as it stands, because most are paths.
 * @param {string} query
 * @returns {Partial<Record<string, string>>}
 */
function readQuery(query) {
  const entries = query.split("&").filter(Boolean).map((setting) => {
    const [name] = setting.split("=", 1);
    const value = setting.slice(name.length + 1);
    if (!SETTINGS.get(name)?.test(value)) {
      throw invalid(
        `the setting "${setting}" is invalid: use timeout (5s, 500ms), create (true, false), ` +
          "or a path in ca_file, cert_file, key_file or token_file",
      );
    }
    return [name, value];
  });
  return Object.fromEntries(entries);
}

/**
 * @param {Partial<Record<string, string>>} query
 * @param {string} setting
 */
function readFile(query, setting) {
  const path = query[setting];
  try {
    return path && readFileSync(path, "utf8").trim();
  } catch (error) {
    throw invalid(`${setting}: ${/** @type {Error} */ (error).message}`);
  }
}

/** @param {string | undefined} text */
function readToken(text) {
  const token = text?.trim();
  if (token === undefined || /^qt_\w+$/.test(token)) return token;
  throw invalid("token_file or authToken has no token: make one with `quire user token`");
}

/**
 * @param {Config} config
 * @param {Partial<Record<string, string>>} query
 */
function readTls(config, query) {
  const given = typeof config.tls === "object" ? config.tls : {};
  const ca = given.ca ?? readFile(query, "ca_file");
  const cert = given.cert ?? readFile(query, "cert_file");
  const key = given.key ?? readFile(query, "key_file");
  if (!cert !== !key) throw invalid("cert_file and key_file belong together: set both");
  if (ca?.includes("-----BEGIN CERTIFICATE-----") === false) throw invalid("ca_file has no certificate in PEM form");
  return config.tls || ca || cert ? { ca, cert, key } : undefined;
}
