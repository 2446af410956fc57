#include "region/resp/transactions/participants.h"

#include <algorithm>
#include <utility>

namespace atolldb::resp {

// The step's groups are sorted by their names, which is the order that nodes without wide updates use.
Participants::Participants(const TransactionPlan& plan, const Step& step, bool joins_groups,
                           std::optional<KeyView> home)
    : plan_(plan), step_(step), indexes_(step.groups.size()) {
  struct Place {
    uint32_t unit, group;
    auto operator<=>(const Place&) const = default;  // NOLINT(modernize-use-nullptr)
  };
  std::vector<Place> places;
  places.reserve(step.groups.size());
  for (uint32_t group = 0; group < step.groups.size(); ++group) {
    const KeyView key = step.groups[group].key;
    const uint32_t unit =
        joins_groups ? uint32_t{raw(plan.placement().partition_of_key(key))} * kDatabases + key.database()
                     : group;
    places.push_back({unit, group});
  }
  std::ranges::sort(places);
  sorted_.reserve(places.size());
  for (size_t first = 0, next = 0; first < places.size(); first = next) {
    for (; next < places.size() && places[next].unit == places[first].unit; ++next) {
      sorted_.push_back(&step.groups[places[next].group]);
      indexes_[places[next].group] = static_cast<uint32_t>(all_.size());
    }
    all_.push_back(next == first + 1 ? Members{sorted_.back()}
                                     : join(std::span(sorted_).subspan(first), home));
  }
}

// The name of the transaction's record contains the participant's key, so the shortest key is the best.
Participants::Members Participants::join(std::span<const GroupCommands* const> groups,
                                         std::optional<KeyView> home) {
  const auto rank = [&home](const GroupCommands* group) {
    return std::pair(home != group->key, group->key.size());
  };
  Joined& joined = joined_.emplace_back(Joined{{(*std::ranges::min_element(groups, {}, rank))->key}});
  std::vector<std::pair<const Piece*, const GroupCommands*>> pieces;
  for (const GroupCommands* group : groups) {
    joined.commands.writes = joined.commands.writes || group->writes;
    for (const Piece& piece : group->pieces) pieces.emplace_back(&piece, group);
  }
  std::ranges::stable_sort(
      pieces, {}, [](const auto& one) { return std::pair(one.first->command, one.first->key_word); });
  joined.commands.pieces.reserve(pieces.size());
  joined.groups_of_pieces.reserve(pieces.size());
  for (const auto& [piece, group] : pieces) {
    joined.commands.pieces.push_back(*piece);
    joined.groups_of_pieces.push_back(group);
  }
  return {&joined.commands, groups, joined.groups_of_pieces};
}

const GroupCommands* Participants::group_with(KeyView key) const {
  const auto name_of = [this](const GroupCommands& group) { return plan_.group_of(group.key); };
  const auto at = std::ranges::lower_bound(step_.groups, plan_.group_of(key), KeyLess(), name_of);
  return at != step_.groups.end() && name_of(*at) == plan_.group_of(key) ? &*at : nullptr;
}

std::optional<size_t> Participants::index_of(KeyView key) const {
  const GroupCommands* group = group_with(key);
  if (group == nullptr) return std::nullopt;
  return indexes_[static_cast<size_t>(group - step_.groups.data())];
}

}  // namespace atolldb::resp
