/** @import { Answer, Call, Node } from "./node.js" */
/** @typedef {{ node: Node, begun: number } & ({ answer: Answer } | { error: import("./errors.js").CloakroomError })} Outcome */

/** Ends requests. An AbortController would take 25 µs for each call. */
class Abort {
  fired = false;
  /** @type {Set<() => void>} */
  listeners = new Set();

  fire() {
    this.fired = true;
    for (const listener of this.listeners) listener();
  }
}

/** The requests that one call has under way, at most one for each node. */
class Attempts {
  /** @type {Map<Node, Promise<Outcome>>} */
  running = new Map();
  count = 0;
  #abort = new Abort();
  #lostAnswer = false;

  get mayHaveArrived() {
    return this.#lostAnswer || this.running.size > 0;
  }

  /**
   * @param {Node} node
   * @param {Call} call
   * @param {number} connectTimeout
   */
  start(node, call, connectTimeout) {
    const begun = performance.now();
    const outcome = node.ask(call, this.#abort, connectTimeout).then(
      (answer) => ({ node, begun, answer }),
      (error) => ({ node, begun, error }),
    );
    this.running.set(node, outcome);
    this.count++;
  }

  /**
   * Returns the next outcome, or undefined after the timeout.
   * @param {number} timeout
   */
  async next(timeout) {
    let timer;
    /** @type {Promise<undefined>} */
    const expired = new Promise((resolve) => {
      timer = setTimeout(() => resolve(undefined), Math.max(timeout, 1));
    });
    const outcome = await Promise.race([...this.running.values(), expired]);
    clearTimeout(timer);
    if (outcome) {
      this.running.delete(outcome.node);
      this.#lostAnswer ||= "error" in outcome && outcome.error.outcomeUnknown;
    }
    return outcome;
  }

  abort() {
    if (this.running.size) this.#abort.fire();
  }
}

module.exports = { Abort, Attempts };
