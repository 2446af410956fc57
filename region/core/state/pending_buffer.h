#pragma once
// Holds the small pending writes of all partitions of a node, parsed and in the order of their arrival, with
// one index of their keys (docs/internals/replication.md, rule 72). In steady operation, a write stays here
// from its log record until its commit, and is in no map of its partition. Work owns the buffer.

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"
#include "crdt/types/strings/plain_set.h"
#include "region/core/formats/entry.h"
#include "storage/interface/store.h"

namespace atolldb::region {

// A pending write of one key that the fast path may be able to apply. The views borrow.
struct PlainWrite {
  // The places of a plain SET's parts within its delta. `live_bytes` is 0 if the delta has not been parsed.
  struct SetLayout {
    uint32_t context_at = 0, context_bytes = 0, live_at = 0, live_bytes = 0;
    uint64_t until_ms = crdt::kNever;
  };

  Dot dot;
  KeyView key;
  BytesView delta, receipts, found_items;
  crdt::Hlc stamp;
  storage::LogPosition at;
  Verdict verdict = Verdict::none;
  bool logged_early = false;
  std::optional<crdt::strings::FoundRow> found = {};
  SetLayout layout = {};
  uint64_t arrival = 0;  // the write's sequence number in Commits

  size_t bytes() const { return delta.size() + receipts.size(); }
  // Requires: the views of `set` point into `delta`.
  void note_layout(const crdt::strings::PlainDelta& set);
  // Returns the write as a plain SET, or nothing if it is another kind of update.
  std::optional<crdt::strings::PlainDelta> as_plain_set() const;
};

class PendingBuffer {
 public:
  // The buffer consists of chunks. A write that is stuck keeps only its own chunk from being reused.
  static constexpr size_t kChunkBytes = 16U << 10, kChunksMax = 256, kWriteBytesMax = 4U << 10;

  size_t chunks() const { return chunks_.size(); }
  void free_spare_chunks();

 private:
  friend class PendingQueue;

  struct Chunk {
    size_t used = 0, writes = 0;
    std::array<char, kChunkBytes> bytes;
  };
  // The bytes to which the write refers follow this header in the chunk.
  struct Slot {
    Slot* next_of_partition = nullptr;
    Slot* next_in_bucket = nullptr;
    Slot** link = nullptr;  // This pointer of the bucket's list refers to the slot.
    Chunk* chunk = nullptr;
    PlainWrite write;
  };
  static constexpr size_t kBuckets = 2048;

  // Returns nullptr if the write is too large, or the buffer is full.
  Slot* add(const PlainWrite& write);
  void remove(Slot& slot);
  bool has(KeyView key) const;
  bool begin_chunk();

  Chunk* current_ = nullptr;
  std::vector<Slot*> buckets_;
  std::vector<Chunk*> spares_;
  std::vector<std::unique_ptr<Chunk>> chunks_;
};

// One partition's writes in the buffer. They have consecutive dots of one actor, and one epoch has made and
// decided them all. A question that the queue cannot answer makes it *unpack* its writes into the maps of
// Commits and ConditionalWrites, which changes nothing that their callers can observe.
class PendingQueue {
 public:
  using Unpack = std::function<void(const Epoch&, const PlainWrite&)>;
  PendingQueue(PendingBuffer& buffer, Unpack unpack) : buffer_(buffer), unpack_(std::move(unpack)) {}
  PendingQueue(const PendingQueue&) = delete;
  PendingQueue& operator=(const PendingQueue&) = delete;
  ~PendingQueue() {
    while (!empty()) pop();
  }

  bool empty() const { return size_ == 0; }
  size_t size() const { return size_; }
  size_t bytes() const { return bytes_; }
  bool contains(const Dot& dot) const {
    return dot.counter - first_.counter < size_ && dot.actor == first_.actor;
  }
  // A key belongs to one partition, so the node's index can answer this.
  bool has(KeyView key) const { return !empty() && buffer_.has(key); }
  uint64_t last_of(const Actor& actor) const {
    return !empty() && actor == first_.actor ? first_.counter + size_ - 1 : 0;
  }
  // Returns the first write if it has this epoch and dot. It stays readable after pop(), until the buffer
  // gets another write or frees its spare chunks.
  const PlainWrite* front_if(const Epoch& epoch, const Dot& dot) const {
    return !empty() && dot == first_ && epoch == epoch_ ? &front_->write : nullptr;
  }

  // Copies the write into the buffer. A write that does not fit is unpacked at once.
  void push(const Epoch& epoch, const PlainWrite& write);
  void pop();
  void unpack() {
    if (!empty()) unpack_all();
  }
  void unpack_if_among(const crdt::DotSet& dots);

 private:
  void unpack_all();

  uint32_t size_ = 0, bytes_ = 0;
  Dot first_;
  Epoch epoch_;
  PendingBuffer::Slot *front_ = nullptr, *back_ = nullptr;
  PendingBuffer& buffer_;
  const Unpack unpack_;
};

}  // namespace atolldb::region
