#include "region/core/state/pending_buffer.h"

#include <algorithm>
#include <new>
#include <type_traits>

#include "crdt/base/canary.h"
#include "region/core/state/preload.h"

namespace atolldb::region {

void PlainWrite::note_layout(const crdt::strings::PlainDelta& set) {
  layout = {static_cast<uint32_t>(set.context.data() - delta.data()),
            static_cast<uint32_t>(set.context.size()), static_cast<uint32_t>(set.live.data() - delta.data()),
            static_cast<uint32_t>(set.live.size()), set.until_ms};
}

std::optional<crdt::strings::PlainDelta> PlainWrite::as_plain_set() const {
  if (layout.live_bytes == 0) return crdt::strings::read_plain(delta);
  return crdt::strings::PlainDelta{key, dot, delta.substr(layout.context_at, layout.context_bytes),
                                   delta.substr(layout.live_at, layout.live_bytes), layout.until_ms};
}

// The chunk that was emptied last is the most likely to be in the processor's cache.
bool PendingBuffer::begin_chunk() {
  if (!spares_.empty()) {
    current_ = spares_.back();
    spares_.pop_back();
    return true;
  }
  if (chunks_.size() == kChunksMax) return false;
  buckets_.resize(kBuckets);
  current_ = chunks_.emplace_back(std::make_unique<Chunk>()).get();
  return true;
}

PendingBuffer::Slot* PendingBuffer::add(const PlainWrite& write) {
  static_assert(std::is_trivially_destructible_v<Slot> && offsetof(Chunk, bytes) % alignof(Slot) == 0);
  const size_t exact = sizeof(Slot) + write.key.size() + write.bytes() + write.found_items.size();
  const size_t bytes = (exact + alignof(Slot) - 1) / alignof(Slot) * alignof(Slot);
  if (bytes > kWriteBytesMax) return nullptr;
  if ((current_ == nullptr || current_->used + bytes > kChunkBytes) && !begin_chunk()) return nullptr;
  char* next = &current_->bytes[std::exchange(current_->used, current_->used + bytes)];
  ++current_->writes;

  Slot*& bucket = buckets_[KeyHash()(write.key) % kBuckets];
  auto* const slot = new (next) Slot{nullptr, bucket, &bucket, current_, write};
  if (bucket != nullptr) bucket->link = &slot->next_in_bucket;
  bucket = slot;

  next += sizeof(Slot);
  // GCC 12 compiles std::ranges::copy() of a view into a loop over single bytes.
  const auto keep = [&next](BytesView view) {
    return BytesView(std::exchange(next, next + view.copy(next, view.size())), view.size());
  };
  slot->write.key = {keep(write.key.bytes()), write.key.database()};
  slot->write.delta = keep(write.delta);
  slot->write.receipts = keep(write.receipts);
  slot->write.found_items = keep(write.found_items);
  preload_bytes(next, 2 * sizeof(Slot));
  return slot;
}

void PendingBuffer::remove(Slot& slot) {
  *slot.link = slot.next_in_bucket;
  if (slot.next_in_bucket != nullptr) slot.next_in_bucket->link = slot.link;
  if (--slot.chunk->writes > 0) return;
  slot.chunk->used = 0;
  if (slot.chunk != current_) spares_.push_back(slot.chunk);
}

bool PendingBuffer::has(KeyView key) const {
  for (const Slot* slot = buckets_[KeyHash()(key) % kBuckets]; slot != nullptr; slot = slot->next_in_bucket)
    if (slot->write.key == key) return !canary("buffer_hides_key");
  return false;
}

void PendingBuffer::free_spare_chunks() {
  spares_.clear();
  std::erase_if(chunks_, [this](const auto& chunk) { return chunk->writes == 0 && chunk.get() != current_; });
}

void PendingQueue::push(const Epoch& epoch, const PlainWrite& write) {
  if (epoch != epoch_ || write.dot != Dot{first_.actor, first_.counter + size_}) unpack();
  PendingBuffer::Slot* const slot = buffer_.add(write);
  if (slot == nullptr) {
    unpack();
    return unpack_(epoch, write);
  }
  if (empty()) {
    epoch_ = epoch;
    first_ = write.dot;
  }
  (empty() ? front_ : back_->next_of_partition) = slot;
  back_ = slot;
  ++size_;
  bytes_ += static_cast<uint32_t>(write.bytes());
}

void PendingQueue::pop() {
  ensure(!empty(), "only a buffered write can leave the buffer");
  --size_;
  ++first_.counter;
  bytes_ -= static_cast<uint32_t>(front_->write.bytes());
  buffer_.remove(*std::exchange(front_, front_->next_of_partition));
}

void PendingQueue::unpack_if_among(const crdt::DotSet& dots) {
  const crdt::DotSet::Entry* entry = empty() ? nullptr : dots.find(first_.actor);
  if (entry != nullptr && entry->last() >= first_.counter) unpack_all();
}

void PendingQueue::unpack_all() {
  while (!empty()) {
    const PlainWrite& write = front_->write;
    pop();
    unpack_(epoch_, write);
  }
}

}  // namespace atolldb::region
