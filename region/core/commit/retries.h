#pragma once
// Decides whether an increment with a request id may run (rule 14 of docs/internals/replication.md). It runs
// only if no other attempt of it has been counted, or can still be counted.

#include <optional>

#include "region/core/quorum/term.h"

namespace atolldb::region {

// If both fields are empty, the increment runs.
struct IdDecision {
  std::optional<Dot> counted = {};  // An earlier attempt was counted under this dot.
  std::optional<Response> refusal = {};
};

// `encoded_id` is the result of RequestIds::encode().
IdDecision decide_by_id(const Term& term, const Request& request, BytesView encoded_id);
// Returns false if a retry with this id would get the outcome *unknown* now.
bool can_tell(const Term& term, const RequestId& id);

// -- Guarded writes and inquiries (rule 46)

inline constexpr const char* kIdMayBeCancelled =
    "nothing was done: a request id has been cancelled or is too old; try again";

// Returns the time from which a new id of a guarded write is made.
uint64_t time_for_receipts(const Term& term);
// Returns why a request with has_receipt_id() is refused on arrival, or nothing.
std::optional<Response> check_receipt_id(const Term& term, const Request& request);
// Returns whether the request is a guarded write that its sender may have repeated, so that it must not
// commit.
bool may_be_cancelled(const Term& term, const Request& request);
// Looks for the receipt, and puts its reply into `response`. If the decision is empty, the id may be
// cancelled. Requires: no conditional write of the key is pending.
IdDecision decide_inquiry(const Term& term, const Request& inquiry, Response& response);

}  // namespace atolldb::region
