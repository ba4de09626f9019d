// People work in an unmodified Gitea, and then a thief gets its files. The tests build on each other.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { startGitea } from "./gitea-rig.js";
import { onScreen, pick, shows } from "./guide.js";
import { openPage, startBrowser, until } from "./rig.js";

const { PICTURES } = process.env;
/** A part of each name and address that the provider ever gives. */
const PERSONAL = /lovelace|countess|hopper|llerbach|staff(\.|%2E)example/i;
const JWT = /eyJ[\w-]+(\.[\w-]*){2,4}/g;

const [browser, gitea] = await Promise.all([startBrowser({ after }), startGitea({ after })]);
const { origin, provider } = gitea;
provider.accounts.ada.groups.push("admins");
const view = { viewport: { width: 1000, height: 800 }, deviceScaleFactor: PICTURES ? 1.5 : 1, reducedMotion: "reduce" };
const ada = await gitea.visit(browser, "ada", view);
const grace = await gitea.visit(browser, "grace", view);
const zoe = await gitea.visit(browser, "zoe", view);
const repo = `${origin}/${ada.marker}/engine`;

const cookieNames = (await ada.context().cookies(gitea.url)).map(({ name }) => name);

/** All that the browsers have sent to Gitea. */
const sent = [];
for (const page of [ada, grace, zoe]) {
  page.on("request", (request) => request.url().startsWith(origin) && sent.push(request.url() + request.postData()));
}

const press = (page, name) => page.getByRole("button", { name, exact: true }).first().click();
const editor = (page) => page.locator("textarea[name=content]:visible");

/** Presses a button, and waits for the page that follows. */
const submit = (page, name) => Promise.all([page.waitForEvent("load"), press(page, name)]);

async function openIssue(page, title, text) {
  await page.goto(`${repo}/issues/new`);
  await page.locator("#issue_title").fill(title);
  await editor(page).fill(text);
  await submit(page, "Create Issue");
}

/** Sends a form as Gitea's own page would, also one that the page does not offer. */
function post(page, path, fields) {
  return page.evaluate(
    async ([path, fields]) => {
      const body = new URLSearchParams({ ...fields, _csrf: globalThis.config.csrfToken });
      const response = await fetch(path, { method: "POST", body });
      return { status: response.status, text: await response.text() };
    },
    [path, fields],
  );
}

/** Remakes the picture of docs/start/gitea.md, as internal/test/README.md describes. */
async function savePicture(t, path) {
  await ada.setViewportSize({ width: 560, height: 800 });
  const comments = ada.locator(".timeline-item.comment:not(.form)");
  const [first, last] = [await comments.nth(1).boundingBox(), await comments.last().boundingBox()];
  const clip = { x: 0, y: first.y, width: 560, height: last.y + last.height - first.y };
  const png = await ada.screenshot({ clip, fullPage: true });
  await ada.setViewportSize(view.viewport);
  const cell = (text) =>
    `<td>${String(text)
      .trim()
      .replace(/\s*\n/g, "<br>")
      .replace(/ck\w{26}/g, "<b>$&</b>")}`;
  const table = (sql) => {
    const rows = gitea.query(sql).map((row) => `<tr>${row.map(cell).join("")}`);
    return `<p>${sql};</p><table>${rows.join("")}</table>`;
  };
  const page = await openPage(t, browser, { ...view, viewport: { width: 1270, height: 100 } });
  await page.setContent(`<!doctype html><style>
    body { display: grid; grid-template-columns: 1fr 560px; gap: 20px; margin: 12px; background: #f6f5f1; color: #161d1a }
    div { border-radius: 12px; padding: 0 0 12px; background: white; outline: 1px solid #e2e0d8 }
    div:first-child { background: #161d1a; color: #eef2ef; font: 13px/1.6 monospace; padding: 0 16px 12px }
    h2 { font: bold 16px sans-serif; margin: 16px 0 8px } div + div h2 { margin-left: 16px }
    p { background: #242b28; color: #62d6b0; border-radius: 6px; padding: 6px 10px; margin: 10px 0 4px }
    td { padding: 2px 8px; vertical-align: top } b { color: #f5c56b; font-weight: normal } img { display: block; width: 100% }
    </style><div><h2>Gitea's database holds this</h2>${table("SELECT id, full_name, email FROM user")}
    ${table("SELECT poster_id, content FROM comment WHERE type = 0")}</div>
    <div><h2>Its users see this</h2><img src="data:image/png;base64,${png.toString("base64")}"></div>`);
  const input = await page.screenshot({ fullPage: true });
  writeFileSync(path, execFileSync("pngquant", ["--strip", "--nofs", "--speed=1", "64"], { input }));
}

test("each person gets an account under their marker, and a group makes an administrator", async () => {
  assert.deepEqual(
    gitea.query("SELECT name, full_name, email, is_admin FROM user ORDER BY id"),
    [ada, grace, zoe].map(({ marker }, i) => [marker, marker, `${marker}@people.invalid`, i ? 0 : 1]),
  );
  await shows(grace, /Grace Hopper/);
});

test("people open issues, mention and quote each other, and see names", async (t) => {
  await ada.goto(`${origin}/repo/create`);
  await ada.locator("#repo_name").fill("engine");
  await ada.getByText("Initialize Repository").click();
  await submit(ada, "Create Repository");
  await ada.goto(`${repo}/settings/collaboration`);
  const picture = PICTURES && join(PICTURES, "picker-gitea.png");
  assert.equal(await pick(ada, "input[name=collaborator]", "hopper", picture), grace.marker);
  await submit(ada, "Add Collaborator");
  await shows(ada, /Grace Hopper/);
  await openIssue(ada, "The mill stops at card 12", "The mill stops at card 12. Who can look at it?");

  await zoe.goto(`${repo}/issues/1`);
  await editor(zoe).pressSequentially("@");
  const offered = zoe.locator(".suggestions li", { hasText: grace.marker });
  await shows(zoe, /Grace Hopper/, ".suggestions");
  await offered.click();
  await editor(zoe).pressSequentially("found such a bug before.");
  await submit(zoe, "Comment");

  // The editor measures a hidden copy of its text, which has a marker by the second mention.
  await zoe.goto(`${repo}/issues/1`);
  const errors = [];
  zoe.on("pageerror", (error) => errors.push(error.message));
  for (const [typed, { marker }] of [
    ["Hi @", grace],
    ["and @", ada],
  ]) {
    await editor(zoe).pressSequentially(typed);
    await zoe.locator(".suggestions li", { hasText: marker }).click();
    await until(async () => (await editor(zoe).inputValue()).endsWith(`${typed}${marker} `));
  }
  assert.deepEqual(errors, []);
  await editor(zoe).fill("");

  await grace.goto(`${repo}/issues/1`);
  const comment = grace.locator(".timeline-item.comment:not(.form)").last();
  await shows(grace, /Zoë Müllerbach commented.*@Grace Hopper found such a bug/, ".timeline");
  await comment.locator(".context-dropdown").click();
  await comment.getByText("Quote Reply").click();
  await until(async () => (await editor(grace).inputValue()).trim(), `> @${grace.marker} found such a bug before.`);
  await editor(grace).pressSequentially("It was a moth. I will send a fix.");
  await submit(grace, "Comment");

  await ada.reload();
  await shows(ada, /Ada Lovelace commented.*Zoë Müllerbach commented.*Grace Hopper commented.*moth/, ".timeline");
  if (PICTURES) await savePicture(t, join(PICTURES, "gitea.png"));
  await openIssue(grace, "Write down the moth", `For @${zoe.marker} and _${ada.marker}_.`);
  await shows(grace, /For @Zoë Müllerbach and Ada Lovelace \./, ".timeline");
});

test("one person makes a pull request, and another merges it", async () => {
  await grace.goto(`${repo}/_new/main/`);
  await grace.locator("#file-name").fill("moth.txt");
  await grace.locator(".monaco-editor").first().click();
  await grace.keyboard.type("removed");
  await grace.locator("input[value=commit-to-new-branch]").check({ force: true });
  await grace.locator("#commit-button").click();
  await grace.waitForURL(/compare/);
  await press(grace, "New Pull Request");
  await submit(grace, "Create Pull Request");

  await until(() => gitea.query("SELECT status FROM pull_request"), [[2]]); // mergeable
  await ada.goto(`${repo}/pulls/3`);
  await shows(ada, /Grace Hopper wants to merge/);
  await press(ada, "Create merge commit");
  await submit(ada, "Create merge commit");
  await shows(ada, /Ada Lovelace merged/);
  await ada.goto(`${repo}/commits/branch/main`);
  await shows(ada, /Ada Lovelace.*Grace Hopper/, "#commits-table");
});

test("notifications arrive at the real addresses, with names and in threads", async () => {
  const mention = await gitea.mails.find("hopper@staff.example", /found such a bug/);
  assert.equal(mention.Subject, "Re: [Ada Lovelace/engine] The mill stops at card 12 (#1)");
  assert.deepEqual(mention.From, { Name: "Zoë Müllerbach", Address: "git@shop.example" });
  assert.equal(mention.ReturnPath, "bounces@shop.example");
  assert.match(mention.Text, /@Zoë Müllerbach\W* mentioned you.*@Grace Hopper/s);
  assert.match(mention.HTML, new RegExp(`<a href="${origin}/${grace.marker}"[^>]*>@Grace Hopper</a> found`));
  for (const body of [mention.Text, mention.HTML]) assert.ok(body.includes(`${repo}/issues/1#issuecomment-`), body);

  const opened = await gitea.mails.find("lovelace@staff.example", /^\[Ada Lovelace\/engine\] .*\(#3\)/);
  assert.equal(opened.From.Name, "Grace Hopper");
  const merged = await gitea.mails.find("hopper@staff.example", /merged #3/);
  assert.equal(merged.From.Name, "Ada Lovelace");
  for (const header of ["In-Reply-To", "References"]) assert.equal(merged.headers[header][0], `<${opened.MessageID}>`);

  for (const { to, From, Subject, Text, HTML, headers } of await gitea.mails.all()) {
    assert.match(to, /@staff\.example$/);
    const urls = /https?:[^\s"<>]+/g;
    const all = [From.Name, Subject, Text, HTML].join("\n");
    assert.doesNotMatch(all.replace(urls, ""), /ck[a-z2-7]{26}|Person \w{4}/);
    assert.doesNotMatch(`${all.match(urls)} ${headers["List-Id"]} ${headers["Message-Id"]}`, PERSONAL);
  }
});

test("the usual pages show no marker outside inputs, code, URLs and aliases", async () => {
  const [[merge]] = gitea.query("SELECT merged_commit_id FROM pull_request");
  const urls = `${repo} ${repo}/issues ${repo}/issues/1 ${repo}/pulls?state=closed ${repo}/pulls/3 ${repo}/pulls/3/files
    ${repo}/commits/branch/main ${repo}/commit/${merge} ${repo}/branches ${repo}/blame/branch/main/moth.txt
    ${repo}/activity ${repo}/graph ${repo}/settings/collaboration ${origin}/ ${origin}/${grace.marker}?tab=activity
    ${origin}/explore/repos ${origin}/explore/users ${origin}/issues ${origin}/notifications
    ${origin}/-/admin/users`;
  const found = [];
  for (const url of urls.split(/\s+/)) {
    assert.equal((await ada.goto(url)).status(), 200, url);
    await shows(ada, /Lovelace|Hopper|Müllerbach/);
    const text = `${await ada.title()} ${await onScreen(ada, "body", "script, noscript, textarea, pre, code")}`;
    const path = url.slice(origin.length).replace(/ck\w{26}/, "MARKER");
    for (const [raw] of text.matchAll(/\S*\bck[a-z2-7]{8,}\S*/g)) {
      if (!/:\/\/|@people\.invalid/.test(raw)) found.push(`${path}: ${raw}`);
    }
    if (PICTURES) await ada.screenshot({ path: join(PICTURES, `gitea${path.replace(/\W/g, "-")}.png`) });
  }
  assert.deepEqual(found, []);
});

test("a user can neither take another's marker as a user name nor store an address", async () => {
  const stored = () =>
    ["name, full_name, email FROM user", "email FROM email_address"].map((from) => gitea.query(`SELECT ${from}`));
  const before = stored();
  const [stranger, address] = ["ckbnob6pukjvhg7gzkpsgz4dy2fm", "somebody@elsewhere.example"];
  await zoe.goto(`${origin}/user/settings`);
  await post(zoe, "/user/settings", { full_name: ada.marker });
  await post(zoe, "/user/settings", { name: stranger });
  await post(zoe, "/user/settings/account/email", { email: address });
  await post(zoe, "/org/create", { org_name: stranger, visibility: "0" });
  await post(zoe, "/user/settings", { location: "Berlin" });
  assert.deepEqual(gitea.query("SELECT location FROM user WHERE location != ''"), [["Berlin"]], "forms do arrive");
  assert.deepEqual(stored(), before);

  const { text } = await post(zoe, "/user/settings/applications", { name: "api", "scope-user": "write:user" });
  const headers = { Authorization: `token ${text.match(/\b[\da-f]{40}\b/)[0]}`, "Content-Type": "application/json" };
  const api = (method, path, body) =>
    fetch(`http://127.0.0.1:${gitea.port}/api/v1/user/${path}`, { method, headers, body: JSON.stringify(body) });
  assert.equal((await api("GET", "settings")).status, 200);
  await api("POST", "emails", { emails: [address] });
  assert.deepEqual(stored(), before);

  // The guide admits this gap of Gitea's.
  assert.equal((await (await api("PATCH", "settings", { full_name: ada.marker })).json()).full_name, ada.marker);
  await zoe.goto(`${repo}/issues/1`);
  await shows(zoe, /Zoë Müllerbach commented/, ".timeline");
});

test("signing out of Gitea ends the names, and the next sign-in brings a changed name", async () => {
  provider.accounts.ada.name = "Ada, Countess of Lovelace";
  await ada.goto(`${repo}/issues/1`);
  await shows(ada, /Ada Lovelace commented/);
  const cookies = await ada.context().cookies(gitea.url);
  assert.equal((await resolve([grace.marker], cookies)).status, 200);
  await ada.locator("#navbar .dropdown", { has: ada.locator(".user-menu") }).click();
  await Promise.all([ada.waitForResponse(`${gitea.url}/sign-out`), ada.getByText("Sign Out").click()]);
  await until(async () => (await resolve([grace.marker], cookies)).status, 401);
  await ada.goto(`${repo}/issues/1`);
  await shows(ada, /Person \w{4} commented/);
  assert.doesNotMatch(await onScreen(ada), PERSONAL);

  await gitea.signIn(ada);
  await until(
    async () => (await grace.goto(`${repo}/issues/1`)) && /Countess of Lovelace commented/.test(await named(grace)),
  );
  assert.equal(gitea.query("SELECT * FROM user").length, 3);
});

/** Returns what a page shows once its names have come. */
async function named(page) {
  await shows(page, /Lovelace/, ".timeline");
  return onScreen(page);
}

/** Asks the gateway for names, with any headers that a program can send. */
function resolve(ids, cookies, headers) {
  const Cookie = cookies.map(({ name, value }) => `${name}=${value}`).join("; ");
  const body = JSON.stringify({ ids, fields: ["display_name", "email"], partial_budget: true });
  return fetch(`${gitea.local}/v1/resolve`, { method: "POST", headers: { Origin: origin, Cookie, ...headers }, body });
}

test("with one account, a reader gets at most their budget, and no address", async () => {
  gitea.place.write(
    "crowd.csv",
    `id,display_name,email\n${Array.from({ length: 700 }, (_, i) => `${i},Member ${i},m${i}@example.org\n`).join("")}`,
  );
  await gitea.enter({
    command: "cloakroom import crowd.csv --key id --out map.csv --token-file cloakroom-data/app.token",
  });
  const ids = gitea.place.read("map.csv").match(/[\da-f-]{36}/g);
  const read = new Set();
  // The second session belongs to the same account, so it shares the budget.
  for (const page of [zoe, await gitea.visit(browser, "zoe")]) {
    const cookies = await page.context().cookies(gitea.url);
    for (const size of [700, 98]) {
      for (let first = 0; first < ids.length; first += size) {
        const { subjects = {} } = await (await resolve(ids.slice(first, first + size), cookies)).json();
        for (const values of Object.values(subjects)) read.add(Object.values(values).join());
      }
    }
    ids.reverse();
  }
  assert.ok(read.size >= 490 && read.size <= 500, `${read.size} names`);
  assert.doesNotMatch([...read].join(), /@/);
});

test("an erasure ends a name, and the names that the person saw", async () => {
  await gitea.enter({
    command:
      "cloakroom principals create privacy --role privacy --out privacy.token --token-file cloakroom-data/access.token",
  });
  await gitea.enter({ command: `cloakroom erase --block-source ${grace.marker} --token-file privacy.token` });
  await ada.goto(`${repo}/issues/1`);
  await shows(ada, /Zoë Müllerbach commented.*Person \w{4} commented.*It was a moth/, ".timeline");
  assert.doesNotMatch(await onScreen(ada), /Hopper/);
  assert.equal((await resolve([ada.marker], await grace.context().cookies(gitea.url))).status, 401);
});

test("Gitea's database, logs and git objects hold no name and no address", async () => {
  await browser.close();
  gitea.process.kill("SIGTERM");
  await gitea.process.ended;
  const all = { ...gitea.everything(), requests: sent.join("\n") };
  for (const name of [
    "data/gitea.db",
    "log/gitea.log",
    "log/access.log",
    "output",
    "requests",
    `data/gitea-repositories/${ada.marker}/engine.git`,
  ]) {
    assert.ok(all[name]?.includes(grace.marker), `${name} lacks the marker, so the search would miss a name too`);
  }
  const decoded = (text) => text.replace(JWT, (token) => `${token} ${Buffer.from(token.split(".")[1], "base64url")}`);
  assert.deepEqual(
    Object.keys(all).filter((name) => PERSONAL.test(name + decoded(all[name]))),
    [],
  );
});

test("nothing in Gitea's files yields a name at the gateway or the node", async () => {
  const text = Object.values(gitea.everything()).join("\n");
  const secret = JSON.parse(gitea.query("SELECT cfg FROM login_source")[0][0]).ClientSecret;
  const tokens = gitea.query("SELECT access_token FROM external_login_user").flat();
  const codes = [...new Set(text.match(/(?<=callback\?(\S*&)?code=)[^&\s"]+/g))].map(decodeURIComponent);
  assert.ok(secret && tokens.length === 3 && tokens.every(Boolean) && codes.length >= 3);
  for (const file of ["app", "access", "auditor", "operator"])
    assert.ok(!text.includes(gitea.place.read(`cloakroom-data/${file}.token`).trim()));

  const basic = `Basic ${btoa(`gitea:${secret}`)}`;
  const redeem = (form) =>
    fetch(`${gitea.local}/token`, {
      method: "POST",
      headers: { Authorization: basic },
      body: new URLSearchParams(form),
    });
  const redirect_uri = `${origin}/user/oauth2/cloakroom/callback`;
  for (const code of codes) {
    assert.equal(
      (await (await redeem({ grant_type: "authorization_code", code, redirect_uri })).json()).error,
      "invalid_grant",
    );
  }
  assert.equal((await (await redeem({ grant_type: "client_credentials" })).json()).error, "unsupported_grant_type");
  assert.equal((await resolve([ada.marker], [], { Authorization: basic })).status, 401);

  const ids = gitea.query("SELECT login_name FROM user").flat();
  for (const value of new Set([secret, ...tokens, ...codes, ...(text.match(JWT) ?? [])])) {
    const headers = { Authorization: `Bearer ${value}`, "Content-Type": "application/json" };
    const cookies = cookieNames.map((name) => ({ name, value }));
    assert.equal((await resolve(ids, cookies, headers)).status, 401);
    const body = JSON.stringify({ ids, fields: ["display_name"] });
    const { status } = await fetch(`http://${gitea.node.api}/v1/resolve`, { method: "POST", headers, body });
    assert.ok(status === 401 || status === 429, `the node answers ${status}`);
    for (const path of ["userinfo", "me"]) {
      const Cookie = cookies.map(({ name }) => `${name}=${value}`).join("; ");
      const answer = await fetch(`${gitea.local}/${path}`, { headers: { ...headers, Cookie }, redirect: "manual" });
      assert.doesNotMatch(await answer.text(), PERSONAL);
    }
  }
});
