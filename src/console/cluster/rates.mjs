// The rate and the latency of the leader's statements, from the differences of its metrics. The
// browser tab keeps the last minutes, and keeps sampling while the user is on other pages.

import { call, json } from "../api.mjs";

export const KEPT_MS = 5 * 60_000;
export const KINDS = ["read", "write"];

/** Longest time between two samples that are compared. A longer average would hide too much. */
export const GAP_MS = 30_000;

const BUCKET = /^quire_statement_duration_seconds_bucket\{(.*)\} (\S+)$/gm;

/** @typedef {Map<number, number>} Buckets The number of statements up to each duration. */
/** @typedef {{ at: number, rates: number[], latencies: number[] }} Sample Indexed like `KINDS`. */

/** @type {{ term: number, at: number, counts: Buckets[] } | undefined} */
let last;

/**
 * Sums the histograms of one kind of statement over all protocols.
 * @param {string} metrics
 * @param {string} kind
 */
function buckets(metrics, kind) {
  /** @type {Buckets} */
  const sums = new Map();
  for (const [, labels, count] of metrics.matchAll(BUCKET)) {
    const bound = Number(labels.match(/le="(.*?)"/)?.[1].replace("+Inf", "Infinity"));
    if (labels.includes(`kind="${kind}"`)) sums.set(bound, (sums.get(bound) ?? 0) + Number(count));
  }
  return sums;
}

/**
 * Estimates the duration that 99% of the statements stayed below, in milliseconds.
 * @param {Buckets} counts
 */
function percentile(counts) {
  const rank = 0.99 * (counts.get(Infinity) ?? 0);
  let [low, below] = [0, 0];
  for (const [bound, count] of counts) {
    if (count > rank && bound < Infinity) return 1000 * (low + ((bound - low) * (rank - below)) / (count - below));
    if (rank > 0 && bound < Infinity) [low, below] = [bound, count];
  }
  return 1000 * low;
}

/** @returns {Sample[]} */
export function samples() {
  /** @type {Sample[]} */
  const all = JSON.parse(sessionStorage.getItem("samples") ?? "[]");
  return all.filter((it) => it.at > Date.now() - KEPT_MS);
}

/**
 * @param {number} term Counters of different leaders cannot be compared.
 * @param {string} metrics
 */
function add(term, metrics) {
  const before = last;
  const now = { term, at: Date.now(), counts: KINDS.map((kind) => buckets(metrics, kind)) };
  last = now;
  if (before?.term !== term || now.at <= before.at || now.at - before.at > GAP_MS) return;

  const fresh = now.counts.map((counts, kind) => {
    const earlier = before.counts[kind];
    return new Map([...counts].map(([bound, count]) => [bound, Math.max(0, count - (earlier.get(bound) ?? 0))]));
  });
  const rates = fresh.map((counts) => (1000 * (counts.get(Infinity) ?? 0)) / (now.at - before.at));
  sessionStorage.setItem(
    "samples",
    JSON.stringify([...samples(), { at: now.at, rates, latencies: fresh.map(percentile) }]),
  );
}

/**
 * Adds a sample, and returns the leader's view of the cluster, or else this node's.
 * @param {AbortSignal} signal
 * @returns {Promise<import("./cluster.mjs").Cluster>}
 */
export async function measure(signal) {
  const own = await json("/cluster", { signal });
  if (own.leader === null || (own.leader !== own.node && own.trouble)) return own;
  const view = await json("/cluster?leader", { signal });
  add(view.term, await (await call("/metrics?leader", { signal })).text());
  return view;
}
