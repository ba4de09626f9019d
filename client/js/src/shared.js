/** @import { Call } from "./node.js" */
const { Abort } = require("./attempts.js");
const { Cache } = require("./cache.js");
const { Cluster } = require("./cluster.js");
const { warner } = require("./errors.js");
const { follow } = require("./events.js");
const { checkOptions } = require("./known-options.js");
const { Resolver } = require("./resolver.js");
const { Writes } = require("./writes.js");

/** Holds what a client shares with its views for other actors. */
class Shared {
  #cluster;
  #onError;
  #reported = new WeakSet();
  closing = new Abort();
  writes = new Writes();

  /** @param {import("../index.js").Options} options */
  constructor(options) {
    const { cache, purpose, noun, partialBudget, dates = [], onError = warner() } = options;
    this.#cluster = new Cluster(options);
    this.token = this.#cluster.token;
    this.limits = this.#cluster.limits;
    this.breaker = this.#cluster.breaker;
    this.#onError = onError;
    this.sealer = /** @type {import("./sealed.js").Sealer | undefined} */ (options.sealed);
    if (this.sealer && !this.sealer.sealFields) throw new TypeError("sealed must be a Sealer");
    if (!Array.isArray(dates)) throw new TypeError("dates must be a list of fields");
    this.dates = dates;
    this.defaults = { purpose, noun, partialBudget };
    this.cache = cache ? new Cache(cache === true ? {} : checkOptions("cache", cache)) : undefined;
    this.resolver = new Resolver(this, this.cache);
    if (this.cache) follow(this.#cluster, this.cache, this.closing, onError);
  }

  /** @param {Call} call */
  send(call) {
    return call.reads ? this.writes.send(call, (call) => this.#cluster.send(call)) : this.#cluster.send(call);
  }

  /**
   * Reports an error once, although all calls of a batch have it.
   * @param {import("./errors.js").CloakroomError} error
   */
  report(error) {
    if (this.#reported.has(error)) return;
    this.#reported.add(error);
    this.#onError(error);
  }

  close() {
    this.closing.fire();
    this.cache?.reset();
    this.#cluster.close();
  }
}

exports.Shared = Shared;
