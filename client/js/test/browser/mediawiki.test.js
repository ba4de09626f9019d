// docs/use/tried.md, with Debian's MediaWiki behind Apache over https. MEDIAWIKI is the unpacked package's folder.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync } from "node:fs";
import { after, before, test } from "node:test";
import { freeAddress, workplace } from "./console-rig.js";
import { logIn, portOf, startGateway } from "./gateway-rig.js";
import { mailPorts, onScreen, pick, readGuide, resolving, shows } from "./guide.js";
import { mailbox } from "./mail-rig.js";
import { findProgram, openPage, startBrowser, until } from "./rig.js";

const { MEDIAWIKI, PICTURES } = process.env;
const place = workplace({ after });
const [listen, web, php, ports] = [await freeAddress(), await freeAddress(), await freeAddress(), await mailPorts()];
const [url, origin] = [`https://id.shop.localhost:${portOf(listen)}`, `https://wiki.shop.localhost:${portOf(web)}`];
const tls = { cert: place.path("cert.pem"), key: place.path("key.pem") };
const words = (text) => text.split(/\s+/);
const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shop -out ${tls.cert}
  -keyout ${tls.key} -addext subjectAltName=DNS:id.shop.localhost,DNS:wiki.shop.localhost`;
execFileSync("openssl", words(request), { stdio: "pipe" });
execFileSync("chmod", ["a+rX", place.path("."), tls.cert]); // root's Apache runs as nobody

mkdirSync(place.path("wiki"));
const env = { MW_CONFIG_FILE: place.path("LocalSettings.php"), TMPDIR: place.path("."), PHP_FCGI_MAX_REQUESTS: "0" };
const install = `${MEDIAWIKI}/maintenance/install.php --dbtype=sqlite --dbpath=${place.path("wiki")} --skins=Vector
  --confpath=${place.path(".")} --server=${origin} --scriptpath= --pass=nobody-signs-in-with-it Wiki Admin`;
const installer = place.spawn(findProgram("php"), words(install), env);
const mailpit = `--smtp 127.0.0.1:${ports[1025]} --listen 127.0.0.1:${ports[8025]} --disable-version-check -d mail.db`;
place.spawn(findProgram("mailpit"), words(mailpit));
const [browser, gateway] = await Promise.all([
  startBrowser({ after }),
  startGateway(
    { after },
    {
      url,
      listen,
      tls,
      applications: [{ id: "wiki", origins: [origin], redirect_uris: [`${origin}/callback`] }],
      readers: [{ who: "signed-in", fields: ["display_name"], search: true }],
      mail: {
        listen: `127.0.0.1:${ports[2525]}`,
        upstream: { address: `127.0.0.1:${ports[1025]}`, tls: "off" },
        senders: [{ application: "wiki", from: "wiki@shop.example", bounces: "b@shop.example", other_people: true }],
      },
    },
  ),
]);
assert.deepEqual(await installer.ended, [0, null], installer.output);

const { files } = readGuide("use/tried.md", {
  "https://id.shop.example": url,
  "https://wiki.shop.example": origin,
  THE_SECRET: gateway.place.read("wiki.secret").trim(),
  ...ports,
});
place.write(
  "LocalSettings.php",
  `${place.read("LocalSettings.php")}${files["LocalSettings.php"]}
  $wgDebugLogFile = '${place.path("wiki/debug.log")}'; $wgCacheDirectory = '${place.path("cache")}';
  $wgDebugLogGroups = []; $wgDBerrorLog = $wgPingback = false; $wgJobRunRate = 10; $wgShowExceptionDetails = true;`,
);
const modules = words("mpm_event authn_core authz_core authz_user auth_openidc proxy proxy_fcgi ssl");
place.write(
  "apache.conf",
  `${modules.map((name) => `LoadModule ${name}_module /usr/lib/apache2/modules/mod_${name}.so`).join("\n")}
  ServerName ${origin}\nListen ${web}\nPidFile apache.pid\nUser #65534\nGroup #65534\nDocumentRoot ${MEDIAWIKI}
  ErrorLog wiki/error.log\nCustomLog wiki/access.log "%u %r %>s"
  SSLEngine on\nSSLCertificateFile ${tls.cert}\nSSLCertificateKeyFile ${tls.key}\nOIDCCABundlePath ${tls.cert}
  ProxyFCGIBackendType GENERIC\n<Files *.php>\nSetHandler proxy:fcgi://${php}\n</Files>\n${files["openidc.conf"]}`,
);
place.spawn(findProgram("php-cgi"), ["-b", php], env);
const apache = place.spawn(
  findProgram("apache2"),
  ["-X", "-d", place.path("."), "-f", "apache.conf"],
  resolving(place),
);

const go = (page, title) => page.goto(`${origin}/index.php?title=${title}`);
const submit = (page, selector) => Promise.all([page.waitForEvent("load"), page.locator(selector).click()]);

async function visit(sub) {
  const page = await openPage({ after() {} }, browser, { ignoreHTTPSErrors: true }); // it ends with the browser
  // The wiki takes seconds to minify its own scripts, so only the picker's test loads them.
  await page.route(/modules=startup/, (route) => route.abort());
  await until(async () => apache.exitCode !== null || Boolean(await go(page, "Special:BlankPage")));
  assert.equal(apache.exitCode, null, apache.output);
  await logIn(page, sub);
  assert.doesNotMatch(page.url(), /[?&]error=/, gateway.process.output);
  await shows(page, new RegExp(gateway.provider.accounts[sub].name));
  return Object.assign(page, { marker: await page.locator("script[data-user]").getAttribute("data-user") });
}
let ada, grace;
before(async () => {
  [ada, grace] = [await visit("ada"), await visit("grace")];
});
const rawMarkers = (text) => text.replace(/https:\S+/g, "").match(/\S*\bck[a-z2-7]{12}\S*/gi) ?? [];

test("the wiki capitalises markers, and its pages and tooltips show none", async () => {
  assert.match(ada.marker, /^Ck/);
  const talk = `User_talk:${grace.marker}`;
  await go(ada, `${talk}&action=edit`);
  await ada.locator("#wpTextbox1").fill("Was it a moth? ~~~~");
  await submit(ada, "#wpSave");
  const titles = `${talk} ${talk}&action=history ${talk}&diff=cur ${talk}&action=info User:${ada.marker} Special:Log/newusers
    Special:RecentChanges&enhanced=0 Special:ListUsers Special:Contributions/${ada.marker} Special:Preferences`;
  const found = [];
  for (const title of words(titles)) {
    await go(ada, title);
    await shows(ada, /Lovelace/, "#content");
    const tooltips = await ada.$$eval("[title]", (all) => all.map(({ title }) => title).join(" "));
    const text = `${await ada.title()} ${tooltips} ${await onScreen(ada, "body", "script, textarea")}`;
    // The preferences show the alias, which is the address that the wiki has.
    found.push(...rawMarkers(text.replace(/\w+@people\.invalid/, "")).map((raw) => `${title}: ${raw}`));
  }
  assert.deepEqual(found, []);
});

test("a colleague is picked by name, and her mail shows no marker", async () => {
  await ada.unrouteAll();
  await go(ada, "Special:EmailUser");
  await ada.waitForLoadState("networkidle"); // the wiki's own completion is at work
  await pick(ada, "#emailusertarget input", "hopper", PICTURES && `${PICTURES}/picker-mediawiki.png`);
  await ada.keyboard.press("Enter");
  await ada.locator("textarea[name=wpText]").fill("Lunch?");
  await submit(ada, "#content button[type=submit]");
  const mails = mailbox(ports[8025]);
  for (const pattern of [/Lunch/, /has been created/]) {
    const { From, To, Subject, Text } = await mails.find("hopper@staff.example", pattern);
    assert.match(Subject, /Ada Lovelace/);
    assert.match(Text, /Grace Hopper/);
    assert.deepEqual(rawMarkers([From.Name, To[0].Name, Subject, Text].join(" ")), []);
  }
});

/** Returns the wiki's files by name, or nothing if SQLite has removed one of its own meanwhile. */
function readWiki() {
  const files = readdirSync(place.path("wiki"), { withFileTypes: true }).filter((entry) => entry.isFile());
  try {
    return new Map(files.map(({ name }) => [name, place.read(`wiki/${name}`)]));
  } catch (error) {
    if (error.code !== "ENOENT") throw error;
  }
}

test("the wiki's database and logs hold no name, typed or not", async () => {
  let files;
  await until(() => {
    files = readWiki();
    return files !== undefined;
  });
  for (const name of ["access.log", "debug.log"]) assert.ok(files.get(name).includes(grace.marker), name);
  for (const [name, text] of files) {
    assert.equal(text.match(/lovelace|hopper|=hop\b|staff\.example/i)?.[0], undefined, name);
  }
});
