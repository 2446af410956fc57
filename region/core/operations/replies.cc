#include "region/core/operations/replies.h"

#include <algorithm>

namespace atolldb::region {

uint64_t Replies::present_ms() const {
  return std::max(partition_.present_ms(), work_.hlc.highest().wall_ms());
}

void Replies::send(const ReplyTo& to, Response&& response) const {
  sign(response);
  work_.out.reply(to, std::move(response));
}

void Replies::send_uncommitted(const Request& request, const ReplyTo& to, Response&& response) const {
  if (request.session && response.outcome == Outcome::done) note_session(response, partition_.stamp());
  send(to, std::move(response));
}

void Replies::note_session(Response& response, crdt::Hlc stamp) const {
  // A partition that was fetched from another region may have a timestamp from before this region's current
  // disks. A session with such a timestamp would count as having seen lost writes (rule 18).
  if (node_.predates_disks({node_.region, stamp.value})) stamp = node_.own.gap.before;
  response.seen = stamp.value;
  if (!node_.has_other_regions()) return;
  work_.effects.for_streams().sessions = true;
  work_.sessions.note_answer(node_.now.monotonic, stamp);
}

}  // namespace atolldb::region
