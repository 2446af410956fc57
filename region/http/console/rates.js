// Turns the counters in the nodes' reports into rates and percentiles, and keeps them while the page is open.

const RATE_WINDOW_MS = 5000;
const HISTORY_MS = 15 * 60e3;

/**
 * The latest reports of each node, oldest first. All are of one process.
 * @type {Map<string, NodeReport[]>}
 */
let recentReports = new Map();
/** @type {Sample[]} */
let samples = [];

/**
 * A node that has restarted counts from zero again.
 * @param {NodeReport[]} earlier @param {NodeReport} report
 */
function withReport(earlier, report) {
  const kept = earlier.filter(
    (old) =>
      old.start === report.start &&
      old.clock_ms < report.clock_ms &&
      trafficOf(old).requests <= trafficOf(report).requests,
  );
  while (kept.length > 1 && report.clock_ms - kept[1].clock_ms >= RATE_WINDOW_MS) kept.shift();
  return [...kept, report];
}

/** @param {NodeReport} report */
const trafficOf = (report) => report.traffic || { requests: 0, errors: 0, latency: { bounds_ms: [], counts: [] } };

/**
 * Returns the first and last recent report of each of these nodes that has two.
 * @param {ClusterNode[]} nodes
 */
function spansOf(nodes) {
  return nodes.flatMap((node) => {
    const reports = recentReports.get(node.node) || [];
    return reports.length > 1 ? [[reports[0], reports[reports.length - 1]]] : [];
  });
}

/**
 * Returns the rate per second, or null if it is not known yet.
 * @param {ClusterNode[]} nodes @param {"requests" | "errors"} counter
 */
function rateOf(nodes, counter) {
  const rates = spansOf(nodes).map(
    ([first, last]) =>
      ((trafficOf(last)[counter] - trafficOf(first)[counter]) * 1000) / (last.clock_ms - first.clock_ms),
  );
  return rates.length ? sum(rates) : null;
}

/**
 * Returns the 99th percentile of what was counted between each pair of histograms, or null if nothing was. It
 * interpolates inside a bucket, as Prometheus does. Beyond the last bound it returns Infinity.
 * @param {(Histogram | undefined)[][]} pairs
 */
function p99Of(pairs) {
  /** @type {Map<number, number>} */
  const buckets = new Map();
  for (const [before, after] of pairs) {
    if (!before || !after) continue;
    after.counts.forEach((count, index) => {
      const bound = after.bounds_ms[index] || Infinity;
      buckets.set(bound, (buckets.get(bound) || 0) + Math.max(0, count - before.counts[index]));
    });
  }
  let rank = 0.99 * sum([...buckets.values()]),
    lower = 0;
  for (const [bound, count] of [...buckets].sort((a, b) => a[0] - b[0])) {
    if (count > 0 && rank <= count) return lower + ((bound - lower) * rank) / count;
    rank -= count;
    lower = bound;
  }
  return null;
}

/**
 * Returns the histograms of writes to the regions that count.
 * @param {ClusterNode[]} nodes @param {(region: string) => boolean} counts
 */
function convergencePairs(nodes, counts) {
  return spansOf(nodes).flatMap((span) =>
    Object.keys(span[1].regions)
      .filter(counts)
      .map((name) => span.map((report) => report.regions[name] && report.regions[name].convergence)),
  );
}

/** @param {Cluster} cluster */
function addSample(cluster) {
  const at = Date.now();
  recentReports = new Map(
    cluster.nodes.map((node) => [
      node.node,
      node.report ? withReport(recentReports.get(node.node) || [], node.report) : [],
    ]),
  );
  const spans = spansOf(cluster.nodes);
  // While some nodes have reported only once, the sum would show a dip that the cluster did not have.
  if (!spans.length || (!samples.length && spans.length < reportsOf(cluster.nodes).length)) return;
  samples = samples.filter((sample) => at - sample.at < HISTORY_MS);
  samples.push({
    at,
    requests: rateOf(cluster.nodes, "requests"),
    errors: rateOf(cluster.nodes, "errors"),
    p99: p99Of(spans.map((span) => span.map((report) => trafficOf(report).latency))),
    convergence: p99Of(convergencePairs(cluster.nodes, () => true)),
  });
}
