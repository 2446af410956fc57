#include "region/resp/connection/caching.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/versioned.h"
#include "region/resp/dispatch/rights.h"

namespace atolldb::resp {

namespace {
// With Tracker::kLease, these two delays stay below the five seconds for which a value may be outdated.
constexpr Duration kInvalidationHeldMax = Duration::millis(250), kReplyStalledMax = Duration::seconds(1);
constexpr size_t kOwnWritesKept = 1'024, kDeferredReplyBytesMax = 1'024;
constexpr Duration kInvalidationRepeatedAfter = Duration::millis(500);
constexpr size_t kRepeatBytesMax = 128U << 10, kRepeatBytes = 64;
constexpr uint64_t kFragileCommands =
    512;  // So many commands may be on their way when a client drops all keys.

bool is_inside_reply(const Pipeline& pipeline) {
  return pipeline.replies().has_passed_part &&
         (pipeline.is_executing() || pipeline.exec_group() || !pipeline.replies().held.empty());
}
}  // namespace

// -- Requests

void Caching::note_idle(Pipeline& pipeline) {
  Session& session = pipeline.session();
  first_open_ = session.tracking->commands() + 1;
  session.overrides_r = pipeline.replies().has_passed_part = false;
  if (session.tracking->cache.awaited == 0) is_waiting_ = false;
}

bool Caching::reads_stale_data(const Session& session) const {
  return !session.overrides_r && ((session.r != 0 && session.r < node_.r) || reads_weakly(session.r, node_));
}

// Only the requests of a whole pipeline can be held without changing their order, so a read that needs a
// registration begins a new batch.
bool Caching::await_earlier(const Command* command, const std::vector<BytesView>& words, Pipeline& pipeline,
                            const std::vector<Asked>& asked) {
  const Session& session = pipeline.session();
  const Tracking& state = *session.tracking;
  if (holds_requests_ || (!batch_from_ && state.cache.awaited > 0)) return is_waiting_ = true;
  Tracking::Reads reads = state.reads_of(command, words, session, node_);
  const auto needs_poll = [&](KeyView key) {
    return state.tracker->needs_poll(node_.placement.partition_of_key(key), key);
  };
  if (!pipeline.has_work()) {
    note_idle(pipeline);
    batch_from_ = batch_from_.value_or(asked.size());
  } else if ((reads.any && reads_stale_data(session)) ||
             (!batch_from_ && (needs_idle_ || std::ranges::any_of(reads.keys, needs_poll)))) {
    return is_waiting_ = true;
  }
  reads_ = std::move(reads);
  return false;
}

void Caching::begin(const Command* command, Pipeline& pipeline) {
  Session& session = pipeline.session();
  session.overrides_r |= reads_.any && reads_stale_data(session);
  session.tracks_script = reads_.any && session.tracking->settings.mode != Tracking::Mode::broadcast;
  session.tracking->begin(command, std::exchange(reads_, {}), session, node_);
}

void Caching::hold_requests(const Pipeline& pipeline, std::vector<Asked>& asked) {
  const std::optional<size_t> from = std::exchange(batch_from_, std::nullopt);
  if (!from || pipeline.session().tracking->cache.awaited == 0) return;
  const auto first = asked.begin() + static_cast<ptrdiff_t>(*from);
  std::move(first, asked.end(), std::back_inserter(held_));
  asked.erase(first, asked.end());
  holds_requests_ = true;
}

// The reply to a write waits for the write's invalidations, so that the client reads its own writes.
bool Caching::try_defer(uint32_t slot, uint32_t number, Response& response, Pipeline& pipeline) {
  Tracking& state = *pipeline.session().tracking;
  tracking::Cache& cache = state.cache;
  cache.pending.sent_early = 0;
  if (!response.token.empty()) {
    const auto mark = region::decode_versioned<region::WriteMark>(
        region::kTrackingVersion, std::exchange(response.token, {}), "a mark");
    if (mark && state.settings.no_loop) {
      if (own_writes_.size() == kOwnWritesKept) older_own_writes_ = std::exchange(own_writes_, {});
      if (mark->writer != 0) own_writes_[mark->writer] = first_open_;
    } else if (mark && (!cache.reads.empty() || !cache.prefixes.empty())) {
      state.tracker->await(cache, *mark);
    }
  } else if (region::bytes_of_values(response) > kDeferredReplyBytesMax) {
    return false;  // The pipeline keeps the order of the replies, and only the pipeline bounds their memory.
  }
  if (cache.awaited == 0 && deferred_.empty()) return false;
  pipeline.replies().early_bytes += region::bytes_of_values(response);
  deferred_.push_back({slot, number, std::move(response)});
  return true;
}

std::vector<Caching::Answer> Caching::resume(Pipeline& pipeline, std::vector<Asked>& asked) {
  if (pipeline.session().tracking->cache.awaited > 0) return {};
  holds_requests_ = false;
  for (Asked& one : std::exchange(held_, {})) asked.push_back(std::move(one));
  for (const Answer& one : deferred_) pipeline.replies().early_bytes -= region::bytes_of_values(one.response);
  return std::exchange(deferred_, {});
}

// -- Invalidations

void Caching::deliver(Pipeline& pipeline) {
  const Session& session = pipeline.session();
  const tracking::Cache& cache = session.tracking->cache;
  needs_idle_ = false;
  if (!pipeline.has_work()) note_idle(pipeline);
  if (rights_.first != node_.access || rights_.second != session.who) {
    has_new_rights_ = rights_.first && !cache.prefixes.empty();
    rights_ = {node_.access, session.who};
  }
  if (!cache.pending.empty()) pass_on_pending(pipeline);
  if (!repeats_.empty()) pass_on_repeats(session);
  if (!cache.ready.empty() || has_lost_target_) write_ready(pipeline);
}

// With NOLOOP, only the response to a write in flight can tell whether an invalidation is the client's own.
void Caching::pass_on_pending(Pipeline& pipeline) {
  const Session& session = pipeline.session();
  Tracking& state = *session.tracking;
  tracking::Queue& pending = state.cache.pending;
  const bool concerns_any_read = pending.drops_all() || !state.cache.prefixes.empty();
  const bool outdates_open_read =
      (concerns_any_read ? state.last_read() : pending.last_read) >= first_open_ &&
      !canary("invalidation_overtakes_reply");
  needs_idle_ = pipeline.has_work() && (outdates_open_read || state.settings.no_loop);
  if (needs_idle_) {
    if (pending.sent_early == pending.items.size()) return;
    const Instant now = node_.statistics->now();
    pending_since_ = std::min(pending_since_, now);
    if (now - pending_since_ < kInvalidationHeldMax) return state.tracker->wake_soon(state.cache);
  }
  pending_since_ = Instant::never();
  if (tracking::Cache* target = state.target()) {
    for (size_t i = needs_idle_ ? pending.sent_early : 0; i < pending.items.size(); ++i)
      pass_on(pending.items[i], session, *target);
  } else {
    has_lost_target_ = session.protocol == Protocol::resp3;
  }
  pending.sent_early = pending.items.size();
  if (needs_idle_) return;
  for (const tracking::Invalidation& one : pending.items) repeat_if_fragile(one, state);
  state.tracker->clear(pending);
}

// When node-redis 5 clears its cache, as it does for each new connection, it forgets the keys of its reads in
// flight. It then misses an invalidation that arrives together with such a reply, and keeps the value for
// ever.
void Caching::repeat_if_fragile(const tracking::Invalidation& invalidation, const Tracking& state) {
  if (state.settings.mode != Tracking::Mode::every_read || state.settings.no_loop ||
      (invalidation.key && invalidation.read > last_fragile_))
    return;
  if (!invalidation.key) last_fragile_ = state.commands() + kFragileCommands;
  const Instant due = node_.statistics->now() + kInvalidationRepeatedAfter;
  repeats_.emplace_back(due, invalidation.key);
  repeat_bytes_ += kRepeatBytes + (invalidation.key ? invalidation.key->size() : 0);
  if (repeat_bytes_ <= kRepeatBytesMax) return;
  // The client drops all keys at the first and the last of these times instead.
  repeats_ = {{repeats_.front().first, std::nullopt}, {due, std::nullopt}};
  repeat_bytes_ = 2 * kRepeatBytes;
}

void Caching::pass_on_repeats(const Session& session) {
  const Tracking& state = *session.tracking;
  for (; !repeats_.empty(); repeats_.pop_front()) {
    const auto& [due, key] = repeats_.front();
    if (node_.statistics->now() < due) return state.tracker->wake_soon(state.cache);
    repeat_bytes_ -= kRepeatBytes + (key ? key->size() : 0);
    if (!key) last_fragile_ = state.commands() + kFragileCommands;
    if (tracking::Cache* target = state.target(); target != nullptr && state.is_on())
      pass_on({key}, session, *target);
  }
}

// An invalidation ends the key's tracking, so NOLOOP omits it only if the key was not read after the write.
void Caching::pass_on(const tracking::Invalidation& invalidation, const Session& session,
                      tracking::Cache& target) {
  const Tracking& state = *session.tracking;
  for (const auto* writes : {&own_writes_, &older_own_writes_})
    if (const auto own = writes->find(invalidation.writer);
        own != writes->end() && (invalidation.read == 0 || invalidation.read < own->second))
      return;
  std::optional<Bytes> key = invalidation.key;
  const bool is_elsewhere = invalidation.database != 0 && invalidation.database != session.database;
  if (key && (!node_.access->may(session.who, region::Need::read, *key) ||
              (is_elsewhere && !may_select(*node_.access, session.who)))) {
    if (!has_new_rights_ && !state.cache.prefixes.empty()) return;
    has_new_rights_ = has_new_rights_ && session.tracking->last_read() >= first_open_;
    key.reset();
  }
  state.tracker->push(target, &tracking::Cache::ready, {std::move(key)});
}

// RESP2 has no pushes, so such a connection gets its invalidations only as a subscriber.
void Caching::write_ready(Pipeline& pipeline) {
  const Session& session = pipeline.session();
  Tracking& state = *session.tracking;
  ReplyQueue& replies = pipeline.replies();
  const Instant stalled_since = std::exchange(stalled_since_, Instant::never());
  const bool is_resp2 = session.protocol == Protocol::resp2;
  if (is_resp2 && !(state.cache.is_target && session.subscriber)) {
    has_lost_target_ = false;
    if (!state.cache.ready.drops_all()) state.tracker->push(state.cache, &tracking::Cache::ready, {});
    return;
  }
  if (session.closing && !pipeline.has_work()) return;
  if (is_resp2 ? pipeline.has_work() : is_inside_reply(pipeline)) {
    needs_idle_ = true;
    if (replies.readable_bytes() == 0) stalled_since_ = std::min(stalled_since, node_.statistics->now());
    return state.tracker->wake_soon(state.cache);
  }
  if (replies.readable_bytes() >= replies.limits().message_bytes_max ||
      (replies.is_pressed && replies.readable_bytes() >= replies.bytes_max()))
    return;
  Writer out(replies.output(), session.protocol, *node_.statistics);
  if (std::exchange(has_lost_target_, false) && !is_resp2) {
    out.push(2);
    out.entry("tracking-redir-broken").integer(static_cast<int64_t>(state.settings.redirect_id));
  }
  if (!state.cache.ready.empty()) write_message(session, out);
  state.tracker->clear(state.cache.ready);
  replies.recount();
}

// The target of a redirection may have changed its user.
void Caching::write_message(const Session& session, Writer out) const {
  out.push(out.three() ? 2 : 3);
  if (!out.three()) out.entry("message");
  out.entry(out.three() ? "invalidate" : "__redis__:invalidate");
  std::set<BytesView> keys;
  for (const tracking::Invalidation& one : session.tracking->cache.ready.items) {
    if (!one.key || !node_.access->may(session.who, region::Need::read, *one.key)) return out.null();
    keys.insert(*one.key);
  }
  out.strings(keys);
}

bool Caching::is_stuck() const {
  return stalled_since_ != Instant::never() && node_.statistics->now() - stalled_since_ >= kReplyStalledMax;
}

}  // namespace atolldb::resp
