#pragma once
// Reads the keys of an MGET, or of a run of pipelined GETs and MGETs, with one request before these commands
// begin (docs/internals/replication.md, rule 66). Owned by Connection.
//
// The commands stay in the connection's input until the response arrives. They then begin like all other
// commands, and pass the same checks. A command whose keys were all found replies at once, and any other
// command sends its usual requests.
//
// Invariants:
// - The commands have arrived before the request leaves, and no earlier command is in flight.
// - Once a command has to send its usual requests, so have the later commands on its groups.
// - The findings are used only while the response is being delivered, so a connection never stores them.

#include <bitset>
#include <optional>
#include <span>

#include "region/request/findings.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/protocol/parser.h"

namespace atolldb::resp {

class ReadAhead {
 public:
  static constexpr uint32_t kNumber = 1U << 29;  // No other request of a connection has this number.

  // The connection's input, from the next command on. `at` counts all earlier bytes.
  struct Input {
    BytesView bytes;
    uint64_t at;
    const CommandParser& first;  // This parser has parsed the next command.
  };

  explicit ReadAhead(const Node& node) : node_(node) {}

  bool may_begin_with(const Command& command) const {
    return state_ == State::idle && command.has(Command::kReadsAhead);
  }
  // Returns the request, if the next commands are worth one. Requires: may_begin_with(), and no command is
  // in flight.
  std::optional<Request> try_begin(const Input& input, size_t commands_max, const Session& session);
  bool is_waiting() const { return state_ == State::waiting; }
  // `response` has to live until end_delivery().
  void begin_delivery(const Response& response);
  void end_delivery();
  void cancel() { state_ = State::idle; }

  // Returns whether the response that is being delivered covers the command at this byte of the input.
  bool covers(uint64_t at) const { return state_ == State::delivering && at == next_at_ && at < end_at_; }
  // Announces the next command. The functions below refer to that command.
  void note_command(uint64_t at, const CommandParser& command, uint8_t database) {
    if (state_ == State::delivering) covers(at) ? take_findings(command, database) : end_delivery();
  }
  Instant start_time() const { return state_ == State::delivering ? began_ : node_.statistics->now(); }
  bool has_reply() const { return reply_.has_value(); }
  // Requires: has_reply().
  void write_reply(const Command& command, size_t keys, Writer out) const;

 private:
  enum class State : uint8_t { idle, waiting, delivering };
  struct Run {
    Bytes keys, name;
    const Command* row = nullptr;  // The row of `name` is kept, because most runs repeat one command.
    size_t key_count = 0, commands = 0, input_bytes = 0;
  };

  bool suits(const Session& session) const;
  bool try_add(Run& run, const CommandParser& command, const Session& session) const;
  void take_findings(const CommandParser& command, uint8_t database);

  const Node& node_;
  State state_ = State::idle;
  Instant began_;
  uint64_t next_at_ = 0, end_at_ = 0;
  crdt::Reader findings_{{}};
  std::optional<BytesView> reply_;  // These findings begin with those of the announced command.
  size_t asked_keys_ = 0, used_keys_ = 0;
  uint8_t database_ = 0;  // The announced command reads this database.
  bool has_fallen_back_ = false;
  std::bitset<256> fallen_back_;  // by partition, modulo the size
  // After attempts that were mostly in vain, more and more runs are skipped.
  uint8_t runs_to_skip_ = 0, next_skip_ = 0;
};

}  // namespace atolldb::resp
