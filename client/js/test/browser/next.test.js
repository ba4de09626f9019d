// Runs the forms in a production build of Next.js, in Chromium and in Firefox. Playwright cannot drive Debian's Firefox.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import puppeteer from "puppeteer-core";
import { findProgram, serve, startCluster, until } from "./rig.js";

const next = createRequire(import.meta.url).resolve("next/dist/bin/next");
const cwd = fileURLToPath(new URL("next", import.meta.url));
// Next.js would otherwise report the build, and may ask the registry about the lock file.
const env = { ...process.env, NEXT_TELEMETRY_DISABLED: "1", NEXT_IGNORE_INCORRECT_LOCKFILE: "1" };
const [cluster] = await Promise.all([
  startCluster({ after }),
  promisify(execFile)(process.execPath, [next, "build"], { cwd, env }),
]);
const [node] = cluster.browserUrls;
const schema = await cluster.call("GET", "schema");
schema.fields.find((field) => field.name === "email").unique = true;
await cluster.call("PUT", "schema", schema);

Object.assign(env, { API_URL: cluster.address, API_TOKEN: cluster.token, BROWSER_URL: node });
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
      await open("/sign-up");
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
        await open(`/sign-up${query}`);
        const erased = await signUp(olga, "erase");
        await shows(query ? olga : ["", ""]);
        const kept = await signUp(olga, "refuse, and keep the person");
        await shows(query ? olga : ["", ""]);
        assert.equal(await signUp(olga), kept);
        assert.deepEqual([await stored(erased), await stored(kept)], [undefined, olga]);
      });
    }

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
