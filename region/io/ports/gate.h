#pragma once
// The last step of every request before the engine, whatever door it came through: may its sender ask that?
// And what comes back of a list is only what they may read. Refusals are logged, and so is what operators do.

#include <functional>
#include <memory>
#include <string>
#include <unordered_map>

#include "crdt/base/log.h"
#include "region/io/ports/auditor.h"
#include "region/io/ports/client_server.h"
#include "region/request/request_access.h"
#include "topology/topology.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

class Gate {
 public:
  // Both outlive it.
  Gate(const topology::Node& node, EventLog& log) : node_(node), log_(log) {}

  void set_access(std::shared_ptr<const Access> access) { access_ = std::move(access); }
  // Scripts can flush the databases whose bits are set, so their requests get the name of their sender.
  void name_senders_in(uint64_t databases) { flushable_databases_ = databases; }
  // Errc::forbidden: the request is to be answered so.
  Result<Admitted> admit(Instant now, ClientServer::Accepted& accepted);
  // Checks a C++ client's Op::await_items, and makes it a wait like those of the Redis port. `connection` is
  // from ClientServer::connection_of().
  Status adopt_wait(ClientServer::Accepted& accepted, uint64_t connection, uint64_t wall_ms) const;
  // Of every answer, before a door has it.
  void answered(const node::ClientId& to, Response& response);

  // Returns the user and the address of a request that is in flight.
  using SenderOf = std::function<std::pair<Who, std::string>(const ClientServer::Accepted&)>;
  // `trail` outlives the gate. The two functions below require this call.
  void record_in(audit::Trail& trail, SenderOf sender_of);
  audit::Actor actor_of(const ClientServer::Accepted& accepted) const;
  // Records the event when the request is answered, unless it is rejected.
  void record_if_done(const ClientServer::Accepted& accepted, audit::Kind kind, std::string text);

 private:
  struct Asked {
    Who who;
    Op op;
  };
  Status may_come(Instant now, const ClientServer::Accepted& accepted);
  void audit_program(ClientServer::Accepted& accepted);
  Error with_remedy(const ClientServer::Accepted& accepted, const Error& error) const;
  std::string about(const ClientServer::Accepted& accepted, Op op) const;

  const topology::Node& node_;
  EventLog& log_;
  std::shared_ptr<const Access> access_ = std::make_shared<Access>();
  std::unordered_map<Bytes, Asked> lists_;  // that are on their way, by who asked
  std::unique_ptr<Auditor> auditor_;
  SenderOf sender_of_;
  uint64_t flushable_databases_ = 0;
  wan::LogLimit refused_log_;
  std::string near_;  // the address of this machine's that a client came from last
  Instant near_until_{INT64_MIN};
};

}  // namespace atolldb::region
