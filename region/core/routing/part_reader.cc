#include "region/core/routing/part_reader.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/request/findings.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
// A round asks only R-1 replicas. If one of them is silent, ordinary reads go on to ask the others (rule 9).
constexpr Duration kRoundAwaitedFor = Duration::millis(100);

// A finding has no room for the number of siblings, which the C++ library reports.
Finding finding_of(const Response& response) {
  if (response.outcome != Outcome::done || response.hidden > 0) return {};
  return {response.found ? Finding::Kind::value : Finding::Kind::absent, response.value};
}
}  // namespace

void PartReader::append_key(Bytes& keys, BytesView key, const Epoch& promised) {
  crdt::Writer out(keys);
  out.bin(key);
  out.uint(promised.number);
  out.uint(promised.start);
}

bool PartReader::try_append_finding(Bytes& findings, Response& response, Bytes& memory) {
  if (response.value.size() > kSharedValueBytesMax) return false;
  finding_of(response).append_to(findings);
  if (response.value.capacity() > memory.capacity()) memory.swap(response.value);
  return true;
}

void PartReader::read(ReplyTo&& from, const ReadKeys& asked, bool is_weak) {
  const Instant now = node_.now.monotonic;
  Answer answer{std::move(from), now + kRoundAwaitedFor + node_.peers.distance(), coordinators_.next_round()};
  answer.to.trace.arrived = now;
  if (work_.answers.are_many(now, answer.to.via, work_.out.bytes())) return send(answer, {});
  findings_.clear();
  for (crdt::Reader keys(asked.keys); !keys.at_end() && answer.keys < kSharedKeysMax; ++answer.keys) {
    const KeyView key(keys.bin(), static_cast<uint8_t>(asked.database));
    const uint64_t promised = keys.uint();
    answer.to.promised_epoch = keys.uint() == node_.own.start ? promised : 0;
    if (!keys.ok()) break;
    Response response = read_key(key, is_weak, answer);
    if (!try_append_finding(findings_, response, value_)) break;
    answer.seen = std::max(answer.seen, response.seen);
  }
  if (answer.unconfirmed.empty()) return send(answer, findings_);
  answer.findings = findings_;
  answer.to.trace.cause = slow::Cause::replica;
  answer.period = work_.answers.add(now, findings_.size());
  waiting_keys_ += answer.keys;
  waiting_.push_back(std::move(answer));
}

// Any outcome but `done` declines the key.
Response PartReader::read_key(KeyView key, bool is_weak, Answer& answer) {
  if (is_long(key) || is_own(key) || has_record_shape(key)) return declined();
  Bytes memory = std::move(get_.key).bytes();
  get_.key = Key(std::move(memory.assign(key.bytes())), key.database());
  const KeyPlace place = node_.topology.placement.place(key);
  if (is_weak) return replica_.read_at_once(place, get_, value_);
  Coordinator* coordinator = coordinators_.wake(place.partition);
  if (coordinator == nullptr || !coordinator->active() || coordinator->handing_over() ||
      !coordinator->scheduler().waits().admit_shared_read(get_) || prefetch_rows(node_, place) ||
      !confirm(*coordinator, answer))
    return declined();
  return coordinator->reads().read_committed(get_, value_);
}

// Asks for a round of confirmations if the read needs one. Returns false if that round would be in vain.
bool PartReader::confirm(Coordinator& coordinator, Answer& answer) {
  const Term& term = coordinator.term();
  if (coordinator.reads().is_confirmed_by_sender(answer.to, 0) || !term.quorum.needs_confirming(0) ||
      canary("shared_read_unconfirmed"))
    return true;
  if (term.quorum.may_be_passed_over()) return false;
  answer.unconfirmed.emplace_back(term.partition.id, term.epoch);
  work_.effects.want_confirmation(term.partition.id);
  return true;
}

// Returns whether the answer can leave. It loses its findings if one of its epochs is not confirmed in time.
bool PartReader::settle(Answer& answer) const {
  for (; !answer.unconfirmed.empty(); answer.unconfirmed.pop_back()) {
    const auto& [partition, epoch] = answer.unconfirmed.back();
    const Coordinator* coordinator = coordinators_.peek(partition);
    const bool is_in_office = coordinator != nullptr && coordinator->epoch() == epoch;
    if (is_in_office && coordinator->term().quorum.is_confirmed(answer.round, 0)) continue;
    if (is_in_office && node_.now.monotonic < answer.deadline) return false;
    answer.findings.clear();
    answer.seen = 0;
    break;
  }
  return true;
}

void PartReader::serve() {
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const auto answer = at++;
    const size_t bytes = answer->findings.size();
    if (!settle(*answer)) continue;
    work_.answers.remove(answer->period, bytes);
    send(*answer, answer->findings);
    waiting_keys_ -= answer->keys;
    waiting_.erase(answer);
  }
}

void PartReader::send(const Answer& answer, BytesView findings) {
  const ReplyTo& to = answer.to;
  const KeysRead message{to.token, answer.seen, findings};
  if (to.via == NodeNumber{}) return deliver_own_(message);
  if (node_.host.tracer != nullptr)
    node_.host.tracer->note_answered(to.correlation, to.via, node_.self, to.trace);
  work_.out.send(to.via, message);
}

}  // namespace atolldb::region
