#pragma once
// Feeds the slow log from the event loop, which owns this object. It records the loop's timeline, times the
// requests of the HTTP port and of C++ clients, and turns the reply to Op::slow_log into JSON. The Redis port
// times its own commands, including those that the other ports relay.

#include <memory>
#include <unordered_map>
#include <vector>

#include "region/http/meter.h"
#include "region/io/os/fault_timer.h"
#include "region/io/ports/client_server.h"
#include "region/services/slow/slow_log.h"
#include "topology/topology.h"

namespace atolldb::region {

class SlowRequests {
 public:
  using AddressOf = std::function<std::string(const node::ClientId&)>;

  // `log` and `topology` outlive this object.
  SlowRequests(slow::SlowLog& log, const topology::Topology& topology, AddressOf address_of)
      : log_(log), topology_(topology), address_of_(std::move(address_of)) {}

  void set_access(std::shared_ptr<const Access> access) { access_ = std::move(access); }

  void begin_turn(Instant now);
  // Call this before the engine's output is taken. Returns the present time.
  Instant begin_output(Now earlier);
  void end_output() { log_.end_output(); }
  // Syncs the log in the event loop, and records the time that this takes.
  void sync(storage::Store& store);
  // While frames of peers are left over, the loop reads no new ones, so its iterations count as one.
  void end_turn(bool has_frames_left);

  // Call this for each admitted request that does not come from the Redis port.
  void begin(const ClientServer::Accepted& accepted, Instant now);
  // Call this for each reply, before its port gets it.
  void note_reply(const Response& response) {
    const uint64_t mark = response.correlation;
    log_.note_reply({mark, http::Meter::op_of(mark), http::Meter::time_of(mark), response.node});
  }
  // Call this after note_reply(), unless the reply goes to the Redis port.
  void end(const node::ClientId& to, Response& response);

 private:
  struct Pending {
    slow::Ticket ticket;
    Who who;
  };
  using ByRoute = std::unordered_map<Bytes, Pending>;

  Instant end_work();
  std::string merge_logs(const std::vector<Bytes>& reports, Who reader) const;

  slow::SlowLog& log_;
  const topology::Topology& topology_;
  const AddressOf address_of_;
  std::shared_ptr<const Access> access_ = std::make_shared<Access>();
  FaultTimer faults_;
  Instant work_began_;
  bool continues_turn_ = false;
  ByRoute pending_;
  std::vector<ByRoute::node_type> spare_;  // Reusing the map's nodes saves allocations.
};

}  // namespace atolldb::region
