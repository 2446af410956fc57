#pragma once
// Builds the commands that a client sends at once, which may end with a transaction, and interprets the
// port's replies to them.

#include <map>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/placement.h"
#include "region/request/request.h"

namespace atolldb::sim {

class RedisBatch {
 public:
  struct Result {
    region::Outcome outcome = region::Outcome::unknown;
    std::map<Bytes, std::vector<Bytes>> reads = {};  // These are the strings that each read has returned.
  };

  // The batch selects the key's database first. `rest` has the arguments behind the key.
  void add(const Bytes& command, const Key& key, const std::vector<Bytes>& rest = {});
  // The result will have this command's reply under the key's name.
  void add_read(const Bytes& command, const Key& key, const std::vector<Bytes>& rest = {});
  // All later commands belong to one transaction.
  void begin_transaction();

  Bytes bytes() const;
  // The outcome is that of the transaction, or else that of the last command. A read before the transaction
  // counts only if all commands before the transaction have succeeded.
  Result interpret(BytesView replies) const;

 private:
  void append(const std::vector<Bytes>& words);

  Bytes bytes_;
  size_t commands_ = 0;
  uint8_t database_ = 0;
  std::optional<size_t> multi_at_;
  std::map<size_t, Bytes> reads_;  // These are the keys of the reads, by the index of their commands.
};

}  // namespace atolldb::sim
