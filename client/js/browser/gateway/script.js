// The entry of the classic script that a gateway serves as /cloakroom.js.
import { followHtmx } from "./htmx.js";
import { watchInputs } from "./inputs.js";
import { Name } from "./name.js";
import { Picker } from "./picker.js";
import { forget, refresh, tick } from "./reader.js";
import { followApplication } from "./session.js";
import { watch } from "./watch.js";

// A page may load the script twice. The first copy owns the page.
if (!customElements.get("cloak-marker")) {
  tick(true);
  customElements.define("cloak-marker", Name);
  // A node's script may have defined it for grants.
  if (!customElements.get("cloak-name")) customElements.define("cloak-name", class extends Name {});
  /** @type {{ Cloakroom?: object }} */ (globalThis).Cloakroom ??= { refresh };
  customElements.define("cloak-picker", Picker);
  watch();
  watchInputs();
  followHtmx();
  document.addEventListener("readystatechange", () => tick());
  document.addEventListener("visibilitychange", () => tick());
  document.addEventListener("focusin", () => tick());
  addEventListener("pagehide", forget);
  followApplication();
}
