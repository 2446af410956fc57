#pragma once
// Tracks which updates of a partition are committed (docs/internals/replication.md, rule 7), and which are
// logged here (have *entered*) but uncommitted, so that reads can wait for them. An update that arrives as a
// delta has known keys. An anti-entropy sync brings rows and dots without saying which dot belongs to which
// key, so its updates are committed in bulk. Owned by Partition.

#include <map>
#include <memory>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "region/core/replica/spare_nodes.h"
#include "region/core/state/pending_buffer.h"

namespace atolldb::region {

// The uncommitted updates of one key, each identified by its sequence number in the order of arrival.
class KeyUncommitted {
 public:
  explicit KeyUncommitted(KeyView key) : key_(key) {}
  const Key& key() const { return key_; }
  // Reuses the object for another key. Requires: the object is empty, and nobody else holds it.
  void begin(KeyView key) { overwrite_key(key_, key); }
  bool empty() const { return first_ == 0; }
  size_t size() const { return empty() ? 0 : 1 + more_.size() - gone_; }
  uint64_t first() const {
    ensure(!empty(), "only a key with uncommitted updates has a first one");
    return first_;
  }
  bool contains(uint64_t number) const;
  void add(uint64_t number);
  void erase(uint64_t number);  // Requires: the number was added.

 private:
  Key key_;
  uint64_t first_ = 0;          // 0 if there is no update
  std::vector<uint64_t> more_;  // ascending
  size_t gone_ = 0;             // This many numbers at the front of `more_` have been erased.
};

class Commits {
 public:
  struct Uncommitted {
    uint64_t number = 0;
    std::shared_ptr<KeyUncommitted> of_key;
    crdt::Hlc stamp;    // the timestamp with which this replica logged the update
    bool weak = false;  // This process has told the client OK before the commit (rules 35 and 36).
    std::vector<std::shared_ptr<KeyUncommitted>> of_more_keys = {};

    bool is_among(const std::shared_ptr<const KeyUncommitted>& updates) const {
      return updates->contains(number);
    }
  };

  using All = std::map<Dot, Uncommitted>;
  using ByKey = std::unordered_map<KeyView, std::shared_ptr<KeyUncommitted>, KeyHash, KeyEqual>;
  struct Spares {
    SpareNodes<All> updates;
    SpareNodes<ByKey> keys;
  };

  // `node_count` counts the uncommitted updates with known keys in all partitions of the node.
  Commits(uint64_t& node_count, PendingQueue& buffered) : node_count_(node_count), buffered_(buffered) {}
  void share_spares(std::shared_ptr<Spares> spares) { spares_ = std::move(spares); }

  const crdt::DotSet& committed() const { return committed_; }
  const std::map<Dot, Uncommitted>& uncommitted() const {
    buffered_.unpack();
    return uncommitted_;
  }
  bool any_uncommitted() const { return !uncommitted_.empty() || !buffered_.empty() || !bulk_.empty(); }
  bool is_uncommitted(const Dot& dot) const { return buffered_.contains(dot) || uncommitted_.contains(dot); }
  size_t count_uncommitted() const { return buffered_.size() + uncommitted_.size(); }
  // Returns nullptr unless is_uncommitted().
  const Uncommitted* find(const Dot& dot) const;
  // Returns the uncommitted updates that a sync has brought. Their keys are unknown.
  const crdt::DotSet& bulk() const { return bulk_; }
  // Returns the uncommitted updates of a key, or nullptr. A waiting reader keeps the object, from which
  // updates are removed as they commit. Once the object is empty, the key's next update gets a new object.
  std::shared_ptr<const KeyUncommitted> uncommitted_of(KeyView key) const;
  // Returns the sequence number of the update that arrived last.
  uint64_t last_entered() const { return last_entered_; }

  // Records a newly logged update as uncommitted. Does nothing if the update is committed or known already.
  void enter(const Dot& dot, KeyView key, crdt::Hlc stamp, std::span<const Key> more_keys = {});
  // These three count a write of the PendingQueue. The first one returns the write's sequence number.
  uint64_t note_buffered() {
    ++node_count_;
    return ++last_entered_;
  }
  void note_unpacked(const PlainWrite& write) {
    --node_count_;
    add(write.dot, write.key, write.stamp, write.arrival);
  }
  void commit_buffered(const Dot& dot) {
    --node_count_;
    committed_.insert(dot);
    has_changed = true;
  }
  void mark_weak(const Dot& dot) {
    buffered_.unpack();
    if (const auto at = uncommitted_.find(dot); at != uncommitted_.end()) at->second.weak = true;
  }
  void mark_committed(const Dot& dot);
  // Dots that the version vector `clock` lacks are ignored.
  void mark_committed(const crdt::DotSet& dots, const crdt::DotSet& clock);
  void restore(crdt::DotSet&& committed, crdt::DotSet&& applied_by_quorum) {
    committed_ = std::move(committed);
    applied_by_quorum_ = std::move(applied_by_quorum);
  }
  // Recomputes bulk(): the updates of the version vector that are neither committed nor known by key.
  void recount(const crdt::DotSet& clock);
  void clear();

  // Returns this region's updates that W replicas have durably applied, and that some replica or region may
  // still lack. A conditional write is included only once W replicas have applied its result (rule 12).
  const crdt::DotSet& applied_by_quorum() const { return applied_by_quorum_; }
  void note_applied_by_quorum(const crdt::DotSet& dots) {
    if (applied_by_quorum_.covers(dots)) return;
    applied_by_quorum_.join(dots);
    has_changed = true;
  }
  void forget_applied(const crdt::DotSet& confirmed) { applied_by_quorum_.subtract(confirmed); }

  bool has_changed = false;  // The next checkpoint has something new to save.

 private:
  using Place = std::map<Dot, Uncommitted>::iterator;
  bool add(const Dot& dot, KeyView key, crdt::Hlc stamp, uint64_t number);
  Place remove(Place at);
  std::shared_ptr<KeyUncommitted> find_or_add(KeyView key);

  uint64_t& node_count_;
  PendingQueue& buffered_;
  std::shared_ptr<Spares> spares_ = std::make_shared<Spares>();
  uint64_t last_entered_ = 0;
  All uncommitted_;
  crdt::DotSet bulk_;
  crdt::DotSet committed_;  // a subset of the version vector
  ByKey by_key_;            // Its keys are views into the KeyUncommitted objects.
  crdt::DotSet applied_by_quorum_;
};

}  // namespace atolldb::region
