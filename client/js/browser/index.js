// Importing this module defines <cloak-name> and <cloak-form>. On a server it does nothing.
import { CloakForm } from "./form.js";
import { CloakName } from "./name.js";
import { settings } from "./page.js";
import { forget, refresh, retry, tick } from "./reader.js";

export { refresh };

/** @type {typeof import("./types.js").configure} */
export function configure(options) {
  Object.assign(settings, options);
  retry();
}

if (globalThis.customElements && !customElements.get("cloak-name")) {
  customElements.define("cloak-name", CloakName);
  customElements.define("cloak-form", CloakForm);
  // This event comes after the deferred scripts, and usually before the browser lays out the page.
  document.addEventListener("DOMContentLoaded", tick);
  document.addEventListener("visibilitychange", tick);
  addEventListener("pagehide", forget);
}
