#include "region/services/users/user_replica.h"

#include <algorithm>
#include <set>

#include "crdt/base/canary.h"
#include "region/request/refusals.h"
#include "region/request/versioned.h"

namespace atolldb::region {
namespace {

constexpr Duration kUsersCheckEvery = Duration::millis(100), kUsersRetryAfter = Duration::millis(500);
constexpr Duration kAwaitsPeersFor = Duration::seconds(2), kAwaitsCopyFor = Duration::seconds(3);
constexpr Duration kLagsAfter = Duration::seconds(3), kUsersWritePollEvery = Duration::millis(1);
constexpr int64_t kRepeatedBytesPerMs = 256;  // This limits the repetitions of a set that may be in transit.
constexpr size_t kWaitingChangesMax = 1024;
constexpr uint64_t kMergedCounterMax = uint64_t{1} << 48;

struct UsersMessage {
  std::vector<UserDot> version;
  bool is_stored = false, asks = false, wants_set = false;
  Bytes set = {};
  UserSet::Hashes known = {};        // The sender, which wants the set, has the buckets with these hashes.
  UserSet::Hashes hashes = {};       // If `set` lacks known buckets, these are the hashes of the whole set.
  std::vector<UserDot> stored = {};  // A sender that is still writing has stored this earlier version.
  void fields(auto& io) {
    io(version, is_stored, asks, wants_set, set);
    io.behind(!known.empty() || !hashes.empty() || !stored.empty(), known, hashes);
    io.behind(!stored.empty(), stored);
  }
};

// Revocations get more room than grants, and the removal of a user always fits.
Status check_size(const UserSet& before, const UserSet& after, bool only_revokes) {
  const size_t bytes = after.encoded_size();
  if (bytes <= UserSet::kBytesMax * (only_revokes ? 2 : 1) || bytes <= before.encoded_size()) return ok();
  return {Errc::too_large, "the users would take " + std::to_string(bytes) + " bytes, and at most " +
                               std::to_string(UserSet::kBytesMax) +
                               " are allowed: remove users, and start or remove the nodes that are down, so "
                               "that old revocations can be dropped"};
}

// Returns a user's rights to read keys and to use channels, including the rights that other rights imply.
std::set<FactName> implied_rights_of(const User& user) {
  std::set<FactName> rights;
  const auto add = [&](FactKind kind, const std::vector<KeyPattern>& patterns) {
    for (const KeyPattern& pattern : patterns) rights.insert({user.name, kind, glob_of(pattern)});
  };
  const ChannelRights channels = user.channel_rights();
  add(FactKind::read, user.read);
  add(FactKind::read, user.write);
  add(FactKind::publish, channels.publish);
  add(FactKind::subscribe, channels.subscribe);
  return rights;
}

// Revokes every fact that could give back a right which a user has lost. A concurrent change may state such a
// fact even if it only takes rights away: reducing `write` to `read`, for example, grants the fact `read`.
UserChange implied_revocations(const AccessRules& before, const AccessRules& after) {
  UserChange change;
  for (const User& user : after.users) {
    const auto earlier = std::ranges::lower_bound(before.users, user.name, {}, &User::name);
    if (earlier == before.users.end() || earlier->name != user.name) continue;
    if (earlier->write == user.write && earlier->read == user.read && earlier->channels == user.channels)
      continue;
    // Named channels hide this fact, which a user who was created twice may hold as well.
    if (earlier->channels && !user.channels)
      change.removed.push_back({{user.name, FactKind::channels_of_keys}});
    const std::set<FactName> kept = implied_rights_of(user);
    for (const FactName& right : implied_rights_of(*earlier)) {
      if (kept.contains(right)) continue;
      change.removed.push_back({right});
      if (right.kind == FactKind::read) change.removed.push_back({{user.name, FactKind::write, right.text}});
    }
  }
  return change;
}

}  // namespace

UserReplica::UserReplica(services::PeerPort& port, UsersHost host, uint64_t actor,
                         std::function<Status()> check_founding)
    : port_(port),
      check_founding_(std::move(check_founding)),
      host_(std::move(host)),
      actor_(actor),
      set_(std::move(host_.kept)),
      stored_(set_.version()),
      adopted_(stored_),
      is_starting_(source() != UsersSource::none) {}

Result<UserSet> UserReplica::changed_by(BytesView encoded_change) const {
  if (source() == UsersSource::file)
    return {Errc::refused,
            "this node reads its users from a file: change that file, or let the cluster keep the users with "
            "`atoll access adopt`"};
  if (!set_.is_founded())
    return {Errc::refused,
            "this node has no users yet: create the first ones with `atoll access init --cluster`"};
  const auto change = decode_user_change(encoded_change);
  if (!change) return change.error();
  if (change->added.empty() && change->removed.empty()) return set_;
  if (const Status fits = set_.check(*change); !fits) return fits.error();
  UserSet next = set_;
  next.apply(*change, actor_);
  if (!change->removed.empty())
    next.apply(implied_revocations(set_.rules_unlike(next), next.rules_unlike(set_)), actor_);
  next.prune(stable_, actor_);
  const bool only_revokes =
      std::ranges::none_of(change->added, [](const UserFact& fact) { return gives_access(fact.name.kind); });
  if (const Status fits = check_size(set_, next, only_revokes && !change->removed.empty()); !fits)
    return fits.error();
  return next;
}

Result<UserSet> UserReplica::merged_with(BytesView encoded_set) const {
  const auto other = UserSet::decode(encoded_set);
  if (!other) return other.error();
  if (!other->is_founded() || other->version().highest() > kMergedCounterMax)
    return {Errc::invalid, "this copy of the users has an impossible version"};
  if (!set_.is_founded())
    if (const Status possible = check_founding_(); !possible) return possible.error();
  if (set_.version().covers(other->version())) return set_;
  UserSet next = set_;
  next.merge(*other);
  // Users from elsewhere do not decide whether this cluster requires encryption.
  if (set_.is_founded())
    next.apply(change_between({{}, next.takes_far_plain()}, {{}, set_.takes_far_plain()}), actor_);
  next.prune(stable_, actor_);
  if (const Status fits = check_size(set_, next, false); !fits) return fits.error();
  return next;
}

void UserReplica::handle_request(Instant now, const Request& request, Reply reply) {
  if (waiting_.size() == kWaitingChangesMax)
    return reply(rejected(Errc::busy, "too many changes of users are waiting; try again soon"));
  if (request.value.size() > 2 * UserSet::kBytesMax)
    return reply(rejected(Errc::too_large,
                          "the users may take at most " + std::to_string(UserSet::kBytesMax) + " bytes"));
  auto next = request.op == Op::change_users ? changed_by(request.value) : merged_with(request.value);
  if (!next) return reply(rejected(next.error()));
  const bool has_changed =
      !set_.is_founded() || encode_users(next->rules_unlike(set_)) != encode_users(set_.rules_unlike(*next));
  set_ = *std::move(next);
  note_change(now);
  waiting_.push_back({std::move(reply), set_.version(), now, has_changed});
}

void UserReplica::note_change(Instant now) {
  ++news_;
  next_flush_ = fetch_again_ = now;
}

// A new process may have started from an empty or outdated disk, so nothing is known of it.
UserReplica::Known& UserReplica::track(const Peer& peer) {
  Known& known = known_[peer.node];
  if (known.process != peer.heard_process && !canary("restarted_node_has_users"))
    known = {peer.heard_process};
  return known;
}

Status UserReplica::handle_message(Instant now, NodeNumber from, BytesView message) {
  const std::optional<Peer> peer = port_.peer(from);
  if (!peer) return ok();
  const auto decoded =
      decode_versioned<UsersMessage>(services::message_type::users, message, "a message about users");
  if (!decoded) return decoded.error();
  Known& known = track(*peer);
  known.has_spoken = true;
  // A set replaces all earlier claims, which may stem from a clone or from before a snapshot was restored.
  // This node would otherwise ask without end for changes that the peer does not have.
  if (!decoded->set.empty()) known.has = known.stored = {};
  known.has.add(decoded->version);
  known.stored.add(decoded->is_stored ? decoded->version : decoded->stored);
  known.awaits_answer = known.awaits_answer || decoded->asks;
  known.wants_set = known.wants_set || decoded->wants_set;
  // A reply to other hashes is of no use to the peer, so the next reply is no repetition.
  if (decoded->wants_set && std::exchange(known.hashes, decoded->known) != decoded->known) known.sent = 0;
  next_flush_ = now;
  if (decoded->set.empty() || set_.version().covers(known.has)) return ok();
  auto other = UserSet::decode(decoded->set);
  if (!other) return other.error();
  const auto is_completed_by = [&](const UserSet* own) {
    return own != nullptr && other->complete_from(*own, decoded->hashes);
  };
  // A late reply to an earlier question may lack buckets that this node no longer has. The node asks again.
  if (!decoded->hashes.empty() && !is_completed_by(&set_) && !is_completed_by(known.asked_with.get()))
    return ok();
  known.asked_with.reset();
  set_.merge(*other);
  note_change(now);
  return ok();
}

void UserReplica::store(Instant now) {
  while (!stored_.covers(set_.version()) && now >= store_again_) {
    if (!storing_) storing_ = set_;
    const std::optional<Status> kept = host_.keep(*storing_);
    if (!kept) return;
    if (*kept) {
      disk_fault_.clear();
      stored_ = storing_->version();
      ++news_;
    } else {
      disk_fault_ = kept->error().message;
      store_again_ = now + kUsersRetryAfter;
    }
    storing_.reset();
  }
}

// Notes which peers lag, whether all nodes agree, and whether a starting node has heard enough.
void UserReplica::survey(Instant now, const std::vector<Peer>& peers) {
  bool all_agree = true, has_heard_one = peers.empty(), has_heard_all = true;
  for (const Peer& peer : peers) {
    Known& known = track(peer);
    const bool lags = !known.stored.covers(set_.version()), is_ahead = !set_.version().covers(known.has);
    known.lags_since = lags ? std::optional(known.lags_since.value_or(now)) : std::nullopt;
    if (!is_ahead) known.asked_with.reset();
    all_agree = all_agree && !lags && !is_ahead;
    has_heard_one = has_heard_one || peer.reachable;
    if (is_ahead || (peer.reachable && peer.keeps_users && !known.has_spoken)) has_heard_all = false;
  }
  if (known_.size() > peers.size())
    std::erase_if(known_,
                  [&](const auto& one) { return std::ranges::count(peers, one.first, &Peer::node) == 0; });
  if (all_agree && !stable_.covers(set_.version())) stable_ = set_.version();
  if (!started_) started_ = now;
  const bool has_waited = now - *started_ >= kAwaitsPeersFor, has_asked = has_heard_one && has_heard_all;
  // The first peer to answer may have an empty disk too, so the other peers get time to connect.
  if (is_file_unconfirmed() && has_asked && (has_waited || std::ranges::all_of(peers, &Peer::reachable))) {
    host_.is_file_unconfirmed = false;
    host_.confirm_file();
  }
  if (has_waited || (has_asked && !is_file_unconfirmed())) is_starting_ = false;
}

// Returns the peer to ask for its set now, or nullptr. The peers take turns, since one may not hear this
// node.
const UserReplica::Peer* UserReplica::choose_source(Instant now, const std::vector<Peer>& peers) {
  if (now < fetch_again_) return nullptr;
  const auto rank = [this](const Peer& peer) { return std::pair(known_.at(peer.node).fetched, !peer.local); };
  const Peer* best = nullptr;
  for (const Peer& peer : peers)
    if (peer.reachable && !set_.version().covers(known_.at(peer.node).has) &&
        (best == nullptr || rank(peer) < rank(*best)))
      best = &peer;
  if (best == nullptr) return nullptr;
  known_.at(best->node).fetched = now;
  fetch_again_ = now + kUsersRetryAfter;
  return best;
}

void UserReplica::tell(Instant now, const Peer& peer, bool wants_set) {
  Known& known = known_.at(peer.node);
  const bool asks =
      known.lags_since.has_value() || ((is_starting_ || is_file_unconfirmed()) && !known.has_spoken);
  const bool sends_set =
      std::exchange(known.wants_set, false) && (known.sent != news_ || now >= known.send_again);
  const bool is_due = (set_.is_founded() && known.told != news_) || (asks && now >= known.ask_again);
  if (!std::exchange(known.awaits_answer, false) && !is_due && !wants_set && !sends_set) return;
  UsersMessage message{set_.version().dots(), stored_.covers(set_.version()), asks && is_due, wants_set};
  if (storing_) message.stored = stored_.dots();
  known.told = news_;
  if (is_due) known.ask_again = now + kUsersRetryAfter + peer.delay;
  if (wants_set) {
    if (!known.asked_with) known.asked_with = std::make_shared<UserSet>(set_);
    message.known = known.asked_with->hashes();
  }
  if (sends_set) {
    message.set = set_.encode(known.hashes);
    if (!known.hashes.empty()) message.hashes = set_.hashes();
    known.sent = news_;
    known.send_again =
        now + peer.delay + Duration::millis(static_cast<int64_t>(message.set.size()) / kRepeatedBytesPerMs);
  }
  port_.send(peer.node, encode_versioned(services::message_type::users, message));
}

// Returns nothing while the change should wait for more copies.
std::optional<Response> UserReplica::response_to(const Waiting& waiting, Instant now,
                                                 const std::vector<Peer>& peers) const {
  std::vector<Bytes> lacking;
  size_t copies = stored_.covers(waiting.version) ? 1 : 0, needed = 1;
  if (copies == 0 && storing_ && now - waiting.since < kAwaitsPeersFor) return std::nullopt;
  for (const Peer& peer : peers) {
    if (peer.local && !canary("users_on_one_disk")) needed = 2;
    if (known_.at(peer.node).stored.covers(waiting.version))
      ++copies;
    else if (peer.reachable && now - waiting.since < kAwaitsPeersFor)
      return std::nullopt;
    else
      lacking.push_back(port_.name_of(peer.node));
  }
  if (copies < needed && now - waiting.since < kAwaitsCopyFor) return std::nullopt;
  Response response;
  if (copies < needed)
    response =
        uncertain(Errc::unavailable,
                  "the change is in effect on this node and will spread, but too few nodes have stored "
                  "it to survive the loss of a node; see `atoll status`");
  response.found = waiting.has_changed;
  response.values = std::move(lacking);
  return response;
}

void UserReplica::flush_now(Instant now) {
  store(now);
  if (!adopted_.covers(set_.version())) {
    adopted_ = set_.version();
    host_.adopt(set_);
  }
  const std::vector<Peer> peers = port_.peers();
  survey(now, peers);
  const Peer* const chosen = choose_source(now, peers);
  for (const Peer& peer : peers)
    if (peer.reachable && peer.keeps_users) tell(now, peer, &peer == chosen);
  for (; !waiting_.empty(); waiting_.pop_front()) {
    auto response = response_to(waiting_.front(), now, peers);
    if (!response) break;
    waiting_.front().reply(*std::move(response));
  }
  // A node without users needs no timer, because a peer that has users repeats its question.
  next_flush_ = set_.is_founded() || is_file_unconfirmed() ? now + kUsersCheckEvery : Instant::never();
  if (storing_) next_flush_ = now + kUsersWritePollEvery;
  if (is_starting_) next_flush_ = now;
}

bool UserReplica::has_unshipped_changes() const {
  const auto has_all = [this](const Peer& peer) {
    const auto known = known_.find(peer.node);
    return !peer.local && known != known_.end() && known->second.stored.covers(set_.version());
  };
  // Two copies survive the loss of a disk, but the removal does not wait for a second node that is down.
  const std::vector<Peer> peers = port_.peers();
  const auto reachable =
      std::ranges::count_if(peers, [](const Peer& peer) { return !peer.local && peer.reachable; });
  return set_.is_founded() && std::ranges::count_if(peers, has_all) < (reachable > 1 ? 2 : 1) &&
         !canary("region_leaves_users");
}

std::vector<std::string> UserReplica::lagging(Instant now) const {
  std::vector<std::string> names;
  for (const auto& [node, known] : known_)
    if (known.lags_since && now - *known.lags_since >= kLagsAfter) names.push_back(port_.name_of(node));
  return names;
}

}  // namespace atolldb::region
