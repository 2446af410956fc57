#include "tools/atoll/topology/topology_arrivals.h"

#include <algorithm>
#include <utility>

#include "crdt/base/human_bytes.h"
#include "topology/ring_needs.h"

namespace atolldb::tools {
namespace {

using Json = nlohmann::ordered_json;

constexpr const char* kSilent =
    "does not answer (if it does not run any more, `atoll topology apply --resume --dead NAME` goes on "
    "without it)";

// Why partitions wait for this node; empty: they do not.
std::string reason_of(const Json& status) {
  const std::string standing = status.value("standing", "unknown");
  if (status.value("disk_full", false) || !status.value("has_room", true))
    return "has no room on its disk (" + human_bytes(status.value("disk_free_bytes", 0.0)) +
           " free): make room there, or go back with --undo";
  const std::string why_joining = status.value("why_joining", "");
  if (standing == "joining") return "has not joined yet" + (why_joining.empty() ? "" : ": " + why_joining);
  if (standing != "vote") return "is not a voting member yet (" + standing + ")";
  return {};
}

}  // namespace

void Arrivals::note_unmoved(const topology::Revision& now, const Statuses& statuses) {
  if (!now.moves()) return;
  if (std::exchange(noted_, now.number) != std::optional(now.number)) {
    if (std::exchange(change_, now.change) != now.change) arrived_.clear();
    unmoved_ = present_regions(now.file);
    for (const RegionId id : topology::regions_that_move(now.ring_other(), now.ring_file()))
      std::erase(unmoved_, id);
  }
  std::set<RegionId> dismissing;
  for (const NodeNumber node : topology::removed_nodes(now.other, now.file))
    if (statuses.contains(node)) dismissing.insert(now.other.find(node)->region);
  std::erase_if(unmoved_, [&](RegionId id) {
    if (dismissing.contains(id)) return false;
    for (uint32_t p = 0; p < now.file.placement.partitions; ++p) arrived_.emplace(raw(id), p);
    return true;
  });
}

void Arrivals::note(const topology::Revision& now, const Statuses& statuses) {
  all_ = present_regions(now.file).size() * now.file.placement.partitions;
  note_unmoved(now, statuses);
  waits_.clear();
  awaits_handoff_ = false;
  for (const topology::Node& node : now.with_leaving().nodes) {
    const auto status = statuses.find(node.number);
    const std::string why = status == statuses.end() ? kSilent : reason_of(status->second);
    const bool is_waited_for = std::ranges::count(now.dead, node.number) == 0 && !now.is_out(node.number);
    if (!why.empty() && is_waited_for) waits_ += (waits_.empty() ? "" : ", ") + node.name + " " + why;
    if (status == statuses.end()) continue;
    const Json weak = status->second.value("weak", Json::object());
    if (now.file.find(node.number) == nullptr && weak.value("writes", 0) + weak.value("hints", 0) > 0) {
      awaits_handoff_ = true;
      waits_ += (waits_.empty() ? "" : ", ") + node.name +
                " has to hand off weak writes (connect it to its region, or stop it to give them up)";
    }
    const uint64_t file = status->second.value("file_number", uint64_t{0});
    newest_file_ = std::max(newest_file_, file);
    bytes_sent_[node.number] = status->second.value("bytes_moved", uint64_t{0});
    if (file != now.number) continue;
    for (const auto& partition : status->second.value("arrived", Json::array()))
      arrived_.emplace(raw(node.region), partition.get<uint64_t>());
  }
}

uint64_t Arrivals::bytes_sent() const {
  uint64_t sum = 0;
  for (const auto& [node, bytes] : bytes_sent_) sum += bytes;
  return sum;
}

}  // namespace atolldb::tools
