#pragma once
// A private copy of one key that buffers the writes of several requests, and turns them into a single update
// (docs/internals/replication.md, rule 23). A GroupDraft has one for each key that it uses.
//
// Invariants:
// - The stored replica is never changed. Its owner merges no update of the key while the draft exists.
// - All requests see the same time, which is that of the draft's timestamp.
// - After roll_back(), the draft is as it was at the matching savepoint().
// - Changes in the string buffer belong to the top layer, and enter its rows before anything else uses them.

#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/replica/draft.h"
#include "region/core/operations/bit_operations.h"
#include "region/core/operations/grant_list.h"
#include "region/request/request.h"

namespace atolldb::region {

class KeyDraft {
 public:
  struct Setting {
    Dot first_dot;  // The writes get consecutive provisional dots, starting with this dot (crdt::Draft).
    crdt::Hlc stamp;
    crdt::DotSharing sharing = crdt::DotSharing::within_rows;
    // If this points to the stored replica, the requests up to the first write run on that replica, which is
    // faster than on a copy. The Meter then counts only their results.
    crdt::Replica* direct = nullptr;
    crdt::Origin origin = {};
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
  const crdt::Origin& origin() const { return setting_.origin; }
  const Dot& first_dot() const { return setting_.first_dot; }
  void set_meter(Meter* meter) { meter_ = meter; }
  void end_direct_access() { setting_.direct = nullptr; }
  // Returns a view of the replica that includes the draft's writes so far.
  crdt::Replica& data();

  // If `grants` is given, it sees the result of a write. See also crdt::Replica::removal_limit().
  Response perform(const Request& request, GrantList* grants = nullptr, size_t removal_limit = SIZE_MAX);
  // These are the two halves of perform() for a write. prepare() changes nothing. The draft must not be read
  // between the two calls.
  Result<crdt::Mutation> prepare(const Request& write, size_t removal_limit = SIZE_MAX);
  void apply(const Request& write, crdt::Mutation& mutation);

  // Prepares a write that clears a large key, `rows_max` items at a time, and returns true at the end. The
  // write must then follow and succeed, or the caller has to roll back.
  bool prepare_clear(crdt::ClearProgress& progress, size_t rows_max);

  // Returns whether perform() runs the request on the string buffer, which is cheaper than its two halves. It
  // may load the buffer to find that out.
  bool choose_buffer(const Request& request);
  // Frees the string buffer unless it has changes.
  void trim_buffer() {
    if (!has_buffered_changes()) buffer_.reset();
  }
  // These count the bytes that have been copied into the string buffer, and the requests that have changed
  // it.
  size_t loaded_bytes() const { return loaded_bytes_; }
  uint64_t buffered_changes() const { return buffer_ ? buffer_->changes + buffer_->ttl_changes : 0; }

  // Savepoints nest. Each ends with release(), which keeps its writes, or roll_back(), which drops them.
  void savepoint();
  void release();
  void roll_back();
  // Makes release() cheap, and the first roll_back() costly, while the draft is small. Requires: nothing has
  // been written.
  void expect_releases() { shares_rows_ = true; }
  // Ends the effect of expect_releases() for the savepoints that are opened from now on.
  void stop_sharing() { shares_rows_ = false; }
  size_t savepoints() const { return layers_.size() - 1; }
  // These three let the caller end a large savepoint in steps. If earlier writes precede the savepoint, the
  // draft records the savepoint's writes. Instead of release(), the caller may then take those writes, roll
  // back, and perform them again. prepare_roll_back() frees `rows_max` rows, and returns true at the end.
  bool records_writes() const { return written_beneath() != nullptr; }
  std::list<Request> take_writes() { return std::exchange(layers_.back()->writes, {}); }
  bool prepare_roll_back(size_t rows_max);
  // Returns whether anything was written since the latest open savepoint, or at all if there is none.
  bool has_writes() const { return layers_.back()->has_writes || has_buffered_changes(); }
  bool has_any_writes() const { return has_writes() || records_writes(); }
  // Returns whether any write so far makes the transactions fail that watch the key.
  bool has_changes() const { return layers_.back()->has_changes; }
  // Returns whether reads of siblings, or SETs with a context, were combined with other writes in a way that
  // one update cannot express.
  bool needs_several_updates() const { return layers_.back()->siblings == Siblings::impossible; }
  // Returns whether the context in this response to Op::siblings names a write of the draft.
  bool is_provisional(const Response& siblings) const;
  // Makes any further write need another update. Returns false if the update will have packed items, which
  // GroupDraft::preview() cannot show. Requires: no savepoint is open.
  bool try_seal();
  size_t rows_changed() const;
  // Estimates the size of the buffered values. A short request, such as SETRANGE, can write a large value.
  size_t value_bytes() const;
  // Returns the latest expiry time whose passing has affected the result of a request, or 0.
  uint64_t passed() const;

  // The next three functions require that no savepoint is open. prepare_update() builds `rows_max` more rows
  // of the update ahead of take_update(), and returns true when all are built. No request may run after it.
  bool prepare_update(size_t rows_max);
  // Returns the combined update under `dot`, or nothing if the writes leave the key unchanged.
  std::optional<crdt::Delta> take_update(const Dot& dot);
  bool only_removes();

 private:
  // Tracks which further writes can share the update (note_siblings()). None can after `sealed`.
  enum class Siblings : uint8_t { unwritten, written, sealed, impossible };
  // A layer holds the writes between two savepoints. A crdt::Draft cannot undo writes, so each layer has its
  // own crdt::Draft on top of the layers beneath, and a rollback drops the layer. After expect_releases(), a
  // new layer takes over the rows beneath instead, and a rollback repeats the earlier writes.
  struct Layer {
    std::unique_ptr<crdt::Draft> rows;  // created on first use
    // The delta of a first write that used Setting::direct. It moves into `rows` when another request
    // follows, unless that request only sets further items, whose parts are then appended.
    std::optional<crdt::Delta> only_write;
    bool only_sets_items = false;
    std::list<Request> writes;  // kept only if release() or roll_back() may have to repeat them
    Siblings siblings = Siblings::unwritten;
    bool has_writes = false;
    bool has_changes = false;
    bool has_borrowed =
        false;  // The layer has taken over the rows, and so the writes, of all layers beneath.

    bool shows_writes() const { return has_writes || has_borrowed; }
  };

  bool has_buffered_changes() const { return buffered_changes() > 0; }
  Response perform_on_buffer(const Request& request);
  void flush_buffer();
  std::optional<crdt::Mutation> prepare_beside(const Request& write);
  std::optional<crdt::Delta> take_only_write();
  void enter_delta(const Request& write, crdt::Mutation& mutation);
  void record(const Request& write);
  Layer* written_beneath() const;
  void count_results(size_t bytes, const std::vector<Bytes>& values);
  size_t count_values(const crdt::Delta& delta);
  crdt::Draft& rows();
  void note_siblings(const Request& write);
  std::unique_ptr<Layer> pop();

  const crdt::Replica& stored_;
  const Key key_;
  Setting setting_;
  Meter* meter_ = nullptr;
  std::vector<std::unique_ptr<Layer>> layers_;  // This is never empty.
  uint64_t passed_ = 0;                         // the value of passed() for the layers that have been popped
  // Consecutive operations with the trait kOnStringBytes share this copy of the key's string.
  std::unique_ptr<StringBuffer> buffer_;
  size_t loaded_bytes_ = 0, short_reads_ = 0;
  // A request has found the string in extents, so the buffer is not tried again.
  bool is_in_extents_ = false;
  bool shares_rows_ = false;
  size_t row_bytes_ = 0;     // the size of all rows that the layers have read or written
  size_t shared_bytes_ = 0;  // the size of the writes that have been kept because of `shares_rows_`
  size_t string_bytes_ = 0, item_bytes_ = 0, largest_item_ = 0;  // See value_bytes().
};

}  // namespace atolldb::region
