// Runs in a page. Each function starts a library on #view, and returns a function that morphs it to new HTML.
import morph from "@alpinejs/morph";
import Alpine from "alpinejs";
import { Socket } from "phoenix";
import { LiveSocket } from "phoenix_live_view";

const view = document.getElementById("view");

globalThis.libraries = {
  /** The client is LiveView's own. The transport answers in place of a server, and keeps the events in `pushed`. */
  async LiveView(html) {
    let push;
    globalThis.pushed = [];
    class Transport {
      readyState = 1;
      skipHeartbeat = true;
      constructor() {
        setTimeout(() => this.onopen());
      }
      close() {}
      send(text) {
        const [join, ref, topic, event, payload] = JSON.parse(text);
        push = (event, payload, ref = null) =>
          this.onmessage({ data: JSON.stringify([join, ref, topic, event, payload]) });
        if (event === "event") pushed.push(payload);
        const response =
          event === "phx_join" ? { rendered: { 0: html, s: ["", ""] }, liveview_version: live.version() } : {};
        setTimeout(() => push("phx_reply", { status: "ok", response }, ref));
      }
    }
    view.dataset.phxSession = "session";
    const live = new LiveSocket("/live", Socket, { transport: Transport });
    live.connect();
    while (!view.matches(".phx-connected")) await new Promise(requestAnimationFrame);
    return (html) => push("diff", { 0: html });
  },
  async Turbo() {
    const { morphChildren } = await import("@hotwired/turbo");
    return (innerHTML) => morphChildren(view, Object.assign(view.cloneNode(), { innerHTML }));
  },
  async Alpine() {
    globalThis.Alpine = Alpine;
    Alpine.plugin(morph);
    Alpine.start();
    return (html) => Alpine.morph(view, `<div id="view">${html}</div>`);
  },
};
