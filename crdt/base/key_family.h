#pragma once
// Groups keys by the look of their names, so that the many keys of one use cannot fill a bounded report.

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb {

// Keys of one database belong to one family if they differ only in decimal or hexadecimal numbers, or behind
// their last colon or slash. A prefix without letters, such as Django's ":1:", makes no family.
struct KeyFamily {
  int database = 0;
  Bytes pattern = {};

  static KeyFamily of(int database, BytesView key) {
    constexpr size_t kComparedBytes = 64;
    const size_t last = key.find_last_of(":/");
    if (key.find_first_not_of(":/0123456789") < last) key = key.substr(0, last);
    KeyFamily family{database};
    for (key = key.substr(0, kComparedBytes); !key.empty();) {
      const BytesView run = key.substr(0, std::max<size_t>(1, key.find_first_not_of("0123456789abcdef-")));
      if (run.find_first_of("0123456789") == BytesView::npos) family.pattern += run;
      key.remove_prefix(run.size());
    }
    return family;
  }
  friend auto operator<=>(const KeyFamily&, const KeyFamily&) = default;  // NOLINT(modernize-use-nullptr)
};

// Chooses up to `count` keys, which are given by their families, and returns their ascending positions.
// Families take turns, and so do the databases within each turn. Earlier keys are preferred otherwise.
inline std::vector<size_t> choose_in_turns(const std::vector<KeyFamily>& keys, size_t count) {
  std::map<KeyFamily, size_t> of_family;
  std::map<std::pair<size_t, int>, size_t> of_database;
  std::multimap<std::pair<size_t, size_t>, size_t> by_turn;
  for (size_t i = 0; i < keys.size(); ++i) {
    const size_t turn = of_family[keys[i]]++;
    by_turn.emplace(std::pair(turn, of_database[{turn, keys[i].database}]++), i);
  }
  std::vector<size_t> chosen;
  for (auto at = by_turn.begin(); at != by_turn.end() && chosen.size() < count; ++at)
    chosen.push_back(at->second);
  std::ranges::sort(chosen);
  return chosen;
}

}  // namespace atolldb
