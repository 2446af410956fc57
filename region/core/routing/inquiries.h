#pragma once
// Makes the inquiries that a node sends for its own clients (rule 46 of docs/internals/replication.md).

#include "region/core/state/patience.h"
#include "region/request/request_receipt.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

// The inquiry queues behind its write, which may wait for up to a minute. If the write of a transaction would
// not have waited for a rival's lock, the inquiry must not either, because the rival may be waiting for
// another lock of that transaction.
inline Request routed_inquiry_about(const Request& write) {
  Request inquiry = inquiry_about(write);
  if (is_patient(write)) mark_as_patient(inquiry);
  inquiry.passes_holds = continues_commit(write) || arg::TriesLock::of(write);
  return inquiry;
}

}  // namespace atolldb::region
