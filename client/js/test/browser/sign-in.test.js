// docs/use/sign-in.md, with strict clients: openid-client, Apache's mod_auth_openidc and oauth2-proxy.
import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { after, test } from "node:test";
import puppeteer from "puppeteer-core";
import { freeAddress } from "./console-rig.js";
import { logIn, portOf, startGateway } from "./gateway-rig.js";
import { readGuide, resolving, shows, startGuide } from "./guide.js";
import { findProgram, keepShadowRoots, openPage, serve, startBrowser, until } from "./rig.js";

const [ADA, GRACE] = ["248289761001", "248289761002"];
const accounts = {
  [ADA]: { name: "Ada Lovelace", email: "lovelace@staff.example", groups: ["employees", "support", "finance"] },
  [GRACE]: { name: "Grace Hopper", email: "hopper@staff.example", groups: ["employees"] },
  guest: { name: "Alan Turing", email: "turing@guest.example", groups: [] },
};
const browser = await startBrowser({ after });

/** Returns the status with which the gateway answers a page's request for names. */
function namesStatus(page, gateway, id) {
  const request = {
    method: "POST",
    credentials: "include",
    body: JSON.stringify({ ids: [id], fields: ["display_name"] }),
  };
  return page.evaluate(
    async ([url, request]) => (await fetch(url, request)).status,
    [`${gateway}/v1/resolve`, request],
  );
}

test("the guide's application", async (t) => {
  const guide = await startGuide(t, "use/sign-in.md", { servers: /^cloakroom gateway run|^node/, accounts });
  const { place } = guide;
  symlinkSync(join(createRequire(import.meta.url).resolve("express"), "../.."), place.path("node_modules"));
  place.write("users.csv", guide.files.csv);
  for (const entry of guide.entries) await guide.enter(entry);
  const [adaID, graceID] = place.read("map.csv").match(/[\da-f-]{36}/g);
  const origin = `http://app.shop.localhost:${guide.port}`;

  await t.test("signs an imported person in under their pseudonym, and out", async (t) => {
    const page = await openPage(t, browser);
    await page.goto(`${origin}/login`);
    await logIn(page, ADA);
    await shows(page, new RegExp(`Hello, Ada Lovelace Account ${adaID}, support Members: Ada Lovelace`));
    assert.doesNotMatch(await page.content(), /Lovelace/);

    await page.route("**/cloakroom.js", (route) => route.abort()); // so only the end_session_endpoint signs out
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByRole("link", { name: "Sign in" }).waitFor();
    assert.equal(await namesStatus(page, guide.url, adaID), 401);
  });

  await t.test("tells a visitor whom no rule admits why", async (t) => {
    const page = await openPage(t, browser);
    await page.goto(`${origin}/login`);
    await logIn(page, "guest");
    await shows(page, /^This account may not sign in here\.$/);
  });

  await t.test("signs in a person who got their sub later, in Firefox", async (t) => {
    place.write("users.csv", guide.files.csv.replace(/,\n$/, `,${GRACE}\n`));
    await guide.enter(guide.entries[0]);
    const firefox = await puppeteer.launch({
      browser: "firefox",
      executablePath: findProgram("firefox-esr"),
      timeout: 120_000,
      extraPrefsFirefox: { "network.dns.disabled": true, "network.proxy.type": 0, "network.trr.mode": 5 },
    });
    t.after(() => firefox.close());
    const [page] = await firefox.pages();
    page.setDefaultTimeout(60_000);
    await page.evaluateOnNewDocument(keepShadowRoots);
    await page.goto(`${origin}/login`);
    await logIn(page, GRACE);
    await shows(page, new RegExp(`Hello, Grace Hopper Account ${graceID} Members: Ada Lovelace, Grace Hopper`));
  });
});

/** Starts nginx, which prefers the first gateway while that one lives. */
async function startProxy(place, listen, [first, second]) {
  const temp = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path temp;`).join(" ");
  place.write(
    "nginx.conf",
    `daemon off; master_process off; pid nginx.pid; error_log stderr warn; events {}
    http { access_log off; ${temp}
      upstream gateways { server ${first}; server ${second} backup; }
      server { listen ${listen}; location / { proxy_pass http://gateways; } } }`,
  );
  place.spawn(findProgram("nginx"), ["-p", place.path("."), "-c", "nginx.conf", "-e", "stderr"]);
  await until(async () => (await fetch(`http://${listen}/readyz`)).status, 200);
}

/** Starts Apache as one process, with `config` and a proxy to `backend`. */
async function startApache(place, listen, config, backend) {
  const modules = ["mpm_event", "authn_core", "authz_core", "authz_user", "auth_openidc", "proxy", "proxy_http"];
  place.write(
    "apache.conf",
    `${modules.map((name) => `LoadModule ${name}_module /usr/lib/apache2/modules/mod_${name}.so`).join("\n")}
    ServerName app.shop.localhost\nListen ${listen}\nPidFile apache.pid\nErrorLog "|/bin/cat"\nUser #65534\nGroup #65534
    ProxyPass / ${backend}/\n${config}`,
  );
  const apache = place.spawn(
    findProgram("apache2"),
    ["-X", "-d", place.path("."), "-f", "apache.conf"],
    resolving(place),
  );
  await until(async () => apache.exitCode !== null || Boolean(await fetch(`http://${listen}/callback`)));
  assert.equal(apache.exitCode, null, apache.output);
  return apache;
}

test("Apache signs in and out through two gateways, of which one dies in the middle", async (t) => {
  const [proxy, listen, second] = [await freeAddress(), await freeAddress(), await freeAddress()];
  const [url, origin] = [`http://id.shop.localhost:${portOf(proxy)}`, `http://app.shop.localhost:${portOf(listen)}`];
  const gateway = await startGateway(t, {
    url,
    applications: [
      {
        id: "app",
        origins: [origin],
        redirect_uris: [`${origin}/callback`],
        post_logout_redirect_uris: [`${origin}/bye`],
      },
    ],
  });
  const { place } = gateway;
  place.write("second.yaml", JSON.stringify({ ...gateway.config, listen: second }));
  await place.start("gateway run --config second.yaml").printed(/^ready (\S+)/m);
  await startProxy(place, proxy, [gateway.config.listen, second]);
  const app = await serve(t, {
    "/": ({ headers }) => `<!doctype html><script src="${url}/cloakroom.js"></script>Hello, ${headers.oidc_claim_name}`,
    "/bye": "Goodbye",
  });
  const { files } = readGuide("use/sign-in.md", {
    8300: portOf(proxy),
    3000: portOf(listen),
    "TEXT-OF-APP-SECRET": place.read("app.secret").trim(),
  });
  const apache = await startApache(place, listen, files["openidc.conf"], app.origin);

  const page = await openPage(t, browser);
  await page.goto(origin);
  await page.locator("#account").waitFor();
  await gateway.process.end();
  await logIn(page, "ada");
  await shows(page, /^Hello, Ada Lovelace$/).catch((error) => assert.fail(`${error}\n${apache.output}`));
  const { headers } = app.requests.at(-1);
  assert.equal(headers.oidc_claim_email, `${headers.oidc_claim_name}@people.invalid`);
  assert.doesNotMatch(JSON.stringify(app.requests), /lovelace/i);

  const cookies = await page.context().cookies(url);
  const Cookie = cookies.map(({ name, value }) => `${name}=${value}`).join("; ");
  const body = JSON.stringify({ ids: [headers.oidc_claim_sub], fields: ["display_name"] });
  const status = async () =>
    (await fetch(`http://${proxy}/v1/resolve`, { method: "POST", headers: { Cookie, Origin: origin }, body })).status;
  assert.equal(await status(), 200);
  await page.goto(`${origin}/callback?logout=${origin}/bye`);
  await shows(page, /^Goodbye$/);
  await until(status, 401);
});

test("oauth2-proxy signs in by form_post, and out without a hint, also at the provider", async (t) => {
  const listen = await freeAddress();
  const origin = `http://app.shop.localhost:${portOf(listen)}`;
  const addresses = { redirect_uris: [`${origin}/oauth2/callback`], post_logout_redirect_uris: [`${origin}/`] };
  const { url, local, place } = await startGateway(t, {
    applications: [{ id: "app", origins: [origin], ...addresses }],
    providerSettings: { end_session: true },
  });
  const head = `<!doctype html><script src="${url}/cloakroom.js"></script>`;
  const app = await serve(t, { "/": ({ headers }) => `${head}Hello, ${headers["x-forwarded-preferred-username"]}` });
  const { files } = readGuide("use/sign-in.md", { 8300: portOf(url), 3000: portOf(listen) });
  place.write("oauth2-proxy.cfg", files["oauth2-proxy.cfg"]);
  const proxy = place.spawn(
    findProgram("oauth2-proxy"),
    ["--config=oauth2-proxy.cfg", `--upstream=${app.origin}`, "--auth-request-response-mode=form_post"],
    // A static program ignores nss_wrapper, so it reaches the gateway's name by using the gateway as its proxy.
    { HTTP_PROXY: local, NO_PROXY: "127.0.0.1", OAUTH2_PROXY_COOKIE_SECRET: "x".repeat(32) },
  );
  await until(async () => proxy.exitCode !== null || (await fetch(`http://${listen}/ping`)).ok);
  assert.equal(proxy.exitCode, null, proxy.output);

  const page = await openPage(t, browser);
  await page.goto(`${origin}/oauth2/start`);
  await logIn(page, "ada");
  await shows(page, /^Hello, Ada Lovelace$/);
  assert.match(proxy.output, /POST - "\/oauth2\/callback"/);
  assert.doesNotMatch(JSON.stringify(app.requests) + proxy.output, /lovelace/i);

  const rd = `${url}/sign-out?post_logout_redirect_uri=${origin}/`;
  await page.goto(`${origin}/oauth2/sign_out?${new URLSearchParams({ rd })}`);
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("button", { name: "Leave" }).click();
  await page.waitForURL(`${origin}/`);
  assert.equal(await namesStatus(page, url, app.requests[0].headers["x-forwarded-user"]), 401);
  await page.goto(`${origin}/oauth2/start`);
  await page.locator("#account").waitFor();
});
