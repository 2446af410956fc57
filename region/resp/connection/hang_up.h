#pragma once
// Decides whether a connection is closed in place of an error reply, when the region has lost its quorum or
// the node is stopping (docs/operations/connecting.md). Queue workers such as Celery's reconnect after a
// closed connection, but exit on an error that they do not know. Only the commands on which such workers
// depend end this way. All others keep their error codes, because ioredis would repeat them throughout the
// outage.
//
// Invariant: whatever a library may send again after the close is a read, a pop, or a write that is harmless
// to repeat. ioredis repeats the unanswered commands, and redis-py repeats its whole pipeline, including the
// commands that have been answered. Neither restores a watch, a session token or a quorum.

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

class HangUp {
 public:
  // Input has arrived after all earlier commands were answered.
  void note_new_pipeline() {
    has_pipeline_written_ = false;
    pipeline_bytes_ = pipeline_commands_ = 0;
  }
  void note_input(size_t bytes) { pipeline_bytes_ += bytes; }
  // The command begins. The commands within a transaction are not reported.
  void note_command(const Command& command, const std::vector<BytesView>& words, const Session& session);
  // Returns whether the latest command may end with a closed connection.
  bool is_safe() const { return is_safe_; }
  // Returns whether a close in the middle of the pipeline could make the client repeat answered writes.
  // `has_more` says that commands have arrived and not begun.
  bool may_repeat_writes(const Session& session, bool has_more) const;
  // Returns whether the pipeline has written, and is so large that its client may be sending it in pieces.
  bool is_large_write() const {
    return has_pipeline_written_ && pipeline_commands_ > 1 && pipeline_bytes_ >= kPieceBytesMin;
  }

 private:
  static constexpr size_t kPieceBytesMin = 4096;  // redis-py sends pieces of about 6,000 bytes.

  size_t pipeline_bytes_ = 0, pipeline_commands_ = 0;
  bool has_pipeline_written_ = false;
  bool only_pops_ = true;  // All writes of the connection have been blocking pops.
  bool is_safe_ = false;
};

}  // namespace atolldb::resp
