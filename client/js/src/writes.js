/** @import { Answer, Call } from "./node.js" */
const { CloakroomError } = require("./errors.js");

const LEASE = 3500; // a node's read lease, and a margin for clocks that run at different rates
const MAX_PEOPLE = 10_000;

/** @typedef {{ index: string | undefined, until: number }} Write Without an index, only a linearizable read sees it. */

/** Remembers this client's writes for one lease, and makes its calls see them. client/DESIGN.md has the rules. */
class Writes {
  /** @type {Map<string, Write>} Oldest first. */
  #byId = new Map();
  /** @type {Write | undefined} Stands for all writes. */
  #all;
  /** @type {Write | undefined} Stands for the writes that did not fit. */
  #overflow;

  /**
   * @param {string} id
   * @param {string} [index]
   */
  add(id, index) {
    const now = performance.now();
    const until = now + LEASE;
    /** @param {Write} [earlier] */
    const after = (earlier) => ({
      index: earlier && earlier.until > now && earlier.index !== index ? undefined : index,
      until,
    });
    const write = after(this.#byId.get(id));
    this.#all = after(this.#all);
    this.#byId.delete(id);
    for (const [oldest, { until }] of this.#byId) {
      if (until > now) break;
      this.#byId.delete(oldest);
    }
    if (this.#byId.size < MAX_PEOPLE) this.#byId.set(id, write);
    else this.#overflow = { index: undefined, until };
  }

  /**
   * Sends a call so that it sees the recent writes of the people in `call.about`, or of everybody.
   * @param {Call} call
   * @param {(call: Call) => Promise<Answer>} send
   */
  async send(call, send) {
    const now = performance.now();
    if (!this.#all || this.#all.until <= now) return send(call);
    const writes = call.about ? [this.#overflow, ...call.about.map((id) => this.#byId.get(id))] : [this.#all];
    const indexes = new Set(writes.flatMap((write) => (write && write.until > now ? [write.index] : [])));
    if (!indexes.size || call.headers?.["Cloakroom-Consistency"] === "linearizable") return send(call);
    const [index] = indexes;
    const after = call.headers?.["Cloakroom-Index"] || index;
    if (index && indexes.size === 1 && after === index) {
      try {
        return await send({ ...call, headers: { ...call.headers, "Cloakroom-Index": index } });
      } catch (error) {
        // A cluster that has replaced ours does not know the index.
        if (!(error instanceof CloakroomError && error.message.includes("Cloakroom-Index"))) throw error;
      }
    }
    return send({ ...call, headers: { ...call.headers, "Cloakroom-Consistency": "linearizable" } });
  }
}

module.exports = { Writes };
