#pragma once
// The format versions of rows, deltas, log records and requests, and the features that depend on them. A
// program reads all formats up to kForms, but writes only those of releases: 2, 3, 7, 14, 15, 16 and 17.
//
// To add a format, name its features here, raise kForms, storage::kDirectoryFormatMax and
// topology::kFirstFormatMax, and use each feature only where Compatibility allows it.

#include <cstdint>

namespace atolldb::region {

// The value of a feature is the format of the first release that has the feature.
enum class Feature : uint8_t {
  // Version 0.3
  syncs_by_difference = 3,
  packed_dots = 3,
  shared_dots = 3,  // The rows of one update may share a dot.
  script_lookups = 3,
  // Version 0.4
  transactions = 7,
  region_changes = 7,
  self_healing = 7,
  weak_quorums = 7,
  adaptive_timeouts = 7,
  peer_reports = 7,   // A node tells its peers its status and its hot keys.
  ordered_types = 7,  // These are sorted sets, lists and decimal totals.
  floors = 7,
  pubsub = 7,
  omitted_values = 7,  // An Append omits a SET's value if its receiver has forwarded that SET.
  // Version 0.5
  safe_expiry = 14,  // Writes leave expired values in place.
  // When a counter's old running totals are merged, those of its first incarnation stay separate (rule 40).
  whole_totals = 14,
  open_drafts = 14,     // A coordinator keeps a transaction's draft between its requests (rule 24).
  long_names = 14,      // Keys may exceed 480 bytes, and members and field names 64 KiB.
  woken_pops = 14,      // A blocked client marks the pop that follows its wake-up (rule 43).
  receipts = 14,        // Updates carry the replies to their requests (rule 46).
  copies = 14,          // A coordinator runs RENAME, COPY and SORT, and an open draft shows its TTL.
  fast_guard = 14,      // A guarded SET or INCR takes the fast path, and has a short receipt.
  groups = 14,          // Keys may be placed by slots, and an update may then change several keys of a group.
  checked_writes = 14,  // These are writes with idempotency keys or entity tags (rule 58).
  copy_waits = 14,      // Clients can wait until other regions hold their writes (rule 57).
  cluster_port = 14,    // Nodes announce what they lead, and a stopping node hands over early (rule 56).
  streams = 14,
  bit_operations = 14,  // These include the operations on HyperLogLogs.
  score_bounds = 14,    // Concurrent writes of ZADD GT or LT merge by their maximum or minimum.
  field_ttls = 14,
  kept_ttls = 14,  // A TTL reaches concurrent writes that keep the TTL, and concurrent increments of a field.
  cluster_users = 14,  // The nodes replicate the users (rule 61).
  slow_log = 14,
  change_feed = 14,
  audit_trail = 14,
  invitations = 14,
  shared_reads = 14,  // Reads of several keys travel as one message for each node (rule 66).
  // Version 0.6
  // A script that could flush a database names its user for the audit trail (rule 63).
  script_senders = 15,
  omitted_sources = 15,  // Forwarded requests and bundles do not repeat the sources of scripts (rule 23).
  // Nodes refuse a topology from a command that would drop the settings of the change feed (rule 22).
  checked_proposals = 15,
  sentinels = 15,      // A node without a cluster port announces what it leads, too (rule 56).
  inviters = 15,       // An invitation names the key that has made it (rule 62).
  command_rules = 15,  // Users have ACL rules on commands (rule 61).
  list_versions = 15,  // Reads show one of the lists that regions have written whole (rule 68).
  agreed_time = 15,    // Nodes report and log the agreed time and its lead (rule 67).
  sibling_basis = 15,  // A sibling names the increments or the TTL on which it builds (rules 54 and 69).
  node_streams = 15,   // Two nodes number their updates across partitions (rule 72).
  link_lanes = 15,     // Links within a region carry segments, and headers report slow disks (rules 80, 81).
  consumer_activity = 15,  // A stream's consumer records its last delivery apart from its last contact.
  found_items = 15,        // An Append describes the items that its update replaces.
  packed_items = 15,       // A large update compresses its items, and a checkpoint may hold it half merged.
  woken_moves = 15,        // The wait of a BLMOVE names its destination.
  read_barriers = 15,      // A follower answers its own clients' reads after a barrier (rule 73).
  race_reports = 15,  // Regions compare their pops and locks, and a node's status names the keys of races.
  extents = 15,       // Strings that are changed in place are stored in extents (rule 84).
  // Version 0.7
  clock_probes = 16,           // Nodes read clocks by round trips, and a lead can shrink (rule 67).
  bundled_pops = 16,           // A coordinator keeps a bundle's pops behind woken clients (rule 43).
  paced_links = 16,            // Two nodes of different regions share one paced stream (rule 97).
  rollback_checks = 16,        // Peers tell a running node how far it had come (rule 102).
  matching_coordinators = 16,  // Regions of equal size prefer corresponding coordinators (rule 93).
  streamed_syncs = 16,         // A sync keeps several chunks in flight (rule 94).
  database_settings = 16,      // A database can be a cache, and its deletes can win (rules 106 and 107).
  exact_backups = 16,          // Dumps and the change feed give backups every value with its expiry time.
  string_patches = 16,         // With several regions, a change of a string in extents is a patch (rule 84).
  copied_sums = 16,            // A copy of a counter has a mark, so that it conflicts with an equal copy.
  commits_across_groups = 16,  // Transactions on several groups use a two-phase commit (rule 108).
  // Version 0.8
  health = 17,           // Heartbeats carry the health of their sender (rule 109).
  node_watermarks = 17,  // Watermarks for sessions are raised once per node, and are logged (rule 110).
  key_fences = 17,       // A fence removes a whole key of any type, or a range of keys (rule 107).
  slow_links = 17,       // Nodes report lasting delays, and a slow node hands its partitions over (rule 20).
  volatile_caches = 17,  // A cache can spare its keys without a TTL (rule 106).
  passed_uses = 17,      // Followers tell coordinators which keys of caches they have read (rule 106).
  resumed_syncs = 17,  // Senders hold their logs for a sync, which resumes after a restart (rules 113, 115).
  transaction_stamps = 17,  // A transaction has one timestamp, and orders its moves (rules 117 and 118).
  cluster_backups = 17,     // The cluster runs and watches its backups (rule 120).
  wide_updates = 17,        // The groups of a partition take part in a commit together (rule 108).
  copied_item_sums = 17,    // A copied number in a field or score has the mark of `copied_sums`.
  shared_reads_without_siblings = 17,  // A shared read declines a key with siblings (rule 66).
};

constexpr uint32_t format_of(Feature feature) { return static_cast<uint32_t>(feature); }

inline constexpr uint32_t kForms = 17;  // This is the newest format that this program reads.
// Nodes ignore peers that read only older formats. Such peers know neither TTLs nor databases.
inline constexpr uint32_t kFormsOfOldestPeer = 2;
// An agreement on this format or a later one is final. The data directory gets the format's number, so that
// older programs refuse the directory, and nodes refuse peers that run older programs.
inline constexpr uint32_t kFormsFinalFrom = 3;

}  // namespace atolldb::region
