// Reads many strings with few requests, as the Redis port reads a pipeline (Op::get_many). The node that is
// asked reads from its own replicas behind a barrier. Whatever it declines is read with an ordinary get.

#include <span>

#include "client/client.h"
#include "client/internals.h"
#include "region/request/findings.h"

namespace atolldb::client {
namespace {

constexpr size_t kKeysOfSharedRead = 256;
// One round reads this many keys, which stays below a node's limit of shared keys in flight.
constexpr size_t kKeysOfSharedRound = 8 * kKeysOfSharedRead;

// The first key chooses the node, which spreads the reads.
Call<region::Response> shared_read_of(std::span<const Bytes> keys) {
  region::Request request{.op = region::Op::get_many, .key = Key(keys.front()), .deadline_ms = 0};
  crdt::Writer out(request.value);
  for (const Bytes& key : keys) out.bin(key);
  return raw_call(std::move(request));
}

bool is_shareable(const Bytes& key) { return !key.empty() && !is_long(KeyView(key)); }

}  // namespace

std::vector<Reply<std::optional<Bytes>>> Client::get_values(const std::vector<Bytes>& keys) {
  std::vector<Reply<std::optional<Bytes>>> replies(keys.size());
  std::vector<size_t> declined;
  for (size_t next = 0; next < keys.size();) {
    const auto round = std::span(keys).subspan(next, std::min(kKeysOfSharedRound, keys.size() - next));
    std::vector<Call<region::Response>> reads;
    // A shared read has the topology's quorum, and does not say whether it is stale.
    if (!local_ && quorum_.r == 0 && quorum_.w == 0 && !loop_->refuses_shared_reads &&
        std::ranges::all_of(round, is_shareable))
      for (size_t at = 0; at < round.size(); at += kKeysOfSharedRead)
        reads.push_back(shared_read_of(round.subspan(at, std::min(kKeysOfSharedRead, round.size() - at))));
    const size_t end = next + round.size();
    for (const Reply<region::Response>& read : run_all(std::move(reads))) {
      if (read.code == Errc::forbidden) loop_->refuses_shared_reads = true;
      crdt::Reader findings(read.value.value);
      for (size_t i = 0; i < kKeysOfSharedRead && next < end; ++i, ++next) {
        const region::Finding finding = region::Finding::read(findings);
        if (finding.is_declined()) declined.push_back(next);
        if (finding.kind == region::Finding::Kind::value) replies[next].value.emplace(finding.value);
        replies[next].node = read.node;
      }
    }
    while (next < end) declined.push_back(next++);
  }
  std::vector<Call<Got>> gets;
  gets.reserve(declined.size());
  for (const size_t index : declined) gets.push_back(calls::get(keys[index]));
  std::vector<Reply<Got>> got = run_all(std::move(gets));
  for (size_t i = 0; i < got.size(); ++i) {
    replies[declined[i]] = outcome_of<std::optional<Bytes>>(got[i]);
    replies[declined[i]].value = std::move(got[i].value.value);
  }
  return replies;
}

}  // namespace atolldb::client
