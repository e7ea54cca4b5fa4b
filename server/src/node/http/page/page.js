// Asks the node for the state of the cluster again and again, and shows it.

import { drawChain, drawRing, html, show, sparkline } from "./draw.js";

// A killed node is asked within PAUSE_MS, and shown as down SILENT_MS and one more pause later.
const PAUSE_MS = 150;
const SILENT_MS = 400;
// After how long without a response this page's own node counts as lost.
const LOST_MS = 800;
// How many seconds the tiles show.
const SECONDS = 60;

const NONE = "–";
const element = (id) => document.getElementById(id);
const number = (text) => (text ? Number(text) : undefined);
const ids = (text) => (text ? text.split(" ").map(Number) : []);
const plural = (count, one, many) => `${whole(count)} ${count === 1 ? one : many}`;
const whole = (value) => (value === undefined ? NONE : Math.round(value).toLocaleString("en"));

// A value in the largest of these units that it reaches. Each is a name and its size.
function scaled(value, units) {
  if (value === undefined) return NONE;
  const [name, size] = units.findLast(([, size]) => value >= size) ?? units[0];
  return `${(value / size).toFixed(size > 1 && value < 10 * size ? 1 : 0)} ${name}`;
}

const micros = (value) => scaled(value, [["µs", 1], ["ms", 1e3], ["s", 1e6]]);
const seconds = (value) => scaled(value, [["s", 1], ["min", 60], ["h", 3600], ["d", 86400]]);
const bytes = (value) =>
  scaled(value, ["B", "KiB", "MiB", "GiB", "TiB"].map((name, at) => [name, 1024 ** at]));

// The figures of a field from those nodes that have it.
const figures = (nodes, name) =>
  nodes.map((node) => number(node.live[name])).filter((value) => value !== undefined);
const sum = (values) => (values.length ? values.reduce((all, one) => all + one) : undefined);
const highest = (values) => (values.length ? Math.max(...values) : undefined);

// The fields of the node with the newest view. One that answers is preferred.
function newest(nodes) {
  const rank = (node) => 2 * (number(node.fields.epoch) ?? -1) + !node.isDown;
  return nodes.reduce((best, node) => (rank(node) > rank(best) ? node : best)).fields;
}

// Gives a node its state, its role and the lines of its card.
function describe(node, { isMember, role, isBusy, lines }) {
  const { coordinator_epoch, lease } = node.live;
  const duties = [coordinator_epoch && "coordinator", lease === "yes" && "lease"];
  const silence = `no answer for ${seconds(Math.max(1, node.silent_ms / 1000))}`;
  Object.assign(node, {
    isMember,
    state: node.isDown ? "down" : isBusy || node.live.problems ? "busy" : "up",
    role: node.isDown ? "down" : role,
    lines: node.isDown
      ? [silence, isMember ? "still in the view" : "not in the view"]
      : [...lines, duties.filter(Boolean).join(" · ")].filter(Boolean),
  });
}

// Of each chain: its highest committed index, and when that last rose.
const progress = new Map();

function chainPicture(chain, nodes, isOneOfSeveral) {
  const view = newest(nodes);
  const members = ids(view.chain).flatMap((id) => nodes.find((node) => node.id === id) ?? []);
  const committed = highest(figures(nodes, "committed"));
  const before = progress.get(chain) ?? { committed, at: -Infinity };
  const at = committed > before.committed ? performance.now() : before.at;
  progress.set(chain, { committed, at });
  for (const node of nodes) {
    const isMember = members.includes(node);
    const [received, own] = [node.live.received, node.live.committed].map(number);
    // Answers are of different moments, so only a node outside the chain is compared with others.
    node.lag = own === undefined ? undefined : (isMember ? received : committed) - own;
    const lines = [`committed ${whole(own)}`, `lag ${whole(node.lag)}`];
    const isBusy = !isMember || node.live.lease === "no";
    describe(node, { isMember, role: node.live.chain_role ?? NONE, isBusy, lines });
  }
  const name = isOneOfSeveral ? `chain ${chain} · ` : "";
  const title = `${name}epoch ${view.epoch ?? NONE} · ${plural(members.length, "copy", "copies")}`;
  return drawChain({ title, nodes, members, isCommitting: performance.now() - at < 1000 });
}

function ringPicture({ nodes, owners }) {
  const view = newest(nodes);
  const [members, next] = [view.members, view.next_members].map(ids);
  for (const node of nodes) {
    const [isMember, stays] = [members, next].map((all) => all.includes(node.id));
    const role = isMember ? (stays ? "member" : "leaving") : stays ? "joining" : "not a member";
    const ranges = number(node.live.ranges_to_fetch);
    const share = (100 * owners.filter((id) => id === node.id).length) / owners.length;
    const toFetch = `${plural(ranges, "range", "ranges")} to fetch`;
    const lines = [ranges ? toFetch : `${whole(share)} % of the ring`];
    node.lag = number(node.live.keys_behind);
    describe(node, { isMember, role, isBusy: role !== "member", lines });
  }
  const isStable = view.members === view.next_members;
  const subtitle = isStable ? plural(members.length, "member", "members") : "moving data";
  return drawRing({ title: `epoch ${view.epoch ?? NONE}`, subtitle, nodes, owners });
}

const TILES = [
  ["Commands a second", whole, (nodes) => sum(figures(nodes, "commands_per_second"))],
  ["Command p99, slowest node", micros, (nodes) => highest(figures(nodes, "p99_us"))],
  ["Sync p99, slowest disk", micros, (nodes) => highest(figures(nodes, "sync_p99_us"))],
  ["Clients", whole, (nodes) => sum(figures(nodes, "connected_clients"))],
].map(([title, format, read]) => ({ title, format, read, values: [] }));

let lastSecond;

function tiles(nodes) {
  const second = Math.floor(performance.now() / 1000);
  const isNewSecond = second !== lastSecond;
  lastSecond = second;
  return TILES.map(({ title, format, read, values }) => {
    const value = read(nodes);
    if (isNewSecond && values.push(value ?? 0) > SECONDS) values.shift();
    const heading = [html("h2", {}, title), html("p", {}, format(value))];
    return html("div", { class: "tile panel" }, heading, sparkline(values));
  });
}

// A link to a node's own page, if that is likely to be reachable from this browser.
function pageOf(node, label) {
  const address = node.fields.http_address ?? "";
  const host = address.slice(0, address.lastIndexOf(":"));
  const isLocal = (name) => /^(127\.|\[::1\]$|localhost$)/.test(name);
  const isKnown = !["", "0.0.0.0", "[::]"].includes(host);
  const isReachable = isKnown && (!isLocal(host) || isLocal(location.hostname));
  return isReachable && !node.isDown ? html("a", { href: `http://${address}/` }, label) : label;
}

function table({ protocol, nodes }) {
  const field = (name, format) => (node) => format(number(node.live[name]));
  const isChain = protocol === "chain";
  const hasZones = nodes.some((node) => node.fields.zone);
  const columns = [
    ["Node", (node) => html("span", { class: "dot" }, pageOf(node, `node ${node.id}`))],
    ["Role", (node) => node.role],
    ...(hasZones ? [["Zone", (node) => node.fields.zone || NONE]] : []),
    ["Commands/s", field("commands_per_second", whole)],
    ["p99", field("p99_us", micros)],
    ["Sync p99", field("sync_p99_us", micros)],
    [isChain ? "Lag" : "Keys behind", (node) => whole(node.lag)],
    isChain ? ["Keys", field("keys", whole)] : ["Tombstones", field("tombstones", whole)],
    ["Disk free", field("room_bytes", bytes)],
    ["Up for", field("uptime_in_seconds", seconds)],
    ["Version", (node) => node.fields.chainring_version ?? NONE],
  ];
  const row = (node) =>
    html("tr", { class: node.state }, columns.map(([, cell]) => html("td", {}, cell(node))));
  const head = html("tr", {}, columns.map(([title]) => html("th", { scope: "col" }, title)));
  return html("table", {}, html("thead", {}, head), html("tbody", {}, nodes.map(row)));
}

// A link's round trip, loss and transport, from its field of INFO.
function linkWords(field) {
  if (!field) return NONE;
  const link = Object.fromEntries(field.split(",").map((part) => part.split("=")));
  const loss = link.loss_ppm && `${(link.loss_ppm / 1e4).toFixed(1)} % lost`;
  const words = [micros(number(link.round_trip_us)), loss, link.transport?.toUpperCase()];
  return words.filter(Boolean).join(" · ");
}

function linkTable(nodes) {
  const titles = ["Round trip and loss", ...nodes.map((node) => `to node ${node.id}`)];
  const row = ({ id, live, isSlow }) => {
    const cells = [`from node ${id}`, ...nodes.map((to) => linkWords(live[`link_${to.id}`]))];
    return html("tr", { class: isSlow ? "slow" : "" }, cells.map((cell) => html("td", {}, cell)));
  };
  const head = html("tr", {}, titles.map((title) => html("th", { scope: "col" }, title)));
  return html("table", {}, html("thead", {}, head), nodes.map(row));
}

function notes(nodes) {
  const note = (node, kind, words) =>
    words ? [html("li", { class: kind }, html("b", {}, `node ${node.id}: `), words)] : [];
  return nodes.flatMap((node) => [
    ...note(node, "down", node.live.problems),
    ...note(node, "busy", node.live.warnings),
    ...note(node, "up", node.live.move),
  ]);
}

function viewEntry({ chain, epoch, at_ms, words }, isOneOfSeveral) {
  const at = new Date(at_ms);
  const isToday = at.toDateString() === new Date().toDateString();
  const when = isToday ? at.toLocaleTimeString() : at.toLocaleDateString();
  return html(
    "li",
    {},
    html("time", { datetime: at.toISOString(), title: at.toLocaleString() }, when),
    html("b", {}, `${isOneOfSeveral ? `chain ${chain}, ` : ""}epoch ${epoch}`),
    html("p", {}, words),
  );
}

function verdict(nodes) {
  const named = (state, one, many, is = (node) => node.state === state) => {
    const some = nodes.filter(is).map((node) => node.id);
    const words = some.length === 1 ? `Node ${some} ${one}` : `Nodes ${some.join(", ")} ${many}`;
    return some.length > 0 && [state, words];
  };
  return (
    named("down", "does not answer", "do not answer") ||
    named("busy", "is up, but not fully in service", "are up, but not fully in service") ||
    named("busy", "slows its chain", "slow their chain", (node) => node.isSlow) ||
    ["up", nodes.length === 1 ? "The node is up" : `All ${nodes.length} nodes are up`]
  );
}

function showVerdict(kind, words) {
  show(element("verdict"), [html("span", { class: `pill dot ${kind}` }, words)]);
  document.title = `${words} · Chainring`;
}

let last;

function showState(state) {
  const { nodes } = (last = state);
  for (const node of nodes) {
    node.isDown = node.silent_ms >= SILENT_MS;
    node.live = node.isDown ? {} : node.fields;
    node.isSlow = ids(node.live.slow_members).includes(node.id);
  }
  const chains = [...new Set(nodes.map((node) => node.chain))].sort((a, b) => a - b);
  const ofChain = (chain) =>
    chainPicture(chain, nodes.filter((node) => node.chain === chain), chains.length > 1);
  show(element("picture"), state.protocol === "chain" ? chains.map(ofChain) : [ringPicture(state)]);
  show(element("tiles"), tiles(nodes));
  show(element("views"), state.views.map((view) => viewEntry(view, chains.length > 1)));
  show(element("notes"), notes(nodes));
  show(element("nodes"), [table(state)]);
  show(element("links"), nodes.length > 1 ? [linkTable(nodes)] : []);
  show(element("origin"), [new Text(`as seen by node ${state.node}`)]);
  showVerdict(...verdict(nodes));
  document.querySelector("main").classList.remove("stale");
}

function showLoss(isStarting) {
  const node = last ? `Node ${last.node}, which serves this page,` : "The node";
  if (isStarting) showVerdict("busy", `${node} is starting`);
  else showVerdict("down", `${node} does not answer`);
  document.querySelector("main").classList.add("stale");
  const others = (last?.nodes ?? []).filter((other) => other.id !== last.node);
  const link = others.map((other) => pageOf(other, `go to node ${other.id}`)).find((it) => it.href);
  if (link) show(element("origin"), [link]);
}

for (;;) {
  const late = setTimeout(showLoss, LOST_MS, false);
  let response, state;
  try {
    response = await fetch("state.json", { signal: AbortSignal.timeout(10_000) });
    state = response.ok && (await response.json());
  } catch {
    // The node has gone, which is shown below.
  }
  clearTimeout(late);
  if (state) showState(state);
  else showLoss(response?.status === 503);
  await new Promise((done) => setTimeout(done, state ? PAUSE_MS : 1000));
}
