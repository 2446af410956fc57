#pragma once
// One key as it would be after some requests, and the single update that has their effect
// (docs/internals/replication.md, rule 23). Batched writes, scripts and transactions all run on a KeyDraft.
//
// Invariants:
// - The stored replica is never changed. Its owner merges no update of the key while the draft exists.
// - All requests see the same time, which is that of the draft's timestamp.
// - After roll_back(), the draft is as it was at the matching savepoint().

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/replica/draft.h"
#include "region/request/request.h"

namespace atolldb::region {

class KeyDraft {
 public:
  struct Setting {
    Dot first_dot;  // The writes get provisional dots from this one on (crdt::Draft).
    crdt::Hlc stamp;
    crdt::DotSharing sharing = crdt::DotSharing::within_rows;
    // If the stored replica is given here, the first write runs on it, which is faster than on a copy. That
    // write is not metered, and the update must be taken under `first_dot`.
    crdt::Replica* direct = nullptr;
  };
  class Meter {
   public:
    // Counts a row that is read or written. If this returns false, the caller has to roll back.
    virtual bool count(BytesView row, bool written) = 0;

   protected:
    ~Meter() = default;
  };

  KeyDraft(const crdt::Replica& stored, KeyView key, const Setting& setting);

  const Key& key() const { return key_; }
  crdt::Hlc stamp() const { return setting_.stamp; }
  // Returns the previous meter, or nullptr.
  Meter* set_meter(Meter* meter) { return std::exchange(meter_, meter); }
  // Returns the replica that shows the writes so far.
  crdt::Replica& data();

  Response perform(const Request& request);
  // These are the two halves of perform() for a write. prepare() changes nothing.
  Result<crdt::Mutation> prepare(const Request& write);
  void apply(const Request& write, crdt::Mutation& mutation);

  // Savepoints nest. Each one ends with release(), which keeps the writes since, or with roll_back().
  void savepoint();
  void release();
  void roll_back();
  // Returns whether anything was written since the latest open savepoint, or at all if there is none.
  bool has_writes() const { return layers_.back()->has_writes; }
  // Returns whether commands on siblings were combined in a way that one update cannot express.
  bool needs_several_updates() const { return layers_.back()->siblings == Siblings::impossible; }
  size_t rows_changed() const;
  // Returns the latest expiry time that has influenced a request, or 0.
  uint64_t passed() const;

  // These two require that no savepoint is open. prepare_update() does the work of take_update() for
  // `rows_max` rows, and returns true when all rows are done. No request may follow it.
  bool prepare_update(size_t rows_max);
  // Returns nothing if the writes leave the key as it is.
  std::optional<crdt::Delta> take_update(const Dot& dot);

 private:
  // What the writes so far mean for commands on siblings.
  enum class Siblings : uint8_t { unwritten, written, left_standing, impossible };
  // The writes between two savepoints. A crdt::Draft cannot undo writes, so each layer has its own, which
  // lies over the layers beneath it.
  struct Layer {
    std::optional<crdt::Draft> rows;  // This is created when it is first needed.
    std::vector<Request> writes;      // These are kept only if a layer beneath has writes.
    Siblings siblings = Siblings::unwritten;
    bool has_writes = false;
  };

  Layer* written_beneath() const;
  crdt::Draft& rows();
  void note_siblings(const Request& write);
  std::unique_ptr<Layer> pop();

  const crdt::Replica& stored_;
  const Key key_;
  const Setting setting_;
  Meter* meter_ = nullptr;
  std::vector<std::unique_ptr<Layer>> layers_;  // This is never empty.
  std::optional<crdt::Delta> only_write_;       // A direct write stays here until a request follows.
  uint64_t passed_ = 0;                         // the value of passed() for the layers that are gone
};

}  // namespace atolldb::region
