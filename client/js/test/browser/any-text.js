// Runs in a page: puts seeded texts wherever the gateway's script fills markers, and looks whether the script comes to rest.

/** Runs before the script. It stops an observer that goes on for too many rounds, so that a fault cannot freeze the test. */
export function limitObservers() {
  globalThis.rounds = { count: 0, most: 10 };
  globalThis.MutationObserver = class extends MutationObserver {
    constructor(follow) {
      super((records) => ++rounds.count <= rounds.most && follow(records));
    }
  };
}

/** Returns the first text on which the script does not rest, or null. `people` are markers whose names have loaded. */
export async function findRestlessText(people, seed, count) {
  const random = (n) => {
    seed = (seed * 48271) % 2147483647;
    return seed % n;
  };
  const pick = (list) => list[random(list.length)];
  const nextTask = () => {
    const { port1, port2 } = new MessageChannel();
    port2.postMessage("");
    return new Promise((done) => (port1.onmessage = done));
  };
  const escaped = (text) => text.replace(/[&<"]/g, (sign) => `&#${sign.charCodeAt(0)};`);
  const signs = [..."\u2068\u2069\u2060\u2061\u200e\u200f @/,…\n\u00a0", " \u2060", "\u2060, ", "x://", "of "];
  /** What the script has written, which a user can type too. */
  const written = [...document.querySelectorAll("[title], option")].map((one) => one.title || one.label);
  const parts = [
    () => pick(people),
    () => pick(people).toUpperCase(),
    () => `${pick(people).slice(0, 17)}…`,
    () => pick(written),
    () => pick(written).slice(random(3), -1 - random(3)),
    () => "\u2068".repeat(20) + pick(people) + "\u2069".repeat(20),
    () => pick(signs),
    () => ` ${pick(signs)}`,
  ];
  const generate = () => Array.from({ length: 1 + random(5) }, () => pick(parts)() + pick(["", " "])).join("");
  const place = document.body.appendChild(document.createElement("div"));
  const changes = [
    (text) => {
      const html = escaped(text);
      place.innerHTML = `<p title="${html}">${html}</p><a href="/${people[0]}" aria-label="${html}">${html}</a>
        <select cloak-sort><optgroup label="${html}"><option>${html}<option label="${html}">x</select>
        <select dir="rtl"><option>${html}</select><datalist><option value="${html}"></datalist>
        <svg><text>${html}</text></svg><code title="${html}">${html}</code>`;
      document.title = text;
    },
    (text) => {
      for (const one of place.querySelectorAll("option, text")) one.append(text);
      place.firstChild.dataset.tooltip = place.firstChild.title + text;
    },
    () => place.setAttribute("cloak-skip", ""),
    () => place.removeAttribute("cloak-skip"),
  ];
  for (let i = 0; i < count; i++) {
    const text = generate();
    for (const change of changes) {
      rounds.count = 0;
      change(text);
      await nextTask();
      if (rounds.count > rounds.most) return text;
    }
    const { label } = place.querySelector("option");
    written.push(...(label.match(/\u2068[^\u2068\u2069]*\u2069/g) ?? []).slice(0, 2));
  }
  return null;
}
