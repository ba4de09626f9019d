// The entry of the classic script that a node serves as /cloakroom.js.
import { configure, refresh } from "./index.js";

const source = /** @type {HTMLScriptElement | null} */ (document.currentScript)?.src;
if (source) configure({ nodes: new URL(".", source).href });

// A page may load the script twice. The first copy owns the elements.
/** @type {{ Cloakroom?: object }} */ (globalThis).Cloakroom ??= { configure, refresh };
