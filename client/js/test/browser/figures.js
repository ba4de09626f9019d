// Measures a page of 200 names, and one of 100 markers: `FIGURES=1 make clients ARGS='-v -run InABrowser'`.
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { invent, launches, startSite } from "./markers-rig.js";
import { serve, startBrowser, startCluster } from "./rig.js";

const RUNS = 11;

test("figures", async (t) => {
  const [cluster, browser, app] = await Promise.all([startCluster(t, { nodes: 3 }), startBrowser(t), serve(t)]);
  const source = `${cluster.browserUrls[0]}/cloakroom.js`;
  const ids = [];
  for (let i = 100; i < 300; i++) {
    ids.push((await cluster.call("POST", "subjects", { fields: { display_name: `Someone ${i}` } })).id);
  }
  app.routes["/"] = async () => {
    const request = { ids, fields: ["display_name"], origin: app.origin };
    const { grant } = await cluster.call("POST", "browser-grants", request);
    const rows = ids.map((id) => `<li><cloak-name pseudonym="${id}">Customer 4f</cloak-name> <b>paid</b></li>`);
    return `<!doctype html><script>(${measure})()</script>
      <script src="${source}" defer></script><ul style="font-family: monospace" cloak-grant="${grant}">${rows.join("")}</ul>`;
  };

  for (const cached of [false, true]) {
    const runs = [];
    let context;
    for (let run = 0; run < RUNS; run++) {
      if (!cached || !context) context = await browser.newContext();
      const page = await context.newPage();
      await page.goto(app.origin);
      runs.push(await page.evaluate("measured"));
      await (cached ? page : context).close();
    }
    const sorted = (key) => runs.map((run) => run[key]).sort((a, b) => a - b);
    const times = (key) => `median ${sorted(key)[RUNS >> 1].toFixed()} ms, worst ${sorted(key).at(-1).toFixed()} ms`;
    console.log(`${cached ? "later visit" : "first visit"}: names ${times("names")}; next frame ${times("frame")}`);
    console.log(`  at most ${sorted("requests").at(-1)} resolve, layout shift ${sorted("shift").at(-1)}`);
  }
  console.log(`script: ${gzipSync(await (await fetch(source)).text(), { level: 9 }).length} bytes with gzip`);
});

test("figures of the gateway's script", async () => {
  const { add, startTab } = await startSite();
  const people = await Promise.all(Array.from({ length: 100 }, (_, i) => add(`Someone ${i}`)));
  const links = (people) => people.map((one) => `<a href="/${one}">${one}</a>`).join(" ");
  for (const program in launches) {
    const { browser, page, signInAnew, open } = await startTab(program, measure);
    await signInAnew();
    for (const [shown, count] of [
      [people, RUNS],
      [invent(5000), 1],
      [invent(50_000), 1],
    ]) {
      const runs = [];
      for (let run = 0; run < count; run++) {
        await open(links(shown));
        runs.push(await page.evaluate("measured"));
      }
      const names = runs.map((run) => Math.round(run.names)).sort((a, b) => a - b);
      const requests = Math.max(...runs.map((run) => run.requests));
      console.log(`${program}, ${shown.length} markers: first answer after ${names} ms; at most ${requests} resolve`);
    }
    await browser.close();
  }
});

/** Runs in the page. Times count from the moment at which the script defines its first element. */
function measure() {
  let [start, shift] = [0, 0];
  const { define } = customElements;
  customElements.define = (...args) => {
    start ||= performance.now();
    define.apply(customElements, args);
  };
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) shift += entry.value;
  }).observe({ type: "layout-shift", buffered: true });
  const nextFrame = () => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
  globalThis.measured = new Promise((resolve) => addEventListener("cloak-load", resolve)).then(async () => {
    const names = performance.now() - start;
    await nextFrame();
    const frame = performance.now() - start;
    await nextFrame();
    const requests = performance.getEntriesByType("resource").filter(({ name }) => name.endsWith("/resolve")).length;
    return { names, frame, shift, requests };
  });
}
