#include "region/services/diagnosis/incidents.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "topology/sites.h"
#include "topology/wording.h"

namespace atolldb::diagnosis {
namespace {

constexpr const char* kRestoreQuorum =
    "Start the region's stopped nodes. If you cannot do that quickly, send the clients to another region.";
constexpr const char* kRestoreSites = "Start the stopped nodes, and repair the network between the sites.";

using Link = std::pair<std::string, std::string>;  // The names of its regions or sites are sorted.

struct Incident {
  Finding finding;
  std::set<Link> links = {};
  std::string region = {};  // This region has the absent `nodes`.
  std::set<std::string> nodes = {};
  bool is_cut = false;

  bool touches(const std::string& name) const {
    return std::ranges::any_of(links,
                               [&](const Link& one) { return one.first == name || one.second == name; });
  }
};

struct LinkState {
  bool is_cut = false;
  std::string via;
  std::map<std::string, bool> hears;  // Says for each end that has reported whether it hears the other end.

  bool is_down() const {
    return std::ranges::any_of(hears, [](const auto& end) { return !end.second; });
  }
};
using LinkStates = std::map<Link, LinkState>;

LinkStates link_states_of(const Reports& nodes) {
  LinkStates links;
  for (const Json& node : nodes) {
    const std::string home = node.value("region", "");
    const Json regions = node.value("regions", Json::object());
    for (const auto& [name, view] : regions.items()) {
      LinkState& link = links[std::minmax(home, name)];
      link.is_cut |= view.value("cut", false);
      if (link.via.empty()) link.via = via_text(view);
      if (node.value("standing", "") != "joining") link.hears[home] |= view.value("connected", true);
    }
  }
  return links;
}

// Removes a region's links from `links` if all of them are down, and if there are enough of them.
std::set<Link> take_links_if_away(LinkStates& links, const std::string& region, size_t count_min) {
  std::set<Link> taken;
  for (const auto& [link, state] : links) {
    if ((link.first != region && link.second != region) || state.is_cut) continue;
    if (!state.is_down()) return {};
    taken.insert(link);
  }
  if (taken.size() < count_min) return {};
  for (const Link& link : taken) links.erase(link);
  return taken;
}

Incident incident_of_link(const Link& link, const LinkState& state) {
  std::string text = "the link between " + link.first + " and " + link.second;
  text += state.is_cut ? " is cut" : " has failed";
  if (!state.via.empty()) text += ", and its traffic goes through " + state.via;
  if (state.is_cut) text += ": `atoll dev heal` restores it";
  return {.finding = {Severity::warning, text, state.is_cut ? "" : kCheckLink},
          .links = {link},
          .is_cut = state.is_cut};
}

std::vector<Incident> find_causes(const topology::Topology& topology, const Reports& nodes,
                                  const std::vector<Absence>& absences) {
  LinkStates links = link_states_of(nodes);
  std::vector<Incident> causes;
  for (const Absence& absence : absences) {
    if (absence.finding.severity != Severity::failure) continue;
    const bool has_survivor = std::ranges::any_of(nodes, [&](const Json& node) {
      return node.value("region", "") == absence.region && !node.contains("unreachable");
    });
    causes.push_back({absence.finding,
                      has_survivor ? std::set<Link>() : take_links_if_away(links, absence.region, 1),
                      absence.region, absence.nodes});
  }
  for (const topology::Region& region : topology.regions)
    if (std::set<Link> all = take_links_if_away(links, region.name, 2); !all.empty())
      causes.push_back(
          {{Severity::warning, "region " + region.name + " is cut off from the other regions", kCheckLink},
           std::move(all)});
  for (const auto& [link, state] : links)
    if (state.is_cut || state.is_down() || !state.via.empty())
      causes.push_back(incident_of_link(link, state));
  for (const Absence& absence : absences) {
    if (absence.finding.severity == Severity::failure) continue;
    const Link link = std::minmax(absence.region, absence.unheard_in);
    const auto cause =
        std::ranges::find_if(causes, [&](const Incident& one) { return one.links.contains(link); });
    if (cause != causes.end())
      cause->finding.details.push_back(absence.finding.text);
    else if (absence.finding.severity == Severity::note)
      causes.push_back({absence.finding});
    else
      causes.push_back({absence.finding, {}, absence.region, absence.nodes});
  }
  return causes;
}

Incident incident_of_site(const Site& site, const SiteSurvey& survey) {
  Incident incident{.finding = {Severity::failure, "site " + site.name}, .is_cut = !survey.links.empty()};
  for (const SiteLink& link : survey.links) {
    if (!link.touches(site.name)) continue;
    incident.links.insert(std::minmax(link.a, link.b));
    incident.is_cut &= link.state == SiteLink::State::cut;
  }
  if (site.state == Site::State::unheard) incident.nodes = site.nodes;
  Finding& finding = incident.finding;
  finding.text += site.state == Site::State::cut_off ? " is cut off, so its clients get errors"
                  : incident.is_cut                  ? " is cut off"
                                                     : " is down or cut off";
  if (survey.has_quorum) finding.text += "; the rest of the cluster has a quorum";
  if (incident.is_cut)
    finding.details.emplace_back("`atoll dev heal` restores its links");
  else
    finding.advice = kRestoreSites;
  return incident;
}

// Returns the only site that is heard, if all its nodes run but have no quorum. The observer then knows
// nothing about the other sites, which may well be serving.
const Site* find_lone_site(const SiteSurvey& survey) {
  const auto is_heard = [](const Site& site) { return site.nodes_up > 0; };
  if (survey.has_quorum || survey.links.empty() || std::ranges::count_if(survey.sites, is_heard) != 1)
    return nullptr;
  const Site& site = *std::ranges::find_if(survey.sites, is_heard);
  return site.nodes_up == site.nodes.size() ? &site : nullptr;
}

std::vector<Incident> incidents_of_sites(const SiteSurvey& survey) {
  std::vector<Incident> found;
  if (const Site* lone = find_lone_site(survey)) {
    Incident& incident = found.emplace_back(incident_of_site(*lone, survey));
    incident.finding.text = "site " + lone->name + " hears no other site, so its clients get errors";
    incident.finding.details.emplace_back(
        "the other sites may be down, or may serve without it: check the status there");
    incident.finding.details.emplace_back(kIfMachinesAreGone);
    for (const Site& site : survey.sites)
      if (&site != lone) incident.nodes.insert(site.nodes.begin(), site.nodes.end());
    return found;
  }
  for (const Site::State state : {Site::State::cut_off, Site::State::unheard})
    for (const Site& site : survey.sites)
      if (site.state == state) found.push_back(incident_of_site(site, survey));
  return found;
}

// Puts the incidents of sites before `causes`. Absent nodes of unheard sites are no cause of their own.
void add_site_causes(const std::string& region, const SiteSurvey& survey, std::vector<Incident>& causes) {
  std::vector<Incident> found = incidents_of_sites(survey);
  std::set<std::string> unheard;
  std::set<Link> explained;
  for (const Incident& incident : found) {
    unheard.insert(incident.nodes.begin(), incident.nodes.end());
    explained.insert(incident.links.begin(), incident.links.end());
  }
  for (const SiteLink& link : survey.links) {
    const Link ends = std::minmax(link.a, link.b);
    const bool is_cut = link.state == SiteLink::State::cut;
    if ((is_cut || link.state == SiteLink::State::down) && !explained.contains(ends))
      found.push_back(incident_of_link(ends, {is_cut, "", {}}));
  }
  if (found.empty()) return;
  found.front().region = region;
  for (Incident& cause : causes) {
    if (cause.nodes.empty() || !std::ranges::includes(unheard, cause.nodes)) {
      found.push_back(std::move(cause));
      continue;
    }
    const auto has_node = [&](const Incident& one) { return one.nodes.contains(*cause.nodes.begin()); };
    std::ranges::find_if(found, has_node)->finding.details.push_back(cause.finding.text);
  }
  causes = std::move(found);
}

// Moves entries of an object, or items with a "peer" of an array, to the same field of `to`.
template <typename Explains>
void move_entries(Json& from, Json& to, const char* field, const Explains& explains) {
  const auto found = from.find(field);
  if (found == from.end() || !found->is_structured()) return;
  const Json all = std::exchange(*found, Json(found->type()));
  to[field] = *found;
  for (const auto& [name, entry] : all.items()) {
    if (all.is_array())
      (explains(entry.value("peer", "")) ? to : from)[field].push_back(entry);
    else
      (explains(name) ? to : from)[field][name] = entry;
  }
}

Json take_evidence(const topology::Topology& topology, const Incident& incident, Json& node) {
  const std::string home = node.value("region", "");
  Json evidence{{"node", node.value("node", "")}, {"region", home}, {"standing", node.value("standing", "")}};
  const topology::Node* self = topology.find(node.value("node", ""));
  const std::string& location = self != nullptr && topology.is_stretched() ? self->zone : home;
  const auto explains_region = [&](const std::string& name) {
    return incident.links.contains(std::minmax(location, name));
  };
  const auto explains_node = [&](const std::string& name) {
    const topology::Node* peer = topology.find(name);
    return incident.nodes.contains(name) ||
           (peer != nullptr && explains_region(location_of(topology, *peer)));
  };
  move_entries(node, evidence, "regions", explains_region);
  move_entries(node, evidence, "peers", explains_node);
  move_entries(node, evidence, "suspicions", explains_node);
  for (const char* field : {"only_here_ms", "copy_waits_fault"}) {
    if (!incident.touches(home) || !node.contains(field)) continue;
    evidence[field] = node[field];
    node.erase(field);
  }
  return evidence;
}

// Each end of a broken link suspects the other and thinks that it is away, which says nothing new.
void add_details(const topology::Topology& topology, Incident& incident, Reports& nodes) {
  Reports evidence;
  for (Json& node : nodes) evidence.push_back(take_evidence(topology, incident, node));
  Lines& details = incident.finding.details;
  const auto add = [&](const Lines& lines) { details.insert(details.end(), lines.begin(), lines.end()); };
  for (const auto check : {find_remarks, find_failed_waits, find_lagging}) add(check(evidence));
  if (!incident.nodes.empty()) add(find_regions_away(evidence));
  if (incident.links.empty()) add(find_suspected(evidence));
  if (!incident.is_cut)
    for (const auto check : {find_detours, find_unreached}) add(check(evidence));
  for (const std::string& line : find_healing(topology, nodes))
    if (line.starts_with(incident.region + ":") || incident.nodes.contains(line.substr(0, line.find(' '))))
      details.push_back(line);
}

const char* advice_on_quorum(const topology::Topology& topology, const Reports& nodes,
                             const std::string& region) {
  bool is_any_down = false, is_any_waiting = false;
  for (const Json& node : nodes) {
    if (node.value("region", "") != region) continue;
    is_any_down |= node.contains("unreachable");
    is_any_waiting |= node.value("standing", "vote") != "vote";
  }
  if (is_any_waiting && !is_any_down)
    return "Keep the nodes running. Another finding says so if they need your help.";
  return topology.is_stretched() ? kRestoreSites : kRestoreQuorum;
}

// Requests that fail matter more than their cause, so they come first.
void add_unserved(const Unserved::OfRegion& unserved, const char* advice, std::vector<Incident>& incidents) {
  Lines lines;
  for (const std::string& line : unserved.lines) lines.push_back(line.substr(line.find_first_not_of(' ')));
  auto cause = std::ranges::find(incidents, unserved.region, &Incident::region);
  if (cause == incidents.end()) {
    cause = incidents.insert(incidents.begin(), Incident{{Severity::warning, "", kCheckLink}});
  } else {
    lines.insert(lines.begin() + (unserved.refuses_requests ? 1 : 0), cause->finding.text);
    lines.insert(lines.end(), cause->finding.details.begin(), cause->finding.details.end());
  }
  if (unserved.refuses_requests) cause->finding = {Severity::failure, "", advice};
  cause->finding.text = lines.front();
  cause->finding.details.assign(lines.begin() + 1, lines.end());
}

}  // namespace

std::vector<Absence> find_absences(const Reports& nodes) {
  std::map<std::string, std::set<std::string>> by_region;
  for (const Json& node : nodes)
    if (node.contains("unreachable") && !node.contains("forbidden"))
      by_region[node.value("region", "")].insert(node.value("node", ""));
  std::vector<Absence> absences;
  absences.reserve(by_region.size());
  for (const auto& [region, names] : by_region)
    absences.push_back(
        {region,
         names,
         {Severity::failure, joined(names) + (names.size() == 1 ? " does" : " do") + " not answer"}});
  return absences;
}

std::vector<Finding> take_incidents(const topology::Topology& topology, Reports& nodes,
                                    const std::vector<Absence>& absences, const Unserved& unserved,
                                    const SiteSurvey& survey) {
  std::vector<Incident> incidents = find_causes(topology, nodes, absences);
  if (topology.is_stretched()) add_site_causes(topology.regions.front().name, survey, incidents);
  for (Incident& incident : incidents) add_details(topology, incident, nodes);
  if (find_lone_site(survey) == nullptr)
    for (const Unserved::OfRegion& region : unserved.regions)
      add_unserved(region, advice_on_quorum(topology, nodes, region.region), incidents);
  std::vector<Finding> findings;
  findings.reserve(incidents.size() + 1);
  for (Incident& incident : incidents) findings.push_back(std::move(incident.finding));
  Lines unheard = find_suspected(nodes);
  for (std::string& line : find_unreached(nodes)) unheard.push_back(std::move(line));
  if (!unheard.empty())
    findings.push_back({Severity::warning, "some nodes are not heard by all of their peers",
                        "Check the network between these nodes, and the load of their machines.", unheard});
  return findings;
}

}  // namespace atolldb::diagnosis
