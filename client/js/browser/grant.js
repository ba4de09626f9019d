/** @import { ErrorDetail, Renewed } from "./types.js" */
import { closest, settings, words } from "./page.js";

const RENEW_EARLY = 20_000;
const RENEW_TIMEOUT = 10_000;

/**
 * @typedef {object} Answer
 * @property {ErrorDetail} [error]
 * @property {number} [retryAfter] In milliseconds.
 * @property {Record<string, Record<string, unknown>>} [subjects]
 * @property {string[]} [unavailable]
 * @property {string[]} [over_budget]
 */

/** @typedef {[method: string, path: string, body: object]} Request */

/**
 * Only sealed.js changes these. A node's script lacks that module, and gives a page no way to reach them.
 * @type {{ sealed?: string[], send: (...args: [...Parameters<typeof tryNodes>, scope: Element]) => Promise<Answer> }}
 */
export const hooks = { send: tryNodes };

/**
 * Returns an error if the element is marked as sealed, and nothing would seal or open its field.
 * @param {{ element: Element, field: string }} view
 */
export function checkSealed({ element, field }) {
  if (element.hasAttribute("cloak-sealed") && !hooks.sealed?.includes(field)) {
    return { code: "no-keys", message: `${field} needs configureSealed` };
  }
}

/** The node that answered last. Requests begin there, so a node that hangs delays only one of them. */
let preferred = "";

/** Sends requests under a grant of the page, and under the grants that replace it. */
export class Grant {
  /** @type {Renewed | undefined} */
  renewed;

  /**
   * Tries each node once, and renews the grant at most once.
   * @param {Element} scope The element with `cloak-grant`.
   * @param {number} timeout For each node, in milliseconds.
   * @param {() => Request} request Called again after a renewal.
   * @returns {Promise<Answer>}
   */
  async send(scope, timeout, request) {
    const token = scope.getAttribute("cloak-grant");
    const expires = this.renewed ? this.renewed.expires : scope.getAttribute("cloak-expires");
    const nodes = words(closest(scope, "[cloak-nodes]")?.getAttribute("cloak-nodes") ?? settings.nodes?.toString());
    if (!nodes) return { error: { code: "no-nodes", message: "set cloak-nodes" } };
    const attempt = () => hooks.send(nodes, this.renewed?.grant ?? token, timeout, request(), scope);

    const early = +new Date(expires ?? NaN) - Date.now() < RENEW_EARLY;
    let failure = early ? await this.#renew(scope) : undefined;
    // The browser's clock may be wrong, so only a node can say that a grant has expired.
    const answer = await attempt();
    if (answer.error?.code !== "unauthenticated") return answer;
    if (!early) failure = await this.#renew(scope);
    return failure ? { error: failure } : early ? answer : attempt();
  }

  /**
   * @param {Element} scope
   * @returns {Promise<ErrorDetail | undefined>}
   */
  async #renew(scope) {
    const url = scope.getAttribute("cloak-renew");
    if (!url && !settings.renew) return { code: "expired", message: "the grant has ended; set cloak-renew" };
    const renewed = await within(RENEW_TIMEOUT, async (signal) =>
      url ? (await fetch(url, { method: "POST", signal })).json() : settings.renew?.(scope, signal),
    );
    if (!renewed?.grant) return { code: "renewal", message: "the renewal returned no grant" };
    this.renewed = renewed;
  }
}

/**
 * @param {string[]} nodes
 * @param {string | null} token
 * @param {number} timeout
 * @param {Request} request
 * @returns {Promise<Answer>}
 */
export async function tryNodes(nodes, token, timeout, [method, path, body]) {
  // A browser hides the reason from scripts when an answer lacks CORS headers.
  /** @type {Answer} */
  let answer = {
    error: {
      code: "unreachable",
      message: `no node answers at ${nodes}, or the grant is not valid for ${location.origin}`,
    },
  };
  for (const node of new Set(nodes.includes(preferred) ? [preferred, ...nodes] : nodes)) {
    const final = await within(timeout, async (signal) => {
      const response = await fetch(`${node.replace(/\/$/, "")}/v1/${path}`, {
        method,
        signal,
        credentials: "omit",
        headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json" },
        body: JSON.stringify(body),
      });
      const json = await response.json();
      // An answer that is neither a success nor a problem throws here, and the next node gets its turn.
      answer = response.ok
        ? json
        : {
            error: { code: json.type.split("/").pop(), message: json.detail ?? json.title, faults: json.faults },
            retryAfter: Number(response.headers.get("Retry-After")) * 1000,
          };
      return response.status < 500;
    });
    if (final) {
      preferred = node;
      break;
    }
  }
  return answer;
}

/**
 * Returns the result of work, or undefined if it fails or takes too long.
 * @template T
 * @param {number} timeout
 * @param {(signal: AbortSignal) => Promise<T>} work
 * @returns {Promise<T | undefined>}
 */
function within(timeout, work) {
  const signal = AbortSignal.timeout(timeout);
  return new Promise((resolve) => {
    const fail = () => resolve(undefined);
    signal.onabort = fail;
    work(signal).then(resolve, fail);
  });
}
