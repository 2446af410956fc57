#pragma once
// What the backup service needs from the daemon or the simulator. No function may block for long.

#include <functional>
#include <optional>
#include <string>

#include "region/services/backups/backup_state.h"

namespace atolldb::backups {

// Runs at most one writer, which is the process that saves the cluster's changes.
class Writer {
 public:
  virtual ~Writer() = default;

  // Requires: the end of the previous writer has been taken.
  virtual void start(const Setting& setting) = 0;
  // Asks the writer to end. take_end() reports that end.
  virtual void stop() = 0;
  // Returns a value once after each start, when the writer has ended. The value is the writer's error. It is
  // empty if the writer was stopped, or has found another writer at work.
  virtual std::optional<std::string> take_end() = 0;
};

struct Host {
  State kept = {};  // The node's disk has this state.
  std::function<Status(const State&)> keep = [](const State&) { return ok(); };
  // This is called with the first setting, and after each change.
  std::function<void(const Setting&)> adopt = [](const Setting&) {};
  Writer* writer = nullptr;  // If there is a writer, it outlives the engine.
};

}  // namespace atolldb::backups
