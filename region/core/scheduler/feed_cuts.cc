#include "region/core/scheduler/feed_cuts.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/change_entries.h"
#include "region/request/request_commit.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
constexpr size_t kCutsOfPartitionMax = 4;
// These limits apply to all pages of one cut together.
constexpr size_t kCutPagesMax = 256, kCutBytesMax = 8U << 20;
// A transaction normally ends within two commits.
constexpr Duration kOpenPartsAwaitedFor = Duration::seconds(1);
constexpr size_t kHoldsOfPartitionMax = 16, kDelayedAppliesMax = 4'096;
// After a long time without holds, the holds may exceed their share by this much.
constexpr Duration kHoldCredit = Duration::seconds(1);

// The caller of begin_part() may be in the middle of a write, which goes on with its own time.
class KeptTime {
 public:
  explicit KeptTime(crdt::Replica& data) : data_(data), time_ms_(data.time()), passed_ms_(data.passed()) {}
  ~KeptTime() {
    data_.set_time(time_ms_);
    data_.note_passed(passed_ms_);
  }
  KeptTime(const KeptTime&) = delete;
  KeptTime& operator=(const KeptTime&) = delete;

 private:
  crdt::Replica& data_;
  const uint64_t time_ms_, passed_ms_;
};

// The reader of a whole database holds only one partition, so its cut may precede an acknowledged decision of
// another partition. Its barrier takes every open part, because all of them have begun before the hold.
bool belongs_to_cut(const NodeState& node, const ChangeQuery& query, crdt::Hlc stamp) {
  return stamp <= query.cut ||
         (query.hold.ends != 0 && query.database && node.topology.placement.is_whole(*query.database) &&
          !canary("sole_hold_omits_parts"));
}
}  // namespace

// -- Holds

// Holds that overlap are charged only once, and a hold that ends early gets a refund.
Instant FeedCuts::repaid_if_held_until(Instant until) const {
  const Instant now = term_.now();
  return std::max(repaid_at_, now) + (until - std::max(held_until_, now)) * kHoldShare;
}

void FeedCuts::block_writes() {
  Instant until = term_.now();
  for (const Hold& hold : holds_) until = std::max(until, hold.until);
  repaid_at_ = repaid_if_held_until(until);
  held_until_ = until;
  if (!canary("write_passes_hold")) waits_.block_writes_until(until);
}

void FeedCuts::drop_expired_holds() {
  if (!canary("expired_hold_counts"))
    std::erase_if(holds_, [this](const Hold& hold) { return hold.until <= term_.now(); });
}

// Returns the hold's id, or 0 for a refusal. The coordinator chooses the id, because a delayed copy of the
// request must not revive an expired hold.
uint64_t FeedCuts::begin_hold(uint32_t ms) {
  drop_expired_holds();
  const Instant until = term_.now() + Duration::millis(std::min(ms, kHoldMsMax));
  const bool exceeds_share =
      until > held_until_ && repaid_if_held_until(until) > term_.now() + kHoldCredit * kHoldShare;
  if ((exceeds_share && !canary("holds_have_no_share")) || holds_.size() >= kHoldsOfPartitionMax) return 0;
  holds_.push_back({term_.work.prng.next() | 1, until});
  block_writes();
  return holds_.back().id;
}

// Returns whether the hold has lasted until now.
bool FeedCuts::end_hold(uint64_t id) {
  drop_expired_holds();
  if (std::erase_if(holds_, [id](const Hold& hold) { return hold.id == id; }) == 0) return false;
  block_writes();
  return true;
}

// The deciding partition may have closed its cut already, so the part could be too late for this partition's
// cut. A refusal would cost the transaction's removals their prerequisites.
bool FeedCuts::delay_apply(const Request& request, const ReplyTo& to, Instant deadline) {
  if (!waits_.blocks_writes() || SettleActionArg::of(request) != SettleAction::apply ||
      applies_.size() >= kDelayedAppliesMax || canary("apply_passes_hold"))
    return false;
  applies_.push_back({request, to, deadline});
  return true;
}

void FeedCuts::resume_applies(const KeyWaits::Execute& execute) {
  if (applies_.empty() || waits_.blocks_writes()) return;
  for (const Apply& apply : std::exchange(applies_, {})) execute(apply.request, apply.to, apply.deadline);
}

// -- Requests

// No watermark backs an ordinary page, so a later coordinator with a slower clock could use the latest times.
CutState FeedCuts::ordinary_state() const {
  const crdt::Hlc now = term_.next_stamp();
  const uint64_t skew_ms = std::min<uint64_t>(AgreedTime::kAgreeMs, now.wall_ms());
  crdt::Hlc closed = crdt::Hlc::from_wall(now.wall_ms() - skew_ms);
  for (const OpenPart& part : open_parts_())
    closed = std::min(closed, crdt::Hlc{std::max<uint64_t>(part.stamp.value, 1) - 1});
  return {latest_, closed, now};
}

bool FeedCuts::may_arm(crdt::Hlc cut) const {
  return cut != crdt::Hlc{} && latest_ <= cut &&
         cut.wall_ms() <= term_.node.data_time_ms() + kCutAheadMsMax && cuts_.size() < kCutsOfPartitionMax;
}

void FeedCuts::read(const Request& request, const ReplyTo& to, Instant deadline) {
  if (canary("late_cut_counts")) latest_ = {};
  Result<ChangeQuery> query = change_query_of(request);
  // This answer needs no confirmation of the epoch, because the answer to the hold's cut gets one.
  if (query && query->hold.begins_ms != 0) {
    Response response;
    put_cut_state({latest_, {}, term_.next_stamp(), begin_hold(query->hold.begins_ms)}, response);
    return term_.replies.send(to, std::move(response));
  }
  if (query && may_arm(query->cut)) {
    Cut& cut = cuts_.emplace_back(Cut{request, to, deadline, std::move(*query)});
    if (cut.query.hold.ends != 0) close_if_due(cut);
    return;
  }
  if (query) end_hold(query->hold.ends);
  Response response = execute_read(term_.node, term_.partition, request);
  if (response.outcome == Outcome::done) put_cut_state(ordinary_state(), response);
  answer(request, to, deadline, std::move(response));
}

void FeedCuts::answer(const Request& request, const ReplyTo& to, Instant deadline, Response&& response) {
  if (term_.is_damaged()) return term_.replies.reject(to, Errc::unavailable, kBeingRepaired);
  reads_.mark_if_behind(request, response);
  reads_.answer(request, to, deadline, std::move(response));
}

void FeedCuts::tick() {
  drop_expired_holds();
  for (auto cut = cuts_.begin(); cut != cuts_.end();) {
    close_if_due(*cut);
    if (cut->closed_at && !cut->awaited.empty() &&
        term_.now() - *cut->closed_at > kOpenPartsAwaitedFor + term_.node.peers.distance() * 6)
      fail(*cut);
    if (!cut->closed_at || !cut->awaited.empty()) {
      ++cut;
      continue;
    }
    send(*cut);
    cut = cuts_.erase(cut);
  }
}

void FeedCuts::expire(Errc code, const char* why, Instant due) {
  const auto reject_if_due = [&](const auto& waiting) {
    if (waiting.deadline <= due) term_.replies.reject(waiting.to, code, why);
    return waiting.deadline <= due;
  };
  std::erase_if(cuts_, reject_if_due);
  std::erase_if(applies_, reject_if_due);
}

// The next page reports the added parts again, because the last cursor does not count them as done. The
// answer waits until W logs have the cut's time, so no later coordinator gives that time to a transaction.
void FeedCuts::send(Cut& cut) {
  crdt::Replica& data = term_.partition.data();
  if (auto cursor = decode_feed_cursor(cut.query.cursor); cursor && cut.added_ms != 0) {
    cursor->shown.join(data.clock());
    const ChangePage last{.cursor = encode(*cursor), .complete = true, .time_ms = cut.added_ms};
    cut.response.values.push_back(std::move(response_of(last).values.front()));
  }
  cut.state.now = term_.next_stamp();
  if (cut.response.outcome == Outcome::done) put_cut_state(cut.state, cut.response);
  term_.partition.tell_time();
  data.note_passed(cut.passed_ms);
  data.note_passed(cut.state.closed.wall_ms());
  answer(cut.request, cut.to, cut.deadline, std::move(cut.response));
}

// -- Reading the pages

void FeedCuts::fail(Cut& cut) {
  cut.state.closed = {};
  cut.awaited.clear();
}

// Adds pages to the response until one is complete. Returns the last page, or nothing after a refusal.
std::optional<ChangePage> FeedCuts::read_pages(Cut& cut, ChangeQuery query) {
  const KeptTime kept(term_.partition.data());
  Request request = cut.request;
  while (true) {
    request.args = changes_request(request.key, query).args;
    const Status is_still = check_is_not_merging(term_.partition);
    Response response =
        is_still ? execute_read(term_.node, term_.partition, request) : rejected(is_still.error());
    if (response.outcome != Outcome::done) {
      if (cut.response.values.empty()) cut.response = std::move(response);
      return std::nullopt;
    }
    ChangePage page = change_page_head_of(response).value();
    cut.passed_ms = std::max(cut.passed_ms, term_.partition.data().passed());
    cut.response.values.push_back(std::move(response.values.front()));
    if (page.complete || page.behind || page.reset != ResetCause::none ||
        cut.response.values.size() >= kCutPagesMax || bytes_of_values(cut.response) >= kCutBytesMax)
      return page;
    query.cursor = std::move(page.cursor);
  }
}

// If the clock is too far behind to follow the cut's time, the hold goes on until the clock is near enough.
void FeedCuts::close_if_due(Cut& cut) {
  if (!cut.closed_at && cut.query.hold.ends != 0) follow_stamp(term_.node, term_.work, cut.query.cut);
  if (!cut.closed_at && term_.next_stamp() > cut.query.cut && check_is_not_merging(term_.partition))
    close(cut);
}

void FeedCuts::close(Cut& cut) {
  const crdt::Hlc time = crdt::Hlc::from_wall(cut.query.cut.wall_ms());
  cut.closed_at = term_.now();
  cut.state = {latest_, time};
  if (end_hold(cut.query.hold.ends)) cut.state.hold = cut.query.hold.ends;
  follow_stamp(term_.node, term_.work, cut.query.cut);
  std::optional<ChangePage> last = read_pages(cut, cut.query);
  const bool is_past = term_.next_stamp() > cut.query.cut;
  if (!last || !last->complete || !is_past) return fail(cut);
  cut.query.cursor = std::move(last->cursor);
  for (const OpenPart& part : open_parts_())
    if (belongs_to_cut(term_.node, cut.query, part.stamp) && !canary("cut_omits_open_parts"))
      cut.awaited.emplace(part.record);
}

// Returns whether an update that `done` lacks has changed a key of the update `dot`, or may have done so.
// Only another region's update can, and the part's page would show that update without its other keys.
bool FeedCuts::has_rivals(const crdt::DotSet& done, const Dot& dot) const {
  const ChangeIndex& index = term_.partition.changes;
  std::set<Key, KeyLess> own, others;
  for (uint64_t number = index.first_unread(done);; ++number) {
    const std::optional<ChangeIndex::Block> block = index.block(number);
    if (!block) return true;
    ChangeEntries entries(block->entries);
    while (const ChangeEntry* entry = entries.next()) {
      if (done.contains(entry->dot)) continue;
      for (const KeyOfChange& changed : entry->keys)
        if (!is_own(changed.key) && (changed.whole_from_ms != crdt::kNever || !changed.packed_rows.empty()))
          (entry->dot == dot ? own : others).emplace(changed.key);
    }
    if (block->is_last) break;
  }
  return std::ranges::any_of(own, [&](const Key& key) { return others.contains(key); });
}

// The pages report only the update `dot`, because their cursor counts all other updates as done.
bool FeedCuts::add_part(Cut& cut, const Dot& dot) {
  FeedCursor cursor = decode_feed_cursor(cut.query.cursor).value();
  if (has_rivals(cursor.done, dot)) return false;
  cursor.shown = cursor.done = term_.partition.data().clock();
  cursor.done.erase(dot);
  ChangeQuery query = cut.query;
  query.cursor = encode(cursor);
  query.skips_expiries = true;
  const size_t pages_before = cut.response.values.size();
  const std::optional<ChangePage> last = read_pages(cut, std::move(query));
  if (last && last->complete) {
    cut.added_ms = last->time_ms;
    return true;
  }
  cut.response.values.resize(pages_before);
  return false;
}

// -- Transactions

void FeedCuts::begin_part(crdt::Hlc stamp) {
  if (canary("later_part_enters_cut")) return follow_stamp(term_.node, term_.work, stamp);
  for (Cut& cut : cuts_)
    if (!cut.closed_at && stamp > cut.query.cut) close(cut);
  // A timestamp from a wrong clock would otherwise keep all cuts from succeeding until its time has come.
  follow_stamp(term_.node, term_.work, stamp);
  latest_ = std::max(latest_, stamp.wall_ms() <= term_.node.peer_time_ms_max() ? stamp : term_.next_stamp());
}

void FeedCuts::end_part(KeyView record, crdt::Hlc stamp, const Dot& dot) {
  for (Cut& cut : cuts_) {
    if (const auto at = cut.awaited.find(record); at != cut.awaited.end())
      cut.awaited.erase(at);
    else
      continue;
    if (!belongs_to_cut(term_.node, cut.query, stamp)) continue;
    if (stamp <= cut.query.cut) cut.state.latest = std::max(cut.state.latest, stamp);
    if (!add_part(cut, dot)) fail(cut);
  }
}

void FeedCuts::drop_part(KeyView record) {
  for (Cut& cut : cuts_)
    if (const auto at = cut.awaited.find(record); at != cut.awaited.end()) cut.awaited.erase(at);
}

void FeedCuts::lose_part(KeyView record) {
  for (Cut& cut : cuts_)
    if (cut.awaited.contains(record)) fail(cut);
}

// A part's log entry is never earlier than the part, and the partition's time is past all its entries.
void FeedCuts::note_unknown_parts() {
  latest_ = std::max(latest_, term_.next_stamp());
  if (!std::exchange(holds_, {}).empty()) block_writes();
  for (Cut& cut : cuts_)
    if (!cut.awaited.empty()) fail(cut);
}

}  // namespace atolldb::region
