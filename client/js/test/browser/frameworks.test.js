import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { createElement } from "react";
import { renderToString } from "react-dom/server";
import { until } from "./rig.js";
import { name, startShop, under } from "./shop.js";

const { cluster, node, script, add, visit } = await startShop();
const [ada, bob] = [await add("Ada"), await add("Bob")];
const write = { write: true };
const stored = async (id) =>
  (await cluster.call("POST", "resolve", { ids: [id], fields: ["display_name"] })).subjects[id]?.display_name;
const read = (module) => readFileSync(createRequire(import.meta.url).resolve(module), "utf8");
const esbuild = (input, ...args) => execFileSync("esbuild", args, { input, encoding: "utf8", maxBuffer: 1 << 24 });

/** Signs up, and checks that the application got one request, after the write and with only the pseudonym. */
async function signUp({ app, page, pass }, id) {
  const seen = [];
  app.routes["/save"] = async ({ body }) => {
    seen.push([[...new URLSearchParams(body)].sort().join(" "), await stored(id)]);
    return "Welcome";
  };
  await page.fill("[cloak-field]", "Eve");
  await page.click("button[name=go]");
  await until(() => seen.length > 0);
  await pass(1);
  assert.deepEqual(seen, [[`go,now pseudonym,${id}`, "Eve"]]);
  assert.deepEqual(page.logged, []);
}

const reactPage = `
import "cloakroom-client/browser";
import { type FormEvent, useEffect, useState } from "react";

type Props = { ids: string[]; read: string; write: { grant: string; id: string }; node: string; action: boolean };

export function Page({ ids, read, write, node, action }: Props) {
  const [order, setOrder] = useState(ids);
  useEffect(() => setOrder([...ids].reverse()), [ids]);
  const save = (data: FormData) => void fetch("/save", { method: "POST", body: new URLSearchParams(data as never) });
  function onSubmitCapture(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    save(new FormData(event.currentTarget, (event.nativeEvent as SubmitEvent).submitter));
  }
  return (
    <div cloak-grant={read} cloak-nodes={node}>
      {order.map((id) => <cloak-name key={id} pseudonym={id} className="name">?</cloak-name>)}
      <cloak-form cloak-grant={write.grant} pseudonym={write.id} prefill={false}>
        <form {...(action ? { action: save } : { onSubmitCapture })}>
          <input cloak-field="display_name" /> <button name="go" value="now">Save</button>
        </form>
      </cloak-form>
    </div>
  );
}

// @ts-expect-error The pseudonym is required.
export const wrong = () => <cloak-name />;
`;

test("the types fit React", () => {
  writeFileSync("typed.tsx", reactPage);
  const compilerOptions = {
    noEmit: true,
    strict: true,
    skipLibCheck: true,
    types: [],
    module: "nodenext",
    jsx: "react-jsx",
    lib: ["es2022", "dom"],
  };
  writeFileSync("tsconfig.react.json", JSON.stringify({ compilerOptions, files: ["typed.tsx"] }));
  assert.doesNotThrow(() => execFileSync("tsc", ["-p", "tsconfig.react.json"], { stdio: "inherit" }));
});

test("React renders on the server, and hydrates without a warning after the names arrived", async () => {
  writeFileSync("react-page.js", esbuild(reactPage, "--loader=tsx", "--jsx=automatic"));
  const { Page } = await import(`${process.cwd()}/react-page.js`);
  const bundle = esbuild(
    `import { Page } from "./react-page.js"; import { createElement } from "react"; import { hydrateRoot } from "react-dom/client";
    globalThis.hydrate = (props) => void hydrateRoot(document.querySelector("main"), createElement(Page, props));`,
    "--bundle",
    '--define:process.env.NODE_ENV="development"',
  );
  for (const action of [false, true]) {
    const shop = await visit();
    const { app, page, open, mint, shows, sent } = shop;
    const ids = [ada, bob];
    const props = { ids, read: (await mint(ids)).grant, write: await mint(undefined, write), node, action };
    app.routes["/app.js"] = bundle;
    await open(renderToString(createElement(Page, props)), '<script src="/app.js" defer></script>');
    await shows("Ada", "Bob");
    await page.evaluate((props) => hydrate(props), props);
    await shows("Bob", "Ada");
    assert.equal(sent.length, 1);
    await signUp(shop, props.write.id);
  }
});

test("Vue renders, reorders and submits", async () => {
  const shop = await visit();
  const { app, page, open, mint, shows, sent } = shop;
  const data = { ids: [ada, bob], read: await mint([ada, bob]), write: await mint(undefined, write) };
  app.routes["/vue.js"] = read("vue/dist/vue.global.js");
  await open("", `${script}<script src="/vue.js"></script>`);
  await page.evaluate((data) => {
    const app = Vue.createApp({
      data: () => data,
      methods: {
        save: ({ target, submitter }) =>
          fetch("/save", { method: "POST", body: new URLSearchParams(new FormData(target, submitter)) }),
      },
      template: `<div :cloak-grant="read.grant" @click="ids.reverse()"><cloak-name v-for="id in ids" :pseudonym="id">?</cloak-name></div>
        <cloak-form :cloak-grant="write.grant" :pseudonym="write.id"><form @submit.prevent="save">
        <input cloak-field="display_name"> <button name="go" value="now">Save</button></form></cloak-form>`,
    });
    app.config.compilerOptions.isCustomElement = (tag) => tag.startsWith("cloak-");
    app.mount("main");
  }, data);
  await shows("Ada", "Bob");
  await page.click("cloak-name");
  await shows("Bob", "Ada");
  assert.equal(sent.length, 1);
  await signUp(shop, data.write.id);
});

for (const [module, snapshots] of [
  ["htmx2", true],
  ["htmx.org", false],
]) {
  test(`${module} swaps, submits, and stores no name with its history`, async () => {
    const shop = await visit();
    const { app, page, open, mint, shows } = shop;
    const [minted, profile] = [await mint(undefined, write), await mint([ada], write)];
    const form = ({ grant, id }, more = "") =>
      `<cloak-form cloak-grant="${grant}" pseudonym="${id}" ${more}><form hx-post="/save">
      <input cloak-field="display_name"> <button name="go" value="now">Save</button></form></cloak-form>`;
    app.routes["/htmx.js"] = read(`${module}/dist/htmx.js`);
    app.routes["/next"] = under(await mint([bob]), name(bob)) + form(minted);
    const link = '<a hx-get="/next" hx-target="main" hx-push-url="true">Next</a>';
    const head = `${script}<script src="/htmx.js"></script>`;
    await open(under(await mint([ada]), name(ada) + form(profile, "prefill")) + link, head);
    await shows("Ada");
    assert.equal(await page.inputValue("[cloak-field]"), "Ada");
    await page.click("a");
    await shows("Bob");
    await until(() => page.locator(".htmx-settling, .htmx-added").count(), 0);
    await signUp(shop, minted.id);
    await page.evaluate("history.back()");
    await shows("Ada");
    await until(() => page.inputValue("[cloak-field]"), "Ada");
    const storage = await page.evaluate("JSON.stringify([{ ...localStorage }, { ...sessionStorage }, history.state])");
    assert.equal(storage.includes("cloak-name"), snapshots);
    assert.doesNotMatch(storage.replace(/ckg1_[\w-]+/g, ""), /Ada|Bob|Eve/);
  });
}
