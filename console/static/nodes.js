// The view "Nodes": adding, admitting, draining and removing them.

/** @import { Content, Holder, Inputs, Node, View } from "./types.js" */
import { call } from "./api.js";
import { isUp } from "./cluster.js";
import { confirm, typeToConfirm } from "./dialog.js";
import { html } from "./markup.js";
import { badge, button, card, download, longName, prose, table, whoseJob } from "./parts.js";
import { holder, isOld, redraw, state } from "./state.js";

/**
 * The node that the user is adding, and the join token until it is used.
 * @type {{ name: string, config: string, token: string, arrived?: boolean } | undefined}
 */
let joining;

/** The most replicas that each draining node was seen with. */
const drainedFrom = /** @type {Map<string, number>} */ (new Map());

/** @type {View} */
export const nodes = {
  title: "Nodes",
  render() {
    const operator = operatorOf();
    const unwiped = state.known?.status?.unwiped ?? [];
    const list = (state.known?.nodes ?? [])
      .filter((n) => n.state !== "removed" || unwiped.includes(n.name))
      .toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
    const rows = list.map((n) => [
      longName(n.name),
      stateOf(n),
      html`<code>${n.address}</code>${n.zone && html` <small>${n.zone}</small>`}`,
      n.version,
      String(n.replicas),
      String(n.leads),
      readShare(n, list),
      html`<div class="actions">${actionsOf(n, unwiped.includes(n.name))}</div>`,
    ]);
    return html`<header class="title"><h1 tabindex="-1">Nodes</h1>${operator ? button("Add a node", () => add(operator), { style: "primary" }) : ""}</header>
      ${joining ? joinSteps(joining) : ""}
      ${list.length > 0 ? html`<div class=${isOld() ? "old" : ""}>${card("Members", table("Nodes", ["Node", "State", "Cluster port", "Version", ">Replicas", ">Leads", ">Reads, last minute", ">Actions"], rows))}</div>` : ""}
      ${holder("operate") ? "" : whoseJob("Adding, draining and removing nodes", "operate")}
      ${isDevelopment() ? html`<p class="job">${prose("The development cluster has fixed nodes. `cloakroom dev kill 2` ends one, and `make cluster` starts real ones.")}</p>` : ""}
      ${list.some((n) => n.waits) && !admitter() ? whoseJob("Admitting a node", "custody") : ""}`;
  },
};

/**
 * Returns "" if there were no reads, or if a node that answers does not count them.
 * @param {Node} node
 * @param {Node[]} all
 */
function readShare({ recent_reads: reads }, all) {
  const total = all.reduce((sum, n) => sum + (n.recent_reads ?? 0), 0);
  const incomplete = all.some((n) => n.version && n.recent_reads === undefined);
  if (reads === undefined || total === 0 || incomplete) return "";
  return `${Math.round((100 * reads) / total)}%`;
}

const isSinglePerson = () => state.snapshot.value?.asked.some((a) => a.single_person);
const isDevelopment = () => state.snapshot.value?.development;
const operatorOf = () => (isDevelopment() ? undefined : holder("operate"));

/** In a cluster of a single person there are no custodians, and the operator admits. */
const admitter = () => holder("custody") ?? (isSinglePerson() ? holder("operate") : undefined);

/** @param {Node} node */
function answers(node) {
  const status = state.known?.status;
  const reported = status?.nodes.find((n) => n.name === node.name);
  return status && reported ? isUp(status, reported) : node.alive;
}

/**
 * @param {Node} node
 * @returns {Content}
 */
function stateOf(node) {
  const { drain, name } = node;
  if (!drain) drainedFrom.delete(name);
  if (node.state === "removed") return badge("removed");
  if (node.waits) return badge("waits for a custodian", "warn");
  if (node.state === "pending") return badge("joining", "warn");
  if (!answers(node)) return badge("down", "bad");
  if (!drain) return badge("up", "good");
  if (drain.done && !drain.nowhere) return badge(drain.leaders_only ? "leads nothing" : "drained", "warn");
  const total = Math.max(drainedFrom.get(name) ?? 1, drain.left);
  drainedFrom.set(name, total);
  return html`${badge("draining", "warn")} <progress max=${total} value=${total - drain.left} aria-label="Drain of ${name}"></progress>
    <small>${drain.detail}</small>`;
}

/**
 * @param {Node} node
 * @param {boolean} unwiped
 * @returns {Content[]}
 */
function actionsOf(node, unwiped) {
  const [operator, custodian, { name, drain }] = [operatorOf(), admitter(), node];
  /** @type {Content[]} */
  const list = [];
  const offer = (/** @type {string} */ text, /** @type {() => void} */ click, style = "") =>
    list.push(button(text, click, { of: name, style }));
  if (node.waits && custodian) offer("Admit", () => admit(custodian, node), "primary");
  if (!operator) return list;
  if (unwiped) offer("Old disk is wiped", () => noteWiped(operator, name));
  if (node.state === "removed") return list;
  if (node.state === "pending") offer("Remove", () => remove(operator, name, false));
  else if (!answers(node)) offer("Remove as dead", () => remove(operator, name, true));
  else if (!drain) offer("Drain", () => startDrain(operator, name));
  else {
    offer("Cancel drain", () => cancelDrain(operator, name));
    const logCopied = drain.audit?.state === "done";
    if (drain.done && node.replicas === 0) offer("Remove", () => remove(operator, name, false, logCopied));
  }
  return list;
}

const NAME = "[a-z][a-z0-9._\\-]{0,63}";
const NAME_RULE = "Lower-case letters, digits, _, - and ., with a letter first";

/** @param {string} name */
const saveAuditLog = (name) =>
  html`<p class="banner">Before anybody wipes its disk, copy its <code>audit.log</code> files into <code>audit-removed/${name}/</code>,
    beside another node's log. Otherwise nobody can say any more who has read people at ${name}.</p>`;

/** @param {Inputs} inputs */
function configOf({ name, address, zone }) {
  return `node:
  name: ${JSON.stringify(name)}${zone ? `\n  zone: ${JSON.stringify(zone)}` : ""}
  data: /var/lib/cloakroom
cluster:
  advertise: ${JSON.stringify(address)}
  listen: 0.0.0.0:${address.split(":").at(-1)}
api:
  listen: 0.0.0.0:8200
  tls: internal
operator:
  listen: 0.0.0.0:8201
`;
}

const members = () => state.known?.nodes.filter((n) => n.state !== "removed") ?? [];

/**
 * Throws if no node could join with that name and address.
 * @param {Inputs} inputs
 */
function checkNewNode({ name, address }) {
  if (members().some((n) => n.name === name)) {
    throw new Error(`A member has the name ${name}. Choose another, or remove that node first.`);
  }
  const colon = address.lastIndexOf(":");
  const port = Number(address.slice(colon + 1));
  if (port < 1 || port > 65_535) throw new Error("The port must be between 1 and 65535.");
  const wanted = `${address.slice(0, colon).toLowerCase()}:${port}`;
  const owner = members().find((n) => n.address?.toLowerCase() === wanted);
  if (owner) throw new Error(`The member ${owner.name} has that address. Choose another, or remove that node first.`);
}

/** Closes the card of a new node that has arrived and is removed again, because its join token is spent. */
export function followJoin() {
  if (!joining) return;
  const { name, arrived } = joining;
  if (members().some((n) => n.name === name)) joining.arrived = true;
  else if (arrived) joining = undefined;
  redraw();
}

/** @param {Holder} holder */
function add(holder) {
  confirm({
    title: "Add a node",
    verb: "Create join token",
    holder,
    body: html`<p>You get a configuration file and a join token for the new machine. The token works once, within an hour.
        The cluster then moves replicas to the node by itself.</p>
      <label>Name<input name="name" required pattern=${NAME} title=${NAME_RULE} placeholder="n4" autocomplete="off"></label>
      <label>Address at which the other nodes reach it
        <input name="address" required pattern="\\S+:\\d+" title="A host and a port, such as n4.example.org:8202" placeholder="n4.example.org:8202" autocomplete="off"></label>
      <label>Zone, if your nodes have zones<input name="zone" pattern=${NAME} title=${NAME_RULE} autocomplete="off"></label>`,
    command: () => ["join-token", "create", "--out", "join.token"],
    async run(inputs) {
      checkNewNode(inputs);
      joining = { name: inputs.name, config: configOf(inputs), token: await call("join-token", { as: holder.as }) };
      return "";
    },
  });
}

/** @param {NonNullable<typeof joining>} join */
function joinSteps({ name, config, token }) {
  const node = members().find((n) => n.name === name);
  const joined = Boolean(node && node.state !== "pending" && answers(node));
  const step = (/** @type {boolean} */ done, /** @type {Content} */ body) =>
    html`<li class=${done ? "done" : ""}>${body}</li>`;
  const close = () => {
    joining = undefined;
    redraw();
  };
  return card(
    `Add ${name}`,
    html`<ol class="steps">
      ${step(
        Boolean(node),
        html`<p>Copy both files to the new machine, over a private channel. Change the ports and the folder if your nodes use others.</p>
        ${
          node
            ? ""
            : html`<pre>${config}</pre><div class="actions">
          ${button("Save node.yaml", () => download("node.yaml", config))}${button("Save join.token", () => download("join.token", `${token}\n`))}</div>`
        }`,
      )}
      ${step(
        Boolean(node),
        html`<p>Start the node there. ${node ? `${name} has arrived.` : "This page shows when it arrives."}</p>
        ${
          node
            ? ""
            : html`<pre>chmod 600 join.token\ncloakroom node run --config node.yaml --join-token-file join.token</pre>
          <p>${prose("With the Debian package, put both files into `/etc/cloakroom` for the user `cloakroom`, and run `systemctl enable --now cloakroom`.")}</p>`
        }`,
      )}
      ${step(
        joined,
        html`<p role="status">${
          joined
            ? `${name} has the keys, and is a member.`
            : node?.waits
              ? `A custodian compares its fingerprint, and admits ${name} below.`
              : isSinglePerson()
                ? `${name} gets the keys by itself.`
                : "A custodian then compares its fingerprint, and admits it."
        }</p>`,
      )}
    </ol>`,
    button(joined ? "Done" : "Close", close),
  );
}

/**
 * @param {Holder} holder
 * @param {Node} node
 */
function admit(holder, { name, address, fingerprint }) {
  confirm({
    title: `Give ${name} the keys?`,
    verb: "Admit",
    holder,
    body: html`<p>A node at <code>${address}</code> asks for the keys to all data. Anybody who copied the join token could have started it.
        So take the fingerprint from the machine that you expect: its log shows it, and so does <code>cloakroom status</code> there.</p>
      <label>Fingerprint on that machine
        <input name="fingerprint" required pattern="\\s*sha256:\\S+\\s*" placeholder="sha256:…" autocomplete="off" spellcheck="false"></label>`,
    command: (inputs) => ["nodes", "admit", name, inputs.fingerprint?.trim() || "FINGERPRINT"],
    async run(inputs) {
      if (inputs.fingerprint.trim() !== fingerprint) {
        throw new Error(
          `The node that asks has another fingerprint, and got no keys. If you copied it right, somebody else has used the join token: remove ${name}.`,
        );
      }
      await call("admit", { as: holder.as, name, fingerprint: inputs.fingerprint.trim() });
      return `The fingerprints match, and ${name} is admitted.`;
    },
  });
}

/**
 * @param {Holder} holder
 * @param {string} name
 */
function startDrain(holder, name) {
  confirm({
    title: `Drain ${name}?`,
    verb: "Drain",
    holder,
    body: html`<p>Its leaders and replicas move to the other nodes, while reads and writes go on. Afterwards you can remove it, or cancel the drain.</p>`,
    command: () => ["nodes", "drain", name],
    run: () => call("drain", { as: holder.as, name }).then(() => `The drain of ${name} has begun.`),
  });
}

/**
 * @param {Holder} holder
 * @param {string} name
 */
function cancelDrain(holder, name) {
  confirm({
    title: `Keep ${name}?`,
    verb: "Keep node",
    holder,
    body: html`<p>The drain ends, and the node gets replicas again.</p>`,
    command: () => ["nodes", "drain", name, "--cancel"],
    run: () =>
      call("drain", { as: holder.as, name, cancel: true }).then(() => `${name} is a member like the others again.`),
  });
}

/**
 * @param {Holder} holder
 * @param {string} name
 * @param {boolean} dead
 * @param {boolean} [logCopied] another node has its audit log
 */
function remove(holder, name, dead, logCopied = false) {
  const effect = dead
    ? "Do this only if the node will not come back. If you can start it again, that is quicker. Other nodes rebuild its replicas, and data that only it held is lost."
    : "The node holds no replicas. It leaves the cluster for good, and its process ends.";
  const next = dead
    ? "Add a node in its place. Keep its disk until the view Cluster says to wipe it."
    : "Disable its service.";
  confirm({
    title: `Remove ${name}?`,
    verb: "Remove",
    danger: true,
    holder,
    body: html`<p>${effect}</p>${logCopied ? "" : saveAuditLog(name)}${typeToConfirm(name)}`,
    command: () => ["nodes", "remove", name, ...(dead ? ["--dead"] : [])],
    run: () => call("remove", { as: holder.as, name, dead }).then(() => `${name} is removed. ${next}`),
  });
}

/**
 * @param {Holder} holder
 * @param {string} name
 */
function noteWiped(holder, name) {
  confirm({
    title: `Is the old disk of ${name} wiped?`,
    verb: "It is wiped",
    holder,
    body: html`<p>The audit log records your word that the disk is wiped or destroyed. Receipts for erasures rely on it.
      If a running node has the same name, this means its earlier disk.</p>${saveAuditLog(name)}`,
    command: () => ["nodes", "wiped", name],
    run: () => call("wiped", { as: holder.as, name }).then(() => `The old disk of ${name} counts as wiped.`),
  });
}
