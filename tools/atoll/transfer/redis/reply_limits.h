#pragma once
// How many bytes of replies a server can hold for the import without harm. Replies count toward `maxmemory`,
// beyond which the server evicts keys or refuses writes, and toward the limits of a client's output, beyond
// which it closes the connection.

#include <cstdint>

#include "tools/atoll/transfer/redis/connection.h"
#include "tools/atoll/transfer/redis/info.h"

namespace atolldb::tools::migration {

class ReplyLimits {
 public:
  // Takes the server's whole INFO, and the names and values of its settings, as far as it reveals them.
  void configure(const Info& info, const std::vector<Reply>& settings);
  // Takes the section "memory" of INFO, and optionally the section "stats".
  void note_memory(const Info& info);
  // Makes batches smaller, for a limit that the server does not reveal. Returns false if they are the
  // smallest.
  bool lower();

  // Returns the size that the replies to one pipeline may have together. It leaves room for other clients.
  uint64_t batch_bytes() const;
  // Returns the size of the largest single reply that fits below `maxmemory`.
  uint64_t reply_bytes_max() const;
  // Returns the size beyond which the server may close the connection.
  uint64_t output_bytes_max() const { return output_bytes_; }
  // Whether the replies for any keys, however large, fit below `maxmemory`.
  bool has_room_for_all_keys() const { return free_bytes_ / 2 >= used_bytes_; }
  // Whether the server has so little free memory that reply_bytes_max() will grow when it is full.
  bool is_nearly_full() const { return reply_bytes_max() < maxmemory_ / 100; }

 private:
  static constexpr uint64_t kUnlimited = UINT64_MAX;

  uint64_t output_bytes_ = kUnlimited, free_bytes_ = kUnlimited, maxmemory_ = 0, used_bytes_ = 0;
  bool ignores_maxmemory_ = false, is_full_ = false;
};

}  // namespace atolldb::tools::migration
