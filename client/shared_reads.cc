// Caller::mget() reads many strings with few requests, as the Redis port reads a pipeline (Op::get_many). The
// node that is asked reads from its own replicas behind a barrier. Whatever it declines is read with an
// ordinary get.

#include <span>
#include <utility>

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

// Holds the replies of one mget(). A *place* is the index of a key and its reply.
class ManyReads {
 public:
  explicit ManyReads(const std::vector<Bytes>& keys) : keys_(keys), replies_(keys.size()) {
    shareable_.reserve(keys.size());
    for (size_t place = 0; place < keys.size(); ++place)
      (keys[place].empty() || is_long(KeyView(keys[place])) ? single_ : shareable_).push_back(place);
  }

  void share(Client& client) {
    while (shareable_.size() - next_ >= kSharedKeysMin &&
           SharingClock::now() >= Internals::loop_of(client).shares_reads_from.load())
      share_round(client, std::min(shareable_.size(), next_ + kKeysOfSharedRound));
  }

  std::vector<Reply<Got>> finish(Caller& caller) && {
    single_.append_range(std::span(shareable_).subspan(next_));
    if (single_.empty()) return std::move(replies_);
    std::vector<Call<Got>> gets;
    gets.reserve(single_.size());
    for (const size_t place : single_) gets.push_back(calls::get(keys_[place]));
    std::vector<Reply<Got>> got = caller.run_all(std::move(gets));
    for (size_t i = 0; i < got.size(); ++i) replies_[single_[i]] = std::move(got[i]);
    return std::move(replies_);
  }

 private:
  // The first key chooses the node, which spreads the reads.
  Call<region::Response> shared_read_of(std::span<const size_t> places) const {
    region::Request request{.op = region::Op::get_many, .key = Key(keys_[places.front()]), .deadline_ms = 0};
    crdt::Writer out(request.value);
    for (const size_t place : places) out.bin(keys_[place]);
    return raw_call(std::move(request));
  }

  void share_round(Client& client, size_t end) {
    std::vector<Call<region::Response>> reads;
    for (size_t at = next_; at < end; at += kKeysOfSharedRead)
      reads.push_back(
          shared_read_of(std::span(shareable_).subspan(at, std::min(kKeysOfSharedRead, end - at))));
    const auto deadline = SharingClock::now() + std::chrono::milliseconds(client.deadline_ms());
    const std::vector<Reply<region::Response>> answers = client.run_all(std::move(reads));
    const auto now = SharingClock::now();
    // If no node has answered during the whole timeout, further requests would only wait for as long again.
    if (now >= deadline && std::ranges::none_of(answers, &Reply<region::Response>::done))
      return fail_remaining(outcome_of<Got>(answers.front()));
    for (const Reply<region::Response>& read : answers) {
      // Each refusal for rights goes into the audit trail, so the client does not ask again. Older nodes, and
      // the limits of a user, may go away.
      if (read.code == Errc::forbidden)
        Internals::loop_of(client).shares_reads_from = SharingClock::time_point::max();
      else if (read.done() ? !read.value.found : read.code == Errc::invalid)
        Internals::loop_of(client).shares_reads_from = now + kPauseOfSharing;
      take_findings(read, std::min(end, next_ + kKeysOfSharedRead));
    }
  }

  // Without the flag `found`, the findings may hide siblings.
  void take_findings(const Reply<region::Response>& read, size_t end) {
    crdt::Reader findings(read.value.found ? BytesView(read.value.value) : BytesView());
    for (; next_ < end; ++next_) {
      const size_t place = shareable_[next_];
      const region::Finding finding = region::Finding::read(findings);
      if (finding.is_declined()) single_.push_back(place);
      replies_[place] = outcome_of<Got>(read);
      if (finding.kind == region::Finding::Kind::value) replies_[place].value.value.emplace(finding.value);
    }
  }

  void fail_remaining(const Reply<Got>& failure) {
    for (; next_ < shareable_.size(); ++next_) replies_[shareable_[next_]] = failure;
    for (const size_t place : std::exchange(single_, {})) replies_[place] = failure;
  }

  const std::vector<Bytes>& keys_;
  std::vector<Reply<Got>> replies_;
  std::vector<size_t> shareable_;
  size_t next_ = 0;             // No request has asked for the keys of shareable_ from this index on.
  std::vector<size_t> single_;  // These keys need an ordinary get.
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
