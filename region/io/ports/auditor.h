#pragma once
// Records the requests of all client ports in the audit trail. The Gate owns this object, and shows it only
// transactions and the operations with the trait kAudited, so other requests cost nothing. The user and the
// address come from the connection, and never from the request.

#include <map>
#include <tuple>
#include <unordered_map>

#include "region/io/ports/client_server.h"
#include "region/resp/protocol/parser.h"
#include "region/services/audit/trail.h"

namespace atolldb::region {

// Clients that have not authenticated are the user `default`, as in Redis.
audit::Actor actor_for(const Access& access, Who who, std::string address);

class Auditor {
 public:
  explicit Auditor(audit::Trail& trail) : trail_(trail) {}

  // Takes a request that `access` has admitted. Fails for a report that its sender may not make.
  Status begin(Instant now, const Access& access, const ClientServer::Accepted& accepted, audit::Actor actor);
  // Returns an event without an actor for each write in the transaction that resolves a conflict.
  std::vector<audit::Event> find_resolutions(const Request& transaction);
  void record_if_done(const node::ClientId& client, audit::Event event, bool needs_count = false);
  // Records the request's event, or removes the keys that the client may not read from a list of events.
  void answered(const Access& access, const node::ClientId& to, Response& response);
  bool awaits_answers() const { return !pending_.empty() || !readers_.empty(); }

 private:
  struct Pending {
    audit::Event event;
    bool needs_count = false;  // The request has changed nothing if its reply counts 0.
  };
  struct Run {
    Instant recorded, latest;
    Bytes prefix = {};  // The recorded prefix covers all requests of the run.
  };

  Status take_report(const Access& access, const ClientServer::Accepted& accepted, audit::Actor&& actor);
  void note_bulk(Instant now, audit::Actor&& actor, std::string_view text, BytesView prefix);

  audit::Trail& trail_;
  resp::CommandParser parser_;
  // These are requests in flight, by their routes.
  std::unordered_map<Bytes, std::vector<Pending>> pending_;
  std::unordered_map<Bytes, Who> readers_;
  // Many requests of one user, host and purpose are one event.
  std::map<std::tuple<std::string, std::string, std::string_view>, Run> runs_;
};

}  // namespace atolldb::region
