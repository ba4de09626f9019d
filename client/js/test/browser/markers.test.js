// The gateway's script in Chromium and Firefox, with a real provider, gateway and node. PICTURES=DIR saves screenshots.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, describe, test } from "node:test";
import axe from "axe-core";
import { findRestlessText, limitObservers } from "./any-text.js";
import { logIn } from "./gateway-rig.js";
import { invent, launches, person, startSite } from "./markers-rig.js";
import { until } from "./rig.js";
import { strictPolicy } from "./shop.js";

const { app, origin, gateway, call, add, tag, startTab } = await startSite();
const [ada, bob] = [await add("Ada", { email: "ada@example.org" }), await add("Bob")];
const many = await Promise.all(Array.from({ length: 250 }, (_, i) => add(`Someone ${i}`)));
await gateway.place.run(
  `principals create privacy --action rights --all-fields --out cloakroom-data/privacy.token --addr ${gateway.node.operator} --token-file cloakroom-data/access.token`,
);
// Firefox asks for an icon.
const POLICY = `${strictPolicy(gateway.url)}; img-src 'self'`;
const erase = ({ id }) => call("DELETE", `subjects/${id}`, undefined, "eraser");
const idsOf = (requests) => new Set(requests.flatMap(({ ids }) => ids));

app.routes["/react.js"] = execFileSync("esbuild", ["--bundle", "--minify", "--loader=jsx", "--jsx=automatic"], {
  encoding: "utf8",
  input: `import { createRoot } from "react-dom/client";
    const root = createRoot(document.querySelector("main"));
    globalThis.render = (first, ...others) =>
      root.render(<><p title={first}>{first}</p><p>by {first && <>{first} and </>}{others}.</p>
        <ul>{others.map((one) => <li key={one}>{one}</li>)}</ul></>);`,
});

app.routes["/elements.js"] = execFileSync("esbuild", ["--bundle"], {
  encoding: "utf8",
  input: 'import "cloakroom-client/browser";',
});

for (const program in launches) {
  describe(program, () => {
    let browser, page, signInAnew, open, shows, gives, pass, sent;
    before(async () => {
      ({ browser, page, signInAnew, open, shows, gives, pass, sent } = await startTab(program));
      await signInAnew("planners");
    });
    after(() => browser?.close());
    afterEach(async () => assert.deepEqual(await page.evaluate("faults"), []));
    const picture = (name) =>
      process.env.PICTURES && page.screenshot({ path: `${process.env.PICTURES}/${name}-${program}.png` });
    const attribute = (selector, name) => `plain($("${selector}").getAttribute("${name}"))`;
    /** Waits until the script has seen the layout, and has no more to ask. */
    async function settle() {
      await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
      await pass(1);
    }

    test("100 markers need one request, under a strict policy, with the script twice or deferred", async () => {
      const people = many.slice(0, 100);
      const policy = { "Content-Security-Policy": POLICY, "Referrer-Policy": "no-referrer" };
      for (const tags of [tag() + tag(), tag("defer")]) {
        await open(
          people.map((one) => `<a href="/${one}">${one}</a> `).join(""),
          `<title>${many[0]}</title>${tags}`,
          policy,
        );
        await shows(people.map((_, i) => `Someone ${i} `).join(""));
        assert.equal((await sent()).length, 1);
        await gives(`getComputedStyle($("cloak-text")).pointerEvents`, "none");
      }
    });

    test("names stand in text, attributes, titles, options and SVG, and the form sends markers", async () => {
      await open(
        `<p>@${ada} pushed to ${bob}/shop (${ada}). Thanks, ${bob}...</p>
        <p><a href="/${ada}/shop">${ada.marker.slice(0, 17)}…/shop</a></p>
        <p style="display: flex; gap: 3em">opened by ${ada} today</p>
        <button title="Ask ${ada}" aria-label="${ada} and ${bob}">?</button>
        <svg height="30"><title>${bob}</title><text y="20">${ada}</text></svg>
        <form><select name="who"><optgroup label="Team ${bob}"><option>${ada}</option></select></form>`,
        `<title>${ada}/shop</title>${tag()}`,
      );
      await shows(["@Ada pushed to Bob/shop (Ada). Thanks, Bob...", "Ada/shop", "opened by Ada today"], "p");
      await gives(
        `[document.title, $("button").title, $("button").ariaLabel, $("svg").textContent, $("optgroup").label, $("option").label].map(plain)`,
        [`${ada.label}/shop`, "Ask Ada", "Ada and Bob", "BobAda", "Team Bob", "Ada"],
      );
      await gives(`new FormData($("form")).get("who")`, ada.marker);
      await picture("names");
      await page.evaluate(`$("option").firstChild.data = "${bob}"; document.title = "(1) " + document.title`);
      await gives(`[$("option").label, document.title].map(plain)`, ["Bob", `(1) ${ada.label}/shop`]);
      await page.evaluate(`$("option").textContent = "nobody"`);
      await gives(`$("option").label`, "nobody");
    });

    test("the last name of the claim family_name leaves nothing on the screen", async () => {
      const forms = [`${ada} \u2060`, `\u2060 ${ada}`, `\u2060,\u00a0${ada}`, `\u2060${ada}`];
      await open(forms.map((one) => `<p title="${one}">(${one})</p><select><option>${one}</select>`).join(""));
      await shows(Array(4).fill("(Ada)"), "p");
      await gives(
        `[...document.querySelectorAll("p, option")].map((one) => plain(one.title || one.label))`,
        Array(8).fill("Ada"),
      );
      await gives(`[...document.querySelectorAll("p")].map((one) => one.textContent.slice(1, -1))`, forms);
    });

    test("typing finds a person in a list, and a copy of an option's label gets the marker", async () => {
      const options = `<option value="">-<option value="a">${ada}<optgroup label="x"><option value="b">${bob} (2)</optgroup>`;
      const kinds = ["", "multiple", 'size="4"', 'dir="rtl"'];
      await open(`${kinds.map((kind) => `<select ${kind}>${options}</select>`).join("")}<p></p>
        <input list="people"><datalist id="people"><option value="${many[0]}"><option>${many[1]}</datalist>`);
      await gives(attribute("[value=b]", "label"), "Bob (2)");
      for (const select of await page.$$("select")) {
        await select.focus();
        await page.keyboard.type("bo");
        assert.equal(await select.evaluate((one) => one.value), "b");
      }
      await gives(`[$("[value=b]").label[3], $("[dir] [value=b]").label[3]]`, ["\u200e", "\u200f"]);
      await page.evaluate(`$("p").append("For " + $("[value=b]").label)`);
      await gives(`$("p").textContent`, `For ${bob} (2)`);
      await page.focus("input");
      await gives(`[...$("datalist").options].map((one) => [plain(one.label), one.value])`, [
        ["Someone 0", many[0].marker],
        ["Someone 1", many[1].marker],
      ]);
    });

    test("a long list gets all its names, and their order if the page asks for it", async () => {
      const [unknown, known] = [invent(800), many.toReversed()];
      const options = (people) => people.map((one) => `<option value="${one}">${one}`).join("");
      const labels = `[...$("select").options].map((one) => plain(one.label))`;
      const names = many.map((_, i) => `Someone ${i}`);
      await open(`<form cloak-sort><select name="one"><option value="">-${options(unknown)}<option>Other${options(known)}</select>
        <select name="first">${options([bob, ada])}</select>
        <select name="some" multiple><optgroup><option selected>${many[1]}<option selected>${bob}<option>${ada}</select></form>
        <script>$("select").value = "${many[7]}"</script>`);
      const sorted = [...names, ...unknown.map(({ label }) => label).sort()].toSpliced(800, 0, "Other");
      await gives(labels, ["-", ...sorted]);
      await gives(`[...new FormData($("form")).values()]`, [many[7], bob, bob, many[1]].map(String));
      await gives(`$("form").reset(), [...new FormData($("form")).values()]`, ["", bob, bob, many[1]].map(String));
      await gives(`[$("[name=first] option").text, $("optgroup option").text]`, [ada.marker, ada.marker]);
      const before = await page.evaluate("sent.length");
      await page.evaluate("Cloakroom.refresh()");
      await gives(`new Set(sent.slice(${before}).flatMap(({ ids }) => ids)).size`, 1052);

      await open(`<select>${options(known)}</select>`);
      await gives(`${labels}.filter((one) => one.startsWith("Someone")).length`, 200);
      await page.evaluate(`$("select").setAttribute("cloak-sort", "")`);
      await pass(1);
      await gives(labels, names);
    });

    test("inputs, editors, code, URLs, aliases and near misses stay as they are", async () => {
      const notVersion4 = `${ada.marker.slice(0, 11)}a${ada.marker.slice(12)}`;
      const body = `<input value="${ada}"><textarea>${ada}</textarea><pre><b title="${ada}">${ada}</b></pre><code>${ada}</code>
        <div contenteditable=""><p>${ada}</p></div><div class="CodeMirror">${ada}</div><div cloak-skip="">${ada}</div>
        <a href="/${ada}" data-name="${ada}">https://shop.example/${ada} https://shop.example/~${ada} /@${ada} ?u=${ada}</a>
        ${ada}@people.invalid git@shop.example:${ada}/shop.git ${ada}.png x${ada} ${ada}a
        ${notVersion4} ${ada.marker.slice(0, 27)}b ${ada.marker.slice(0, 17)}…`;
      await open(`<section>${body}</section><h1>${bob}</h1>`);
      await shows("Bob", "h1");
      await gives(`$("section").innerHTML`, body);
      assert.deepEqual([...idsOf(await sent())], [bob.id]);
      await page.evaluate(`$("h1").contentEditable = true`);
      await gives(`$("h1").innerHTML`, bob.marker);
    });

    test("a quote, a copy and normalize() keep the marker, and no name", async () => {
      await open(`<p>Ask ${ada} now</p><div></div>`);
      await shows("Ask Ada now");
      const quote = `getSelection().selectAllChildren($("p")); getSelection().getRangeAt(0).cloneContents().textContent`;
      await gives(quote, `Ask ${ada} now`);
      assert.doesNotMatch(await page.content(), /Ada/);
      await page.evaluate(`$("div").innerHTML = $("p").innerHTML; $("p").normalize()`);
      await shows(["Ask Ada now", "Ask Ada now"], "p, div");
      await page.evaluate(`globalThis.moved = $("p").firstChild; $("div").replaceChildren(moved)`);
      await shows(["", "Ask Ada now"], "p, div");
      await page.evaluate("moved.remove()");
      await gives(`[moved.data, $("div").innerHTML]`, [`Ask ${ada} now`, ""]);
    });

    test("React changes, moves and removes markers", async () => {
      await open("");
      await page.addScriptTag({ url: "/react.js" });
      for (const [people, want] of [
        [
          [ada, bob, " "],
          ["Ada", "by Ada and Bob .", "Bob "],
        ],
        [
          [bob, " ", ada],
          ["Bob", "by Bob and  Ada.", " Ada"],
        ],
        [
          ["", "", "x"],
          ["", "by x.", "x"],
        ],
        [
          [ada, bob],
          ["Ada", "by Ada and Bob.", "Bob"],
        ],
      ]) {
        await page.evaluate(`render(...${JSON.stringify(people.map(String))})`);
        await shows(want, "p, ul");
        await gives(attribute("p", "title"), want[0]);
      }
    });

    test("no frame has a raw marker, also if the HTML stops in the middle of one", async () => {
      const [nobody] = invent(1);
      let finish;
      app.routes["/slow"] = (_, response) => {
        response.write(`<!doctype html>${tag()}<!--${" ".repeat(2000)}--><main>${ada}, ${bob.marker.slice(0, 9)}`);
        finish = () => response.end(`${bob.marker.slice(9)}</main>`);
      };
      await page.evaluate(`location = "/slow"`);
      await shows(`${ada.label}, ${bob.marker.slice(0, 9)}`);
      finish();
      await shows("Ada, Bob");
      const frame = `new Promise((done) => {
        $("main").append(" ${nobody}");
        requestAnimationFrame(() => done(shown($("main"))));
      })`;
      assert.equal(await page.evaluate(frame), `Ada, Bob ${nobody.label}`);
    });

    test("a name is only text, and does not turn its neighbours", async () => {
      const [markup, turned, nested] = [await add("<img src=x>$&"), await add("\u2069\u202eEve"), await add(`${bob}`)];
      const all = `${markup} ${turned} ${nested}`;
      await open(`<p title="${all}">${all}</p>`);
      await shows(`<img src=x>$& Eve ${bob}`);
      await page.evaluate(`$("main").append($("p"))`);
      await settle();
      await gives(`$("p").title`, `\u2068<img src=x>$&\u2069 \u2068Eve\u2069 \u2068${bob}\u2069`);
      assert.ok(!idsOf(await sent()).has(bob.id));
    });

    test("the script comes to rest on any text", async () => {
      const named = await add("Soon its own marker");
      await call("PUT", `subjects/${named.id}`, { fields: { display_name: named.marker } });
      const people = [ada, named, ...invent(1)].map(String);
      const body = people.map((one) => `<b title="${one}">${one}</b><select><option>${one}</select>`).join("");
      await open(body, `<title>Shop</title><script>(${limitObservers})()</script>${tag()}`);
      await gives(attribute("b", "title"), "Ada");
      assert.equal(await page.evaluate(findRestlessText, people, Number(process.env.SEED ?? 1), 200), null);
    });

    test("a text cannot make the script repeat a long marker", async () => {
      const [one] = invent(1);
      const text = `\u2068${one.label}\u2069 `.repeat(100);
      await open(`<b title="\u2060,${"\u00a0".repeat(1000)}${one}">x</b><p>${text}</p>`);
      await shows(`${one.label} `.repeat(100), "p");
      assert.ok(await page.evaluate(`$("p").textContent.length < 4000`));
    });

    test("copies of a title follow their own person, and a tooltip gets the marker", async () => {
      const [first, second] = [await add("Kim"), await add("Kim")];
      await open(`<a title="${first}">1</a><b title="${second}">2</b><p></p>`);
      await gives(attribute("b", "title"), "Kim");
      // Gitea's tooltips do this.
      await page.evaluate(`for (const one of [$("a"), $("b")]) {
        one.dataset.tooltipContent = one.ariaLabel = one.title;
        $("p").append(one.title, " ");
        one.title = "";
      }`);
      await gives(`[$("a").dataset.tooltipContent, $("p").textContent]`, [first.marker, `${first} ${second} `]);
      await erase(second);
      await settle();
      await pass(29);
      await gives(`[$("a").ariaLabel, $("b").ariaLabel, shown($("p"))].map(plain)`, [
        "Kim",
        second.label,
        `Kim ${second.label} `,
      ]);
    });

    test("<cloak-name> needs no grant, and reads a field only of those who show it", async () => {
      await open(`<cloak-name pseudonym="${ada}" field="email"></cloak-name><cloak-name pseudonym="${bob.id.toUpperCase()}">?</cloak-name>
        <cloak-name pseudonym="${bob}" field="phone">no phone</cloak-name><cloak-name pseudonym="x">?</cloak-name>`);
      await shows(["ada@example.org", "Bob", "no phone", "?"], "cloak-name");
      const asked = (await sent()).map(({ fields, ids }) => `${fields} ${ids}`);
      assert.deepEqual(asked.sort(), [`display_name ${bob.id}`, `email ${ada.id}`, `phone ${bob.id}`]);
      await page.evaluate(`$("cloak-name").removeAttribute("field")`);
      await shows(["Ada", "Bob", "no phone", "?"], "cloak-name");
    });

    test("markers work beside a node's script, and a title can be left out", async () => {
      await open(`${ada}`, `<title cloak-skip>${ada}</title><script src="/elements.js"></script>${tag()}`);
      await shows("Ada");
      await gives(`[document.title, !!customElements.get("cloak-form")]`, [ada.marker, true]);
    });

    test("it asks only for people near the screen, and for no more than the limit", async () => {
      await open(`<p>${ada}</p><p hidden>${many[0]}</p><p style="margin-top: 1000vh">${bob}</p>`);
      await shows(["Ada", many[0].label, bob.label], "p");
      await page.evaluate("scrollTo(0, 1e6)");
      await shows(["Ada", many[0].label, "Bob"], "p");
      await page.evaluate("scrollTo(0, 0)");
      for (const [more, limit] of [
        ["", 200],
        ['data-limit="30"', 30],
      ]) {
        await open(`<small>${many.join(" ")}</small>`, tag(more));
        await gives(`shown($("main")).match(/Someone/g).length`, limit);
        await settle();
        assert.equal(idsOf(await sent()).size, limit);
      }
    });

    test("5,000 invented markers cost little, and the other names of the page show", async () => {
      await signInAnew();
      const author = `<h1 style="position: fixed; top: 0">${ada}</h1>`;
      await open(
        `<p>${invent(4800).join(" ")}</p><p style="position: fixed; top: 0">${invent(200).join(" ")}</p>${author}`,
      );
      await shows("Ada", "h1");
      await settle();
      await gives(`/ck[a-z2-7]{26}/.test(shown($("main")))`, false);
      assert.ok(idsOf(await sent()).size <= 40, `${idsOf(await sent()).size} ids`);
      await page.evaluate(`$("h1").append(" ${bob}")`);
      await shows("Ada Bob", "h1");

      await open(
        invent(300)
          .map((one) => `<b>${one}</b>`)
          .join(" "),
      );
      await until(async () => idsOf(await sent()).size, 100);
      await settle();
      await pass(20);
      assert.equal(idsOf(await sent()).size, 100);
    });

    test("the rest of a budget is used up, and people who count keep their names", async () => {
      await signInAnew();
      await open(`${ada}`);
      await shows("Ada");
      const body = JSON.stringify({ ids: invent(479).map(String), fields: ["display_name"] });
      await gives(
        `fetch("${gateway.url}/v1/resolve", { method: "POST", credentials: "include", body: '${body}' }).then((r) => r.status)`,
        200,
      );
      await open(`${many.slice(0, 25).join(" ")} ${ada}`);
      await gives(`shown($("main")).match(/Someone|Ada/g).length`, 21);
      await pass(60);
      assert.ok((await sent()).length < 15, `${(await sent()).length} requests`);
      await signInAnew();
    });

    for (const [refusal, seconds, answer] of [
      ["the budget had no room", 16, "{ subjects: {}, over_budget: JSON.parse(init.body).ids }"],
      ["a Retry-After of an hour", 32, '{}, { status: 503, headers: { "Retry-After": "3600" } }'],
    ]) {
      test(`a name comes ${seconds} seconds after ${refusal}`, async () => {
        const refuseOnce = `<script>
          const real = fetch;
          fetch = async (_, init) => {
            fetch = real;
            globalThis.refused = true;
            return Response.json(${answer});
          };
        </script>`;
        await open(`${ada}`, refuseOnce + tag());
        await gives("globalThis.refused", true);
        await pass(5);
        await shows(ada.label);
        await pass(seconds - 5);
        await shows("Ada");
      });
    }

    test("an erased name is gone within 30 seconds, and the others never flicker", async () => {
      const eve = await add("Eve");
      await open(`<p>${ada}</p><p>${eve}</p>`, `<title>${eve}</title>${tag()}`);
      await shows(["Ada", "Eve"], "p");
      await erase(eve);
      const watch = `(async () => {
        const seen = new Set();
        for (let i = 0; i < 29; i++) seen.add(await clock.pass(1).then(() => shown($("p"))));
        return [...seen, shown($("p + p")), plain(document.title)];
      })()`;
      assert.deepEqual(await page.evaluate(watch), ["Ada", eve.label, eve.label]);
      const before = (await sent()).length;
      await page.evaluate("Cloakroom.refresh()");
      await gives("sent.length", before + 1);
    });

    test("a name comes back after a cancelled erasure", async () => {
      const eve = await add("Eve");
      await open(`${eve}`);
      await shows("Eve");
      await call("POST", `subjects/${eve.id}/erasure`);
      await page.evaluate("Cloakroom.refresh()");
      await shows(eve.label);
      await call("POST", `subjects/${eve.id}/erasure/cancel`, undefined, "privacy");
      await until(() => page.evaluate(`clock.jump(15), shown($("main"))`), "Eve");
    });

    test("the page's title gets the label, also when a script sets it later", async () => {
      await open(`<b title="${ada}">x</b>`, `<title>${bob}</title>${tag()}`);
      await gives(attribute("b", "title"), "Ada");
      await gives("plain(document.title)", bob.label);
      assert.doesNotMatch(JSON.stringify(await page.evaluate("sent")), new RegExp(bob.id));
      for (const [script, want] of [
        [`document.title = "Task of ${ada}"`, `Task of ${ada.label}`],
        [`document.title = "Copy of " + $("b").title`, `Copy of ${ada.label}`],
        [`$("title").firstChild.data = "Text of ${ada}"`, `Text of ${ada.label}`],
        [`$("title").remove(); $("main").insertAdjacentHTML("afterbegin", "<title>${ada}</title>")`, ada.label],
      ]) {
        await page.evaluate(script);
        await gives("plain(document.title)", want);
      }
    });

    test("a hidden tab sends nothing, and loses the name", async () => {
      await open(`<b title="${ada}">x</b>`);
      await gives(attribute("b", "title"), "Ada");
      await page.evaluate(`void Object.defineProperty(document, "hidden", { value: true })`);
      await pass(29);
      assert.deepEqual(await page.evaluate(`[plain($("b").title), sent.length]`), [ada.label, 1]);
    });

    test("the back button does not show an erased name", async () => {
      const eve = await add("Eve");
      await open(`<p title="${eve}">${ada} ${eve}</p>`);
      await shows("Ada Eve");
      app.routes["/report"] = "";
      // A driver may lose a page that returns from the cache, so the page reports by itself, and then loads anew.
      await page.evaluate(`addEventListener("pageshow", () => {
        const restored = shown($("p")) + ", " + plain($("p").title);
        addEventListener("cloak-load", () => {
          navigator.sendBeacon("/report", restored + "; " + shown($("p")));
          location = "/away?again";
        });
      })`);
      await page.goto(`${origin}/away`);
      await erase(eve);
      app.requests.length = 0;
      await page.evaluate("setTimeout(() => history.back())");
      const reports = () => app.requests.filter(({ url }) => url === "/report").map(({ body }) => body);
      await until(reports, [`${ada.label} ${eve.label}, ${eve.label}; Ada ${eve.label}`]);
      await gives("location.search", "?again");
    });

    test("while the gateway is away, labels stand and the requests slow down", async () => {
      await open(`${ada}`);
      await shows("Ada");
      await gateway.process.end();
      try {
        await pass(29);
        assert.equal(await page.evaluate(`shown($("main"))`), ada.label);
        await pass(60);
        assert.ok((await sent()).length <= 8, `${(await sent()).length} requests`);
        await gives(`$("cloak-sign-in")`, null);
      } finally {
        gateway.process = gateway.place.start("gateway run --config gateway.yaml");
        await gateway.process.printed(/^ready (\S+)/m);
      }
      await pass(30);
      await shows("Ada");
    });

    test("data-user of another person gives labels, and an empty one signs out in all tabs", async () => {
      const sub = await signInAnew();
      const source = { issuer: gateway.provider.issuer, subject: sub };
      const me = person((await call("POST", "subjects/by-source/lookup", source)).id);
      await open(`${ada}`, tag(`data-user="${bob}"`));
      await gives(`!!$("cloak-sign-in")`, true);
      await shows(ada.label);
      await open(`${ada}`, tag(`data-user="${me}"`));
      await shows("Ada");

      const other = await browser.newPage();
      app.routes["/out"] = `${tag('data-user=""')}${ada}`;
      await Promise.all([other.waitForResponse(`${gateway.url}/sign-out`), other.goto(`${origin}/out`)]);
      await other.close();
      await page.bringToFront();
      await gives("document.hidden", false);
      await pass(16);
      assert.equal(await page.evaluate(`shown($("main"))`), ada.label);
    });

    test("a visitor without a session stays on the page, and can sign in or dismiss the link", async () => {
      await browser.deleteCookie(...(await browser.cookies()));
      const offered = `$("cloak-sign-in") && shown($("cloak-sign-in"))`;
      await open(`<h1>${ada}</h1>`, undefined, { "Content-Security-Policy": POLICY });
      await gives(offered, "Sign in to see names×");
      await gives(`getComputedStyle($("cloak-sign-in")).position`, "fixed");
      await shows(ada.label);
      await picture("sign-in");
      await page.evaluate(axe.source);
      await gives("axe.run({ preload: false }).then((result) => result.violations.map(({ id }) => id))", []);
      await page.evaluate(`history.pushState(null, "", "/?tab=2#x")`);
      await page.keyboard.press("Tab");
      await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
      await logIn(page, "grace");
      await shows("Ada");
      await gives(`[location.href, ${offered}]`, [`${origin}/?tab=2#x`, null]);

      await browser.deleteCookie(...(await browser.cookies()));
      const style = "<style>cloak-sign-in { position: static }</style>";
      await open(`${ada}`, style + tag('data-sign-in="Anmelden" data-close="Zu" data-label="Mensch"'));
      await gives(offered, "Anmelden×");
      await gives(`getComputedStyle($("cloak-sign-in")).position`, "static");
      await shows(ada.label.replace("Person", "Mensch"));
      const isNotOffered = async (head) => {
        await open(`${ada}`, head);
        await until(async () => (await sent()).length, 1);
        await settle();
        assert.equal(await page.evaluate(offered), null);
      };
      await isNotOffered(tag('data-sign-in="off"'));
      await open(`${ada}`, tag('data-close="Zu"'));
      await page.locator("cloak-sign-in >>> button[aria-label=Zu]").click();
      await gives(offered, null);
      await isNotOffered(tag());
    });
  });
}
