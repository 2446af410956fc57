// A coordinator answers reads and writes: rules 8 to 12 and 14.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/journal.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/late_increments.h"
#include "region/core/replica/request_ids.h"
#include "region/core/state/value_share.h"
#include "region/request/dispatch.h"

namespace atolldb::region {

namespace {

bool follows_expiry(const crdt::Delta& delta) {
  return std::ranges::any_of(delta.parts, [](const crdt::Part& part) {
    return std::ranges::any_of(part.live, [](const crdt::Live& l) { return l.renewed_ms != 0; });
  });
}

constexpr const char* kNoRoom = "this node accepts no writes now: its disk or its memtables are full";
constexpr const char* kNoSpaceForWrite =
    "this node's disk has no space for a write of this size; give the disk more space";
constexpr const char* kReserveOnly =
    "this node accepts only deletes now: its disk or its memtables are full; delete what is not needed, or "
    "give the disk more space";
constexpr size_t kPartsMax = 300'000;  // rows of one update: its coordinator computes them in one event
constexpr size_t kUnsettledOfKeyMax = 16'384;
constexpr uint64_t kIdAheadMaxMs = 24 * 3'600'000;  // a client cannot have been told a stamp that far ahead

// A request id may have outlasted its increment, on an outdated disk or in an abandoned exchange.
bool may_be_filler(const Partition& partition, const Dot& dot) {
  return crdt::is_beneath_floor(partition.data().clock(), dot.actor) && !canary(Canary::filler_was_counted);
}

// Every answer but that of a plain set tells something of the row, and waits until the row is settled.
bool tells_of_row(Op op) {
  return !has_trait(op, op_table::kBlindReply) && !canary(Canary::sum_before_settled);
}

}  // namespace

// The handlers of the operations whose site is `coordinator` (region/request/operations.def). A query is
// handled at once. Any other request first waits for what its session has seen.
struct Coordinator::Handlers {
  void call() const { call_member_handler<OpSite::coordinator>(request.op, *this); }

  void reply_with_route() const { self.replies_.send(to, Response{}); }
  // The script runs in run_scripts(), when it has its turn.
  void queue_script() const { self.key_waits_.hold(request, to, deadline, false); }
  void queue_transaction() const {
    self.key_waits_.hold(request, to, deadline, false);
    self.run_due_transactions();
  }
  void send_kept_replies() const { self.send_kept_replies(request, to); }
  void watch() const {
    if (self.key_waits_.hold(request, to, deadline, false)) return;
    if (!request.seen.empty() && self.partition_.data().dated()) self.raise_to_seen(request);
    self.watch(request, to, deadline);
  }

  Coordinator& self;
  const Request& request;
  const ReplyTo& to;
  Instant deadline;
};

void Coordinator::execute(const Request& request, const ReplyTo& to, Instant deadline) {
  ensure(active_ || to.weak, "only weak writes come to a candidate");
  if (const OpInfo& info = info_of(request.op);
      info.effect == OpEffect::query && info.site == OpSite::coordinator)
    return Handlers{*this, request, to, deadline}.call();
  const uint32_t n = quorum_.members().n();
  if (request.r > n || write_quorum(request) > n)
    return replies_.reject(to, Errc::invalid,
                           "r=" + std::to_string(request.r) + " w=" + std::to_string(write_quorum(request)) +
                               " was asked for, but a key has " + std::to_string(n) + " replicas");
  if (has_condition(request) && runs_on_draft(request.op))
    return replies_.send(to, rejected(takes_no_condition(request.op)));
  if (!request.seen.empty() && session_waits_.hold(request, to, deadline)) return;
  perform(request, to, deadline);
}

// This region has all that the request's session has seen, or the session takes stale data.
void Coordinator::perform(const Request& request, const ReplyTo& to, Instant deadline) {
  if (work_.out.refused_forwards().overtakes(to))  // what was ahead of it has been sent back since it came
    return replies_.reject(to, Errc::unavailable, kWouldOvertake);
  if (info_of(request.op).site == OpSite::coordinator) return Handlers{*this, request, to, deadline}.call();
  if (to.weak && execute_without_quorum(request, to, deadline)) return;
  if (key_waits_.hold(request, to, deadline, is_stale(request))) {
    if (is_batched(request.op)) run_due_transactions();
    return;
  }
  if (!request.seen.empty() && partition_.data().dated()) raise_to_seen(request);
  if (step_of(request) != MoveStep::none) return perform_move_step(request, to, deadline);
  if (!reads_key(request.op)) return write(request, to, deadline);
  Response response = execute_read(node_, partition_, request);
  if (node_.held.damaged.contains(partition_.id)) return replies_.send(to, std::move(response));
  if (!request.seen.empty() && response.outcome == Outcome::done)
    response.behind = session_waits_.behind(request);
  if (response.behind) response.stale = true;  // as the session has chosen
  answer_read(request, to, deadline, std::move(response));
}

// Raises the clock to the stamps that the session has seen: a key it saw expire stays expired everywhere.
void Coordinator::raise_to_seen(const Request& request) {
  if (canary(Canary::session_raises_no_stamp)) return;
  const uint64_t wall_max = node_.peers.clamped_wall(node_.now) + 2 * crdt::HybridClock::kDriftMaxMs;
  for (const SeenIn& seen : request.seen)
    if (const crdt::Hlc stamp{seen.stamp}; stamp.wall_ms() <= wall_max) partition_.raise_stamp(stamp);
}

void Coordinator::serve() {
  answers_.serve();
  if (!key_waits_.empty() && active_) run_waiting();
  if (active_) markers_->complete();
}

void Coordinator::run_waiting() {
  key_waits_.run([this](const auto&... request) { execute(request...); });
  run_due_transactions();
}

void Coordinator::resume_sessions() {
  if (!active_ || deposed() || partition_.merging()) return;  // rows are ahead of the clock
  const size_t returned = work_.effects.given_back();
  for (SessionWaits::Waiter& waiter : session_waits_.take_ready()) {
    if (work_.effects.given_back() == returned)
      perform(waiter.request, waiter.to, waiter.deadline);
    else  // one before it found no room and comes again
      work_.effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
  }
}

void Coordinator::on_covered() {
  progress_.note_covered();
  resume_sessions();
}

bool Coordinator::mark(crdt::Hlc at_least, bool entered) {
  return !active_ || deposed() || markers_->want(at_least, entered);
}

void Coordinator::resign(const char* why) {
  answers_.resign(why);
  key_waits_.expire(Errc::unavailable, why, Instant::never());
  snapshot_reads_.expire(Errc::unavailable, why, Instant::never());
  session_waits_.return_all();
}

// -- reads

// Whether a read asks for fewer than the topology's R replicas, and is answered from this one. Only a quorum
// can tell whether a replica has all that a session has seen in this region, so that a session gets such an
// answer only if it takes stale data.
bool Coordinator::is_stale(const Request& request) const {
  return request.r != 0 && reads_key(request.op) && info_of(request.op).site != OpSite::coordinator &&
         request.r < quorum_.members().r() && (request.seen.empty() || request.on_behind == OnBehind::stale);
}

PendingAnswer Coordinator::answer_to(const Request& request, const ReplyTo& to, Instant deadline,
                                     Response&& response) const {
  return {.to = to,
          .response = std::move(response),
          .since = node_.now.monotonic,
          .deadline = deadline,
          .session = request.session};
}

// The answer tells of the row as it stands: all that was applied to it has to be settled.
void Coordinator::wait_for_row(PendingAnswer& answer, std::shared_ptr<const KeyUnsettled> of_key) const {
  answer.of_key = std::move(of_key);
  answer.up_to = partition_.last_entered();
  answer.bulk = !partition_.unsettled_bulk().empty();
}

// Rule 37: whether the promise that came with a forwarded read is all the confirmation that this read needs.
bool Coordinator::is_confirmed_by_sender(const ReplyTo& to, uint32_t r) const {
  const bool is_promised =
      to.promised_epoch == epoch_.number || (to.token != 0 && canary(Canary::promise_of_any_epoch_confirms));
  const Peer* sender = is_promised ? node_.peers.find(to.via) : nullptr;
  return sender != nullptr && sender->random == to.process && sender->start == to.promised_in_start &&
         quorum_.is_confirmed_by(to.via, r);
}

// Rule 8: answers the row as it stands, once every update that was applied to the key is settled, and R-1
// replicas have confirmed since the read began that the epoch stands. The answer also shows that the
// conditional writes which the takeover has missed did not happen, so all R replicas log the epoch (rule 12).
void Coordinator::answer_read(const Request& request, const ReplyTo& to, Instant deadline,
                              Response&& response) {
  if (is_stale(request)) {
    response.stale = true;
    return replies_.send_unsettled(request, to, std::move(response));
  }
  PendingAnswer answer = answer_to(request, to, deadline, std::move(response));
  if (to.weak && answer_idle_weak_write(request, answer)) return;
  log_entered();
  if (!canary(Canary::read_before_entered) && !verdicts_are_faulty()) answer.entered = epoch_;
  answer.r = request.r;
  if (canary(Canary::promise_confirms_later_reads) && is_confirmed_by_sender(to, answer.r))
    quorum_.find(to.via)->stands_round = UINT64_MAX;
  const bool is_confirmed =
      is_confirmed_by_sender(to, answer.r) && !PendingAnswers::is_paced(answer.response);
  answer.confirm =
      quorum_.needs_confirming(answer.r) && !is_confirmed && !canary(Canary::read_without_confirming);
  wait_for_row(answer, partition_.unsettled_of(request.key));
  answer.of_all_keys = has_trait(request.op, op_table::kReadsPartition);
  if (const uint64_t passed = partition_.data().passed(); passed > 0 && !canary(Canary::expired_not_raised)) {
    answer.raised = crdt::Hlc::from_wall(passed);
    if (markers_->latest() < answer.raised) markers_->want(answer.raised, false);
  }
  if (canary(Canary::read_before_settled) ||
      (canary(Canary::delete_not_waited_for) && !answer.response.found))
    answer.of_key.reset();
  answers_.add(std::move(answer));
}

// -- writes

// Above every stamp that entered, and no further ahead than clocks are: deadlines are judged by stamps.
crdt::Hlc Coordinator::next_stamp() {
  const crdt::Hlc issued = work_.hlc.issue(node_.peers.clamped_wall(node_.now));
  const crdt::Hlc above_ids = canary(Canary::stamps_above_lost_ids)
                                  ? crdt::Hlc::from_wall(partition_.request_ids().forgotten_ms() + 1)
                                  : crdt::Hlc{};
  return std::max({issued, crdt::Hlc{partition_.stamp().value + 1}, above_ids});
}

// Room may have run out since the router's check. If memtables are full, the request goes back to the router
// and waits; if the disk is, the client is told.
void Coordinator::refuse_for_room(const Request& request, const ReplyTo& to, Instant deadline) {
  const auto wanted = removes(request) ? storage::Room::reserve : storage::Room::plenty;
  if (!node_.store.disk_full(wanted)) return work_.effects.give_back(to, request, deadline);
  replies_.reject(to, Errc::full, why_no_room());
}

const char* Coordinator::why_no_room() const {
  const storage::Room room = node_.store.room();
  if (room == storage::Room::plenty) return kNoSpaceForWrite;
  return room == storage::Room::reserve ? kReserveOnly : kNoRoom;
}

// False: there is no room for the write, or too many are not settled, and the client has been told.
bool Coordinator::admit_write(const Request& request, const ReplyTo& to, Instant deadline,
                              const KeyUnsettled* of_key) {
  if (!(removes(request) ? node_.store.has_reserve() : node_.store.has_room())) {
    refuse_for_room(request, to, deadline);
    return false;
  }
  if (partition_.unsettled().size() < kUnsettledMax && work_.load.unsettled < kUnsettledOfNodeMax &&
      (of_key == nullptr || of_key->size() < kUnsettledOfKeyMax))
    return true;
  ReplyTo sure = to;  // an earlier attempt would have been found
  sure.unsure = false;
  replies_.reject(sure, Errc::busy,
                  "too many writes are not acknowledged by enough replicas yet; try again soon");
  return false;
}

// Names what the update has to follow, and keeps the key's journal within its bounds. A draft has a limit
// of its own for its rows.
Result<Bytes> Coordinator::encode_bounded(crdt::Delta& delta, bool of_draft) {
  // The router cannot see what a script or a transaction is going to write. It would retry Errc::unavailable.
  if (node_.forms.agreed < kFormsOrderedTypes && needs_ordered_types(delta))
    return {Errc::version,
            "sorted sets, lists and decimal increments can be used once every node of all regions runs a "
            "version that supports them"};
  if (Status fits = check_value_share(node_, partition_.data(), delta); !fits) return fits.error();
  if (const auto* before = partition_.prune_journalled(delta.key)) delta.after.join(*before);
  work_.counted.conflicts_dropped += crdt::bound_journal(partition_.data(), delta);
  if (!of_draft && delta.rows() > kPartsMax)
    return {Errc::too_large, "the update changes " + std::to_string(delta.rows()) +
                                 " rows, which is too much at once: send it in smaller parts"};
  Bytes bytes = crdt::encode(delta, node_.dot_form());
  if (bytes.size() > crdt::kDeltaBytesMax)
    return {Errc::too_large, "the update has " + std::to_string(bytes.size()) +
                                 " bytes including the values that it overwrites; at most " +
                                 std::to_string(crdt::kDeltaBytesMax) +
                                 " are allowed: send it in smaller parts"};
  // An unreadable update would stop every replica at every start. Updates beside expired values are rare and
  // have the most intricate encoding, so they are checked.
  if (partition_.data().dated() && follows_expiry(delta))
    if (const auto read = crdt::decode_update(bytes); !read) return read.error();
  return bytes;
}

void Coordinator::write(const Request& request, const ReplyTo& from, Instant deadline) {
  Bytes request_id;
  if (request.id && decide_by_id(request, from, deadline, request_id)) return;
  const auto in_flight = partition_.unsettled_of(request.key);
  if (!admit_write(request, from, deadline, in_flight.get())) return;
  ReplyTo sure;  // nobody has counted the increment before: it would have been found
  if (from.unsure) (sure = from).unsure = false;
  const ReplyTo& to = from.unsure ? sure : from;

  const Acked acked = to.weak ? acked_by(request) : Acked::by_quorum;
  if (acked != Acked::by_quorum && !admit_weak_write(request, to, acked)) return;
  const bool is_hinted = acked == Acked::by_stand_ins, is_lone = acked != Acked::by_quorum && is_closed();
  const bool is_weak_increment = acked == Acked::by_own_log && takes_request_id(request.op);

  const Actor actor = canary(Canary::actor_kept) ? Actor{node_.self, 1, 1}
                      : is_weak_increment        ? partition_.weak_actor()
                      : is_hinted                ? node_.hinting_actor()
                                                 : node_.actor();
  const Dot dot{actor, partition_.last_of(actor) + 1};
  const crdt::Hlc stamp = next_stamp();
  partition_.data().set_time(stamp.wall_ms());
  if (request_id.empty() && !is_hinted && !is_lone && set_plain(request, to, deadline, dot, stamp)) return;
  if (add_plain(request, to, deadline, {dot, stamp, request_id}, in_flight)) return;
  auto mutation = execute_write(node_, partition_, request, dot, stamp);
  if (node_.held.damaged.contains(partition_.id))
    return replies_.reject(to, Errc::unavailable, kBeingRepaired);
  // An answer that writes nothing tells what the row is: a read.
  if (!mutation) return answer_read(request, to, deadline, rejected(mutation.error()));
  if (!mutation->delta) return answer_read(request, to, deadline, response_of(request, *mutation));
  if (partition_.data().dated() || request.expiry.gives_deadline())
    give_deadline(partition_.data(), request, stamp, *mutation);
  const auto bytes = encode_bounded(*mutation->delta);
  if (!bytes) return replies_.send(to, rejected(bytes.error()));
  if (is_hinted && !may_hint(*mutation->delta)) return replies_.reject(to, Errc::busy, kFollowsUncommitted);
  if (!partition_.secure_space(bytes->size())) return replies_.reject(to, Errc::full, kNoSpaceForWrite);

  Entry entry{stamp, request_id, *bytes, is_lone ? kLoneEpoch : Epoch{}};
  const auto increment = is_weak_increment ? LateIncrement::of(*mutation->delta) : std::nullopt;
  const Bytes sum_before = increment ? increment->sum_before_at(partition_.data()) : Bytes();
  entry.sum_before = sum_before;
  if (entry.verdict = verdict_of(request); entry.verdict != Verdict::none)
    entry.epoch = entry.judged = epoch_;
  PendingAnswer answer = answer_to(request, to, deadline, response_of(request, *mutation));
  if (tells_of_row(request.op)) wait_for_row(answer, in_flight);
  const Merged merged = partition_.merge(epoch_, entry, *mutation->delta);
  if (merged == Merged::damaged) return replies_.reject(to, Errc::unavailable, kBeingRepaired);
  if (merged == Merged::no_room) return refuse_for_room(request, from, deadline);
  ensure(merged == Merged::merged, "a fresh delta merges");
  work_.watches.note_change(request.key, node_.now.monotonic);
  work_.awaited.note_change(request.key);
  send_entered(dot, entry);
  wait_for_copies(request, std::move(answer), dot, stamp);
}

void Coordinator::wait_for_copies(const Request& request, PendingAnswer&& answer, const Dot& dot,
                                  crdt::Hlc stamp) {
  answer.write = true;
  answer.own = answer.dot = dot;
  answer.stamp = stamp;
  if (write_quorum(request) > quorum_.members().w()) answer.copies = write_quorum(request);
  if (answer.to.weak && answer_weak_write(request, answer)) return;
  answers_.add(std::move(answer));
}

// Whether the node that has forwarded the SET can supply the value itself, and whether that pays.
bool Coordinator::holds_value(const Request& request, const ReplyTo& to) const {
  constexpr size_t kOmittedBytesMin = 512;
  if (to.token == 0 || request.value.size() < kOmittedBytesMin || !node_.may_write(kFormsOrderedTypes))
    return false;
  const Peer* sender = node_.peers.find(to.via);
  return sender != nullptr && sender->random == to.process;
}

// Most SETs are plain. False: this one is not, or cannot be written so now.
bool Coordinator::set_plain(const Request& request, const ReplyTo& to, Instant deadline, const Dot& dot,
                            crdt::Hlc stamp) {
  if (request.op != Op::set || request.expiry.kind != Expiry::Kind::none || is_conditional(request))
    return false;
  if (request.value.size() > value_share(node_)) return false;  // the ordinary path refuses it
  const auto set = partition_.set_plain(epoch_, {request.key, dot}, request.value, stamp);
  if (!set) return false;
  if (!canary(Canary::watch_misses_plain_set)) work_.watches.note_change(request.key, node_.now.monotonic);
  const Entry entry{stamp, {}, set->delta};
  send_entered(dot, {.entry = entry,
                     .over = set->before ? Append::Over::string : Append::Over::nothing,
                     .replaced = set->before.value_or(crdt::Digest()),
                     .forward = holds_value(request, to) ? &to : nullptr,
                     .value_bytes = request.value.size()});
  wait_for_copies(request, answer_to(request, to, deadline, {.number = 1}), dot, stamp);
  return true;
}

// Returns false, and changes nothing, if the request is no plain increment. `in_flight` holds the key's
// earlier unsettled updates, which the sum reveals.
bool Coordinator::add_plain(const Request& request, const ReplyTo& to, Instant deadline,
                            const NewUpdate& update, const std::shared_ptr<const KeyUnsettled>& in_flight) {
  if (request.op != Op::add || to.weak || request.expiry.kind != Expiry::Kind::none ||
      is_conditional(request) || !has_right_arguments(request))
    return false;
  const auto added = partition_.add_plain(epoch_, {request.key, update.dot}, request.amount, update.stamp,
                                          update.request_id);
  if (!added) return false;
  work_.watches.note_change(request.key, node_.now.monotonic);
  PendingAnswer answer =
      answer_to(request, to, deadline, {.found = true, .value = std::to_string(added->sum)});
  if (tells_of_row(request.op)) wait_for_row(answer, in_flight);
  send_entered(update.dot, Entry{update.stamp, update.request_id, added->delta});
  wait_for_copies(request, std::move(answer), update.dot, update.stamp);
  return true;
}

uint64_t Coordinator::remove_expired(KeyView key, uint64_t covered_ms) {
  constexpr uint64_t kSoonMs = 1'000, kLaterMs = 60'000;
  const crdt::Hlc stamp = next_stamp();
  if (partition_.awaits_verdict(key) || key_waits_.is_in_transaction(Key(key)) || !may_enter() ||
      partition_.data().is_half_merged(key))
    return stamp.wall_ms() + kSoonMs;
  const Actor actor = node_.actor();
  const Dot dot{actor, partition_.last_of(actor) + 1};
  partition_.data().set_time(covered_ms);
  crdt::Expired found = crdt::remove_expired(partition_.data(), key, dot);
  partition_.data().set_time(stamp.wall_ms());
  if (!found.delta) found.delta = partition_.remove_surplus_lives(key, dot);
  if (!found.delta) return found.next_ms;
  const auto bytes = encode_bounded(*found.delta);
  if (!bytes) return stamp.wall_ms() + kLaterMs;
  const Entry entry{stamp, {}, *bytes};
  if (partition_.merge(epoch_, entry, *found.delta) != Merged::merged) return stamp.wall_ms() + kSoonMs;
  ++work_.counted.expired;
  send_entered(dot, entry);
  return found.next_ms;
}

// -- what enters from elsewhere (rule 11)

bool Coordinator::may_enter() const {
  return partition_.unsettled().size() < kUnsettledMax && work_.load.unsettled < kUnsettledOfNodeMax &&
         verdicts_.missing() == 0;
}

// This limit is for other regions only. Updates from replicas of this region may be needed to settle what has
// arrived.
bool Coordinator::takes_arrivals() const {
  return work_.load.arriving_bytes < Arrivals::kBytesMax && may_enter();
}

// A large update takes long to decode, and may be offered again and again. Returns what enter() is to return,
// if that is certain without the update's rows.
std::optional<bool> Coordinator::enter_without_decoding(const Entry& entry) const {
  if (entry.delta.size() < LargeUpdates::kBytesMin) return std::nullopt;
  const auto head = crdt::decode_head(entry.delta);
  if (!head) return std::nullopt;
  if (partition_.data().clock().contains(head->dot)) return true;
  const bool may_find_room =
      head->dot == too_large_for_disk_ ? node_.store.has_room() : node_.store.has_reserve();
  return may_find_room ? std::nullopt : std::optional(false);
}

// Returns false, and changes nothing, if the update needs the long path. Only the long path knows which keys
// transactions have taken.
bool Coordinator::enter_plain_add(const Entry& entry) {
  if (!key_waits_.empty() || key_waits_.holds_any() || entry.epoch == kLoneEpoch) return false;
  Entry in = entry;
  in.epoch = {};
  auto add = partition_.prepare_plain_add(epoch_, in);
  if (!add) return false;
  const KeyView key = add->head.key;
  in.stamp = next_stamp();
  note_arrived(key, partition_.merge_plain_add(epoch_, in, std::move(*add)), in);
  return true;
}

void Coordinator::note_arrived(KeyView key, const Dot& dot, const Entry& entry) {
  if (!entry.pending()) arrivals_.add(node_.now.monotonic, dot, entry.delta.size());
  if (!canary(Canary::watch_misses_arrivals)) work_.watches.note_change(key, node_.now.monotonic);
  send_entered(dot, entry);
}

bool Coordinator::enter(const Entry& entry) {
  deferred_arrival_ = false;
  if (!may_enter()) return false;
  if (enter_plain_add(entry)) return true;
  if (const std::optional<bool> certain = enter_without_decoding(entry)) return *certain;
  auto delta = partition_.decode(entry.delta);
  if (!delta) return true;  // broken for good; the sender's log says why
  // A paused transaction waits for the end of an exchange, and then begins again.
  if (!partition_.merging() && key_waits_.defers_arrival(delta->key)) {
    deferred_arrival_ = !key_waits_.is_in_transaction(delta->key);
    return false;
  }
  deferred_arrival_ = partition_.data().is_half_merged(delta->key);
  if (deferred_arrival_) return false;
  Entry in = entry;
  in.stamp = next_stamp();
  in.epoch = in.verdict == Verdict::none ? Epoch{} : epoch_;
  // This process may have written the hint before it erased its copy of the partition.
  if (entry.epoch == kLoneEpoch && epoch_.made(delta->dot())) in.epoch = kLoneEpoch;
  if (entry.pending()) {
    if (partition_.pending(delta->dot()) != nullptr) return true;
    verdicts_.judge_late(in, *delta);
  }
  switch (partition_.merge(epoch_, in, *delta)) {
    case Merged::merged:
      if (entry.pending() && in.verdict == Verdict::superseded) ++work_.counted.superseded;
      if (delta->fold) unsynced_floors_[delta->dot()] = delta->fold->floors;
      work_.awaited.note_change(delta->key);
      note_arrived(delta->key, delta->dot(), in);
      return true;
    case Merged::known:
    case Merged::broken:
      return true;
    case Merged::no_room:
      if (entry.delta.size() >= LargeUpdates::kBytesMin && !crdt::only_removes(*delta))
        too_large_for_disk_ = delta->dot();
      return false;
    case Merged::not_ready:
    case Merged::damaged:
      return false;
  }
  return false;
}

// -- increments with a request id (rule 14)

// Whether every replica has told what it has, and none has lost anything since the id was made.
bool Coordinator::nobody_else_can_bring(const RequestId& id) const {
  if (id.epoch == epoch_) return true;
  uint64_t lost_epoch = partition_.lost_epoch();
  for (const Follower& follower : quorum_.followers()) lost_epoch = std::max(lost_epoch, follower.lost_epoch);
  return id.epoch < epoch_ && quorum_.has_all_promises() && id.epoch.number > lost_epoch;
}

bool Coordinator::can_tell(const RequestId& id) const {
  if (const auto dot = partition_.request_ids().find(RequestIds::encode(id)))
    return partition_.data().clock().contains(*dot) && !may_be_filler(partition_, *dot);
  return id.made_ms > partition_.request_ids().forgotten_ms() && nobody_else_can_bring(id);
}

// Rule 14. A first attempt that names another epoch or too old a stamp is rejected: certainly nothing
// happened, for it was sent once and is here. A retry may have predecessors anywhere.
bool Coordinator::decide_by_id(const Request& request, const ReplyTo& to, Instant deadline, Bytes& id_bytes) {
  const RequestId& id = *request.id;
  const auto answer = [&](Outcome outcome, Errc code, const char* message) {
    Response response = rejected(code, message);
    response.outcome = outcome;
    replies_.send(to, std::move(response));
    return true;
  };
  if (!takes_request_id(request.op))
    return answer(Outcome::rejected, Errc::invalid, "only increments take a request id");
  const bool first = request.attempt <= 1;
  // A client numbers the regions by its own file, which does not show the places of removed regions.
  const RegionId named = node_.region_of(id.epoch.node);
  const RegionId origin = named == topology::kNoRegion ? id.region : named;
  if (origin != node_.region && !canary(Canary::request_id_of_elsewhere))
    return answer(
        first ? Outcome::rejected : Outcome::unknown, Errc::behind,
        "the request id was made in another region: only that region can tell whether it was counted");
  id_bytes = RequestIds::encode(id);
  if (const auto dot = partition_.request_ids().find(id_bytes)) {
    if (!partition_.data().clock().contains(
            *dot))  // an exchange has brought the id, and not yet what it names
      return answer(Outcome::unknown, Errc::unavailable,
                    "the increment was counted, and this replica is still fetching it: try again soon");
    if (may_be_filler(partition_, *dot))
      return answer(Outcome::unknown, Errc::behind,
                    "the request id is older than the ids that this node retains");
    PendingAnswer counted = answer_to(request, to, deadline, {});
    // A replica that leaves the ring hands off only the increments of its weak actors.
    const bool is_safe = dot->actor == partition_.weak_actor() || partition_.settled().contains(*dot);
    if (to.weak && acked_by(request) == Acked::by_own_log && is_safe) {
      partition_.note_weak(*dot);
      weak_answers_.add(to_weak_answer(std::move(counted)));
      return true;
    }
    counted.write = true;
    counted.bulk = !partition_.unsettled_bulk().empty();
    counted.own = *dot;
    answers_.add(std::move(counted));
    return true;
  }
  if (id.made_ms > replies_.present_ms() + kIdAheadMaxMs)
    return answer(Outcome::rejected, Errc::invalid,
                  "the request id contains a timestamp that no node of this region has issued");
  if (id.made_ms <= partition_.request_ids().forgotten_ms())
    return answer(first ? Outcome::rejected : Outcome::unknown, Errc::behind,
                  "the request id is older than the ids that this node retains");
  if (id.epoch == epoch_ || (!active_ && canary(Canary::lone_id_of_any_epoch))) return false;
  if (first)
    return answer(Outcome::rejected, Errc::behind,
                  "the partition has a new coordinator: make a new request id");
  if (canary(Canary::retry_runs_early)) return false;
  if (!nobody_else_can_bring(id))
    return answer(Outcome::unknown, Errc::unavailable,
                  "not every replica has reported since the request id was made: whether it was counted is "
                  "not known yet");
  if (may_have_left_the_ring(request))
    return answer(
        Outcome::unknown, Errc::unavailable,
        "the key's replicas have changed since the first attempt: a former replica may have counted "
        "the increment with W = 1, and would then hand it off");
  return false;
}

}  // namespace atolldb::region
