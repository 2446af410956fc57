#pragma once
// Remembers the context with which this node has listed each open conflict. A resolution that carries only an
// id replaces what was listed under that id, and not what has arrived since. The oldest entries are forgotten
// beyond kBytesMax; a resolution then uses region::assumed_context().

#include <functional>
#include <list>
#include <map>
#include <optional>
#include <utility>

#include "crdt/base/bytes.h"

namespace atolldb::http {

class ListedConflicts {
 public:
  static constexpr size_t kBytesMax = 8u << 20;

  struct Listed {
    Bytes context;         // of the first listing
    bool changed = false;  // a later listing showed other values, so it is unknown which ones the user saw
  };

  void note(const Bytes& id, const Bytes& context) {
    if (const auto at = by_id_.find(id); at != by_id_.end()) {
      Listed& listed = at->second->second;
      listed.changed = listed.changed || listed.context != context;
      return;
    }
    by_id_.emplace(id, oldest_first_.insert(oldest_first_.end(), {id, {context}}));
    bytes_ += kEntryBytes + context.size();
    while (bytes_ > kBytesMax) forget(Bytes(oldest_first_.front().first));
  }

  std::optional<Listed> find(const Bytes& id) const {
    const auto at = by_id_.find(id);
    return at == by_id_.end() ? std::nullopt : std::optional(at->second->second);
  }

  void forget(const Bytes& id) {
    const auto at = by_id_.find(id);
    if (at == by_id_.end()) return;
    bytes_ -= kEntryBytes + at->second->second.context.size();
    oldest_first_.erase(at->second);
    by_id_.erase(at);
  }

 private:
  static constexpr size_t kEntryBytes = 192;  // the id twice, and the nodes of the list and the map
  using Entries = std::list<std::pair<Bytes, Listed>>;

  Entries oldest_first_;
  std::map<Bytes, Entries::iterator> by_id_;
  size_t bytes_ = 0;
};

}  // namespace atolldb::http
