// Makes the elements seal and open. The application bundles this module, and a node's script has no part of it.
/** @import { Answer } from "./grant.js" */
/** @import { ErrorDetail } from "./types.js" */
import { Aes256Gcm, CipherSuite, DhkemX25519HkdfSha256, HkdfSha256 } from "@hpke/core";
import { Keys } from "../src/keys.js";
import { CloakForm } from "./form.js";
import { hooks, tryNodes } from "./grant.js";
import { report } from "./page.js";
import { forget } from "./reader.js";

export { configure, refresh } from "./index.js";

/** @type {typeof import("./sealed-types.js").configureSealed} */
export function configureSealed(options) {
  if (!globalThis.customElements) return;
  if (customElements.get("cloak-form") !== CloakForm) {
    throw new Error("Cloakroom: another script has defined the elements; do not load a node's cloakroom.js");
  }
  if (!crypto.subtle) throw new Error("Cloakroom: sealed fields need a page on https");
  const suite = new CipherSuite({ kem: new DhkemX25519HkdfSha256(), kdf: new HkdfSha256(), aead: new Aes256Gcm() });
  const keys = new Keys(suite, (code, field, reason) => new Failure(code, field, reason), options);
  const contextOf = (/** @type {string} */ id) => options.context?.(id) ?? id;

  hooks.sealed = Object.keys(options.fields);
  hooks.send = async (nodes, token, timeout, [method, path, body], scope) => {
    if (method !== "POST") {
      // The form keeps its fields in clear: after a renewal it sends them again, under another pseudonym.
      const fields = { .../** @type {{ fields: Record<string, string | null> }} */ (body).fields };
      try {
        for (const [name, value] of Object.entries(fields)) {
          if (keys.has(name) && value !== null) fields[name] = await keys.seal(name, value, contextOf(path.slice(-36)));
        }
      } catch (error) {
        return { error: describe(error, "cannot-seal") };
      }
      return tryNodes(nodes, token, timeout, [method, path, { fields }]);
    }
    const answer = await tryNodes(nodes, token, timeout, [method, path, body]);
    await openAll(answer, keys, contextOf, scope);
    return answer;
  };
  forget(); // what was read under other keys, or none
}

/**
 * Replaces each sealed value with its plaintext. One that stays closed is dropped and reported.
 * @param {Answer} answer
 * @param {Keys} keys
 * @param {(id: string) => string} contextOf
 * @param {Element} scope
 */
async function openAll({ subjects = {} }, keys, contextOf, scope) {
  const opening = Object.entries(subjects).flatMap(([pseudonym, values]) =>
    Object.keys(values)
      .filter((name) => keys.has(name))
      .map(async (name) => {
        try {
          values[name] = await keys.open(name, values[name], contextOf(pseudonym));
        } catch (error) {
          delete values[name];
          report(scope, { ...describe(error, "cannot-open"), pseudonym });
        }
      }),
  );
  await Promise.all(opening);
}

class Failure extends Error {
  /** @param {string} code @param {string} field @param {string} reason */
  constructor(code, field, reason) {
    super(`${field} ${reason}`);
    this.detail = { code, message: this.message, faults: [{ field, reason }] };
  }
}

/**
 * @param {unknown} error
 * @param {string} code
 * @returns {ErrorDetail}
 */
function describe(error, code) {
  return error instanceof Failure
    ? error.detail
    : { code, message: "the browser lacks X25519, or `context` has thrown" };
}
