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
   * @param {boolean} inBackground
   */
  async next(timeout, inBackground) {
    const outcome = await firstWithin([...this.running.values()], timeout, inBackground);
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

/**
 * Returns the first result, or undefined after the timeout.
 * @template T
 * @param {Promise<T>[]} promises
 * @param {number} timeout
 * @param {boolean} [inBackground] The wait does not keep the process alive.
 * @returns {Promise<T | undefined>}
 */
function firstWithin(promises, timeout, inBackground) {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, Math.max(timeout, 1), undefined);
    if (inBackground) timer.unref();
    for (const promise of promises) {
      promise.then((result) => {
        clearTimeout(timer);
        resolve(result);
      });
    }
  });
}

exports.Abort = Abort;
exports.Attempts = Attempts;
exports.firstWithin = firstWithin;
