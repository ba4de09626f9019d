// hang.go in the Go client and _hang.py in the Python client follow the same rules. client/DESIGN.md has the reasons.
const { timers } = require("./builtins.js");
const { CloakroomError } = require("./errors.js");

const PROBE_EVERY = 1000;
/** It waits longer than a second, so that a slow node can answer it. */
const PROBE = { method: "GET", path: "/readyz", token: "", silence: 6000, dialTimeout: 900 };

/** Finds out whether all nodes hang, so that a page with labels need not wait for them. */
class Hang {
  #addresses;
  /** @type {{ timedOut: boolean } | undefined} Lasts until a node answers. */
  #suspicion;
  #lastBegun = -Infinity;

  /** @param {import("./addresses.js").Addresses} addresses */
  constructor(addresses) {
    this.#addresses = addresses;
  }

  /** Returns an error if a read has timed out, and the probes have found no node for a second. */
  error() {
    const confirmed = this.#suspicion?.timedOut && performance.now() - this.#lastBegun >= PROBE_EVERY;
    return confirmed ? new CloakroomError("unreachable", "no node has answered since a read timed out") : undefined;
  }

  get suspected() {
    return !!this.#suspicion;
  }

  /** A node has answered. */
  clear() {
    this.#suspicion = undefined;
  }

  /**
   * Asks every address each second, unless that goes on or began within the last second.
   * It does not keep the process alive.
   * @param {boolean} timedOut A read has failed, and not only used up half of its time.
   */
  async suspect(timedOut) {
    if (this.#suspicion) {
      this.#suspicion.timedOut ||= timedOut;
      return;
    }
    if (performance.now() - this.#lastBegun < PROBE_EVERY) return;
    this.#lastBegun = performance.now();
    const addresses = this.#addresses;
    const suspicion = { timedOut };
    this.#suspicion = suspicion;
    while (this.#suspicion === suspicion && !addresses.closing.fired) {
      if (addresses.hasNames) addresses.lookUp(0);
      for (const node of addresses.nodes) {
        const answered = node.open(PROBE, addresses.closing).then(({ response }) => {
          response.resume?.();
          if ((response.statusCode ?? 0) < 500) this.clear();
        });
        answered.catch(() => {});
      }
      await timers.setTimeout(PROBE_EVERY, undefined, { ref: false });
    }
  }
}

module.exports = { Hang };
