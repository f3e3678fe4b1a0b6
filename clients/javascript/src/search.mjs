// One search for the leader. The addresses of the URL vote for the cluster that they mean. So a
// learned address may lead anywhere from this machine: it counts only if it tells that cluster.

import { LibsqlError } from "@libsql/client/http";

import { Unanswered } from "./transport.mjs";

/** @import { Transport } from "./transport.mjs" */

const PROBE_MS_MAX = 3000;

/** Wait for unresponsive addresses after the first answer: once the cluster is known, and before that. */
const SHORT_WAIT_MS = 200;
const LONG_WAIT_MS = 1000;

/**
 * A member of 0.17 tells no cluster.
 * @typedef {{ address: string, cluster: string | undefined, leads: boolean }} Found
 */

/**
 * Returns the cluster, its members that answer, and the failures of the other addresses. The given
 * addresses come first.
 * @param {Transport} transport
 * @param {string[]} given
 * @param {string[]} learned
 * @param {string | undefined} lastCluster
 */
export async function search(transport, given, learned, lastCluster) {
  /** @type {Found[]} */
  const found = [];
  /** @type {Unanswered[]} */
  const failures = [];
  /** @type {Set<string>} */
  const ended = new Set();
  /** @param {string | undefined} cluster */
  const votersOf = (cluster) => found.filter((it) => it.cluster === cluster && given.includes(it.address));
  const haveGivenAnswered = () => given.every((address) => ended.has(address));
  /** @param {Found} it */
  const decides = (it) =>
    it.leads && votersOf(it.cluster).length > given.length / 2 && (given.includes(it.address) || haveGivenAnswered());

  const addresses = [...new Set([...given, ...learned])];
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  await new Promise((end) => {
    const probes = addresses.map(async (address) => {
      const answer = await transport.sendWithin(address, { method: "GET", path: "/readyz?leader" }, PROBE_MS_MAX);
      ended.add(address);
      if (answer instanceof Unanswered) {
        failures.push(answer);
      } else {
        const cluster = answer.headers["quire-cluster"];
        found.push({ address, cluster, leads: answer.isSuccess });
        timer ??= setTimeout(end, cluster === lastCluster ? SHORT_WAIT_MS : LONG_WAIT_MS);
      }
      if (found.some(decides)) end(undefined);
    });
    Promise.all(probes).then(end);
  });
  clearTimeout(timer);

  const told = [...new Set(found.map((it) => it.cluster))].filter((it) => it && votersOf(it).length > 0);
  const votesMax = Math.max(...told.map((it) => votersOf(it).length));
  const best = told.filter((it) => votersOf(it).length === votesMax);
  if (best.length > 1 && !best.includes(lastCluster)) {
    const each = best.map((it) => `${it} at ${votersOf(it).map((voter) => voter.address).join(", ")}`);
    const why = `the addresses belong to different clusters (${each.join("; ")}): give only those of one cluster`;
    throw new LibsqlError(why, "URL_INVALID");
  }

  const cluster = best.length === 1 ? best[0] : lastCluster;
  const members = found.filter((it) => (it.cluster ? it.cluster === cluster : given.includes(it.address)));
  members.sort((a, b) => addresses.indexOf(a.address) - addresses.indexOf(b.address));
  return { cluster, members, failures };
}
