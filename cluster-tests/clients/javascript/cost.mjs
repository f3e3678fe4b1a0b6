// Runs one statement many times, for a measurement of the leader's processor time.
//
// Usage: node cost.mjs URL SQL CLIENTS REQUESTS. QUIRE_TEST_TOKEN holds the token.

import process from "node:process";
import { createClient } from "@libsql/client/web";

const [url, sql, clients, requests] = process.argv.slice(2);
const run = async () => {
  const client = createClient({ url, authToken: process.env.QUIRE_TEST_TOKEN });
  for (let left = Number(requests); left > 0; left--) await client.execute({ sql, args: [1] });
  client.close();
};
await Promise.all(Array.from({ length: Number(clients) }, run));
