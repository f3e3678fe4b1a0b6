// Compares Quire's package with @libsql/client at the leader: node benches/javascript.mjs ADDRESS
//
// ADDRESS is the leader of a cluster without TLS, such as that of `quire up`. The two clients take
// turns, and the table has the median of the rounds.

import { createRequire } from "node:module";
import process from "node:process";

import { createClient } from "../clients/javascript/src/index.mjs";

/** @typedef {ReturnType<typeof createClient>} Client */

const ROUNDS = 15;
const ROUND_MS = 300;
const INSERT = "INSERT INTO t(text) VALUES (?)";

const libsql = createRequire(new URL("../clients/javascript/", import.meta.url))("@libsql/client/http");
const ours = createClient(`quire://${process.argv[2]}/javascript`);
/** @type {Client} */
const theirs = libsql.createClient({ url: `http://${process.argv[2]}/db/javascript/` });

/** @type {Record<string, (client: Client) => Promise<unknown>>} */
const WORKS = {
  "read a row": (client) => client.execute("SELECT * FROM t WHERE id = ?", [7]),
  "read 1,000 rows": (client) => client.execute("SELECT * FROM t LIMIT 1000"),
  "insert a row": (client) => client.execute(INSERT, ["tea"]),
  "batch of 100 inserts": (client) => client.batch(Array(100).fill([INSERT, ["tea"]]), "write"),
  async "transaction of 2 inserts"(client) {
    const transaction = await client.transaction();
    await transaction.execute({ sql: INSERT, args: ["tea"] });
    await transaction.execute({ sql: INSERT, args: ["milk"] });
    await transaction.commit();
  },
};

/**
 * Returns the calls per second.
 * @param {() => Promise<unknown>} call
 * @param {number} callers
 */
async function rateOf(call, callers) {
  const began = performance.now();
  let calls = 0;
  const keepCalling = async () => {
    for (; performance.now() - began < ROUND_MS; calls++) await call();
  };
  await Promise.all(Array.from({ length: callers }, keepCalling));
  return (1000 * calls) / (performance.now() - began);
}

await ours.batch(["DROP TABLE IF EXISTS t", "CREATE TABLE t(id INTEGER PRIMARY KEY, text TEXT)"]);
await ours.batch(Array(1000).fill([INSERT, ["tea"]]));
process.stdout.write("| Work | 1 caller | 16 callers |\n|---|---:|---:|\n");
for (const [name, work] of Object.entries(WORKS)) {
  const medians = [];
  for (const callers of [1, 16]) {
    const ratios = [];
    for (let round = 0; round < ROUNDS; round++) {
      ratios.push((await rateOf(() => work(ours), callers)) / (await rateOf(() => work(theirs), callers)));
    }
    medians.push(`${ratios.sort((a, b) => a - b)[ROUNDS >> 1].toFixed(2)}x`);
  }
  process.stdout.write(`| ${name} | ${medians.join(" | ")} |\n`);
}
