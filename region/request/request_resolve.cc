#include "region/request/request_resolve.h"

#include <algorithm>
#include <iterator>

#include "crdt/deltas/context_codec.h"

namespace atolldb::region {

namespace {

using Named = crdt::NamedContext::Named;

bool has_name(const crdt::NamedContext& context, const Named& name) {
  return std::ranges::any_of(context.dots, [&](const Named& one) {
    return one.dot == name.dot && one.total_started == name.total_started;
  });
}

}  // namespace

// Increments count only on top of a number.
Kept kept_by_shown(const Bytes& winner, const std::optional<Bytes>& added) {
  const Bytes one = is_decimal_text(added) ? "1.0" : "1";
  const bool is_number = with_added(winner, one) != winner || with_added(winner, "-1") != winner;
  return is_number ? Kept::sibling_and_increments : Kept::sibling;
}

Result<Resolution> resolution(KeyView key, BytesView now, BytesView seen, Kept kept) {
  const auto held = crdt::decode_context(now, key);
  if (!held) return held.error();
  auto named = crdt::decode_context(seen, key);
  if (!named)
    return {Errc::invalid, "found a context that is not of this conflict, expected the one that was listed"};
  Resolution out{{}, true, false};
  bool is_shown = true;  // a context names the shown sibling before the hidden ones
  for (const Named& one : held->dots) {
    const bool is_total = one.total_started.has_value();
    const bool is_kept = is_total ? kept == Kept::sibling_and_increments : is_shown && kept != Kept::nothing;
    is_shown = is_shown && is_total;
    if (has_name(*named, one)) continue;
    if (is_kept) named->dots.push_back(one);
    out.replaces_all = out.replaces_all && is_kept;
    out.leaves_increments = out.leaves_increments || (is_total && !is_kept);
  }
  out.context = crdt::encode_context(*named, key);
  return out;
}

Bytes assumed_context(const ConflictEntry& conflict, BytesView now) {
  const auto held = crdt::decode_context(now, conflict.key);
  if (!held) return Bytes(now);
  const auto is_own = [&](const Named& one) {
    return one.total_started ? conflict.what == crdt::Hidden::added : one.dot == conflict.dot;
  };
  const auto is_other_sibling = [&](const Named& one) { return !one.total_started && !is_own(one); };
  if (std::ranges::count_if(held->dots, is_other_sibling) <= 1) return Bytes(now);
  crdt::NamedContext own;
  std::ranges::copy_if(held->dots, std::back_inserter(own.dots), is_own);
  return crdt::encode_context(own, conflict.key);
}

bool names_shown(const ConflictEntry& conflict, BytesView context) {
  const auto named = crdt::decode_context(context, conflict.key);
  return named && has_name(*named, {conflict.shown_dot, std::nullopt, 0});
}

}  // namespace atolldb::region
