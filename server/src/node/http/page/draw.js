// Builds elements, and draws a chain or a ring. Text only ever becomes text nodes.

const SVG = "http://www.w3.org/2000/svg";

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children.flat().filter((child) => child || child === 0));
  return element;
}

export const html = (tag, attributes, ...children) =>
  fill(document.createElement(tag), attributes, children);

export const svg = (tag, attributes, ...children) =>
  fill(document.createElementNS(SVG, tag), attributes, children);

// Gives `parent` these children by changing those that it has, so that animations, selections and
// scroll positions outlast an update.
export function show(parent, children) {
  children.forEach((child, place) => {
    const old = parent.childNodes[place];
    if (!old) return parent.append(child);
    if (old.nodeName !== child.nodeName) return old.replaceWith(child);
    if (child.nodeType === Node.TEXT_NODE) {
      if (old.data !== child.data) old.data = child.data;
      return;
    }
    for (const name of old.getAttributeNames()) {
      if (!child.hasAttribute(name)) old.removeAttribute(name);
    }
    for (const { name, value } of child.attributes) {
      if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    show(old, [...child.childNodes]);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

const text = (x, y, kind, words) => svg("text", { x, y, class: kind }, words);

// A line of these values, from the left edge to the right one.
export function sparkline(values) {
  const top = Math.max(...values, Number.MIN_VALUE);
  const heights = values.map((value) => (37 - (value / top) * 33).toFixed(1));
  const points = [heights[0], ...heights].map((y, x) => `${x},${y}`).join(" ");
  return svg(
    "svg",
    { viewBox: `0 0 ${values.length} 38`, preserveAspectRatio: "none", "aria-hidden": true },
    svg("polygon", { points: `0,38 ${points} ${values.length},38` }),
    svg("polyline", { points }),
  );
}

const CARD = { width: 184, height: 144, top: 40, gap: 60, margin: 76 };

function arrow(from, to, kind, label) {
  const y = CARD.top + CARD.height / 2;
  return svg(
    "g",
    {},
    svg(
      "g",
      { class: `link ${kind}` },
      svg("path", { class: "shaft", d: `M${from + 8} ${y}H${to - 9}` }),
      svg("path", { d: `M${to - 15} ${y - 6}l7 6l-7 6` }),
    ),
    text((from + to) / 2, y - 14, "middle", label),
  );
}

function card(node, x) {
  const kind = `node ${node.state} ${node.isMember ? "" : "outside"}`;
  return svg(
    "g",
    { class: kind, "data-node": node.id, transform: `translate(${x} ${CARD.top})` },
    svg("rect", { class: "card", width: CARD.width, height: CARD.height, rx: 14 }),
    svg("circle", { class: "light", cx: CARD.width - 22, cy: 26, r: 5 }),
    text(16, 32, "name", `node ${node.id}`),
    text(16, 53, "role", node.role),
    node.lines.map((line, at) => text(16, 86 + 20 * at, "", line)),
  );
}

// The members from head to tail, then the learner, and then the nodes that are not in the view.
export function drawChain({ title, nodes, members, isCommitting }) {
  const learners = nodes.filter((node) => node.role === "learner");
  const order = [...new Set([...members, ...learners, ...nodes])];
  // The last arrow reaches a learner, and must not seem to reach any other node.
  const apart = CARD.margin - (learners.length > 0 ? CARD.gap : 0);
  const left = (place) => {
    const isApart = members.length > 0 && place >= members.length;
    return CARD.margin + place * (CARD.width + CARD.gap) + (isApart ? apart : 0);
  };
  const flow = isCommitting ? "flowing" : "";
  const arrows = members.map((node, place) => {
    const isBroken = node.state === "down" || members[place - 1]?.state === "down";
    const from = place === 0 ? 0 : left(place - 1) + CARD.width;
    return arrow(from, left(place), isBroken ? "down" : flow, place === 0 ? "writes" : "");
  });
  if (members.length > 0) {
    const from = left(members.length - 1) + CARD.width;
    const [kind, label] = learners.length > 0 ? ["busy", "copy"] : [flow, "replies"];
    arrows.push(arrow(from, from + CARD.margin, kind, label));
  }
  const width = 2 * CARD.margin + order.length * (CARD.width + CARD.gap) - CARD.gap + 8;
  const spare = Math.max(0, 820 - width);
  return svg(
    "svg",
    { viewBox: `${-spare / 2} 0 ${width + spare} 206`, role: "img", "aria-label": title },
    text(width / 2, 18, "middle", title),
    svg("g", {}, arrows),
    svg("g", {}, nodes.map((node) => card(node, left(order.indexOf(node))))),
  );
}

const RADIUS = 112;

// Neighbouring ids get hues that are far apart. Red is left to nodes that are down.
const colour = (id) => `hsl(${(35 + ((id * 173) % 280)).toFixed()} 58% 48%)`;

// The point at a fraction of a turn, clockwise from the top.
function point(turn, radius) {
  const angle = 2 * Math.PI * turn;
  return [radius * Math.sin(angle), -radius * Math.cos(angle)].map((it) => +it.toFixed(1));
}

// The parts of the ring of which a node is the first replica, in pieces of at most half a turn.
function arcs(id, owners) {
  let path = "";
  for (let from = 0, to = 1; from < owners.length; from = to++) {
    while (to < owners.length && owners[to] === owners[from] && to - from < owners.length / 2) to++;
    if (owners[from] !== id) continue;
    const [start, end] = [from, to].map((at) => point(at / owners.length, RADIUS));
    path += `M${start}A${RADIUS} ${RADIUS} 0 0 1 ${end}`;
  }
  return path;
}

function disc(node, place, count) {
  // Half a step from the top, so that few nodes stand beside the ring, where there is room.
  const turn = (place + (count % 2 === 0 ? 0.5 : 0.25)) / count;
  const [x, y] = point(turn, RADIUS + 50);
  const scale = Math.min(1, 20 / count);
  const [side, kind] = x < 0 ? [-32, "end"] : [32, ""];
  const lines = count <= 8 ? node.lines : [];
  return svg(
    "g",
    {
      class: `node ${node.state}`,
      "data-node": node.id,
      transform: `translate(${x} ${y}) scale(${scale})`,
    },
    svg("title", {}, `node ${node.id}: ${node.role}`),
    svg("circle", { class: "halo", r: 21 }),
    svg("circle", { class: "disc", r: 17, fill: colour(node.id) }),
    text(0, 5, "number middle", node.id),
    count <= 8 && text(side, 4 - 9 * lines.length, `role ${kind}`, node.role),
    lines.map((line, at) => text(side, 22 - 9 * lines.length + 18 * at, kind, line)),
  );
}

// The token ranges in the colours of their first replicas, and the nodes around them.
export function drawRing({ title, subtitle, nodes, owners }) {
  const share = (node) =>
    svg(
      "g",
      { class: node.state },
      svg("path", { class: "arc", stroke: colour(node.id), d: arcs(node.id, owners) }),
    );
  return svg(
    "svg",
    { viewBox: "-390 -196 780 392", role: "img", "aria-label": title },
    text(0, -2, "name middle", title),
    text(0, 20, "middle", subtitle),
    svg("g", {}, nodes.map(share)),
    svg("g", {}, nodes.map((node, place) => disc(node, place, nodes.length))),
  );
}
