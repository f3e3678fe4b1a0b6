// Makes the client of libSQL, and sends its requests.
//
// Each request has a key, unless it plainly only reads. The node judges the SQL, and stores the key
// with whatever the request commits. A key begins with a position, by which the node knows whether
// it could have forgotten the key.

import { randomUUID } from "node:crypto";

import { createClient } from "@libsql/client/http";

import { Calls } from "./calls.mjs";
import { Members } from "./members.mjs";
import { withTrueErrors } from "./transaction.mjs";
import { Transport } from "./transport.mjs";

/** @import { Settings } from "./settings.mjs" */
/** @import { Answer } from "./transport.mjs" */

/** A database remembers each key for at least two minutes, and so each position. */
const POSITION_MS_MAX = 30_000;

/** Most keys of one request. It needs another one only after two lost answers. */
const KEYS_MAX = 5;

/** @typedef {{ baton?: string, requests: { type: string, stmt?: { sql?: string } }[] }} Pipeline */

/** libSQL reads an answer only by `json`. A body would pass through a stream, which is slow. */
class JsonResponse extends Response {
  /** @param {Buffer} body */
  constructor(body) {
    super();
    Object.defineProperty(this, "json", { value: async () => JSON.parse(body.toString()) });
  }
}

/** @param {Settings} settings */
export function openClient(settings) {
  const transport = new Transport(settings.tls);
  const database = new Database(settings, new Calls(new Members(settings, transport), transport, settings.timeoutMs));
  const { intMode, concurrency } = settings.config;
  /** @param {Request} request */
  const fetch = async (request) => new JsonResponse((await database.send(await request.text())).body);

  // Only `fetch` sees this URL.
  const client = createClient({ url: "http://quire.invalid", intMode, concurrency, fetch });
  const begin = client.transaction.bind(client);
  /** @param {Parameters<typeof client.transaction>} mode */
  client.transaction = async (...mode) => withTrueErrors(await begin(...mode));
  const close = client.close.bind(client);
  client.close = () => {
    close();
    transport.close();
  };
  return client;
}

/** @param {Pipeline} pipeline */
function isHarmless({ baton, requests }) {
  return requests.every(({ type, stmt }) => type === "close" || (!baton && /^\s*select\b/i.test(stmt?.sql ?? "")));
}

class Database {
  #calls;
  #name;
  #path;
  /** A database that has answered once is not created again after a drop. */
  #creates;
  /** @type {Promise<Answer> | undefined} */
  #position;
  #positionAt = -Infinity;

  /**
   * @param {Settings} settings
   * @param {Calls} calls
   */
  constructor({ database, suffix, creates }, calls) {
    this.#calls = calls;
    this.#name = database;
    this.#path = `/db/${database}${suffix}`;
    this.#creates = creates;
  }

  /**
   * Returns the successful answer to a pipeline of Hrana.
   * @param {string} body
   */
  async send(body) {
    /** @type {Pipeline} */
    const pipeline = JSON.parse(body);
    const send = () => (isHarmless(pipeline) ? this.#read(body) : this.#write(body, Boolean(pipeline.baton)));

    const creates = this.#creates;
    let answer = await send();
    if (answer.code === "NO_DATABASE" && creates) {
      // Without the role for that, the next answer says again that the database is missing.
      await this.#calls.send({ method: "PUT", path: `/db/${this.#name}`, isHarmless: true });
      answer = await send();
    }
    if (!answer.isSuccess) throw answer.toError();
    this.#creates = false;
    return answer;
  }

  /** @param {string} body */
  #read(body) {
    return this.#calls.send({ method: "POST", path: `${this.#path}/v2/pipeline`, body, isHarmless: true });
  }

  /**
   * @param {string} body
   * @param {boolean} hasBaton
   */
  async #write(body, hasBaton) {
    let answer = await this.#writeWithKey(body, hasBaton).catch((error) => {
      // The cause may be a position from before a restore.
      this.#position = undefined;
      throw error;
    });
    if (answer.code === "KEY_FORGOTTEN") {
      // The database was replaced since the position was read, and no attempt was executed.
      this.#position = undefined;
      answer = await this.#writeWithKey(body, hasBaton);
    }
    // The answer with the request's own error was lost. A new key gets that error, or a success.
    for (let keys = 1; answer.isSealed && keys < KEYS_MAX; keys++) answer = await this.#writeWithKey(body, hasBaton);
    if (!answer.refusesKey) return answer;
    return this.#calls.send({ method: "POST", path: `${this.#path}/v2/pipeline`, body });
  }

  /**
   * @param {string} body
   * @param {boolean} hasBaton
   */
  async #writeWithKey(body, hasBaton) {
    const position = await this.#readPosition();
    if (!position.isSuccess) return position;
    const key = `${position.headers["quire-position"]}.${randomUUID()}`;
    return this.#calls.send({ method: "POST", path: `${this.#path}@once/v2/pipeline`, body, key, hasBaton });
  }

  /** Returns a recent answer of `/query`, which has a position if it is a success. */
  async #readPosition() {
    if (!this.#position || performance.now() - this.#positionAt > POSITION_MS_MAX) {
      this.#position = this.#calls.send({ method: "POST", path: `${this.#path}/query`, body: "SELECT 1", isHarmless: true });
      this.#positionAt = performance.now();
    }
    /** @type {Answer | undefined} */
    let answer;
    try {
      answer = await this.#position;
      return answer;
    } finally {
      if (!answer?.isSuccess) this.#position = undefined;
    }
  }
}
