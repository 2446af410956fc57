#pragma once
// What the runs of a set have in common: from which clusters, loads and faults a seed draws. Read from a TOML
// file, whose keys have the names and sections of the fields below. Each may be left out. A span is a number
// or [least, most]; an error names file, line and column.
// A run without a scenario file draws its own scenario (swarm.h).

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/base/prng.h"
#include "crdt/base/result.h"
#include "region/core/state/clear_steps.h"

namespace atolldb::sim {

// From least to most, both included.
struct Span {
  uint64_t least = 0, most = 0;
  uint64_t draw(Prng& dice) const { return least + dice.below(most - least + 1); }
};

struct Quorum {
  uint32_t n = 3, r = 2, w = 2;
};

enum class LoadKind : uint8_t {
  register_,     // strings that are set, deleted and read
  counter,       // adds with request ids, read
  set,           // elements that are added once, removed and read
  churn,         // a few elements that are added and removed again and again
  mixed,         // one key as a number, an adder and a set, deleted and made anew; G7 does not judge it
  collection,    // large sets, cleared and filled; likewise
  map,           // fields that are set, deleted and read, and others that are added to
  conditional,   // sets with and without NX and XX
  restored,      // strings that are set, deleted and read, and whose conflicts are written back
  expiring,      // strings that expire after some seconds
  dated,         // keys of every type, in several databases, that live for seconds to minutes
  gone,          // queues, keys that expire, cleared sets and dropped conflicts, and walks over all that
  scripts,       // Lua scripts on keys of their own (script_key.h)
  reset,         // counters that are also set and deleted
  renewed,       // counters that get a TTL, and are then set without one and incremented further
  transactions,  // transactions and watches on keys of their own (transaction_load.h)
  sorted_sets,   // sorted sets and decimal increments (zset_load.h)
  lists,         // queues on keys of their own (list_load.h)
  groups,        // transfers and queues on several keys; it needs slots (group_load.h)
  count_
};
inline constexpr size_t kLoadKinds = static_cast<size_t>(LoadKind::count_);

struct Load {
  LoadKind kind{};
  uint32_t weight = 1;
  Span keys{1, 6};
  Span value_bytes{1, 40};
  uint32_t reads_percent = 35, deletes_percent = 8;
};

struct Scenario {
  std::string name;
  // The chance of each kind of load and fault, where the scenario names none. No file sets these two fields.
  uint32_t chosen_percent = 33;
  std::vector<Load> first_loads;  // beside the chosen ones
  // [cluster]
  Span regions{1, 4}, nodes{1, 6}, partitions{1, 8};
  bool by_slots = false;
  uint16_t whole_databases = kUsualWholeDatabases;  // This counts only with `by_slots`.
  Span spare_regions{0, 0};                         // of the regions: the fault "add region" brings them
  Span spares{0, 0};  // of the nodes: they come with later topology files, which are applied then
  std::vector<Quorum> quorums{{3, 2, 2}, {3, 2, 2}, {3, 2, 2}, {3, 1, 3}, {3, 3, 1},
                              {5, 3, 3}, {4, 2, 3}, {1, 1, 1}, {2, 1, 2}};
  Span memtable_kib{128, 1024}, log_kib{64, 4096};
  uint64_t walked_max = region::kWalkedMax;  // entries that a node's walks pass at once
  Span link_bytes_per_second{0, 0};  // of each connection between regions, which loses nothing; 0: no limit
  std::optional<uint64_t> backlog_sync_bytes;  // see WorldOptions; nothing: each seed draws a threshold
  std::optional<uint64_t> sync_chunk_bytes;    // If this is empty, each seed draws a size.
  bool fast_folds = false;                     // in every run, and not only in half of them
  Span out_after_s{0, 0};                      // 0: there are no stewards
  // [run]
  Span seconds{10, 60}, operations_per_second{5, 60}, clients_per_region{1, 4};
  uint32_t moving_percent = 15;  // of the clients
  uint32_t local_reads_percent = 5;
  uint32_t sessions_percent = 50;  // of the clients: they carry tokens
  uint32_t weak_percent = 0;       // of the clients: they ask for R = 1, W = 1 or a sloppy quorum
  bool long_names = false;         // The keys of most loads are long, and so are a few members.
  bool backup = false;             // the story of backup_story.h runs beside the loads
  bool extents = false;            // The clients of extent_story.h and fence_story.h run, too.
  bool caches = false;             // The clients and faults of cache_story.h run beside the loads.
  bool commits = false;            // The clients of commit/story.h run beside the loads.
  bool streams = false;            // The clients of stream_story.h run beside the loads.
  bool feed = false;               // The writers and readers of feed_story.h run beside the loads.
  // This share of the clients are programs of releases 0.3 and 0.4, which do not guard their writes (rule
  // 46). Without a value, each seed draws a share.
  std::optional<uint64_t> old_clients_percent;
  // [[load]]; none: each kind, some of them in each run
  std::vector<Load> loads;
  // [faults], keys `kinds` (an empty list: no faults) `every_ms` (the mean time between two faults) and
  // `clocks_off_s`
  std::vector<std::string> faults;   // kinds; none: all, some of them in each run
  std::vector<std::string> without;  // kinds that are not drawn; for tests
  Span fault_every_ms{300, 5000};
  uint64_t clocks_off_s = 8 * 3600;  // at most, to either side
  bool no_faults = false;
};

// Errc::invalid: "FILE:LINE:COLUMN: found ..., expected ...". Errc::io: the file cannot be read.
Result<Scenario> load_scenario(const std::string& path);
Result<Scenario> parse_scenario(std::string_view toml, std::string_view file);

}  // namespace atolldb::sim
