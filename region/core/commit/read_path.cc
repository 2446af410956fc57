#include "region/core/commit/read_path.h"

#include "crdt/base/canary.h"
#include "region/core/operations/reads.h"

namespace atolldb::region {

// Only a quorum can tell whether a replica has all that a session has seen in this region. A session
// therefore gets an answer from one replica only if it accepts stale data.
bool ReadPath::is_stale(const Request& request) const {
  return request.r != 0 && reads_key(request.op) && info_of(request.op).site != OpSite::coordinator &&
         request.r < term_.quorum.members().r() &&
         (request.seen.empty() || request.on_behind == OnBehind::stale);
}

void ReadPath::mark_if_behind(const Request& request, Response& response) const {
  if (request.seen.empty() || response.outcome != Outcome::done) return;
  response.behind = sessions_.behind(request);
  if (response.behind) response.stale = true;
}

bool ReadPath::is_confirmed_by_sender(const ReplyTo& to, uint32_t r) const {
  const bool is_promised =
      to.promised_epoch == term_.epoch.number || (to.token != 0 && canary("promise_of_any_epoch_confirms"));
  const Peer* sender = is_promised ? term_.node.peers.find(to.via) : nullptr;
  return sender != nullptr && sender->random == to.process && sender->start == to.promised_in_start &&
         term_.quorum.is_confirmed_by(to.via, r);
}

void ReadPath::answer(const Request& request, const ReplyTo& to, Instant deadline, Response&& response) {
  const bool is_of_one_key = request.session && info_of(request.op).site == OpSite::value;
  answer(request, to, deadline, std::move(response), false,
         is_of_one_key ? term_.partition.last_changes.of(request.key) : LastChanges::kUnknown);
}

// A reply also implies that the conditional writes which the election has missed never happened. So that
// later elections agree, all R replicas first log that this epoch has begun to serve (rule 12).
void ReadPath::answer(const Request& request, const ReplyTo& to, Instant deadline, Response&& response,
                      bool of_all_keys, crdt::Hlc last_change) {
  if (is_stale(request)) {
    response.stale = true;
    return term_.replies.send_uncommitted(request, to, std::move(response));
  }
  const Partition& partition = term_.partition;
  PendingAnswer answer = answers_.make(request, to, deadline, std::move(response));
  if (to.weak && weak_.answer_without_update(request, answer)) return;
  if (!partition.epochs.has_logged_entered(term_.epoch)) log_entered_();
  if (!canary("read_before_entered") && !verdicts_are_faulty()) answer.entered = term_.epoch;
  answer.r = request.r;
  answer.last_change = last_change;
  if (canary("promise_confirms_later_reads") && is_confirmed_by_sender(to, answer.r))
    term_.quorum.find(to.via)->stands_round = UINT64_MAX;
  const bool is_confirmed =
      is_confirmed_by_sender(to, answer.r) && !PendingAnswers::is_paced(answer.response);
  answer.confirm =
      term_.quorum.needs_confirming(answer.r) && !is_confirmed && !canary("read_without_confirming");
  if (canary("promise_of_write_ignored") && !is_read(request.op)) answer.confirm = true;
  if (canary("write_needs_no_promise") && !is_read(request.op) && to.token != 0) answer.confirm = false;
  answers_.await_key(answer, partition.commits.uncommitted_of(request.key));
  answer.of_all_keys = of_all_keys || has_trait(request.op, op_table::kReadsPartition);
  if (canary("feed_replies_before_commit") && request.op == Op::changes) answer.of_all_keys = false;
  if (const uint64_t passed = partition.data().passed(); passed > 0 && !canary("expired_not_raised")) {
    answer.raised = crdt::Hlc::from_wall(passed);
    if (watermarks_.latest() < answer.raised) watermarks_.want(answer.raised, false);
  }
  if (canary("read_before_settled") || (canary("delete_not_waited_for") && !answer.response.found))
    answer.of_key.reset();
  answers_.add(std::move(answer));
}

Response ReadPath::read_committed(const Request& request, Bytes& memory) const {
  Partition& partition = term_.partition;
  const auto uncommitted = partition.commits.uncommitted_of(request.key);
  const bool is_settled = (!uncommitted || uncommitted->empty() || canary("shared_read_uncommitted")) &&
                          partition.commits.bulk().empty() && !partition.staging.is_merging() &&
                          !partition.data().is_half_merged() &&
                          partition.epochs.has_logged_entered(term_.epoch) &&
                          partition.epochs.entered_at() <= term_.node.journal.durable;
  Response response = is_settled ? execute_read(term_.node, partition, request, &memory) : declined();
  const crdt::Hlc expired_until = crdt::Hlc::from_wall(partition.data().passed());
  if (expired_until > answers_.raised()) response.outcome = Outcome::rejected;
  if (response.outcome == Outcome::done)
    term_.replies.note_session(response,
                               answers_.stamp_of_read(partition.last_changes.of(request.key), expired_until));
  return response;
}

}  // namespace atolldb::region
