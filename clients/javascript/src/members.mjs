// Chooses the member that gets a request. Any member would do, because a follower passes a request
// on. But the leader saves a hop.

import { LibsqlError } from "@libsql/client/http";

import { search } from "./search.mjs";
import { isAddress } from "./settings.mjs";
import { Unanswered } from "./transport.mjs";

/** @import { Found } from "./search.mjs" */
/** @import { Settings } from "./settings.mjs" */
/** @import { Transport } from "./transport.mjs" */

/** A busy client looks for the leader, and for new members, at these intervals. */
const SEARCH_EVERY_MS = 1000;
const LEARN_EVERY_MS = 30_000;

/** Time in which a member with an unanswered request must answer a probe, and any other question. */
const CHECK_MS_MAX = 1000;
const QUESTION_MS_MAX = 3000;

/**
 * `frozen`: the member is unresponsive, and another one answers. `replaced`: it is not ready, and another
 * one leads.
 * @typedef {"serves" | "unready" | "frozen" | "replaced"} Verdict
 */

export class Members {
  #settings;
  #transport;
  /** @type {string | undefined} */
  #cluster;
  /** @type {string[]} */
  #learned = [];
  #loaded;
  /** What the store has, as JSON. */
  #stored = "";
  /** @type {string | undefined} */
  #chosen;
  /** Counts the members that were left. Without a leader, the members take turns. */
  #turn = 0;
  #searchedAt = -Infinity;
  #learnedAt = -Infinity;
  /** @type {Promise<Found | Unanswered> | undefined} */
  #search;
  /** @type {Map<string, Promise<Verdict>>} */
  #checks = new Map();

  /**
   * @param {Settings} settings
   * @param {Transport} transport
   */
  constructor(settings, transport) {
    this.#settings = settings;
    this.#transport = transport;
    this.#loaded = this.#load().catch(warnOfStore);
  }

  /** The headers of each request. A node of another cluster refuses them. */
  headers() {
    const { token } = this.#settings;
    return {
      ...(token && { authorization: `Bearer ${token}` }),
      ...(this.#cluster && { "quire-cluster": this.#cluster }),
    };
  }

  /** @returns {Promise<string | Unanswered>} */
  async choose() {
    if (this.#chosen === undefined) {
      const found = await this.#searchOnce();
      return found instanceof Unanswered ? found : found.address;
    }
    if (performance.now() - this.#searchedAt > SEARCH_EVERY_MS) {
      // If it fails for good, so does the search after the next failed request.
      this.#searchOnce().catch(() => {});
    }
    return this.#chosen;
  }

  /** @param {string} address */
  leave(address) {
    if (this.#chosen !== address) return;
    this.#chosen = undefined;
    this.#turn++;
  }

  /**
   * Tells a long statement from a member that is frozen or cut off. All its requests share a check.
   * @param {string} address
   */
  check(address) {
    const check = this.#checks.get(address) ?? this.#judge(address).finally(() => this.#checks.delete(address));
    this.#checks.set(address, check);
    return check;
  }

  /**
   * @param {string} address
   * @returns {Promise<Verdict>}
   */
  async #judge(address) {
    const own = await this.#transport.sendWithin(address, { method: "GET", path: "/readyz" }, CHECK_MS_MAX);
    const isUnresponsive = own instanceof Unanswered;
    if (!isUnresponsive && own.isSuccess) return "serves";

    const best = await this.#searchOnce().catch(() => undefined);
    if (!best || best instanceof Unanswered || best.address === address) return "unready";
    if (isUnresponsive) return "frozen";
    return best.leads ? "replaced" : "unready";
  }

  #searchOnce() {
    this.#searchedAt = performance.now();
    this.#search ??= this.#findBest().finally(() => (this.#search = undefined));
    return this.#search;
  }

  /** @returns {Promise<Found | Unanswered>} */
  async #findBest() {
    await this.#loaded;
    const { addresses } = this.#settings;
    const { cluster, members, failures } = await search(this.#transport, addresses, this.#learned, this.#cluster);
    this.#cluster = cluster;
    if (members.length === 0) {
      const ofTls = failures.find((it) => it.isOfTls);
      if (ofTls) throw new LibsqlError(`TLS failed with ${ofTls.message}`, "TLS_FAILED");
      return new Unanswered("no member answers", new Error(failures.map((it) => it.message).join("; ")), false);
    }

    const best =
      members.find((it) => it.leads) ??
      members.find((it) => it.address === this.#chosen) ??
      members[this.#turn % members.length];
    const isNew = best.address !== this.#chosen;
    const unanswered = isNew && (await this.#checkTakesToken(best.address));
    if (unanswered) return unanswered;
    this.#chosen = best.address;
    if (isNew || performance.now() - this.#learnedAt > LEARN_EVERY_MS) this.#learn(best.address).catch(warnOfStore);
    return best;
  }

  /**
   * Asks without the token, so that a node that refuses plain text never gets it.
   * @param {string} address
   */
  async #checkTakesToken(address) {
    if (!this.#settings.token || this.#settings.tls) return undefined;
    const answer = await this.#transport.sendWithin(address, { method: "GET", path: "/version" }, QUESTION_MS_MAX);
    if (answer instanceof Unanswered) return new Unanswered(address, answer, false);
    if (answer.code === "TLS_REQUIRED") throw new LibsqlError(`${address} needs TLS: set ca_file`, answer.code);
    // A node that does not know its name refuses before it looks for TLS.
    if (answer.status === 421) throw answer.toError();
    return undefined;
  }

  async #load() {
    const { addresses, config } = this.#settings;
    const stored = await config.serverStore?.get();
    if (stored?.given.join() !== addresses.join()) return;
    this.#cluster = stored.cluster;
    this.#learned = stored.members.filter(isAddress);
    this.#stored = JSON.stringify(stored);
  }

  /** @param {string} address */
  async #learn(address) {
    this.#learnedAt = performance.now();
    const cluster = this.#cluster;
    const request = /** @type {const} */ ({ method: "GET", path: "/cluster", headers: this.headers() });
    const answer = await this.#transport.sendWithin(address, request, QUESTION_MS_MAX);
    if (answer instanceof Unanswered || !answer.isSuccess || !cluster) return;

    /** @type {{ address: string }[]} */
    const listed = JSON.parse(answer.body.toString()).members;
    this.#learned = listed.map((it) => it.address).filter(isAddress);

    const servers = { given: this.#settings.addresses, cluster, members: this.#learned };
    if (JSON.stringify(servers) === this.#stored) return;
    this.#stored = JSON.stringify(servers);
    await this.#settings.config.serverStore?.set(servers);
  }
}

/**
 * The client goes on with the members that it knows.
 * @param {Error} error
 */
function warnOfStore(error) {
  process.emitWarning(`Quire's server store has failed: ${error.message}`);
}
