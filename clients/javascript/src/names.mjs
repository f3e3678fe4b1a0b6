// Looks up the names of members. A failover must not wait for a slow name server.

import { lookup } from "node:dns/promises";
import { setTimeout as sleep } from "node:timers/promises";

/** @import { LookupAddress } from "node:dns" */

/** After this wait for a new answer, a connection takes the last one. */
const FRESH_WAIT_MS = 100;

/**
 * Returns a `lookup` for sockets. Each name has one question at a time, which outlasts its socket.
 * @param {(host: string) => Promise<LookupAddress[]>} resolve
 * @returns {import("node:net").LookupFunction}
 */
export function rememberingLookup(resolve = (host) => lookup(host, { all: true })) {
  /** @type {Map<string, { last?: LookupAddress[], question?: Promise<LookupAddress[]> }>} */
  const names = new Map();
  return (host, options, callback) => {
    const name = names.get(host) ?? {};
    names.set(host, name);
    name.question ??= resolve(host)
      .then((addresses) => (name.last = addresses))
      .finally(() => (name.question = undefined));

    const { last, question } = name;
    const found = last ? Promise.race([question.catch(() => last), sleep(FRESH_WAIT_MS, last)]) : question;
    found.then(
      (addresses) => (options.all ? callback(null, addresses) : callback(null, addresses[0].address, addresses[0].family)),
      (error) => callback(error, []),
    );
  };
}
