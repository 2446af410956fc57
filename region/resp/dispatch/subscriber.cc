#include "region/resp/dispatch/subscriber.h"

#include <algorithm>

namespace atolldb::resp {

Subscriber::~Subscriber() {
  for (const pubsub::Kind kind : pubsub::kKinds)
    for (const Bytes& name : names_[kind]) all_->remove(kind, name, handle_);
}

Result<bool> Subscriber::add(pubsub::Kind kind, BytesView name) {
  if (names_[kind].contains(name)) return false;
  if (const Status added = all_->add(kind, name, handle_); !added) return added.error();
  names_[kind].emplace(name);
  return true;
}

void Subscriber::remove(pubsub::Kind kind, BytesView name) {
  const auto found = names_[kind].find(name);
  if (found == names_[kind].end()) return;
  all_->remove(kind, name, handle_);
  names_[kind].erase(found);
}

int64_t Subscriber::count(pubsub::Kind kind) const {
  if (kind == pubsub::Kind::shard) return std::ssize(names_[kind]);
  return std::ssize(names_[pubsub::Kind::channel]) + std::ssize(names_[pubsub::Kind::pattern]);
}

// Output leaves in order, so the client has read every message that is not among the last bytes.
size_t Subscriber::unread_bytes(size_t output_bytes) const {
  return std::min(unread_bytes_, output_bytes + held_bytes_);
}

size_t Subscriber::note_message(size_t bytes, size_t output_bytes) {
  const size_t before = unread_bytes(output_bytes);
  unread_bytes_ = before + bytes;
  largest_bytes_ = std::max(std::min(largest_bytes_, before), bytes);
  return unread_bytes_ - largest_bytes_;
}

void Subscriber::hold(BytesView message) {
  held_.emplace_back(message);
  held_bytes_ += 1 + message.size();  // with its first byte
}

std::vector<Bytes> Subscriber::take_held() {
  held_bytes_ = 0;
  return std::exchange(held_, {});
}

}  // namespace atolldb::resp
