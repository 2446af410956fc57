#pragma once
// Decides when the requests of one connection leave, so that they take effect in their order
// (docs/internals/replication.md, rule 50). The router keeps that order only on each key.
//
// Invariants:
// - For each group, either one request or requests on one single key are in flight. The requests that pile up
//   meanwhile leave as a bundle (bundle.h).
// - A write is not in flight behind an *unrecorded* request of its key, which may change nothing and then
//   leaves no receipt. After a failover, such a request could neither be looked up nor be repeated.
// - A queue entry waits for earlier writes of other groups (entry_gates.h). Only its own group waits with it.
// - An *open read* may need further requests after its first. No later request of its group is answered or
//   takes effect until the read has ended. It shares a bundle only with other reads, and those behind it are
//   sent again if it goes on.
// - The oldest unanswered request is in flight after each call of release(), unless its group is gathering,
//   or is paused for an open read.
//
// A key that is the name of its group, such as any untagged key of database 0, usually needs only a record.
// Its group gets a lane when a request arrives that could use another key of the group, or that has to wait.

#include <array>
#include <list>
#include <optional>
#include <unordered_map>
#include <vector>

#include "region/request/quorums.h"
#include "region/resp/connection/bundle.h"
#include "region/resp/connection/entry_gates.h"

namespace atolldb::resp {

// A session that writes weakly keeps its order only on each key, because a bundle needs a quorum.
using region::reads_weakly;
using region::writes_weakly;

class RequestOrder {
 public:
  struct Answer {
    uint32_t slot, number;
    Response response;
  };

  explicit RequestOrder(const Node& node) : node_(node) {}

  // Gives the last request of `asked` a new number, and takes it out if it may have to wait. `is_last` says
  // that no further request is about to follow, with which it could share a bundle.
  void admit(std::vector<Asked>& asked, EntryKind kind, bool is_last);
  // Works like admit() for the first request of an open read, and returns the number of the read's group.
  uint64_t admit_open_read(std::vector<Asked>& asked);
  // Holds the group's requests back until resume(), because its open read goes on with requests that are not
  // admitted. Requires: the read has just got its first answer.
  void pause(uint64_t group);
  void resume(uint64_t group);
  // Appends the requests that may leave now.
  void release(std::vector<Asked>& asked) {
    if (!due_.empty() || gates_.has_gated()) release_due(asked);
  }
  // Returns the request's original number, or nothing if the response is not for its command. Appends the
  // answers to the members of a bundle, and to requests that will never leave, to `others`.
  std::optional<uint32_t> finish(uint32_t number, Response& response, std::vector<Answer>& others);
  // The answers to a bundle end with each open read. Once they are delivered, this appends the next ones.
  void finish_rest(std::vector<Answer>& others) {
    if (ending_ != nullptr) conclude_members(others);
  }
  // Returns the number that admit() has replaced, or nothing if no admitted request awaits this response.
  std::optional<uint32_t> original_number(uint32_t number) const;
  // Requires: the request with this number is in flight.
  bool is_bundle(uint32_t number) const;
  bool may_hold_any() const { return !lanes_.empty(); }
  // The next bundle waits for further requests until this time. The owner then calls end_gathering().
  std::optional<Instant> gathers_until() const {
    return gathering_ ? std::optional(gathering_->until) : std::nullopt;
  }
  void end_gathering();

 private:
  using Ticket = EntryGates::Ticket;
  using Record = EntryGates::Record;
  struct Lane {
    std::list<Asked> held, bundled;
    size_t in_flight = 0;  // A bundle counts once.
    uint64_t key = 0;      // the Record::key of the requests in flight
    size_t bundle_max = Bundle::kRequestsMax;
    bool has_unrecorded = false;  // among the requests that have left since none was in flight
    bool is_bulk = false;         // Writes do not wait for unrecorded requests.
  };

  struct Gathering {
    uint64_t group = 0;
    size_t expected = 0;  // The gathering ends early if the lane holds this many requests.
    Instant until;
  };

  void begin_gathering(uint64_t group, const Lane& lane);
  Ticket ticket_of(uint32_t number) const;
  Record& record_of(const Asked& asked) { return gates_[ticket_of(asked.number)]; }
  Record& add_record(Asked& one, EntryKind kind);
  void note_group(const Request& request, Record& record) const;
  bool protects_reply(const Request& request) const;
  void note_unrecorded(const Request& request, Record& record);
  void hold_if_needed(Record& record, std::vector<Asked>& asked, bool is_last);
  void give_lanes_to_earlier();
  void release_due(std::vector<Asked>& asked);
  void release_lane(Lane& lane, std::vector<Asked>& asked);
  bool try_bundle(Lane& lane, std::vector<Asked>& asked);
  void finish_bundle(Lane& lane, Response&& response, std::vector<Answer>& answers);
  void conclude_members(std::vector<Answer>& answers);
  void refuse_followers(Ticket failed, EntryKind kind, const Response& failure, std::vector<Answer>& answers);
  void refuse_lane(Lane& lane, const Response& outage, std::vector<Answer>& answers);
  void conclude(const Asked& asked, Response&& response, std::vector<Answer>& answers);

  const Node& node_;
  EntryGates gates_;
  std::unordered_map<uint64_t, Lane> lanes_;  // by Record::group
  std::vector<uint64_t> due_;                 // These lanes have changed since release().
  // This hash table lists the unrecorded requests by key, latest first. A link is a ticket plus one.
  std::array<Ticket, 32> unrecorded_{};
  Ticket in_lanes_until_ = 0;
  Lane* ending_ = nullptr;  // The last of `member_responses_` belong to the members that this lane still has.
  std::vector<Response> member_responses_;
  std::optional<Gathering> gathering_;
  Instant left_at_;         // In a stretched cluster, the latest request or bundle has left then.
  bool owes_lane_ = false;  // The latest request has left without a lane, because it was the only request.
};

}  // namespace atolldb::resp
