#include "wan/io/counted_message.h"

#include <cstring>
#include <new>
#include <utility>
#include <zmq.hpp>

namespace atolldb::wan {
namespace {

// Stands in front of the bytes in one allocation.
struct Owner {
  std::shared_ptr<ByteGauge> queue;
  size_t size;
  std::shared_ptr<const Bytes> frame;
};

void release(void*, void* hint) {
  auto* owner = static_cast<Owner*>(hint);
  owner->queue->subtract(owner->size);
  owner->~Owner();
  ::operator delete(hint);
}

}  // namespace

zmq::message_t counted_message(std::string_view head, BytesView body, const std::shared_ptr<ByteGauge>& queue,
                               std::shared_ptr<const Bytes> frame) {
  const size_t size = head.size() + body.size();
  const bool copies = frame == nullptr || !head.empty();
  void* memory = ::operator new(sizeof(Owner) + (copies ? size : 0));
  new (memory) Owner{queue, size, std::move(frame)};
  // ZeroMQ only reads the bytes.
  char* bytes = copies ? static_cast<char*>(memory) + sizeof(Owner) : const_cast<char*>(body.data());
  if (!head.empty()) std::memcpy(bytes, head.data(), head.size());
  if (copies && !body.empty()) std::memcpy(bytes + head.size(), body.data(), body.size());
  queue->add(size);
  return {bytes, size, &release, memory};
}

}  // namespace atolldb::wan
