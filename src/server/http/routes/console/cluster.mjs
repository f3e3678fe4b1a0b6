// The members with their roles, lag and health, and the leader's rates. It asks once a second.

import { call, json, pause } from "./api.mjs";
import { Charts } from "./charts.mjs";
import { element, failure, note, span, table } from "./dom.mjs";

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {string} address
 * @property {string} role
 * @property {number | null} lag_entries
 * @property {number | null} answered_seconds
 */

/** @typedef {{ node: number, leader: number | null, term: number, members: Member[] }} View */
/** @typedef {View & { trouble: string | null, warnings: string[] }} Cluster */

/** Silence after which a member counts as lost. */
const SILENT_SECONDS = 2;

/**
 * @param {Member} member
 * @param {Cluster} cluster
 */
function health({ id, answered_seconds: seconds }, { node, leader, trouble }) {
  if (id === node) return span(trouble ?? "up", trouble ? "bad" : "good");
  if (node !== leader) return span("unknown", "faint");
  if (seconds === null) return span("no answer", "bad");
  return seconds < SILENT_SECONDS ? span("up", "good") : span(`no answer for ${Math.round(seconds)} s`, "bad");
}

/** @param {Cluster} cluster */
function members(cluster) {
  const rows = cluster.members.map((member) => [
    String(member.id),
    member.address,
    member.id === cluster.leader ? element("strong", {}, "leader") : member.role,
    member.lag_entries?.toLocaleString() ?? "",
    health(member, cluster),
  ]);
  const leader = cluster.leader === null ? "There is no leader" : `Node ${cluster.leader} leads`;
  return [
    element("h2", {}, `${leader} in term ${cluster.term}`),
    ...cluster.warnings.map((warning) => note(warning, "bad")),
    table(["Node", "Address", "Role", "Lag, entries", "Health"], rows),
  ];
}

/** @param {import("./api.mjs").Page} page */
export async function cluster({ main, signal }) {
  const [state, charts] = [element("section"), new Charts()];
  main.append(state, charts.element);
  for (; !signal.aborted; await pause(1000)) {
    try {
      /** @type {Cluster} */
      let view = await json("/cluster", { signal });
      // Only the leader knows the lag. Without one, this node's view must do.
      const hasLeader = view.leader !== null && (view.leader === view.node || !view.trouble);
      if (hasLeader) view = await json("/cluster?leader", { signal });
      state.replaceChildren(...members(view));
      if (hasLeader) charts.add(view.term, await (await call("/metrics?leader", { signal })).text());
    } catch (error) {
      if (error instanceof Error && error.cause === 401) throw error;
      state.replaceChildren(failure(error));
    }
  }
}
