#pragma once
// The connections that have sent MONITOR, and the lines that wait for them. The number of monitors, the
// length of a line and each monitor's buffer are bounded. No line contains a password.

#include <cstdint>
#include <map>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::resp {

struct Command;
struct Node;
struct Session;

struct Monitor {
  static constexpr size_t kCountMax = 16, kBytesMax = 8U << 20;

  const Session* session = nullptr;
  Bytes lines = {};  // Once this exceeds kBytesMax, lines are dropped, and the monitor is disconnected.
};

// The monitors by Endpoint::handle. The owner of a connection erases its entry before the session ends.
using Monitors = std::map<uint64_t, Monitor>;

// Shows an admitted command to the node's monitors. The commands of a transaction are shown with its EXEC.
void show_to_monitors(const Node& node, const Session& session, const Command& command,
                      const std::vector<BytesView>& words);

}  // namespace atolldb::resp
