// One row for each node, and all that one node reports.

const NODE_COLUMNS = ["Node", "State", "Version", "#Coordinates", "#Requests/s", "#Peers", "#Backlog", "Disk used"];
const nodeFilter = { show: "all" };

/**
 * Returns the other nodes that suspect this one.
 * @param {Cluster} cluster @param {ClusterNode} node
 */
function suspicionsOf(cluster, node) {
  return cluster.nodes.flatMap((other) =>
    ((other.report && other.report.suspicions) || [])
      .filter((suspicion) => suspicion.peer === node.node)
      .map((suspicion) => ({ ...suspicion, by: other.node })),
  );
}

/** @param {Cluster} cluster @param {ClusterNode} node */
function remarksOn(cluster, node) {
  const report = node.report,
    suspicions = suspicionsOf(cluster, node),
    out = !onlyForwards(cluster, node) && whyOut(cluster, node);
  const held = (ownReport(cluster).nodes_held || {})[node.node];
  const weak = report && report.weak;
  return [
    node.state === "unheard" && capital(node.why),
    suspicions.length && `Suspected by ${namesText(suspicions.map((suspicion) => suspicion.by))}`,
    out && `Taken out of the ring ${out === "automatic" ? "automatically" : "by hand"}`,
    held && `Held for ${durationText(held * 1000)}`,
    report && report.repair && report.repair.partitions > 0 && `Fetching ${repairText(report.repair)}`,
    report && report.repair && report.repair.obstacle && `The repair stands still: ${report.repair.obstacle}`,
    report && report.unserved && `${plural(report.unserved, "partition")} not served`,
    report && report.awaits_restart && "Needs a restart, because its address or key has changed",
    weak && weak.writes_ms > 1000 && `${plural(weak.writes, "weak write")} without a quorum`,
    weak && weak.hints && `Keeps ${plural(weak.hints, "hint")} for other nodes`,
    report && report.moving.length && `Moving ${plural(report.moving.length, "partition")}`,
    report && report.leaving_partitions.length && `Giving up ${plural(report.leaving_partitions.length, "partition")}`,
  ].flatMap((remark) => remark || []);
}

/** @param {NodeReport} report */
function diskView(report) {
  if (!report.disk_bytes) return DASH;
  const percent = Math.round(100 - (100 * report.disk_free_bytes) / report.disk_bytes);
  return h(
    `span.disk.${report.disk_full ? "failure" : report.disk_low ? "warning" : "ok"}`,
    null,
    h(
      "svg",
      { viewBox: "0 0 100 10", preserveAspectRatio: "none", "aria-hidden": "true" },
      h("rect", { width: percent, height: 10 }),
    ),
    h("span", null, `${percent}%`),
    h("span.muted", null, `${sizeText(report.disk_free_bytes)} free`),
  );
}

/** @param {Cluster} cluster @param {NodeReport} report */
const peersText = (cluster, report) => `${cluster.nodes.length - 1 - report.peers_silent}/${cluster.nodes.length - 1}`;

/** @param {Repair | undefined} repair */
function repairText(repair) {
  if (!repair || repair.partitions === 0) return "None";
  const restarts = repair.restarts > 0 ? `, ${plural(repair.restarts, "restart")}` : "";
  return (
    `${plural(repair.partitions, "partition")}: ${sizeText(repair.bytes_done)} done, ` +
    `about ${sizeText(repair.bytes_left)} left, ${sizeText(repair.bytes_per_second)}/s${restarts}`
  );
}

/** @param {ClusterNode} node */
function requestsText(node) {
  const rate = rateOf([node], "requests");
  return rate === null ? DASH : roundText(rate);
}

/** @param {Cluster} cluster @param {ClusterNode} node */
function nodeRow(cluster, node) {
  const report = node.report;
  return tableRow(NODE_COLUMNS, [
    [
      h("a.name", { href: address("nodes", { node: node.node }) }, node.node),
      node.node === cluster.node && badge("this node"),
    ],
    [levelView(...healthOf(cluster, node)), remarksOn(cluster, node).map((remark) => h("p.remark", null, remark))],
    node.version,
    ...(report
      ? [
          countText(report.epochs_held),
          requestsText(node),
          peersText(cluster, report),
          countText(report.outbox_entries),
          diskView(report),
        ]
      : ["", "", "", "", ""]),
  ]);
}

/** @param {Cluster} cluster */
function nodesTable(cluster) {
  const isShown = (/** @type {ClusterNode} */ node) =>
    nodeFilter.show === "all" || healthOf(cluster, node)[0] !== "ok" || remarksOn(cluster, node).length > 0;
  const groups = locationsOf(cluster).map(({ name }, index) => {
    const nodes = nodesAt(cluster, name),
      site = siteOf(cluster, name),
      { n, r, w } = cluster.regions[site ? 0 : index];
    return (
      nodes.some(isShown) &&
      h(
        "tbody",
        null,
        h(
          "tr.group",
          null,
          h(
            "th",
            { colspan: NODE_COLUMNS.length, scope: "rowgroup" },
            name,
            h("span", null, `${countUp(nodes)} of ${nodes.length} up \u00b7 ${site ? site.role : `N=${n} R=${r} W=${w}`}`),
          ),
        ),
        nodes.filter(isShown).map((node) => nodeRow(cluster, node)),
      )
    );
  });
  const filter = select(
    nodeFilter,
    "show",
    [
      ["all", "All nodes"],
      ["unwell", "Nodes with remarks"],
    ],
    render,
  );
  return card(
    plural(cluster.nodes.length, "node"),
    field("Show", filter, "inline"),
    groups.some(Boolean)
      ? h("table.nodes", null, tableHead(NODE_COLUMNS), groups)
      : stateView("ok", "All nodes are healthy", "No node is suspected, and no partition is moving."),
  );
}

/** @param {Cluster} cluster @param {ClusterNode} node @param {NodeReport} report @returns {Child} */
function reportView(cluster, node, report) {
  const regions = Object.entries(report.regions);
  return [
    card(
      "Partitions and storage",
      `reported ${durationText(Math.max(1000, node.age_ms || 0))} ago`,
      facts([
        ["Partitions held", countText(report.partitions)],
        ["Coordinates", countText(report.epochs_held)],
        ["Requests per second", requestsText(node)],
        ["Uncommitted updates", countText(report.unsettled)],
        ["Peers up", peersText(cluster, report)],
        ["Incarnation", countText(report.start)],
        ["Replication backlog", `${countText(report.outbox_entries)} (${sizeText(report.outbox_bytes)})`],
        ["Repair", repairText(report.repair)],
        ["Memtables", sizeText(report.memtable_bytes)],
        ["Write-ahead log", sizeText(report.log_bytes)],
        ["Data file", sizeText(report.map_bytes)],
        ["Disk used", diskView(report)],
      ]),
    ),
    regions.length > 0 &&
      card(
        "Other regions",
        null,
        table(
          ["Region", "Link", "#Round trip", "#Lag", "#Waiting updates", "Limit"],
          regions.map(([name, view]) => [
            name,
            view.via && view.via.length
              ? levelView("warning", `Via ${view.via.join(", ")}`)
              : view.cut || !view.connected
                ? levelView("failure", view.cut ? "Cut" : "Down")
                : levelView("ok", "Direct"),
            view.round_trip_ms ? durationText(view.round_trip_ms) : DASH,
            durationText(view.behind_ms),
            countText(view.lag_entries),
            limitText([view], name) || DASH,
          ]),
        ),
      ),
    h(
      "details.card",
      null,
      h("summary", null, "The whole report as JSON"),
      h("pre.bytes", { tabindex: 0 }, JSON.stringify(report, null, 2)),
    ),
  ];
}

/** @param {Cluster} cluster @param {string} name @returns {Child} */
function nodeView(cluster, name) {
  const node = cluster.nodes.find((one) => one.node === name);
  const back = h("p", null, h("a", { href: address("nodes") }, "\u2190 All nodes"));
  if (!node)
    return [back, h("div.card", null, stateView("search", "No such node", `The cluster has no node ${name}.`))];
  const suspicions = suspicionsOf(cluster, node),
    remarks = remarksOn(cluster, node);
  return [
    back,
    card(
      node.node,
      levelView(...healthOf(cluster, node)),
      facts([
        ["Region", node.region],
        [cluster.stretched ? "Site" : "Zone", node.zone || DASH],
        ["Version", node.version || DASH],
        ["HTTP address", node.http],
      ]),
      remarks.length > 0 && h("footer", null, remarks.join(". ") + "."),
    ),
    suspicions.length > 0 &&
      card(
        "Suspicions",
        null,
        table(
          ["Suspected by", "Reason", "#Phi", "#For"],
          suspicions.map((one) => [
            one.by,
            one.reason.replace(/_/g, " "),
            roundText(one.phi),
            durationText(one.for_ms),
          ]),
        ),
      ),
    node.report
      ? reportView(cluster, node, node.report)
      : h("div.card", null, stateView("note", "No report", `${node.node} is ${node.why}.`)),
  ];
}

/** @type {ConsoleScreen} */
const nodesScreen = {
  title: "Nodes",
  allowed: (me) => me.status,
  view: (params) =>
    withCluster((cluster) => {
      const name = params.get("node");
      return name === null ? nodesTable(cluster) : nodeView(cluster, name);
    }),
};
