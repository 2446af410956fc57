// The first screen: what is wrong and what to do, then the map, the links and the graphs.

const POLL_MS = 1000,
  HIDDEN_POLL_MS = 10000,
  POLL_TIMEOUT_MS = 4000;
const FINDINGS_SHOWN = 6,
  DETAILS_SHOWN = 2;
/** @type {Level[]} */
const LEVELS = ["failure", "warning", "note", "ok"];

/** @type {Loaded<Cluster>} */
const clusterState = new Loaded();
let clusterHeardAt = 0,
  pollTimer = 0,
  showsAllFindings = false;

async function pollCluster() {
  clearTimeout(pollTimer);
  if (!session.me || !session.me.status) return;
  await clusterState.load(async () => {
    const cluster = await call("v1/cluster", {}, { timeout: POLL_TIMEOUT_MS });
    clusterHeardAt = Date.now();
    addSample(cluster);
    return cluster;
  });
  clearTimeout(pollTimer);
  pollTimer = setTimeout(pollCluster, document.hidden ? HIDDEN_POLL_MS : POLL_MS);
}

/**
 * Offers one node of each region or site, for a user whose node has failed.
 * @param {Cluster} cluster
 */
function otherConsoles(cluster) {
  const others = locationsOf(cluster).flatMap(({ name }) =>
    nodesAt(cluster, name)
      .filter((node) => node.node !== cluster.node && node.report)
      .slice(0, 1),
  );
  return (
    others.length > 0 &&
    h(
      "p",
      null,
      "Try the console of ",
      others.map((node, index) => [
        index ? ", " : "",
        h("a", { href: `${location.protocol}//${node.http}/console` }, node.node),
      ]),
      ".",
    )
  );
}

/**
 * Shows the cluster, and says so when the data is old.
 * @param {(cluster: Cluster) => Child} view @returns {Child}
 */
function withCluster(view) {
  const { data, error } = clusterState;
  if (!data)
    return h(
      "div.card",
      null,
      error
        ? errorView("The cluster's state could not be read", error, pollCluster)
        : stateView("busy", "Loading the cluster"),
    );
  return [
    error &&
      h(
        "div",
        { role: "alert" },
        notice(
          "failure",
          h("strong", null, `No news from ${data.node}`),
          h(
            "p",
            null,
            `${error.message} This is the state of ${timeText(clusterHeardAt).slice(0, 19)} UTC. The console keeps trying.`,
          ),
          otherConsoles(data),
        ),
      ),
    h(error ? "div.stack.stale" : "div.stack", null, view(data)),
  ];
}

/** @param {Finding} finding @param {number} index @param {Finding[]} all */
function findingView(finding, index, all) {
  const next = all[index + 1];
  const details = finding.details.map((detail) => h("p.small", null, withCode(detail)));
  // A finding may begin with the name of a node or a region, which keeps its case.
  const text = /^(the|these|everybody|partitions|region|site|topology|all|some|several|concurrent) /.test(finding.text)
    ? capital(finding.text)
    : finding.text;
  return h(
    "li",
    null,
    h(`span.${finding.severity}`, { role: "img", "aria-label": finding.severity }, icon(finding.severity)),
    h(
      "div",
      null,
      h("p.finding", null, withCode(text)),
      details.slice(0, DETAILS_SHOWN),
      details.length > DETAILS_SHOWN &&
        h(
          "details.small",
          null,
          h("summary", null, plural(details.length - DETAILS_SHOWN, "more detail")),
          details.slice(DETAILS_SHOWN),
        ),
      finding.advice && !(next && next.advice === finding.advice) && h("p.small.muted", null, withCode(finding.advice)),
    ),
  );
}

/** @param {Cluster} cluster @param {Link[]} links @returns {[Level, string]} */
function verdictOf(cluster, links) {
  const problems = cluster.findings.filter((finding) => finding.severity !== "note");
  if (problems.length) {
    const fails = problems.some((finding) => finding.severity === "failure");
    return [
      fails ? "failure" : "warning",
      `${plural(problems.length, "problem")} need${problems.length > 1 ? "" : "s"} attention`,
    ];
  }
  const unwell = cluster.nodes.filter((node) => ["warning", "failure"].includes(healthOf(cluster, node)[0]));
  if (unwell.length) return ["warning", `Not fully in service: ${namesText(unwell.map((node) => node.node))}`];
  if (links.some((link) => link.level === "warning" || link.level === "failure"))
    return ["warning", "Replication between regions is behind"];
  if (!cluster.complete) return ["note", "Waiting for the nodes' reports"];
  return ["ok", cluster.nodes.every((node) => node.report) ? "The cluster is healthy" : "No problems reported"];
}

/** @param {Cluster} cluster */
function backupText({ backup_age_ms: age, backups }) {
  const ago = (/** @type {number} */ ms) => `${durationText(Math.max(1000, ms))} ago`;
  const own = backups?.find((folder) => folder.by_cluster);
  if (!own) return typeof age === "number" ? `last backup ${ago(age)}` : "no backup recorded";
  const state = own.restorable_age_ms === null ? "not complete yet" : `restorable until ${ago(own.restorable_age_ms)}`;
  const torn = own.torn ? "; the latest backup is no snapshot" : "";
  return `backup to ${own.location}${own.writer ? ` by ${own.writer}` : ""}, ${state}${torn}`;
}

/** @param {Cluster} cluster @param {Link[]} links */
function findingsView(cluster, links) {
  const [level, verdict] = verdictOf(cluster, links);
  const all = [...cluster.findings].sort((a, b) => LEVELS.indexOf(a.severity) - LEVELS.indexOf(b.severity));
  const toggle = () => {
    showsAllFindings = !showsAllFindings;
    render();
  };
  return h(
    "section.card.verdict",
    null,
    h(
      `header.${level}`,
      null,
      icon(level),
      h("h2", { "aria-live": "polite" }, verdict),
      h(
        "p.aside",
        null,
        [
          `${countUp(cluster.nodes)} of ${plural(cluster.nodes.length, "node")} up`,
          plural(locationsOf(cluster).length, cluster.stretched ? "site" : "region"),
          plural(cluster.partitions, "partition"),
          backupText(cluster),
        ].join(" \u00b7 "),
      ),
    ),
    all.length > 0 && h("ul", null, all.slice(0, showsAllFindings ? all.length : FINDINGS_SHOWN).map(findingView)),
    all.length > FINDINGS_SHOWN &&
      h("footer", null, button(showsAllFindings ? "Show fewer" : `Show all ${all.length}`, toggle, "quiet")),
  );
}

/** @param {Cluster} cluster @param {Link} link @returns {Child[]} */
function linkCells(cluster, { a, b, level, state, lag, roundTrip, limits, waiting }) {
  const p99 = p99Of(
    [
      [a, b],
      [b, a],
    ].flatMap(([from, to]) => convergencePairs(nodesOf(cluster, from), (name) => name === to)),
  );
  return [
    `${a} ${DASH} ${b}`,
    [levelView(level, capital(state)), limits.map((text) => h("p.small.muted", null, text))],
    roundTrip ? durationText(roundTrip) : DASH,
    lag === null ? DASH : durationText(lag),
    lag === null ? DASH : countText(waiting),
    p99 === null || !isFinite(p99) ? DASH : durationText(p99),
  ];
}

/** @param {Cluster} cluster @param {Link[]} links */
function linksView(cluster, links) {
  if (!links.length)
    return stateView("note", "This cluster has one region", "Links and their lag appear when you add a second region.");
  const sorted = [...links].sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level));
  return [
    h(
      "div.links",
      { tabindex: links.length > 8 && 0 },
      table(
        ["Link", "State", "#Round trip", "#Lag", "#Waiting", "#p99"],
        sorted.map((link) => linkCells(cluster, link)),
      ),
    ),
    h(
      "footer.small.muted",
      null,
      h("p", null, "Lag: how far one region's data is behind the other's"),
      h("p", null, "Waiting: unconfirmed updates, each of which can hold many writes"),
      h("p", null, "p99: the time in which 99% of recent updates were confirmed"),
    ),
  ];
}

/** @param {Database} database @returns {Child[]} */
function databaseCells(database) {
  const { cache_bytes_max: limit, bytes, hits, misses } = database;
  return [
    String(database.number),
    limit ? "Cache" : database.deletes_win ? "Deletes win" : "Plain",
    bytes === null ? DASH : sizeText(bytes),
    limit ? sizeText(limit) : DASH,
    countText(database.evicted),
    hits + misses ? `${Math.round((100 * hits) / (hits + misses))}%` : DASH,
    countText(database.fenced_keys),
    countText(database.fences_dropped),
  ];
}

/** @param {Cluster} cluster */
function databasesView({ databases = [] }) {
  const names = ["Database", "Setting", "#Size", "#Limit", "#Evicted", "#Hit rate", "#Fenced keys", "#Fences dropped"];
  return (
    databases.some((database) => database.deletes_win) &&
    card("Databases", null, [
      table(names, databases.map(databaseCells)),
      h(
        "footer.small.muted",
        null,
        h("p", null, "Sizes are those of one copy. Evictions and reads count from each node's start."),
        h("p", null, "Fenced keys: recent deletes that still hide concurrent writes"),
      ),
    ])
  );
}

/** @type {ConsoleScreen} */
const clusterScreen = {
  title: "Cluster",
  allowed: (me) => me.status,
  view: () =>
    withCluster((cluster) => {
      const links = linksOf(cluster);
      const legend = [
        ["ok", "healthy"],
        ["warning", "degraded"],
        ["failure", "failing"],
        ["note", "no report"],
      ];
      return [
        findingsView(cluster, links),
        h(
          "div.overview",
          null,
          card(
            cluster.stretched ? "Sites" : "Regions",
            legend.map(([level, text]) => h(`span.legend.${level}`, null, text)),
            mapView(cluster, links),
          ),
          cluster.stretched
            ? card("Home and quorum", null, sitesView(cluster.stretched))
            : card("Links between regions", null, linksView(cluster, links)),
        ),
        databasesView(cluster),
        chartsView(cluster),
      ];
    }),
};
