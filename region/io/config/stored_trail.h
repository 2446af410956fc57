#pragma once
// Owns a node's audit trail, writes its events to the log, and keeps them in the file `events` of the data
// directory. A thread with its own copy of the events replaces the file, so the event loop neither encodes
// the trail nor waits for the disk. After a failed write, the thread tries again every second.
// Meanwhile the file is named `events.incomplete`, which takes no disk space and tells the next start of the
// gap.

#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>

#include "crdt/base/log.h"
#include "region/services/audit/trail.h"

namespace atolldb::region {

class StoredTrail {
 public:
  // Reads the file. A damaged file is logged and set aside, because the other nodes have the same events.
  StoredTrail(std::string data_directory, const std::string& node, const std::string& region, uint64_t random,
              EventLog& log);
  // Writes the remaining events.
  ~StoredTrail() { trail_.end_bursts(true); }

  audit::Trail& trail() { return trail_; }

 private:
  void read();
  void write_until(const std::stop_token& stop);
  void write(const audit::EventSet& events);

  const std::string directory_, node_;
  EventLog& log_;
  audit::Trail trail_;
  std::mutex mutex_;
  std::condition_variable_any added_;
  audit::EventSet unwritten_;  // This is guarded by mutex_, and stays bounded while the disk hangs.
  bool has_failed_ = false;    // Only the thread uses this.
  std::jthread writer_;
};

}  // namespace atolldb::region
