#pragma once
// Answers the requests that have changed nothing (rule 8 of docs/internals/replication.md). A failed
// condition or an empty pop reveals the key as much as a GET does, so every such reply passes through
// answer().

#include <functional>
#include <utility>

#include "region/core/commit/session_waits.h"
#include "region/core/commit/weak_writes.h"
#include "region/core/quorum/watermarks.h"

namespace atolldb::region {

class ReadPath {
 public:
  // `log_entered` makes this replica log that the coordinator's epoch has begun to serve (rule 12).
  ReadPath(Term& term, PendingAnswers& answers, WeakWrites& weak, const SessionWaits& sessions,
           Watermarks& watermarks, std::function<void()> log_entered)
      : term_(term),
        answers_(answers),
        weak_(weak),
        sessions_(sessions),
        watermarks_(watermarks),
        log_entered_(std::move(log_entered)) {}

  // Returns whether a read asks for fewer than R replicas, so that this replica answers it alone.
  bool is_stale(const Request& request) const;
  // Marks the response as stale if the request's session has chosen not to wait for another region.
  void mark_if_behind(const Request& request, Response& response) const;
  // Sends the response once all updates of the key are committed, and R-1 replicas have confirmed the epoch.
  void answer(const Request& request, const ReplyTo& to, Instant deadline, Response&& response);
  // This overload serves requests that may have read further keys. With `of_all_keys`, the response waits for
  // the present updates of all keys. `last_change` is that of PendingAnswer.
  void answer(const Request& request, const ReplyTo& to, Instant deadline, Response&& response,
              bool of_all_keys, crdt::Hlc last_change);
  // Reads one key of a shared read (rule 66). Returns declined() if answer() would wait for anything but the
  // confirmation of the epoch, which is left to the caller.
  Response read_committed(const Request& request, Bytes& memory) const;
  // Returns whether the forwarding replica has confirmed the epoch by attaching its promise (rule 37).
  bool is_confirmed_by_sender(const ReplyTo& to, uint32_t r) const;

 private:
  Term& term_;
  PendingAnswers& answers_;
  WeakWrites& weak_;
  const SessionWaits& sessions_;
  Watermarks& watermarks_;
  const std::function<void()> log_entered_;
};

}  // namespace atolldb::region
