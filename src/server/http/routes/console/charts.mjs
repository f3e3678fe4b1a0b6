// Charts of the leader's statements: their rate and their latency, from the differences of its metrics.

import { element, span } from "./dom.mjs";

/** Points of a line: one for each second. */
const POINTS = 60;

const KINDS = ["read", "write"];
const BUCKET = /^quire_statement_duration_seconds_bucket\{(.*)\} (\S+)$/gm;

/** @typedef {Map<number, number>} Buckets The number of statements up to each duration. */

/**
 * Sums the histograms of one kind of statement over all doors.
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

/** @param {number} value */
const rounded = (value) => value.toLocaleString(undefined, { maximumSignificantDigits: 3 });

/**
 * @param {string} title
 * @param {number[][]} lines
 */
function chart(title, lines) {
  const [space, top] = ["http://www.w3.org/2000/svg", Math.max(0, ...lines.flat())];
  const svg = document.createElementNS(space, "svg");
  svg.setAttribute("viewBox", `0 0 ${POINTS - 1} 100`);
  svg.setAttribute("preserveAspectRatio", "none");
  const legend = lines.map((values, at) => {
    const points = values.map((value, x) => `${POINTS - values.length + x},${100 - (100 * value) / (top || 1)}`);
    const line = svg.appendChild(document.createElementNS(space, "polyline"));
    line.setAttribute("points", points.join(" "));
    line.setAttribute("class", `series${at}`);
    return span(`${KINDS[at]}s ${rounded(values.at(-1) ?? 0)}`, `series${at}`);
  });
  const peak = span(`peak of the last minute ${rounded(top)}`, "faint");
  return element("figure", {}, element("figcaption", {}, element("strong", {}, title), ...legend, peak), svg);
}

export class Charts {
  element = element("section", { className: "charts" });
  /** @type {number[][]} */
  #rates = KINDS.map(() => []);
  /** @type {number[][]} */
  #latencies = KINDS.map(() => []);
  /** @type {{ term: number, at: number, counts: Buckets[] } | undefined} */
  #last;

  /**
   * @param {number} term Counters of different leaders cannot be compared.
   * @param {string} metrics
   */
  add(term, metrics) {
    const [last, now] = [this.#last, { term, at: performance.now(), counts: KINDS.map((it) => buckets(metrics, it)) }];
    this.#last = now;
    for (const [kind, counts] of last?.term === term ? now.counts.entries() : []) {
      const since = (/** @type {number} */ bound) => (counts.get(bound) ?? 0) - (last?.counts[kind].get(bound) ?? 0);
      const fresh = new Map([...counts.keys()].map((bound) => [bound, Math.max(0, since(bound))]));
      const rate = (1000 * (fresh.get(Infinity) ?? 0)) / (now.at - (last?.at ?? 0));
      this.#rates[kind] = [...this.#rates[kind], rate].slice(-POINTS);
      this.#latencies[kind] = [...this.#latencies[kind], percentile(fresh)].slice(-POINTS);
    }
    const latency = chart("Latency, ms (99th percentile)", this.#latencies);
    this.element.replaceChildren(chart("Statements per second", this.#rates), latency);
  }
}
