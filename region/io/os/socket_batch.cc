#include "region/io/os/socket_batch.h"

#include <liburing.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>

#include "crdt/base/ensure.h"

namespace atolldb::region {
namespace {

constexpr unsigned kAtOnce = 128;

using Kind = SocketOperation::Kind;

void run_alone(SocketOperation& operation) {
  do
    operation.result =
        operation.kind == Kind::send
            ? ::send(operation.fd, operation.bytes, operation.size, MSG_DONTWAIT | MSG_NOSIGNAL)
            : ::recv(operation.fd, operation.bytes, operation.size, MSG_DONTWAIT);
  while (operation.result < 0 && errno == EINTR);
  if (operation.result < 0) operation.result = -errno;
}

bool knows_sockets(io_uring& ring) {
  const std::unique_ptr<io_uring_probe, void (*)(io_uring_probe*)> probe(io_uring_get_probe_ring(&ring),
                                                                         io_uring_free_probe);
  return probe && io_uring_opcode_supported(probe.get(), IORING_OP_SEND) != 0 &&
         io_uring_opcode_supported(probe.get(), IORING_OP_RECV) != 0;
}

}  // namespace

struct SocketBatch::Ring {
  ~Ring() {
    if (open) io_uring_queue_exit(&ring);
  }

  // What does not wait is carried out within the call.
  void run(std::span<SocketOperation> operations) {
    for (SocketOperation& operation : operations) {
      io_uring_sqe* entry = io_uring_get_sqe(&ring);
      if (operation.kind == Kind::send)
        io_uring_prep_send(entry, operation.fd, operation.bytes, operation.size, MSG_DONTWAIT | MSG_NOSIGNAL);
      else
        io_uring_prep_recv(entry, operation.fd, operation.bytes, operation.size, MSG_DONTWAIT);
      io_uring_sqe_set_data(entry, &operation);
    }
    for (size_t done = 0; done < operations.size();) {
      const int result = io_uring_submit_and_wait(&ring, static_cast<unsigned>(operations.size() - done));
      ensure(result >= 0 || result == -EINTR || result == -EAGAIN || result == -EBUSY,
             "io_uring takes what it was given");
      io_uring_cqe* entry = nullptr;
      unsigned head = 0, count = 0;
      io_uring_for_each_cqe(&ring, head, entry) {
        static_cast<SocketOperation*>(io_uring_cqe_get_data(entry))->result = entry->res;
        ++count;
      }
      io_uring_cq_advance(&ring, count);
      done += count;
    }
  }

  io_uring ring{};
  bool open = false;
};

SocketBatch::SocketBatch(bool at_once) {
  if (!at_once) return;
  auto ring = std::make_unique<Ring>();
  ring->open = io_uring_queue_init(kAtOnce, &ring->ring, 0) == 0;
  if (ring->open && knows_sockets(ring->ring)) ring_ = std::move(ring);
}

SocketBatch::~SocketBatch() = default;

void SocketBatch::run(std::span<SocketOperation> operations) {
  while (ring_ && operations.size() > 1) {
    const size_t count = std::min<size_t>(operations.size(), kAtOnce);
    ring_->run(operations.first(count));
    operations = operations.subspan(count);
  }
  for (SocketOperation& operation : operations) run_alone(operation);
}

}  // namespace atolldb::region
