// Links a write to its commit. The node's answer names no version, so the console reads the
// database's version before and after the write.
//
// Invariant: a link leads to one commit only if there was no other between those two reads.

/** @import { Page } from "../api.mjs" */

import { json } from "../api.mjs";
import { element, link } from "../dom.mjs";

/** The link must not hold a write up for longer. */
const READ_MS = 2000;

/**
 * Returns null if the leader does not answer in time.
 * @param {string} database
 * @returns {Promise<number | null>}
 */
async function readVersion(database) {
  const options = new URLSearchParams({ prefix: database, limit: "1" });
  const listing = await json(`/db?${options}`, { signal: AbortSignal.timeout(READ_MS) }).catch(() => null);
  const found = listing?.details.at(0);
  return found?.name === database ? found.version : null;
}

/**
 * Call this before a write. After the write, the returned function makes the link.
 * @param {Pick<Page, "database" | "caller">} page
 * @param {string} [table] Narrows the list that is shown if others have committed too.
 * @returns {Promise<() => HTMLElement>} The element stays empty for a user who may not see the history.
 */
export async function prepareCommitLink({ database, caller }, table) {
  if (caller.roles[database] !== "admin") return () => element("span");
  const before = await readVersion(database);

  const makeLink = async () => {
    const after = await readVersion(database);
    const history = { page: "History", database };
    if (before !== null && after === before + 1) return link("Show its commit", { ...history, commit: String(after) });
    return link("Find its commit", { ...history, ...(table && { table }), ...(after && { until: String(after) }) });
  };
  return () => {
    // The success is shown at once, and the link follows.
    const output = element("span");
    makeLink().then((made) => output.append(" ", made));
    return output;
  };
}
