#pragma once
// Asks some peers one question for a client, and collects their answers in a `Tally`. The client gets one
// reply: when all of those peers have answered, when the tally is complete, or after a timeout. Each peer's
// answer counts once, and no question is repeated. The owner limits size().

#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "region/core/routing/job.h"

namespace atolldb::region {

template <typename Tally>
class PeerSurvey {
 public:
  // `finish` turns the tally into the client's reply.
  PeerSurvey(const NodeState& node, Work& work, std::function<Response(const Tally&)> finish)
      : node_(node), work_(work), finish_(std::move(finish)) {}

  size_t size() const { return open_.size(); }
  // Requires: no open question has the same token.
  template <typename Question>
  void ask(const ReplyTo& to, const std::vector<NodeNumber>& peers, const Question& question,
           Duration timeout, Tally tally) {
    if (peers.empty()) return respond(node_, work_, to, finish_(tally));
    for (const NodeNumber peer : peers) work_.out.send(peer, question);
    open_.emplace(question.token, Round{to, node_.now.monotonic + timeout, peers, std::move(tally)});
  }
  // Calls `add` with the tally if the answer is awaited. `add` returns whether further answers are needed.
  template <typename Add>
  void collect(NodeNumber from, uint64_t token, const Add& add) {
    const auto at = open_.find(token);
    if (at == open_.end() || std::erase(at->second.awaited, from) == 0) return;
    if (!add(at->second.tally) || at->second.awaited.empty()) end(at);
  }
  void tick() {
    for (auto next = open_.begin(); next != open_.end();)
      if (const auto at = next++; at->second.until <= node_.now.monotonic) end(at);
  }

 private:
  struct Round {
    ReplyTo to;
    Instant until;
    std::vector<NodeNumber> awaited;
    Tally tally;
  };

  void end(typename std::map<uint64_t, Round>::iterator at) {
    respond(node_, work_, at->second.to, finish_(at->second.tally));
    open_.erase(at);
  }

  const NodeState& node_;
  Work& work_;
  std::function<Response(const Tally&)> finish_;
  std::map<uint64_t, Round> open_;  // by token
};

}  // namespace atolldb::region
