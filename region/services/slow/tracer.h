#pragma once
// Explains where a request has waited, from its Trace and the node's Timeline. Owned by SlowLog.
//
// A request is known by its mark, which holds its operation and the iteration in which its first node took
// it. Requests with one mark that one node answers in one iteration have waited together, and share an
// explanation. Under load, the cost therefore grows with the iterations and not with the requests.
//
// A coordinator explains the requests that other nodes have forwarded in a message before its replies.
// Whatever it leaves unexplained, such as the time on the network, counts as a wait for a replica.

#include <map>
#include <optional>
#include <vector>

#include "region/services/slow/timeline.h"

namespace atolldb::slow {

class Tracer final : public Observer {
 public:
  static constexpr Duration kExplainedFrom = Duration::micros(500);  // applies to forwarded requests
  static constexpr size_t kExplainedMax = 1'024;                     // forwarded marks in one iteration

  Timeline& timeline() { return timeline_; }
  // Sets the time at which the replies of the present iteration leave.
  void set_now(Instant now) { now_ = now; }
  Instant now() const { return now_; }

  void note_answered(uint64_t mark, NodeNumber via, NodeNumber served_by, const Trace& trace) override;
  std::span<const Message> note_output(uint64_t log_end, uint64_t log_synced) override;
  void handle_message(NodeNumber from, BytesView message) override;

  // Explains a reply to a client of this node. `untraced` stands in if the request has not passed the router.
  Waits explain_reply(uint64_t mark, NodeNumber served_by, const Trace& untraced);
  // Forgets the requests whose replies have left.
  void end_output();

 private:
  struct Answered {
    uint64_t mark = 0;
    NodeNumber node{};  // the node that has forwarded the request, or else the node that has served it
    Trace trace;
    std::optional<Waits> waits = {};
  };
  struct Remote {
    uint64_t mark = 0;
    Waits waits;
    Waits unread;  // The request may have lain in the coordinator's socket for up to this long.
  };
  // The replies of a peer's latest message may still arrive, so that message is kept until the next one.
  struct Heard {
    std::vector<Remote> remotes;
    size_t outdated = 0;  // So many of the remotes precede the latest message.
  };

  Waits explain(const Trace& trace, const Remote* remote) const;
  const Remote* find_remote(uint64_t mark, NodeNumber from) const;
  Bytes& message_for(NodeNumber to);

  Timeline timeline_;
  Instant now_;
  std::vector<Answered> own_, forwarded_;
  size_t found_ = 0;  // Replies are explained in their order, so a search of `own_` begins near this index.
  std::vector<Message> messages_;
  std::map<NodeNumber, Heard> heard_;
  bool has_heard_ = false;  // since end_output()
};

}  // namespace atolldb::slow
