#pragma once
// Where a response goes.

#include <cstdint>
#include <memory>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "region/request/request.h"
#include "region/services/slow/trace.h"

namespace atolldb::region {

struct ClientId {
  Bytes route;  // opaque to the engine: where the response goes
};

// A response for a client of this node.
struct ClientReply {
  ClientReply(const Bytes& route, Response&& response_in) : to{route}, response(std::move(response_in)) {}
  ClientId to;
  Response response;
};

struct Job;

// Says how the Intake has counted a request, so that its reply can give the room back (rule 77).
struct LoadTicket {
  enum class Kind : uint8_t { none, write, large_read };
  uint64_t id = 0;  // This is a write's position in its window, or a hash of a read's key and operation.
  uint32_t window = 0;
  Kind kind = Kind::none;
};

// A client of this node, or through the node that forwarded the request.
struct ReplyTo {
  Bytes client;  // the client's route; empty when forwarded
  uint64_t correlation = 0;
  uint64_t turn = 0;  // requests that came to this node are placed in this order
  // Of an increment that this node has named: an earlier attempt may have been counted, and what is said of
  // this one says nothing of that.
  bool unsure = false;
  bool weak = false;            // The request is a write that does not need a quorum (routing/ways.h).
  bool reports_answer = false;  // Later requests of its connection may wait for the answer (key_order.h).
  bool is_of_settler = false;   // The response goes to this node's Settler, and to no client.
  // With token != 0, it was forwarded:
  NodeNumber via{};
  uint64_t token = 0;
  uint32_t process = 0;  // the random part of via's process
  PartitionId partition{};
  bool in_order = false;     // if it is sent back, nothing may overtake it
  uint64_t heard = 0;        // the highest token of which via had heard that it was sent back
  bool nobody_else = false;  // via hears of no other replica of the partition
  // For a read: via had promised this process's epoch of that number when it forwarded the read (rule 37).
  uint32_t promised_in_start = 0;  // of via
  uint64_t promised_epoch = 0;     // 0: it has sent no promise
  // For a request of a pipeline, this is a hash of its connection and key (Outgoing::note_begun()).
  uint64_t line = 0;
  bool writes = false;
  // The router gets this job back with the response if its local coordinator resigns, or if it `inquires`.
  bool inquires = false;
  std::shared_ptr<Job> job = {};
  slow::Trace trace = {};
  LoadTicket load = {};
};

// A coordinator passes each Op::forwarded_transaction to the Redis port of its node (rule 119).
struct ForwardedTransaction {
  ReplyTo to;
  Request request;
};

}  // namespace atolldb::region
