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
 * @property {boolean} [deposit] Whether the write was under a grant for a new person.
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
   * @param {Element} scope The element with `cloak-grant`. It may stand for other people before the answer comes.
   * @param {number} timeout For each node, in milliseconds.
   * @param {(send: (request: Request) => Promise<Answer>, token: string) => Promise<Answer>} use Called again after a
   * renewal, which the error `unauthenticated` asks for.
   * @returns {Promise<Answer>}
   */
  async send(scope, timeout, use) {
    const [given, url] = [scope.getAttribute("cloak-grant") ?? "", scope.getAttribute("cloak-renew")];
    const expires = this.renewed ? this.renewed.expires : scope.getAttribute("cloak-expires");
    const nodes = words(closest(scope, "[cloak-nodes]")?.getAttribute("cloak-nodes") ?? settings.nodes?.toString());
    if (!nodes) return { error: { code: "no-nodes", message: "set cloak-nodes" } };
    const attempt = (token = this.renewed?.grant ?? given) =>
      use((request) => hooks.send(nodes, token, timeout, request, scope), token);

    const early = +new Date(expires ?? NaN) - Date.now() < RENEW_EARLY;
    let failure = early ? await this.#renew(scope, url) : undefined;
    // The browser's clock may be wrong, so only a node can say that a grant has expired.
    const answer = await attempt();
    if (answer.error?.code !== "unauthenticated") return answer;
    if (!early) failure = await this.#renew(scope, url);
    return failure ? { error: failure } : early ? answer : attempt();
  }

  /**
   * @param {Element} scope
   * @param {string | null} url
   * @returns {Promise<ErrorDetail | undefined>}
   */
  async #renew(scope, url) {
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
  /** @type {Answer | undefined} */
  let answer;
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
  return answer ?? { error: { code: "unreachable", message: await whyUnreachable(nodes) } };
}

/**
 * A browser hides the reason from scripts when it blocks a request, or when an answer lacks CORS headers.
 * @param {string[]} nodes
 */
async function whyUnreachable(nodes) {
  const others = `no node answers at ${nodes}, or the grant is not valid for ${location.origin}`;
  for (const name of ["local-network", "loopback-network", "local-network-access"]) {
    const permission = await navigator.permissions
      ?.query(/** @type {PermissionDescriptor} */ ({ name }))
      .catch(() => {});
    if (permission?.state === "denied")
      return `the browser denies Local Network Access; if the nodes are public, ${others}`;
  }
  return `${others}, or the browser is asking for Local Network Access`;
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
