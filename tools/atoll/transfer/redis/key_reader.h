#pragma once
// Reads keys whole from one server with DUMP, within the server's ReplyLimits. The reader learns the size of
// each key before it asks for the key, because the size of one key says nothing about the next. A key that
// is too large is read in portions. If the server does not tell sizes and is short of memory, the reader asks
// for one key at a time.

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "region/rdb/entry.h"
#include "tools/atoll/transfer/redis/server.h"

namespace atolldb::tools::migration {

// `index` is the position of the key among the names. `payload` is its DUMP, and empty if it does not exist.
using KeyVisitor = std::function<Status(size_t index, const rdb::Entry& entry, BytesView payload)>;

class KeyReader {
 public:
  // With `may_evict`, a key is read even if its DUMP may exceed the server's `maxmemory`.
  KeyReader(Server& server, uint64_t database, Names names, bool may_evict)
      : server_(server), database_(database), names_(names), may_evict_(may_evict) {}

  // Visits the keys at these positions among the names. Their names must fit into one pipeline.
  Status read(std::span<const size_t> indexes, const KeyVisitor& visit);

 private:
  struct Wanted {
    size_t index = 0;
    uint64_t bytes = 0;  // The memory that the key takes at the server, which its DUMP rarely exceeds.
  };
  using Batch = std::span<Wanted>;

  static Batch take_within(Batch keys, uint64_t bytes);
  Status measure(Batch keys, bool is_exact);
  Status read_measured(Batch keys, const KeyVisitor& visit);
  // Returns nothing if the key may be dumped.
  Result<std::optional<Bytes>> read_if_large(const Wanted& key);
  // Returns false if the server has closed the connection instead of sending the replies.
  // `portions` takes the place of the DUMP of a single key.
  Result<bool> dump(Batch keys, const std::optional<Bytes>& portions, const KeyVisitor& visit);
  Error undeliverable(const Wanted& key) const;

  Server& server_;
  const uint64_t database_;
  const Names names_;
  const bool may_evict_;
};

}  // namespace atolldb::tools::migration
