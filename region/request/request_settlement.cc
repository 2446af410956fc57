#include "region/request/request_settlement.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kSettlementVersion = 1;
}  // namespace

Request request_on_conflicts(ConflictSettlement::Action action, std::span<const ConflictEntry> conflicts,
                             BytesView seen) {
  const ConflictEntry& first = conflicts.front();
  ConflictSettlement settlement{action, {}, first.in_field, first.item_of, first.field, Bytes(seen)};
  for (const ConflictEntry& conflict : conflicts) settlement.ids.push_back(conflict.id);
  Request request{.op = Op::restore, .key = first.key, .args = {first.id, Bytes()}};
  crdt::encode_typed(kSettlementVersion, settlement, request.args[1]);
  return request;
}

Result<ConflictSettlement> settlement_of(const Request& request) {
  using enum ConflictSettlement::Action;
  crdt::Reader reader(request.args[1]);
  const size_t elements = reader.array();
  ConflictSettlement out;
  if (reader.uint(UINT8_MAX) == kSettlementVersion && crdt::decode_typed(reader, elements, out) &&
      reader.done() && !out.ids.empty() && out.action >= keep_winner && out.action <= restore_lost)
    return out;
  return {Errc::invalid,
          "a conflict is restored by its id, and the 16 bytes of the dot that was shown, or a settlement"};
}

Status check_can_settle(const Response& page) {
  if (page.number == 1) return ok();
  return {
      Errc::version,
      "found a node of version 0.7 or older, which settles conflicts only one by one; finish the upgrade, or "
      "resolve single strings and fields, and restore values by their ids"};
}

}  // namespace atolldb::region
