#include "region/core/commit/write_path.h"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/fencing.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/rows/row_codec.h"
#include "crdt/types/zsets/zsets.h"
#include "region/core/commit/cache_room.h"
#include "region/core/commit/follows_expiry.h"
#include "region/core/commit/retries.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/grant_list.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/late_increments.h"
#include "region/core/replica/origin.h"
#include "region/core/replica/transaction_record.h"
#include "region/core/state/cut_off.h"
#include "region/core/state/patience.h"
#include "region/core/state/value_share.h"

namespace atolldb::region {

namespace {
constexpr const char* kNoRoom = "this node accepts no writes now: its disk or its memtables are full";
constexpr const char* kNoSpaceForWrite =
    "this node's disk has no space for a write of this size; give the disk more space";
constexpr const char* kReserveOnly =
    "this node accepts only deletes now: its disk or its memtables are full; delete what is not needed, "
    "give the disk more space, or limit a cache with `atoll topology database NUMBER --cache SIZE`";
constexpr const char* kReplicasFull =
    "the key accepts only deletes now: too many of its replicas have a full disk; delete what is not needed, "
    "give the disks more space, or limit a cache with `atoll topology database NUMBER --cache SIZE`";
// This limits the rows of a single write that cannot run as a large removal.
constexpr size_t kPartsMax = 300'000;
constexpr size_t kUncommittedOfKeyMax = 16'384;

bool writes_stream(const crdt::Delta& delta) {
  return delta.any_part([](const crdt::Part& part) { return type_of(part.name.tag) == crdt::Type::stream; });
}

bool has_ttl(const crdt::Delta& delta) {
  const auto expires = [](const crdt::Live& live) { return live.until_ms != crdt::kNever; };
  return delta.any_part([&](const crdt::Part& part) {
    return !part.timers.empty() || std::ranges::any_of(part.live, expires);
  });
}

// Other regions order an update by its contexts (rule 48). The clock becomes a further context, because parts
// would remove more if their own context grew.
void add_clock(crdt::Delta& delta, const crdt::DotSet& clock) {
  if (std::ranges::find(delta.contexts, clock) == delta.contexts.end()) delta.contexts.push_back(clock);
}

// Returns whether the Append to the node that forwarded this SET should omit the value, which that node has.
// The value has to be the end of the update, where a TTL would follow it.
bool sender_has_value(const NodeState& node, const Request& request, const ReplyTo& to) {
  constexpr size_t kOmittedBytesMin = 512;
  if (to.token == 0 || request.expiry.gives_deadline() || has_condition(request) ||
      request.value.size() < kOmittedBytesMin || !node.compatibility.allows(Feature::omitted_values))
    return false;
  const Peer* sender = node.peers.find(to.via);
  return sender != nullptr && sender->random == to.process;
}

bool has_options(const Request& write) {
  return write.expiry.kind != Expiry::Kind::none || has_condition(write);
}

// An older replica would merge a pending SET at once if its Append named the replaced row.
bool may_be_plain(const NodeState& node, const Request& request) {
  return (!is_guarded(request) && !has_options(request)) || node.compatibility.allows(Feature::fast_guard);
}

// Returns nothing if the options of the SET need the general path.
std::optional<crdt::strings::PlainValue> plain_value_of(const NodeState& node, const Request& set,
                                                        crdt::Hlc stamp) {
  if (set.want_old) return std::nullopt;
  if (set.expiry.kind == Expiry::Kind::none) return {{set.value}};
  if (!set.expiry.gives_deadline() || !node.compatibility.has_agreed()) return std::nullopt;
  const uint64_t until_ms = expiry_time_of(set.expiry, stamp, node.peers.time().lead);
  if (until_ms <= stamp.wall_ms() || !crdt::fits_lone_deadline(until_ms)) return std::nullopt;
  return {{set.value, until_ms}};
}

Entry with_verdict(Entry entry, const Request& request, const Epoch& epoch) {
  if (entry.verdict = verdict_of(request); entry.verdict != Verdict::none) entry.epoch = entry.judged = epoch;
  return entry;
}

// Returns, for each other region, the period in which it may have extended a TTL without this node knowing.
std::vector<crdt::Unheard> unheard_periods(const NodeState& node, const Partition& partition) {
  std::map<RegionId, Duration> down_for;
  for (const auto& [number, peer] : node.peers.all()) {
    if (peer.local) continue;
    const Duration down = peer.up ? Duration{} : node.peers.down_for(node.now, peer);
    Duration& shortest = down_for.try_emplace(peer.region, down).first->second;
    shortest = std::min(shortest, down);
  }
  std::vector<crdt::Unheard> periods;
  periods.reserve(down_for.size());
  for (const auto& [region, down] : down_for)
    periods.push_back({partition.remote.covered_of(region).wall_ms(),
                       partition.data().time() - static_cast<uint64_t>(down.as_millis())});
  return periods;
}

// Returns whether a SET of a cache overwrites a number, and therefore has to leave a fence.
bool replaces_cached_number(const NodeState& node, const crdt::Replica& data, KeyView key) {
  return node.topology.cache_bytes_max(key.database()) > 0 && node.has_other_regions() &&
         crdt::is_divisible({data, key});
}

// A delete has to free space on a disk that fences have filled. Text and absent keys cannot tear, so their
// deletes go without a fence then. Returns how many fences are omitted.
size_t omit_fences_of_text(const crdt::Replica& data, KeyView key, std::vector<crdt::Part>& parts) {
  const auto string = std::ranges::find(parts, crdt::FenceCause::deletion, &crdt::Part::leaves_fence);
  if (string == parts.end() || crdt::is_divisible({data, key})) return 0;
  string->leaves_fence = crdt::FenceCause::none;
  return 1;
}

// An invalidation also deletes a tag set that is absent here, or that its own script has just emptied.
void omit_fence_of_tag_set(const Partition& partition, KeyView key, std::vector<crdt::Part>& parts) {
  const auto string = std::ranges::find(parts, crdt::FenceCause::deletion, &crdt::Part::leaves_fence);
  if (string == parts.end() || !partition.was_listed(key) || canary("absent_tag_set_fenced")) return;
  const crdt::Replica& data = partition.data();
  if (!crdt::KeyState(data, key, crdt::KeyState::to_describe).holds_any_value() || is_spared_set(data, key))
    string->leaves_fence = crdt::FenceCause::none;
}

// Each fold writes the reach of its layer.
bool has_uncommitted_fold(const Partition& partition, KeyView name, const Actor& actor) {
  const crdt::KeyRows key(partition.data(), name);
  for (const crdt::LayerMark& mark : crdt::marks_of(key))
    for (const crdt::Row reach = key.stored(crdt::extent_row(mark.layer, crdt::kReachSlot));
         const crdt::Live& l : reach.live)
      if (l.dot.actor == actor && !partition.commits.committed().contains(l.dot)) return true;
  return false;
}
}  // namespace

// -- Checks before a write

// Answers an increment whose request id is invalid, uncertain or counted. Returns false if it has to run.
bool WritePath::answer_by_id(const Request& request, const ReplyTo& to, Instant deadline,
                             BytesView request_id) {
  IdDecision decision = decide_by_id(term_, request, request_id);
  if (decision.refusal) term_.replies.send(to, std::move(*decision.refusal));
  if (!decision.counted) return decision.refusal.has_value();
  PendingAnswer answer = answers_.make(request, to, deadline, {});
  answer.write = true;
  answer.bulk = !term_.partition.commits.bulk().empty();
  answer.own = decision.counted;
  if (!to.weak || !weak_.answer_retry(request, answer)) answers_.add(std::move(answer));
  return true;
}

// The commit of a cancellation also proves that this epoch has entered, so every write that the election has
// missed is superseded for good (rule 12).
void WritePath::answer_inquiry(const Request& inquiry, const ReplyTo& to, Instant deadline) {
  PendingAnswer answer = answer_to(inquiry, to, deadline, {});
  IdDecision decision = decide_inquiry(term_, inquiry, answer.response);
  if (decision.refusal) return term_.replies.send(to, std::move(*decision.refusal));
  if (decision.counted) {
    answer.own = answer.dot = *decision.counted;
    answers_.await_key(answer, term_.partition.commits.uncommitted_of(inquiry.key));
    return answers_.add(std::move(answer));
  }
  const Dot dot = term_.next_dot();
  crdt::Delta nothing{.key = inquiry.key};
  nothing.dots.insert(dot);
  const Bytes bytes = crdt::encode(nothing), cancellation = Receipts::cancellation_of(inquiry);
  const Entry entry{term_.next_stamp(), cancellation, bytes, term_.epoch, Verdict::superseded, kFinal};
  if (!term_.may_enter() ||
      committer_.commit({inquiry.key, dot, entry, &nothing, false}, {&answer, 1}) != Merged::merged)
    term_.replies.reject(to, Errc::busy, "this node cannot log the end of a request now; try again soon");
}

// Room may have run out since the router's check. If the memtables are full, the request goes back to the
// router and waits there. If the disk is full, the client gets an error.
void WritePath::refuse_for_room(const Request& request, const ReplyTo& to, Instant deadline) {
  const auto wanted = removes(request) ? storage::Room::reserve : storage::Room::plenty;
  if (!term_.node.store.disk_full(wanted)) return term_.work.effects.give_back(to, request, deadline);
  term_.replies.reject(to, Errc::full, why_no_room());
}

const char* WritePath::why_no_room() const {
  const storage::Room room = term_.node.store.room();
  if (room == storage::Room::plenty)
    return needs_full_disk(term_.node, term_.quorum.members()) ? kReplicasFull : kNoSpaceForWrite;
  return room == storage::Room::reserve ? kReserveOnly : kNoRoom;
}

void WritePath::write(const Request& request, const ReplyTo& from, Instant deadline) {
  const NodeState& node = term_.node;
  if (is_inquiry(request)) return answer_inquiry(request, from, deadline);
  if (may_be_cancelled(term_, request)) return term_.replies.reject(from, Errc::busy, kIdMayBeCancelled);
  const Bytes request_id = request.id && !is_guarded(request) ? RequestIds::encode(*request.id) : Bytes();
  if (!request_id.empty() && answer_by_id(request, from, deadline, request_id)) return;
  if (!(removes(request) ? node.store.has_reserve() : node.store.has_room()))
    return refuse_for_room(request, from, deadline);
  // No earlier attempt was counted, so any refusal from here on can say that the write has had no effect.
  ReplyTo sure;
  if (from.unsure) (sure = from).unsure = false;
  const ReplyTo& to = from.unsure ? sure : from;
  if (needs_full_disk(node, term_.quorum.members()) && is_conditional(request) && !removes(request) &&
      !is_own(request.key))
    return term_.replies.reject(to, Errc::full, kReplicasFull);
  auto earlier = term_.partition.commits.uncommitted_of(request.key);
  if (!term_.has_few_uncommitted() || (earlier != nullptr && earlier->size() >= kUncommittedOfKeyMax))
    return term_.replies.reject(
        to, Errc::busy, "too many writes are not acknowledged by enough replicas yet; try again soon");
  const Acked acked = to.weak ? weak_.acked_by(request) : Acked::by_quorum;
  if (const char* why = acked != Acked::by_quorum ? weak_.why_busy(request, acked) : nullptr)
    return term_.replies.reject(to, Errc::busy, why);

  const bool is_weak_increment = acked == Acked::by_own_log && takes_request_id(request.op);
  const Actor actor = canary("actor_kept")           ? Actor{node.self, 1, 1}
                      : is_weak_increment            ? term_.partition.weak_actor()
                      : acked == Acked::by_stand_ins ? node.hinting_actor()
                                                     : node.actor();
  Write write{request,
              to,
              deadline,
              term_.next_dot(actor),
              term_.next_stamp(),
              request_id,
              acked,
              acked != Acked::by_quorum && weak_.is_closed(),
              std::move(earlier)};
  term_.partition.data().set_time(write.stamp.wall_ms());
  // The general path finds out whether the write changes anything, before it refuses the write.
  const bool needs_check =
      !node.topology.databases.empty() && may_lack_cache_room(term_, request.key, request.value.size());
  if ((needs_check || (!try_plain_set(write) && !try_plain_add(write))) && !write_delta(write))
    refuse_for_room(request, from, deadline);
}

// -- The three ways to make an update

// The fast path of SET. Returns false, and changes nothing, if the write needs the general path.
bool WritePath::try_plain_set(Write& write) {
  const Request& request = write.request;
  if (request.op != Op::set || !may_be_plain(term_.node, request) || write.acked == Acked::by_stand_ins ||
      write.is_lone || request.value.size() > value_share(term_.node))
    return false;
  const auto value = plain_value_of(term_.node, request, write.stamp);
  if (!value) return false;
  Bytes delta;
  auto set = term_.partition.prepare_set(term_.epoch, {request.key, write.dot}, *value, write.stamp, delta);
  if (!set) return false;
  if (!is_met(request.condition, set->place.before.has_value())) {
    reads_.answer(request, write.to, write.deadline, {});
    return true;
  }
  if (set->place.before && !term_.node.topology.databases.empty() &&
      replaces_cached_number(term_.node, term_.partition.data(), request.key))
    return false;
  const SetHints hints{.over = set->place.before ? Append::Over::string : Append::Over::nothing,
                       .replaced = set->place.before.value_or(crdt::RowDigest()),
                       .forward = sender_has_value(term_.node, request, write.to) ? &write.to : nullptr,
                       .value_bytes = request.value.size()};
  const bool ends_watches = !canary("watch_misses_plain_set");
  const Bytes receipt = is_guarded(request) ? Receipts::short_receipt(request, {}) : Bytes();
  const Entry entry = with_verdict({write.stamp, receipt, delta}, request, term_.epoch);
  const Merged merged = commit(write,
                               {request.key, write.dot, entry, &*set, ends_watches,
                                set->may_name_row || !entry.pending() ? hints : SetHints()},
                               {.number = 1});
  if (request.condition == Condition::absent && merged == Merged::merged &&
      term_.work.grant_observer != nullptr) {
    GrantList grants(term_.partition.data());
    grants.note_creation(request, write.stamp);
    report_grants(write.dot, grants);
  }
  return true;
}

// The fast path of INCR. Returns false, and changes nothing, if the write needs the general path.
bool WritePath::try_plain_add(Write& write) {
  const Request& request = write.request;
  if (request.op != Op::add || write.to.weak || has_options(request) || !may_be_plain(term_.node, request) ||
      !has_right_arguments(request))
    return false;
  int64_t sum = 0;
  auto add =
      term_.partition.prepare_add(term_.epoch, {request.key, write.dot}, request.amount, write.stamp, sum);
  if (!add) return false;
  Response response{.found = true, .value = std::to_string(sum)};
  const Bytes receipt = is_guarded(request) ? Receipts::short_receipt(request, response.value) : Bytes();
  // An election recognizes rivals by their contexts (rule 12), and other regions order by them (rule 48).
  // The context also shows that the writer has had the key's forgotten fences (rule 107).
  const bool has_context = is_guarded(request) || term_.node.topology.placement.by_slots ||
                           term_.partition.data().fences().latest_stamp(request.key.database()) != 0;
  const crdt::DotSet* context = has_context ? &term_.partition.data().clock() : nullptr;
  const Bytes delta = crdt::counters::encode(*add, context, term_.node.compatibility.dot_form());
  const Entry entry{write.stamp, receipt.empty() ? write.request_id : BytesView(receipt), delta};
  commit(write, {request.key, write.dot, with_verdict(entry, request, term_.epoch), &*add},
         std::move(response));
  return true;
}

// A large removal runs on a draft, and therefore needs a quorum even if its write is weak.
size_t WritePath::removal_limit(const Write& write) const {
  const NodeState& node = term_.node;
  if (info_of(write.request.op).site != OpSite::value || node.host.interpreter == nullptr ||
      !node.compatibility.allows(Feature::packed_items) ||
      (write.to.weak && (weak_.is_closed() || weak_.lacks_quorum_for(write.request))))
    return SIZE_MAX;
  return removal_limit_of(node.clears.merged_at_once_max);
}

// This is the general path. Returns false, and sends no answer, if the store has no room.
bool WritePath::write_delta(Write& write) {
  const Request& request = write.request;
  Partition& partition = term_.partition;
  const auto refuse = [&](const Error& error) {
    term_.replies.send(write.to, rejected(error));
    return true;
  };
  const size_t limit = removal_limit(write);
  partition.data().set_removal_limit(limit);
  auto mutation = execute_write(term_.node, partition, request, write.dot, write.stamp);
  partition.data().set_removal_limit();
  if (term_.is_damaged()) return refuse({Errc::unavailable, kBeingRepaired});
  if (!mutation && crdt::asks_for_portions(mutation.error())) {
    hold_removal_(request, write.to, write.deadline);
    return true;
  }
  if (!mutation || !mutation->delta) {
    reads_.answer(request, write.to, write.deadline,
                  mutation ? response_of(request, *mutation) : rejected(mutation.error()));
    return true;
  }
  GrantList grants(partition.data());
  if (term_.work.grant_observer != nullptr) grants.note_write(request, *mutation, write.stamp);
  give_deadline(partition.data(), request, write.stamp, *mutation);
  crdt::Delta& delta = mutation->update();
  if (limit == SIZE_MAX && delta.rows() > kPartsMax)
    return refuse(
        {Errc::too_large,
         "the write changes more than " + std::to_string(kPartsMax) + " rows of the key '" +
             printable_name(request.key.bytes()) +
             "', and nothing was done; DEL has no such limit if a quorum is up and all nodes are upgraded"});
  if (request.op != Op::expire)
    if (const Status fits = check_cache_room(term_, delta); !fits) return refuse(fits.error());
  // An election recognizes rivals by their contexts (rule 12), which an increment would otherwise lack.
  if (is_guarded(request) && delta.contexts.empty()) delta.contexts.push_back(partition.data().clock());
  const auto bytes = encode(delta);
  if (!bytes) return refuse(bytes.error());
  if (write.acked == Acked::by_stand_ins && !weak_.may_hint(delta))
    return refuse({Errc::busy, kFollowsUncommitted});
  Response response = response_of(request, *mutation);
  Bytes receipt;
  if (is_guarded(request)) Receipts::append(receipt, request, response, bytes->size());
  if (!partition.secure_space(bytes->size() + receipt.size())) return refuse({Errc::full, kNoSpaceForWrite});

  Entry entry{write.stamp, receipt.empty() ? write.request_id : BytesView(receipt), *bytes,
              write.is_lone ? kLoneEpoch : Epoch{}};
  const bool is_weak_increment = write.acked == Acked::by_own_log && takes_request_id(request.op);
  const auto increment = is_weak_increment ? LateIncrement::of(delta) : std::nullopt;
  const Bytes sum_before = increment ? increment->sum_before_at(partition.data()) : Bytes();
  entry.sum_before = sum_before;
  entry = with_verdict(entry, request, term_.epoch);
  const Bytes found_items =
      entry.pending() ? partition.describe_items(term_.epoch, delta, entry.stamp) : Bytes();
  entry.found_items = found_items;
  const Merged merged = commit(
      write,
      {request.key, write.dot, entry, &delta, ends_watches(request, *mutation), {}, std::array{&request}},
      std::move(response));
  if (merged == Merged::damaged) return refuse({Errc::unavailable, kBeingRepaired});
  ensure(merged == Merged::merged || merged == Merged::no_room, "a new delta merges");
  if (merged == Merged::merged) report_grants(write.dot, grants);
  // Without a guard, such a write would have been merged from this object, too.
  if (entry.pending() && found_items.empty() && !has_condition(request) &&
      !has_trait(request.op, op_table::kReadsFirst))
    partition.conditional.keep_decoded(std::move(delta));
  return merged == Merged::merged;
}

// Most replies, unlike that of SET, reveal the key's state, so they also wait for the key's earlier updates.
Merged WritePath::commit(Write& write, const Update& update, Response&& response) {
  PendingAnswer answer = answer_to(write.request, write.to, write.deadline, std::move(response));
  if (!has_trait(write.request.op, op_table::kBlindReply) && !canary("sum_before_settled"))
    answers_.await_key(answer, std::move(write.earlier));
  answer.acked = write.acked;
  if (write.to.weak && is_sloppy(write.request)) answer.sloppy_copies = weak_.copies(write.request);
  return committer_.commit(update, {&answer, 1});
}

void WritePath::report_grants(const Dot& update, GrantList& grants) {
  if (GrantObserver* observer = term_.work.grant_observer; observer != nullptr && grants.size() > 0)
    observer->after_grants(term_.partition, term_.epoch, update, grants.take());
}

PendingAnswer WritePath::answer_to(const Request& request, const ReplyTo& to, Instant deadline,
                                   Response&& response) const {
  // A patient write that has spent much of its timeout in queues gets that time again for its commit (rule
  // 77).
  if (const Duration waited = term_.now() - to.trace.arrived;
      is_patient(request) && waited * 4 > deadline - term_.now() && !canary("late_write_gets_no_time")) {
    const Duration usual = Duration::millis(kDeadlineDefaultMs);
    deadline = std::max(deadline, std::min(deadline + waited, term_.now() + usual));
    if (to.token != 0) term_.work.out.send(to.via, ForwardReply{to.token, {}});
  }
  PendingAnswer answer = answers_.make(request, to, deadline, std::move(response));
  answer.write = true;
  if (write_quorum(request) > term_.quorum.members().w()) answer.copies = write_quorum(request);
  if (answer.copies > 0) term_.note_need_of_all();
  return answer;
}

void WritePath::answer_after(const Dot& update, PendingAnswer&& answer) {
  answer.own = answer.dot = update;
  answers_.add(std::move(answer));
}

// Until the cluster has agreed on format 17, a delete leaves a string fence. Such fences are carried until
// `passed_strings` has their dots.
void WritePath::add_fences(crdt::Delta& delta, const crdt::DotSet& passed_strings) {
  constexpr uint64_t kFenceBytesOfFullDisk = 1U << 20;  // Fewer fences take no space that matters.
  const NodeState& node = term_.node;
  const crdt::Replica& data = term_.partition.data();
  const uint8_t database = delta.key.database();
  const auto for_each_section = [&delta](const auto& visit) {
    visit(delta.key, delta.parts);
    for (crdt::Section& section : delta.more) visit(section.key, section.parts);
  };
  if (node.topology.cache_bytes_max(database) > 0 && origin_of(node).fences_replacements(delta.key))
    for_each_section([&](KeyView key, std::vector<crdt::Part>& parts) {
      if (node.topology.spares_keys_without_ttl(database)) omit_fence_of_tag_set(term_.partition, key, parts);
      if (!is_own(key)) crdt::fence_change_into_text(data, key, delta.dot(), parts);
    });
  const bool is_marked =
      delta.any_part([](const crdt::Part& part) { return part.leaves_fence != crdt::FenceCause::none; });
  const bool has_had_fences = data.fences().latest_stamp(database) != 0;
  // A fence that another node has written proves the agreement.
  const bool fences_keys = has_had_fences || (is_marked && node.compatibility.allows(Feature::key_fences));
  if (fences_keys && is_marked && has_full_replica(node, term_.partition.id) &&
      node.held.fences.bytes() > kFenceBytesOfFullDisk)
    for_each_section([&](KeyView key, std::vector<crdt::Part>& parts) {
      term_.work.counted.fences_dropped[database] += omit_fences_of_text(data, key, parts);
    });
  if (fences_keys) crdt::carry_key_fences(data, node.topology.cache_bytes_max(database) > 0, delta);
  if (is_marked || node.held.fences.scopes().contains({term_.partition.id, database}))
    crdt::carry_fences(data, passed_strings, delta);
}

// Adds the updates that must be applied before this one, and keeps the key's conflict journal within bounds.
Result<Bytes> WritePath::encode(crdt::Delta& delta, const crdt::DotSet& passed_fences) {
  const NodeState& node = term_.node;
  Partition& partition = term_.partition;
  // The router cannot check the format for a script's or transaction's writes, so they are checked here. The
  // error is Errc::version, because the router would retry Errc::unavailable.
  if (!node.compatibility.has_agreed_on(Feature::ordered_types) && needs_ordered_types(delta))
    return {cause::kNeedsUpgrade,
            node.why_not_agreed("sorted sets, lists and decimal increments can be used")};
  if (!node.compatibility.has_agreed_on(Feature::streams) && writes_stream(delta))
    return {cause::kNeedsUpgrade, node.why_not_agreed(op_table::kStreams)};
  if (!node.compatibility.has_agreed() && has_ttl(delta))
    return {cause::kNeedsUpgrade, node.why_not_agreed("keys can have TTLs")};
  const auto has_field_ttls = [](const crdt::Part& part) { return crdt::any_field_ttl(part.live); };
  if (!node.compatibility.has_agreed_on(Feature::field_ttls) && delta.any_part(has_field_ttls))
    return {cause::kNeedsUpgrade, node.why_not_agreed(op_table::kFieldTtls)};
  // Older nodes cannot read bounds, so ZADD GT and LT write plain scores until the upgrade is complete.
  if (!node.compatibility.allows(Feature::score_bounds))
    crdt::zsets::give_bound(delta, crdt::ScoreBound::none);
  if (!node.compatibility.allows(Feature::kept_ttls)) crdt::unmark_ttls(delta);
  if (Status fits = check_value_share(node, partition.data(), delta); !fits) return fits.error();
  add_fences(delta, passed_fences);
  for (const auto& [key, parts] : delta.sections())
    if (const auto* before = partition.backlog.prune_journalled(key); before != nullptr && !parts.empty())
      delta.after.join(*before);
  if (node.topology.cache_bytes_max(delta.key.database()) > 0) crdt::drop_new_records(delta);
  term_.work.counted.conflicts_dropped += crdt::bound_journal(partition.data(), delta);
  if (node.topology.placement.by_slots) add_clock(delta, partition.data().clock());
  size_t packed_bytes = 0;
  for (const crdt::PackedItems& block : delta.packed) packed_bytes += block.bytes.size();
  if (packed_bytes >= node.clears.huge_bytes_min) node.host.release_memory();
  const size_t bytes_max = limit_of(SizeLimit::update_bytes, crdt::kDeltaBytesMax);
  Bytes bytes = packed_bytes > bytes_max ? Bytes() : crdt::encode(delta, node.compatibility.dot_form());
  if (bytes.size() > bytes_max)
    if (const size_t dropped = crdt::drop_surplus_records(delta); dropped > 0) {
      term_.work.counted.conflicts_dropped += dropped;
      bytes = crdt::encode(delta, node.compatibility.dot_form());
    }
  delta.packed.clear();  // The merge reads these items from the bytes.
  if (const size_t size = std::max(bytes.size(), packed_bytes); size > bytes_max)
    return {Errc::too_large,
            "the update of the key '" + printable_name(delta.key.bytes()) + "' has " + std::to_string(size) +
                " bytes including the values that it overwrites; at most " +
                std::to_string(crdt::kDeltaBytesMax) + " are allowed: send it in smaller parts"};
  // An unreadable update would stop every replica at every restart. Writes to a key that still stores expired
  // values are rare and have the most intricate encoding, so they are decoded once as a check.
  if (partition.data().dated() && follows_expiry(delta))
    if (const auto read = crdt::decode_outline(bytes, 0); !read) return read.error();
  return bytes;
}

// -- Updates of batches, and removals of expired values

Status WritePath::commit_draft(const crdt::Delta& delta, BytesView encoded, BytesView receipts,
                               std::span<const Request* const> writes, std::span<PendingAnswer> answers) {
  if (needs_full_disk(term_.node, term_.quorum.members()) && !crdt::only_removes(delta) &&
      !carries_own_record(term_.node, delta) && !canary("full_quorum_gets_writes"))
    return {Errc::full, why_no_room()};
  Entry entry{term_.next_stamp(), receipts, encoded, term_.epoch, Verdict::unchanged, term_.epoch};
  if (canary("script_without_verdict") || canary("batch_without_verdict")) entry = {entry.stamp, {}, encoded};
  const Bytes found_items = term_.partition.describe_items(term_.epoch, delta, entry.stamp);
  entry.found_items = found_items;
  const auto earlier = term_.partition.commits.uncommitted_of(delta.key);
  const bool follows_more = std::ranges::any_of(delta.more, [this](const crdt::Section& section) {
    return term_.partition.commits.uncommitted_of(section.key) != nullptr;
  });
  for (PendingAnswer& answer : answers) {
    answers_.await_key(answer, earlier);
    answer.of_all_keys = answer.of_all_keys || follows_more;
  }
  const Merged merged =
      committer_.commit({delta.key, delta.dot(), entry, &delta, false, {}, writes}, answers);
  if (merged == Merged::damaged) return {Errc::unavailable, kBeingRepaired};
  if (merged == Merged::no_room) return {Errc::full, why_no_room()};
  ensure(merged == Merged::merged, "a new delta merges");
  return ok();
}

// Without an update, this function schedules the key's next look. While a region is away, all deletes of the
// key share one entry of the expiry index, just behind that region's watermark.
bool WritePath::collect_layers(KeyView key, uint64_t covered_ms) {
  constexpr size_t kFoldCursorsMax = 256;
  Partition& partition = term_.partition;
  if (!term_.may_enter()) return false;
  const crdt::Hlc stamp = term_.next_stamp();
  const Dot dot = term_.next_dot();
  partition.data().set_origin(origin_of(term_.node));
  partition.data().set_time(stamp.wall_ms());
  // With the promises of all replicas, no fold of an earlier coordinator can appear any more.
  const bool folds = raw(topology::position_in_file(term_.node.topology, term_.node.region)) == 0 &&
                     term_.quorum.has_all_promises();
  // Folds go one at a time, because a client's write would otherwise queue behind all of them.
  if (folds && partition.data().origin().has_patches && term_.quorum.reaches() &&
      has_uncommitted_fold(partition, key, dot.actor))
    return true;
  const auto paused = fold_cursors_.extract(Key(key));
  crdt::RowId cursor = paused ? paused.mapped() : crdt::RowId();
  crdt::Collected collected = crdt::collect_layers(
      partition.data(), key, dot,
      {stable_.advance(term_), has_full_replica(term_.node, partition.id), folds, &cursor});
  if (collected.delta) {
    const auto bytes = encode(*collected.delta);
    collected.has_more =
        bytes &&
        committer_.commit({key, dot, {stamp, {}, *bytes}, &*collected.delta, false}) == Merged::merged;
  }
  if (collected.has_more && cursor != crdt::RowId()) {
    if (fold_cursors_.size() == kFoldCursorsMax) fold_cursors_.erase(fold_cursors_.begin());
    fold_cursors_.emplace(Key(key), cursor);
  }
  if (collected.has_more || collected.next_ms == crdt::kNever) return collected.has_more;
  if (covered_ms == crdt::kMarkDueAtOnce)
    for (const crdt::Unheard& period : unheard_periods(term_.node, partition))
      collected.next_ms = std::min(collected.next_ms, std::max(period.from_ms, covered_ms) + 1);
  partition.rows().note_deadline(crdt::KeyRows(partition.data(), key).prefix(), collected.next_ms);
  return false;
}

uint64_t WritePath::remove_expired(KeyView key, uint64_t covered_ms) {
  constexpr uint64_t kSoonMs = 1'000, kLaterMs = 60'000;
  crdt::Replica& data = term_.partition.data();
  const crdt::Hlc stamp = term_.next_stamp();
  if (!term_.may_enter()) return stamp.wall_ms() + kSoonMs;
  const Dot dot = term_.next_dot();
  data.set_origin(origin_of(term_.node));
  data.set_time(covered_ms);
  idle_timers_.begin(data.place_of(key).hash, stamp.wall_ms(), covered_ms);
  const bool has_third_region = term_.node.topology.regions.size() > 2;
  crdt::Expired found = crdt::remove_expired(data, key, dot, has_third_region ? &idle_timers_ : nullptr);
  if (idle_timers_.has_refused()) found.next_ms = std::min(found.next_ms, stamp.wall_ms() + kSoonMs);
  data.set_time(stamp.wall_ms());
  if (!found.delta)
    found.delta = crdt::remove_surplus_lives(data, key, dot, unheard_periods(term_.node, term_.partition));
  if (!found.delta)
    return found.has_marked_layers && collect_layers(key, covered_ms) ? covered_ms : found.next_ms;
  const auto bytes = encode(*found.delta);
  if (!bytes) return stamp.wall_ms() + kLaterMs;
  if (committer_.commit({key, dot, {stamp, {}, *bytes}, &*found.delta, false}) != Merged::merged)
    return stamp.wall_ms() + kSoonMs;
  ++term_.work.counted.expired;
  return found.has_more || found.has_marked_layers ? covered_ms : found.next_ms;
}

bool WritePath::fence_range(KeyView key, uint8_t shift,
                            const std::function<bool(const crdt::Delta&)>& must_wait) {
  if (!term_.may_enter()) return false;
  const crdt::Hlc stamp = term_.next_stamp();
  const Dot dot = term_.next_dot();
  term_.partition.data().set_time(stamp.wall_ms());
  crdt::Delta update = crdt::fence_range(term_.partition.data(), key, shift, dot);
  if (must_wait(update)) return false;
  const auto bytes = encode(update);
  return bytes && committer_.commit({key, dot, {stamp, {}, *bytes}, &update, false}) == Merged::merged;
}

// A sibling can also be hidden because it has overtaken the removal of its fence. That removal has arrived
// once a horizon has passed the sibling, too.
void WritePath::remove_fences(KeyView key, const crdt::Row& string, bool is_forced) {
  Partition& partition = term_.partition;
  const crdt::DotSet& committed = partition.commits.committed();
  const crdt::DotSet& passed = is_forced ? committed : term_.horizon;
  const auto has_passed = [&passed](const auto& one) { return passed.contains(one.dot); };
  if (std::ranges::none_of(string.fences, has_passed) || !std::ranges::all_of(string.hidden, has_passed) ||
      !term_.may_enter() || partition.commits.uncommitted_of(key) != nullptr)
    return;
  const Dot dot = term_.next_dot();
  crdt::Delta removal = crdt::keep_visible({partition.data(), key}, string, term_.horizon, dot);
  // An update must not wait for another region's update, which may be lost with that region.
  const auto is_remote = [this](const auto& entry) {
    return term_.node.region_of(entry.actor.node) != term_.node.region;
  };
  if (!committed.covers(removal.after) || std::ranges::any_of(removal.after.entries(), is_remote)) return;
  const auto is_early = [&](const crdt::Fence& fence) {
    return has_passed(fence) && !term_.horizon.contains(fence.dot);
  };
  const bool drops_early = std::ranges::any_of(string.fences, is_early);
  const crdt::Hlc stamp = term_.next_stamp();
  partition.data().set_time(stamp.wall_ms());
  const auto bytes = encode(removal, passed);
  if (bytes && committer_.commit({key, dot, {stamp, {}, *bytes}, &removal, false}) == Merged::merged &&
      drops_early)
    ++term_.work.counted.fences_dropped[key.database()];
}

}  // namespace atolldb::region
