// Prisma's adapter. Prisma tells a broken constraint by SQLite's numeric code, which Hrana lacks. So
// the client asks for the names of the extended codes, and adds their numbers.

import { PrismaLibSql } from "@prisma/adapter-libsql";

import { openClient } from "./database.mjs";
import { readSettings } from "./settings.mjs";

/** @import { Client, Transaction } from "@libsql/client" */
/** @import { Config } from "../types/index.mjs" */

const EXTENDED_CODES = "@extended_codes";

const RAW_CODES = new Map([
  ["SQLITE_CONSTRAINT_CHECK", 275],
  ["SQLITE_CONSTRAINT_FOREIGNKEY", 787],
  ["SQLITE_CONSTRAINT_NOTNULL", 1299],
  ["SQLITE_CONSTRAINT_PRIMARYKEY", 1555],
  ["SQLITE_CONSTRAINT_TRIGGER", 1811],
  ["SQLITE_CONSTRAINT_UNIQUE", 2067],
]);

/**
 * Prisma runs each query by `execute`.
 * @template {Client | Transaction} T
 * @param {T} target
 */
function withRawCodes(target) {
  const execute = target.execute.bind(target);
  /** @param {Parameters<Transaction["execute"]>[0]} statement */
  target.execute = (statement) =>
    execute(statement).catch((error) => {
      error.rawCode ??= RAW_CODES.get(error.code);
      throw error;
    });
  return target;
}

export class PrismaQuire extends PrismaLibSql {
  #settings;

  /**
   * @param {string | Config} config
   * @param {ConstructorParameters<typeof PrismaLibSql>[1]} [options]
   */
  constructor(config, options) {
    const settings = readSettings(config);
    super({ url: settings.config.url }, options);
    this.#settings = { ...settings, suffix: settings.suffix.replace(EXTENDED_CODES, "") + EXTENDED_CODES };
  }

  /**
   * @param {Parameters<PrismaLibSql["createClient"]>[0]} config
   * @returns {ReturnType<PrismaLibSql["createClient"]>}
   */
  createClient(config) {
    // Prisma's shadow database must not be the cluster's.
    if (config.url === ":memory:") return super.createClient(config);

    const client = withRawCodes(openClient(this.#settings));
    const begin = client.transaction.bind(client);
    /** @param {Parameters<Client["transaction"]>} mode */
    client.transaction = async (...mode) => withRawCodes(await begin(...mode));
    return client;
  }
}
