#pragma once
// Says which writes depend on what the key holds, or reveal it.

#include <string>

#include "region/core/formats/entry.h"
#include "region/request/request.h"
#include "region/request/request_receipt.h"

namespace atolldb::region {

// Whether the client has attached a condition, or asks for the old value.
constexpr bool has_condition(const Request& request) {
  return request.condition != Condition::none || request.want_old;
}

// A put-back counts as conditional, because only its decoded piece tells whether it carries a verdict.
inline bool is_conditional(const Request& request) {
  return has_condition(request) || has_trait(request.op, op_table::kReadsFirst) ||
         request.op == Op::put_back || has_receipt_id(request);
}

// `present`: the key or field that the condition speaks of exists.
constexpr bool is_met(Condition condition, bool present) {
  return condition == Condition::none || (condition == Condition::present) == present;
}

inline Error takes_no_condition(Op op) {
  return {Errc::invalid, "operation " + std::to_string(static_cast<int>(op)) + " takes no condition"};
}

// What a write's effect depends on, so that it carries a verdict (docs/internals/replication.md, rule 12).
// The others do the same whatever is there: at most their answer tells of it.
Verdict verdict_of(const Request& request);

}  // namespace atolldb::region
