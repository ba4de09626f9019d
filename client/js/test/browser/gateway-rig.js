// A real provider (npm's oidc-provider), a node of `up`, and `cloakroom gateway` between them and an application.
// Each function takes the test's context, or { after } from node:test, and stops what it started.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";
import { freeAddress, workplace } from "./console-rig.js";

/** The gateway's client at the provider. */
export const CLIENT = { id: "shop", secret: "the-secret-that-the-provider-gave" };

export const portOf = (address) => address.split(":").at(-1);

const sampleAccounts = () => ({
  ada: { name: "Ada Lovelace", email: "lovelace@staff.example", groups: ["employees", "support"] },
  grace: { name: "Grace Hopper", email: "hopper@staff.example", groups: ["employees"] },
  zoe: { name: "Zoë Müllerbach", email: "muellerbach@staff.example", groups: ["employees"] },
  visitor: { name: "Vera Outsider", email: "outsider@elsewhere.example", groups: [] },
});

function logoutSource(context, form) {
  context.body = `<!doctype html>${form}<button form="op.logoutForm" name="logout" value="yes">Leave</button>`;
}

/**
 * Starts the provider for the gateway at `gatewayURL`. `accounts` maps each `sub` to its claims, and a test may
 * change it at any time. The login page asks only for the `sub`. Only userinfo has the claims, as the standard says.
 */
export async function startProvider(t, gatewayURL, accounts = sampleAccounts()) {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const issuer = `http://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: CLIENT.id,
        client_secret: CLIENT.secret,
        redirect_uris: [`${gatewayURL}/callback`],
        post_logout_redirect_uris: [`${gatewayURL}/signed-out`],
      },
    ],
    claims: { profile: ["name", "groups"], email: ["email", "email_verified"] },
    findAccount: (_, sub) =>
      accounts[sub] && { accountId: sub, claims: () => ({ sub, email_verified: true, ...accounts[sub] }) },
    async loadExistingGrant({ oidc }) {
      const grant = new provider.Grant({ clientId: oidc.client.clientId, accountId: oidc.session.accountId });
      grant.addOIDCScope("openid profile email"); // so nobody is asked for consent
      await grant.save();
      return grant;
    },
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    cookies: { keys: ["the-key-of-the-provider's-cookies"] },
    ttl: { AccessToken: 3600, Grant: 3600, IdToken: 3600, Interaction: 3600, Session: 3600 },
    // The library's own pages would load fonts from the internet.
    features: { devInteractions: { enabled: false }, rpInitiatedLogout: { logoutSource } },
    renderError: (context, out) => Object.assign(context, { body: out }),
  });
  const protocol = provider.callback();
  server.on("request", async (request, response) => {
    if (!request.url.startsWith("/interaction/")) return protocol(request, response);
    if (request.method === "GET") {
      response.setHeader("Content-Type", "text/html");
      return response.end('<!doctype html><form method="post"><input id="account" name="sub"><button>Go</button>');
    }
    const accountId = new URLSearchParams(await text(request)).get("sub");
    await provider.interactionFinished(request, response, { login: { accountId } });
  });
  return { issuer, accounts };
}

/** Runs `up` in the folder `cloakroom-data` of a workplace. Returns the node's addresses, and how to stop and start it. */
export async function startNode(place, backups = "none") {
  const api = await freeAddress(3);
  const flags = `--share-file cloakroom-share --backup-to ${backups} --listen ${api} --memory-lock off`;
  let running;
  const start = () => {
    running = place.start(`up cloakroom-data ${flags}`);
    return running.printed(/^ready (\S+)/m);
  };
  await start();
  return { api, operator: `127.0.0.1:${Number(portOf(api)) + 1}`, start, stop: () => running.end() };
}

/**
 * Starts a provider, a node and a gateway at `url`, which is http://id.shop.localhost:PORT. Node.js cannot resolve
 * that name, and calls `local` instead. `settings` replace keys of gateway.yaml. An application gets the provider
 * and a file `ID.secret`, so `{ id, origins, redirect_uris }` is enough.
 */
export async function startGateway(t, { applications, accounts, providerSettings, ...settings }) {
  const place = workplace(t);
  const listen = await freeAddress();
  const url = settings.url ?? `http://id.shop.localhost:${portOf(listen)}`;
  const [provider, node] = await Promise.all([startProvider(t, url, accounts), startNode(place)]);
  const config = {
    listen,
    url,
    data: "gateway-data",
    cloakroom: { addresses: [`http://${node.api}`] },
    providers: [
      {
        name: "staff",
        issuer: provider.issuer,
        client_id: CLIENT.id,
        client_secret_file: "staff.secret",
        admit: { claim: "groups", values: ["employees"] },
        ...providerSettings,
      },
    ],
    applications: applications.map((given) => ({ provider: "staff", secret_file: `${given.id}.secret`, ...given })),
    readers: [
      { who: "self", fields: ["display_name", "email"] },
      { who: "signed-in", fields: ["display_name"], budget: "500/24h" },
    ],
    ...settings,
  };
  place.write("staff.secret", CLIENT.secret);
  place.write("gateway.yaml", JSON.stringify(config, null, 2));
  await place.run(
    `gateway init --config gateway.yaml --addr ${node.operator} --token-file cloakroom-data/access.token`,
  );
  const process = place.start("gateway run --config gateway.yaml");
  await process.printed(/^ready (\S+)/m);
  /** Runs a command against the node's API with one of the tokens of `up`, such as `app`. */
  const as = (token, line) => place.run(`${line} --addr ${node.api} --token-file cloakroom-data/${token}.token`);
  return { url, local: `http://${listen}`, config, place, process, provider, node, as };
}

/** Fills in the provider's login page, to which `page` is on its way. It works with Playwright and Puppeteer. */
export async function logIn(page, sub) {
  await page.locator("#account").fill(sub);
  await Promise.all([page.waitForNavigation(), page.locator("#account + button").click()]);
}

/** Gives a browser that is new to the provider the gateway's cookie, and ends on the application's page `returnTo`. */
export async function signIn(page, gateway, sub, returnTo) {
  await page.goto(`${gateway.url}/sign-in?${new URLSearchParams({ return_to: returnTo })}`);
  await logIn(page, sub);
}
