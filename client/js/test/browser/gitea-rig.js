// An unmodified Gitea behind the gateway, set up as docs/start/gitea.md says.
import { execFileSync } from "node:child_process";
import { appendFileSync, chmodSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { logIn } from "./gateway-rig.js";
import { mailPorts, startGuide } from "./guide.js";
import { mailbox } from "./mail-rig.js";
import { findProgram, openPage } from "./rig.js";

/** Gitea calls nobody outside, and writes all the logs that it has. */
const TEST_SETTINGS = `
[cron.update_checker]
ENABLED = false
[log]
MODE = console, file
LEVEL = Debug
logger.access.MODE = file
`;

/** Gitea refuses root, so root's `gitea` runs it as nobody. It also needs a user name, and CI's user has none. */
function prepareUser({ place, env }) {
  const asRoot = process.getuid() === 0;
  mkdirSync(place.path("bin"));
  const change = asRoot ? "setpriv --reuid 65534 --regid 65534 --clear-groups --pdeathsig keep" : "";
  const script = `#!/bin/sh\nUSER=git HOME=$GITEA_WORK_DIR exec ${change} '${findProgram("gitea")}' "$@"\n`;
  place.write("bin/gitea", script, 0o700);
  env.PATH = `${place.path("bin")}:${env.PATH}`;
  if (!asRoot) return;
  chmodSync(place.path("."), 0o711);
  execFileSync("chown", ["-R", "65534:65534", place.path("gitea")]);
}

/** Follows the guide. The result is that of `startGuide`, with Gitea's `origin`, its `process`, and ways to look into it. */
export async function startGitea(t) {
  const ports = await mailPorts();
  const guide = await startGuide(t, "start/gitea.md", { servers: /^mailpit|^cloakroom gateway run|^gitea web/, ports });
  const folder = guide.place.path("gitea");
  appendFileSync(join(folder, "custom/conf/app.ini"), TEST_SETTINGS);
  prepareUser(guide);
  const started = [];
  for (const entry of guide.entries) started.push(await guide.enter(entry));
  const origin = `http://git.shop.localhost:${guide.port}`;

  /** Returns the rows of a query as arrays. */
  function query(sql) {
    const script = `import json, sqlite3, sys
print(json.dumps(sqlite3.connect(f"file:{sys.argv[1]}?mode=ro", uri=True).execute(sys.argv[2]).fetchall()))`;
    return JSON.parse(execFileSync("python3", ["-c", script, join(folder, "data/gitea.db"), sql]));
  }

  /** Returns all that Gitea has written, by name: each file, each repository's unpacked objects, and the output. */
  function everything() {
    const all = {
      output: started.map(({ output }, i) => (/^gitea/.test(guide.entries[i].command) ? output : "")).join(""),
    };
    for (const entry of readdirSync(folder, { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      const name = path.slice(folder.length + 1);
      if (entry.isFile()) all[name] = readFileSync(path, "latin1");
      else if (name.endsWith(".git")) {
        const args = [`--git-dir=${path}`, "cat-file", "--batch-all-objects", "--batch"];
        all[name] = execFileSync("git", args, { encoding: "latin1" });
      }
    }
    return all;
  }

  /** Signs in on Gitea's login page. `sub` is for a browser that the provider does not know yet. */
  async function signIn(page, sub) {
    await page.goto(`${origin}/user/login`);
    await page.getByRole("link", { name: "Sign in with cloakroom" }).click();
    if (sub) await logIn(page, sub);
    await page.waitForURL(`${origin}/`);
    page.marker = await page.locator("script[data-user]").getAttribute("data-user");
    return page;
  }

  /** Returns the page of a new browser in which `sub` has signed in. `page.marker` is the person's marker. */
  const visit = async (browser, sub, options) => signIn(await openPage(t, browser, options), sub);
  return { ...guide, origin, process: started.at(-1), mails: mailbox(ports[8025]), query, everything, signIn, visit };
}
