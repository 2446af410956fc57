// Draws the regions or sites as rings of their nodes, and the links between them.

/** @typedef {{x: number, y: number}} Point */

const DOT_RADIUS_MAX = 11;
const LINK_LENGTH_MIN = 76; // It leaves room for a label between two rings.

/**
 * Puts the rings on a circle, which is stretched to the width that there is.
 * @param {Cluster} cluster @param {number} room
 */
function mapLayout(cluster, room) {
  const most = Math.max(...locationsOf(cluster).map((region) => nodesAt(cluster, region.name).length));
  const radius = Math.min(100, Math.max(room > 480 ? 58 : 52, (most * (room > 480 ? 28 : 25)) / (2 * Math.PI)));
  const dot = Math.min(DOT_RADIUS_MAX, Math.max(2, (Math.PI * radius) / most - 1.5)),
    margin = radius + dot + 4;
  const count = locationsOf(cluster).length;
  const circle = count > 1 ? (2 * (radius + dot) + LINK_LENGTH_MIN) / (2 * Math.sin(Math.PI / count)) : 0;
  const angles = locationsOf(cluster).map((_, index) => ((2 * index - 1) * Math.PI) / count - Math.PI / 2);
  const xs = angles.map((angle) => circle * Math.cos(angle)),
    ys = angles.map((angle) => circle * Math.sin(angle));
  const [left, top] = [Math.min(...xs), Math.min(...ys)];
  const stretch = Math.min(2.2, Math.max(1, (room - 2 * margin) / (Math.max(...xs) - left || 1)));
  const points = angles.map((_, index) => ({ x: margin + (xs[index] - left) * stretch, y: margin + ys[index] - top }));
  return {
    radius,
    dot,
    width: Math.round(Math.max(...points.map((point) => point.x)) + margin),
    height: Math.round(Math.max(...points.map((point) => point.y)) + margin),
    centres: new Map(locationsOf(cluster).map((region, index) => [region.name, points[index]])),
  };
}

/** @param {Link} link */
function linkText(link) {
  if (link.state !== "direct" && link.state !== "lagging") return link.state;
  if (link.lag === null) return "connected";
  return link.lag ? durationText(link.lag) : "in sync";
}

/**
 * Whether the link carries the traffic of a broken one.
 * @param {Link} link @param {Link[]} links
 */
function carriesDetour({ a, b }, links) {
  return links.some((broken) =>
    [
      [a, b],
      [b, a],
    ].some(([end, third]) => broken.via.includes(third) && (broken.a === end || broken.b === end)),
  );
}

/** @param {Link} link @param {Link[]} links @param {ReturnType<typeof mapLayout>} layout */
function linkShapes(link, links, { centres, radius, dot }) {
  const names = [...centres.keys()];
  const [a, b] = [link.a, link.b].map((name) => /** @type {Point} */ (centres.get(name)));
  const along = (/** @type {number} */ share) => ({ x: a.x + (b.x - a.x) * share, y: a.y + (b.y - a.y) * share });
  // A line stops short of the rings, because it belongs to the regions and not to one of their nodes.
  const gap = (radius + dot + 4) / Math.hypot(b.x - a.x, b.y - a.y);
  const [from, to] = [along(gap), along(1 - gap)];
  const apart = names.indexOf(link.b) - names.indexOf(link.a);
  const isSide = apart === 1 || apart === names.length - 1;
  // Diagonals cross in their middles, so their labels stand elsewhere.
  const { x, y } = along(isSide ? 0.5 : 0.36);
  const text = linkText(link);
  const width = 16 + 6.4 * text.length;
  const kind =
    link.state !== "direct" && link.state !== "lagging" ? "broken" : carriesDetour(link, links) ? "detour" : "whole";
  const pill = h("rect", { x: x - width / 2, y: y - 11, width, height: 22, rx: 11 });
  const hasLabel = isSide || names.length <= 4 || link.level !== "ok";
  return {
    line: h(`line.link.${link.level}.${kind}`, { x1: from.x, y1: from.y, x2: to.x, y2: to.y }),
    label: hasLabel && h(`g.label.${link.level}`, null, pill, h("text", { x, y }, text)),
  };
}

/** @param {Cluster} cluster @param {ClusterNode} node @param {Point} at @param {number} radius */
function nodeDot(cluster, node, { x, y }, radius) {
  const [level, state] = healthOf(cluster, node);
  const [number] = node.node.match(/\d{1,2}$/) || [""];
  const shape =
    level !== "failure"
      ? h("circle", { cx: x, cy: y, r: radius })
      : h("rect", { x: x - radius, y: y - radius, width: 2 * radius, height: 2 * radius, rx: radius / 3 });
  const onclick = () => {
    location.hash = address("nodes", { node: node.node });
  };
  return h(
    `g.dot.${level}`,
    { onclick, "data-node": node.node },
    h("title", null, `${node.node}: ${node.why || state}`),
    shape,
    radius >= 9 && h("text", { x, y }, number),
  );
}

/** @param {Cluster} cluster @param {string} name @param {Point} centre @param {{radius: number, dot: number}} sizes */
function ringShape(cluster, name, { x, y }, { radius, dot }) {
  const nodes = nodesAt(cluster, name),
    up = countUp(nodes),
    rate = rateOf(nodes, "requests");
  const lettersMax = Math.floor((radius - dot) / 4.2);
  return h(
    up ? "g.ring" : "g.ring.failure",
    null,
    h("circle.lagoon", { cx: x, cy: y, r: radius }),
    h(
      name.length > 6 ? "text.name.long" : "text.name",
      { x, y: y - (rate === null ? 9 : 16) },
      h("title", null, name),
      name.length > lettersMax + 1 ? name.slice(0, lettersMax / 2) + "\u2026" + name.slice(-lettersMax / 2) : name,
    ),
    h("text", { x, y: y + (rate === null ? 11 : 4) }, `${up} of ${nodes.length} up`),
    rate !== null && h("text", { x, y: y + 19 }, `${roundText(rate)}/s`),
    nodes.map((node, index) => {
      const angle = (2 * Math.PI * index) / nodes.length - Math.PI / 2;
      return nodeDot(cluster, node, { x: x + radius * Math.cos(angle), y: y + radius * Math.sin(angle) }, dot);
    }),
  );
}

/** @param {Cluster} cluster @param {Link[]} links */
function mapView(cluster, links) {
  const page = Math.min(document.documentElement.clientWidth, 1280);
  const layout = mapLayout(cluster, page > 900 ? page * 0.6 - 130 : page - 58);
  const shapes = links.map((link) => linkShapes(link, links, layout));
  const description = locationsOf(cluster).map(({ name }) => {
    const nodes = nodesAt(cluster, name);
    return `${name}: ${countUp(nodes)} of ${nodes.length} nodes up`;
  });
  const { width, height } = layout;
  const rings = [...layout.centres].map(([name, centre]) => ringShape(cluster, name, centre, layout));
  const layers = [shapes.map((shape) => shape.line), rings, shapes.map((shape) => shape.label)];
  const props = { viewBox: `0 0 ${width} ${height}`, width, role: "img", "aria-label": description.join("; ") };
  return h("div.map", null, h("svg", props, layers));
}
