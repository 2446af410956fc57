#include "region/resp/connection/caching.h"

#include <algorithm>
#include <array>
#include <set>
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
constexpr size_t kRightsKept = 8, kLeftRegistrationsMax = 256;
constexpr size_t kPortionBytes = 32U << 10, kMessageBytes = 48;

constexpr const char* kReadsAreUnknown = "a script has read keys that this node cannot track";
constexpr const char* kRightIsLost = "its user may no longer read a key that the client may have cached";

bool is_inside_reply(const Pipeline& pipeline) {
  return pipeline.replies().has_passed_part &&
         (pipeline.streams_reply() || pipeline.sole_group() || !pipeline.replies().held.empty());
}

void write_invalidation(Writer& out, const auto& keys) {
  out.push(out.three() ? 2 : 3);
  if (!out.three()) out.entry("message");
  out.entry(out.three() ? "invalidate" : "__redis__:invalidate");
  out.strings(keys);
}
}  // namespace

// -- Requests

// Each unanswered command has a slot in the pipeline.
void Caching::note_progress(Pipeline& pipeline) {
  Session& session = pipeline.session();
  const uint64_t commands = session.tracking->commands();
  if (!pipeline.has_work()) {
    first_open_ = commands + 1;
    session.overrides_r = pipeline.replies().has_passed_part = is_waiting_ = false;
  } else if (!pipeline.is_half_done() && !pipeline.replies().held.is_active() &&
             pipeline.size() <= commands) {
    first_open_ = std::max(first_open_, commands + 1 - pipeline.size());
  }
}

bool Caching::reads_stale_data(const Session& session) const {
  return !session.overrides_r && ((session.r != 0 && session.r < node_.r) || reads_weakly(session.r, node_));
}

bool Caching::await_earlier(const Command* command, const std::vector<BytesView>& words, Pipeline& pipeline,
                            const std::vector<Asked>& asked) {
  const Session& session = pipeline.session();
  note_asked(asked);
  Tracking::Reads reads = session.tracking->reads_of(command, words, session, node_);
  if (!pipeline.has_work()) note_progress(pipeline);
  // A refused read leaves its registrations behind, and the pipeline's limits do not count them.
  if (pipeline.has_work() ? needs_idle_ || (reads.any && reads_stale_data(session))
                          : session.tracking->cache.open_tickets.size() >= kLeftRegistrationsMax)
    return is_waiting_ = true;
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
  const std::optional<size_t> from = std::exchange(new_from_, std::nullopt);
  const tracking::Cache& cache = pipeline.session().tracking->cache;
  if (!from || (held_.empty() && cache.has_passed(cache.requests_after))) return;
  const auto first = asked.begin() + static_cast<ptrdiff_t>(*from);
  for (auto one = first; one != asked.end(); ++one) held_.emplace_back(cache.requests_after, std::move(*one));
  asked.erase(first, asked.end());
}

// The reply to a write waits for the write's invalidations, so that the client reads its own writes.
bool Caching::try_defer(uint32_t slot, uint32_t number, Response& response, Pipeline& pipeline) {
  Tracking& state = *pipeline.session().tracking;
  tracking::Cache& cache = state.cache;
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
  if (cache.has_passed(cache.replies_after) && deferred_.empty()) return false;
  pipeline.replies().early_bytes += region::bytes_of_values(response);
  deferred_.emplace_back(cache.replies_after, Answer{slot, number, std::move(response)});
  return true;
}

std::vector<Caching::Answer> Caching::resume(Pipeline& pipeline, std::vector<Asked>& asked) {
  const tracking::Cache& cache = pipeline.session().tracking->cache;
  for (; !held_.empty() && cache.has_passed(held_.front().first); held_.pop_front())
    asked.push_back(std::move(held_.front().second));
  std::vector<Answer> due;
  for (; !deferred_.empty() && cache.has_passed(deferred_.front().first); deferred_.pop_front()) {
    due.push_back(std::move(deferred_.front().second));
    pipeline.replies().early_bytes -= region::bytes_of_values(due.back().response);
  }
  return due;
}

// -- Invalidations

void Caching::deliver(Pipeline& pipeline) {
  const Session& session = pipeline.session();
  Tracking& state = *session.tracking;
  tracking::Cache& cache = state.cache;
  needs_idle_ = false;
  note_progress(pipeline);
  note_rights(session);
  if (!cache.pending.empty()) pass_on_pending(pipeline);
  if (!cache.repeats.empty()) pass_on_repeats(session);
  if (state.has_unknown_reads()) {
    needs_idle_ = true;
    if (!pipeline.has_work()) state.tracker->drop(cache, kReadsAreUnknown);
  }
  if (session.closing && !pipeline.has_work())
    state.tracker->end(cache);
  else if (!cache.ready.empty() || cache.has_lost_target)
    write_ready(pipeline);
  if (cache.why_dropped == nullptr) return;
  const bool is_delayed = pipeline.has_work() || pipeline.replies().readable_bytes() > 0;
  stalled_since_ = is_delayed ? std::min(stalled_since_, node_.statistics->now()) : Instant::never();
  if (is_delayed) state.tracker->wake_soon(cache);
}

void Caching::note_rights(const Session& session) {
  if (session.tracking->cache.prefixes.empty()) {
    has_forgotten_rights_ = false;
    return rights_.clear();
  }
  if (!rights_.empty() && rights_.back().first == node_.access && rights_.back().second == session.who)
    return;
  rights_.emplace_back(node_.access, session.who);
  if (rights_.size() <= kRightsKept) return;
  rights_.erase(rights_.begin());
  has_forgotten_rights_ = true;
}

// With NOLOOP, only the response to a write in flight can tell whether an invalidation is the client's own.
void Caching::pass_on_pending(Pipeline& pipeline) {
  const Session& session = pipeline.session();
  Tracking& state = *session.tracking;
  tracking::Queue& pending = state.cache.pending;
  const Instant now = node_.statistics->now();
  const auto outdates_open_read = [&](uint64_t read) {
    return pipeline.has_work() && (state.cache.prefixes.empty() ? read : state.last_read()) >= first_open_ &&
           !canary("invalidation_overtakes_reply");
  };
  needs_idle_ = outdates_open_read(pending.last_read) || (pipeline.has_work() && state.settings.no_loop);
  if (needs_idle_) {
    if (pending.sent_early == pending.items.size()) return;
    pending_since_ = std::min(pending_since_, now);
    if (now - pending_since_ < kInvalidationHeldMax) return state.tracker->wake_soon(state.cache);
  }
  pending_since_ = Instant::never();
  // When node-redis 5 clears its cache, as it does for each new connection, it forgets the keys of its reads
  // in flight. It then misses an invalidation that arrives together with such a reply.
  const bool may_be_fragile = state.settings.mode == Tracking::Mode::every_read && !state.settings.no_loop;
  for (auto& one : state.tracker->take(pending, needs_idle_ ? pending.sent_early : 0, pending.items.size())) {
    if (outdates_open_read(one.read))
      state.tracker->push(state.cache, &tracking::Cache::pending, tracking::Invalidation(one));
    else if (may_be_fragile && one.read <= last_fragile_)
      state.tracker->push(state.cache, &tracking::Cache::repeats,
                          {.key = one.key, .due = now + kInvalidationRepeatedAfter});
    pass_on(std::move(one), session);
  }
  pending.sent_early = pending.items.size();
}

void Caching::pass_on_repeats(const Session& session) {
  const Tracking& state = *session.tracking;
  tracking::Queue& repeats = state.cache.repeats;
  size_t count = 0;
  while (count < repeats.items.size() && repeats.items[count].due <= node_.statistics->now()) ++count;
  for (auto& one : state.tracker->take(repeats, 0, count)) pass_on(std::move(one), session);
  if (!repeats.empty()) state.tracker->wake_soon(state.cache);
}

// An invalidation ends the key's tracking, so NOLOOP omits it only if the key was not read after the write.
bool Caching::is_own(const tracking::Invalidation& invalidation) const {
  for (const auto* writes : {&own_writes_, &older_own_writes_})
    if (const auto own = writes->find(invalidation.writer);
        own != writes->end() && (invalidation.read == 0 || invalidation.read < own->second))
      return true;
  return false;
}

// A prefix must not reveal a key that the user may not read. Without prefixes, the client has read the key.
void Caching::pass_on(tracking::Invalidation&& invalidation, const Session& session) {
  Tracking& state = *session.tracking;
  if (is_own(invalidation)) return;
  const bool is_elsewhere = invalidation.database != 0 && invalidation.database != session.database;
  const auto may_see = [&](const Rights& rights) {
    const auto& [access, who] = rights;
    return access->may(who, region::Need::read, invalidation.key) &&
           (!is_elsewhere || may_select(*access, who));
  };
  if (invalidation.prefix_bytes && !may_see(rights_.back())) {
    if (has_forgotten_rights_ || std::ranges::any_of(rights_, may_see))
      state.tracker->drop(state.cache, kRightIsLost);
  } else if (tracking::Cache* target = state.target()) {
    state.tracker->push(*target, &tracking::Cache::ready, std::move(invalidation));
  } else {
    state.cache.has_lost_target = true;
  }
}

// RESP2 has no pushes, so such a connection gets its invalidations only as a subscriber. A full output blocks
// further commands, so their replies do not overtake the invalidations that are left.
void Caching::write_ready(Pipeline& pipeline) {
  const Session& session = pipeline.session();
  Tracking& state = *session.tracking;
  tracking::Cache& cache = state.cache;
  ReplyQueue& replies = pipeline.replies();
  const Instant stalled_since = std::exchange(stalled_since_, Instant::never());
  const bool is_resp2 = session.protocol == Protocol::resp2;
  if (is_resp2) cache.has_lost_target = false;
  if (is_resp2 && !cache.is_target) state.tracker->clear(cache.ready);
  if (is_resp2 && (cache.ready.empty() || !session.subscriber)) return;
  if (is_resp2 ? pipeline.has_work() : is_inside_reply(pipeline)) {
    needs_idle_ = true;
    if (replies.readable_bytes() == 0) stalled_since_ = std::min(stalled_since, node_.statistics->now());
    return state.tracker->wake_soon(cache);
  }
  Writer out(replies.output(), session.protocol, *node_.statistics);
  if (std::exchange(cache.has_lost_target, false)) {
    out.push(2);
    out.entry("tracking-redir-broken").integer(static_cast<int64_t>(state.settings.redirect_id));
  }
  for (replies.recount(); !cache.ready.empty() && replies.readable_bytes() < replies.bytes_max();
       replies.recount())
    write_portion(session, out);
  cache.is_backed_up = !cache.ready.empty();
}

void Caching::write_portion(const Session& session, Writer& out) {
  const Tracking& state = *session.tracking;
  tracking::Queue& ready = state.cache.ready;
  size_t count = 0;
  for (size_t bytes = 0; count < ready.items.size() && bytes < kPortionBytes; ++count)
    bytes += kMessageBytes + ready.items[count].key.size();
  const std::vector<tracking::Invalidation> portion = state.tracker->take(ready, 0, count);
  std::set<BytesView> written;
  std::map<BytesView, std::set<BytesView>> by_prefix;
  for (const tracking::Invalidation& one : portion) {
    const BytesView key = one.key;
    // The target of a redirection may have changed its user.
    if (state.cache.is_target && !node_.access->may(session.who, region::Need::read, one.key))
      return state.tracker->drop(state.cache, kRightIsLost);
    if (one.prefix_bytes)
      by_prefix[key.substr(0, *one.prefix_bytes)].insert(key);
    else if (written.insert(key).second)
      write_invalidation(out, std::array{key});
  }
  for (const auto& [prefix, keys] : by_prefix) write_invalidation(out, keys);
}

bool Caching::is_stuck() const {
  return stalled_since_ != Instant::never() && node_.statistics->now() - stalled_since_ >= kReplyStalledMax;
}

}  // namespace atolldb::resp
