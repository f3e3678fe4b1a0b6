// Draws the leader's rates and latencies.

/** @import { Sample } from "./rates.mjs" */

import { element, span } from "../dom.mjs";
import { GAP_MS, KEPT_MS, KINDS, samples } from "./rates.mjs";
import { rounded } from "../values.mjs";

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 */
function shape(tag, attributes) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return made;
}

/**
 * Returns a round number for the top of an axis.
 * @param {number} peak
 */
function topFor(peak) {
  const power = 10 ** Math.floor(Math.log10(peak || 1));
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= peak) ?? 10);
}

/** @type {(className: string, labels: string[]) => HTMLElement} */
const axis = (className, labels) => element("div", { className }, ...labels.map((label) => span(label, "faint")));

/**
 * @param {string} title
 * @param {Sample[]} all
 * @param {"rates" | "latencies"} measure
 */
function chart(title, all, measure) {
  const now = Date.now();
  const width = Math.min(KEPT_MS, Math.max(60_000, now - (all.at(0)?.at ?? now)));
  const top = topFor(Math.max(0, ...all.flatMap((it) => it[measure])));
  const plot = shape("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" });
  plot.append(shape("path", { class: "grid", d: "M0 0H100M0 50H100M0 100H100M0 0V100" }));

  const legend = KINDS.map((name, kind) => {
    const steps = all.map((sample, at) => {
      const follows = at > 0 && sample.at - all[at - 1].at <= GAP_MS;
      return `${follows ? "L" : "M"}${100 - (100 * (now - sample.at)) / width} ${100 - (100 * sample[measure][kind]) / top}`;
    });
    plot.append(shape("path", { class: `series${kind}`, d: steps.join("") }));
    const newest = all.filter((it) => now - it.at <= GAP_MS).at(-1);
    return span(`${name}s ${newest ? rounded(newest[measure][kind]) : "…"}`, `series${kind}`);
  });

  const caption = element("figcaption", {}, element("strong", {}, title), ...legend);
  const times = [width, width / 2, 0].map((ago) => new Date(now - ago).toLocaleTimeString());
  return element("figure", {}, caption, axis("y", [top, top / 2, 0].map(rounded)), plot, axis("x", times));
}

export function charts() {
  const all = samples();
  return [chart("Statements per second", all, "rates"), chart("Latency, ms (99th percentile)", all, "latencies")];
}
