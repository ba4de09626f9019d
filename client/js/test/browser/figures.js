// Measures a page of 200 names, and one of 100 markers: `FIGURES=1 make clients ARGS='-v -run InABrowser'`.
// AGAINST lists the absolute paths of other programs, whose gateways and scripts take turns with this one's.
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { freeAddress } from "./console-rig.js";
import { portOf } from "./gateway-rig.js";
import { invent, launches, startSite } from "./markers-rig.js";
import { PROGRAM, serve, startBrowser, startCluster } from "./rig.js";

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

test("figures of the gateway's script", async (t) => {
  const { add, gateway, startTab } = await startSite();
  const people = await Promise.all(Array.from({ length: 100 }, (_, i) => add(`Someone ${i}`)));
  const links = (people) => people.map((one) => `<a href="/${one}">${one}</a>`).join(" ");
  const scripts = [[PROGRAM, gateway.url]];
  for (const program of process.env.AGAINST?.match(/\S+/g) ?? []) {
    scripts.push([program, await startOther(program, gateway)]);
  }
  for (const program in launches) {
    await t.test(program, async (t) => {
      const { browser, page, signInAnew, open } = await startTab(program, measure);
      t.after(() => browser.close());
      await signInAnew();
      for (const [shown, rounds] of [
        [people, 41],
        [[...people, ...invent(4900)], 5],
      ]) {
        const runs = scripts.map(() => []);
        for (let round = 0; round < rounds; round++) {
          for (const [i, [, url]] of scripts.entries()) {
            await open(links(shown), `<title>Shop</title><script src="${url}/cloakroom.js"></script>`);
            runs[i].push(await page.evaluate("measured"));
          }
        }
        for (const [i, [name]] of scripts.entries()) {
          const median = (key) => runs[i].map((run) => Math.round(run[key])).sort((a, b) => a - b)[rounds >> 1];
          const times = `request ${median("request")} ms, names ${median("names")} ms, painted ${median("frame")} ms`;
          console.log(`${program}, ${shown.length} markers, ${name}: ${times}; ${median("requests")} resolve`);
        }
      }
    });
  }
});

/** Runs the gateway of another program with the same files, and returns its URL. A cookie is valid on every port. */
async function startOther(program, { config, place }) {
  const listen = await freeAddress();
  const url = `http://id.shop.localhost:${portOf(listen)}`;
  const readers = config.readers.map(({ search, ...rule }) => rule); // an older gateway has no search
  place.write("other.yaml", JSON.stringify({ ...config, listen, url, readers }));
  await place.spawn(program, ["gateway", "run", "--config", "other.yaml"]).printed(/^ready (\S+)/m);
  return url;
}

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
    const requests = performance.getEntriesByType("resource").filter(({ name }) => name.endsWith("/resolve"));
    return { names, frame, shift, request: requests[0]?.startTime - start, requests: requests.length };
  });
}
