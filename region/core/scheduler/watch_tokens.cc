#include "region/core/scheduler/watch_tokens.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/field_index.h"
#include "region/core/state/key_observer.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr size_t kClaimantBytesMax = 32;

// Returns a time before which the key's TTLs end no item of its collection, and whether that time
// covers all of the collection's tags.
std::pair<uint64_t, bool> first_expiry_by_counts(crdt::Replica& data, const crdt::KeyState& key) {
  uint64_t first_ms = crdt::kNever;
  bool is_complete = true;
  for (const crdt::Collection& one : crdt::kCollections) {
    if (one.type != key.type()) continue;
    const std::optional<uint64_t> of_tag = data.counts().first_expiry(data, key.prefix(), one.tag);
    first_ms = std::min(first_ms, of_tag.value_or(crdt::kNever));
    is_complete = is_complete && of_tag.has_value();
  }
  return {first_ms, is_complete};
}

// Returns when a read of the key may next change without a write. After concurrent writes in several regions,
// single members, fields or increments can expire before the time that TTL reports. The counts of a
// collection can name too early a time, which is harmless for a cache, but would abort a transaction without
// cause.
uint64_t first_expiry(crdt::Replica& data, KeyView key, const Dot& next, bool may_be_early = false) {
  if (!data.dated() || !crdt::check_key(key)) return crdt::kNever;
  const crdt::KeyState state(data, key, crdt::KeyState::to_describe);
  if (state.type() == crdt::Type::none) return crdt::kNever;
  uint64_t until_ms = state.deadline();
  if (state.omitted() && state.totals().empty() && !state.has_item_rows()) return until_ms;
  if (!state.has_value()) {
    const auto [items_ms, is_complete] = first_expiry_by_counts(data, state);
    const std::optional<uint64_t> fields_ms =
        state.type() == crdt::Type::map
            ? crdt::FieldIndex(data.rows(), state.prefix()).next_after(data.time())
            : crdt::kNever;
    until_ms = std::min(until_ms, may_be_early ? std::min(items_ms, fields_ms.value_or(0))
                                               : fields_ms.value_or(crdt::kNever));
    if (is_complete && fields_ms && items_ms >= until_ms) return until_ms;
  }
  // remove_expired() only computes a delta. The delta is discarded, so the key does not change.
  return std::min(until_ms, crdt::remove_expired(data, key, next).next_ms);
}

Bytes watch_token(const Term& term, uint64_t version, uint64_t expires_ms) {
  Bytes token;
  const Epoch& epoch = term.epoch;
  for (const uint64_t number :
       {version, expires_ms, term.syncs, epoch.number, uint64_t{raw(epoch.node)} << 32 | epoch.start})
    append_big_endian(token, number);
  return token;
}

bool watch_holds(const Term& term, const Request& request, KeyView key, BytesView token) {
  if (token.size() < 2 * sizeof(uint64_t)) return false;
  const uint64_t version = read_big_endian(token.substr(0, sizeof(uint64_t)));
  const uint64_t expires_ms = read_big_endian(token.substr(sizeof(uint64_t), sizeof(uint64_t)));
  if (token != watch_token(term, version, expires_ms)) return canary("watch_survives_takeover");
  return term.partition.data().time() < expires_ms &&
         term.work.watches.holds(key, version, name_of_transaction(request), term.now());
}
}  // namespace

bool watches_hold(const Term& term, const Request& transaction) {
  const auto holds = [&](const DeclaredKey& one) {
    return one.watch_token.empty() || (canary("watch_covers_one_key") && one.key != transaction.key) ||
           (term.node.topology.placement.contains(scope_of(transaction), one.key) &&
            watch_holds(term, transaction, one.key, one.watch_token));
  };
  return holds({transaction.key, watch_token_of(transaction)}) &&
         std::ranges::all_of(declared_keys_of(transaction), holds);
}

// A new WATCH is answered like a read. Otherwise the client's next read could reach an earlier coordinator,
// and return an older value than the one that the watch protects. The answer that a token is still valid
// needs the replicas' confirmation, too. All other answers guarantee nothing, and are sent at once.
void answer_watch(Term& term, ReadPath& reads, const Request& request, const ReplyTo& to, Instant deadline) {
  const BytesView claimant = name_of_transaction(request);
  const std::optional<WatchAction> action = WatchActionArg::of(request);
  if (!action || claimant.size() > kClaimantBytesMax)
    return term.replies.reject(to, Errc::invalid,
                               "a watch has an action from 0 to 3, and a claim's name at most 32 bytes");
  Watches& watches = term.work.watches;
  term.partition.tell_time();
  Response response;
  if (action == WatchAction::begin)
    response.value = watch_token(term, watches.begin(request.key, term.now()),
                                 first_expiry(term.partition.data(), request.key, term.next_dot()));
  else if (action == WatchAction::release)
    watches.release(request.key, claimant);
  else
    response.found = watch_holds(term, request, request.key, watch_token_of(request));
  if (action == WatchAction::begin ? canary("watch_on_unsettled_rows") : !response.found)
    return term.replies.send(to, std::move(response));
  if (action == WatchAction::claim) watches.claim(request.key, claimant, term.now());
  reads.answer(request, to, deadline, std::move(response));
}

// The reply waits until the partition's earlier updates are committed. A read that follows the reply thus
// sees every update that later polls do not report.
void answer_poll(Term& term, ReadPath& reads, const Request& request, const ReplyTo& to, Instant deadline) {
  Partition& partition = term.partition;
  const auto poll = decode_versioned<TrackingPoll>(kTrackingVersion, request.value, "a poll");
  const auto is_foreign = [&](KeyView key) {
    return key.size() > kKeyBytesMax || term.node.topology.placement.partition_of_key(key) != partition.id;
  };
  const auto is_too_long = [](const Bytes& prefix) { return prefix.size() > kPolledPrefixBytesMax; };
  if (!poll || poll->keys.size() > kPolledKeysMax || poll->prefixes.size() > kPolledPrefixesMax ||
      std::ranges::any_of(poll->keys, is_foreign) || std::ranges::any_of(poll->prefixes, is_too_long))
    return term.replies.reject(to, Errc::invalid, "the value is not a poll for keys of this partition");
  partition.tell_time();
  const auto expiry_of = [&](KeyView key) {
    const bool is_changing = partition.conditional.waits_for(key) || partition.data().is_half_merged(key);
    return is_changing ? 0 : first_expiry(partition.data(), key, term.next_dot(), true);
  };
  const KeyObserver* observer = term.work.key_observer;
  const TrackedKeys::Source source{
      partition.id, {term.epoch, term.syncs}, term.work.prng.next(),
      term.now(),   partition.data().time(),  observer != nullptr ? observer->expiries_seen_ms(partition) : 0,
      expiry_of};
  Response response;
  response.value = encode_versioned(
      kTrackingVersion, term.work.tracked.poll(source, to.token != 0 ? to.via : term.node.self, *poll));
  if (canary("poll_is_not_confirmed")) return term.replies.send(to, std::move(response));
  reads.answer(request, to, deadline, std::move(response));
}

}  // namespace atolldb::region
