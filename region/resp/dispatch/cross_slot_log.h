#pragma once
// Remembers the latest clients that got CROSSSLOT, for `atoll status`. Some programs only log that error, and
// carry on without their locks or limits. Statistics owns this object.

#include <string>
#include <vector>

#include "crdt/base/time.h"

namespace atolldb::resp {

struct Node;
struct Session;

class CrossSlotLog {
 public:
  // The code that writes an error does not know its client.
  void note_error() { lacks_client_ = true; }
  // Attributes the errors since the previous call to this connection.
  void note_client(const Session& session, const Node& node) {
    if (lacks_client_) record(session, node);
  }
  // Describes the clients of the last ten minutes.
  std::vector<std::string> recent_clients(Instant now) const;

 private:
  struct Refused {
    std::string client;
    Instant at;
  };

  void record(const Session& session, const Node& node);

  std::vector<Refused> refused_;  // The oldest entry comes first.
  bool lacks_client_ = false;
};

}  // namespace atolldb::resp
