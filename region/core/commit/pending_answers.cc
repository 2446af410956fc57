#include "region/core/commit/pending_answers.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "region/core/state/cut_off.h"
#include "region/request/refusals.h"

namespace atolldb::region {

namespace {
constexpr Duration kConfirmPatience = Duration::millis(100);
// Smaller answers are not counted, because the limit on requests in flight bounds their total size.
constexpr size_t kAnswerBytesLarge = 4096;
constexpr size_t kAnswerBytesMax = 96u << 20;  // half of what a link queues for one peer

constexpr const char* kReadTimedOut = "the request timed out before enough replicas confirmed the read";
constexpr const char* kWriteTimedOut =
    "the request timed out before enough replicas acknowledged the write; it may have happened";
}  // namespace

bool PendingAnswers::is_paced(const Response& response) {
  return bytes_of_values(response) >= LargeAnswers::kLargeBytes;
}

void PendingAnswers::send(PendingAnswer& answer) const {
  if (answer.session)
    replies_.note_session(answer.response, answer.stamp == crdt::Hlc{}
                                               ? stamp_of_read(answer.last_change, answer.raised)
                                               : answer.stamp);
  replies_.send(answer.to, std::move(answer.response));
}

void PendingAnswers::add(PendingAnswer&& answer) {
  ensure(answer.round == 0, "a new answer has not been confirmed yet");
  if (is_ripe(answer)) return send(answer);
  answer.bytes = bytes_of_values(answer.response);
  if (answer.bytes < kAnswerBytesLarge) answer.bytes = 0;
  if (!answer.write && work_.answers.waiting() + answer.bytes > kAnswerBytesMax)
    return replies_.reject(answer.to, cause::kLargeReplies, kTooManyLargeReplies);
  answer.period = work_.answers.add(node_.now.monotonic, answer.bytes);
  ++work_.load.waiting;
  const bool awaits_commit = answer.own || (answer.of_key && !answer.of_key->empty());
  answer.to.trace.wait_for(awaits_commit ? slow::Cause::log_sync : slow::Cause::replica, node_.now.monotonic);
  if (answer.confirm) work_.effects.want_confirmation(partition_.id);
  answers_.push_back(std::move(answer));
}

void PendingAnswers::forget(const PendingAnswer& answer) const {
  --work_.load.waiting;
  work_.answers.remove(answer.period, answer.bytes);
}

bool PendingAnswers::is_ripe(const PendingAnswer& answer) const {
  if (answer.own && partition_.commits.is_uncommitted(*answer.own)) return false;
  if (answer.of_key && !answer.of_key->empty() && answer.of_key->first() <= answer.up_to) return false;
  const auto is_earlier = [&](const auto& update) { return update.second.number <= answer.up_to; };
  if (answer.of_all_keys && std::ranges::any_of(partition_.commits.uncommitted(), is_earlier)) return false;
  if (answer.bulk && !partition_.commits.bulk().empty()) return false;
  if (answer.raised > raised_) return false;
  if (answer.entered.number != 0 && !(partition_.epochs.has_logged_entered(answer.entered) &&
                                      partition_.epochs.entered_at() <= node_.journal.durable))
    return false;
  if (answer.copies > 0 && !quorum_.has_copies(answer.dot, answer.copies)) return false;
  if (!answer.confirm) return true;
  if (answer.round == 0 && !canary("confirmed_before_the_read")) return false;
  return quorum_.is_confirmed(answer.round, answer.r);
}

void PendingAnswers::serve() {
  for (auto at = answers_.begin(); at != answers_.end();) {
    if (!is_ripe(*at)) {
      ++at;
      continue;
    }
    send(*at);
    forget(*at);
    at = answers_.erase(at);
  }
}

void PendingAnswers::shorten_deadlines() {
  for (PendingAnswer& answer : answers_)
    if (!answer.to.weak) answer.deadline = shortened(answer.deadline, node_.now.monotonic);
}

void PendingAnswers::expire() {
  const Instant now = node_.now.monotonic;
  for (auto at = answers_.begin(); at != answers_.end();) {
    if (at->confirm && now - at->since > kConfirmPatience + node_.peers.distance()) {
      ask_everybody_ = true;
      at->since = now;
      work_.effects.want_confirmation(partition_.id);
    }
    if (now < at->deadline) {
      ++at;
      continue;
    }
    replies_.send(at->to, at->write ? uncertain(Errc::timeout, kWriteTimedOut)
                                    : rejected(Errc::timeout, kReadTimedOut));
    forget(*at);
    at = answers_.erase(at);
  }
}

void PendingAnswers::resign(const char* why) {
  for (const PendingAnswer& answer : answers_) {
    Response response = rejected(Errc::unavailable, why);
    if (answer.write && !canary("deposed_is_rejected")) response.outcome = Outcome::unknown;
    // This reply names no coordinator, because this node cannot say which node coordinates the partition.
    work_.out.reply(answer.to, std::move(response));
    forget(answer);
  }
  answers_.clear();
}

void PendingAnswers::assign_round(uint64_t round) {
  for (PendingAnswer& answer : answers_)
    if (answer.round == 0) answer.round = round;
  ask_everybody_ = false;
}

Confirmers PendingAnswers::confirmers() const {
  uint32_t r = 0;
  for (const PendingAnswer& answer : answers_) r = std::max(r, answer.r);
  // In a stretched region, the nearest replicas answer first, whichever they are.
  return quorum_.confirmers(r, ask_everybody_ || node_.topology.is_stretched());
}

}  // namespace atolldb::region
