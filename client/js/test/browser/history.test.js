// The gateway's script on pages that htmx or Turbo saves for the back button, in Chromium and Firefox.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, describe, test } from "node:test";
import { launches, startSite } from "./markers-rig.js";

const { app, origin, call, add, tag, startTab } = await startSite();
const read = (...files) => files.map((file) => readFileSync(new URL(import.meta.resolve(file)), "utf8")).join(";\n");
app.routes["/htmx2.js"] = read("htmx2/dist/htmx.js");
app.routes["/htmx4.js"] = read("htmx.org/dist/htmx.js", "htmx.org/dist/ext/hx-history-cache.js");
app.routes["/turbo.js"] = read("@hotwired/turbo/dist/turbo.es2017-umd.js");

/** HTML and JSON escape parts of this name, and the script collapses its spaces. */
const NAME = 'Eve  "Zwirn" & <Co>';
const SHOWN = 'Eve "Zwirn" & <Co>';
const PLACES = `[document.title, $("#next").title, $("#next").ariaLabel, $("option").label, $("optgroup").label,
  $("text").textContent, shown($("p"))].map((text) => plain(text).replace("  ", " "))`;
const everywhere = (one, text) => [one.label, ...Array(6).fill(text)];
const STORED = "JSON.stringify([{ ...localStorage }, { ...sessionStorage }, history.state])";

/** Serves a task that names somebody, with a link to another page. The header stays while htmx swaps. */
function serveTask(library, one) {
  const page = (title, main) => `<!doctype html><html lang="en"><title>${title}</title>${tag()}
    <script src="/${library}.js"></script><body><header title="${one}">Shop</header><main hx-history-elt>${main}</main>`;
  const swap = 'hx-get="/other" hx-target="main" hx-select="h1" hx-push-url="true"';
  app.routes["/other"] = page("Other", "<h1>Other</h1>");
  app.routes["/task"] = page(
    one,
    `<p>${one}</p><a id="next" href="/other" ${swap} title="${one}" aria-label="${one}">Next</a>
    <select><optgroup label="${one}"><option>${one}</select><svg><text y="20">${one}</text></svg>`,
  );
}

for (const program in launches) {
  describe(program, () => {
    let browser, page, signInAnew, shows, gives, pass;
    before(async () => {
      ({ browser, page, signInAnew, shows, gives, pass } = await startTab(program));
      await signInAnew();
    });
    after(() => browser?.close());
    afterEach(async () => assert.deepEqual(await page.evaluate("faults"), []));

    /** Opens the task of somebody new, and follows its link. */
    async function leaveTask(library) {
      const eve = await add(NAME);
      serveTask(library, eve);
      await page.goto(`${origin}/task`);
      await page.evaluate("sessionStorage.clear()");
      await gives(PLACES, everywhere(eve, SHOWN));
      await page.evaluate(`$("#next").click()`);
      await shows("Other", "h1");
      await gives("location.pathname", "/other");
      return eve;
    }
    /** Goes back, to a page that can only come from the library's copy. */
    async function goBack() {
      delete app.routes["/task"];
      await page.evaluate("setTimeout(() => history.back())");
    }

    for (const library of ["htmx2", "htmx4"]) {
      test(`a name does not outlive its erasure in the history of ${library}`, async () => {
        const eve = await leaveTask(library);
        const stored = await page.evaluate(STORED);
        assert.match(stored, /optgroup/);
        assert.doesNotMatch(stored, /Zwirn/);
        await gives(`plain($("header").title)`, SHOWN);
        await goBack();
        await gives(PLACES, everywhere(eve, SHOWN));
        await page.evaluate("setTimeout(() => history.forward())");
        await shows("Other", "h1");
        assert.doesNotMatch(await page.evaluate(STORED), /Zwirn/);

        await call("DELETE", `subjects/${eve.id}`, undefined, "eraser");
        await page.reload();
        await goBack();
        await gives(PLACES, everywhere(eve, eve.label));
      });
    }

    test("names stay if htmx saves nothing", async () => {
      const eve = await add(NAME);
      serveTask("htmx2", eve);
      await page.goto(`${origin}/task`);
      await gives(PLACES, everywhere(eve, SHOWN));
      await page.evaluate(`htmx.config.historyCacheSize = 0; $("#next").click()`);
      await shows("Other", "h1");
      await gives(`plain($("header").title)`, SHOWN);
    });

    test("no frame of a page from Turbo's cache has an erased name", async () => {
      const eve = await leaveTask("turbo");
      assert.doesNotMatch(await page.evaluate(STORED), /Zwirn/);
      await call("DELETE", `subjects/${eve.id}`, undefined, "eraser");
      await pass(29);
      await page.evaluate(`void requestAnimationFrame(function look() {
        if ($("#next")) globalThis.firstFrame = ${PLACES};
        else requestAnimationFrame(look);
      })`);
      await goBack();
      await gives("globalThis.firstFrame", everywhere(eve, eve.label));
    });
  });
}
