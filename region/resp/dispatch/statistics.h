#pragma once
// Counts commands and error replies of all Redis connections of a node, for INFO commandstats and errorstats.
// One thread. Counting a command is an addition in an array; only an error looks up its first word.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/time.h"
#include "region/request/lookups.h"
#include "region/resp/dispatch/cross_slot_log.h"

namespace atolldb::resp {

// Counts the cluster port's commands with keys, by where they went.
struct Routed {
  uint64_t local = 0, forwarded = 0, redirected = 0;
  bool operator==(const Routed&) const = default;
};

using region::Lookups;
using region::LookupsByDatabase;

class Statistics {
 public:
  struct OfCommand {
    uint64_t calls = 0;
    uint64_t rejected = 0;  // wrong number of words: the command did not begin
    uint64_t failed = 0;    // answered with an error
    Duration time;          // from the beginning to the answer, of all calls together
  };

  Statistics();

  // Whoever drives the connections says what time it is.
  void set_now(Instant now) { now_ = now; }
  Instant now() const { return now_; }

  // `command`: Command::number. Errors that are written from here on are the command's, until another one
  // begins or goes on.
  void begin(uint16_t command) {
    ++commands_[command].calls;
    current_ = command;
  }
  void go_on(uint16_t command) { current_ = command; }
  void end(uint16_t command, Instant begun) {
    commands_[command].time = commands_[command].time + (now_ - begun);
  }
  void reject(uint16_t command) { ++commands_[command].rejected; }
  // The next error is no command's.
  void leave() { current_ = kNone; }
  // An error reply is written.
  void fail(BytesView text);
  // Sets the counts of commands, lookups and errors to zero.
  void reset();

  // A blocking pop begins or ends its wait.
  void note_blocked() { ++blocked_clients_; }
  void note_unblocked() { --blocked_clients_; }
  uint64_t blocked_clients() const { return blocked_clients_; }

  // A queue entry has to wait for an earlier write of another group. reset() keeps this count.
  void note_delayed_entry() { ++delayed_entries_; }
  uint64_t delayed_entries() const { return delayed_entries_; }

  const std::vector<OfCommand>& commands() const { return commands_; }  // by Command::number
  const std::map<std::string, uint64_t, std::less<>>& errors() const { return errors_; }  // by first word
  uint64_t errors_total() const { return errors_total_; }

  Routed routed;  // reset() keeps these counts.
  // The port shares these counts with the node's scripts and transactions.
  std::shared_ptr<LookupsByDatabase> lookups = std::make_shared<LookupsByDatabase>();
  uint64_t commands_before_reset = 0;  // INFO subtracts this number from a total that must never fall.
  CrossSlotLog cross_slot;

 private:
  static constexpr uint16_t kNone = UINT16_MAX;

  std::vector<OfCommand> commands_;
  uint16_t current_ = kNone;
  Instant now_;
  std::map<std::string, uint64_t, std::less<>> errors_;
  uint64_t errors_total_ = 0, blocked_clients_ = 0, delayed_entries_ = 0;
};

}  // namespace atolldb::resp
