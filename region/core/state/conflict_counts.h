#pragma once
// How many conflicts have come about since the process began, by what they are and whose updates met.

#include <functional>
#include <map>
#include <set>
#include <tuple>

#include "crdt/deltas/conflict.h"

namespace atolldb::region {

class ConflictCounts {
 public:
  struct Kind {
    bool lost = false;
    crdt::Hidden what = crdt::Hidden::value;
    bool in_field = false;
    std::set<RegionId> regions;
    friend bool operator<(const Kind& a, const Kind& b) {
      return std::tie(a.lost, a.what, a.in_field, a.regions) <
             std::tie(b.lost, b.what, b.in_field, b.regions);
    }
  };

  void add(const crdt::Conflict& conflict, const std::function<RegionId(NodeNumber)>& region_of);
  const std::map<Kind, uint64_t>& all() const { return counts_; }

 private:
  std::map<Kind, uint64_t> counts_;
};

}  // namespace atolldb::region
