#pragma once
// What the clients of a run asked and were told, operation by operation. Times are true time.

#include <cstdint>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/request/request.h"

namespace atolldb::sim {

struct Operation {
  uint32_t id = 0;  // of the plan
  uint32_t client = 0, region = 0;
  region::Op op{};
  Bytes key;
  Bytes value;                  // of a set; of a restore what it found; of a script its text
  std::vector<Bytes> elements;  // of sadd, srem, sismember; the arguments of hset and of a script
  int64_t amount = 0;           // of an add
  bool local = false;           // asked of one replica alone, stale
  uint8_t r = 0, w = 0;         // as in region::Request
  bool session = false;         // it carries its client's token
  uint32_t session_number = 0;  // a client begins anew where it was told too often that regions are behind
  bool carries = false;         // what the session has seen in other regions
  region::OnBehind on_behind{};
  region::Condition condition = region::Condition::none;  // of a set
  uint64_t lives_ms = 0;                                  // of set and expire; 0: for ever

  Instant invoked, returned = Instant::never();
  // Pending until the answer; what never got one stays unknown.
  bool answered = false;
  region::Outcome outcome = region::Outcome::unknown;
  Errc code = Errc::invalid;
  std::string why;  // when not done
  bool found = false, stale = false;
  Bytes shown;                // of get and add; of a script its reply
  std::vector<Bytes> values;  // of smembers
  bool whole = false;         // of smembers: one page with all of it
  int64_t number = 0;
  uint32_t hidden = 0;
  uint64_t stamp = 0;    // of a session's answer; a write that changed something has its update's
  uint32_t machine = 0;  // whom the client asked
  NodeNumber by{};       // who answered
  uint32_t attempts = 0;
  uint64_t asked = 0;    // a bit for each machine that an attempt went to
  bool retried = false;  // of an add: an attempt may have happened that was not the answered one

  Bytes request_id;      // of an add, encoded
  int64_t update = -1;   // of the facts; -1: none is known
  uint32_t holders = 0;  // synced logs that had it when the answer came

  bool done() const { return answered && outcome == region::Outcome::done; }
  bool rejected() const { return answered && outcome == region::Outcome::rejected; }
  // Nothing was set: the answer tells what was there.
  bool condition_failed() const { return condition != region::Condition::none && done() && number == 0; }
  bool open() const { return !done() && !rejected(); }  // unknown: it may take effect at any time, or never
  // The disks that a write needs if it may be acknowledged before its commit; otherwise 0.
  uint32_t weak_copies() const {
    const bool is_weak = w == 1 || (w >= region::kSloppy && op != region::Op::add);
    return is_weak && writes() && condition == region::Condition::none ? w % region::kSloppy : 0;
  }
  // Ordinary reads see a weak write at any later time, or never, like a write without an answer.
  bool is_weak() const { return weak_copies() > 0; }
  bool writes() const {
    return op == region::Op::set || op == region::Op::del || op == region::Op::add ||
           op == region::Op::sadd || op == region::Op::srem || op == region::Op::restore;
  }
};

using History = std::vector<Operation>;

// These name a place, or nothing, instead of a key.
constexpr bool walks_over_keys(region::Op op) {
  return op == region::Op::keys || op == region::Op::conflicts || op == region::Op::scan;
}

// "12.345678 c3@r1 set r0 'v7' -> done": one line for a trace.
std::string describe(const Operation& operation);

}  // namespace atolldb::sim
