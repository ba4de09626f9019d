// Services that send the JWTs of a real OpenID provider, which they get with client credentials.
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readdirSync, renameSync } from "node:fs";
import { createServer, request } from "node:https";
import { resolve } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { Cloakroom } from "cloakroom-client";
import Provider from "oidc-provider";
import { freeAddress, workplace } from "./console-rig.js";
import { startNode } from "./gateway-rig.js";
import { until } from "./rig.js";

const newKey = (kid) => ({
  ...generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ format: "jwk" }),
  kid,
});

async function startPlatform(t, place) {
  const subject = "-subj /CN=provider -addext subjectAltName=IP:127.0.0.1";
  await place.spawn("openssl", `req -x509 -newkey ed25519 -nodes ${subject} -keyout key -out cert`.split(" ")).ended;
  let serve;
  const server = createServer({ key: place.read("key"), cert: place.read("cert") }, (...call) => serve(...call));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const platform = {
    iss: `https://127.0.0.1:${server.address().port}`,
    stop: () => server.close().closeAllConnections(),
    /** Publishes the keys, and signs with the first. */
    use(...keys) {
      const getResourceServerInfo = (_, audience) => ({
        audience,
        scope: "",
        accessTokenFormat: "jwt",
        jwt: { sign: { alg: "ES256", kid: keys[0].kid } },
      });
      serve = new Provider(platform.iss, {
        clients: [{ client_id: "web", client_secret: "secret", grant_types: ["client_credentials"] }],
        clientDefaults: { response_types: [], id_token_signed_response_alg: "ES256" },
        jwks: { keys },
        cookies: { keys: ["unused"] },
        ttl: { ClientCredentials: (context) => Number(context.query.seconds) },
        features: {
          devInteractions: { enabled: false },
          clientCredentials: { enabled: true },
          resourceIndicators: { getResourceServerInfo },
        },
      }).callback();
    },
    async issue(resource, seconds) {
      const headers = { "Content-Type": "application/x-www-form-urlencoded" };
      const options = { method: "POST", ca: place.read("cert"), auth: "web:secret", headers, agent: false };
      const call = request(`${platform.iss}/token?seconds=${seconds}`, options);
      call.end(new URLSearchParams({ grant_type: "client_credentials", resource }).toString());
      return (await json((await once(call, "response"))[0])).access_token;
    },
  };
  t.after(platform.stop);
  return platform;
}

const PYTHON = `
import sys, cloakroom
client = cloakroom.Cloakroom(sys.argv[1], token_file="jwt", cache=sys.argv[2] == "true")
for line in sys.stdin:
    print(*client.names([line.strip()]).values(), flush=True)
`;

test("clients, the backup job and Prometheus outlast a JWT, a key and the provider", async (t) => {
  const place = workplace(t);
  const [platform, node] = await Promise.all([startPlatform(t, place), startNode(place)]);
  const [oldKey, unannouncedKey] = [newKey("old"), newKey("new")];
  platform.use(oldKey);
  const manage = (line) => place.run(`${line} --addr ${node.operator} --token-file cloakroom-data/access.token`);
  const { audience } = JSON.parse(
    await manage(`platforms set idp --iss ${platform.iss} --keys ${platform.iss}/jwks --keys-cacert cert --json`),
  );
  const actions = ["deposit", "resolve", "events", "backup", "metrics"].map((name) => `--action ${name}`).join(" ");
  await manage(`principals create web ${actions} --all-fields --workload idp/web`);
  const renew = async (seconds) => {
    place.write("next", await platform.issue(audience, seconds));
    renameSync(place.path("next"), place.path("jwt"));
    return place.read("jwt");
  };
  const addresses = `http://${node.api}`;
  const statusOf = async (jwt) =>
    (await fetch(`${addresses}/metrics`, { method: "HEAD", headers: { Authorization: `Bearer ${jwt}` } })).status;
  assert.equal(await statusOf(await platform.issue("https://other.example", 600)), 401);

  let first = await renew(15);
  const clients = [false, true].map((cache) => new Cloakroom({ addresses, tokenFile: place.path("jwt"), cache }));
  t.after(() => clients.map((client) => client.close()));
  const pythons = [false, true].map((cache) =>
    place.spawn("python3", ["-c", PYTHON, addresses, `${cache}`], { PYTHONPATH: resolve("site") }),
  );
  const { id } = await clients[0].deposit({ display_name: "Ada" });
  async function renderPages() {
    for (const python of pythons) {
      python.output = "";
      python.stdin.write(`${id}\n`);
    }
    for (const client of clients) assert.equal((await client.names([id])).get(id), "Ada");
    for (const python of pythons) assert.equal(await python.printed(/^(.*)\n/), "Ada");
  }
  mkdirSync(place.path("backups"));
  const saver = place.start(`backup save backups --every 1h --addr ${node.operator} --token-file jwt`);
  const backups = () => readdirSync(place.path("backups")).filter((name) => name.endsWith(".tar"));
  let started = false; // until then the JWT is renewed, so that a slow start does not outlast it
  const starting = Promise.all([renderPages(), until(() => backups().length > 0)]).finally(() => {
    started = true;
  });
  const renewing = until(async () => {
    first = await renew(15);
    return started;
  });
  await Promise.all([starting, renewing]);

  platform.use(unannouncedKey, oldKey);
  await renew(600);
  const web = await freeAddress();
  const job = { job_name: "c", authorization: { credentials_file: "jwt" }, static_configs: [{ targets: [node.api] }] };
  place.write("prometheus.yml", JSON.stringify({ global: { scrape_interval: "1s" }, scrape_configs: [job] }));
  place.spawn("prometheus", ["--config.file=prometheus.yml", "--storage.tsdb.path=db", `--web.listen-address=${web}`]);
  for (const end = Date.now() + 60_000; (await statusOf(first)) === 200 && Date.now() < end;) await renderPages();
  assert.equal(await statusOf(first), 401);
  platform.stop();

  await renderPages();
  const before = backups();
  await clients[1].deposit({ display_name: "Grace" });
  saver.kill(); // it saves once more
  assert.equal((await saver.ended)[0], 0, saver.output);
  assert.notDeepEqual(backups(), before);
  const targets = async () => (await (await fetch(`http://${web}/api/v1/targets`)).json()).data.activeTargets;
  await until(async () => (await targets())[0].health, "up");
});
