#include "region/core/healing/file_voter.h"

#include "region/request/request_revision.h"

namespace atolldb::region {

Status FileVoter::answer(BytesView ballot) {
  const auto asked = decode_ballot(ballot);
  if (!asked) return asked.error();
  if (!asked->file.empty()) {
    const auto revision = decode_revision(asked->file);
    if (!revision) return revision.error();
    if (revision->number != asked->number || revision->file.digest != node_.topology.digest)
      return {Errc::refused, "the topology file is another cluster's, or has another number than its ballot"};
  }
  if (node_.own.joining || (node_.own.standing != Standing::vote && !asked->asks_recovering)) return ok();
  FileVote next = vote_;
  if (!next.answer(node_.revision.number, *asked)) return ok();
  // A ballot that is repeated costs no sync.
  if (next.number == vote_.number && next.promised == vote_.promised && next.accepted == vote_.accepted)
    return ok();
  if (Status kept = node_.host.keep_vote(next); !kept) return kept;
  vote_ = std::move(next);
  return ok();
}

bool FileVoter::has_stewards_proposal() const {
  if (vote_.accepted == 0 || vote_.number != node_.revision.number + 1) return false;
  const auto revision = decode_revision(vote_.file);
  return revision && revision->is_by_steward();
}

}  // namespace atolldb::region
