#include "region/resp/cluster/redirects.h"

#include <algorithm>
#include <array>
#include <set>

#include "region/resp/dispatch/one_group.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {
namespace {

// For this long, commands may arrive that the client has sent before it read a MOVED.
constexpr Duration kMovedUnreadFor = Duration::seconds(1);
constexpr const char* kFollowsRetriedCommand =
    "TRYAGAIN not carried out, because an earlier command of this pipeline has to be repeated first";

bool reads_one_replica(const Command& command, const Session& session) {
  return session.r == 1 && (command.flags & Command::kReadOnly) != 0;
}

Bytes digest_of_command(const std::vector<BytesView>& words) {
  Bytes all;
  append_command(all, words);
  return script_digest(all);
}

std::vector<NodeNumber> sorted_slot_owners(const Node& node) {
  const topology::SlotMap& map = *node.slot_map;
  std::set<NodeNumber> owners;
  const size_t last = raw(topology::partition_for_slot(node.placement, kSlots - 1));
  for (size_t i = raw(topology::partition_for_slot(node.placement, 0)); i <= last; ++i)
    owners.insert(map.members[map.routes[i].owner].number);
  return {owners.begin(), owners.end()};
}

// From version 6.2.1 on, node-redis repeats a transaction after MOVED, at the owner of its first key.
bool may_redirect_queued(const Session& session) {
  if (!is_node_redis(session)) return false;
  std::array<int64_t, 3> version{};
  BytesView rest = session.lib_version;
  for (int64_t& part : version) {
    const BytesView digits = rest.substr(0, rest.find('.'));
    part = parse_number(digits).value_or(0);
    rest.remove_prefix(std::min(rest.size(), digits.size() + 1));
  }
  const auto is_keyless = [](const QueuedCommand& queued) { return queued.command->keys.empty(); };
  return version >= std::array<int64_t, 3>{6, 2, 1} && !session.queued->is_refused() &&
         std::ranges::all_of(session.queued->commands(), is_keyless);
}

}  // namespace

Bytes member_id(const Node& node, const topology::SlotMap::Member& member) {
  return script_digest(node.cluster + " " + std::to_string(raw(member.number)));
}

// A connection that has read the map is judged by that map. Shortly after a handover, the commands allow for
// outdated maps on all machines.
bool has_outdated_machine(const Session& session, const Node& node) {
  const topology::SlotMap& map = *node.slot_map;
  return session.map_version_read == 0 && !map.is_down && map.lost_at != Instant{} &&
         !has_just_lost_slots(node) &&
         node.shown_maps->is_outdated(session.endpoint.peer, sorted_slot_owners(node));
}

void Redirects::note_command(uint64_t at, size_t bytes, uint32_t first, uint32_t next) {
  command_at_ = at;
  command_end_ = at + bytes;
  number_ = next;
  if (first == next) begun_.clear();
  while (!begun_.empty() && static_cast<int32_t>(begun_.front().number - first) < 0) begun_.pop_front();
  if (at >= closed_until_byte_ && node_.statistics->now() >= closed_until_) closed_.clear();
}

std::optional<std::string> Redirects::turn_away(const Command& command, const std::vector<BytesView>& words,
                                                Session& session, bool is_muted) {
  if (command.keys.empty()) return turn_away_keyless(command, words, session);
  std::vector<KeyView> several;
  if (!has_one_key(command)) several = placed_keys_of(command, words, 0, node_.placement);
  const KeyView only(words[1], 0);
  const auto keys = has_one_key(command) ? std::span(&only, 1) : std::span<const KeyView>(several);
  if (keys.empty() || is_muted) return std::nullopt;
  const uint32_t slot = slot_of(keys.front().bytes());
  Begun begun{number_, slot, lane_of(slot)};
  bool is_closed = !closed_.empty() && closed_[begun.lane];
  for (const KeyView key : keys.subspan(1)) {
    const uint32_t lane = lane_of(slot_of(key.bytes()));
    if (lane != begun.lane) begun.lane = kSeveralSlots;
    is_closed = is_closed || (!closed_.empty() && closed_[lane]);
  }
  const bool moves = route_of(slot).redirects && (is_closed || may_redirect(command, session));
  if (moves || (is_closed && command_at_ < closed_until_byte_)) {
    for (const KeyView key : keys) close_lane(lane_of(slot_of(key.bytes())));
    // A pipelined EXEC must not go ahead without its watch.
    if (watches_keys(command)) session.watched.failed = true;
    if (!moves) return kFollowsRetriedCommand;
    session.map_version = map_.version;
    owners_shown_.clear();
    return redirect(slot);
  }
  if ((prompt_ || departures_ != map_.departures) && is_node_redis(session) &&
      may_redirect(command, session) && try_prompt(begun, words))
    return redirect(slot);
  begun_.push_back(begun);
  count(command, session, keys.front().bytes(), begun);
  return std::nullopt;
}

std::optional<std::string> Redirects::turn_away_keyless(const Command& command,
                                                        const std::vector<BytesView>& words,
                                                        const Session& session) {
  if (command.control == Control::select && parse_number(words[1]).value_or(0) != 0)
    return "ERR SELECT is not allowed in cluster mode";
  // The wait would confirm a write that the client has yet to repeat.
  if ((command.flags & Command::kOnCopies) != 0 && command_at_ < closed_until_byte_)
    return kFollowsRetriedCommand;
  if (command.has(Command::kShowsSlots, words) && !map_.is_down) {
    owners_shown_ = sorted_slot_owners(node_);
    node_.shown_maps->note(session.endpoint.peer, owners_shown_);
  }
  // The client adds up the shares of the nodes that it knows. CLUSTERDOWN makes it reload its map.
  if (!command.has(Command::kPerNode) || session.queued) return std::nullopt;
  if (has_outdated_machine(session, node_) && node_.shown_maps->try_warn(session.endpoint.peer))
    return "CLUSTERDOWN a slot map that this client's machine has read lacks a node; reload it, and try "
           "again";
  if (map_.is_down) return "CLUSTERDOWN this node is starting or cut off, and does not know its slots";
  if (owners_shown_.empty() || std::ranges::includes(owners_shown_, sorted_slot_owners(node_)))
    return std::nullopt;
  owners_shown_.clear();
  return "CLUSTERDOWN the slot map that this connection has read lacks a node; reload it, and try again";
}

// Most libraries pass a MOVED within a transaction on to the application, and ioredis does so for pipelines.
bool Redirects::may_redirect(const Command& command, const Session& session) const {
  if (session.queued && !may_redirect_queued(session)) return false;
  if (watches_keys(command) || is_tied_to_connection(session)) return false;
  if (reads_one_replica(command, session) && !map_.is_withdrawn && !is_node_redis(session)) return false;
  return !session.lib_name.starts_with("ioredis") ||
         (command_at_ == latest_input_at_ && command_end_ == received_);
}

// Returns whether the command gets MOVED although this node may own it. After a node has gone, one command
// does, and so do the later commands of its lane until the client has repeated that command.
bool Redirects::try_prompt(const Begun& begun, const std::vector<BytesView>& words) {
  const Instant now = node_.statistics->now();
  if (prompt_) {
    if (now >= prompt_->until || (begun.lane == prompt_->lane && digest_of_command(words) == prompt_->digest))
      prompt_.reset();
    return prompt_ && begun.lane == prompt_->lane;
  }
  if (command_end_ != received_ || map_.is_down) return false;
  departures_ = map_.departures;
  prompt_ = {begun.lane, digest_of_command(words), now + kMovedUnreadFor};
  return true;
}

void Redirects::close_lane(uint32_t lane) {
  closed_.resize(kSlots);
  if (lane == kSeveralSlots)
    closed_.assign(kSlots, true);
  else
    closed_[lane] = true;
  closed_until_byte_ = received_;
  closed_until_ = node_.statistics->now() + kMovedUnreadFor;
}

std::string Redirects::redirect(uint32_t slot) const {
  ++node_.statistics->routed.redirected;
  return "MOVED " + std::to_string(slot) + " " + host_and_port(map_.members[route_of(slot).owner].address);
}

void Redirects::count(const Command& command, const Session& session, BytesView key,
                      const Begun& begun) const {
  const auto& route = node_.placement.by_slots ? route_of(begun.slot)
                                               : map_.routes[raw(node_.placement.place({key, 0}).partition)];
  const bool is_local = route.is_led_here || (route.is_held_here && reads_one_replica(command, session));
  Routed& routed = node_.statistics->routed;
  ++(is_local && begun.lane != kSeveralSlots ? routed.local : routed.forwarded);
}

// After CLUSTERDOWN, redis-py repeats a whole pipeline, including the commands that have succeeded. That
// error is therefore kept for the case in which the client must look for another node.
Failure Redirects::make_retryable(const Failure& error, const Session& session,
                                  std::optional<uint32_t> number) {
  const auto failed = std::ranges::find(begun_, number.value_or(number_), &Begun::number);
  if (failed == begun_.end() || !error.is_retryable || is_tied_to_connection(session)) return error;
  const auto shares_lane = [&](const Begun& later) {
    return later.lane == failed->lane || later.lane == kSeveralSlots || failed->lane == kSeveralSlots;
  };
  if (std::any_of(std::next(failed), begun_.end(), shares_lane)) return error;
  close_lane(failed->lane);
  if (map_.is_withdrawn) return Failure(redirect(failed->slot));
  return Failure((map_.is_down ? "CLUSTERDOWN " : "TRYAGAIN ") + error.text);
}

bool Redirects::offer_retry(Output& reply, const Session& session, uint32_t number) {
  if (!reply.outcome().is_retryable) return false;
  const Failure offered = make_retryable(Failure(reply), session, number);
  if (offered.code == reply.outcome().code) return false;
  reply = offered.reply();
  return true;
}

}  // namespace atolldb::resp
