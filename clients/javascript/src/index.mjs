// A client of @libsql/client whose `fetch` knows all members of a cluster.
//
//   database.mjs   makes the client, and gives each of its requests a key
//   calls.mjs      sends a request until it has an answer
//   members.mjs    chooses the member that gets it
//   transport.mjs  one exchange over HTTP

import { openClient } from "./database.mjs";
import { readSettings } from "./settings.mjs";

export { retrying } from "./retrying.mjs";
export { fileStore } from "./store.mjs";

/** @type {typeof import("../types/index.mjs").createClient} */
export function createClient(config) {
  return openClient(readSettings(config));
}
