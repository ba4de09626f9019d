// The view "Cluster": whether it is well, its figures, and where its shards are.

/** @import { Content, Finding, Group, NodeStatus, Snapshot, Status, View } from "./types.js" */
import { html, svg } from "./markup.js";
import { ago, badge, bytes, capital, card, count, longName, number, prose, table, time, whoseJob } from "./parts.js";
import { CHART_SPAN, holder, isOld, isReady, state } from "./state.js";

/** @type {View} */
export const cluster = {
  title: "Cluster",
  render() {
    const snapshot = /** @type {Snapshot} */ (state.snapshot.value);
    const status = state.known?.status;
    return html`${verdict(snapshot)}
      ${isReady() ? "" : askedNodes(snapshot)}
      ${holder("status", "operate") || status ? "" : whoseJob("Watching the whole cluster", "status")}
      ${status ? html`<div class=${isOld() ? "old" : ""}>${figures(status)}${expiringValues(status)}${shardMap(status)}</div>` : ""}`;
  },
};

/**
 * Reports whether a node is up, by the rule of `health`.
 * @param {Status} status
 * @param {NodeStatus} node
 */
export const isUp = (status, node) =>
  node.alive && status.checkup?.nodes.find((n) => n.name === node.name)?.answers !== false;

/** These problems come first, the last of them before all, because they matter more than the nodes that cause them. */
const URGENT = ["no-majority", "shard-stopped", "sealed", "restored"];

/**
 * Says in one sentence how the cluster is, and what to do.
 * @param {Snapshot} snapshot
 */
function verdict({ report, status, asked }) {
  if (state.snapshot.error)
    return html`<section class="verdict warn"><h1 tabindex="-1">The state of the cluster is unknown</h1></section>`;
  const problems = report.problems.toSorted((a, b) => URGENT.indexOf(b.code) - URGENT.indexOf(a.code));
  const [first, ...others] = problems;
  const item = (/** @type {Finding} */ f, /** @type {boolean} */ bad) =>
    html`<li>${f.note ? badge("note") : badge(bad ? "problem" : "warning", bad ? "bad" : "warn")}<span>${prose(capital(f.text))}: ${prose(f.action)}.</span></li>`;
  const warnings = report.warnings.toSorted((a, b) => Number(a.note ?? 0) - Number(b.note ?? 0));
  const more = [...others.map((f) => item(f, true)), ...warnings.map((f) => item(f, false))];
  const silent = first?.code === "unreachable";
  const unsaved = report.warnings.some((f) => /^backup-(old|failed|mixed)$/.test(f.code));
  return html`<section class="verdict ${report.well && !unsaved ? "good" : report.well || silent ? "warn" : "bad"}">
    <h1 tabindex="-1">${first ? prose(capital(first.text.replace(/(does not answer) \S+$/, "$1"))) : status ? `The cluster is well${unsaved ? ", but its backups are not" : ""}` : `The node ${report.node} is well`}</h1>
    <p>${first ? prose(`${capital(first.action)}.`) : status ? `${count(status.nodes.length, "node is", "nodes are")} up, and every shard has a leader.` : ""}
      ${/nodes (remove|admit)/.test(first?.action ?? "") ? html`You can <a href="#nodes">do that here</a>.` : ""}
      ${silent && asked.length === 1 ? prose("If `--addr` lists several nodes, the console asks the next one by itself.") : ""}</p>
    ${more.length > 0 ? html`<ul>${more.slice(0, 3)}</ul>` : ""}
    ${more.length > 3 ? html`<details><summary>${more.length - 3} more</summary><ul>${more.slice(3)}</ul></details>` : ""}
  </section>`;
}

/**
 * Shows what each node says without a token. That works while the cluster is sealed.
 * @param {Snapshot} snapshot
 */
function askedNodes({ asked }) {
  const rows = asked
    .toSorted((a, b) => a.addr.localeCompare(b.addr))
    .map((a) => [
      html`<code>${a.addr}</code>`,
      a.node,
      a.stage ? badge(a.stage === "ready" ? "not serving" : a.stage, "warn") : badge("no answer", "bad"),
      a.unseal?.needed ? `${a.unseal.given} of ${a.unseal.needed} given` : "",
    ]);
  return card("Nodes that the console calls", table("Addresses", ["Operator port", "Node", "State", "Shares"], rows));
}

/**
 * @param {string} label
 * @param {Content} value
 * @param {Content} detail
 * @param {string} [tone]
 */
const tile = (label, value, detail, tone = "") =>
  html`<div class="tile ${tone}"><dt>${label}</dt><dd class="value">${value}</dd><dd>${detail}</dd></div>`;

/** @param {Status} status */
function expiringValues({ expiring }) {
  if (!expiring?.fields || !expiring.counted) return "";
  const rows = expiring.fields.map((f) => [f.field, number(f.values), time(f.first)]);
  const list = table("Expiring values", ["Field", "Values", "The first expires"], rows);
  return card("Values that expire within 30 days", html`${list}<footer>Counted ${ago(expiring.counted)}</footer>`);
}

/** @param {Status} status */
function figures(status) {
  const groups = [status.directory, ...status.shards];
  const stopped = groups.filter((g) => !g.majority).length;
  const tolerates = Math.min(...groups.map((g) => g.tolerates));
  const up = status.nodes.filter((n) => isUp(status, n));
  const people = up.reduce((sum, n) => sum + (n.people ?? 0), 0);
  const counted = status.shards.every((s) => up.some((n) => n.name === s.leader));
  const { backup, keys } = status;
  return html`<dl class="tiles">
    ${tile("Nodes up", `${up.length} of ${status.nodes.length}`, `asked at ${status.node}`, up.length < status.nodes.length ? "bad" : "")}
    ${
      stopped
        ? tile("Failures tolerated", "none", `${count(stopped, "group has", "groups have")} no majority`, "bad")
        : tile(
            "Failures tolerated",
            tolerates || "none",
            tolerates
              ? `any ${tolerates > 1 ? `${tolerates} nodes` : "one node"} may fail`
              : "the next failure stops shards",
            tolerates ? "" : "warn",
          )
    }
    ${tile("People", counted ? number(people) : "unknown", counted ? `${count(status.ledger, "erasure")} on record` : "a shard has no leader")}
    ${tile("Last backup", backup ? ago(backup.time) : "none", backup ? "stored and read back" : keys?.shares ? html`<code>cloakroom backup save</code>` : "this cluster keeps nothing", !backup && keys?.shares ? "warn" : "")}
    ${keys ? keysTile(keys) : ""}
  </dl>
  <div class="charts">${chart("Reads", "reads")}${chart("Writes", "writes")}</div>`;
}

/** @param {NonNullable<Status["keys"]>} keys */
function keysTile(keys) {
  const shares = keys.shares ? html`<br>unsealing takes ${count(keys.shares.threshold, "share")}` : "";
  if (keys.phase === "idle") return tile("Data key", `epoch ${keys.epoch}`, html`made ${ago(keys.rotated)}${shares}`);
  return tile("Data key", "rotating", html`phase ${keys.phase}: <code>keys show</code>`, keys.stuck ? "warn" : "");
}

/**
 * @param {string} title
 * @param {"reads" | "writes"} kind
 */
function chart(title, kind) {
  const { samples } = state;
  const end = samples.at(-1)?.at ?? 0;
  const span = Math.min(Math.max(end - (samples[0]?.at ?? 0), 30_000), CHART_SPAN);
  const peak = Math.max(0, ...samples.map((s) => s[kind]));
  const x = (/** @type {number} */ at) => (300 * (1 - (end - at) / span)).toFixed(1);
  const line = samples.map((s) => `${x(s.at)},${(49 - (46 * s[kind]) / (peak || 1)).toFixed(1)}`).join(" ");
  const now = number(samples.at(-1)?.[kind] ?? 0);
  const since = span < 120_000 ? `${Math.round(span / 1000)} s` : `${Math.round(span / 60_000)} min`;
  return html`<figure class="card chart">
    <figcaption><b>${title}</b><span><b>${now}</b> requests/s <small>peak ${number(peak)}</small></span></figcaption>
    <svg viewBox="0 0 300 50" preserveAspectRatio="none" role="img" aria-label="${title} of the last ${since}, at most ${number(peak)} a second">
      ${samples.length > 1 ? svg`<polygon points="${x(samples[0].at)},50 ${line} 300,50"/><polyline points=${line}/>` : ""}
    </svg>
    <p><span>${since} ago</span><span>now</span></p>
  </figure>`;
}

/**
 * Returns what a node is to a group: "leader", "voter", "non-voter", "preparing", "leaving", or "".
 * @param {Group} group
 * @param {string} node
 */
function roleIn(group, node) {
  const members = group.members?.filter((m) => m.node === node) ?? [];
  const member = members.find((m) => m.state !== "leaving") ?? members[0];
  const reads = group.read_replicas?.some((r) => r.node === node);
  if (member ? member.complete : reads) return "non-voter";
  return member && group.leader === node ? "leader" : (member?.state ?? "");
}

/** @param {Group} group */
const nameOf = (group) => (group.shard === undefined ? "directory" : `shard ${group.shard}`);

/**
 * Shows each node with its replicas, one column for each group.
 * @param {Status} status
 */
function shardMap(status) {
  const groups = [status.directory, ...status.shards];
  const step = groups.length > 33 ? 8 : groups.length > 17 ? 2 : 1;
  const label = (/** @type {Group} */ g) => (g.shard === undefined ? "D" : g.shard % step ? "" : g.shard);
  const stopped = groups.filter((g) => !g.majority);
  const nodes = status.nodes.toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  return card(
    "Nodes and shards",
    html`<div class="scroll" role="region" aria-label="Map of the shards" tabindex="0"><table class="map ${groups.length > 33 ? "dense" : ""}">
      <thead><tr>
        <th scope="col">Node</th><th scope="col">State</th><th scope="col">Memory</th><th scope="col" class="end">Free disk</th>
        <th scope="col"><div class="strip" role="img" aria-label="Replicas${stopped.length ? `; no majority: ${stopped.map(nameOf).join(", ")}` : ""}">
          ${groups.map((g) => html`<span class=${g.majority ? "" : "stopped"}>${label(g)}</span>`)}</div></th>
      </tr></thead>
      <tbody>${nodes.map((node) => mapRow(status, node, groups))}</tbody>
    </table></div>${lockedRecords(status)}`,
    html`<p class="legend" aria-hidden="true">D: directory <span><i class="leader"></i> leader</span> <span><i class="voter"></i> replica</span> <span><i class="non-voter"></i> no vote</span> <span><i class="preparing"></i> moving</span> <span><i class="lost"></i> down</span></p>`,
  );
}

/**
 * Says how much of the record memory is locked on the node that has answered.
 * @param {Status} status
 */
function lockedRecords({ node, arena: { mapped, unlocked } }) {
  if (unlocked === 0) return html`<p>On ${node}, all ${bytes(mapped)} of records are locked in memory.</p>`;
  return html`<p>On ${node}, ${bytes(Math.max(mapped - unlocked, 0))} of ${bytes(mapped)} of records are locked in memory.
    To lock the rest, start it with <code>memory.lock: auto</code>, and with <code>ulimit -l unlimited</code> or
    <code>LimitMEMLOCK=infinity</code>.</p>`;
}

/**
 * @param {Status} status
 * @param {NodeStatus} node
 * @param {Group[]} groups
 */
function mapRow(status, node, groups) {
  const up = isUp(status, node);
  const listed = state.known?.nodes.find((n) => n.name === node.name);
  const roles = groups.map((g) => roleIn(g, node.name));
  const summary = `${count(roles.filter(Boolean).length, "replica")}, leads ${roles.filter((r) => r === "leader").length}`;
  const [used, free] = [node.memory_used ?? 0, node.memory_free ?? 0];
  const room = node.memory_room ?? 0;
  return html`<tr>
    <th scope="row">${longName(node.name)}</th>
    <td>${listed?.waits ? badge("waits", "warn") : !up ? badge("down", "bad") : listed?.drain ? badge("draining", "warn") : badge("up", "good")}</td>
    <td>${room > 0 ? html`<meter class=${node.memory_low ? "low" : ""} value=${(room - free) / room} aria-label="Memory of ${node.name}"></meter> ${bytes(used)}` : ""}</td>
    <td class="end ${node.disk_low ? "low" : ""}">${node.disk_free ? bytes(node.disk_free) : ""}</td>
    <td><div class="strip" role="img" aria-label=${summary}>${roles.map(
      (role, i) =>
        html`<i class=${role && !up ? "lost" : role} title="${nameOf(groups[i])}${role && `: ${role}`}"></i>`,
    )}</div></td>
  </tr>`;
}
