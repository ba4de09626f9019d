// lookup.go in the Go client and _addresses.py in the Python client follow the same rules.
const { Abort, firstWithin } = require("./attempts.js");
const { dns } = require("./builtins.js");
const { Node } = require("./node.js");

const REFRESH_EVERY = 10_000;
const STALE_AFTER = 30_000;
const PROBE = { method: "GET", path: "/readyz", silence: 2000 };

/** The addresses of localhost are one machine, so it is not looked up. */
const isName = (/** @type {URL} */ url) => !/^(localhost|[\d.]+|\[.*)$/.test(url.hostname);
const byRank = (/** @type {Node} */ a, /** @type {Node} */ b) => a.rank - b.rank;

/** Keeps a node for each address of each name, and knows which one to ask first. */
class Addresses {
  #groups;
  #newNode;
  #keepOrder;
  #refreshed = -Infinity;
  closing = new Abort();
  /** @type {{ done: Promise<unknown>, begun: number } | undefined} */
  #lookup;

  /**
   * @param {URL[]} urls
   * @param {import("./token.js").Token} token
   * @param {import("../index.js").Options} options
   */
  constructor(urls, token, { ca, undici, keepOrder }) {
    this.#newNode = (/** @type {URL} */ url, ip = "") => new Node(url, token, { ca, undici }, ip);
    this.#groups = urls.map((url) => ({ url, nodes: [this.#newNode(url)] }));
    this.#keepOrder = keepOrder;
    this.hasNames = urls.some(isName);
    this.nodes = this.#groups.flatMap(({ nodes }) => nodes);
    this.preferred = this.nodes[0];
  }

  /** The nodes in the order in which to ask them. */
  get inOrder() {
    const first = Math.max(this.nodes.indexOf(this.preferred), 0);
    return [...this.nodes.slice(first), ...this.nodes.slice(0, first)];
  }

  /** @param {Iterable<Node>} nodes */
  avoid(nodes) {
    for (const node of nodes) {
      const [first, second = first] = this.inOrder;
      if (first === node) this.preferred = second;
    }
  }

  /**
   * Starts a refresh if one is due. Returns a promise if the caller should wait for the lookup.
   * @param {number} timeout The time that the caller has.
   */
  refresh(timeout) {
    if (this.hasNames && performance.now() - this.#refreshed >= STALE_AFTER) {
      return this.lookUp(timeout).then(() => this.#rebalanceIfDue());
    }
    return this.#rebalanceIfDue();
  }

  #rebalanceIfDue() {
    const age = performance.now() - this.#refreshed;
    if (age < REFRESH_EVERY) return;
    this.#refreshed = performance.now();
    if (age < Infinity) this.#rebalance();
  }

  /** Moves the client to the ready node with the lowest rank. */
  async #rebalance() {
    await this.lookUp(Infinity);
    for (const node of this.nodes.toSorted(byRank)) {
      if (this.#keepOrder || node === this.inOrder[0]) return;
      const opened = await node.open(PROBE, this.closing).catch(() => undefined);
      opened?.response.resume?.();
      if (opened?.response.statusCode === 200) {
        this.preferred = node;
        return;
      }
    }
  }

  /**
   * Starts a lookup unless one runs, and waits until it has ended or is as old as `limit`.
   * @param {number} timeout The time that the caller has. It keeps at least half.
   */
  async lookUp(timeout, limit = 1000) {
    this.#lookup ??= { begun: performance.now(), done: this.#update() };
    const { done, begun } = this.#lookup;
    await firstWithin([done], Math.min(begun + limit - performance.now(), timeout / 2));
  }

  /** A name without an answer keeps its addresses. A dropped node finishes its calls, and its sockets time out. */
  async #update() {
    const lookups = this.#groups.map(async (group) => {
      const ips = isName(group.url) ? await addressesOf(group.url.hostname) : [];
      if (!ips.length) return;
      group.nodes = ips.map((ip) => group.nodes.find((node) => node.ip === ip) ?? this.#newNode(group.url, ip));
      if (!this.#keepOrder) group.nodes.sort(byRank);
      this.nodes = this.#groups.flatMap(({ nodes }) => nodes);
    });
    await Promise.allSettled(lookups);
    this.#lookup = undefined;
  }

  close() {
    this.closing.fire();
    for (const node of this.nodes) node.close();
  }
}

/**
 * @param {string} name
 * @returns {Promise<string[]>}
 */
function addressesOf(name) {
  return new Promise((resolve) => {
    dns.lookup(name, { all: true }, (_, found) => resolve([...new Set(found?.map(({ address }) => address))]));
  });
}

module.exports = { Addresses };
