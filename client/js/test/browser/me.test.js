// The gateway's page /me on a bad day.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { logIn, startGateway } from "./gateway-rig.js";
import { openPage, startBrowser, until } from "./rig.js";

const origin = "http://www.shop.localhost";
const [browser, gateway] = await Promise.all([
  startBrowser({ after }),
  startGateway(
    { after },
    {
      self_erasure: true,
      applications: [{ id: "shop", origins: [origin], redirect_uris: [`${origin}/back`] }],
      readers: [{ who: "self", fields: ["display_name", "phone"], edit: ["phone"] }],
    },
  ),
]);

/** Signs in as the page asks for before an erasure, which makes the provider ask for the account. */
async function signIn(page, sub) {
  await page.goto(`${gateway.url}/sign-in?application=shop&fresh=1`);
  await logIn(page, sub);
  await page.getByRole("button", { name: "Erase my data" }).waitFor();
}

const press = (page, name) => page.getByRole("button", { name }).click();
const says = (page, text) => page.getByText(text).waitFor();

test("the forms of an old tab leave the next person alone, and a double click erases once", async (t) => {
  const page = await openPage(t, browser);
  await signIn(page, "grace");
  const [editing, erasing] = [await page.context().newPage(), await page.context().newPage()];
  await editing.goto(`${gateway.url}/me`);
  await erasing.goto(`${gateway.url}/me`);
  await page.context().clearCookies();
  await signIn(page, "zoe");

  await editing.getByLabel("phone").fill("+49 30 12345678");
  await press(editing, "Save");
  await says(editing, "Nothing was saved, because somebody else has signed in");
  await erasing.getByRole("checkbox").check();
  await press(erasing, "Erase my data");
  await says(erasing, "Nothing was erased");
  await page.reload();
  await says(page, "Zoë Müllerbach");
  assert.equal(await page.getByLabel("phone").inputValue(), "");

  await page.getByRole("checkbox").check();
  await page.getByRole("button", { name: "Erase my data" }).dblclick();
  await says(page, "Your data is erased");
});

test("while the node is down, the form keeps what was typed, and people can sign out", async (t) => {
  const [page, leaving] = [await openPage(t, browser), await openPage(t, browser)];
  await signIn(page, "ada");
  await signIn(leaving, "grace");
  await page.getByLabel("phone").fill("+1 (415) 555-2671");
  await gateway.node.stop();

  await Promise.all([press(page, "Save"), leaving.reload()]);
  await says(page, "Nothing was saved");
  assert.equal(await page.getByLabel("phone").inputValue(), "+1 (415) 555-2671");
  await says(leaving, "Your data cannot be read now");
  await press(leaving, "Sign out");
  await says(leaving, "You are signed out");

  await gateway.node.start();
  await until(async () => {
    await Promise.all([page.waitForNavigation(), press(page, "Save")]);
    return page.getByText("Your changes are saved").isVisible();
  });
  assert.equal(await page.getByLabel("phone").inputValue(), "+14155552671");
});
