#pragma once
// Indexes the keys of a partition that are in conflict (crdt/deltas/conflict.h), so that listing conflicts
// reads only their rows. The index costs nothing if there are no conflicts. An update can cause a conflict
// only if it writes to the conflict journal, or if it is not *fresh*. An update is fresh if its coordinator
// had seen all that this replica has. Only an update of an indexed key can end a conflict.
//
// An entry may be outdated, so callers check the key's rows. No entry is missing, except while the index is
// being built: after an anti-entropy sync, and when a version with the index first runs. The keys of caches
// have no entries, so the index is also built again when a database becomes or ceases to be a cache.
//
// The entry of a key or field with siblings also names the values that it had when a client may first have
// read them. A resolution without a context saves all other values that it replaces in the conflict journal.
// Only the coordinator knows about reads, so other replicas keep the values with which the conflict began.
//
// An entry's meta key is 'c' partition | hash 8 | database and tag 1 | id 16 | key, with sizes in bytes. The
// database has the upper 4 bits. Tag and id name the *place*: the key's value, an item or the journal. The
// value is empty, or the count of reads (16 bytes) and an encoded context. The key 'c' partition holds the
// incarnation number of the process that last kept the index complete, the mask of the caches (2 bytes), and
// a version.
//
// A long key is stored as its fingerprint, padded to a size that no short key has. Cursors have the whole
// key, so that Access::hide() can judge them.

#include <bitset>
#include <optional>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/deltas/delta.h"
#include "crdt/deltas/difference.h"
#include "crdt/replica/replica.h"
#include "storage/interface/store.h"
#include "topology/topology.h"

namespace atolldb::region {

class ConflictIndex {
 public:
  ConflictIndex(storage::Store& store, const topology::Topology& topology, crdt::Replica& data)
      : store_(store),
        topology_(topology),
        placement_(topology.placement),
        data_(data),
        caches_(topology.cache_databases()) {}

  // Updates the index after `section` was merged. Returns the key's rows ("places") that are newly in
  // conflict. `goes_on` says that a later step merges more of the key.
  std::vector<crdt::RowName> note_merged(const crdt::SectionView& section, bool fresh, storage::Batch& batch,
                                         bool goes_on = false);
  // Returns the number of keys and fields that have siblings.
  size_t open() const { return open_; }
  // Returns the number of places that list lost values. A key's journal is one place.
  size_t lost() const { return lost_; }
  // Returns whether every update of the key has to be checked, even one that can cause no new conflict.
  bool is_watched(KeyView key) const { return watches_any() && watches(placement_.place(key).hash); }
  // Checks all updates of the key until forget_expected(), since the coordinator may lack the key's updates.
  void expect(KeyView key) { expected_.add(placement_.place(key).hash); }
  void forget_expected() { expected_ = {}; }
  // Schedules a new scan of these Merkle tree leaves, because their rows have changed without note_merged().
  void begin_again(const crdt::Leaves& leaves, storage::Batch& batch);

  // Reads are counted only while this node coordinates. `epoch` is its epoch's number then, and 0 otherwise.
  void count_reads_in(uint64_t epoch) { counting_in_ = epoch; }
  void note_read() { ++reads_; }
  // Returns the conflict's values when a client may first have read it, or nothing if there is no conflict.
  std::optional<crdt::NamedContext> first_read(KeyView key, const crdt::RowName& place) const;

  // Recovers the index from a checkpoint. `start` is the incarnation number of the process that wrote it.
  void restore(uint32_t start);
  // Continues to build the index. Checks about `rows_max` rows and entries, and returns their number, or 0 if
  // the index is complete. `found` is called for each newly indexed conflict, such as one from a sync.
  using Found = std::function<void(KeyView key, const crdt::RowName& place)>;
  size_t build(uint32_t start, size_t rows_max, storage::Batch& batch, const Found& found = {});
  // Returns the rows with which build() continues, if it reads rows.
  std::optional<crdt::RowRange> next_rows() const;
  bool whole() const { return step_ == Step::none && caches_ == topology_.cache_databases(); }
  // Returns whether build() has nothing to do.
  bool is_built(uint32_t start) const { return whole() && noted_ == start; }

  struct Entry {
    Key key;
    crdt::RowName place;
  };
  struct Page {
    std::vector<Entry> entries;
    Bytes next;                  // where the next page begins, or empty after the last page
    std::vector<Bytes> orphans;  // the meta keys of entries whose long keys are gone
  };
  // Returns the entries from the cursor `from` on. An empty cursor starts at the first entry.
  Page page(BytesView from, size_t entries_max) const;
  std::vector<crdt::RowName> places_of(KeyView key) const;

 private:
  enum class Step : uint8_t { rows, entries, none };

  // A set of keys by their hashes, which may give false positives.
  struct KeyFilter {
    bool may_have(uint64_t hash) const { return any && bits[hash % bits.size()]; }
    void add(uint64_t hash) {
      bits.set(hash % bits.size());
      any = true;
    }
    bool any = false;
    std::bitset<4096> bits;
  };

  Bytes name_of(const KeyPlace& at, KeyView key, const crdt::RowName& place) const;
  Bytes begin() const;
  Bytes kept_since(uint32_t start) const;
  bool is_of_cache(KeyView key) const { return (caches_ >> key.database() & 1) != 0; }
  bool note(const KeyPlace& at, KeyView key, const crdt::RowName& place, bool in_conflict,
            storage::Batch& batch);
  void look_at_extents(const KeyPlace& at, const crdt::SectionView& section, storage::Batch& batch,
                       std::vector<crdt::RowName>& new_places);
  void look_at_others(const KeyPlace& at, const crdt::SectionView& section, storage::Batch& batch);
  bool look_at(const KeyPlace& at, KeyView key, const crdt::RowName& place, storage::Batch& batch);
  bool set(const KeyPlace& at, KeyView key, const crdt::RowName& place, bool in_conflict,
           storage::Batch& batch);
  Bytes count_of_reads() const;
  Bytes value_of(KeyView key, const crdt::RowName& place) const;
  bool watches_any() const { return listed_.any || expected_.any; }
  bool watches(uint64_t hash) const { return listed_.may_have(hash) || expected_.may_have(hash); }
  void read_again(const crdt::Leaves& leaves);
  std::pair<uint32_t, uint32_t> first_unread() const;
  size_t build_from_rows(size_t rows_max, storage::Batch& batch, const Found& on_found);
  size_t drop_outdated(size_t entries_max, storage::Batch& batch);

  storage::Store& store_;
  const topology::Topology& topology_;
  const Placement& placement_;
  crdt::Replica& data_;
  uint16_t caches_;   // The index leaves out these databases. build() takes the mask from the topology.
  KeyFilter listed_;  // the keys that have or had an entry
  KeyFilter expected_;
  size_t open_ = 0, lost_ = 0;
  Step step_ = Step::none;  // An empty partition has no conflicts.
  crdt::Leaves unread_;     // leaves whose rows have yet to be read
  Bytes cursor_;            // the position that `step_` has reached
  uint32_t noted_ = 0;      // the stored incarnation number of the last process with a complete index
  uint64_t counting_in_ = 0, reads_ = 0;
};

}  // namespace atolldb::region
