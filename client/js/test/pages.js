// Renders 50 pages a second for 15 seconds, while TestClientsWhileAMachineVanishes cuts a machine off.
import { readFileSync } from "node:fs";
import { env } from "node:process";
import { setTimeout } from "node:timers/promises";
import { Cloakroom } from "cloakroom-client";

const client = new Cloakroom({
  addresses: env.CLOAKROOM_ADDR,
  token: env.CLOAKROOM_TOKEN,
  ca: readFileSync(env.CLOAKROOM_CACERT),
});
const ids = [];
while (ids.length < 50) ids.push((await client.deposit({ display_name: "Ada" })).id);

async function page(number) {
  await setTimeout(20 * number);
  if (number === 100) console.log("cut now");
  const begun = performance.now();
  const names = await client.names(ids);
  return { ms: performance.now() - begun, named: [...names.values()].every((name) => name === "Ada") };
}

const pages = await Promise.all(Array.from({ length: 750 }, (_, number) => page(number)));
const times = pages.map(({ ms }) => Math.round(ms));
const unnamed = pages.filter(({ named }) => !named).length;
console.log(
  `${unnamed} without names, ${times.filter((ms) => ms >= 300).length} slow, longest ${Math.max(...times)} ms`,
);
process.exitCode = unnamed ? 1 : 0;
