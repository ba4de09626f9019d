// Visits the quick start of docs/use/browser.md, which internal/test/hosts has started from the page's blocks.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openPage, shown, startBrowser, until } from "../browser/rig.js";

test("the page shows a name that its HTML does not have", async (t) => {
  const page = await openPage(t, await startBrowser(t));
  const response = await page.goto(`http://${process.env.SHOP_ADDR}`);
  await until(() => shown(page), ["Ada Lovelace"]);
  assert.doesNotMatch(await response.text(), /Ada /);
});
