// The picker, and pages that a library patches, in Chromium and Firefox. PICTURES=DIR saves screenshots.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, describe, test } from "node:test";
import axe from "axe-core";
import { invent, launches, startSite } from "./markers-rig.js";

const { app, gateway, call, add, tag, startTab } = await startSite();
const ada = await add("Ada Lovelace", { email: "ada@example.org" });
const [kims, canary] = [[await add("Kim Lee"), await add("Kim Lee")], await add("Kim Canary")];
await add("Kim <img src=x>\u202e", { email: "kim@example.org" });
await Promise.all(Array.from({ length: 9 }, (_, i) => add(`Someone ${i}`)));
const operate = (token, line) =>
  gateway.place.run(`${line} --addr ${gateway.node.operator} --token-file cloakroom-data/${token}.token`);
await operate("auditor", `canaries add kim ${canary.id}`);
const entry = `${import.meta.dirname}/patches.js`;
app.routes["/patches.js"] = execFileSync("esbuild", ["--bundle", "--minify", entry], { encoding: "utf8" });

const FORM = `<h1>Task</h1><form action="/away"><label for="who">Owner</label>
  <cloak-picker id="who" name="who" required></cloak-picker> <button>Save</button></form>`;
/** Collects all text that the page's handlers can learn from events. */
const LISTEN = `globalThis.heard = "";
  for (const type of ["keydown", "keypress", "keyup", "beforeinput", "input", "textInput", "compositionend"])
    addEventListener(type, (event) => heard += event.key?.length === 1 ? event.key : event.data ?? "", true)`;
const STATUS = `inPicker("[role=status]")[0].textContent`;
const OPTIONS = `inPicker("[role=option]").map((option) => option.textContent.trim()).sort()`;
const TEXT = `inPicker("input")[0].value`;
const tabs = await Promise.all(
  Object.keys(launches).map(async (program) => ({ program, ...(await startTab(program)) })),
);
after(() => Promise.all(tabs.map(({ browser }) => browser.close())));
for (const tab of tabs) await tab.signInAnew();

async function ask({ open, page }, text, ...head) {
  await open(FORM, ...head);
  await page.evaluate(LISTEN);
  await page.click("label");
  await page.keyboard.type(text);
}

for (const tab of tabs) {
  const { program, browser, page, open, shows, gives, pass, signInAnew } = tab;
  const picture = (name) =>
    process.env.PICTURES && page.screenshot({ path: `${process.env.PICTURES}/${name}-${program}.png` });
  async function press(...keys) {
    for (const key of keys) await page.keyboard.press(key);
  }
  /** Moves the mouse to a fraction of an element's width. */
  async function point(element, fraction = 0.5) {
    const { x, y, width, height } = await page.evaluate(`${element}.getBoundingClientRect().toJSON()`);
    await page.mouse.move(x + width * fraction, y + height / 2);
  }

  describe(program, () => {
    afterEach(async () => assert.deepEqual(await page.evaluate("faults"), []));

    test("a marker works in any letter case", async () => {
      const [first, all] = [`C${ada.marker.slice(1)}`, ada.marker.toUpperCase()];
      await open(`<p>${first}</p><p>${all}</p><p><a href="/${first}">${all.slice(0, 17)}…</a></p>`);
      await shows(Array(3).fill("Ada Lovelace"), "p");
      await gives(`$("p").textContent`, first);
    });

    for (const library of ["LiveView", "Turbo", "Alpine"]) {
      test(`clicks, targets, focus and selections survive patches by ${library}`, async () => {
        const html = `<i>COUNT</i><p>Please ask ${ada} today</p><div>${ada} <input> <button phx-click="go">${ada}</button>
          <span>${ada}</span></div><form id="form" phx-change="pick"><cloak-picker name="who"></cloak-picker></form>`;
        await open(`<div id="view">${html}</div><script src="/patches.js"></script>`);
        await page.evaluate(
          async (library, html) => {
            const morph = await libraries[library](html);
            globalThis.patch = (count) => void morph(html.replace("COUNT", count));
            globalThis.targets = [];
            addEventListener("click", ({ target }) => targets.push(target.localName));
          },
          library,
          html,
        );
        let count = 0;
        async function patch() {
          await page.evaluate(`new Promise(requestAnimationFrame).then(() => patch(${++count}))`);
          await shows([`${count}`, "Ada Lovelace"], "i, button");
        }
        await patch();
        for (const name of ["button", "span", "input"]) {
          await point(`$("${name}")`);
          await page.mouse.down();
          await patch();
          await page.mouse.up();
        }
        await gives("[...targets, document.activeElement.localName]", ["button", "span", "input", "input"]);

        // The first selection lies in a name, and the second one runs backwards over it.
        for (const [from, to, want] of [
          [0.33, 0.9, /^[a L]*ovel/],
          [1.3, -0.3, /k .* to/],
        ]) {
          await point(`$("cloak-marker")`, from);
          await page.mouse.down();
          await point(`$("cloak-marker")`, to);
          await page.mouse.up();
          const selected = await page.evaluate("getSelection().toString()");
          assert.match(selected, want);
          await patch();
          await patch();
          await gives("getSelection().toString()", selected);
        }

        await page.click("cloak-picker");
        await page.keyboard.type("lov");
        await patch();
        await gives(STATUS, "People found: 1");
        await press("Enter");
        await patch();
        await gives(`[$("cloak-picker").value, ${TEXT}]`, [ada.marker, "Ada Lovelace"]);
        if (library !== "LiveView") return;
        await gives(`[pushed[0].event, new URLSearchParams(pushed[1].value).get("who")]`, ["go", ada.marker]);
      });
    }

    test("a reader picks by keyboard under 'strict-dynamic', and the application gets only the marker", async () => {
      const policy = `default-src 'none'; script-src 'nonce-abcd' 'strict-dynamic'; connect-src ${gateway.url}; img-src 'self'; require-trusted-types-for 'script'`;
      await ask(tab, "lovel", tag('nonce="abcd"'), { "Content-Security-Policy": policy });
      await gives(OPTIONS, ["Ada Lovelace ada@example.org"]);
      await press("Escape");
      await gives(`[${OPTIONS}, $("form").checkValidity()]`, [[], false]);
      await press("ArrowDown");
      await gives(STATUS, "People found: 1");
      await press("ArrowUp");
      await gives(
        `inPicker("[role=combobox][aria-label=Owner][aria-expanded=true][aria-activedescendant=option0], #option0[aria-selected=true]").length`,
        2,
      );
      await press("Enter");
      await gives(`[heard, faults, ${TEXT}]`, ["", [], "Ada Lovelace"]);
      assert.doesNotMatch(await page.content(), /lovel/i);
      await Promise.all([page.waitForNavigation(), press("Enter")]);
      await gives("location.search", `?who=${ada}`);
      assert.doesNotMatch(JSON.stringify(app.requests), /lovel/i);
    });

    test("markup is text, two of one name differ, and a canary is not offered", async () => {
      await ask(tab, "kim");
      await gives(OPTIONS, ["Kim <img src=x> kim@example.org", ...kims.map(({ label }) => `Kim Lee ${label}`).sort()]);
      await press("ArrowDown");
      await picture("picker");
      await page.evaluate(
        `Object.defineProperty($("#who"), "shadowRoot", { value: inPicker("input")[0].parentNode }); ${axe.source}`,
      );
      await gives("axe.run({ preload: false }).then((result) => result.violations.map(({ id }) => id))", []);
      await point(`inPicker("[role=option]").find((option) => option.textContent.endsWith("${kims[1].label}"))`);
      await page.mouse.down();
      await page.mouse.up();
      await gives(`new FormData($("form")).get("who")`, kims[1].marker);
      await page.evaluate(`$("form").reset()`);
      await page.keyboard.type("some");
      await gives(`[$("#who").value, ${OPTIONS}.length, ${STATUS}]`, ["", 8, "There are more. Keep typing."]);
      await pass(29);
      await gives(OPTIONS, []);
    });

    test("a given value shows its name until an erasure, and a disabled picker submits nothing", async () => {
      const eve = await add("Eve");
      await open(FORM.replace("required", `value="${eve}" disabled`));
      await gives(`[${TEXT}, inPicker(":disabled").length, [...new FormData($("form"))]]`, ["Eve", 1, []]);
      await call("DELETE", `subjects/${eve.id}`, undefined, "eraser");
      await pass(29);
      await gives(TEXT, eve.label);
    });

    test("data-picker gives the page's input only markers, also in a modal dialog", async () => {
      await open(
        `<dialog><a href="/">x</a> <input class="user"> <input id="next"></dialog>`,
        tag('data-picker=".user"'),
      );
      await page.evaluate(`${LISTEN}; globalThis.values = [];
        addEventListener("input", ({ target }) => values.push(target.value)); $("dialog").showModal()`);
      await press("Tab");
      // Only Chromium's driver can send text without a key, as dictation does.
      for (const type of ["type", "type", program === "chromium" ? "sendCharacter" : "type"]) {
        await page.keyboard[type]("l");
        await page.keyboard.type("ove");
        await gives(`[${TEXT}, ${STATUS}]`, ["love", "People found: 1"]);
        await press("Enter");
        await gives("document.activeElement.className", "user");
      }
      await gives("[heard, values]", ["", [ada.marker, "", ada.marker, "", ada.marker]]);
      await page.click(".user");
      await gives(TEXT, "Ada Lovelace");
      await press("Tab", "x");
      await gives(`[heard[0], $("#next").value, $("cloak-picker")]`, ["x", "x", null]);
    });

    test("it tells a spent budget and a missing session from an empty result", async () => {
      await ask(tab, "nobody", tag('data-picker-none="Niemand"'));
      await gives(STATUS, "Niemand");
      await signInAnew();
      const body = JSON.stringify({ ids: invent(500).map(String), fields: ["display_name"] });
      await gives(
        `fetch("${gateway.url}/v1/resolve", { method: "POST", credentials: "include", body: '${body}' }).then((r) => r.status)`,
        200,
      );
      await ask(tab, "kim");
      await gives(STATUS, "You have seen too many people. Try again later.");
      await browser.deleteCookie(...(await browser.cookies()));
      await press("Backspace");
      await gives(`[${STATUS}, !!$("cloak-sign-in"), heard]`, ["Sign in to search.", true, ""]);
    });
  });
}

// Only Chromium's driver has an input method.
describe("text that is composed with an input method", () => {
  const tab = tabs.find(({ program }) => program === "chromium");
  const { page, open, gives } = tab;
  async function compose(...steps) {
    const session = await page.createCDPSession();
    for (const text of steps) {
      await session.send("Input.imeSetComposition", { text, selectionStart: text.length, selectionEnd: text.length });
    }
    await session.detach();
  }
  async function openCovered() {
    await open(`<input class="user"> <input id="next">`, tag('data-picker=".user"'));
    await page.evaluate(LISTEN);
    await page.click(".user");
  }
  before(() => tab.signInAnew());

  test("stays in the picker", async () => {
    await ask(tab, "");
    await compose("l", "lov");
    await page.keyboard.sendCharacter("love");
    await gives(`[${TEXT}, ${STATUS}]`, ["love", "People found: 1"]);
    await compose("l");
    await page.focus("button");
    assert.equal(await page.evaluate("heard"), "");
  });

  test("stays in a picker that closes before the text is complete", async () => {
    await openCovered();
    await compose("l", "love");
    await gives(STATUS, "People found: 1");
    await page.evaluate(`$(".user").style = "width: 0; padding: 0; border: 0"`);
    await gives(`[$("cloak-picker"), document.activeElement.className]`, [null, "user"]);
    assert.deepEqual(await page.evaluate(`[heard, $(".user").value]`), ["", ""]);
  });

  test("goes to a new picker if the page's input has the focus", async () => {
    await openCovered();
    await page.keyboard.press("Escape");
    await gives("document.activeElement.className", "user");
    await compose("l", "lov");
    await page.keyboard.sendCharacter("love");
    await gives(STATUS, "People found: 1");
    assert.deepEqual(await page.evaluate(`[heard, $(".user").value, ${TEXT}]`), ["", "", "love"]);
  });

  test("reaches the page from its other inputs", async () => {
    await openCovered();
    await page.click("#next");
    await page.evaluate(`addEventListener("compositionend", ({ data }) => globalThis.composed = data)`);
    await compose("l");
    await page.keyboard.sendCharacter("love");
    await gives("globalThis.composed", "love");
  });
});

test("while the cluster is sealed, the picker says that it cannot search", async () => {
  const [tab] = tabs;
  await tab.signInAnew();
  await operate("operator", "seal");
  await ask(tab, "kim");
  await tab.gives(`[${STATUS}, heard]`, ["The search is not available. Try again later.", ""]);
});
