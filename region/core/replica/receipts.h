#pragma once
// The replies of a partition's latest guarded writes, and the ids that inquiries have cancelled (rule 46 of
// docs/internals/replication.md). Both travel in the `request_id` of an update, and are kept in memory. The
// idea is that of completion records in RIFL (Lee, Park, Kejriwal, Matsushita and Ousterhout, 2015). Owned by
// RequestIds.
//
// Invariant: each receipt or cancellation of an update in the version vector is kept, or its id was made at
// or before the time in forgotten() or RequestIds::forgotten_ms().

#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "crdt/deltas/delta.h"
#include "region/core/formats/entry.h"
#include "region/request/request_receipt.h"

namespace atolldb::region {

class Receipts {
 public:
  static constexpr uint64_t kKeptSeconds = 60;
  static constexpr size_t kNodeBytesMax = 64U << 20;
  static constexpr size_t kReplyBytesMax = 2U << 20;  // The receipt of a larger reply has only its id.

  // The ids that were made up to these times may be missing.
  struct Forgotten {
    uint64_t any_ms = 0, cancelled_ms = 0;
  };
  struct Found {
    Dot dot;
    Bytes reply;  // This is empty if the reply was too large.
  };

  // A copy would append to the same buffer.
  Receipts() = default;
  Receipts(Receipts&&) = default;
  Receipts& operator=(Receipts&&) = default;

  // -- The `request_id` of an update

  static bool are_in(BytesView request_id);
  // Adds the write's receipt. The update's delta has `delta_bytes`, and the two must fit into one message.
  static void append(Bytes& request_id, const Request& write, const Response& reply, size_t delta_bytes);
  // Returns the receipt of a plain increment with the result `sum`, or of a plain SET if `sum` is empty.
  static Bytes short_receipt(const Request& write, BytesView sum);
  static Bytes cancellation_of(const Request& inquiry);
  // Returns what a replica keeps when it merges the update. The receipts of a superseded write are void.
  static BytesView kept_of(BytesView request_id, Verdict verdict);
  // Returns the outcome of a superseded write. A guarded write leaves no conflict record, as it is repeated.
  static crdt::Delta superseded(const crdt::Delta& delta, BytesView request_id);

  // -- What this replica keeps

  // Requires: are_in().
  void add(BytesView request_id, const Dot& dot);
  // Returns where add() will probably write (preload.h).
  const void* tail() const { return open_.encoded.buffer.get() + open_.encoded.end; }
  // These two require has_receipt_id().
  std::optional<Found> find(const Request& request) const;
  bool is_cancelled(const Request& request) const;
  const Forgotten& forgotten() const { return forgotten_; }
  size_t bytes() const { return bytes_; }
  // Ages the receipts by a second. A process that is paused therefore forgets nothing.
  void pass_second();
  void forget_oldest(size_t bytes);

  // -- Pages, which checkpoints and syncs hold. An empty page has nothing to say.

  // A slice is a part of an append-only buffer. Its bytes never change.
  struct Slice {
    std::shared_ptr<char> buffer;
    uint32_t begin = 0, end = 0;
    BytesView view() const { return {buffer.get() + begin, size()}; }
    size_t size() const { return end - begin; }
  };
  struct Page {
    Forgotten forgotten;
    size_t updates = 0;
    std::vector<Slice> slices = {};
    Bytes encode() const;  // Any thread may call this while receipts come and go.
  };
  // Returns a page with the newest receipts, which declares all others forgotten.
  Page page_for_checkpoint() const;
  // Returns the page that begins at `cursor`, which is 0 at first. Sets the cursor to 0 after the last page.
  Bytes page_for_sync(uint64_t& cursor) const;
  // Adds the page's receipts, except those of the updates in `known`.
  void adopt(BytesView page, const crdt::DotSet& known);

 private:
  // A block holds consecutive updates of one second in the encoding of a page. Blocks are saved, sent and
  // forgotten as a whole. Consecutive blocks share a buffer, so that a page consists of few slices.
  struct Block {
    Slice encoded;
    uint32_t updates = 0, second = 0;
    Forgotten up_to_here;  // the effect of forgetting this block and all earlier blocks
  };

  size_t blocks() const { return closed_.size() + (open_.updates > 0 ? 1 : 0); }
  const Block& block(size_t index) const { return index < closed_.size() ? closed_[index] : open_; }
  void close_block();
  void begin_buffer(size_t bytes_min);
  Page page(size_t begin, size_t end, const Forgotten& forgotten) const;
  void forget_first();

  Block open_;                           // This block follows `closed_`, and its `second` is the present.
  size_t bytes_ = 0, buffer_bytes_ = 0;  // the memory of all blocks, and the size of the open block's buffer
  Forgotten forgotten_;
  std::multiset<Bytes, std::less<>> cancelled_;
  std::deque<Block> closed_;
  uint64_t dropped_ = 0;  // the number of forgotten blocks
};

}  // namespace atolldb::region
