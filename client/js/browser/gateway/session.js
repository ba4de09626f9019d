// The options of the script tag, calls with the gateway's cookie, and the link that signs in.
import { warn } from "../page.js";
import { parse } from "./marker.js";

const script = /** @type {HTMLScriptElement} */ (document.currentScript);
export const options = script.dataset;
/** The application says that nobody is signed in. */
export const signedOut = options.user === "";
export const user = parse(options.user ?? "") ? options.user : undefined;

const DISMISSED = "cloak-sign-in";
const STYLE = `:host{position:fixed;inset-block-end:1em;inset-inline-end:1em;z-index:1000;padding-inline-start:.8em;
border:1px solid #767676;border-radius:6px;background:#fff;color:#222;font:14px system-ui,sans-serif}
a,button{color:inherit;font:inherit}button{padding:.6em .8em;border:0;background:none;cursor:pointer}
@media print{:host{display:none}}`;

/** @type {HTMLElement | undefined} */
let offer;
let dismissed = false;

/**
 * A string as the body has the type text/plain, so the browser sends no preflight.
 * @param {string} path
 * @param {RequestInit} init
 */
export function post(path, init) {
  // Under a page's policy "no-referrer", a browser may send the origin "null".
  return fetch(new URL(path, script.src), {
    method: "POST",
    credentials: "include",
    referrerPolicy: "origin",
    ...init,
  });
}

/** Ends the gateway's session if the application's has ended. */
export function followApplication() {
  if (options.user && !user) warn("data-user is not a marker, so it has no effect");
  // The back button can bring a copy of the page from before the visitor signed in.
  const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
  if (signedOut && navigation?.type !== "back_forward") post("sign-out", { keepalive: true }).catch(() => {});
}

/** @param {boolean} wanted */
export function offerSignIn(wanted) {
  try {
    if (dismissed) sessionStorage[DISMISSED] = "off";
    dismissed = !!sessionStorage[DISMISSED];
  } catch {
    // The browser denies storage, so only this page remembers.
  }
  if (!wanted || dismissed || options.signIn === "off") return offer?.remove();
  offer ??= makeOffer();
  if (!offer.isConnected) document.body?.append(offer);
}

function makeOffer() {
  const [host, link, button] = ["cloak-sign-in", "a", "button"].map((name) => document.createElement(name));
  host.setAttribute("role", "complementary");
  host.ariaLabel = link.textContent = options.signIn || "Sign in to see names";
  link.part = "link";
  // The address of the page may change without a load.
  const aim = () =>
    link.setAttribute("href", `${new URL("sign-in", script.src)}?return_to=${encodeURIComponent(location.href)}`);
  link.onfocus = link.onpointerdown = link.onclick = aim;
  aim();
  button.part = "close";
  button.textContent = "×";
  button.ariaLabel = options.close || "Close";
  button.onclick = () => {
    dismissed = true;
    offerSignIn(false);
  };
  // A Content-Security-Policy does not apply to a constructed sheet, and the page's rules for the host beat it.
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(STYLE);
  const root = host.attachShadow({ mode: "open" });
  root.adoptedStyleSheets = [sheet];
  root.append(link, button);
  return host;
}
