#include "crdt/rows/overwritten_names.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::crdt {

void inherit_overwritten(std::vector<Dot> overwritten, std::vector<Dot>& names) {
  if (canary(Canary::timer_forgets_overwritten)) return;
  std::ranges::sort(overwritten);
  overwritten.erase(std::unique(overwritten.begin(), overwritten.end()), overwritten.end());
  const auto count_of_actor = [&](const Dot& dot) {
    return std::ranges::count(overwritten, dot.actor, &Dot::actor);
  };
  while (overwritten.size() > kOverwrittenNamesMax) {
    const auto first_of_busiest = std::ranges::max_element(overwritten, {}, count_of_actor);
    overwritten.erase(first_of_busiest + (count_of_actor(*first_of_busiest) > 1 ? 1 : 0));
  }
  names.insert(names.end(), overwritten.begin(), overwritten.end());
}

}  // namespace atolldb::crdt
