import assert from "node:assert/strict";
import { test } from "node:test";
import { openPage, startBrowser, until } from "./rig.js";
import { accessibilityTree, fakeNode, name, startShop, strictPolicy, under } from "./shop.js";

const { cluster, node, script, add, erase, visit } = await startShop();
const schema = await cluster.call("GET", "schema");
schema.fields.find((field) => field.name === "email").unique = true;
schema.fields.push({ name: "extra", type: "json", purposes: ["display"], max_retention: "1y" });
await cluster.call("PUT", "schema", schema);

const fields = ["display_name", "email", "phone"];
const write = { write: true, fields };
const inputs = fields.map((field) => `<label>${field} <input id="${field}" cloak-field="${field}"></label>`).join("");
const stored = async (id) => (await cluster.call("POST", "resolve", { ids: [id], fields })).subjects[id];

function form({ grant, id }, more = "", body = inputs) {
  return `<cloak-form cloak-grant="${grant}" pseudonym="${id}" ${more}><form method="post" action="/save">${body}
    <input name="plan" value="gold"> <button name="go" value="now">Save</button></form></cloak-form>`;
}

/** The application answers a submission with 204, so the page stays. */
async function visitForm(policy) {
  const shop = await visit(policy);
  const { app, page } = shop;
  app.routes["/save"] = (_, response) => void response.writeHead(204).end();
  const saved = () => app.requests.filter(({ url }) => url === "/save").map(({ body }) => body);
  const message = () => page.getByRole("alert").textContent();
  async function fill(values) {
    for (const [field, value] of Object.entries(values)) await page.fill(`#${field}`, value);
  }
  return {
    ...shop,
    saved,
    fill,
    /** Gives the element the attributes of another grant. */
    assign: ({ grant, id }) =>
      page.$eval(
        "cloak-form",
        (element, attributes) => {
          for (const [name, value] of attributes) element.setAttribute(name, value);
        },
        [
          ["pseudonym", id],
          ["cloak-grant", grant],
        ],
      ),
    /** Lets the application mint a grant for a new person at /renew. */
    renewable() {
      app.routes["/renew"] = () => shop.mint(undefined, write);
      return 'cloak-renew="/renew"';
    },
    last: () => new URLSearchParams(saved().at(-1)).get("pseudonym"),
    values: () => page.$$eval("[cloak-field]", (inputs) => inputs.map((input) => input.value)),
    async save(values) {
      const before = saved().length;
      await fill(values);
      await page.click("button");
      await until(() => saved().length, before + 1);
    },
    async refused(values, advice) {
      await fill(values);
      await page.click("button");
      await until(async () => advice.test(await message()));
    },
  };
}

test("a sign-up by keyboard gives the application only the pseudonym, under a strict policy", async () => {
  const { app, page, open, mint, saved } = await visitForm(strictPolicy(node));
  const minted = await mint(undefined, write);
  let atSubmission;
  app.routes["/save"] = async () => {
    atSubmission = await stored(minted.id);
    return "Welcome";
  };
  await open(form(minted));
  await page.keyboard.press("Tab");
  await page.keyboard.type("Zoë 李");
  await page.keyboard.press("Enter");
  await until(() => atSubmission, { display_name: "Zoë 李" });
  await page.waitForURL("**/save");
  assert.deepEqual(saved(), [`plan=gold&go=now&pseudonym=${minted.id}`]);
  assert.deepEqual(page.logged, []);
});

test("without the script no personal field reaches the application", async () => {
  const { page, open, mint, saved, fill } = await visitForm();
  await open(form(await mint(undefined, write)), "");
  await fill({ display_name: "Ada" });
  await page.keyboard.press("Enter");
  await until(saved, ["plan=gold&go=now"]);
});

test("text that was typed before the script loaded is stored, and a name by mistake is removed", async () => {
  const { page, open, mint, saved, fill, save, warnings } = await visitForm();
  const minted = await mint(undefined, write);
  await open(form(minted, "", inputs.replace("<input", '<input name="full_name"')), "");
  await fill({ display_name: "Ada" });
  await page.addScriptTag({ url: `${node}/cloakroom.js` });
  await page.locator("#email").evaluate((input) => input.setAttribute("name", "email"));
  await save({ email: "early@example.org" });
  assert.deepEqual(saved(), [`plan=gold&go=now&pseudonym=${minted.id}`]);
  assert.deepEqual(await stored(minted.id), { display_name: "Ada", email: "early@example.org" });
  assert.deepEqual(warnings(), ["Cloakroom: an input with cloak-field must have no name"]);
});

test("faults appear at their inputs until the user corrects them", async () => {
  const { page, open, mint, saved, save, refused } = await visitForm();
  await add("Ada", { email: "taken@example.org" });
  const minted = await mint(undefined, write);
  await open(form(minted));
  const invalid = async () => (await accessibilityTree(page)).filter((line) => /^textbox.*invalid/.test(line));
  await refused({ display_name: "Eve", email: "no address", phone: "12" }, /correct the marked fields/);
  assert.match((await invalid()).join(), /^textbox: email.*textbox: phone[^,]*$/);
  assert.equal(await page.evaluate("document.activeElement.id"), "email");
  assert.match(await page.evaluate("phone.validationMessage"), /^Please begin with \+/);
  assert.match(page.logged.join(), /"email".*not an e-mail address.*"phone".*not an E\.164/);
  await refused({ email: "taken@example.org", phone: "" }, /correct the marked fields/);
  await until(async () => (await invalid()).length, 1);
  await until(() => page.evaluate("email.validationMessage"), "This is already in use.");
  assert.doesNotMatch(page.logged.join(), /Eve|taken@|no address|ckg1/);
  assert.deepEqual([saved(), await stored(minted.id)], [[], undefined]);
  await save({ email: "free@example.org" });
  assert.deepEqual(await stored(minted.id), { display_name: "Eve", email: "free@example.org" });
  assert.equal(await page.getByRole("alert").textContent(), "");
});

test("a double submit writes and submits once, and a later edit replaces the values", async () => {
  const { page, open, mint, saved, fill, save, sent, pass } = await visitForm();
  const minted = await mint(undefined, write);
  await open(form(minted));
  await fill({ display_name: "Ada", phone: "+493012345678" });
  await page.dblclick("button");
  await until(() => saved().length, 1);
  await page.click("button");
  await pass(2);
  assert.deepEqual([sent.length, saved().length], [1, 1]);
  await save({});
  await save({ phone: "" });
  assert.deepEqual(await stored(minted.id), { display_name: "Ada" });
  assert.equal(saved()[2], saved()[0]);
});

test("a profile form without prefill leaves empty inputs unchanged", async () => {
  const { open, mint, save, sent, pass } = await visitForm();
  const id = await add("Ada", { phone: "+493012345678" });
  await open(form(await mint([id], write)));
  await save({});
  assert.equal(sent.length, 0);
  await save({ display_name: "Eve" });
  assert.deepEqual(await stored(id), { display_name: "Eve", phone: "+493012345678" });
  await pass(2);
  await save({});
  assert.equal(sent.length, 1, "unchanged values used up one of the grant's writes");
});

test("a masked value never reaches an input, even if the page shows it already", async () => {
  const { page, open, mint, save, values, shows, pass } = await visitForm();
  const id = await add("Adele", { phone: "+493012345678" });
  await open(under(await mint([id], { fields, form: "masked" }), name(id) + form(await mint([id], write))));
  await shows("A***");
  await page.$eval("cloak-form", (element) => element.setAttribute("prefill", ""));
  await pass(2);
  assert.deepEqual(await values(), ["", "", ""]);
  assert.match(page.logged.join(), /prefill needs a plain grant/);
  await save({ display_name: "Eve" });
  assert.deepEqual(await stored(id), { display_name: "Eve", phone: "+493012345678" });
});

test("a field that is withheld after the prefill keeps its value", async () => {
  const { open, mint, save, values, pass } = await visitForm();
  const id = await add("Ada", { phone: "+493012345678" });
  await open(under(await mint([id], { fields, purpose: "support" }), form(await mint([id], write), "prefill")));
  await until(values, ["Ada", "", "+493012345678"]);
  const narrowed = await cluster.call("GET", "schema");
  narrowed.fields.find((field) => field.name === "phone").purposes = ["contact"];
  await cluster.call("PUT", "schema", narrowed);
  await pass(31);
  assert.equal((await values())[2], "");
  await save({ display_name: "Eve" });
  assert.deepEqual(await stored(id), { display_name: "Eve", phone: "+493012345678" });
});

test("a prefilled form sends only edits, and erases what the user emptied", async () => {
  const { page, open, mint, save, fill, sent, values, shows, pass } = await visitForm();
  const id = await add("Ada", { email: "profile@example.org", phone: "+493012345678" });
  await open(under(await mint([id], { fields }), form(await mint([id], write), "prefill", inputs + name(id))));
  await until(values, ["Ada", "profile@example.org", "+493012345678"]);
  assert.equal(sent.length, 1);
  assert.doesNotMatch(await page.content(), /Ada/);
  await fill({ display_name: "Eve", phone: "" });
  await pass(16);
  await save({});
  assert.deepEqual(sent[2].fields, { display_name: "Eve", phone: null });
  await shows("Eve");
  await save({ display_name: "Ada" });
  await shows("Ada");

  // React resets a form after its action.
  await page.evaluate("document.forms[0].reset()");
  await pass(2);
  assert.deepEqual(await values(), ["Ada", "profile@example.org", ""]);
  await save({});
  assert.deepEqual(await stored(id), { display_name: "Ada", email: "profile@example.org" });
  await erase(id);
  await pass(16);
  assert.deepEqual(await values(), ["", "", ""]);
});

test("a value that a form dropped because no node answered is not erased", async () => {
  const { page, open, mint, save, values, pass } = await visitForm();
  const id = await add("Ada");
  await open(under(await mint([id], { fields }), form(await mint([id], write), "prefill")));
  await until(values, ["Ada", "", ""]);
  await page.context().setOffline(true);
  await pass(29);
  assert.deepEqual(await values(), ["", "", ""]);
  await page.context().setOffline(false);
  await save({ phone: "+493012345678" });
  assert.deepEqual(await stored(id), { display_name: "Ada", phone: "+493012345678" });
});

test("the form says when no node answers, and goes past one that hangs", async (t) => {
  const { page, open, mint, saved, refused } = await visitForm();
  const minted = await mint(undefined, write);
  const hanging = await fakeNode(t, () => {});
  await open(form(minted, `cloak-nodes="${hanging.origin} ${node}"`));
  await page.context().setOffline(true);
  await refused({ display_name: "Ada" }, /could not be saved. Please try again later/);
  assert.deepEqual(saved(), []);
  await page.context().setOffline(false);
  await page.click("button");
  await until(() => hanging.requests.some(({ method }) => method === "PATCH"));
  assert.equal(await page.getAttribute("form", "aria-busy"), "true");
  await page.evaluate("clock.jump(8)");
  await until(() => saved().length, 1);
  assert.deepEqual(await stored(minted.id), { display_name: "Ada" });
});

test("an expired grant is renewed, and the application gets the new pseudonym", async () => {
  const { app, open, mint, expired, save, saved, refused } = await visitForm();
  const [old, renewed] = [await expired(undefined, write), await mint(undefined, write)];
  await open(form(old));
  await refused({ display_name: "Ada" }, /reload the page/);
  app.routes["/renew"] = renewed;
  await open(form(old, 'cloak-renew="/renew"'));
  await save({ display_name: "Ada" });
  assert.deepEqual(saved(), [`plan=gold&go=now&pseudonym=${renewed.id}`]);
  assert.deepEqual([await stored(old.id), await stored(renewed.id)], [undefined, { display_name: "Ada" }]);
});

test("nothing is submitted for an erased person or with an input that cannot be stored", async () => {
  const { page, open, mint, saved, refused, warnings } = await visitForm();
  const id = await add("Ada");
  const minted = await mint([id], write);
  for (const [input, warning] of [
    ['type="radio" cloak-field="phone"', /"phone" needs a text input/],
    ['type="checkbox" checked cloak-field="phone"', /"phone" needs a text input/],
    ['value="x" cloak-field="emial"', /emial/],
    ['name="diagnosis" value="x" cloak-sealed', /cloak-sealed needs cloak-field/],
  ]) {
    page.logged.length = 0;
    await open(form(minted, "", `${inputs}<input ${input}>`));
    await refused({ display_name: "Eve" }, /could not be saved. Please contact us/);
    assert.match(warnings().join(), warning);
  }
  await erase(id);
  await open(form(minted));
  await refused({ display_name: "Eve" }, /This profile is erased.$/);
  const own = `<script>addEventListener("cloak-error", (e) => { e.preventDefault(); code = e.detail.code })</script>`;
  await open(form(minted), own + script);
  await refused({ display_name: "Eve" }, /^$/);
  await until(() => page.evaluate("globalThis.code"), "erased");
  assert.deepEqual([saved(), await page.getByRole("alert").textContent()], [[], ""]);
});

test("values are trimmed, and phone numbers lose their separators", async () => {
  const { page, open, mint, fill, save, sent } = await visitForm();
  const minted = await mint(undefined, write);
  await open(form(minted, "", inputs.replace("<input", "<input required").replace('id="phone"', '$& type="tel"')));
  await fill({ display_name: "   ", email: "spaces@example.org" });
  await page.click("button");
  assert.deepEqual([await page.evaluate("display_name.validity.valueMissing"), sent], [true, []]);
  for (const phone of ["+49 30 1234567", "+49 (0)30 123-4567", "\u202a(+49) 30/123.45\u201167\u202c"]) {
    await save({ display_name: " Ada ", email: "", phone });
    assert.deepEqual(await stored(minted.id), { display_name: "Ada", phone: "+49301234567" });
  }
});

test("a field with a region takes a national phone number", async (t) => {
  const setRegion = async (region) => {
    const schema = await cluster.call("GET", "schema");
    schema.fields.find((field) => field.name === "phone").region = region;
    await cluster.call("PUT", "schema", schema);
  };
  await setRegion("DE");
  t.after(() => setRegion(undefined));
  const { open, mint, save, refused } = await visitForm();
  for (const body of [inputs, inputs.replace('id="phone"', '$& type="tel"')]) {
    const minted = await mint(undefined, write);
    await open(form(minted, "", body));
    await refused({ phone: "123-4567" }, /./);
    await save({ phone: "(030) 123-4567" });
    assert.deepEqual(await stored(minted.id), { phone: "+49301234567" });
  }
});

test("a page replaces the sentences", async () => {
  const { page, open, mint, refused } = await visitForm();
  await open(form(await mint(undefined, write)));
  await page.evaluate(() => Cloakroom.configure({ message: (_, fault) => (fault ? "Mit Vorwahl." : "Bitte prüfen.") }));
  await refused({ phone: "12" }, /^Bitte prüfen.$/);
  assert.equal(await page.evaluate("phone.validationMessage"), "Mit Vorwahl.");
});

for (const cached of [true, false]) {
  test(`the back button shows no stored value and keeps the sign-up, ${cached ? "with" : "without"} the back/forward cache`, async (t) => {
    const shop = await visitForm();
    const page = cached ? shop.page : await openPage(t, await startBrowser(t));
    const minted = await shop.mint(undefined, write);
    const mark = '<script>addEventListener("pageshow", (event) => globalThis.cached = event.persisted)</script>';
    await shop.open(form(minted, "", inputs.replace("<input", '<input autocomplete="name"')), mark + script);
    shop.app.routes["/save"] = "Welcome";
    await page.goto(`${shop.app.origin}/?again`);
    // Playwright's locators do not work in a page from that cache.
    const signUp = async (name) => {
      await page.evaluate("display_name.focus()");
      await page.keyboard.type(`${name}\n`);
    };
    await signUp("Ada");
    await page.waitForURL("**/save");
    await page.evaluate("history.back()");
    await until(() => page.evaluate("globalThis.cached"), cached);
    assert.deepEqual(await page.evaluate("[display_name.value, display_name.autocomplete]"), ["", "name"]);
    await signUp("Bob");
    await until(() => page.evaluate('/reload/.test(document.querySelector("cloak-form").shadowRoot.textContent)'));
    assert.deepEqual([shop.saved().length, await stored(minted.id)], [1, { display_name: "Ada" }]);
  });
}

/** Starts a proxy for the node. `before` gets a function that sends the request, and returns the answer. */
const proxy = (t, before) =>
  fakeNode(t, ({ method, url, body, headers: { authorization, origin } }, response) =>
    before(async () => {
      const headers = { authorization, origin, "Content-Type": "application/json" };
      const answer = await fetch(node + url, { method, body, headers });
      response.statusCode = answer.status;
      return answer.text();
    }),
  );

for (const [how, change] of Object.entries({
  "the pseudonym comes first": "set('pseudonym', id); set('cloak-grant', grant)",
  "the grant comes first": "set('cloak-grant', grant); set('pseudonym', id)",
  "the pseudonym is missing for a while": "set('pseudonym', ''); set('cloak-grant', grant); set('pseudonym', id)",
  "the element is out of the page": "form.remove(); set('pseudonym', id); set('cloak-grant', grant); main.append(form)",
  "the inputs move to another element":
    "const old = form; form = old.cloneNode(); set('pseudonym', id); set('cloak-grant', grant); main.append(form); form.append(old.firstChild); old.remove()",
})) {
  test(`typed text does not reach the next person if ${how}`, async () => {
    const { page, open, mint, fill, save, values, last } = await visitForm();
    const [ada, bob] = [await add("Ada"), await add("Bob")];
    await open(form(await mint([ada], write)));
    await save({ display_name: "Ada Quell" });
    await fill({ phone: "+493012345678" });
    await page.evaluate(`{ const { id, grant } = ${JSON.stringify(await mint([bob], write))};
      let form = document.querySelector("cloak-form");
      const main = form.parentNode, set = (name, value) => form.setAttribute(name, value);
      ${change} }`);
    assert.deepEqual(await values(), ["", "", ""]);
    await save({});
    assert.deepEqual([last(), await stored(bob)], [bob, { display_name: "Bob" }]);
  });
}

test("typed text stays through the first pseudonym, a new grant and a move in the page", async () => {
  const { page, open, mint, fill, save, assign } = await visitForm();
  const id = await add("Ada");
  await open(form({ grant: "", id: "" }));
  await fill({ display_name: "Eve" });
  await assign(await mint([id], write));
  await assign({ ...(await mint([id], write)), id: id.toUpperCase() });
  await page.$eval("cloak-form", (element) => document.body.append(element));
  await save({});
  assert.deepEqual(await stored(id), { display_name: "Eve" });
});

test("a write that ends after the person changed submits nothing, and does not delay the next", async (t) => {
  const { page, open, mint, fill, save, saved, assign, pass, values } = await visitForm();
  const [ada, bob] = [await add("Ada"), await add("Bob")];
  const held = [];
  const slow = await proxy(t, (send) => (held.length ? send() : new Promise((go) => held.push(go)).then(send)));
  await open(form(await mint([ada], write), `cloak-nodes="${slow.origin}"`));
  await fill({ display_name: "Ada Quell" });
  await page.click("button");
  await until(() => held.length, 1);
  await assign(await mint([bob], write));
  await save({ phone: "+493012345678" });
  held[0]();
  await pass(2);
  assert.deepEqual([saved(), await values()], [[`plan=gold&go=now&pseudonym=${bob}`], ["", "", "+493012345678"]]);
  assert.deepEqual(await stored(ada), { display_name: "Ada Quell" });
  assert.deepEqual(await stored(bob), { display_name: "Bob", phone: "+493012345678" });
});

test("a renewal for another person who exists stores nothing", async () => {
  const { app, open, mint, refused, saved } = await visitForm();
  const [ada, bob] = [await add("Ada"), await add("Bob")];
  app.routes["/renew"] = await mint([bob], write); // Bob has logged in, in another tab
  await open(form(await mint([ada], write), 'cloak-renew="/renew" cloak-expires="2000-01-01"'));
  await refused({ display_name: "Ada Quell" }, /could not be saved/);
  assert.deepEqual([saved(), await stored(bob)], [[], { display_name: "Bob" }]);
});

test("a page may give the element the pseudonym of its renewal", async () => {
  const { page, open, mint, save, last } = await visitForm();
  const renewed = await mint(undefined, write);
  await open(
    form(await mint(undefined, write), 'cloak-expires="2000-01-01"', inputs.replace("<input", "<input required")),
  );
  await page.evaluate((renewed) => {
    function renew(element) {
      element.setAttribute("cloak-grant", renewed.grant);
      element.setAttribute("pseudonym", renewed.id);
      return renewed;
    }
    Cloakroom.configure({ renew });
  }, renewed);
  await save({ display_name: "Ada" });
  assert.deepEqual([last(), await stored(renewed.id)], [renewed.id, { display_name: "Ada" }]);
});

for (const [how, again, second] of [
  ["a reset", (page) => page.evaluate("document.forms[0].reset(), clock.pass(0)"), { phone: "+49301111111" }],
  ["a script emptied it", (page) => page.evaluate("display_name.value = phone.value = ''"), { phone: "+49301111111" }],
  ["the page came again", (page) => page.goto(`${page.url()}?again`), { phone: "+49301111111" }],
  ["all text was replaced", () => {}, { phone: "+49302222222" }],
]) {
  test(`a second sign-up is a new person after ${how}, also if the first answer was lost`, async (t) => {
    const { page, open, mint, save, last, renewable } = await visitForm();
    const minted = await mint(undefined, write);
    const lossy = await proxy(t, (send) => send().then(() => "no JSON"));
    await open(form(minted, `${renewable()} cloak-nodes="${lossy.origin} ${node}"`));
    await save({ display_name: "Alma", phone: "+49301111111" });
    await again(page);
    await save({ ...second, display_name: "Boris" });
    assert.deepEqual(await stored(minted.id), { display_name: "Alma", phone: "+49301111111" });
    assert.deepEqual(await stored(last()), { ...second, display_name: "Boris" });
  });
}

for (const [how, again] of Object.entries({
  "the element came again": (page) => page.evaluate("document.body.innerHTML += ''"),
  "the page came again": (page) => page.goto(`${page.url()}?again`),
})) {
  test(`a write that arrives late does not replace the next sign-up after ${how}`, async (t) => {
    const { page, open, mint, fill, save, last, renewable } = await visitForm();
    const held = [];
    const slow = await proxy(t, (send) => (held.length ? send() : new Promise(() => held.push(send))));
    await open(form(await mint(undefined, write), `${renewable()} cloak-nodes="${slow.origin}"`));
    await fill({ display_name: "Alma" });
    await page.click("button");
    await until(() => held.length, 1);
    await again(page);
    await save({ display_name: "Boris" });
    await held[0]();
    assert.deepEqual(await stored(last()), { display_name: "Boris" });
  });
}

test("a second sign-up with the address of the first is refused, and an empty one is not the first", async () => {
  const { page, open, mint, save, saved, refused, renewable, pass } = await visitForm();
  const minted = await mint(undefined, { ...write, provisional: false });
  await open(form(minted, renewable()));
  await save({ display_name: "Alma", email: "family@example.org" });
  await page.evaluate("document.forms[0].reset()");
  await pass(2);
  await refused({}, /could not be saved/);
  await refused({ display_name: "Boris", email: "family@example.org" }, /correct the marked fields/);
  assert.deepEqual([saved().length, (await stored(minted.id)).display_name], [1, "Alma"]);
});

test("a sign-up that is not provisional succeeds although its first answer was lost", async (t) => {
  const { open, mint, save, last } = await visitForm();
  const minted = await mint(undefined, { ...write, provisional: false });
  const lossy = await proxy(t, (send) => send().then(() => "no JSON"));
  await open(form(minted, `cloak-nodes="${lossy.origin} ${node}"`));
  await save({ display_name: "Alma" });
  assert.deepEqual([last(), await stored(minted.id)], [minted.id, { display_name: "Alma" }]);
});

test("a sign-up that the application erased is stored again without an edit", async () => {
  const { open, mint, save, last, renewable, pass } = await visitForm();
  const minted = await mint(undefined, write);
  await open(form(minted, renewable()));
  await save({ display_name: "Olga", email: "again@example.org" });
  await erase(minted.id);
  await pass(2);
  await save({});
  assert.deepEqual(await stored(last()), { display_name: "Olga", email: "again@example.org" });
});

test("a prefilled value never blocks the form, and JSON stays JSON", async () => {
  const { page, open, mint, save, values, refused, fill } = await visitForm();
  const id = await add("Ada", { phone: "+493012345678", extra: { city: "Ulm" } });
  const all = ["display_name", "phone", "extra"];
  const body = `<select cloak-field="display_name" required><option><option>Eve</select>
    <input id="phone" cloak-field="phone" pattern="[+]44.*"> <textarea id="extra" cloak-field="extra"></textarea>`;
  await open(
    under(await mint([id], { fields: all }), form(await mint([id], { ...write, fields: all }), "prefill", body)),
  );
  await until(values, ["", "+493012345678", '{"city":"Ulm"}']);
  await refused({ extra: '{"city":' }, /correct the marked fields/);
  await save({ extra: '{"city":"Hof"}' });
  const { fields } = await cluster.call("GET", `subjects/${id}`);
  assert.deepEqual(fields, { display_name: "Ada", phone: "+493012345678", extra: { city: "Hof" } });
  await fill({ phone: "+49301" });
  assert.ok(await page.evaluate("phone.validity.patternMismatch"), "the rule does not hold for an edit");
});

test("every kind of button stores if a plain form would send, and never an empty required input", async () => {
  const { page, open, mint } = await visitForm();
  const required = inputs.replace('id="email"', 'id="email" required');
  for (const [i, [attributes, button, stores]] of [
    ['method="post" novalidate', "<button id=b>"],
    ['method="get" novalidate', "<input id=b type=submit>"],
    ['method="post" novalidate', "<input id=b type=image alt=Save>"],
    ['method="post"', '<button id=b formnovalidate formaction="/save?draft">'],
    ['method="post"', "<button id=b>"],
    ['method="post" novalidate', "<button id=b type=button>"],
    ['method="post" novalidate', "<button id=b type=reset>"],
    ['method="post" novalidate', "<input name=method><button id=b formmethod=DIALOG>"],
    ['method="dialog" novalidate', "<button id=b formmethod=post>"],
    ['method="dialog" novalidate', "<input type=submit formmethod=post><button id=b>"],
    ['method="dialog" novalidate', "<button id=b value=cancel>"],
    ['method="dialog"', "<button id=b formnovalidate>"],
    ['method="dialog" novalidate', "<button id=b>", true],
  ].entries()) {
    const before = { display_name: "Pia", email: `pia${i}@example.org` };
    const id = await add("Pia", before);
    const [read, { grant }] = [await mint([id], { fields }), await mint([id], write)];
    const outcomes = [];
    for (const tag of ["div", "cloak-form"]) {
      await open(`<dialog open cloak-grant="${read.grant}"><${tag} prefill pseudonym="${id}" cloak-grant="${grant}">
        <form action="/save" ${attributes}>${required}${button}Go</button></form></${tag}></dialog>`);
      if (tag !== "div") await page.waitForFunction("email.value");
      await page.evaluate(`handled = 0; document.forms[0].addEventListener("submit", () => handled++);
        navigation.addEventListener("navigate", (event) => event.preventDefault())`);
      await page.fill("#display_name", "Pia Roth");
      await page.fill("#email", "");
      await page.click("#b", { noWaitAfter: true }); // the cancelled navigation never finishes
      await page.waitForFunction("!document.forms[0].ariaBusy");
      outcomes.push(await page.evaluate(`[handled, document.querySelector("dialog").open]`));
    }
    const [handled, stillOpen] = outcomes[0];
    const want = stores || (handled && stillOpen) ? { ...before, display_name: "Pia Roth" } : before;
    assert.deepEqual([outcomes[1], await stored(id)], [outcomes[0], want], `${attributes} ${button}`);
  }
});

test("a page that cancels cloak-submit stores and submits nothing", async () => {
  const { page, open, mint, saved, fill, save } = await visitForm();
  const minted = await mint(undefined, write);
  await open(form(minted));
  await page.evaluate(`seen = []; document.forms[0].addEventListener("cloak-submit", (event) => {
    if (seen.push(event.detail.submitter.name) === 1) event.preventDefault();
  })`);
  await fill({ display_name: "Refused" });
  await page.click("button");
  assert.deepEqual([await page.evaluate("document.forms[0].ariaBusy"), await stored(minted.id)], [null, undefined]);
  await save({ display_name: "Ada" });
  assert.deepEqual([await page.evaluate("seen"), saved().length], [["go", "go"], 1]);
});
