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

}  // namespace atolldb::region
