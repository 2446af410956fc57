#pragma once
// Keeps the last working addresses of the topology's host names in the file `addresses` of the data
// directory, so that a node can restart while DNS is down. Each line has a name and a numeric address.
// The file is only a hint: peers prove who they are by their keys, and damaged lines are skipped.
//
// A thread replaces the file, so the event loop never waits for the disk. Neither the thread nor the file
// exists if the topology has no host names.

#include <condition_variable>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "crdt/base/log.h"
#include "topology/topology.h"
#include "topology/working_addresses.h"

namespace atolldb::region {

class StoredAddresses {
 public:
  // Reads the file, and drops the names that `cluster` no longer has.
  StoredAddresses(const std::string& data_directory, const topology::Topology& cluster, std::string node,
                  EventLog& log);

  topology::WorkingAddresses& addresses() { return addresses_; }

 private:
  using Numbers = topology::WorkingAddresses::Numbers;
  void write_soon(const Numbers& numbers);
  void write_until(const std::stop_token& stop);

  const std::string path_, node_;
  EventLog& log_;
  topology::WorkingAddresses addresses_;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::optional<Numbers> unwritten_;  // This is guarded by mutex_.
  std::jthread writer_;
};

}  // namespace atolldb::region
