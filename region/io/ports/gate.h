#pragma once
// The last step of every request before the engine, whatever door it came through: may its sender ask that?
// And what comes back of a list is only what they may read. Refusals are logged, and so is what operators do.

#include <memory>
#include <string>
#include <unordered_map>

#include "crdt/base/log.h"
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
  // Errc::forbidden: the request is to be answered so.
  Result<Admitted> admit(Instant now, ClientServer::Accepted& accepted);
  // Of every answer, before a door has it.
  void answered(const node::ClientId& to, Response& response);

 private:
  struct Asked {
    Who who;
    Op op;
  };
  Status may_come(Instant now, const ClientServer::Accepted& accepted);
  Error with_remedy(const ClientServer::Accepted& accepted, const Error& error) const;
  std::string about(const ClientServer::Accepted& accepted, Op op) const;

  const topology::Node& node_;
  EventLog& log_;
  std::shared_ptr<const Access> access_ = std::make_shared<Access>();
  std::unordered_map<Bytes, Asked> lists_;  // that are on their way, by who asked
  wan::LogLimit refused_log_;
  std::string near_;  // the address of this machine's that a client came from last
  Instant near_until_{INT64_MIN};
};

}  // namespace atolldb::region
