#pragma once
// Which updates of a partition are settled (docs/internals/replication.md, rule 7), and which have entered
// and are not: reads wait for these. The key of an update is known if it entered as a delta. An exchange
// brings rows, and only the dots of their updates are known: they are settled in bulk. Owned by Partition.

#include <map>
#include <memory>
#include <unordered_map>
#include <utility>
#include <vector>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

// The unsettled updates of one key, by their numbers in the order in which they entered.
class KeyUnsettled {
 public:
  explicit KeyUnsettled(KeyView key) : key_(key) {}
  const Key& key() const { return key_; }
  // Another key's from now on. Requires: it is empty, and nobody else holds it.
  void begin(KeyView key) { key_ = Key(key); }
  bool empty() const { return first_ == 0; }
  size_t size() const { return empty() ? 0 : 1 + more_.size() - gone_; }
  uint64_t first() const {
    ensure(!empty(), "only a key with unsettled updates has a first one");
    return first_;
  }
  void add(uint64_t number);
  void erase(uint64_t number);  // requires: it is one of them

 private:
  Key key_;
  uint64_t first_ = 0;          // 0: empty
  std::vector<uint64_t> more_;  // ascending
  size_t gone_ = 0;             // how many at the beginning of `more_` are no longer in
};

class Settling {
 public:
  struct Unsettled {
    uint64_t number = 0;
    std::shared_ptr<KeyUnsettled> of_key;
    crdt::Hlc stamp;    // with which it entered here
    bool weak = false;  // this process has acknowledged it (rules 35 and 36)
  };

  // `node_count`: the unsettled updates in all partitions of the node whose keys are known.
  explicit Settling(uint64_t& node_count) : node_count_(node_count) {}

  const crdt::DotSet& settled() const { return settled_; }
  const std::map<Dot, Unsettled>& unsettled() const {
    index();
    return unsettled_;
  }
  bool any_unsettled() const { return !unsettled_.empty() || !unindexed_.empty() || !bulk_.empty(); }
  const crdt::DotSet& bulk() const { return bulk_; }
  // The unsettled updates of a key, or nullptr. A reader that waits keeps the object: updates leave it as
  // they settle, and once it is empty, the key's next update gets another one.
  std::shared_ptr<const KeyUnsettled> unsettled_of(KeyView key) const;
  // The number of the update that entered last.
  uint64_t last_entered() const { return last_entered_; }

  // An update has entered; nothing changes where it is settled, or known, already.
  void enter(const Dot& dot, KeyView key, crdt::Hlc stamp);
  // Like enter(), for a replica that does not coordinate. Such a replica rarely looks its unsettled updates
  // up, so they are indexed only when it does.
  void enter_unindexed(const Dot& dot, KeyView key, crdt::Hlc stamp);
  void mark_weak(const Dot& dot) {
    index();
    if (const auto at = unsettled_.find(dot); at != unsettled_.end()) at->second.weak = true;
  }
  void settle(const Dot& dot);
  // Settles those of the updates that the clock has. False: all of them were settled.
  bool settle(const crdt::DotSet& dots, const crdt::DotSet& clock);
  void restore(crdt::DotSet&& settled) { settled_ = std::move(settled); }
  // The clock has changed as a whole: what it has, and is neither settled nor known by key, is bulk.
  void recount(const crdt::DotSet& clock);
  void clear();

 private:
  using Place = std::map<Dot, Unsettled>::iterator;
  struct Unindexed {
    Dot dot;
    Key key;
    crdt::Hlc stamp;
    uint64_t number = 0;
  };
  // Indexing changes nothing that a caller can observe.
  void index() const {
    if (!unindexed_.empty()) const_cast<Settling*>(this)->index_all();
  }
  void index_all();
  bool add(const Dot& dot, KeyView key, crdt::Hlc stamp, uint64_t number);
  Place remove(Place at);
  std::shared_ptr<KeyUnsettled> find_or_add(KeyView key);

  uint64_t& node_count_;
  crdt::DotSet settled_;  // part of the clock
  uint64_t last_entered_ = 0;
  using All = std::map<Dot, Unsettled>;
  using ByKey = std::unordered_map<KeyView, std::shared_ptr<KeyUnsettled>, KeyHash, KeyEqual>;
  All unsettled_;
  std::vector<Unindexed> unindexed_;  // They have entered after all that are in `unsettled_`.
  ByKey by_key_;                      // views of the keys in the objects
  // What has left them, for the next updates: their memory is most of what an update costs here.
  static constexpr size_t kSparesMax = 64, kUnindexedKeptMax = 128;
  std::vector<All::node_type> spare_;
  std::vector<ByKey::node_type> spare_keys_;
  crdt::DotSet bulk_;
};

}  // namespace atolldb::region
