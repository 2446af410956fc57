#pragma once
// One connection's settings of CLIENT TRACKING, which decide whose keys the node's Tracker follows. The
// object lives until its connection ends, even if tracking is turned off. connection/caching.h orders the
// invalidations with the replies.

#include <memory>
#include <vector>

#include "region/services/tracking/tracker.h"

namespace atolldb::resp {

struct Command;
struct Node;
struct Session;

class Tracking {
 public:
  enum class Mode : uint8_t { off, every_read, opt_in, opt_out, broadcast };
  struct Settings {
    Mode mode = Mode::off;
    bool no_loop = false;
    uint64_t redirect_id = 0;  // The id is 0 without a redirection.
  };

  // Creates the session's object if it has none.
  static Tracking& open(Session& session, const Node& node);
  Tracking(std::shared_ptr<tracking::Tracker> of_node, uint64_t handle);
  Tracking(const Tracking&) = delete;
  Tracking& operator=(const Tracking&) = delete;
  ~Tracking();

  bool is_on() const { return settings.mode != Mode::off; }
  void turn_off();
  // Returns the cache of the connection that gets the invalidations, or null if that connection has ended.
  tracking::Cache* target() const;
  // CLIENT CACHING makes an exception for the next command or transaction.
  void make_exception() { excepts_next_ = !is_executing_; }
  bool excepts_next() const { return excepts_next_; }
  // Returns whether the client may cache the reply of the next command, if that command is a read.
  bool covers_next(const Session& session) const;

  struct Reads {
    std::vector<KeyView> keys;
    bool any = false;  // A script may read without naming a key.
    bool has_script = false;
  };
  // Returns the cacheable reads of the next command. For EXEC, these are the reads of the transaction.
  // `command` may be null.
  Reads reads_of(const Command* command, const std::vector<BytesView>& words, const Session& session,
                 const Node& node) const;
  // Counts the next command, and tracks its reads.
  void begin(const Command* command, const Reads& reads, const Session& session, const Node& node);
  // Invalidates a key that a running script has read without naming it. If the key is unknown, the
  // connection has to close after the script's reply.
  void note_untracked_read(std::optional<Bytes> key);
  // Commands are numbered from 1.
  uint64_t commands() const { return commands_; }
  uint64_t last_read() const { return last_read_; }
  bool has_unknown_reads() const { return has_unknown_reads_; }

  const std::shared_ptr<tracking::Tracker> tracker;
  tracking::Cache& cache;
  Settings settings;

 private:
  uint64_t commands_ = 0, last_read_ = 0;
  bool excepts_next_ = false, excepts_transaction_ = false;
  bool has_unknown_reads_ = false;
  bool is_executing_ = false;  // The latest command is EXEC.
};

}  // namespace atolldb::resp
