#pragma once
// The messages with which a replica learns whether it may answer its clients' reads from its own rows
// (docs/internals/replication.md, rule 73). message.h lists their type numbers.

#include <cstdint>
#include <vector>

#include "crdt/base/ids.h"

namespace atolldb::region {

struct AskReadPoints {
  uint64_t token = 0;
  bool has_sessions = false;  // At least one of the reads belongs to a session (rule 18).
  std::vector<PartitionId> partitions;
  std::vector<uint64_t> used =
      {};  // The sender has read the keys of caches that have these hashes (rule 106).
  [[gnu::flatten]] void fields(auto& io) {
    io(token, has_sessions, partitions);
    io.behind(!used.empty(), used);
  }
};

// Describes the state in which the coordinator would have read a partition.
struct ReadPoint {
  // This is a hash of the epoch, and of the version vector without the coordinator's own actor. The value 0
  // says that the reads must be forwarded.
  uint64_t fingerprint = 0;
  uint64_t applied = 0;   // The coordinator has applied exactly this many first updates of its own actor.
  uint32_t pending = 0;   // This many further updates wait for their verdicts.
  uint64_t seen = 0;      // Response::seen
  uint64_t ahead_ms = 0;  // The partition's time is this far ahead of ReadPoints::time_ms.
  [[gnu::flatten]] void fields(auto& io) { io(fingerprint, applied, pending, seen, ahead_ms); }
};

struct ReadPoints {
  uint64_t token = 0;
  uint64_t time_ms = 0;           // The sender judges by this time whether keys have expired.
  bool strings_only = false;      // Reads of collections may have to wait for woken clients (rule 43).
  std::vector<ReadPoint> points;  // The order is that of the question.
  void fields(auto& io) { io(token, time_ms, strings_only, points); }
};

}  // namespace atolldb::region
