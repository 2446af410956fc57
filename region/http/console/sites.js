// The sites of a stretched cluster. They take the place of regions on the map and in the table of nodes.

/** @type {Record<string, [Level, string]>} */
const SITE_STATES = {
  up: ["ok", "Up"],
  degraded: ["warning", "Degraded"],
  cut_off: ["failure", "Cut off"],
  no_quorum: ["failure", "No quorum"],
  unheard: ["failure", "Not heard"],
};

/** @param {Cluster} cluster @param {string} name */
const siteOf = (cluster, name) => cluster.stretched && cluster.stretched.sites.find((site) => site.name === name);

/** @param {Cluster} cluster @param {ClusterNode} node */
function onlyForwards(cluster, node) {
  const site = siteOf(cluster, node.zone);
  return !!site && site.role === "forwarding" && whyOut(cluster, node) === "by_hand";
}

/** @param {Stretched} stretched @returns {Link[]} */
function siteLinks(stretched) {
  return stretched.links.map(({ a, b, state }) => ({
    a,
    b,
    level: state === "up" ? "ok" : state === "unknown" ? "note" : "failure",
    state: state === "up" ? "direct" : state,
    via: [],
    lag: null,
    roundTrip: 0,
    limits: [],
    waiting: 0,
  }));
}

/** @param {Stretched} stretched */
function sitesView(stretched) {
  const level = stretched.survives_site_loss ? "ok" : stretched.has_quorum ? "warning" : "failure";
  return [
    table(
      ["Site", "Role", "State", "#Coordinates"],
      stretched.sites.map((site) => [
        site.name,
        capital(site.role),
        levelView(...SITE_STATES[site.state]),
        site.state === "unheard" ? DASH : countText(site.coordinates),
      ]),
    ),
    h("footer", null, notice(level, capital(stretched.resilience) + ".")),
  ];
}
