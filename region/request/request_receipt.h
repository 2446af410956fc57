#pragma once
// Guarded writes and inquiries (docs/internals/replication.md, rule 46), as nodes and the C++ library send
// them.
//
// A *guarded* write has a request id that names no epoch, and is sent only once under that id. Its update
// carries its reply, the *receipt*. A sender that gets no reply sends an *inquiry*, which either returns the
// receipt or cancels the id for good. Only after a cancellation does it repeat the write, under a new id.

#include <optional>
#include <utility>

#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

// Says which writes a region guards. A node replies to a ping with this number, and with its time.
enum class Guarding : uint8_t { nothing = 0, all_but_plain_sets = 1, all = 2 };

// `node` is any node of the region. It identifies the region for clients that number the regions differently.
inline RequestId make_receipt_id(RegionId region, NodeNumber node, uint64_t made_ms, uint64_t nonce) {
  return {region, {0, node, 1}, made_ms, nonce};
}

inline bool has_receipt_id(const Request& request) {
  return request.id && request.id->epoch.number == 0 && request.id->epoch.start == 1;
}
inline bool is_inquiry(const Request& request) { return request.attempt > 1 && has_receipt_id(request); }
inline bool is_guarded(const Request& request) { return request.attempt <= 1 && has_receipt_id(request); }

// The writes of backups, conflict journals and topology files are not guarded, because their tools can repeat
// them.
inline bool should_guard(const Request& request, Guarding guarding) {
  const OpInfo& info = info_of(request.op);
  if (guarding == Guarding::nothing || info.effect != OpEffect::write || info.site == OpSite::partition ||
      is_own(request.key))
    return false;
  return guarding == Guarding::all || request.op != Op::set || request.condition != Condition::none ||
         request.want_old || request.expiry.kind != Expiry::Kind::none;
}

// An inquiry has the form of a removal of no members, so it needs the rights of a write and waits like one.
inline Request inquiry_about(const Request& write) {
  return {.correlation = write.correlation,
          .op = Op::srem,
          .key = write.key,
          .id = write.id,
          .attempt = 2,
          .w = write.w,
          .forwarded = write.forwarded,
          .deadline_ms = write.deadline_ms,
          .session = write.session || !write.token.empty(),
          .regions = write.regions};
}

// Returns whether the response to an inquiry is final. Otherwise, the inquiry may be repeated.
inline bool ends_inquiry(const Response& response) {
  return response.outcome == Outcome::done ||
         (response.outcome == Outcome::unknown &&
          (response.code == Errc::behind || response.code == Errc::too_large));
}

// Returns the reply to the write, or nothing if its id is cancelled. Requires: ends_inquiry().
inline std::optional<Response> reply_from_inquiry(Response&& response) {
  if (response.outcome != Outcome::done) return std::move(response);
  if (!response.found) return std::nullopt;
  auto receipt = decode_responses(response.value);
  if (!receipt || receipt->size() != 1)
    return uncertain(Errc::too_large, "the write has taken effect, but its reply cannot be read");
  Response& reply = receipt->front();
  reply.epoch = response.epoch;
  reply.stamp_ms = response.stamp_ms;
  reply.coordinator = response.coordinator;
  reply.node = response.node;
  reply.seen = response.seen;
  reply.token = std::move(response.token);
  return std::move(reply);
}

}  // namespace atolldb::region
