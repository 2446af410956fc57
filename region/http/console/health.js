// Sums up the reports for the map and the tables. What is wrong, and what to do, comes from the node's findings.

const LAG_WARNING_MS = 10000;
/** @type {Record<string, string>} */
const STANDINGS = { joining: "Joining", unsure: "Confirming its disk", lost: "Resyncing" };

/** @param {Cluster} cluster @param {string} region */
const nodesOf = (cluster, region) => cluster.nodes.filter((node) => node.region === region);
/**
 * A location is a site of a stretched cluster, or a region of any other cluster.
 * @param {Cluster} cluster @returns {{name: string}[]}
 */
const locationsOf = (cluster) => (cluster.stretched ? cluster.stretched.sites : cluster.regions);
/** @param {Cluster} cluster @param {string} name */
const nodesAt = (cluster, name) =>
  cluster.stretched ? cluster.nodes.filter((node) => node.zone === name) : nodesOf(cluster, name);
/** @param {ClusterNode[]} nodes */
const reportsOf = (nodes) => nodes.flatMap((node) => (node.report ? [node.report] : []));
/** @param {Cluster} cluster */
const ownReport = (cluster) => reportsOf(cluster.nodes.filter((node) => node.node === cluster.node))[0];
/** @param {ClusterNode[]} nodes */
const countUp = (nodes) => nodes.filter((node) => node.state !== "unheard").length;
/**
 * Says how a node was taken out of the ring, if it was.
 * @param {Cluster} cluster @param {ClusterNode} node
 */
const whyOut = (cluster, node) => (ownReport(cluster).nodes_out || {})[node.node];

/** @param {Cluster} cluster @param {ClusterNode} node @returns {[Level, string]} */
function healthOf(cluster, node) {
  const report = node.report;
  if (node.state === "unheard") return ["failure", "Not heard"];
  if (!report) return ["note", node.state === "too_old" ? "Up, too old to report" : "Up, no report yet"];
  if (report.disk_full) return ["failure", "Disk full"];
  if (report.disk_hung) return ["failure", "Disk hung"];
  if (report.leaving) return ["warning", "Leaving"];
  if (report.standing !== "vote") return ["warning", STANDINGS[report.standing] || report.standing];
  if (report.region_step === "arriving") return ["warning", "Fetching data"];
  if (whyOut(cluster, node) && !onlyForwards(cluster, node)) return ["warning", "Out of the ring"];
  if (report.health === "down") return ["failure", "No quorum"];
  if (report.health === "returning") return ["warning", "Returning"];
  if (report.health_reason === "certificate_expired") return ["failure", "Certificate expired"];
  if (report.unserved) return ["failure", "Not serving"];
  if (report.disk_low) return ["warning", "Disk almost full"];
  return report.ready ? ["ok", "Healthy"] : ["warning", "Not ready"];
}

/**
 * Says what keeps the updates for the region `to` waiting, if anything does. The sender with the oldest update decides.
 * @param {RegionView[]} senders @param {string} to
 */
function limitText(senders, to) {
  const [oldest] = senders
    .filter((view) => view.limit && view.limit !== "none")
    .sort((a, b) => (b.unacknowledged_ms || 0) - (a.unacknowledged_ms || 0));
  if (!oldest) return "";
  return oldest.limit === "link" ? `Slow link to ${to}` : `Slow receiver ${to}`;
}

/**
 * A node before version 0.7 misses the lag of a congested link, but knows which writes all other regions lack.
 * @param {NodeReport} report @param {string} to @returns {RegionView[]}
 */
function regionViews(report, to) {
  return report.regions[to] ? [{ unacknowledged_ms: report.only_here_ms, ...report.regions[to] }] : [];
}

/**
 * Joins what the nodes at both ends say about the link.
 * @param {Cluster} cluster @param {string} a @param {string} b @returns {Link}
 */
function linkBetween(cluster, a, b) {
  const ends = [
    [a, b],
    [b, a],
  ].map(([from, to]) => reportsOf(nodesOf(cluster, from)).flatMap((report) => regionViews(report, to)));
  const views = ends.flat();
  const via = [...new Set(views.flatMap((view) => view.via || []))];
  const isDown = ends.some((end) => end.length && !end.some((view) => view.connected));
  // A single node that hears nothing reports the length of its silence, which is not its region's lag.
  const lags = views.flatMap((view) => [view.connected || isDown ? view.behind_ms : 0, view.unacknowledged_ms || 0]);
  const lag = views.length ? Math.max(...lags) : null;
  /** @type {(level: Level, state: string) => Link} */
  const link = (level, state) => ({
    a,
    b,
    level,
    state,
    via,
    lag,
    roundTrip: isDown ? 0 : Math.max(0, ...views.map((view) => view.round_trip_ms || 0)),
    limits: isDown ? [] : [limitText(ends[0], b), limitText(ends[1], a)].filter(Boolean),
    waiting: sum(views.map((view) => view.lag_entries)),
  });
  if (lag === null) return link("note", "unknown");
  if (via.length) return link("warning", "via " + via.join(", "));
  if (views.some((view) => view.cut)) return link("failure", "cut");
  if (isDown) return link("failure", "down");
  return lag >= LAG_WARNING_MS ? link("warning", "lagging") : link("ok", "direct");
}

/** @param {Cluster} cluster */
function linksOf(cluster) {
  if (cluster.stretched) return siteLinks(cluster.stretched);
  const names = cluster.regions.map((region) => region.name);
  return names.flatMap((a, index) => names.slice(index + 1).map((b) => linkBetween(cluster, a, b)));
}

/**
 * Every region counts the same conflicts, so their counts must not be added.
 * @param {Cluster} cluster
 */
function countConflicts(cluster) {
  return Math.max(
    0,
    ...cluster.regions.map((region) =>
      sum(reportsOf(nodesOf(cluster, region.name)).map((one) => one.conflicts_open + (one.conflicts_lost || 0))),
    ),
  );
}
