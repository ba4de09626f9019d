// Follows docs/use/mail.md with swaks, Django and Mailpit, and then sends with nodemailer through Postfix.
// The tests build on each other.
import assert from "node:assert/strict";
import { appendFileSync, readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { after, test } from "node:test";
import { fromMarker, toMarker } from "cloakroom-client";
import nodemailer from "nodemailer";
import { freeAddress, workplace } from "./console-rig.js";
import { portOf } from "./gateway-rig.js";
import { mailPorts, readGuide, terminal } from "./guide.js";
import { mailbox, makeCertificate, startPostfix } from "./mail-rig.js";
import { findProgram, PROGRAM } from "./rig.js";

const ADA = "ckbnob6pukjvhg7gzkpsgz4dy2fm";
const PERSONAL = /lovelace|hopper|llerbach|example\.org/i;

const place = workplace({ after });
const [api, ports] = [await freeAddress(3), { ...(await mailPorts()), 8000: portOf(await freeAddress()) }];
const { files, entries } = readGuide("use/mail.md", {
  ...ports,
  8300: portOf(await freeAddress()),
  "127.0.0.1:8200": api,
  "--schema schema.yaml": `--schema schema.yaml --listen ${api} --memory-lock off`,
});
const env = {
  PATH: `${dirname(PROGRAM)}:${dirname(findProgram("django-admin"))}:${process.env.PATH}`,
  PYTHONPATH: resolve("site"),
  PYTHONUNBUFFERED: "1",
  CLOAKROOM_ADDR: api,
  CLOAKROOM_OPERATOR_ADDR: `127.0.0.1:${Number(portOf(api)) + 1}`,
};
const enter = terminal(place, env, /^mailpit|^cloakroom (up|gateway run)|runserver/);
const mails = mailbox(ports[8025]);

await enter({ command: "django-admin startproject shop ." });
for (const [name, text] of Object.entries(files)) appendFileSync(place.path(name), text);
// One generated secret in 64 begins with a hyphen, and the page's commands must not take it for an option.
place.write("shop.secret", `-${"s".repeat(42)}\n`);
const started = [];
for (const entry of entries) started.push(await enter(entry));
const processOf = (words) => started[entries.findIndex(({ command }) => command.includes(words))];

async function deposit(display_name, email) {
  place.write("person.json", JSON.stringify({ display_name, email }));
  const id = await place.run(`deposit person.json --addr ${api} --token-file cloakroom-data/app.token`);
  return toMarker(id.trim());
}
const alias = (marker) => `${marker}@people.invalid`;
const zoe = await deposit('Zoë "Z" <Müllerbach>', "muellerbach@example.org");

/** Returns the shop's way to the relay. */
function connect(options) {
  const auth = { user: "shop", pass: place.read("shop.secret").trim() };
  return nodemailer.createTransport({ host: "127.0.0.1", port: ports[2525], auth, ...options });
}

test("swaks' invoices arrive with the name, and the newsletter does not after an objection", async () => {
  const all = await mails.all();
  assert.deepEqual(
    all.map(({ to, Subject, ReturnPath }) => [to, Subject, ReturnPath]),
    [
      ["lovelace@example.org", "An invoice for Ada Lovelace", "bounces@shop.example"],
      ["lovelace@example.org", "A second invoice", "bounces@shop.example"],
    ],
  );
  assert.equal(all[0].Text.trim(), "Dear Ada Lovelace, thank you.");
});

test("Django's reset mail arrives with the name, and its link sets a new password", async () => {
  const origin = `http://127.0.0.1:${ports[8000]}`;
  const cookies = new Map();
  /** Follows redirects with cookies, as a browser does. */
  async function visit(url, form) {
    const body = form && new URLSearchParams({ ...form, csrfmiddlewaretoken: cookies.get("csrftoken") });
    const headers = { Cookie: [...cookies].map((pair) => pair.join("=")).join("; ") };
    const response = await fetch(url, { method: form ? "POST" : "GET", body, headers, redirect: "manual" });
    for (const cookie of response.headers.getSetCookie()) cookies.set(...cookie.split(/[=;]/, 2));
    if (response.status === 302) return visit(new URL(response.headers.get("Location"), url));
    return { url, text: await response.text() };
  }
  const { url } = await visit(`${origin}/accounts/password_reset/`);
  const [unknown, known] = [
    await visit(url, { email: "nobody@example.org" }),
    await visit(url, { email: "Hopper@example.org" }),
  ];
  assert.match(known.text, /Password reset sent/);
  assert.equal(unknown.text, known.text);

  const mail = await mails.find("hopper@example.org", /^Password reset/);
  assert.match(mail.Text, /you are: Grace Hopper\r\n/);
  assert.equal((await mails.all()).length, 3);
  const form = await visit(mail.Text.match(/http:\S+/)[0]);
  const password = "a-moth-in-the-relay";
  const done = await visit(form.url, { new_password1: password, new_password2: password });
  assert.match(done.text, /Password reset complete/);
  place.write(
    "login.py",
    `from django.contrib.auth import authenticate
from shop.people import username_of
print([bool(authenticate(username=username_of("hopper@example.org"), password=p)) for p in ("forgotten", "${password}")])`,
  );
  await enter({ command: "python manage.py shell < login.py", output: /\[False, True\]/ });
});

test("Django stores no name and no address, and its tokens read none", async () => {
  const database = readFileSync(place.path("db.sqlite3"), "latin1");
  const [, marker] = database.match(/(ck[a-z2-7]{26})@people\.invalid/);
  assert.doesNotMatch(database + processOf("runserver").output, PERSONAL);

  function call(token, path, body) {
    const headers = { Authorization: `Bearer ${place.read(token).trim()}`, "Content-Type": "application/json" };
    return fetch(`http://${api}/v1/${path}`, {
      method: body ? "POST" : "GET",
      headers: { ...headers, "Cloakroom-Purpose": "login" },
      body: JSON.stringify(body),
    });
  }
  const [id, search] = [fromMarker(marker), { field: "email", equals: "hopper@example.org" }];
  assert.deepEqual((await (await call("login.token", "search", search)).json()).ids, [id]);
  assert.equal((await call("cloakroom-data/app.token", `subjects/${id}`)).status, 200);
  for (const token of ["sign-up.token", "login.token"]) {
    for (const [path, body] of [
      ["resolve", { ids: [id], fields: ["email"] }],
      [`subjects/${id}`],
      ["search", { ...search, fields: ["display_name"] }],
    ]) {
      const response = await call(token, path, body);
      assert.equal(response.status, 403, `${token}, ${path}: ${await response.text()}`);
    }
  }
});

test("a sign-up form that is sent twice makes one user", async () => {
  place.write(
    "twice.py",
    `from shop.people import sign_up
users = [sign_up("Joan Clarke", "clarke@example.org", "a password", "the-key-of-one-form") for _ in range(2)]
print("the same user:", users[0] == users[1])`,
  );
  await enter({ command: "python manage.py shell < twice.py", output: /the same user: True/ });
});

test("each recipient of nodemailer's mail gets their own, without a way back", async () => {
  const content = Buffer.concat([Buffer.from(`${ADA} `), Buffer.from(Array.from({ length: 256 }, (_, i) => i))]);
  const { rejected } = await connect().sendMail({
    from: "The Shop <shop@shop.example>",
    to: { name: ADA, address: alias(ADA) },
    cc: [alias(zoe), "copy@shop.example"],
    replyTo: "app@shop.example",
    headers: { "Disposition-Notification-To": "app@shop.example" },
    subject: `Grüße an ${ADA} und ${zoe}`,
    html: `<p>Für ${ADA} und ${zoe}</p><img src="https://shop.example/seen?by=${zoe}">`,
    attachments: [{ filename: "invoice.bin", content }],
  });
  assert.deepEqual(rejected, ["copy@shop.example"]);
  const [first, second] = [
    await mails.find("lovelace@example.org", /^Grüße/),
    await mails.find("muellerbach@example.org", /^Grüße/),
  ];
  assert.match(first.Subject, /^Grüße an Ada Lovelace und Person \w{4}$/);
  assert.deepEqual(first.To, [{ Name: "Ada Lovelace", Address: "lovelace@example.org" }]);
  assert.equal(second.Subject, 'Grüße an Person 0b5c und Zoë "Z" <Müllerbach>');
  assert.equal(
    second.HTML.trim(),
    `<p>Für Person 0b5c und Zoë &#34;Z&#34; &lt;Müllerbach&gt;</p><img src="https://shop.example/seen?by=${zoe}">`,
  );
  for (const mail of [first, second]) {
    assert.doesNotMatch(JSON.stringify(mail.headers), /app@|copy@|people\.invalid/);
    assert.deepEqual(await mails.part(mail, mail.Attachments[0]), content);
  }
});

test("Postfix takes the mail after STARTTLS and a login, and its refusals and bounces do not reach the shop", async (t) => {
  const [password, refused, bounced] = ["the-upstream's-password", "refused@example.org", "bounced@example.org"];
  const postfix = await startPostfix(t, { password, relayhost: `127.0.0.1:${ports[1025]}`, refused, bounced });
  const { cert, key } = makeCertificate(place);
  const upstream = `upstream: { address: ${postfix.address}, username: shop, password_file: smtp.password }
  tls: { cert: ${cert}, key: ${key} }
  listen`;
  const gateways = [processOf("gateway run")];
  // The page's `other_people` and its reader.
  const config = `${files["gateway.yaml"]
    .replace(/ {2}upstream: .*\n/, "")
    .replace(/(?<=^mail:\n {2})listen/m, upstream)
    .replace("from: shop@", "other_people: true, $&")}
readers: [{ who: signed-in, fields: [display_name], budget: 500/24h }]`;
  place.write("gateway.yaml", config);
  place.write("smtp.password", password);
  await enter(entries.find(({ command }) => command.includes("gateway init")));
  async function restart(variables) {
    await gateways.at(-1).end();
    gateways.push(place.spawn(PROGRAM, ["gateway", "run", "--config=gateway.yaml"], variables));
    await gateways.at(-1).printed(/^ready/m);
  }
  const shop = connect({ requireTLS: true, tls: { ca: readFileSync(cert) } });
  const answers = [];
  async function send(marker) {
    const mail = { from: "shop@shop.example", to: alias(marker), subject: `From ${zoe}`, text: `.\nDear ${marker}` };
    answers.push((await shop.sendMail(mail).catch((error) => error)).response);
    return answers.at(-1);
  }

  await restart();
  assert.match(await send(ADA), /^451 /, "the relay does not know the certificate");
  place.write("smtp.password", "a wrong one");
  await restart({ SSL_CERT_FILE: postfix.cert });
  assert.match(await send(ADA), /^451 /);
  assert.match(gateways.at(-1).output, /it answered 535/);

  place.write("smtp.password", password);
  await restart({ SSL_CERT_FILE: postfix.cert });
  assert.match(await send(ADA), /^250 /, postfix.log());
  const mail = await mails.find("lovelace@example.org", /^From Zoë "Z" <Müllerbach>/);
  assert.equal(mail.Text.trim(), ".\r\nDear Ada Lovelace");
  assert.match(mail.headers.Received[1], /using TLS.*Authenticated sender: shop.*Postfix\) with ESMTPSA/);

  assert.match(await send(await deposit("Refused", refused)), /^554 5\.0\.0 /);
  assert.match(await send(await deposit("Bounced", bounced)), /^250 /);
  assert.match((await mails.find("bounces@shop.example", /^Undelivered/)).Text, /<bounced@example\.org>/);
  assert.match(postfix.log(), /554 5\.7\.1 <refused@example\.org>/, "Postfix's own answer quotes the address");
  assert.doesNotMatch([...answers, ...gateways.map(({ output }) => output)].join("\n"), PERSONAL);
});
