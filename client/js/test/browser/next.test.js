// Runs docs/start/nextjs.md and the elements' forms in a production build of Next.js, in Chromium and in Firefox.
// Playwright cannot drive Debian's Firefox.
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import puppeteer from "puppeteer-core";
import { readGuide } from "./guide.js";
import { findProgram, serve, startCluster, until } from "./rig.js";

const next = createRequire(import.meta.url).resolve("next/dist/bin/next");
const cwd = join(import.meta.dirname, "next");
writeFileSync(join(cwd, "schema.yaml"), readGuide("start/move-in.md", { 8200: 8200 }).files["schema.yaml"]);
const cluster = await startCluster({ after }, { args: [`--schema=${join(cwd, "schema.yaml")}`] });
const [node] = cluster.browserUrls;

// The application reaches the node through this proxy, which records the requests.
async function forward({ method, url, headers, body }, response) {
  const answer = await fetch(cluster.address + url, { method, headers, body });
  response.writeHead(answer.status, { "Content-Type": answer.headers.get("Content-Type") });
  return answer.text();
}
const api = await serve({ after }, new Proxy({}, { get: () => forward }));

const subjects = Array.from({ length: 101 }, (_, i) => ({ fields: { display_name: i ? `Lovelace ${i}` : "Hopper" } }));
const [prerendered, ...customers] = (await cluster.call("POST", "subjects/batch", { subjects })).results.map(
  (r) => r.id,
);
const { files } = readGuide("start/nextjs.md", { "http://127.0.0.1:8200": api.origin });
Object.assign(files, { "../cloakroom-data/app.token": cluster.token, "customers.txt": customers.join(" ") });
for (const [name, text] of Object.entries(files)) {
  mkdirSync(dirname(join(cwd, name)), { recursive: true });
  writeFileSync(join(cwd, name), text, { mode: 0o600 });
}

// Next.js would otherwise report the build, and may ask the registry about the lock file.
const quiet = { NEXT_TELEMETRY_DISABLED: "1", NEXT_IGNORE_INCORRECT_LOCKFILE: "1" };
const env = { ...process.env, ...quiet, BROWSER_URL: node, PRERENDERED: prerendered };
delete env.CLOAKROOM_ADDR; // the variables would override the guide's .env.local
delete env.CLOAKROOM_TOKEN_FILE;
await promisify(execFile)(process.execPath, [next, "build"], { cwd, env });
const server = spawn(process.execPath, [next, "start", "--hostname=127.0.0.1", "--port=0"], { cwd, env });
const ended = once(server, "close");
after(() => server.kill("SIGKILL") && ended);
let output = "";
for (const stream of [server.stdout, server.stderr]) stream.on("data", (chunk) => (output += chunk));
await until(() => /Ready/.test(output) || output);
const [origin] = output.match(/http:\/\/127.0.0.1:\d+/);

const fields = ["display_name", "email"];
let people = 0;
const person = (name) => [name, `person${++people}@example.org`];
const add = async ([display_name, email]) =>
  (await cluster.call("POST", "subjects", { fields: { display_name, email } })).id;
async function stored(id) {
  const values = (await cluster.call("POST", "resolve", { ids: [id], fields })).subjects[id];
  return values && fields.map((field) => values[field]);
}

test("a page takes one request for its names, and shows an erasure at once", async () => {
  async function names() {
    api.requests.length = 0;
    const response = await fetch(`${origin}/customers`);
    assert.match(response.headers.get("Cache-Control"), /no-store/);
    const html = await response.text();
    assert.deepEqual(
      api.requests.map(({ url }) => url),
      ["/v1/resolve"],
    );
    return html.match(/(?<=<li>)[^<]+/g);
  }
  const want = customers.map((_, i) => `Lovelace ${i + 1}`);
  assert.deepEqual(await names(), want);
  await cluster.call("DELETE", `subjects/${customers[0]}`);
  assert.deepEqual(await names(), want.with(0, `Customer ${customers[0].slice(0, 4)}`));
});

// Neither browser can resolve a name, so their background services reach nobody.
const launches = {
  chromium: {
    browser: "chrome",
    args: ["--no-sandbox", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
  },
  "firefox-esr": {
    browser: "firefox",
    extraPrefsFirefox: { "network.dns.disabled": true, "network.proxy.type": 0, "network.trr.mode": 5 },
  },
};

for (const [program, launch] of Object.entries(launches)) {
  describe(program, () => {
    let browser, page;
    before(async () => {
      browser = await puppeteer.launch({ executablePath: findProgram(program), timeout: 120_000, ...launch });
      [page] = await browser.pages();
      page.setDefaultTimeout(60_000);
    });
    after(() => browser?.close());
    const shows = (want) => until(() => page.$$eval("[cloak-field]", (all) => all.map(({ value }) => value)), want);
    const answers = () => page.$eval("output", ({ value }) => value.match(/\S+/g) ?? []);
    async function open(path) {
      await page.goto(origin + path);
      await until(() => page.evaluate("!!globalThis.router"));
    }
    async function type(selector, text) {
      await page.$eval(selector, (input) => [input.focus(), input.select()]);
      await page.keyboard.type(text);
    }
    /** Returns the pseudonym that the shop's action got. */
    async function save() {
      const count = (await answers()).length;
      await page.click("button");
      await until(async () => (await answers()).length, count + 1);
      return (await answers()).at(-1);
    }
    async function signUp([name, email], password = "good") {
      await type("#name", name);
      await type("#email", email);
      await type("#password", password);
      return save();
    }

    test("an unsaved edit survives a new grant, and does not reach the next person", async () => {
      const [ida, jan] = [person("Ida"), person("Jan")];
      const [first, second] = [await add(ida), await add(jan)];
      await open(`/people?id=${first}&next=${second}`);
      await shows(ida);
      await type("#name", "Ida Quell");
      const grant = () => page.$eval("cloak-form", (form) => form.getAttribute("cloak-grant"));
      const old = await grant();
      await page.evaluate("router.refresh()");
      await until(async () => (await grant()) !== old);
      await shows(["Ida Quell", ida[1]]);
      await page.click("#next");
      await shows(jan);
      assert.equal(await save(), second);
      assert.deepEqual([await stored(first), await stored(second)], [ida, jan]);
    });

    test("a form saves an address that it prefilled and that the browser would refuse", async () => {
      const email = `zoë${++people}@example.org`;
      const id = await add(["Zoë", email]);
      await open(`/people?id=${id}&next=${id}`);
      for (const [old, name] of [
        ["Zoë", "Zoe"],
        ["Zoe", "Zo"],
      ]) {
        await shows([old, email]);
        await type("#name", name);
        await save();
        assert.deepEqual(await stored(id), [name, email]);
      }
    });

    test("each sign-up is a new person, after React's reset and after the router's back button", async () => {
      const all = ["Alma", "Boris", "Cleo"].map(person);
      await open("/new");
      const ids = [await signUp(all[0])];
      await shows(["", ""]);
      ids.push(await signUp(all[1]));
      await page.click("#away");
      await page.waitForSelector("h1");
      await page.evaluate("history.back()");
      await shows(["", ""]);
      assert.equal(await page.$eval("cloak-form", (form) => form.getAttribute("pseudonym")), ids[0]);
      ids.push(await signUp(all[2]));
      assert.deepEqual(await Promise.all(ids.map(stored)), all);
    });

    for (const query of ["", "?keep=1"]) {
      test(`a refused sign-up works at the next try, ${query ? "without" : "with"} a reset`, async () => {
        const olga = person("Olga");
        await open(`/new${query}`);
        const erased = await signUp(olga, "erase");
        await shows(query ? olga : ["", ""]);
        const kept = await signUp(olga, "refuse, and keep the person");
        await shows(query ? olga : ["", ""]);
        const id = await signUp(olga);
        // After a reset, the form stores a new person, who takes the address over.
        assert.deepEqual(await Promise.all([erased, kept, id].map(stored)), [
          undefined,
          query ? olga : ["Olga", undefined],
          olga,
        ]);
      });
    }

    test("a form that is sent again after the claim changes nobody", async () => {
      const [pia, [, other]] = [person("Pia"), person("Pia")];
      await open("/new?keep=1");
      const id = await signUp(pia);
      await type("#password", "again");
      assert.equal(await save(), id);
      await type("#email", other);
      assert.deepEqual([await stored(await save()), await stored(id)], [["Pia", other], pia]);
    });

    if (program === "chromium")
      test("the guide's sign-up frees the address after a rollback, and keeps it after a commit", async () => {
        const [, ada] = person();
        async function submit(email, password, want) {
          await open("/sign-up");
          const fill = (inputs, texts) => inputs.map((input, i) => (input.value = texts[i]));
          await page.$$eval("label input", fill, ["Lovelace", email, password]);
          await page.click("button");
          await until(async () => (await page.evaluate("document.body.innerText")).includes(want));
        }
        await submit(ada, "rollback", "couldn’t load");
        await submit(ada, "good", "Lovelace 100\nLovelace");
        await submit(ada, "good", "This address has an account.");
        await assert.rejects(add(["Other", ada]), /value-taken/);
      });

    test("the browser does not restore typed text into a page for another person", async (t) => {
      const [ida, jan] = [person("Ida"), person("Jan")];
      const [first, second] = [await add(ida), await add(jan)];
      let id = first;
      const headers = {};
      const app = await serve(t, {}, headers);
      // A new cookie, as after a login, takes the page out of the back/forward cache.
      app.routes["/away"] = (_, response) => response.setHeader("Set-Cookie", `user=${id}`) && "<h1>Away</h1>";
      const mint = (more) => cluster.call("POST", "browser-grants", { ids: [id], fields, origin: app.origin, ...more });
      app.routes["/"] = async () => {
        return `<!doctype html><script src="${node}/cloakroom.js" defer></script><main cloak-grant="${(await mint()).grant}">
          <cloak-form cloak-grant="${(await mint({ write: true })).grant}" pseudonym="${id}"><form>
          <input id="name" cloak-field="display_name"><input id="email" cloak-field="email"></form></cloak-form></main>`;
      };
      for (const leave of [true, false]) {
        id = first;
        headers["Cache-Control"] = leave ? "no-store" : "no-cache"; // Firefox restores nothing after no-store
        await page.goto(app.origin);
        await type("#name", "Ida Quell");
        await type("#email", "quell@example.org");
        id = second;
        if (leave) await page.goto(`${app.origin}/away`);
        await page.evaluate(leave ? "history.back()" : "location.reload()");
        await until(
          () => page.evaluate('document.readyState + document.querySelector("cloak-form").getAttribute("pseudonym")'),
          `complete${second}`,
        );
        await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve))));
        assert.deepEqual(await page.$$eval("input", (all) => all.map(({ value }) => value)), ["", ""]);
      }
    });
  });
}

test("no name reaches Next's build, caches or log, unless a page leaves out connection()", async () => {
  await fetch(`${origin}/cached?id=${customers[1]}`).then((response) => response.text());
  await until(() => /connection\(\).*unstable_cache/.test(output) || output);
  const filesWith = (text) => spawnSync("grep", ["-rlFe", text, ".next"], { cwd, encoding: "utf8" }).stdout;
  assert.match(filesWith("Hopper"), /prerendered\.html/);
  assert.equal(
    filesWith(["Lovelace", ...Array.from({ length: people }, (_, i) => `person${i + 1}@`), cluster.token].join("\n")),
    "",
  );
  assert.doesNotMatch(output, /Lovelace|@example\.org/);
});
