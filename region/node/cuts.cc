#include "region/node/cuts.h"

#include <set>

#include "region/request/arguments.h"
#include "topology/sites.h"

namespace atolldb::node {

Result<std::string> Cuts::apply(const region::Request& request, const region::NodeState& state) {
  const topology::Topology& topology = state.topology;
  const bool by_site = topology.is_stretched(), cuts = request.op == region::Op::cut;
  const std::string kind = location_noun(topology);
  std::string own = by_site ? "" : state.home().name;
  std::set<std::string> others(sites_.begin(), sites_.end());
  for (const topology::Node& node : topology.nodes) {
    others.insert(location_of(topology, node));
    if (by_site && node.number == state.self) own = node.zone;
  }
  others.erase(own);
  for (const Bytes& name : request.args) {
    if (name == own) return {Errc::invalid, "this node is in " + kind + " '" + name + "' itself"};
    if (!others.contains(name))
      return {Errc::invalid, "there is no " + kind + " '" + name + "' in the topology"};
  }
  if (!request.args.empty())
    others = std::set<std::string>(request.args.begin(), request.args.end());
  else
    *this = Cuts();
  for (const std::string& name : others) {
    if (by_site) {
      std::erase(sites_, name);
      if (cuts) sites_.push_back(name);
    } else if (const topology::Region* other = topology.find_region(name)) {
      std::erase(links_, other->id);
      std::erase(isolated_, other->id);
      if (cuts) links_.push_back(other->id);
      if (cuts && !region::arg::LinkOnly::of(request)) isolated_.push_back(other->id);
    }
  }
  return (cuts ? "links cut " : "links healed ") + kind + "s=" + std::to_string(others.size());
}

}  // namespace atolldb::node
