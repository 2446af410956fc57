#pragma once
// The whole content of one key on its way to a file or a target, and the counts of what an export leaves out.
// The content beyond a few megabytes waits in a temporary file.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "region/rdb/file_writer.h"
#include "region/rdb/output.h"
#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/mirror/fingerprint.h"
#include "tools/atoll/transfer/mirror/finished_jobs.h"

namespace atolldb::tools::migration {

struct Omissions {
  uint64_t siblings = 0;  // These values have lost a conflict, so no plain read returns them.
  uint64_t field_ttls = 0;
  bool is_skipped = false;  // The whole key is left out.
};

class KeyContent {
 public:
  KeyContent(Key key, bool drops_field_ttls) : key_(std::move(key)), drops_field_ttls_(drops_field_ttls) {}

  // Takes the pieces of a dump, and leaves out what has expired or is not shown.
  Status add(crdt::Piece&& piece);
  // Merges the lanes of a stream, and counts the siblings as left out. If Redis cannot hold the key, this
  // fails, or with `skips` makes the key absent.
  Status fit_to_redis(bool skips, std::optional<rdb::SizeForm> form);
  // Returns whether the key is a stream that fits only a server whose form is known.
  bool needs_size_form() const { return !disputed_entry_.empty(); }

  const Key& key() const { return key_; }
  void move_to(uint8_t database) { key_.move_to(database); }
  bool exists() const { return outline_.items > 0; }
  const rdb::Outline& outline() const { return outline_; }
  // Returns at least the size of the key's payload, unless the key is a stream.
  uint64_t bytes() const { return bytes_; }
  const Fingerprint& fingerprint() const { return fingerprint_; }
  const Omissions& omissions() const { return omissions_; }
  // After fit_to_redis(), a stream has this payload in place of its pieces.
  const Bytes& stream_payload() const { return stream_payload_; }

  // Returns the items of a list or a sorted set.
  FinishedJobs::Items take_queued() { return std::exchange(queued_, {}); }
  // Each of these two consumes the pieces.
  Status drain(const std::function<Status(crdt::Piece&&)>& visit);
  Result<Bytes> drain_to_payload(rdb::SizeForm form = rdb::SizeForm::padded);

 private:
  void note(const crdt::Piece& piece);
  Status reject(const std::string& reason, bool skips, const char* remedy = "Correct the key");

  Key key_;
  bool drops_field_ttls_, has_unfit_score_ = false;
  uint64_t now_ms_ = wall_now_ms();  // All pieces expire by the same time.
  rdb::Outline outline_;
  uint64_t bytes_ = 0, siblings_ = 0;
  Fingerprint fingerprint_;
  Omissions omissions_;
  FinishedJobs::Items queued_;
  crdt::Piece first_;
  backup::Spool further_;
  Bytes stream_payload_;
  std::string disputed_entry_;  // This describes an entry with one of rdb::kDisputedLengths.
};

using ContentVisitor = std::function<Status(KeyContent&&)>;

// Returns a visitor that collects the lines of each key.
backup::LineVisitor join_lines(bool drops_field_ttls, ContentVisitor visit);
// An empty payload stands for an absent key. A value that Atoll cannot hold equals no key of Atoll.
Result<Fingerprint> fingerprint_of_payload(KeyView key, uint64_t until_ms, BytesView payload);

// Returns the present limits on the keys that the cluster can take from Redis.
rdb::Limits limits_of(const Cluster& cluster);

// Counts keys, and lists the first few in a message.
struct KeyList {
  uint64_t count = 0;
  std::string lines;

  void add(KeyView key);
};

struct Tally {
  uint64_t keys = 0, siblings = 0, field_ttls = 0;
  KeyList skipped;

  void add(const KeyContent& key);
  void warn(const backup::Arguments& arguments) const;
  backup::JsonObject& describe(backup::JsonObject& object) const;
};

}  // namespace atolldb::tools::migration
