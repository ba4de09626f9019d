// The console against a real cluster with separate roles. The tests follow each other, like the days of its staff.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { toMarker } from "cloakroom-client";
import {
  checkLooks,
  complaints,
  freeAddress,
  insist,
  openConsole,
  press,
  saved,
  sees,
  type,
  workplace,
} from "./console-rig.js";
import { startBrowser, until } from "./rig.js";

const place = workplace({ after });
const browser = await startBrowser({ after });
const nodes = {};
const SMALL = 'memory: { lock: "off", limit: 64MiB }\n';

async function addressesOf(name) {
  nodes[name] = { api: await freeAddress(), operator: await freeAddress(), cluster: await freeAddress() };
  return nodes[name];
}

async function configure(name) {
  const { api, operator, cluster } = await addressesOf(name);
  const ports = `api: { listen: "${api}"${name === "n3" ? ", tls: internal" : ""} }\noperator: { listen: "${operator}" }\ncluster: { listen: "${cluster}", shards: 8 }\n`;
  place.write(`${name}.yaml`, `node: { name: ${name}, data: ${name} }\n${ports}${SMALL}`);
}

function start(name, flags = "") {
  nodes[name].process = place.start(`node run --config ${name}.yaml${flags}`);
  return nodes[name].process;
}

const READY = /\noperator /;
const tokenOf = (role) =>
  ["officer", "clerk", "shop", "stray", "support"].includes(role) ? `${role}.token` : `init/${role}.token`;
const as = (role, line, at = "n1") => place.run(`${line} --addr ${nodes[at].operator} --token-file ${tokenOf(role)}`);
const succeeds = (promise) => promise.then(() => true).catch((error) => error.stderr);
const fingerprintOf = (name) => nodes[name].process.printed(/ fingerprint=(sha256:[\w-]+)/);

async function request(name, grant) {
  const [hash] = (await place.run(`principals token ${name}.token`)).match(/sha256:\w+/);
  return (await as("access-1", `principals create ${name} ${grant} --token-hash ${hash}`)).match(/sha256:\w+/)[0];
}

async function api(role, method, path, body) {
  const headers = { Authorization: `Bearer ${place.read(tokenOf(role)).trim()}`, "Content-Type": "application/json" };
  const response = await fetch(`http://${nodes.n1.api}/v1/${path}`, { method, headers, body: JSON.stringify(body) });
  return { status: response.status, ...(await response.json()) };
}

const field = (name, type, more) => ({ name, type, purposes: ["display", "support"], max_retention: "2y", ...more });
place.write(
  "schema.json",
  JSON.stringify({
    fields: [
      field("display_name", "text"),
      field("email", "email", { search: "exact" }),
      field("handle", "text", { unique: true }),
    ],
  }),
);
await configure("n1");
await place.run("node init --config n1.yaml --print-secrets --out init --schema schema.json");
await start("n1").printed(READY);
await as("operator", `status --fingerprint ${await fingerprintOf("n1")}`);
for (const name of ["n2", "n3"]) {
  await configure(name);
  await as("operator", `join-token create --out ${name}.join`);
  start(name, ` --join-token-file ${name}.join`);
  const fingerprint = await fingerprintOf(name);
  await until(() => succeeds(as("custodian-1", `nodes admit ${name} ${fingerprint}`)));
}
await as("operator", "health --wait");
await as("auditor", "domains create clinic");

const addresses = ["n1", "n2", "n3"].map((name) => nodes[name].operator).join(",");
const open = (t, ...roles) =>
  openConsole(t, browser, place, `--addr ${addresses}${roles.map((r) => ` --token-file ${tokenOf(r)}`).join("")}`);
const row = (page, name) => page.getByRole("row").filter({ has: page.getByRole("rowheader", { name, exact: true }) });
const rowSays = (page, name, text) => row(page, name).getByText(text, { exact: true }).waitFor();
const ada = {};

test("a second access manager reads requests in words, and approves them", async (t) => {
  await request("shop", "--role app --budget 500/1h");
  await request("officer", "--action rights,read,search,erase --all-fields --all-domains --all-issuers");
  await request("stray", "--role app");
  const asker = await open(t, "access-1");
  await press(asker, "Cluster", "link");
  await sees(asker, "Watching the whole cluster is the job of an operator");
  await press(asker, "Access", "link");
  await sees(asker, "An access manager other than access-1 approves this");

  const page = await open(t, "access-2");
  await press(page, "Access", "link");
  await sees(page, "turn many pseudonyms into values");
  await sees(page, "500 people in 1 hour");
  await checkLooks(page, "access-requests");
  for (const name of ["shop", "officer"]) {
    await press(page, `Approve ${name}`);
    await sees(page, `cloakroom principals approve ${name} sha256:`);
    if (name === "shop") await checkLooks(page, "approve");
    await press(
      page,
      "The future holder has told me this hash. access-1 could have named a token of their own.",
      "checkbox",
    );
    await press(page, "Approve");
    await rowSays(page, name, "live");
  }
  await press(page, "Reject stray");
  await press(page, "Reject");
  await sees(page, "The request for stray is withdrawn");
  await sees(page, "Nothing waits");
  assert.equal((await api("stray", "GET", "schema")).status, 401);
  await until(
    async () =>
      Object.assign(
        ada,
        await api("shop", "POST", "subjects", { fields: { display_name: "Ada Lovelace", email: "ada@example.org" } }),
      ).status,
    201,
  );
  await until(async () => (await api("shop", "GET", `subjects/${ada.id}`)).status, 200);
  await sees(page, "1 of 500 people in 1 hour");
  await checkLooks(page, "access");

  await press(page, "Suspend shop");
  await press(page, "Suspend");
  await sees(page, "shop is suspended");
  assert.equal((await api("shop", "GET", `subjects/${ada.id}`)).status, 401);
  await press(page, "Resume shop");
  await press(page, "Resume");
  await sees(page, "A second person approves it");
  await press(asker, "Reject the request of access-2");
  await press(asker, "Reject");
  await sees(asker, "Nothing waits");
  await press(page, "Resume"); // the dialog is still open, and asks anew
  await press(asker, "Approve the request of access-2");
  await press(asker, "Approve");
  await sees(asker, "Approved by access-1");
  await press(page, "Resume");
  await rowSays(page, "shop", "live");
  assert.deepEqual(complaints(page), []);
});

test("an officer finds a person, sees who has read them, and erases them", async (t) => {
  const page = await open(t, "auditor", "officer");
  const answers = [];
  page.on("response", (response) =>
    answers.push(
      response.text().then(
        (text) => [response.url(), text],
        () => [],
      ),
    ),
  );
  await press(page, "Privacy", "link");
  await sees(page, "2 years from the last write");
  const marker = toMarker(ada.id);
  for (const text of [marker, `@${marker.toUpperCase()}`, `${marker}@people.invalid`]) {
    await type(page, "E-mail address, pseudonym or marker", text);
    await press(page, "Find");
    await sees(page, ada.id);
    await type(page, "E-mail address, pseudonym or marker", text.replace(/ck./i, "ck"));
    await press(page, "Find");
    await sees(page, "it has 27 characters");
    assert.equal(await page.locator("#person").count(), 0);
  }
  await type(page, "E-mail address, pseudonym or marker", "ckent@example.org");
  await press(page, "Find");
  await sees(page, "Nobody was found. The search covered the domains default and clinic");
  await type(page, "E-mail address, pseudonym or marker", "Ada@example.org");
  await press(page, "Find");
  await sees(page, ada.id);
  await sees(page, /read this person: .*shop/);
  await checkLooks(page, "privacy");

  await press(page, "Record objection");
  assert.equal(await page.locator("dialog select:invalid").count(), 1);
  await page.getByLabel("Objection to").selectOption("support");
  await checkLooks(page, "objection");
  await press(page, "Record");
  await sees(page, "objects to support");
  assert.equal((await api("shop", "GET", `subjects/${ada.id}`)).status, 404);
  await press(page, "Lift objection");
  await press(page, "Lift");
  await sees(page, "no restriction or hold");
  await press(page, "Restrict");
  await press(page, "Restrict");
  await sees(page, "restricted for all purposes");
  assert.equal((await api("shop", "GET", `subjects/${ada.id}`)).status, 404);
  await press(page, "Lift restriction");
  await press(page, "Lift");
  await sees(page, "no restriction or hold");
  assert.equal((await api("shop", "GET", `subjects/${ada.id}`)).status, 200);
  await press(page, "Schedule erasure");
  await press(page, "Schedule");
  await sees(page, "will be erased after");
  await page.reload();
  await type(page, "E-mail address, pseudonym or marker", "ada@example.org");
  await press(page, "Find");
  await sees(page, "It included people who have objected");
  await sees(page, "will be erased after");
  await checkLooks(page, "erasure-scheduled");
  assert.equal((await api("shop", "GET", `subjects/${ada.id}`)).status, 404);
  await press(page, "Cancel erasure");
  await press(page, "Keep the person");
  await sees(page, "The person is back");
  await press(page, "Place hold");
  await press(page, "Place hold");
  await sees(page, "The person is under a legal hold");
  await press(page, "Download report");
  assert.match(await saved(page, "Download"), /Ada Lovelace/);

  await confirmErasure(page);
  await page.locator("dialog").getByRole("alert").getByText(/hold/).first().waitFor();
  await checkLooks(page, "erase-refused");
  await page.keyboard.press("Escape");
  await press(page, "Lift hold");
  await press(page, "Lift hold");
  await sees(page, "The legal hold is lifted");
  await erase(page);
  await saved(page, "Save the receipt");
  await page.reload();
  await type(page, "E-mail address, pseudonym or marker", ada.id);
  await press(page, "Find");
  await press(page, "Receipt about files");
  await press(page, "Download");
  await sees(page, /Ask again in a day|The receipt is saved/);
  await press(page, "Get the receipt");
  await press(page, "Get receipt");
  const receipt = await saved(page, "Save the receipt");
  assert.equal((await api("officer", "GET", `subjects/${ada.id}/report`)).state, "erased");
  const verify = (text) =>
    page
      .getByLabel("The receipt of an erasure")
      .setInputFiles({ name: "r.json", mimeType: "application/json", buffer: Buffer.from(text) });
  await verify(receipt.replace(ada.id, ada.id.replace(/.$/, "x")));
  await sees(page, "The receipt is not valid");
  await verify(`{"state":"erased","receipt":${receipt}}`); // as `erase --status` prints it
  await sees(page, "This cluster has signed that");
  await verify("{}");
  await sees(page, "The receipt is not valid");
  await verify(`\ufeff${receipt}`);
  await sees(page, "This cluster has signed that");

  await type(page, "Principal", "shpo");
  await press(page, "List people");
  await sees(page, "No principal has that name");
  await type(page, "Principal", "shop");
  await press(page, "List people");
  await sees(page, "A second person approves it");
  const [{ hash }] = JSON.parse(await as("access-1", "approvals list --json")).approvals.filter(
    (a) => a.by === "auditor",
  );
  await as("access-1", `approvals approve ${hash}`);
  await press(page, "List people");
  await page.getByRole("button", { name: ada.id }).waitFor();
  await checkLooks(page, "privacy-erased");
  assert.match(await saved(page, "Download the list"), new RegExp(`^${ada.id},.*,127.0.0.1$`, "m"));
  await type(page, "IP address (optional)", "127.0.0.9");
  await press(page, "List people");
  await sees(page, "0 people");

  assert.doesNotMatch(await page.content(), /Lovelace|ada@/i);
  const secrets = new RegExp(
    ["Lovelace", "ada@", place.read("officer.token").trim(), place.read("init/auditor.token").trim()].join("|"),
    "i",
  );
  for (const [url = "", text = ""] of await Promise.all(answers))
    if (!url.endsWith("/report")) assert.doesNotMatch(url + text, secrets);
  assert.doesNotMatch(page.ui.output, secrets);
  assert.deepEqual(complaints(page), []);
});

test("a report under a narrow grant says what is withheld and masked", async (t) => {
  const hash = await request("clerk", "--action rights,read --field display_name --form masked");
  await as("access-2", `principals approve clerk ${hash}`);
  const { id } = await api("shop", "POST", "subjects", { fields: { display_name: "Mary", email: "mary@example.org" } });
  await until(async () => (await api("clerk", "GET", `subjects/${id}`)).status, 200);
  const page = await open(t, "auditor", "clerk");
  await press(page, "Privacy", "link");
  await type(page, /pseudonym or marker/i, id);
  await press(page, "Find");
  await press(page, "Download report");
  assert.match(await saved(page, "Download"), /only a part of each value.*does not cover these fields: email/s);
});

test("an officer blocks a login during the delay, and is warned of a lost value", async (t) => {
  const logIn = (subject) =>
    api("shop", "POST", "subjects/by-source", {
      issuer: "https://id.example",
      subject,
      fields: { display_name: "Kim" },
    });
  const page = await open(t, "auditor", "officer");
  const find = async (id) => {
    await type(page, "E-mail address, pseudonym or marker", id);
    await press(page, "Find");
    await page.locator(".pseudonym").getByText(id).waitFor();
  };
  await press(page, "Privacy", "link");

  const { id } = await logIn("kim");
  await find(id);
  await press(page, "Schedule erasure");
  await press(page, "Also block their logins, so that no sync or sign-in brings them back", "checkbox");
  await sees(page, `cloakroom erase --schedule ${id} --block-source`);
  await checkLooks(page, "schedule-erasure");
  await press(page, "Schedule");
  await sees(page, "Their logins are blocked");
  assert.equal((await logIn("kim")).type, "/problems/blocked");
  await press(page, "Cancel erasure");
  await sees(page, `cloakroom erase --cancel ${id}`);
  await press(page, "Keep the person");
  await sees(page, "The person is back.");
  assert.doesNotMatch(await page.content(), /may have signed up again/);
  assert.equal((await logIn("kim")).id, id);

  const signUp = () => api("shop", "POST", "subjects", { fields: { display_name: "Lee", handle: "lee" } });
  const lee = await signUp();
  await api("officer", "POST", `subjects/${lee.id}/erasure`);
  assert.equal((await signUp()).status, 201);
  await find(lee.id);
  await press(page, "Cancel erasure");
  await press(page, "Keep the person");
  await sees(page, "This person lacks a unique value");
  await sees(page, "The customer may have signed up again");
  await checkLooks(page, "value-taken");
  assert.deepEqual(complaints(page), []);
});

test("two people who share an address in one domain are not called one person", async (t) => {
  for (const display_name of ["Mary", "Levi"])
    await api("shop", "POST", "subjects", { fields: { display_name, email: "family@example.org" } });
  const page = await open(t, "auditor", "officer");
  await press(page, "Privacy", "link");
  await sees(page, "2 years from the last write"); // the form needs the schema
  await type(page, "E-mail address, pseudonym or marker", "family@example.org");
  await press(page, "Find");
  await sees(page, "2 pseudonyms were found");
  assert.doesNotMatch(await page.content(), /One person has another pseudonym/);
});

test("the console finds out that an API speaks TLS, and its commands work as they are shown", async (t) => {
  const page = await openConsole(
    t,
    browser,
    place,
    `--addr ${nodes.n3.operator} --token-file init/operator.token --token-file officer.token`,
  );
  await press(page, "Privacy", "link");
  await type(
    page,
    "E-mail address, pseudonym or marker",
    (await api("shop", "POST", "subjects", { fields: { display_name: "Alan" } })).id,
  );
  await press(page, "Find");
  await press(page, "Place hold");
  const shown = await page.locator("dialog pre").textContent();
  assert.ok(shown.includes(`https://${nodes.n3.api}`), shown);
  assert.match(await place.run(shown.replace("cloakroom ", "")), / hold /);
});

const create = async (fields) => (await api("shop", "POST", "subjects", { fields })).id;
/** Opens a console whose only token may not list the nodes. */
const openAlone = (t, role) =>
  openConsole(t, browser, place, `--addr ${addresses} --api-addr ${nodes.n1.api} --token-file ${tokenOf(role)}`);
const stored = (page) => page.evaluate(() => ({ ...sessionStorage }));
const cardSays = (page, text) => page.locator(".pseudonym").getByText(text).waitFor();

async function find(page, text) {
  await type(page, /pseudonym or marker/i, text);
  await press(page, "Find");
}

async function confirmErasure(page) {
  await press(page, "Erase");
  await type(page, "Type erase to confirm", "erase");
  await press(page, "Erase");
}

async function erase(page) {
  await confirmErasure(page);
  await sees(page, "The person is erased");
}

/** Ends nodes, and returns a function that starts them again. */
async function stop(...names) {
  await Promise.all(names.map((name) => nodes[name].process.end()));
  return async () => {
    await Promise.all(names.map((name) => start(name).printed(READY)));
    await until(() => succeeds(as("operator", "health --wait")));
  };
}

test("a notice goes with its person, and an unknown pseudonym offers no erasure", async (t) => {
  const page = await openAlone(t, "officer");
  await find(page, await create({ display_name: "Joan" }));
  await erase(page);
  await find(page, await create({ display_name: "Edith" }));
  await cardSays(page, "no restriction or hold");
  assert.equal(await page.locator(".notice").textContent(), "");
  await find(page, crypto.randomUUID());
  await sees(page, "The pseudonym is mistyped");
  assert.deepEqual(await page.locator("#person .actions button").allTextContents(), []);
});

test("a held person is not said to be erased on a date", async (t) => {
  const page = await openAlone(t, "officer");
  const id = await create({ display_name: "Hedy" });
  await find(page, id);
  await press(page, "Schedule erasure");
  await press(page, "Schedule");
  await sees(page, "will be erased after");
  await press(page, "Place hold");
  await press(page, "Place hold");
  await sees(page, "Their erasure waits until the legal hold is lifted");
  assert.doesNotMatch(await page.locator("#person").textContent(), /will be erased/);

  const hash = await request("support", "--action erase --all-fields --purpose support");
  await as("access-2", `principals approve support ${hash}`);
  const eraser = await openAlone(t, "support"); // has no `rights`, and must name a purpose
  await find(eraser, id);
  await sees(eraser, "Their erasure waits until the legal hold is lifted");
});

test("the next sign-in gets neither the open person nor a receipt", async (t) => {
  const page = await openAlone(t, "officer");
  const id = await create({ display_name: "Emmy" });
  await find(page, id);
  await erase(page);
  const reloaded = page.waitForEvent("load");
  await page.goto(await page.ui.printed(/open:\s+(\S+)/)); // the same page, with another fragment
  await reloaded;
  await sees(page, "Find a person");
  assert.deepEqual(Object.keys(await stored(page)), ["secret"]);
  assert.ok(!(await page.content()).includes(id));
});

test("a receipt outlasts reloads and an outage, and a card says when its state is unknown", async (t) => {
  const [eraser, officer] = [await openAlone(t, "officer"), await open(t, "officer", "auditor")];
  const gone = await create({ display_name: "Rosalind", email: "rosalind@example.org" });
  const held = await create({ display_name: "Lise" });
  await find(eraser, "rosalind@example.org");
  await erase(eraser);
  await eraser.reload();
  await cardSays(eraser, gone);
  assert.doesNotMatch(JSON.stringify(await stored(eraser)), /rosalind/i);
  assert.deepEqual(Object.keys(await stored(eraser)).toSorted(), ["person", `receipt:${gone}`, "secret"]);
  assert.ok(!eraser.url().includes(gone));

  // The hold is placed, and the nodes die before the page has the answer.
  await press(officer, "Privacy", "link");
  await find(officer, held);
  await cardSays(officer, "no restriction or hold");
  const stopped = Promise.withResolvers();
  await officer.route("**/calls/set-flags", async (route) => {
    await route.fetch();
    stopped.resolve(await stop("n2", "n3"));
    await route.abort();
  });
  await press(officer, "Place hold");
  await press(officer, "Place hold");
  const restart = await stopped.promise;
  await sees(officer, "Nobody knows yet whether this was done");
  assert.doesNotMatch(await officer.locator(".pseudonym").textContent(), /no restriction/);
  await press(officer, "Close");
  await cardSays(officer, "state unknown");
  await sees(officer, "This page keeps asking");

  await eraser.reload();
  await eraser.getByRole("button", { name: "Save the receipt" }).waitFor();
  await press(eraser, "Close");
  await eraser.reload();
  await sees(eraser, "Receipts that you have not saved");
  await checkLooks(eraser, "unsaved-receipt");
  const receipt = await saved(eraser, `Save the receipt of ${gone}`);
  assert.equal(JSON.parse(receipt).receipt.id, gone);
  assert.deepEqual(Object.keys(await stored(eraser)), ["secret"]);

  // This card has made no change, so only the recovery can make it load.
  await find(eraser, held);
  await cardSays(eraser, "state unknown");
  await restart();
  await cardSays(officer, "legal hold");
  await cardSays(eraser, "legal hold");
  assert.deepEqual(complaints(officer), []);
});

test("a name of 61 characters hides no button, and a revocation leaves the focus on no other principal", async (t) => {
  const name = "m".repeat(61);
  await request(name, "--role app --budget 500/1h");
  const page = await open(t, "access-2");
  await sees(page, `a new principal, ${name}`);
  await checkLooks(page, "long-request");
  const { requests } = JSON.parse(await as("access-2", "principals requests --json"));
  await as("access-2", `principals approve ${name} ${requests[0].hash}`);
  await rowSays(page, name, "live");
  await checkLooks(page, "long-name");
  for (const width of [700, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    const box = await page.getByRole("button", { name: `Revoke ${name}` }).boundingBox();
    assert.ok(box.x + box.width <= width, `the button is outside a window of ${width} pixels`);
  }
  await press(page, `Revoke ${name}`);
  await type(page, `Type ${name} to confirm`, name);
  await press(page, "Revoke");
  await rowSays(page, name, "revoked");
  await until(() => page.evaluate(() => document.activeElement.ariaLabel), "Principals");
});

test("a token that is revoked while the page is open loses its buttons", async (t) => {
  const [page, manager] = [await open(t, "officer"), await open(t, "access-1")];
  await press(page, "Privacy", "link");
  await sees(page, "E-mail address, pseudonym or marker");
  await press(manager, "Access", "link");
  await press(manager, "Revoke officer");
  await type(manager, "Type officer to confirm", "officer");
  await press(manager, "Revoke");
  await sees(page, "The token of officer is refused");
  await sees(page, "Finding a person by e-mail address is the job of");
  await checkLooks(page, "revoked");
});

/** Adds a node with the files that the page gives. Only its ports and its folder are changed. */
async function add(page, name) {
  const { api, operator, cluster } = await addressesOf(name);
  await press(page, "Add a node");
  await type(page, "Name", name);
  await type(page, "Address at which", cluster);
  await insist(page, "Create join token");
  await sees(page, "This page shows when it arrives");
  if (name === "n4") await checkLooks(page, "join");
  const config = (await saved(page, "Save node.yaml"))
    .replace("/var/lib/cloakroom", name)
    .replace("0.0.0.0:8200\n  tls: internal", api);
  place.write(`${name}.yaml`, config.replace("0.0.0.0:8201", operator).replace("0.0.0.0", "127.0.0.1") + SMALL);
  place.write(`${name}.join`, await saved(page, "Save join.token"));
  start(name, ` --join-token-file ${name}.join`);
  await sees(page, `${name} has arrived`);
  await press(page, `Admit ${name}`);
  await type(page, "Fingerprint on that machine", await fingerprintOf("n1"));
  await press(page, "Admit");
  await sees(page, "has another fingerprint, and got no keys");
  await type(page, "Fingerprint on that machine", ` ${await fingerprintOf(name)} `);
  await insist(page, "Admit");
  await sees(page, `${name} has the keys, and is a member`);
}

test("an operator joins, drains and removes a node, and replaces the one that the console was asking", async (t) => {
  const page = await open(t, "operator", "custodian-1");
  await sees(page, "The cluster is well");
  await sees(page, "any one node may fail");
  await sees(page, "of records are locked in memory");
  await until(
    async () =>
      (await api("shop", "POST", "subjects", { fields: { display_name: "Grace" } })) &&
      /peak [1-9]/.test(await page.locator("figure").last().textContent()),
  );
  await checkLooks(page, "cluster");
  await press(page, "Nodes", "link");
  await api("shop", "POST", "resolve", { ids: [crypto.randomUUID()], fields: ["display_name"], purpose: "display" });
  await row(page, "n1")
    .getByText(/^[1-9]\d*%$/)
    .waitFor();
  await press(page, "Drain n2");
  await press(page, "Drain");
  await sees(page, "Each shard needs 3 nodes, and without n2 only");
  await press(page, "Cancel");

  await press(page, "Add a node");
  await type(page, "Name", "n4");
  for (const [address, refusal] of [
    ["n4.example.org:99999", "The port must be between 1 and 65535"],
    [nodes.n2.cluster, "The member n2 has that address"],
  ]) {
    await type(page, "Address at which", address);
    await press(page, "Create join token");
    await sees(page, refusal);
  }
  await press(page, "Cancel");

  await add(page, "n4");
  await as("operator", "health --wait");
  await press(page, "Drain n4");
  await insist(page, "Drain");
  await rowSays(page, "n4", "drained");
  await press(page, "Cancel drain n4");
  await insist(page, "Keep node");
  await until(
    async () => JSON.parse(await as("operator", "nodes list --json")).nodes.find((n) => n.name === "n4").replicas > 0,
  );
  await as("operator", "health --wait");
  await press(page, "Drain n4");
  await insist(page, "Drain");
  await rowSays(page, "n4", "drained");
  await checkLooks(page, "nodes");
  const removals = [];
  page.on("request", (request) => request.url().endsWith("/remove") && removals.push(request));
  await page.getByRole("button", { name: "Remove n4" }).dblclick();
  await type(page, "Type n4 to confirm", "n4");
  assert.equal(removals.length, 0);
  await page.locator("dialog").getByRole("button", { name: "Remove" }).dblclick();
  await sees(page, "n4 is removed");
  assert.equal(removals.length, 1);
  await page.getByRole("heading", { name: "Add n4" }).waitFor({ state: "detached" });

  await press(page, "Cluster", "link");
  await sees(page, "asked at n1");
  await nodes.n1.process.end();
  const shown = rowSays(page, "n1", "down").then(Date.now);
  await until(
    async () => JSON.parse(await as("operator", "nodes list --json", "n2")).nodes.find((n) => n.name === "n1").alive,
    false,
  );
  const known = Date.now();
  t.diagnostic(`the page showed the killed node ${(await shown) - known} ms after the cluster knew`);
  await sees(page, "cloakroom nodes remove n1 --dead");
  await checkLooks(page, "node-down");
  await press(page, "Nodes", "link");
  await press(page, "Remove as dead n1");
  await type(page, "Type n1 to confirm", "n1");
  await until(() => succeeds(as("operator", "join-token create", "n2"))); // the directory has a leader again
  await insist(page, "Remove");
  await sees(page, "n1 is removed");
  await add(page, "n5");
  await press(page, "Done");
  await as("operator", "health --wait", "n2");
  await press(page, "Old disk is wiped n1");
  await insist(page, "It is wiped");
  await row(page, "n1").waitFor({ state: "detached" });
  await press(page, "Cluster", "link");
  await sees(page, "The cluster is well");
  assert.deepEqual(complaints(page), []);
});

/** Opens a view, and checks its first words. */
async function startsWith(page, view, text) {
  await press(page, view, "link");
  await page.locator("nav [aria-current=page]", { hasText: view }).waitFor();
  assert.equal((await page.locator("main").innerText()).trim().slice(0, text.length), text);
}

test("the page stays useful without a majority, when sealed, and when nobody answers", async (t) => {
  const page = await open(t, "operator");
  await sees(page, "The cluster is well");
  await Promise.all([nodes.n3.process.end(), nodes.n5.process.end()]);
  await page.getByRole("heading", { name: /majority/ }).waitFor();
  await rowSays(page, "n5", "down");
  await checkLooks(page, "no-majority");
  await press(page, "Nodes", "link");
  await press(page, "Remove as dead n3");
  await type(page, "Type n3 to confirm", "n3");
  await press(page, "Remove");
  await sees(page, "There is no majority for the directory");
  await press(page, "Cancel");

  await press(page, "Cluster", "link");
  await succeeds(as("operator", "seal", "n2"));
  await sees(page, "The cluster was sealed by order");
  for (const view of ["Nodes", "Access", "Privacy", "Cluster"]) await startsWith(page, view, "The cluster was sealed");
  const colour = (selector) => page.$eval(selector, (element) => getComputedStyle(element).color);
  assert.notEqual(await colour(".old .value"), await colour("body"));
  await sees(page, "The figures on this page are old");
  await place.run(`unseal --addr ${nodes.n2.operator} --share-file init/share-1`);
  await sees(page, "1 of 2 given");
  await checkLooks(page, "sealed");

  await nodes.n2.process.end();
  await page.getByRole("heading", { name: /No answer from/ }).waitFor();
  await page.ui.end();
  await sees(page, "The state of the cluster is unknown");
  await checkLooks(page, "console-ended");
  assert.deepEqual(complaints(page), []);
});

test("every view of a restored cluster says so first, and an erasure that finds nobody says so", async (t) => {
  const own = workplace(t);
  const [api, operator, cluster] = [await freeAddress(), await freeAddress(), await freeAddress()];
  const ports = `api: { listen: "${api}" }\noperator: { listen: "${operator}" }\ncluster: { listen: "${cluster}", shards: 1 }\n`;
  for (const name of ["old", "new"])
    own.write(`${name}.yaml`, `node: { name: ${name}, data: ${name} }\n${ports}${SMALL}`);
  await own.run("node init --config old.yaml --single-person --print-secrets --out init");
  const old = own.start("node run --config old.yaml");
  await old.printed(READY);
  await own.run(
    `principals create eraser --role eraser --all-domains --out eraser.token --addr ${operator} --token-file init/access.token`,
  );
  const made = await own.run(`backup save b.tar --json --addr ${operator} --token-file init/operator.token`);
  await old.end();
  await own.run(`backup restore b.tar --config new.yaml --cluster ${JSON.parse(made).cluster}`);
  const restored = own.start("node run --config new.yaml");
  await restored.printed(/stage=sealed/);
  const flags = `--addr ${operator} --fingerprint ${await restored.printed(/ fingerprint=(sha256:[\w-]+)/)}`;
  const page = await openConsole(t, browser, own, `${flags} --token-file init/auditor.token --token-file eraser.token`);
  await page.getByRole("heading", { name: /^The cluster was restored/ }).waitFor();
  assert.match(await own.run(`unseal ${flags} --share-file init/share-1`), /^The cluster was restored/);
  await sees(page, "Nodes up");
  for (const view of ["Cluster", "Nodes", "Access", "Privacy"])
    await startsWith(page, view, "The cluster was restored");
  await type(page, "Pseudonym or marker", "00000000-0000-4000-8000-000000000001");
  await press(page, "Find");
  await press(page, "Erase");
  await type(page, "Type erase to confirm", "erase");
  await press(page, "Erase");
  await sees(page, "The erasure found nobody");
  await checkLooks(page, "restored");
});
