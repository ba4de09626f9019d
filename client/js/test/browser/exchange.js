// Seals or opens values for TestClientsExchangeSealedValues, which describes the arguments.
import { readFileSync } from "node:fs";
import { argv, env } from "node:process";
import { Cloakroom } from "cloakroom-client";
import { Sealer } from "cloakroom-client/sealed";
import { bundleSealed, openPage, serve, shown, startBrowser, until } from "./rig.js";

const [where, verb, ...args] = argv.slice(2);
const options = { fields: { diagnosis: { readers: [env.READERS] } }, keys: [readFileSync(env.KEY_FILE, "utf8")] };
const cleanups = [];
const t = { after: (cleanup) => cleanups.unshift(cleanup) };
const sealed = where === "node" ? new Sealer(options) : undefined;
const client = new Cloakroom({
  addresses: env.CLOAKROOM_ADDR,
  token: env.CLOAKROOM_TOKEN,
  sealed,
  readTimeout: 60_000,
});

async function inNode() {
  if (verb === "seal") return [(await client.deposit({ diagnosis: args[0] })).id];
  return [...(await client.names(args, { field: "diagnosis" })).values()];
}

async function inChromium() {
  const page = await openPage(t, await startBrowser(t));
  const script = `${bundleSealed()}; Sealed.configureSealed(${JSON.stringify(options)})`;
  const { origin, routes } = await serve(t, { "/sealed.js": script, "/done": "done" });
  const open = (body) => {
    routes["/"] = `<script src="/sealed.js" defer></script><main cloak-nodes="${env.BROWSER_URL}">${body}</main>`;
    return page.goto(origin);
  };
  if (verb === "seal") {
    const { grant, id } = await client.mintDeposit(["diagnosis"], { origin, provisional: false });
    await open(`<cloak-form cloak-grant="${grant}" pseudonym="${id}"><form method="post" action="/done">
      <input cloak-field="diagnosis" cloak-sealed><button>Save</button></form></cloak-form>`);
    await page.fill("input", args[0]);
    await page.click("button");
    await page.waitForURL("**/done");
    return [id];
  }
  const { grant } = await client.mintRead(args, { origin, fields: ["diagnosis"] });
  const names = args.map((id) => `<cloak-name pseudonym="${id}" field="diagnosis" cloak-sealed></cloak-name>`);
  await open(`<p cloak-grant="${grant}">${names.join("")}</p>`);
  await until(async () => (await shown(page)).some(Boolean));
  return shown(page);
}

try {
  console.log((await (where === "node" ? inNode() : inChromium())).join("\n"));
} finally {
  client.close();
  for (const cleanup of cleanups) await cleanup();
}
