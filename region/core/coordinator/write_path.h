#pragma once
// Turns the writes of this region's clients into updates, and hands them to the Committer (rule 10 of
// docs/internals/replication.md). A write arrives here when it no longer has to wait in its key's queue.

#include <span>

#include "region/core/coordinator/committer.h"
#include "region/core/coordinator/read_path.h"

namespace atolldb::region {

class WritePath {
 public:
  WritePath(Term& term, Committer& committer, PendingAnswers& answers, WeakWrites& weak, ReadPath& reads)
      : term_(term), committer_(committer), answers_(answers), weak_(weak), reads_(reads) {}

  // Carries out a write that runs on no draft, and answers it.
  void write(const Request& request, const ReplyTo& from, Instant deadline);
  // Removes the values of the key that had expired by `covered_ms`. Returns when to look at the key again, or
  // crdt::kNever.
  uint64_t remove_expired(KeyView key, uint64_t covered_ms);

  // Completes and encodes an update, unless it exceeds a limit or some node could not read it.
  Result<Bytes> encode(crdt::Delta& delta);
  // Returns the answer to a request that has written.
  PendingAnswer answer_to(const Request& request, const ReplyTo& to, Instant deadline,
                          Response&& response) const;
  // Submits the update of a draft as a conditional write. After an error, the answers remain the caller's.
  Status commit_draft(const crdt::Delta& delta, BytesView encoded, std::span<PendingAnswer> answers);
  const char* why_no_room() const;

 private:
  // A write that has passed all checks.
  struct Write {
    const Request& request;
    const ReplyTo& to;
    Instant deadline;
    Dot dot;
    crdt::Hlc stamp;
    BytesView request_id;
    Acked acked = Acked::by_quorum;
    bool is_lone = false;
    std::shared_ptr<const KeyUncommitted> earlier;  // These are the key's uncommitted updates.
  };

  bool answer_by_id(const Request& request, const ReplyTo& to, Instant deadline, BytesView request_id);
  void refuse_for_room(const Request& request, const ReplyTo& to, Instant deadline);
  bool try_plain_set(Write& write);
  bool try_plain_add(Write& write);
  bool write_delta(Write& write);
  Merged commit(Write& write, const Update& update, Response&& response);

  Term& term_;
  Committer& committer_;
  PendingAnswers& answers_;
  WeakWrites& weak_;
  ReadPath& reads_;
};

}  // namespace atolldb::region
