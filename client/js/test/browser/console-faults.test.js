// The console against recorded answers, for what real nodes cannot give: 48 of them, markup in every text,
// and an answer that gets lost. The last test has the development cluster.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { after, test } from "node:test";
import { gzipSync } from "node:zlib";
import {
  checkLooks,
  complaints,
  freeAddress,
  openConsole,
  press,
  saved,
  sees,
  type,
  workplace,
} from "./console-rig.js";
import { openPage, serve, startBrowser, startCluster, until } from "./rig.js";

const browser = await startBrowser({ after });
const range = (n) => Array.from({ length: n }, (_, i) => i);
const ID = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b";
const AT = "2026-03-01T09:30:00Z";
const ACTIONS = ["operate", "access", "audit", "rights", "search", "erase", "read", "schema-read"];

/** Returns the answers of a cluster. `text` may change each text that a user or a node supplies. */
function answersOf({ nodes, shards, principals, text = (usual) => usual }) {
  const name = (i) => text(`n${(i % nodes) + 1}`);
  const group = (i) => ({
    leader: name(i * 3),
    majority: true,
    tolerates: 1,
    members: range(3).map((k) => ({ node: name(i * 3 + k), state: "voter", alive: true })),
  });
  const sizes = {
    version: text("0.3.0"),
    disk_free: 2 ** 37,
    memory_free: 2 ** 32,
    memory_used: 2 ** 30,
    people: 250_000,
  };
  const warnings = text("") ? [{ kind: "clock", text: text("late"), action: text("set it") }] : [];
  const grant = (i) => ({
    name: text(`service-${i}`),
    actions: [text("resolve")],
    fields: [text("email")],
    purposes: [text("display")],
    budgets: ["2000/24h"],
  });
  const entry = {
    principal: text("shop"),
    actor: text("kim"),
    action: text("read"),
    fields: [text("email")],
    purpose: text("support"),
  };
  const gaps = [{ node: text("n1"), detail: text("a gap") }];
  return {
    "/v1/sys/caller": {
      name: text("everybody"),
      actions: ACTIONS,
      all_fields: true,
      purposes: [text("display"), text("support")],
    },
    "/v1/sys/status": {
      node: name(0),
      version: sizes.version,
      stage: "ready",
      ready: true,
      ledger: 4321,
      nodes: range(nodes).map((i) => ({ name: name(i), alive: true, warnings, ...sizes })),
      directory: group(0),
      shards: range(shards).map((shard) => ({ shard, ...group(shard) })),
      checkup: {
        replication: 3,
        directory_voters: 3,
        nodes: range(nodes).map((i) => ({ name: name(i), answers: true })),
      },
      backup: { time: new Date(Date.now() - 5 * 3600_000) },
      keys: { epoch: 2, phase: text("idle"), rotated: AT, shares: { threshold: 2, count: 3 } },
    },
    "/v1/sys/nodes": {
      nodes: range(nodes).map((i) => ({
        name: name(i),
        state: "member",
        alive: true,
        address: text("10.0.0.1:8202"),
        zone: text("a"),
        replicas: 4,
        leads: 1,
        ...sizes,
      })),
    },
    "/v1/sys/principals": {
      principals: range(principals).map((i) => ({
        ...grant(i),
        state: "live",
        used: [{ budget: "2000/24h", people: (i * 397) % 2000 }],
        warnings: warnings.map((w) => w.text),
      })),
    },
    "/v1/sys/requests": {
      requests: [{ principal: grant(9999), hash: text("sha256:1"), by: text("access-1"), at: AT }],
    },
    "/v1/sys/approvals": {
      approvals: [{ hash: "sha256:2", description: text("List people."), by: text("auditor"), at: AT, expires: AT }],
    },
    "/v1/schema": {
      fields: [
        {
          name: text("email"),
          type: text("email"),
          purposes: [text("login")],
          max_retention: text("48h"),
          search: text("exact"),
        },
      ],
    },
    [`/v1/subjects/${ID}/flags`]: { restrictions: { [text("display")]: AT }, objections: {}, hold: false },
    "/v1/sys/audit/readers": {
      reads: [{ ...entry, first: AT, hours: [9], form: text("plain") }],
      history: [{ ...entry, time: AT, outcome: text("ok") }],
      history_gaps: [],
      gaps,
    },
  };
}

async function openOn(t, answers) {
  const routes = Object.fromEntries(
    Object.entries(answers).map(([path, answer]) => [
      path,
      typeof answer === "function" ? answer : JSON.stringify(answer),
    ]),
  );
  const node = await serve(t, routes, { "Content-Type": "application/json" });
  const place = workplace(t);
  place.write("token", "a-token-that-only-the-console-has");
  return Object.assign(
    await openConsole(t, browser, place, `--addr ${node.origin} --api-addr ${node.origin} --token-file token`),
    { node },
  );
}

test("48 nodes, 64 shards and 1,000 principals", async (t) => {
  const page = await openOn(t, answersOf({ nodes: 48, shards: 64, principals: 1000 }));
  const loaded = [];
  page.on("response", (response) => response.request().method() === "GET" && loaded.push(response.body()));
  const begun = Date.now();
  await page.reload();
  await page.getByRole("rowheader", { name: "n48" }).waitFor();
  const [took, files] = [Date.now() - begun, await Promise.all(loaded)];
  const size = files.reduce((sum, file) => sum + gzipSync(file).length, 0);
  t.diagnostic(`first view after ${took} ms; ${files.length} files, ${size} bytes with gzip`);
  assert.ok(files.length > 10 && size <= 100_000);
  await sees(page, "12,000,000");
  assert.equal(await page.locator(".map i.leader").count(), 65);
  assert.ok(
    await page.locator(".scroll").evaluate((map) => map.scrollWidth <= map.clientWidth),
    "the map fits the window",
  );
  await checkLooks(page, "large");

  const clicked = Date.now();
  await page.getByRole("link", { name: "Access" }).click();
  await sees(page, "50 of 1,000");
  t.diagnostic(`principals after ${Date.now() - clicked} ms`);
  await checkLooks(page, "large-access");
  await type(page, "Filter the principals", "SERVICE-777");
  await sees(page, "1 of 1");
  assert.deepEqual(complaints(page), []);
});

test("a long list is awaited, counted and saved with all its pages", async (t) => {
  const answers = answersOf({ nodes: 1, shards: 1, principals: 2 });
  const read = { id: ID, first: AT, last: AT, fields: ["city", "email"] };
  const pages = [
    { people: [], gaps: [], progress: { done: 1, total: 2 } },
    { people: Array(1000).fill({ ...read, addresses: ["", "::1"] }), gaps: [{ detail: "n2 is down" }], next: ID },
    { people: [read], gaps: [] },
  ];
  answers["/v1/sys/audit/seen"] = () => pages.shift();
  const page = await openOn(t, answers);
  await press(page, "Privacy", "link");
  await type(page, "Principal", "service-1");
  await press(page, "List people");
  await sees(page, "1,001 people, of whom the table shows 1,000");
  await sees(page, "n2 is down");
  assert.match(await saved(page, "Download the list"), /^id,.*\n(.*,city email,none ::1\n){1000}.*,\.\.\.\n$/);
});

test("markup in any text stays text", async (t) => {
  const MARKUP = `"'><img src=x onerror=alert(1)><b id=injected>`;
  const answers = answersOf({ nodes: 3, shards: 4, principals: 2, text: (usual) => usual + MARKUP });
  answers["/v1/search"] = (_, response) => {
    response.writeHead(400, { "Content-Type": "application/problem+json" });
    return { type: "/problems/malformed", status: 400, detail: `refused${MARKUP}` };
  };
  const page = await openOn(t, answers);
  const check = async (text) => {
    await sees(page, text + MARKUP);
    assert.equal(await page.locator("#injected, img[src=x]").count(), 0);
  };
  await check("set it");
  await press(page, "Nodes", "link");
  await press(page, `Drain n1${MARKUP}`);
  await check("Drain n1");
  assert.match(await page.locator("dialog pre").textContent(), /^cloakroom nodes drain 'n1"'\\''><img [^']*' --addr/);
  await press(page, "Cancel");
  await press(page, "Access", "link");
  await check("List people.");
  await check("service-1");
  await press(page, "Privacy", "link");
  await check("login");
  await type(page, "E-mail address, pseudonym or marker", `ada@${MARKUP}`);
  await press(page, "Find");
  await check("refused");
  await type(page, "E-mail address, pseudonym or marker", ID);
  await press(page, "Find");
  await check("kim");
  await check("restricted for display");
  assert.deepEqual(complaints(page), []);
});

test("format characters in any text are shown escaped, and turn no approval around", async (t) => {
  const HIDDEN = "\u202e\u2067\u200f\u061c\u200b\u00ad\u2029\u0085\u{e0041}";
  const SHOWN = String.raw`\u202e\u2067\u200f\u061c\u200b\u00ad\u2029\u0085\udb40\udc41`;
  const page = await openOn(t, answersOf({ nodes: 3, shards: 4, principals: 2, text: (usual) => usual + HIDDEN }));
  const check = async (text) => {
    await sees(page, text);
    assert.doesNotMatch(await page.content(), /[\p{Cf}\u2029\u0085]/u);
    await sees(page, text + SHOWN);
  };
  await check("set it");
  await press(page, "Nodes", "link");
  await check("10.0.0.1:8202");
  await press(page, "Access", "link");
  await check("List people.");
  await press(page, `Approve the request of auditor${SHOWN}`);
  assert.equal(await page.locator("dialog blockquote").textContent(), `List people.${SHOWN}`);
  await check("Let auditor");
  await press(page, "Cancel");
  await press(page, "Privacy", "link");
  await type(page, "E-mail address, pseudonym or marker", ID);
  await press(page, "Find");
  await check("kim");
  assert.deepEqual(complaints(page), []);
});

for (const scope of ["/", "/elsewhere/"]) {
  test(`the page removes an earlier server's service worker for ${scope}, and does not sign in`, async (t) => {
    const address = await freeAddress();
    const earlier = createServer((request, response) => {
      const isWorker = request.url === "/worker.js";
      response.setHeader("Content-Type", isWorker ? "text/javascript" : "text/html");
      response.end(isWorker ? "onfetch = (event) => event.respondWith(fetch(event.request))" : "");
    });
    t.after(() => earlier.close().closeAllConnections());
    await once(earlier.listen(address.split(":")[1], "127.0.0.1"), "listening");
    const page = await openPage(t, browser);
    await page.goto(`http://${address}/earlier`);
    await page.evaluate(async (scope) => {
      globalThis.registration = await navigator.serviceWorker.register("/worker.js", { scope });
      sessionStorage.setItem("secret", "of an earlier page");
    }, scope);
    await until(() => page.evaluate("registration.active?.state"), "activated");
    earlier.close().closeAllConnections();

    const node = await serve(t);
    const place = workplace(t);
    place.write("token", "a-token");
    const ui = place.start(`ui --addr ${node.origin} --token-file token --listen ${address}`);
    const url = await ui.printed(/console (\S+)/);
    const posts = [];
    page.on("request", (request) => request.method() === "POST" && posts.push(request.url()));
    await page.goto(url);
    await page.getByRole("heading").first().waitFor();
    assert.deepEqual(posts, []);
    await sees(page, "has left a service worker in your browser");
    await sees(page, "start the console on another port");
    assert.deepEqual(await page.evaluate("navigator.serviceWorker.getRegistrations()"), []);
    assert.equal(await page.evaluate("sessionStorage.length"), 0);
    if (scope === "/") {
      // The address differs only in its fragment, so this is the same page, which the worker still controls.
      await page.goto(url);
      await until(() => page.evaluate("location.hash"), "");
      await sees(page, "has left a service worker in your browser");
      assert.deepEqual(posts, []);
    }

    await page.goto("about:blank");
    await page.goto(url);
    await page.getByRole("navigation").waitFor();
  });
}

test("a change whose answer is lost is sent once, and the page says that the outcome is unknown", async (t) => {
  const path = "/v1/sys/principals/service-0/suspend";
  const page = await openOn(t, {
    ...answersOf({ nodes: 3, shards: 4, principals: 1 }),
    [path]: (request) => void request.socket.destroy(),
  });
  await press(page, "Access", "link");
  await press(page, "Suspend service-0");
  await press(page, "Suspend");
  await sees(page, "Nobody knows yet whether this was done");
  await checkLooks(page, "unknown");
  await press(page, "Suspend");
  await press(page, "Close");
  assert.equal(page.node.requests.filter((request) => request.url === path).length, 1);
});

test("the code works once, and another site gets nothing", async (t) => {
  const page = await openOn(t, answersOf({ nodes: 3, shards: 4, principals: 1 }));
  assert.doesNotMatch(page.url(), /code/);
  const second = await openPage(t, browser);
  await second.goto(page.signInURL);
  await sees(second, "This address has been used already");
  await checkLooks(second, "signed-out");

  const { origin } = new URL(page.url());
  const site = await serve(t, { "/": "<!doctype html><title>Another site</title>" });
  const foreign = await openPage(t, browser);
  await foreign.goto(site.origin);
  const secret = await page.evaluate(() => sessionStorage.getItem("secret"));
  const attempt = ([origin, secret]) =>
    fetch(`${origin}/calls/snapshot`, { method: "POST", headers: { "Cloakroom-Console": secret }, body: "{}" }).then(
      () => "answered",
      () => "refused",
    );
  assert.equal(await foreign.evaluate(attempt, [origin, secret]), "refused");
  assert.equal(await page.evaluate(attempt, [origin, secret]), "answered");

  await second.goto(await page.ui.printed(/open:\s+(\S+)/));
  await sees(second, "The cluster is well");
  await sees(page, "Another page has signed in");
});

test("the development cluster has a console, whose advice it can follow", async (t) => {
  const cluster = await startCluster(t, { nodes: 3, args: ["--ui", "--people=20"] });
  const line = () => cluster.output.find((line) => line.startsWith("console "));
  await until(() => Boolean(line()));
  const page = await openPage(t, browser);
  await page.goto(line().split(" ")[1]);
  await sees(page, "The cluster is well");
  cluster.dev("kill", "1");
  await sees(page, "cloakroom dev restart 1");
  await press(page, "Nodes", "link");
  await sees(page, "The development cluster has fixed nodes");
  assert.equal(await page.getByRole("button").count(), 0);
  assert.deepEqual(complaints(page), []);
});
