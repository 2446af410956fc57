#pragma once
// What a shell keeps from one line to the next: whom it asks, its open clients, its session.

#include <map>
#include <memory>
#include <string>
#include <tuple>

#include "client/client.h"
#include "client/session.h"
#include "crdt/base/bytes.h"

namespace atolldb::tools {

struct ShellState {
  std::string topology_file, context;  // One of them names the shell's cluster.
  std::string key_file;                // The operator has named this key for the whole shell.
  std::string region, node;            // of `use`; both empty: the nearest region
  bool any_region = false;
  bool in_session = false;
  Bytes token;  // of the session
  client::WhenBehind when_behind = client::WhenBehind::wait;
  bool lines_from_input = false;  // standard input holds the commands, and no values

  // Clients by topology, key, region, node, any_region, local, database, deadline, and the quorum: a
  // connection is opened once.
  using Key = std::tuple<std::string, std::string, std::string, std::string, bool, bool, uint8_t, uint32_t,
                         uint8_t, uint8_t, bool, uint8_t>;
  std::map<Key, std::shared_ptr<client::Client>> clients;
};

}  // namespace atolldb::tools
