#pragma once
// The names of the keys that have changed at the source and have not been copied since. Listeners add names,
// the follower takes them, and the console reads the lag, each on its own thread.
//
// The backlog is bounded. If it overflows, or a listener may have missed a change, it is broken: it takes no
// more names until reset(), and the follower has to compare all keys.

#include <cstdint>
#include <mutex>
#include <optional>
#include <unordered_set>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"

namespace atolldb::tools::migration {

class Backlog {
 public:
  struct Taken {
    std::vector<Bytes> names;
    Instant heard_until;  // Every write that the source had acknowledged by then has been reported.
  };
  struct Lag {
    uint64_t keys = 0;
    Instant copied_until;  // Atoll has every write that the source had acknowledged by then.
    bool is_broken = false;
  };

  explicit Backlog(size_t bytes_max = 64u << 20) : bytes_max_(bytes_max) {}

  // Requires: no listener is running.
  void reset(size_t listeners);

  void add(Bytes&& name);
  void note_heard(size_t listener, Instant until);
  void fail(const Error& why);

  // The names count toward the lag until finish() is called.
  Result<Taken> take();
  // `postponed` of all names that were ever taken are still to be copied.
  void finish(uint64_t postponed, Instant copied_until);

  Lag lag() const;

 private:
  void fail_locked(const Error& why);

  const size_t bytes_max_;
  mutable std::mutex mutex_;
  std::unordered_set<Bytes> names_;
  size_t bytes_ = 0;
  std::vector<Instant> heard_until_;
  uint64_t taken_ = 0;
  Instant copied_until_;
  std::optional<Error> broken_;
};

}  // namespace atolldb::tools::migration
