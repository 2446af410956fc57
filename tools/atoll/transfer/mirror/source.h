#pragma once
// The Redis or the cluster that a mirror follows. A source reads keys, and reports the names of the keys that
// change. Its keys lie in *parts*, whose reports can have gaps separately: a cluster has a part for each
// partition, and a Redis is one part. After any error, only start() may be called.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/mirror/console.h"
#include "tools/atoll/transfer/mirror/side.h"
#include "tools/atoll/transfer/redis/findings.h"

namespace atolldb::tools::migration {

// Describes the events since a bookmark, other than deletions of single keys, that may have removed keys.
struct History {
  bool is_continuous = false;  // The source provably has every write that it had at the bookmark.
  bool is_broken = false;      // The source has had a restart, a failover, a flush or a repair.
  bool has_restarted = false;
  bool has_lost_writes = false;  // The source lacks writes that it had at the bookmark.
  // Returns whether the key's own server or partition has had a restart, a failover or a gap.
  std::function<bool(KeyView)> affects = [](KeyView) { return false; };
};

class Source : public Side {
 public:
  enum class Purpose : uint8_t { copy, compare };
  struct Gap {
    uint32_t part = 0;
    std::string text;
  };
  struct Heard {
    std::vector<Gap> gaps;
    std::string outage;  // This describes a part that has been silent for too long to allow a cut-over.
  };
  using Pause = std::function<Status()>;

  // Empties the backlog. From now on, each change adds a name to the backlog or causes a gap or an error.
  virtual Status start(Console& console) = 0;
  Backlog& backlog() { return backlog_; }
  // Collects changes for a moment. The changes of the `ignored` parts may be left out.
  virtual Result<Heard> listen(const std::vector<bool>& ignored) = 0;
  // Makes the source report all changes up to now as soon as it can.
  virtual Status hurry() = 0;
  // Waits for writes that other regions or a primary have acknowledged. Returns the obstacle to a cut-over,
  // or an empty text.
  virtual Result<std::string> await_writes() = 0;
  // These two translate between keys and the names in the backlog.
  virtual Bytes name_of(KeyView key) const = 0;
  virtual Result<std::vector<Key>> keys_named(Names names) = 0;

  virtual uint32_t parts() const { return 1; }
  virtual uint32_t part_of(KeyView) const { return 0; }
  // Visits each key once, even if the key is absent. The keys must be distinct.
  virtual Status read_keys(Keys keys, Purpose purpose, const ContentVisitor& visit) = 0;
  // Visits every key that exists throughout the call in this half-open range of parts. A key may come twice.
  // The source may call `pause` whenever it has visited all content that it has read.
  virtual Status read_parts(uint32_t first, uint32_t end, Purpose purpose, const ContentVisitor& visit,
                            const Pause& pause) = 0;
  // Fails if the content that has been read for these keys may come from a source that has fallen back to
  // older data. Otherwise bookmark() covers that content from now on, except for keys that must be read
  // again.
  virtual Status check_reads(Keys keys) = 0;
  // Returns whether check_reads() has left the key uncovered, given the time at which the reads began.
  virtual bool must_read_again(KeyView, Instant) const { return false; }
  // Estimates the number of all keys, after `keys` have been read from the first `parts_read` parts.
  virtual uint64_t estimate_keys(uint64_t keys, uint32_t parts_read) const = 0;

  // Returns the number of keys, or any number from `enough` on if the source has so many keys.
  // The count leaves out database d if bit d of `skipped` is set.
  virtual Result<uint64_t> count_keys(uint64_t enough, uint32_t skipped) = 0;
  virtual bool counts_quickly() const { return false; }
  // Returns how many keys the source has evicted since start().
  virtual Result<uint64_t> count_evictions() { return uint64_t{0}; }
  // Returns how many commands the source has run that take items from a list or a sorted set. Returns nothing
  // if the source has no such count.
  virtual Result<std::optional<uint64_t>> count_pops() { return std::optional<uint64_t>(); }
  // Returns a count that rises when clients change selected keys, but not with evictions. The count may start
  // again. Returns nothing if the source has no such count.
  virtual Result<std::optional<uint64_t>> count_writes() { return std::optional<uint64_t>(); }
  // Returns bytes that stand for the source's history up to the latest check_reads() or start().
  virtual Bytes bookmark() const = 0;
  // The bookmark may come from another process. An empty or damaged bookmark proves nothing.
  virtual Result<History> history_since(const Bytes& bookmark) = 0;

 private:
  Backlog backlog_;
};

// All references must outlive the source. `skipped` receives the unsupported keys of the latest comparison.
// If `skipped` is nullptr, an unsupported key is an error.
std::unique_ptr<Source> follow_redis(RedisSource& redis, const Cluster& target, Findings* skipped);
std::unique_ptr<Source> follow_cluster(const Cluster& cluster, const backup::Arguments& arguments,
                                       const backup::Selection& selection, bool drops_field_ttls,
                                       backup::Meter& meter);

}  // namespace atolldb::tools::migration
