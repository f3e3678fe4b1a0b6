// The JavaScript client of failover.py: node writer.mjs URL
//
// It stores each line of its input, and answers with `ok` or the error.

import process from "node:process";
import { createInterface } from "node:readline";

import { createClient } from "../../clients/javascript/src/index.mjs";

const client = createClient(process.argv[2]);
for await (const key of createInterface({ input: process.stdin })) {
  const answer = await client.execute("INSERT INTO written VALUES (?)", [key]).then(() => "ok", String);
  process.stdout.write(`${answer}\n`);
}
