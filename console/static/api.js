// Calls to the console's server. The page holds its secret, and no token of the cluster.

const HEADER = "Cloakroom-Console";
const SECRET = "secret";

/** A failed call. `kind` is "signed-out", "outcome-unknown", "no-console", or the name of a node's problem. */
export class CallError extends Error {
  /** @param {{ kind?: string, text: string, hint?: string }} refusal */
  constructor({ kind = "", text, hint = "" }) {
    super(text);
    this.kind = kind;
    this.hint = hint;
  }
}

/**
 * @param {string} path
 * @param {string} secret
 * @param {object} body
 */
async function post(path, secret, body) {
  let response;
  let answer;
  try {
    response = await fetch(path, { method: "POST", headers: { [HEADER]: secret }, body: JSON.stringify(body) });
    answer = await response.json();
  } catch {
    throw new CallError({ kind: "no-console", text: "`cloakroom ui` does not answer. Has it ended?" });
  }
  if (!response.ok) throw new CallError(answer);
  return answer;
}

/** Removes the service workers of this origin, and reports whether it had one. The console itself has none. */
async function removeWorkers() {
  // A browser may lack service workers, or deny them to this site.
  const registrations = (await navigator.serviceWorker?.getRegistrations().catch(() => [])) ?? [];
  await Promise.allSettled(registrations.map((registration) => registration.unregister()));
  // A removed worker controls its open pages until they close.
  return registrations.length > 0 || Boolean(navigator.serviceWorker?.controller);
}

/**
 * Exchanges the code in the address, if it has one, for the secret. The secret lasts as long as the tab.
 * A sign-in clears what the tab has kept for its earlier user.
 * Under a service worker, which would see both, the page is signed out.
 */
export async function signIn() {
  const code = location.hash.match(/^#code=(\w+)/)?.[1];
  if (code) history.replaceState(null, "", "/");
  if (await removeWorkers()) {
    sessionStorage.clear();
    throw new CallError({
      kind: "signed-out",
      text: "Another program that used this port has left a service worker in your browser. This page has removed it.",
      hint: "The worker may have seen the code in the address. Stop the command, close this tab, and start the console on another port.",
    });
  }
  if (!code) return;
  const secret = await post("/sign-in", code, {});
  sessionStorage.clear();
  sessionStorage.setItem(SECRET, secret);
}

/**
 * Makes one of the calls of calls.go.
 * @param {string} name
 * @param {object} [args]
 * @returns {Promise<any>}
 */
export async function call(name, args = {}) {
  const secret = sessionStorage.getItem(SECRET);
  if (!secret) throw new CallError({ kind: "signed-out", text: "This page is not signed in." });
  return post(`/calls/${name}`, secret, args);
}

/** @param {unknown} error */
export const kindOf = (error) => (error instanceof CallError ? error.kind : "");
