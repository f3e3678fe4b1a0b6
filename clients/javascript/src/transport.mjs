// One exchange with one member, over connections that are kept.

import http from "node:http";
import https from "node:https";
import { createSecureContext } from "node:tls";

import { LibsqlError } from "@libsql/client/http";

import { rememberingLookup } from "./names.mjs";

/** The node closes an unused connection after 120 s. */
const IDLE_MS_MAX = 60_000;

/**
 * @typedef {object} Request
 * @property {"GET" | "POST" | "PUT"} method
 * @property {string} path
 * @property {http.OutgoingHttpHeaders} [headers]
 * @property {string} [body]
 */

export class Answer {
  /**
   * @param {http.IncomingMessage} head
   * @param {Buffer<ArrayBuffer>} body
   */
  constructor(head, body) {
    this.status = head.statusCode ?? 0;
    this.headers = /** @type {Partial<Record<string, string>>} */ (head.headers);
    this.body = body;
  }

  get isSuccess() {
    return this.status >= 200 && this.status < 300;
  }

  /** The code of a node's error. A proxy's error has none. */
  get code() {
    return this.headers["quire-error"];
  }

  /** @returns {string} */
  get message() {
    return this.code ? JSON.parse(this.body.toString()).message : `the server answers with status ${this.status}`;
  }

  /** A member of 0.17 would ignore a key, but it refuses the suffix `@once`. */
  get refusesKey() {
    return this.code === "BAD_REQUEST" && this.message.startsWith("invalid database name");
  }

  /**
   * A node seals the key of a repeat that has failed: nothing is stored with it, or ever will be.
   * It then refuses that key as one of another request, which a random key cannot be.
   */
  get isSealed() {
    return this.status === 422 && this.code === "KEY_INVALID";
  }

  toError() {
    return new LibsqlError(this.message, this.code ?? "SERVER_ERROR");
  }
}

export class Unanswered extends Error {
  /**
   * @param {string} address
   * @param {NodeJS.ErrnoException} cause
   * @param {boolean} wasSent
   */
  constructor(address, cause, wasSent) {
    super(`${address}: ${cause.message || cause.code}`, { cause });
    this.wasSent = wasSent;
    this.isOfTls = /CERT|TLS|SSL|SIGNATURE|EPROTO/.test(cause.code ?? "");
  }
}

export class Transport {
  #agent;
  #hasTls;
  /** @type {Set<() => void>} Aborts each open question of `sendWithin`. */
  #questions = new Set();

  /** @param {import("node:tls").SecureContextOptions | undefined} tls */
  constructor(tls) {
    const options = { keepAlive: true, timeout: IDLE_MS_MAX, lookup: rememberingLookup() };
    this.#hasTls = tls !== undefined;
    this.#agent = tls ? new https.Agent({ ...options, secureContext: createSecureContext(tls) }) : new http.Agent(options);
  }

  /**
   * The answer is read whole, so that a request can still be repeated if it breaks off.
   * @param {string} address
   * @param {Request} request
   * @returns {{ answer: Promise<Answer | Unanswered>, abort: () => void }}
   */
  send(address, { method, path, headers, body }) {
    const colon = address.lastIndexOf(":");
    const host = address.slice(0, colon).replace(/[[\]]/g, "");
    const options = { agent: this.#agent, host, port: address.slice(colon + 1), method, path, headers };
    const request = (this.#hasTls ? https : http).request(options);

    let wasSent = false;
    request.on("socket", (socket) => {
      wasSent = request.reusedSocket;
      if (!wasSent) socket.once(this.#hasTls ? "secureConnect" : "connect", () => (wasSent = true));
    });
    /** @type {Promise<Answer | Unanswered>} */
    const answer = new Promise((resolve) => {
      /** @param {Error} error */
      const fail = (error) => resolve(new Unanswered(address, error, wasSent));
      request.on("error", fail).on("response", (response) => {
        /** @type {Buffer[]} */
        const pieces = [];
        response.on("error", fail).on("data", (piece) => pieces.push(piece));
        response.on("end", () => resolve(new Answer(response, Buffer.concat(pieces))));
      });
    });
    request.end(body);
    return { answer, abort: () => void request.destroy(new Error("it does not answer")) };
  }

  /**
   * @param {string} address
   * @param {Request} request
   * @param {number} timeoutMs
   */
  async sendWithin(address, request, timeoutMs) {
    const { answer, abort } = this.send(address, request);
    const timer = setTimeout(abort, timeoutMs);
    this.#questions.add(abort);
    return answer.finally(() => {
      clearTimeout(timer);
      this.#questions.delete(abort);
    });
  }

  /** Leaves only the calls that are on their way, so that the program can end. */
  close() {
    for (const abort of this.#questions) abort();
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
  }
}
