// Sends a request to one member after another, until it has a final answer.
//
// Invariant: a request that may have been executed is sent again only if it has a key, or changes
// nothing. Its error is then OUTCOME_UNKNOWN, unless the node has ruled out the earlier attempts.

import { setTimeout as sleep } from "node:timers/promises";

import { LibsqlError } from "@libsql/client/http";

import { Answer, Unanswered } from "./transport.mjs";

/** @import { Members } from "./members.mjs" */
/** @import { Request, Transport } from "./transport.mjs" */

const PAUSE_MS_MIN = 5;
const PAUSE_MS_MAX = 200;

/** Idle time after which a request checks its member, and the pause between two checks. */
const IDLE_MS = 400;

/** Longest wait for a member that serves, unless the URL's timeout is longer. */
const ANSWER_MS_MAX = 300_000;

/** The codes with which a key proves that its interactive transaction is not stored. */
const NOT_STORED = ["TRANSACTION_LOST", "STREAM_EXPIRED"];

const OF_OLDER_RELEASE = { message: "a member of 0.17 cannot tell" };

/**
 * @typedef {object} Call
 * @property {Request["method"]} method
 * @property {string} path
 * @property {string} [body]
 * @property {boolean} [isHarmless] Set if a second execution does no harm.
 * @property {string} [key]
 * @property {boolean} [hasBaton] Set if the request continues a stream.
 */

/**
 * The error has no `cause`, because that of the last attempt could seem safe to repeat.
 * @param {{ message: string }} last
 */
function unknown(last) {
  return new LibsqlError(`an attempt got no answer, and may have been executed (${last.message})`, "OUTCOME_UNKNOWN");
}

/**
 * Says what an attempt is known to have done.
 * @param {Answer | Unanswered} result
 * @returns {"answered" | "nothing" | "unknown"}
 */
function effectOf(result) {
  if (result instanceof Unanswered) return result.wasSent ? "unknown" : "nothing";
  if (result.code === "OUTCOME_UNKNOWN" || (!result.code && result.status >= 500)) return "unknown";
  return result.status === 503 ? "nothing" : "answered";
}

export class Calls {
  #members;
  #transport;
  #timeoutMs;

  /**
   * @param {Members} members
   * @param {Transport} transport
   * @param {number} timeoutMs Longest time in which no member serves a request.
   */
  constructor(members, transport, timeoutMs) {
    this.#members = members;
    this.#transport = transport;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * An answer that is no success means that no attempt before it was executed, or will be.
   * @param {Call} call
   * @returns {Promise<Answer>}
   */
  async send(call) {
    const limit = { deadline: performance.now() + this.#timeoutMs };
    let isInDoubt = false;
    for (let pauseMs = PAUSE_MS_MIN; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      const result = await this.#attempt(call, isInDoubt, limit).catch((error) => {
        throw isInDoubt ? unknown(error) : error;
      });
      const effect = effectOf(result);
      if (result instanceof Answer && effect === "answered") {
        const isSettled = result.isSuccess || (call.hasBaton ? NOT_STORED.includes(result.code ?? "") : result.isSealed);
        if (isInDoubt && !isSettled) throw unknown(result.refusesKey ? OF_OLDER_RELEASE : result);
        return result;
      }

      isInDoubt ||= effect === "unknown" && !call.isHarmless;
      if ((isInDoubt && !call.key) || performance.now() >= limit.deadline) {
        throw isInDoubt ? unknown(result) : new LibsqlError(result.message, "UNAVAILABLE");
      }
      await sleep(pauseMs);
    }
  }

  /**
   * @param {Call} call
   * @param {boolean} isRepeat
   * @param {{ deadline: number }} limit
   */
  async #attempt({ method, path, body, key, isHarmless }, isRepeat, limit) {
    const address = await this.#members.choose();
    if (address instanceof Unanswered) return address;

    const headers = {
      ...this.#members.headers(),
      ...(key && { "idempotency-key": key }),
      ...(isRepeat && { "quire-repeat": "1" }),
    };
    const { answer, abort } = this.#transport.send(address, { method, path, headers, body });
    const stopWatching = this.#watch(address, limit, Boolean(key || isHarmless), abort);
    const result = await answer;
    stopWatching();
    if (effectOf(result) !== "answered") this.#members.leave(address);
    return result;
  }

  /**
   * Aborts a request whose member is frozen or replaced, or whose time is over. While the member serves, the
   * deadline moves, because a statement may take long. Returns the function that ends the watch.
   * @param {string} address
   * @param {{ deadline: number }} limit
   * @param {boolean} mayRepeat Otherwise a member that answers probes may still finish the request.
   * @param {() => void} abort
   */
  #watch(address, limit, mayRepeat, abort) {
    const end = performance.now() + Math.max(ANSWER_MS_MAX, this.#timeoutMs);
    let isWatching = true;
    const timer = setTimeout(async () => {
      const verdict = await this.#members.check(address);
      if (!isWatching) return;
      if (verdict === "serves") limit.deadline = Math.min(performance.now() + this.#timeoutMs, end);
      const leaves = verdict === "frozen" || (verdict === "replaced" && mayRepeat);
      if (leaves || performance.now() >= limit.deadline) abort();
      else timer.refresh();
    }, IDLE_MS);
    return () => {
      isWatching = false;
      clearTimeout(timer);
    };
  }
}
