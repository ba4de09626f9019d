// Keeps names out of the copies of the page that htmx stores for the back button. After a reload, nothing could find them there.
import { hideNames, withMarkers } from "./watch.js";

export function followHtmx() {
  // htmx 1 and 2
  addEventListener("htmx:beforeHistorySave", beforeSave, true);
  addEventListener("htmx:historyItemCreated", showNames, true);
  // The extension history-cache of htmx 4
  addEventListener("htmx:history:cache:before:save", beforeSave, true);
  addEventListener("htmx:history:cache:after:save", mendTitles, true);
}

/** @param {Event} event */
function beforeSave(event) {
  hideNames(true);
  // No further event comes if htmx then saves nothing.
  queueMicrotask(showNames);
  const { detail } = /** @type {CustomEvent<{ head?: string } | null>} */ (event);
  if (detail?.head) detail.head = document.head.outerHTML;
}

function showNames() {
  hideNames(false);
}

/** The extension reads the title before its first event, so the marker can only go into the stored copy. */
function mendTitles() {
  showNames();
  if (withMarkers(document.title) === document.title) return;
  const [name, marker] = [document.title, withMarkers(document.title)].map((title) => JSON.stringify(title));
  for (const [key, copy] of Object.entries(sessionStorage)) {
    if (key.startsWith("htmx-history-") && copy.includes(name)) sessionStorage[key] = copy.split(name).join(marker);
  }
}
