// The page Cluster. Its overview has the members, the leader's rates and the databases.

/** @import { Page } from "../api.mjs" */

import { sessions, slow, statements, users } from "./activity.mjs";
import { Problem, json, pause } from "../api.mjs";
import { charts } from "./charts.mjs";
import { bar, button, element, failure, heading, link, menuLink, note, span, table, warning } from "../dom.mjs";
import { measure } from "./rates.mjs";
import { figure, size } from "../values.mjs";

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {string} address
 * @property {string} role
 * @property {number | null} lag_entries
 * @property {number | null} answered_seconds
 */

/** @typedef {{ id: number, version: string | null, disk_free_bytes: number | null }} MemberReport */
/** @typedef {{ node: number, leader: number | null, term: number, members: Member[] }} View */
/** @typedef {View & { trouble: string | null, warnings: string[] }} Cluster */

/** Time without contact after which a member counts as lost. */
const UNREACHABLE_SECONDS = 2;

/** Rounds of polling between two requests for the members' versions and free disk space. */
const REPORTS_EVERY = 5;

/** Timeout of a round. A frozen node never answers, and stale data must not stay on the page. */
const ROUND_MAX_MS = 8000;

const DATABASES_LISTED = 20;

/**
 * @param {Member} member
 * @param {Cluster} cluster
 */
function health({ id, answered_seconds: seconds }, { node, leader, trouble }) {
  if (id === node) return span(trouble ?? "up", trouble ? "bad" : "badge good");
  if (node !== leader) return span("unknown", "badge");
  if (seconds === null) return span("no answer", "badge bad");
  return seconds < UNREACHABLE_SECONDS
    ? span("up", "badge good")
    : span(`no answer for ${Math.round(seconds)} s`, "badge bad");
}

/**
 * @param {Cluster} cluster
 * @param {MemberReport[]} reports
 */
function members(cluster, reports) {
  const rows = cluster.members.map((member) => {
    const { version, disk_free_bytes: free } = reports.find((it) => it.id === member.id) ?? {};
    return [
      String(member.id),
      health(member, cluster),
      member.id === cluster.leader ? element("strong", {}, "leader") : member.role,
      member.address,
      version ?? "",
      figure(typeof free === "number" ? size(free) : ""),
      figure(member.lag_entries ?? ""),
    ];
  });
  return table(["Node", "Health", "Role", "Address", "Version", "Free disk", "Lag, entries"], rows, "single");
}

/** @param {AbortSignal} signal */
function databases(signal) {
  const output = element("div", { className: "stack" });
  const search = element("input", { type: "search", placeholder: "Name begins with", ariaLabel: "Name begins with" });

  /** @param {string} after */
  const list = async (after) => {
    const prefix = search.value;
    const options = new URLSearchParams({ prefix, after, limit: String(DATABASES_LISTED) });
    /** @type {{ details: { name: string, bytes: number, version: number }[], next: string | null }} */
    const { details, next } = await json(`/db?${options}`, { signal });
    if (prefix !== search.value) return;
    const rows = details.map((it) => [
      link(it.name, { page: "Data", database: it.name }),
      figure(size(it.bytes)),
      figure(it.version),
    ]);
    output.replaceChildren(rows.length > 0 ? table(["Name", "Size", "Commits"], rows) : note("None."));
    if (after || next) {
      output.append(
        bar(
          button("First", () => show(""), { disabled: !after }),
          button("Next", () => show(next ?? ""), { disabled: !next }),
        ),
      );
    }
  };
  /** @param {string} after */
  const show = (after) => list(after).catch((error) => output.replaceChildren(failure(error)));
  search.oninput = () => show("");
  show("");
  return [
    bar(
      heading("Databases"),
      search,
      button("Refresh", () => show("")),
    ),
    output,
  ];
}

/** @param {Cluster} cluster */
function headline({ leader, term, trouble }) {
  if (leader === null) return `There is no leader in term ${term}`;
  return trouble ? `Node ${leader} was elected in term ${term}` : `Node ${leader} leads in term ${term}`;
}

/** @param {Page} page */
async function overview({ main, signal }) {
  const state = element("section", { className: "stack" });
  const list = table([], []);
  const plots = element("section", { className: "charts" });
  main.append(state, list, plots, ...databases(signal));

  /** @type {MemberReport[]} */
  let reports = [];
  for (let round = 0; !signal.aborted; round++) {
    const deadline = AbortSignal.timeout(ROUND_MAX_MS);
    const limited = { signal: AbortSignal.any([signal, deadline]) };
    try {
      const view = await measure(limited.signal);
      if (view.node !== view.leader || view.trouble) reports = [];
      // The page works without these reports.
      else if (round % REPORTS_EVERY === 0) {
        reports = (await json("/members", limited).catch(() => null))?.members ?? [];
      }

      state.replaceChildren(heading(headline(view)), ...view.warnings.map(warning));
      // The scroll container is kept, and with it the focus and the scroll position.
      list.replaceChildren(...members(view, reports).children);
    } catch (error) {
      if (error instanceof Problem && error.status === 401) throw error;
      state.replaceChildren(
        failure(deadline.aborted ? "This node does not answer. Open the console of another member." : error),
      );
      list.replaceChildren();
    }
    plots.replaceChildren(...charts());
    await pause(1000);
  }
}

/** @param {Page} page */
export async function cluster(page) {
  const { main, caller, database, params } = page;
  const tabs = [
    { name: "Overview", show: overview, isAllowed: true },
    { name: "Sessions", show: sessions, isAllowed: caller.is_admin },
    { name: "Statements", show: statements, isAllowed: caller.roles[database] === "admin" },
    { name: "Slow", show: slow, isAllowed: caller.is_admin },
    { name: "Users", show: users, isAllowed: caller.is_admin },
  ].filter((it) => it.isAllowed);
  const wanted = params.get("tab") ?? "Overview";
  const links = tabs.map(({ name }) => menuLink(name, { page: "Cluster", database, tab: name }, name === wanted));
  main.append(element("nav", { className: "tabs", ariaLabel: "Cluster" }, ...links));

  const tab = tabs.find((it) => it.name === wanted);
  if (!tab) throw new Error(`There is no page ${wanted} that your role may see.`);
  await tab.show(page);
}
