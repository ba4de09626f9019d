// Follows a page of docs/. Only addresses differ from the page.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { freeAddress, workplace } from "./console-rig.js";
import { CLIENT, portOf, startNode, startProvider } from "./gateway-rig.js";
import { PROGRAM, until } from "./rig.js";

/**
 * Returns the code blocks of a page, with `replacements` applied. `files` has each block under the name in its first
 * line's comment, or under its language. `entries` has the commands of the console blocks, and patterns for their output.
 */
export function readGuide(page, replacements) {
  const text = readFileSync(join(process.env.REPOSITORY, "docs", page), "utf8").replace(
    new RegExp(Object.keys(replacements).join("|"), "g"),
    (found) => replacements[found],
  );
  const [files, entries] = [{}, []];
  for (const [, language, block] of text.matchAll(/^```(\w+)\n(.*?)^```$/gms)) {
    if (language !== "console") files[block.match(/^(?:#|;|\/\/|<!--|\{\{\/\*) (\S+)/)?.[1] ?? language] = block;
    else {
      for (const [, command, output] of block.matchAll(/^\$ (.*(?:\n .*)*)\n((?:[^$].*\n)*)/gm)) {
        const pattern = output.trim().replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
        entries.push({ command, output: new RegExp(pattern.replaceAll("…", ".*")) });
      }
    }
  }
  return { files, entries };
}

/** Returns variables with which a program resolves the gateway's name, as the guides' line in /etc/hosts does. */
export function resolving(place) {
  place.write("hosts", "127.0.0.1 id.shop.localhost\n", 0o644);
  return {
    LD_PRELOAD: "libnss_wrapper.so",
    NSS_WRAPPER_HOSTS: place.path("hosts"),
    GODEBUG: "netdns=cgo",
    no_proxy: "*",
  };
}

/** Returns replacements for the ports of the relay, and of Mailpit's SMTP and pages. */
export async function mailPorts() {
  return { 2525: portOf(await freeAddress()), 1025: portOf(await freeAddress()), 8025: portOf(await freeAddress()) };
}

/**
 * Returns a function that runs one entry. It waits for its end, or for the output of a command that matches `servers`.
 * Exported variables and functions stay for later entries.
 */
export function terminal(place, env, servers) {
  let state = "";
  return async ({ command, output = /(?:)/ }) => {
    if (/^export |^\w+\(\) /.test(command)) state += `${command}\n`;
    const stays = servers.test(command);
    const variables = { MP_DATABASE: place.path("mailpit.db"), ...env }; // a killed Mailpit would leave its own behind
    // Bash reads the user's .bashrc if its input is a socket.
    const child = place.spawn("bash", ["--norc", "-c", `${state}${stays ? "exec " : ""}${command}`], variables);
    if (stays) await child.printed(output);
    else assert.deepEqual(await child.ended, [0, null], `${command}\n${child.output}`);
    assert.match(child.output, output);
    return child;
  };
}

/**
 * Starts a node and a provider, and saves the page's files. `enter` is a `terminal` in their folder. The page's
 * application listens on `port`, and `ports` has replacements for further ones.
 */
export async function startGuide(t, page, { servers, accounts, ports }) {
  const place = workplace(t);
  const [gatewayPort, port] = [portOf(await freeAddress()), portOf(await freeAddress())];
  const url = `http://id.shop.localhost:${gatewayPort}`;
  const [provider, node] = await Promise.all([startProvider(t, url, accounts), startNode(place, "backups")]);
  const { files, entries } = readGuide(page, {
    "127.0.0.1:8200": node.api,
    "https://login.example.org": provider.issuer,
    8300: gatewayPort,
    3000: port,
    ...ports,
  });
  for (const [name, text] of Object.entries({ ...files, "staff.secret": `${CLIENT.secret}\n` })) {
    mkdirSync(dirname(place.path(name)), { recursive: true });
    place.write(name, text);
  }
  const env = {
    ...resolving(place),
    PATH: `${dirname(PROGRAM)}:${process.env.PATH}`,
    CLOAKROOM_ADDR: node.api,
    CLOAKROOM_OPERATOR_ADDR: node.operator,
  };
  const enter = terminal(place, env, servers);
  return { url, local: `http://127.0.0.1:${gatewayPort}`, port, place, provider, node, files, entries, env, enter };
}

/** Returns the text that an element shows, with the values in closed shadow roots. `skip` selects what to leave out. */
export function onScreen(page, selector = "body", skip = "script") {
  return page.evaluate(
    ([selector, skip]) => {
      function read(node) {
        if (!(node instanceof Element)) return node instanceof Text ? node.data : "";
        if (node.matches(skip) || getComputedStyle(node).display === "none") return "";
        if (node.matches("cloak-marker, cloak-name")) return globalThis.shownBy(node);
        const text = [...node.childNodes].map(read).join("");
        return node.matches("cloak-text") ? text : ` ${text} `;
      }
      return [...document.querySelectorAll(selector)].map(read).join(" ").replace(/\s+/g, " ").trim();
    },
    [selector, skip],
  );
}

/** Waits until the text of an element matches. */
export async function shows(page, pattern, selector) {
  await until(async () => {
    assert.match(await onScreen(page, selector), pattern);
    return true;
  });
}

/** Types a name into an input that has a picker, chooses the only hit, and returns the input's value. */
export async function pick(page, selector, name, picture) {
  await page.locator(selector).click({ force: true }); // after autofocus, the picker covers it
  await page.keyboard.type(name);
  await page.waitForFunction(() => /found: 1/.test(globalThis.shownBy(document.activeElement)));
  await page.keyboard.press("ArrowDown");
  if (picture) await page.screenshot({ path: picture });
  await page.keyboard.press("Enter");
  return page.locator(selector).inputValue();
}
