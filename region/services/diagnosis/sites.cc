#include "region/services/diagnosis/sites.h"

#include <algorithm>
#include <array>
#include <map>

#include "topology/ring.h"
#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

// Records which nodes run and hear each other, and answers questions about quorums.
class Connectivity {
 public:
  using Node = topology::Node;

  Connectivity(const topology::Topology& rings, const Reports& nodes) : topology_(rings) {
    for (const Json& report : nodes) {
      const Node* node = rings.find(report.value("node", ""));
      if (node != nullptr && !report.contains("unreachable")) reports_[node] = &report;
    }
    for (const Node& node : rings.nodes)
      for (const auto& [witness, report] : reports_)
        if (witness == &node || !misses(*witness, node)) running_.insert(&node);
    for (const Node* a : running_)
      for (const Node* b : running_)
        if (!misses(*a, *b) && !misses(*b, *a)) reached_[a].insert(b);
    const topology::Ring ring(rings, rings.regions.front().id);
    for (uint32_t p = 0; p < rings.placement.partitions; ++p) {
      Group voters;
      for (const NodeNumber replica : ring.replicas(PartitionId{static_cast<uint16_t>(p)}))
        if (votes(*rings.find(replica))) voters.insert(rings.find(replica));
      groups_.insert(voters);
    }
  }

  const Json& report_of(const Node& node) const {
    return reports_.contains(&node) ? *reports_.at(&node) : none_;
  }
  bool runs(const Node& node) const { return running_.contains(&node); }
  bool votes(const Node& node) const {
    return runs(node) && report_of(node).value("standing", "vote") == "vote";
  }

  SiteLink::State link_between(const std::string& a, const std::string& b) const {
    auto state = SiteLink::State::unknown;
    for (const auto& [node, report] : reports_) {
      if (node->zone != a && node->zone != b) continue;
      const std::string& other = node->zone == a ? b : a;
      if (lists(*report, "cut_sites", other)) return SiteLink::State::cut;
      if (state != SiteLink::State::up)
        state = std::ranges::count(reached_.at(node), other, &Node::zone) > 0 ? SiteLink::State::up
                                                                              : SiteLink::State::down;
    }
    return state;
  }

  // Returns whether each partition keeps a replica that `is_wanted`, and that reaches a quorum.
  template <typename Wanted>
  bool has_leaders(const std::set<std::string>& lost, const Wanted& is_wanted) const {
    const topology::Region& region = topology_.regions.front();
    return std::ranges::all_of(groups_, [&](Group group) {
      std::erase_if(group, [&](const Node* node) { return lost.contains(node->name); });
      return std::ranges::any_of(group, [&](const Node* leader) {
        const auto follows = [&](const Node* node) { return reached_.at(leader).contains(node); };
        return is_wanted(leader) && std::ranges::count_if(group, follows) >= std::max(region.r, region.w);
      });
    });
  }
  bool serves_without(const std::set<std::string>& lost) const {
    return has_leaders(lost, [](const Node*) { return true; });
  }
  bool serves_at(const Node& node) const {
    return runs(node) &&
           has_leaders({}, [&](const Node* leader) { return reached_.at(&node).contains(leader); });
  }

 private:
  using Group = std::set<const Node*>;

  // The console's reports leave out the healthy peers.
  bool misses(const Node& witness, const Node& peer) const {
    const Json& report = report_of(witness);
    return witness.number != peer.number &&
           (lists(report, "cut_sites", peer.zone) ||
            !report.value(Json::json_pointer("/peers") / peer.name / "up", true));
  }

  const topology::Topology& topology_;
  const Json none_ = Json::object();
  std::map<const Node*, const Json*> reports_;
  Group running_;
  std::map<const Node*, Group> reached_;  // Each running node reaches at least itself.
  std::set<Group> groups_;                // These are the voting replicas of the partitions.
};

// The topology file of the observer may be older than that of the nodes.
std::string home_in_use(const topology::Topology& file, const Reports& nodes) {
  std::string home = file.regions.front().home_zone;
  uint64_t latest = 0;
  for (const Json& node : nodes) {
    if (!node.contains("home_site") || node.value("file_number", latest) < latest) continue;
    latest = node.value("file_number", latest);
    home = node.value("home_site", "");
  }
  return home;
}

// A site that hears nobody is known to be cut off only if another site runs, or if its links were cut.
bool is_isolated(const std::string& site, const SiteSurvey& survey) {
  bool all_are_cut = true;
  for (const SiteLink& link : survey.links) {
    if (!link.touches(site)) continue;
    if (link.state == SiteLink::State::up) return false;
    all_are_cut &= link.state == SiteLink::State::cut;
  }
  return (all_are_cut && !survey.links.empty()) || survey.has_quorum;
}

Site survey_site(const std::string& name, const topology::Topology& rings, const Connectivity& network,
                 const SiteSurvey& survey) {
  Site site{name};
  bool serves = false;
  for (const topology::Node& node : rings.nodes) {
    if (node.zone != name) continue;
    site.nodes.insert(node.name);
    site.nodes_up += network.runs(node) ? 1 : 0;
    site.stores_data |= std::ranges::count(rings.regions.front().nodes, node.number) > 0;
    if (!network.votes(node)) site.state = Site::State::degraded;
    if (!network.serves_at(node)) continue;  // An isolated node may still take itself for a coordinator.
    serves = true;
    site.coordinates += network.report_of(node).value("epochs_held", uint64_t{0});
  }
  if (site.nodes_up == 0)
    site.state = Site::State::unheard;
  else if (!serves)
    site.state = is_isolated(name, survey) ? Site::State::cut_off : Site::State::no_quorum;
  return site;
}

std::string describe_resilience(const SiteSurvey& survey) {
  if (!survey.has_quorum) return "the nodes that are heard have no quorum";
  if (survey.vital_sites.empty()) return "the cluster survives the loss of any one site";
  return "the cluster would stop if it lost site " + joined(survey.vital_sites, {}, " or ") +
         (survey.vital_nodes.empty() ? ", but survives the loss of any one node" : "");
}

}  // namespace

SiteSurvey survey_sites(const topology::Topology& file, const Reports& nodes) {
  SiteSurvey survey;
  // Nodes that refuse this user tell nothing about their sites.
  if (!file.is_stretched() ||
      std::ranges::any_of(nodes, [](const Json& node) { return node.contains("forbidden"); }))
    return survey;
  const topology::Topology rings = ring_topology(file, nodes);
  const Connectivity network(rings, nodes);
  const std::vector<std::string> names = sites_of(file);
  survey.home = home_in_use(file, nodes);
  survey.has_quorum = network.serves_without({});
  for (size_t a = 0; a < names.size(); ++a)
    for (size_t b = a + 1; b < names.size(); ++b)
      survey.links.push_back({names[a], names[b], network.link_between(names[a], names[b])});
  for (const std::string& name : names) {
    const Site& site = survey.sites.emplace_back(survey_site(name, rings, network, survey));
    if (!survey.has_quorum || network.serves_without(site.nodes)) continue;
    survey.vital_sites.push_back(name);
    for (const std::string& node : site.nodes)
      if (!network.serves_without({node})) survey.vital_nodes.push_back(node);
  }
  return survey;
}

Json sites_json(const SiteSurvey& survey) {
  constexpr std::array kSiteStates{"up", "degraded", "cut_off", "no_quorum", "unheard"};
  constexpr std::array kLinkStates{"up", "cut", "down", "unknown"};
  if (survey.sites.empty()) return nullptr;
  Json sites = Json::array(), links = Json::array();
  for (const Site& site : survey.sites)
    sites.push_back({{"name", site.name},
                     {"role", !site.stores_data          ? "forwarding"
                              : site.name == survey.home ? "home"
                                                         : "replica"},
                     {"state", kSiteStates.at(static_cast<size_t>(site.state))},
                     {"nodes", site.nodes.size()},
                     {"nodes_up", site.nodes_up},
                     {"coordinates", site.coordinates}});
  for (const SiteLink& link : survey.links)
    links.push_back(
        {{"a", link.a}, {"b", link.b}, {"state", kLinkStates.at(static_cast<size_t>(link.state))}});
  return {{"home", survey.home.empty() ? Json() : Json(survey.home)},
          {"has_quorum", survey.has_quorum},
          {"survives_site_loss", survey.has_quorum && survey.vital_sites.empty()},
          {"vital_sites", survey.vital_sites},
          {"vital_nodes", survey.vital_nodes},
          {"resilience", describe_resilience(survey)},
          {"sites", sites},
          {"links", links}};
}

Lines find_away_from_home(const SiteSurvey& survey) {
  const auto home = std::ranges::find(survey.sites, survey.home, &Site::name);
  if (home == survey.sites.end() || home->state != Site::State::up) return {};
  Lines lines;
  for (const Site& site : survey.sites)
    if (site.name != survey.home && site.coordinates > 0)
      lines.push_back("site " + site.name + " coordinates " + counted(site.coordinates, "partition") +
                      " instead of the home, so writes at " + survey.home + " take another round trip");
  return lines;
}

}  // namespace atolldb::diagnosis
