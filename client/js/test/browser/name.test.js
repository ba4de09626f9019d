import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { inflateSync } from "node:zlib";
import { openPage, serve, shown, startBrowser, startCluster, until } from "./rig.js";
import { accessibilityTree, fakeNode, installClock, name, startShop, strictPolicy, under } from "./shop.js";

const { cluster, browser, node, script, add, erase, visit } = await startShop({ nodes: 3 });
const ada = await add("Ada", { email: "ada@example.org" });
const bob = await add("Bob");
const both = ["display_name", "email"];

test("all elements under a grant share one request, under a strict policy", async () => {
  const { page, open, mint, shows, sent, pass } = await visit(strictPolicy(node));
  const nobody = randomUUID();
  const minted = await mint([ada, bob, nobody], { fields: both });
  const emails = name(ada, 'field="email"') + name(bob, 'field="email"');
  await open(under(minted, name(ada.toUpperCase()) + emails) + under(minted, name(bob) + name(nobody) + name("")));
  await shows("Ada", "ada@example.org", "?", "Bob", "?", "?");
  await pass(2);
  assert.equal(sent.length, 1);
  assert.deepEqual(page.logged, []);
  assert.doesNotMatch(await page.content(), /Ada|Bob/);
  assert.equal(await page.evaluate(() => document.querySelector("cloak-name").shadowRoot), null);
});

test("the request waits for HTML that still streams in, unless the ids are listed", async () => {
  for (const listed of [false, true]) {
    const { app, page, mint, shows, sent, pass } = await visit();
    const { grant } = await mint([ada, bob]);
    let finish;
    app.routes["/"] = (_, response) => {
      const ids = listed ? `cloak-ids="${ada} ${bob}"` : "";
      response.write(`<!doctype html>${script.replace("defer", "")}<div cloak-grant="${grant}" ${ids}>${name(ada)}`);
      finish = () => response.end(name(bob));
    };
    await page.goto(app.origin, { waitUntil: "commit" });
    await until(async () => (await shown(page)).length, 1);
    await pass(2);
    await shows(listed ? "Ada" : "?");
    finish();
    await shows("Ada", "Bob");
    assert.equal(sent.length, 1);
  }
});

test("elements come, go, move and change without another request", async () => {
  const { page, open, mint, shows, sent, pass } = await visit();
  await open(under(await mint([ada, bob]), name(ada) + name(bob)));
  await shows("Ada", "Bob");
  await page.evaluate(() => {
    globalThis.list = document.querySelector("div");
    [globalThis.first, globalThis.second] = list.children;
  });
  for (let round = 0; round < 10; round++) {
    await page.evaluate("list.replaceChildren()").then(() => pass(0));
    await page.evaluate("list.append(second, first.cloneNode(true), first)");
    assert.deepEqual(await shown(page), ["Bob", "Ada", "Ada"]);
  }
  await page.evaluate(`second.remove(); first.setAttribute("pseudonym", "${bob}"); list.firstChild.remove()`);
  await shows("Bob");
  assert.equal(sent.length, 1);
  await pass(16);
  assert.deepEqual(sent[1].ids, [ada, bob].sort());
  await page.evaluate("list.remove()");
  await pass(20);
  assert.equal(sent.length, 2);
  assert.deepEqual(page.logged, []);
});

test("a grant may come late, change, and lie outside a shadow root", async () => {
  const { page, open, mint, sent } = await visit();
  await open(`<div cloak-grant=""><p><template shadowrootmode="open">${name(ada)}</template></p></div>`);
  const text = () => page.evaluate(() => shownBy(document.querySelector("p").shadowRoot.firstChild));
  const setGrant = ({ grant }) =>
    page.evaluate(async (grant) => {
      await document.querySelector("div").setAttribute("cloak-grant", grant);
      return shownBy(document.querySelector("p").shadowRoot.firstChild);
    }, grant);
  await setGrant(await mint([ada]));
  await until(text, "Ada");
  assert.equal(await setGrant(await mint([ada], { form: "masked" })), "Ada", "the name flickered");
  const masked = await cluster.call("POST", "resolve", { ids: [ada], fields: ["display_name"], form: "masked" });
  assert.notEqual(masked.subjects[ada].display_name, "Ada");
  await until(text, masked.subjects[ada].display_name);
  assert.equal(await setGrant({ grant: "" }), "?");
  assert.equal(sent.length, 2);
});

test("5,000 elements of 1,000 people need one request", async () => {
  const { open, mint, shows, sent } = await visit();
  const ids = [ada, ...Array.from({ length: 999 }, () => randomUUID())];
  const all = Array.from({ length: 5000 }, (_, i) => ids[i % 1000]);
  await open(under(await mint(ids), all.map((id) => name(id)).join(" ")));
  await shows(...all.map((id) => (id === ada ? "Ada" : "?")));
  assert.equal(sent.length, 1);
});

test("a name is only text, wraps, and does not turn its neighbours", async (t) => {
  const { page, open, mint, shows } = await visit();
  const [markup, long] = ['<img src=x onerror="throw 1">', "W".repeat(5000)];
  const turning = ["שלום", "\u202eabc", "x\u2069\u202eabc", "\u2067\u2067אב\u202b", "a\u2029\u202eb", "\u200fاب\u200f"];
  // A schema refuses some of these, and that must not be the only defence.
  const subjects = Object.fromEntries(
    [markup, long, ...turning].map((display_name) => [randomUUID(), { display_name }]),
  );
  const { origin } = await fakeNode(t, () => ({ subjects }));
  const rows = Object.keys(subjects).map((id) => `<p>${name(id)} <b>1</b> <i>st</i> <u>order</u></p>`);
  await open(under(await mint([ada]), rows.join(""), `cloak-nodes="${origin}"`));
  await shows(markup, long, "שלום", "abc", "xabc", "אב", "ab", "\u200fاب\u200f");
  const lefts = await page.$$eval("p", (rows) =>
    rows.slice(2).map((row) => [...row.children].map((child) => child.getBoundingClientRect().left)),
  );
  for (const row of lefts)
    assert.deepEqual(
      row,
      row.toSorted((a, b) => a - b),
    );
  assert.ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"));
  assert.deepEqual(page.logged, []);
});

test("screen readers, keyboards, printers and right-to-left pages get the name", async () => {
  const { page, open, mint, shows } = await visit();
  const style = `<style>cloak-name::part(name) { font-size: 40px }</style>`;
  await open(under(await mint([ada]), `<p dir="rtl"><a href="#ada">${name(ada)}</a> <b>1</b></p>`), script + style);
  await shows("Ada");
  const tree = await accessibilityTree(page);
  assert.ok(tree.includes("link: Ada") && !tree.includes("StaticText: ?"), tree.join("\n"));
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await page.waitForURL(/#ada$/);
  const [link, number] = [await page.locator("a").boundingBox(), await page.locator("b").boundingBox()];
  assert.ok(number.x < link.x && link.width > 50);
  // A PDF lists the characters of its fonts in compressed streams.
  const streams = [...(await page.pdf()).toString("latin1").matchAll(/FlateDecode.*?stream\n(.*?)\nendstream/gs)];
  const printed = streams.map(([, stream]) => inflateSync(Buffer.from(stream, "latin1"))).join("");
  for (const letter of ["<0041>", "<0064>", "<0061>"]) assert.ok(printed.includes(letter), letter);
  assert.ok(!printed.includes("> <003F>"), "the fallback was printed");
});

test("an erased name is gone within 30 seconds, and the others never flicker", async () => {
  const { page, open, mint, shows, pass } = await visit();
  const eve = await add("Eve");
  await open(under(await mint([ada, eve]), name(ada) + name(eve)));
  await shows("Ada", "Eve");
  await erase(eve);
  for (let second = 0; second < 30; second++) {
    await pass(1);
    assert.equal((await shown(page))[0], "Ada");
  }
  assert.deepEqual(await shown(page), ["Ada", "?"]);
});

test("without a node a name stays at most 30 seconds, even if the clock goes back", async () => {
  const { page, open, mint, shows, pass, sent, warnings } = await visit();
  await open(under(await mint([ada]), name(ada)));
  await shows("Ada");
  await page.context().setOffline(true);
  await pass(20);
  assert.deepEqual(await shown(page), ["Ada"]);
  await pass(9);
  assert.deepEqual(await shown(page), ["?"]);
  assert.ok(sent.length <= 6, `${sent.length} requests`);
  assert.equal(warnings().length, 1);
  await page.context().setOffline(false);
  await pass(20);
  await shows("Ada");
  await page.context().setOffline(true);
  await page.evaluate("clock.shift(-3600)");
  await pass(29);
  assert.deepEqual(await shown(page), ["?"]);
});

test("a hidden tab sends nothing, and shows no old name when it returns", async () => {
  const { page, open, mint, shows, pass, sent } = await visit();
  const eve = await add("Eve");
  await open(under(await mint([ada, eve]), name(ada) + name(eve)));
  await shows("Ada", "Eve");
  // Playwright keeps every page visible.
  const hide = (hidden) =>
    page.evaluate((value) => {
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
      return [...document.querySelectorAll("cloak-name")].map(shownBy);
    }, hidden);
  await hide(true);
  await erase(eve);
  await pass(17);
  assert.equal(sent.length, 1);
  await page.evaluate("clock.shift(60)"); // The browser freezes the tab's timers.
  assert.deepEqual(await hide(false), ["?", "?"]);
  await shows("Ada", "?");
});

test("the back button does not show an erased name", async (t) => {
  const eve = await add("Eve");
  const app = await serve(t, { "/away": "away" });
  const mint = (more) =>
    cluster.call("POST", "browser-grants", { fields: ["display_name"], origin: app.origin, ...more });
  const [read, write] = [await mint({ ids: [ada, eve] }), await mint({ ids: [eve], write: true })];
  const form = `<cloak-form prefill cloak-grant="${write.grant}" pseudonym="${eve}"><form><input cloak-field="display_name"></form></cloak-form>`;
  // Playwright loses a page that returns from the cache, so the page reports by itself.
  app.routes["/report"] = "";
  app.routes["/"] = `<script>
    const roots = [], { attachShadow } = Element.prototype;
    Element.prototype.attachShadow = function (init) { return roots[roots.push(attachShadow.call(this, init)) - 1] };
    const report = (when) => navigator.sendBeacon("/report",
      when + ": " + roots.map((root) => root.textContent).join("") + document.querySelector("input").value);
    addEventListener("pageshow", (event) => event.persisted && report("restored"));
    addEventListener("cloak-load", () => report("loaded"));
    </script>${script}${under(read, name(ada) + name(eve) + form)}`;
  const reports = () => app.requests.filter(({ url }) => url === "/report").map(({ body }) => body);
  const page = await browser.newPage();
  t.after(() => page.close());
  await page.goto(app.origin);
  await until(reports, ["loaded: AdaEveEve"]);
  await page.goto(`${app.origin}/away`);
  await erase(eve);
  await page.evaluate("history.back()");
  await until(() => reports().slice(1, 3).sort(), ["loaded: Ada", "restored: "]);
});

test("a node that hangs, fails or died costs its turn, and the one that answers is kept", async (t) => {
  const { page, open, mint, shows, pass, sent } = await visit();
  const hanging = await fakeNode(t, () => {});
  const proxy = await fakeNode(t, (_, response) => void response.writeHead(502).end("<h1>Bad Gateway</h1>"));
  const [, second, third] = cluster.browserUrls;
  cluster.dev("kill", "3");
  t.after(() => cluster.dev("restart", "3"));
  await open(
    under(await mint([ada]), name(ada), `cloak-nodes="${hanging.origin} ${proxy.origin} ${third} ${second}/"`),
  );
  await until(() => hanging.requests.some(({ method }) => method === "POST"));
  await page.evaluate("clock.jump(3)");
  await shows("Ada");
  await pass(16);
  assert.deepEqual(
    sent.map(({ url }) => new URL(url).origin),
    [hanging.origin, proxy.origin, third, second, second],
  );
});

test("Retry-After is obeyed, and an unavailable person keeps the name only for a while", async (t) => {
  const { page, open, mint, shows, pass, sent } = await visit();
  let refused = false;
  const answers = [{ subjects: { [ada]: { display_name: "Ada" } } }];
  const { origin } = await fakeNode(t, (_, response) => {
    if (refused) return answers.shift() ?? { subjects: {}, unavailable: [ada] };
    refused = true;
    response.writeHead(429, { "Retry-After": "7" });
    return { type: "/problems/rate", title: "too many requests" };
  });
  await open(under(await mint([ada]), name(ada), `cloak-nodes="${origin}"`));
  await pass(1);
  await page.evaluate("Cloakroom.refresh()");
  await pass(5);
  assert.equal(sent.length, 1);
  await pass(2);
  await shows("Ada");
  await pass(20);
  assert.deepEqual(await shown(page), ["Ada"]);
  await pass(9);
  assert.deepEqual(await shown(page), ["?"]);
});

test("a Retry-After of an hour keeps the names away for only 30 seconds", async (t) => {
  const { open, mint, shows, pass, sent } = await visit();
  let refused = false;
  const { origin } = await fakeNode(t, (_, response) => {
    if (refused) return { subjects: { [ada]: { display_name: "Ada" } } };
    refused = true;
    response.writeHead(503, { "Retry-After": "3600" });
    return { type: "/problems/unavailable", title: "the shard cannot answer" };
  });
  await open(under(await mint([ada]), name(ada), `cloak-nodes="${origin}"`));
  await pass(28);
  assert.equal(sent.length, 1);
  await pass(5);
  await shows("Ada");
});

test("people over the budget keep their fallback, and the console says so", async (t) => {
  const { app, open, shows, warnings } = await visit();
  const small = await startCluster(t, { args: ["--budget=1/1h"] });
  const ids = [];
  for (const display_name of ["Eve", "Eve"])
    ids.push((await small.call("POST", "subjects", { fields: { display_name } })).id);
  await small.call("POST", "resolve", { ids: [ids[0]], fields: ["display_name"] });
  const request = { ids, fields: ["display_name"], origin: app.origin, partial_budget: true };
  const minted = await small.call("POST", "browser-grants", request);
  await open(under(minted, name(ids[0]) + name(ids[1]), `cloak-nodes="${small.browserUrls}"`));
  await shows("Eve", "?");
  await until(warnings, ["Cloakroom: some ids are over the budget"]);
});

test("a grant is renewed before it expires, and after a 401", async () => {
  const { app, page, open, mint, expired, shows, pass, sent } = await visit();
  app.routes["/renew"] = () => mint([ada], { ttl: "10m" });
  const renewals = () => app.requests.filter(({ url, method }) => url === "/renew" && method === "POST").length;
  const minted = await mint([ada], { ttl: "30s" });
  await open(under(minted, name(ada), `cloak-renew="/renew" cloak-expires="${minted.expires}"`));
  await shows("Ada");
  assert.equal(renewals(), 0);
  await pass(32);
  assert.deepEqual([renewals(), sent.length], [1, 3]);

  await open(under(await expired([ada]), name(ada)));
  await pass(5);
  assert.equal(sent.length, 4, "a grant that cannot be renewed was tried again");
  // The application's list has grown in the meantime.
  const renewed = { ...(await mint([ada, bob])), ids: [ada, bob] };
  await page.evaluate((renewed) => Cloakroom.configure({ renew: async () => renewed }), renewed);
  await pass(1);
  await shows("Ada");
});

test("a renewal that does not help makes no loop", async () => {
  const { app, open, expired, pass, shows } = await visit();
  const minted = await expired([ada]);
  for (const answer of [minted, { grant: minted.grant }, "<h1>Log in</h1>"]) {
    let renewals = 0;
    app.routes["/renew"] = () => ++renewals && answer;
    await open(under(minted, name(ada), 'cloak-renew="/renew"'));
    await pass(12);
    await shows("?");
    assert.ok(renewals >= 2 && renewals <= 4, `${renewals} renewals`);
  }
});

test("each mistake of a developer gives one warning without a name or a grant", async () => {
  const { page, open, mint, pass, warnings } = await visit();
  const minted = await mint([ada]);
  for (const [body, warning, code] of [
    [under(minted, name(ada) + name(bob)), /exactly the grant's ids/, "denied"],
    [under(minted, name(ada, 'field="email"')), /only its fields; it has the fields email$/, "denied"],
    [under(minted, name(ada, 'field="dispaly_name"')), /only its fields/, "denied"],
    [under(minted, name(ada) + name(bob), `cloak-ids="${ada}"`), /not among the ids of its grant JSHandle@node/],
    [under(minted, name(ada) + name("undefined")), /not among the ids/],
    [
      under(await mint([ada], { origin: "https://shop.example" }), name(ada)),
      /at http.*valid for http:/,
      "unreachable",
    ],
    [under(minted, name(ada), 'cloak-nodes=""'), /set cloak-nodes/, "no-nodes"],
    [name(ada), /no ancestor/],
  ]) {
    page.logged.length = 0;
    await open(body, `<script>addEventListener("cloak-error", (event) => detail = event.detail)</script>${script}`);
    await pass(4);
    assert.equal(warnings().length, 1, warnings().join("\n"));
    assert.match(warnings()[0], warning);
    const detail = await page.evaluate("globalThis.detail");
    assert.equal(detail?.code, code);
    assert.doesNotMatch(JSON.stringify([page.logged, detail]), /Ada|ckg1/);
  }
});

test("the clock of these tests waits for a browser that is slow to report a permission", async (t) => {
  const { app, mint } = await visit();
  const page = await openPage(t, browser);
  await page.addInitScript(() => {
    const { setTimeout } = globalThis;
    Permissions.prototype.query = () => new Promise((answer) => setTimeout(answer, 100, { state: "prompt" }));
  });
  await page.addInitScript(installClock);
  app.routes["/"] = script + under(await mint([ada], { origin: "https://shop.example" }), name(ada));
  await page.goto(app.origin);
  await page.evaluate("clock.pass(0)");
  assert.match(page.logged.join("\n"), /Cloakroom: no node answers/);
});

test("a late answer is not shown for the next person", async (t) => {
  const { page, open, shows, pass } = await visit();
  const held = [];
  const slow = await fakeNode(t, async ({ body }) => {
    const [id] = JSON.parse(body).ids;
    if (id === ada) await new Promise((go) => held.push(go));
    return { subjects: { [id]: { display_name: id === ada ? "Ada" : "Bob" } } };
  });
  await open(under({ grant: "first" }, name(ada), `cloak-nodes="${slow.origin}"`));
  await until(() => held.length, 1);
  await page.$eval(
    "cloak-name",
    (element, id) => {
      element.setAttribute("pseudonym", id);
      element.parentNode.setAttribute("cloak-grant", "second");
    },
    bob,
  );
  await shows("Bob");
  held[0]();
  await pass(1);
  await shows("Bob");
});

test("the error names Local Network Access, and the permission lets the page read", async (t) => {
  const app = await serve(t, { "/cloakroom.js": await (await fetch(`${node}/cloakroom.js`)).text() });
  const minted = await cluster.call("POST", "browser-grants", { ids: [ada], fields: both, origin: app.origin });
  app.routes["/"] = `<script src="/cloakroom.js" defer></script>${under(minted, name(ada), `cloak-nodes="${node}"`)}`;
  // The page counts as public, and a headless browser denies what it would ask the user for.
  const args = [`--ip-address-space-overrides=${new URL(app.origin).host}=public`];
  const page = await openPage(t, await startBrowser(t, { args }));
  await page.goto(app.origin);
  await until(() => page.logged.some((line) => line.startsWith("Cloakroom: the browser denies Local Network Access")));
  await page.context().grantPermissions(["local-network-access"]);
  await until(() => shown(page), ["Ada"]);
});
