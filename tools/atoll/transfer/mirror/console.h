#pragma once
// Shows the progress of an import or export with --follow, and takes the operator's cut-over request.
// The console has a thread of its own, so the lag is shown even while the follower waits for a server.
//
// SIGINT and SIGTERM end the process at once, with a message that no cut-over has happened.

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

#include "tools/atoll/transfer/redis/backlog.h"

namespace atolldb::tools::migration {

// From now on, SIGUSR1 asks for the cut-over instead of ending the process.
void await_cut_over_signal();

class Console {
 public:
  enum class Phase : uint8_t { waiting, copying, following, verifying };

  // With `json`, the state is printed as JSON lines on standard output.
  Console(std::string command, const Backlog& backlog, bool json);
  ~Console();
  Console(const Console&) = delete;
  Console& operator=(const Console&) = delete;

  // In the phases `copying` and `verifying`, `done` of about `all` keys have been handled.
  void show(Phase phase, uint64_t done = 0, uint64_t all = 0);
  void count_changes(uint64_t keys);
  // The target keeps this many keys that the source has lost.
  void show_withheld(uint64_t keys);
  // Prints a line that stays.
  void say(const std::string& text);
  // Says how to ask for the cut-over, unless that has been said before.
  void invite();

  bool wants_cut_over() const;
  void dismiss_cut_over();

 private:
  struct State {
    Phase phase = Phase::copying;
    uint64_t done = 0, all = 0, changes = 0, behind = 0, withheld = 0;
    friend bool operator==(const State&, const State&) = default;
  };

  void run();
  void read_input();
  void tick();
  void print(const State& state, Duration lag);
  void clear_line();

  const std::string command_;
  const Backlog& backlog_;
  const bool json_, on_terminal_;
  std::mutex mutex_;  // of the output, and of the fields below
  State state_, seen_, printed_;
  Instant printed_at_, copied_until_;
  bool has_open_line_ = false, has_input_ = true, has_invited_ = false;
  std::atomic<bool> ends_ = false;
  std::thread thread_;
};

}  // namespace atolldb::tools::migration
