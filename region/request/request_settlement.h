#pragma once
// A *settlement* decides the conflicts of one string, item or list, unless they have changed since its user
// listed them (crdt/types/settlements.h). HTTP and the command line send settlements.
//
// A settlement is the second argument of Op::restore, where older nodes refuse all but a dot of 16 bytes. A
// merged value is in Request::value. The reply has the number of settled conflicts in `number`. If that is 0,
// `found` says whether the conflicts are still there, beside a write that the user has not seen.

#include <span>

#include "region/request/arguments.h"
#include "region/request/request_conflict.h"

namespace atolldb::region {

inline constexpr uint32_t kSettlementsFormat = 17;

namespace arg {
// The `context` of each listed conflict is what ConflictSettlement::seen needs. Nodes that know this flag set
// the response's `number` to 1.
using ToSettle = Flag<1, Op::conflicts>;
// Winning values are not shortened where losing values are not. Nodes before version 0.8 ignore this flag.
using WholeWinner = Flag<2, Op::conflicts>;
}  // namespace arg

struct ConflictSettlement {
  // These numbers are sent over the network, and must never change.
  enum class Action : uint8_t { keep_winner = 1, take_loser = 2, write_merged = 3, restore_lost = 4 };

  Action action = Action::keep_winner;
  std::vector<Bytes> ids;  // The actions other than keep_winner use the value of the first conflict.
  bool in_field = false;   // These three members are those of the listed conflicts.
  crdt::Type item_of = crdt::Type::none;
  Bytes field;
  Bytes seen;  // the partition's encoded version vector when the user listed the conflicts
  void fields(auto& io) { io(action, ids, in_field, item_of, field, seen); }
};

// Requires: the conflicts are of one place, and there is at least one.
Request request_on_conflicts(ConflictSettlement::Action action, std::span<const ConflictEntry> conflicts,
                             BytesView seen);

inline bool is_settlement(const Request& request) {
  return request.op == Op::restore && request.args.size() == 2 && request.args[1].size() > crdt::kDotBytes;
}
// Requires: is_settlement(). Fails with Errc::invalid.
Result<ConflictSettlement> settlement_of(const Request& request);

// Fails unless the node that has listed this page with arg::ToSettle knows settlements.
Status check_can_settle(const Response& page);

}  // namespace atolldb::region
