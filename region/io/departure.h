#pragma once
// How a node finds out that the cluster goes on without it. Whoever was away when it was removed is in no
// topology file any more: the other nodes refuse its connections and could not tell it why. Their ports for
// clients say by which file the cluster goes (docs/internals/formats/client.md, `file`). A node with users
// may tell that to those with keys only: it is asked again at their port, with this node's key.
//
// The nodes of a region that was given up are asked in the same way for a month. If they turn out to run as a
// cluster of their own, both sides report that, and neither follows the other (rule 29).
//
// One thread, the protocol loop's, calls everything; only wait() blocks.

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "topology/resolver.h"
#include "topology/revision.h"
#include "topology/zmq_calls.h"

namespace atolldb::region {

// By which file the nodes of this one go, as far as one of them answers within that time. Blocks.
// `secret_key`: as FileInquiry has it.
std::optional<topology::Revision> ask_for_latest(const topology::Topology& file, NodeNumber self,
                                                 const std::string& secret_key, Duration most);

// For people, of a node that has left.
std::string why_it_ends(const topology::Revision& revision);

class FileInquiry {
 public:
  // `zmq_context` and `topology` outlive it; the topology may change. `secret_key`: the node's (Z85); empty:
  // it is not known. `awaits_file`: the node may have left before, and waits until a file has it again: it
  // asks nobody.
  FileInquiry(zmq::context_t& zmq_context, const topology::Topology& topology, NodeNumber self,
              const std::string& secret_key, bool awaits_file = false)
      : context_(zmq_context),
        topology_(topology),
        self_(self),
        secret_key_(secret_key),
        awaits_file_(awaits_file) {}

  // The revision that this node uses.
  void adopt(const topology::Revision& revision);
  // Asks some nodes of every region, since all of one region may have left.
  void ask_some(Instant now);
  // Asks a node that has refused this one; one such question a second.
  void ask(Instant now, NodeNumber node);
  // An answer that has arrived, if it says that this node has left.
  std::optional<topology::Revision> take(Instant now);
  // The same, once all have answered; waits for this long at most.
  std::optional<topology::Revision> wait(Duration most);
  // The latest file that anybody has named since.
  const std::optional<topology::Revision>& latest() const { return latest_; }
  // Nodes of other regions that have turned out to use a file that has never had this node.
  std::vector<NodeNumber> take_strangers() { return std::exchange(strangers_, {}); }
  // Nodes that have refused to answer without a key when this node started.
  std::vector<NodeNumber> take_guarded() { return std::exchange(guarded_, {}); }
  // The names of the regions that have lately answered as a separate cluster, and those that are news.
  std::vector<std::string> regions_apart() const;
  std::vector<std::string> take_newly_apart() { return std::exchange(newly_apart_, {}); }
  // When take() is due.
  Instant next_deadline(Instant now) const;

 private:
  enum class Reason : uint8_t { start, refusal, given_up };
  struct Question {
    uint64_t number = 0;
    topology::Node node;
    Reason reason = Reason::start;
    bool keyed = false;  // at the port for clients with keys
    Instant until;
    std::optional<zmq::socket_t> socket;  // once the node's address is known
  };

  void begin(Instant now, const topology::Node& node, Reason reason, bool keyed = false);
  void ask_given_up(Instant now);
  bool is_reused(const topology::Node& given_up) const;
  void note_answer(Instant now, const Question& question, topology::Revision&& revision);
  bool is_near(const topology::Node& node) const;
  bool awaits_answers() const;
  bool may_be_contradicted(Instant now) const;
  void connect(Question& question, const sockaddr_storage& address);
  void take_addresses();

  zmq::context_t& context_;
  const topology::Topology& topology_;
  const NodeNumber self_;
  const std::string secret_key_;
  bool awaits_file_;
  topology::Revision own_;
  std::optional<topology::Revision> left_;  // says that this node has left
  Instant left_at_;
  std::optional<topology::Revision> home_;  // the latest that a node of this region has named
  std::vector<NodeNumber> strangers_, guarded_;
  // By node that was given up: how often in a row its address has wanted a key and not taken this node's.
  std::map<NodeNumber, uint32_t> key_failures_;
  size_t next_given_up_ = 0;
  Instant ask_given_up_at_{INT64_MIN}, forget_failures_at_{INT64_MIN};
  std::map<std::string, Instant> apart_;  // by region: when it last answered
  std::vector<std::string> newly_apart_;
  topology::Resolver resolver_;
  std::vector<Question> questions_;
  std::optional<topology::Revision> latest_;
  uint64_t asked_ = 0;
  Instant ask_again_{INT64_MIN};
};

}  // namespace atolldb::region
