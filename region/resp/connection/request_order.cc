#include "region/resp/connection/request_order.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/resp/connection/failed_writes.h"

namespace atolldb::resp {

namespace {

// An ordered request's number consists of this bit and the low bits of its ticket.
constexpr uint32_t kOrderedBit = 1U << 31;
// These values of Record::key stand for any keys of the group, and for a request that needs no order with
// others of its kind.
constexpr uint64_t kAnyKeys = 0, kUnordered = 1;
// Requests on one key leave all at once if they would need more bundles than this.
constexpr size_t kBundlesOfKeyMax = 8;
// A gathering lasts for this part of the previous requests' time. A longer line of requests leaves at once.
constexpr int64_t kGatheringsInFlight = 16;
constexpr Duration kGatheringMin = Duration::millis(1), kGatheringMax = Duration::millis(20);
constexpr size_t kGatheredMax = 128;

// Returns whether the request makes an update unless it fails.
bool always_updates(const Request& request) {
  using namespace region;
  return has_trait(request.op, op_table::kMayBeWeak | op_table::kTakesRequestId | op_table::kAddsItems) &&
         !removes(request) && request.condition == Condition::none && !arg::OnlyIfListExists::of(request) &&
         arg::ZaddOptions::of(request) == 0 && request.op != Op::linsert;
}

bool uses_keys(Op op) {
  const region::OpInfo& info = region::info_of(op);
  return info.effect == region::OpEffect::read || info.effect == region::OpEffect::write;
}

bool may_share_group(const Request& request, const Placement& placement) {
  return region::info_of(request.op).site != region::OpSite::value ||
         placement.is_whole(request.key.database()) ||
         BytesView(request.key.bytes()).find('{') != BytesView::npos;
}

// A TTL or a trim that directly follows an entry on its key stores no job, and counts as a part of that
// entry. Otherwise each push of a fan-out to many keys would wait for the previous key's trim.
EntryKind kind_after(const EntryGates::Record& previous, const EntryGates::Record& record, Op op) {
  const bool limits_key = op == Op::expire || op == Op::ltrim || op == Op::xtrim || op == Op::zremrange;
  return limits_key && previous.key == record.key ? previous.kind : EntryKind::none;
}

bool pauses_groups() { return !canary("write_passes_open_read"); }

}  // namespace

RequestOrder::Ticket RequestOrder::ticket_of(uint32_t number) const {
  return gates_.first() + ((number - gates_.first()) & (kOrderedBit - 1));
}

void RequestOrder::note_group(const Request& request, Record& record) const {
  if (writes_weakly(request.w, node_) || canary("group_order_by_key")) return;
  if (region::runs_script(request.op) || region::is_transaction(request.op)) record.key = kAnyKeys;
  const KeyView group = node_.placement.group_of(request.key);
  if (group.size() == request.key.size()) return;
  record.group = KeyHash()(group);
  const bool is_weak = record.key != kAnyKeys && region::reads_key(request.op) &&
                       reads_weakly(request.r, node_) && !request.needs_quorum && request.seen.empty();
  if (is_weak || request.op == Op::watch) record.key = kUnordered;
}

// The steps of an SMOVE cannot be bundled, and must not wait, since earlier requests may wait for their
// holds.
bool RequestOrder::protects_reply(const Request& request) const {
  return node_.n > 1 && !writes_weakly(request.w, node_) && !reads_weakly(request.r, node_) &&
         can_be_bundled(request) && !canary("write_follows_unrecorded");
}

// Lists the latest request if it is unrecorded. If it has to wait for such a request, its key gets a lane.
void RequestOrder::note_unrecorded(const Request& request, Record& record) {
  Ticket& latest = unrecorded_.at(record.key % unrecorded_.size());
  for (Ticket link = latest; record.writes && link > std::max(gates_.first(), in_lanes_until_);) {
    const Record& earlier = gates_[link - 1];
    if (earlier.key == record.key && !earlier.is_answered) give_lanes_to_earlier();
    link = earlier.unrecorded.value_or(0);
  }
  if (!always_updates(request) && protects_reply(request))
    record.unrecorded = std::exchange(latest, gates_.end());
}

inline RequestOrder::Record& RequestOrder::add_record(Asked& one, EntryKind kind) {
  if (node_.stretched && gates_.first() == gates_.end()) left_at_ = node_.statistics->now();
  const auto number = kOrderedBit | static_cast<uint32_t>(gates_.end());
  Record& record = gates_.add();
  record.number = std::exchange(one.number, number);
  record.group = record.key = KeyHash()(one.request.key);
  record.writes = !region::reads_key(one.request.op) && !canary("entry_overtakes_job");
  if (record.writes) {
    const bool may_inherit = kind == EntryKind::none && gates_.end() - gates_.first() > 1;
    record.kind = may_inherit ? kind_after(gates_[gates_.end() - 2], record, one.request.op) : kind;
  }
  if (node_.placement.by_slots && may_share_group(one.request, node_.placement))
    note_group(one.request, record);
  return record;
}

void RequestOrder::admit(std::vector<Asked>& asked, EntryKind kind, bool is_last) {
  Asked& one = asked.back();
  if (!uses_keys(one.request.op)) return;
  Record& record = add_record(one, kind);
  if (node_.placement.by_slots) note_unrecorded(one.request, record);
  if (record.key != record.group || record.kind != EntryKind::none || owes_lane_ || !lanes_.empty())
    hold_if_needed(record, asked, is_last);
}

uint64_t RequestOrder::admit_open_read(std::vector<Asked>& asked) {
  Record& record = add_record(asked.back(), EntryKind::none);
  record.is_open = true;
  record.key = kAnyKeys;
  if (node_.placement.by_slots) note_unrecorded(asked.back().request, record);
  hold_if_needed(record, asked, false);
  return record.group;
}

void RequestOrder::pause(uint64_t group) {
  if (!pauses_groups()) return;
  Lane& lane = lanes_.at(group);
  lane.key = kAnyKeys;
  ++lane.in_flight;
}

void RequestOrder::resume(uint64_t group) {
  if (pauses_groups() && --lanes_.at(group).in_flight == 0) due_.push_back(group);
}

void RequestOrder::hold_if_needed(Record& record, std::vector<Asked>& asked, bool is_last) {
  Asked& one = asked.back();
  const bool is_alone = is_last && gates_.first() + 1 == gates_.end();
  const bool shares_group = record.key != record.group;
  if (std::exchange(owes_lane_, shares_group && is_alone) || shares_group) give_lanes_to_earlier();
  auto lane = lanes_.empty() ? lanes_.end() : lanes_.find(record.group);
  if (record.kind != EntryKind::none) gates_.gate_entry(record);
  if (record.is_gated) node_.statistics->note_delayed_entry();
  if (lane == lanes_.end()) {
    if (!record.is_gated && (!shares_group || is_alone)) return;
    lane = lanes_.try_emplace(record.group).first;
  }
  record.is_in_lane = true;
  if (lane->second.held.empty() && !record.is_gated) due_.push_back(record.group);
  lane->second.held.push_back(std::move(one));
  asked.pop_back();
  if (gathering_ && gathering_->group == record.group && lane->second.held.size() >= gathering_->expected)
    end_gathering();
}

void RequestOrder::give_lanes_to_earlier() {
  const Ticket latest = gates_.end() - 1;
  for (Ticket ticket = std::max(in_lanes_until_, gates_.first()); ticket < latest; ++ticket) {
    Record& record = gates_[ticket];
    if (record.is_answered || std::exchange(record.is_in_lane, true)) continue;
    Lane& lane = lanes_[record.group];
    lane.key = record.key;
    lane.has_unrecorded |= record.unrecorded.has_value();
    ++lane.in_flight;
  }
  in_lanes_until_ = latest;
}

// -- Sending

// A client that shares its connection among tasks answers each reply with a further request. If the waiting
// requests left at once, the tasks would form two convoys, and each would wait for the other's round trips.
void RequestOrder::begin_gathering(uint64_t group, const Lane& lane) {
  const size_t expected = lane.held.size() + std::max<size_t>(lane.bundled.size(), 1);
  const Instant now = node_.statistics->now();
  const Duration time = std::min(Duration{(now - left_at_).ns / kGatheringsInFlight}, kGatheringMax);
  if (!gathering_ && expected > 1 && lane.held.size() < kGatheredMax && time >= kGatheringMin)
    gathering_ = Gathering{group, expected, now + time};
}

void RequestOrder::end_gathering() {
  if (gathering_) due_.push_back(gathering_->group);
  gathering_.reset();
}

void RequestOrder::release_due(std::vector<Asked>& asked) {
  if (gates_.has_gated()) gates_.open(due_);
  for (const uint64_t group : due_) {
    const auto at = lanes_.find(group);
    if (at == lanes_.end() || (gathering_ && gathering_->group == group)) continue;
    release_lane(at->second, asked);
    if (at->second.in_flight == 0 && at->second.held.empty()) lanes_.erase(at);
  }
  due_.clear();
}

void RequestOrder::release_lane(Lane& lane, std::vector<Asked>& asked) {
  for (; !lane.held.empty(); lane.held.pop_front()) {
    const Record& next = record_of(lane.held.front());
    if (next.is_gated) return;
    if (lane.in_flight == 0) lane.has_unrecorded = lane.is_bulk = false;
    if (lane.in_flight == 0 && node_.stretched) left_at_ = node_.statistics->now();
    if (next.writes && lane.has_unrecorded && !lane.is_bulk && protects_reply(lane.held.front().request))
      return;
    if (lane.in_flight > 0 ? next.key != lane.key || next.key == kAnyKeys : try_bundle(lane, asked)) return;
    lane.key = next.key;
    lane.has_unrecorded |= next.unrecorded.has_value();
    ++lane.in_flight;
    asked.push_back(std::move(lane.held.front()));
  }
}

// Requests on one key need a bundle only if a write follows an unrecorded request. The bundle has the slot
// and the number of its first member.
bool RequestOrder::try_bundle(Lane& lane, std::vector<Asked>& asked) {
  const uint64_t first_key = record_of(lane.held.front()).key;
  if (lane.held.size() == 1 || first_key == kUnordered || !node_.placement.by_slots) return false;
  Bundle bundle(*node_.access, node_.cluster_has(Ability::bundled_pops));
  bool is_needed = first_key == kAnyKeys, has_unrecorded = false, saves_wait = false, has_open = false,
       has_write = false;
  auto end = lane.held.begin();
  for (; end != lane.held.end() && bundle.size() < lane.bundle_max; ++end) {
    const Record& record = record_of(*end);
    has_open |= record.is_open;
    has_write |= record.writes;
    // The receipt of a write would put the page of an earlier or later open read into every log.
    if (record.is_gated || (has_open && has_write) || !bundle.try_add(*end)) break;
    is_needed = is_needed || record.key != first_key;
    saves_wait |= has_unrecorded && record.writes;
    has_unrecorded |= record.unrecorded.has_value();
  }
  lane.is_bulk = end != lane.held.end() && !record_of(*end).is_gated && record_of(*end).key == first_key &&
                 lane.held.size() > kBundlesOfKeyMax * std::max<size_t>(bundle.size(), 1);
  // Leading reads leave by themselves, because a bundle's receipt would put their replies into every log.
  is_needed |= saves_wait && !lane.is_bulk && record_of(lane.held.front()).writes;
  if (!is_needed || bundle.size() < 2) return false;
  asked.push_back(bundle.encode(node_.cluster_has(Ability::format_15)));
  lane.bundled.splice(lane.bundled.end(), lane.held, lane.held.begin(), end);
  lane.key = kAnyKeys;
  lane.in_flight = 1;
  return true;
}

bool RequestOrder::is_bundle(uint32_t number) const {
  if ((number & kOrderedBit) == 0 || lanes_.empty()) return false;
  const auto lane = lanes_.find(gates_[ticket_of(number)].group);
  return lane != lanes_.end() && !lane->second.bundled.empty();
}

// -- Answers

std::optional<uint32_t> RequestOrder::original_number(uint32_t number) const {
  if ((number & kOrderedBit) == 0 || ticket_of(number) >= gates_.end()) return std::nullopt;
  const Record& record = gates_[ticket_of(number)];
  return record.is_answered ? std::nullopt : std::optional(record.number);
}

std::optional<uint32_t> RequestOrder::finish(uint32_t number, Response& response,
                                             std::vector<Answer>& others) {
  if ((number & kOrderedBit) == 0) return number;
  const Ticket ticket = ticket_of(number);
  if (ticket >= gates_.end()) return std::nullopt;
  Record& record = gates_[ticket];
  if (record.is_answered) return std::nullopt;
  if (record.is_in_lane) {
    Lane& lane = lanes_.at(record.group);
    if (--lane.in_flight == 0) due_.push_back(record.group);
    if (node_.stretched && lane.in_flight == 0 && response.outcome == region::Outcome::done)
      begin_gathering(record.group, lane);
    if (region::is_outage(response)) refuse_lane(lane, response, others);
    if (!lane.bundled.empty()) {
      finish_bundle(lane, std::move(response), others);
      return std::nullopt;
    }
    if (response.outcome == region::Outcome::done) lane.bundle_max = std::max<size_t>(lane.bundle_max, 2);
  }
  if (record.writes && is_failure_of_region(response))
    refuse_followers(ticket, record.kind, response, others);
  const uint32_t original = record.number;
  gates_.note_answered(record);
  return original;
}

// A bundle that was refused for the sake of some member is sent again in halves, until that member is alone.
// So a full disk fails only the writes that need room.
void RequestOrder::finish_bundle(Lane& lane, Response&& response, std::vector<Answer>& answers) {
  if (response.outcome == region::Outcome::rejected && !region::is_outage(response) &&
      response.code != Errc::behind) {
    lane.bundle_max = lane.bundled.size() / 2;
    lane.held.splice(lane.held.begin(), lane.bundled);
    return;
  }
  lane.bundle_max = std::min(lane.bundle_max + 1 + lane.bundle_max / 4, Bundle::kRequestsMax);
  member_responses_ = Bundle::split(lane.bundled, std::move(response));
  ending_ = &lane;
  conclude_members(answers);
}

// Behind an open read that goes on, the members are sent again, or they would show an older state than it.
// The next bundle is short, because further large collections may follow.
void RequestOrder::conclude_members(std::vector<Answer>& answers) {
  Lane& lane = *ending_;
  size_t next = member_responses_.size() - lane.bundled.size();
  if (lane.in_flight > 0) {
    lane.bundle_max = next;
    lane.held.splice(lane.held.begin(), lane.bundled);
  }
  for (bool is_open = false; !is_open && !lane.bundled.empty(); lane.bundled.pop_front()) {
    is_open = record_of(lane.bundled.front()).is_open;
    conclude(lane.bundled.front(), std::move(member_responses_[next++]), answers);
  }
  if (!lane.bundled.empty()) return;
  ending_ = nullptr;
  member_responses_ = std::vector<Response>();
}

// Answers a request that has not left by itself.
void RequestOrder::conclude(const Asked& asked, Response&& response, std::vector<Answer>& answers) {
  Record& record = record_of(asked);
  if (record.writes && is_failure_of_region(response))
    refuse_followers(ticket_of(asked.number), record.kind, response, answers);
  answers.push_back({asked.slot, record.number, std::move(response)});
  due_.push_back(record.group);
  gates_.note_answered(record);
}

// Refuses the waiting entries of other kinds behind a failed write. These are failed writes themselves, so
// all entries behind the first of them are refused.
void RequestOrder::refuse_followers(Ticket failed, EntryKind kind, const Response& failure,
                                    std::vector<Answer>& answers) {
  if (lanes_.empty() || canary("entry_follows_failure")) return;
  for (Ticket ticket = failed + 1; ticket < gates_.end(); ++ticket) {
    Record& record = gates_[ticket];
    if (record.is_answered || !record.is_in_lane || record.kind == EntryKind::none || record.kind == kind)
      continue;
    std::list<Asked>& held = lanes_.at(record.group).held;
    const auto at =
        std::ranges::find_if(held, [&](const Asked& one) { return ticket_of(one.number) >= ticket; });
    if (at == held.end() || ticket_of(at->number) != ticket) continue;
    answers.push_back({at->slot, record.number, region::rejected(code_after(failure), kFollowsFailedWrite)});
    answers.back().response.follows_failure = true;
    held.erase(at);
    due_.push_back(record.group);
    gates_.note_answered(record);
    kind = EntryKind::none;
  }
}

// The requests behind an outage fail with it, or each would wait for a timeout of its own. Requests that can
// be served without a quorum stay.
void RequestOrder::refuse_lane(Lane& lane, const Response& outage, std::vector<Answer>& answers) {
  std::list<Asked> refused;
  for (auto at = lane.held.begin(); at != lane.held.end();)
    if (const auto one = at++; record_of(*one).key != kUnordered && !writes_weakly(one->request.w, node_))
      refused.splice(refused.end(), lane.held, one);
  const std::string why =
      "not carried out, because an earlier command on its group of keys has failed: " + outage.message;
  for (const Asked& one : refused) conclude(one, region::rejected(outage.code, why), answers);
}

}  // namespace atolldb::resp
