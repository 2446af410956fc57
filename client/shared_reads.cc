// Caller::mget() reads many strings with few requests, as the Redis port reads a pipeline (Op::get_many). The
// node that is asked reads from its own replicas behind a barrier. Whatever it declines is read with an
// ordinary get.

#include <span>

#include "client/client.h"
#include "client/internals.h"
#include "region/request/findings.h"

namespace atolldb::client {
namespace {

using SharingClock = std::chrono::steady_clock;

constexpr size_t kSharedKeysMin = 4, kKeysOfSharedRead = 256;
// One round reads this many keys, which stays below a node's limit of shared keys in flight.
constexpr size_t kKeysOfSharedRound = 8 * kKeysOfSharedRead;
constexpr std::chrono::seconds kPauseOfSharing(10);

// The first key chooses the node, which spreads the reads.
Call<region::Response> shared_read_of(std::span<const Bytes> keys) {
  region::Request request{.op = region::Op::get_many, .key = Key(keys.front()), .deadline_ms = 0};
  crdt::Writer out(request.value);
  for (const Bytes& key : keys) out.bin(key);
  return raw_call(std::move(request));
}

bool is_shareable(const Bytes& key) { return !key.empty() && !is_long(KeyView(key)); }

// Holds the replies of one mget(), and the places of the keys that have no reply yet.
class ManyReads {
 public:
  explicit ManyReads(const std::vector<Bytes>& keys) : keys_(keys), replies_(keys.size()) {}

  void share(Client& client) {
    while (!has_timed_out_ && keys_.size() - next_ >= kSharedKeysMin &&
           SharingClock::now() >= Internals::loop_of(client).shares_reads_from.load()) {
      const auto round = std::span(keys_).subspan(next_, std::min(kKeysOfSharedRound, keys_.size() - next_));
      if (!std::ranges::all_of(round, is_shareable)) return;
      share_round(client, round);
    }
  }

  std::vector<Reply<Got>> finish(Caller& caller) && {
    while (next_ < keys_.size()) declined_.push_back(next_++);
    if (declined_.empty()) return std::move(replies_);
    std::vector<Call<Got>> gets;
    gets.reserve(declined_.size());
    for (const size_t index : declined_) gets.push_back(calls::get(keys_[index]));
    std::vector<Reply<Got>> got = caller.run_all(std::move(gets));
    for (size_t i = 0; i < got.size(); ++i) replies_[declined_[i]] = std::move(got[i]);
    return std::move(replies_);
  }

 private:
  void share_round(Client& client, std::span<const Bytes> round) {
    std::vector<Call<region::Response>> reads;
    for (size_t at = 0; at < round.size(); at += kKeysOfSharedRead)
      reads.push_back(shared_read_of(round.subspan(at, std::min(kKeysOfSharedRead, round.size() - at))));
    const size_t end = next_ + round.size();
    const auto deadline = SharingClock::now() + std::chrono::milliseconds(client.deadline_ms());
    const std::vector<Reply<region::Response>> answers = client.run_all(std::move(reads));
    const auto now = SharingClock::now();
    for (const Reply<region::Response>& read : answers) {
      // Each refusal for rights goes into the audit trail, so the client does not ask again. Older nodes, and
      // the limits of a user, may go away.
      if (read.code == Errc::forbidden)
        Internals::loop_of(client).shares_reads_from = SharingClock::time_point::max();
      else if (read.done() ? !read.value.found : read.code == Errc::invalid)
        Internals::loop_of(client).shares_reads_from = now + kPauseOfSharing;
      take_findings(read, std::min(end, next_ + kKeysOfSharedRead), now >= deadline);
    }
  }

  // Without the flag `found`, the findings may hide siblings. A read that has found no node during the whole
  // timeout fails for all its keys, because ordinary gets would only wait for as long again.
  void take_findings(const Reply<region::Response>& read, size_t end, bool is_late) {
    const bool has_failed = is_late && !read.done();
    has_timed_out_ = has_timed_out_ || has_failed;
    crdt::Reader findings(read.value.found ? BytesView(read.value.value) : BytesView());
    for (; next_ < end; ++next_) {
      const region::Finding finding = region::Finding::read(findings);
      if (finding.is_declined() && !has_failed) declined_.push_back(next_);
      replies_[next_] = outcome_of<Got>(read);
      if (finding.kind == region::Finding::Kind::value) replies_[next_].value.value.emplace(finding.value);
    }
  }

  const std::vector<Bytes>& keys_;
  std::vector<Reply<Got>> replies_;
  std::vector<size_t> declined_;
  size_t next_ = 0;  // No request has asked for the keys from this place on.
  bool has_timed_out_ = false;
};

}  // namespace

// A session sends its token with each read, which a shared read cannot check. A virtual function would tell
// the callers apart, too, but the subclasses in compiled applications would lack it.
std::vector<Reply<Got>> Caller::mget(const std::vector<Bytes>& keys) {
  ManyReads reads(keys);
  if (auto* client = dynamic_cast<Client*>(this); client != nullptr && Internals::has_default_reads(*client))
    reads.share(*client);
  return std::move(reads).finish(*this);
}

}  // namespace atolldb::client
