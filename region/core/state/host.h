#pragma once
// The settings and callbacks that the surrounding process provides to the node.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "region/core/formats/protections.h"
#include "region/core/state/clear_steps.h"
#include "region/core/state/fold_pace.h"
#include "region/request/file_vote.h"
#include "region/request/health.h"
#include "region/request/known_scripts.h"
#include "region/request/request_script.h"
#include "region/services/slow/trace.h"
#include "topology/revision.h"
#include "topology/sentinel_map.h"
#include "topology/slot_map.h"

namespace atolldb::crdt {
class Replica;
}

namespace atolldb::region {

struct Host {
  size_t walked_max = kWalkedMax;             // This is at least 1.
  uint64_t backlog_entries_max = UINT64_MAX;  // This bounds the memory of all backlogs' indexes.
  FoldPace folds;
  size_t key_stamp_slots =
      size_t{1} << 20;  // KeyStamps has so many slots of 8 bytes. This is a power of two.
  uint32_t written_format_max = UINT32_MAX;  // The node writes as if a peer read only this format.
  bool guards_plain_sets = true;             // the setting `guard_plain_sets` (rule 46)
  // The setting `wait_for_clocks` (rule 67). If it is empty, a node waits only for the clocks of its region.
  std::optional<bool> waits_for_clocks;
  // The setting `return_wait_s` (rule 109). If it is empty, the wait depends on the cluster's first format.
  std::optional<Duration> return_wait;
  HealthSigns health{HealthState::avoid, HealthReason::joining};  // node::Readiness keeps this up to date.
  // Readiness sets this as soon as the node cannot serve its region's clients, before the node is `down`.
  bool is_cut_off = false;
  // If set, this observer learns which writes an encoded update combines, and in which order (rule 23).
  std::function<void(BytesView update, const std::vector<const Request*>& writes)> on_batch;
  // If set, this observer sees each page of the change feed, with the data from which the page was read.
  std::function<void(const crdt::Replica& data, const Response& page)> on_changes;
  // The node joins a running cluster, and does nothing until a topology file that lists it is applied.
  bool awaits_file = false;
  // Processes with the same id read the same monotonic clock. The id is 0 if the system does not tell it.
  uint64_t boot_id = 0;
  // Returns how long the machine has been suspended since it booted. The monotonic clock omits that time.
  std::function<Duration()> suspended_time = [] { return Duration{}; };
  // Stores a topology file durably. If this fails, the node keeps its file until peers send the new one
  // again.
  std::function<Status(const topology::Revision&)> keep_file = [](const topology::Revision&) { return ok(); };
  // Stores the node's vote on the next topology file durably.
  std::function<Status(const FileVote&)> keep_vote = [](const FileVote&) { return ok(); };
  // Marks the node's data directory, so that versions which cannot read format `form` refuse to open it.
  // The node repeats the call until it succeeds.
  std::function<Status(uint32_t form)> refuse_older = [](uint32_t) { return ok(); };
  // Durably records which client port protections, such as TLS, are required or waived (protection.h).
  std::function<Status(const ProtectionMemory&)> keep_protection = [](const ProtectionMemory&) {
    return ok();
  };
  // Returns how long the event loop has waited for events in total. Moves of partitions use that capacity.
  std::function<Duration()> idle_time = [] { return Duration{}; };
  // Returns freed memory to the system at once, because a huge update is about to be copied.
  std::function<void()> release_memory = [] {};
  // Returns whether the topology file with which the node would start on an empty disk lists no peer.
  std::function<bool()> start_file_has_one_node = [] { return false; };
  // Returns what is wrong with the node's TLS certificate, or an empty string.
  std::function<std::string()> certificate_fault = [] { return std::string(); };
  // Returns whether the certificate in use has expired, or is not valid yet.
  std::function<bool()> has_invalid_certificate = [] { return false; };
  // Returns whether clients must use TLS, and the node's certificate has expired.
  std::function<bool()> has_expired_certificate = [] { return false; };
  // Describes the Redis clients that have lately got CROSSSLOT.
  std::function<std::vector<std::string>()> cross_slot_clients = [] { return std::vector<std::string>(); };
  // Names the regions that run as a separate cluster, because one side has declared the other dead.
  std::function<std::vector<std::string>()> regions_apart = [] { return std::vector<std::string>(); };
  // These return the JSON that ClusterReports passes on: the node's status, and the node's copy of a key.
  std::function<Bytes()> status_report = [] { return Bytes("{}"); };
  std::function<Bytes(KeyView)> key_report = [](KeyView) { return Bytes("{}"); };
  // Returns the latest `count` entries of the node's slow log, which ClusterReports passes on, too.
  std::function<Bytes(uint64_t count)> slow_report = [](uint64_t) { return Bytes(); };
  slow::Observer* tracer = nullptr;          // If this is set, it outlives the node.
  std::shared_ptr<Interpreter> interpreter;  // Scripts are refused if this is nullptr.
  // The node's Redis clients may name these scripts by their digests.
  std::shared_ptr<KnownScripts> scripts = std::make_shared<KnownScripts>();
  // Once the node is no longer needed, the process warns its clients first, and starts the drain itself.
  bool gives_notice = false;
  // The node keeps this map up to date. It is null if the node has no cluster port.
  std::shared_ptr<topology::SlotMap> slot_map;
  std::shared_ptr<topology::SentinelMap> sentinel_map;  // The node also keeps this map, unless it is null.
  bool withdraws = false;        // The node is about to stop, and gives up its partitions and slots.
  std::string token_key;         // the fingerprint of the token secret, or empty without a secret
  std::string cluster_key;       // the cluster's public key, or empty without a token secret
  bool stopping = false;         // The process was told to stop, but still serves for a moment.
  std::string access;            // the digest of the users file, or empty without a file
  std::string access_fault;      // the reason why the present users file is not used
  bool admits_everybody = true;  // Any client may write any key, without authentication.
};

}  // namespace atolldb::region
