#include "region/request/write_checks.h"

#include <algorithm>
#include <array>

#include "crdt/base/big_endian.h"
#include "crdt/base/reply_records.h"
#include "crdt/encoding/digest.h"
#include "region/request/arguments.h"
#include "region/request/request_codec.h"
#include "region/request/versioned.h"

namespace atolldb::region {

std::string entity_tag_of(BytesView value) { return '"' + crdt::to_hex(crdt::hash_of({}, value)) + '"'; }

// If-Match compares strongly, and If-None-Match weakly (RFC 9110, 13.1).
bool Preconditions::passes_match(const std::optional<std::string>& tag) const {
  return match.empty() ||
         std::ranges::any_of(match, [&](const Bytes& one) { return tag && (one == "*" || one == *tag); });
}

bool Preconditions::passes_none_match(const std::optional<std::string>& tag) const {
  return std::ranges::none_of(
      none_match, [&](const Bytes& one) { return tag && (one == "*" || one == *tag || one == "W/" + *tag); });
}

Bytes record_id_of(const SipKey& seed, BytesView user, BytesView idempotency_key) {
  Bytes name, id;
  append_big_endian(name, uint64_t{user.size()});
  name.append(user).append(idempotency_key);
  for (const char half : {'0', '1'}) append_big_endian(id, siphash24(seed, name + half));
  return id;
}

Bytes fingerprint_of_parts(const std::vector<BytesView>& parts) {
  Bytes chained;
  for (const BytesView part : parts) {
    const crdt::Digest digest = crdt::hash_of(chained, part);
    chained.clear();
    for (const uint64_t half : {digest.high, digest.low}) append_big_endian(chained, half);
  }
  return chained;
}

Bytes encode_checks(const WriteChecks& checks) { return encode_versioned(1, checks); }

Result<WriteChecks> decode_checks(BytesView bytes) {
  auto checks = decode_versioned<WriteChecks>(1, bytes, "the list of a write's checks");
  if (checks && !checks->record_id.empty() && checks->record_id.size() != kReplyRecordIdBytes)
    return {Errc::invalid, "found a reply record's id of another length, expected 16 bytes"};
  return checks;
}

Request checked_write(Request options, const Request& write, const WriteChecks& checks) {
  options.op = Op::transaction;
  options.key = write.key;
  options.value = encode_requests(std::array{&write});
  options.args = {encode_checks(checks), Bytes()};
  arg::HasChecks::set(options, true);
  return options;
}

CheckResult check_result_of(const Response& response) {
  const bool is_checked = response.outcome == Outcome::done && response.values.size() > kCheckedContextAt &&
                          response.values.front().size() == 1;
  return is_checked ? static_cast<CheckResult>(response.values.front().front()) : CheckResult::unchecked;
}

}  // namespace atolldb::region
