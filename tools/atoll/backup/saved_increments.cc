#include "tools/atoll/backup/saved_increments.h"

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <string_view>

#include "crdt/deltas/context_codec.h"
#include "tools/atoll/backup/calls.h"
#include "topology/ring.h"

namespace atolldb::tools::backup {
namespace {

// An answer also has the key's value, which may be large.
constexpr size_t kInspectionsMax = 16;
constexpr uint32_t kInspectionMs = 3'000;

// Returns N if the text begins with `prefix` and then "1-N", and otherwise 0.
uint64_t end_of_first_range(std::string_view text, const std::string& prefix = "") {
  const std::string start = prefix + "1-";
  uint64_t end = 0;
  if (text.starts_with(start)) std::from_chars(text.data() + start.size(), text.data() + text.size(), end);
  return end;
}

// `clock` is a version vector as Op::inspect prints it. The entry "2.3.77": "1-9,12-14" has dots of one
// actor, and the entry "2.1-3.*": "all" is a floor.
bool has_dots_up_to(const nlohmann::json& clock, const Dot& last) {
  if (const auto own = clock.find(to_string(last.actor)); own != clock.end())
    return own->is_string() && end_of_first_range(own->get<std::string>()) >= last.counter;
  const std::string node = std::to_string(raw(last.actor.node)) + ".";
  for (const auto& [name, dots] : clock.items())
    if (dots == "all" && end_of_first_range(name, node) >= std::max(last.actor.start, 1U)) return true;
  return false;
}

bool has_all(const region::Response& inspection, const std::map<Actor, uint64_t>& last) {
  const auto report = nlohmann::json::parse(inspection.value, nullptr, false);
  return report.contains("clock") && std::ranges::all_of(last, [&](const auto& entry) {
           return has_dots_up_to(report["clock"], {entry.first, entry.second});
         });
}

}  // namespace

void SavedIncrements::add(const crdt::Piece& piece) {
  for (const crdt::PieceItem& item : piece.items) {
    if (item.context.empty()) continue;
    const auto totals = crdt::decode_context(item.context, piece.key);
    if (!totals) continue;  // The node refuses such a piece.
    Partition& partition = partitions_[cluster_.topology().placement.place(piece.key).partition];
    if (partition.last.empty()) partition.key = piece.key;
    for (const crdt::NamedContext::Named& total : totals->dots) {
      uint64_t& last = partition.last[total.dot.actor];
      last = std::max(last, total.dot.counter);
    }
  }
}

Result<bool> SavedIncrements::are_in_own_region() const {
  const topology::Ring ring(cluster_.topology(), cluster_.region().id);
  std::map<PartitionId, size_t> holders;
  std::set<NodeNumber> silent;
  Calls calls(cluster_.client());
  for (const auto& entry : partitions_)
    for (const NodeNumber node : ring.replicas(entry.first)) {
      if (Status ran = calls.run_until_at_most(kInspectionsMax); !ran) return ran.error();
      if (silent.contains(node)) continue;
      const auto take = [&, node, saved = &entry](region::Response&& response) {
        if (response.outcome != region::Outcome::done)
          silent.insert(node);
        else if (has_all(response, saved->second.last))
          ++holders[saved->first];
        return ok();
      };
      calls.start({.op = region::Op::inspect, .key = entry.second.key, .deadline_ms = kInspectionMs},
                  client::Target{node, std::nullopt}, take);
    }
  if (Status ran = calls.run_until_at_most(0); !ran) return ran.error();
  return std::ranges::all_of(partitions_, [&](const auto& entry) {
    return holders[entry.first] >= std::min<size_t>(cluster_.region().w, ring.replicas(entry.first).size());
  });
}

}  // namespace atolldb::tools::backup
