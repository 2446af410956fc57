#include "region/io/ports/resp_shares.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <span>

namespace atolldb::region {
namespace {

constexpr size_t kRequestsATurn = 32;  // the most requests that one connection hands over in one round
constexpr size_t kAskedKept = 64;      // An emptied `asked` keeps its memory up to this capacity.
constexpr Duration kFavoured = Duration::millis(200), kFavourAgain = Duration::millis(5);

// The offset and size of each field in a route, which is the address of a request's reply.
struct NameField {
  size_t at, bytes;
};
constexpr NameField kConnectionField{1, 3}, kGenerationField{4, 3}, kSlotField{7, 4}, kPartField{11, 4};
static_assert(std::endian::native == std::endian::little, "a field holds the first bytes of its number");

void put_number(std::span<char> name, NameField field, uint32_t number) {
  std::memcpy(name.data() + field.at, &number, field.bytes);
}

uint32_t take_number(BytesView name, NameField field) {
  uint32_t number = 0;
  std::memcpy(&number, name.data() + field.at, field.bytes);
  return number;
}

}  // namespace

RespTurns::Route RespTurns::decode(BytesView route) {
  return {{take_number(route, kConnectionField), take_number(route, kGenerationField)},
          take_number(route, kSlotField),
          take_number(route, kPartField)};
}

bool RespTurns::take(const RespPeers& peers, ClientServer::Accepted& request) {
  for (; passed_ < ready_.size(); ++passed_)
    if (RespPeer* peer = peers.find(ready_[passed_]); peer != nullptr && hand_over(*peer, request))
      return true;
  return false;
}

// Returns the next request that may go to the engine, or the end of `asked`. If the output is full, only the
// oldest command in flight may continue, because the replies of later commands wait for its reply.
std::vector<resp::Connection::Asked>::iterator RespTurns::next_of(RespPeer& peer) const {
  if (peer.is_suspended) return peer.asked.end();
  const auto begin = peer.asked.begin() + static_cast<ptrdiff_t>(peer.handed);
  if (peer.unwritten + peer.connection.output_bytes() < output_bytes_max_) return begin;
  return std::find_if(begin, peer.asked.end(), [&](const resp::Connection::Asked& one) {
    return one.slot == peer.connection.first_slot() || resp::HeldReplies::is_wait(one.number);
  });
}

// Gives one request to the engine. The number per round is limited, because the replies may be large.
bool RespTurns::hand_over(RespPeer& peer, ClientServer::Accepted& request) const {
  if (peer.handed_now == kRequestsATurn) return false;
  const auto next = next_of(peer);
  if (next == peer.asked.end()) return false;
  const auto begin = peer.asked.begin() + static_cast<ptrdiff_t>(peer.handed);
  if (next != begin) std::rotate(begin, next, next + 1);
  std::array<char, kRouteBytes> name{kPort};
  put_number(name, kConnectionField, peer.name.number);
  put_number(name, kGenerationField, peer.name.generation);
  put_number(name, kSlotField, begin->slot);
  put_number(name, kPartField, begin->number);
  request.client.route.assign(name.data(), name.size());
  request.request = std::move(begin->request);
  request.who = begin->who;
  ++peer.handed;
  ++peer.handed_now;
  return true;
}

// The connections served in the last round move to the back of the queue if they have more requests ready.
void RespTurns::begin_round(const RespPeers& peers, Instant now) {
  size_t passed = std::exchange(passed_, 0);
  if (passed < ready_.size())  // The round may have ended while a connection was being served.
    if (const RespPeer* peer = peers.find(ready_[passed]); peer != nullptr && peer->handed_now > 0) ++passed;
  const size_t refused = std::exchange(refused_, 0);
  if (const RespPeer* first = is_crowded() && passed > 0 ? peers.find(ready_.front()) : nullptr)
    watch_.note_served(now, now - first->ready_since, ready_.size(), passed - refused);
  for (size_t i = 0; i < passed; ++i) {
    const RespPeer::Name name = ready_[i];
    RespPeer* peer = peers.find(name);
    if (peer == nullptr) continue;
    peer->handed_now = 0;
    auto& asked = peer->asked;
    if (peer->handed == asked.size()) {
      asked.clear();
      if (asked.capacity() > kAskedKept) asked.shrink_to_fit();
      peer->handed = 0;
    } else if (peer->handed > std::max(kAskedKept, asked.size() / 2)) {
      asked.erase(asked.begin(), asked.begin() + static_cast<ptrdiff_t>(std::exchange(peer->handed, 0)));
    }
    peer->ready = next_of(*peer) != asked.end();  // Otherwise a reply or a write makes it ready again.
    peer->ready_since = now;
    if (peer->ready) ready_.push_back(name);
  }
  ready_.erase(ready_.begin(), ready_.begin() + static_cast<ptrdiff_t>(passed));
}

// This queue grows only if the event loop itself is the bottleneck.
void RespTurns::refuse_late(const RespPeers& peers, Instant now,
                            const std::function<bool(RespPeer&)>& refuse) {
  constexpr size_t kLookedAtMax = 256;  // in one iteration of the event loop
  const size_t end = std::min(ready_.size(), passed_ + kLookedAtMax);
  for (size_t i = passed_; i < end; ++i) {
    RespPeer* peer = peers.find(ready_[i]);
    if (peer == nullptr) continue;
    const Duration waited = now - peer->ready_since;
    if (waited < OverloadWatch::kOverdue || !watch_.refuses(now, waited)) return;
    if (!refuse(*peer)) continue;
    watch_.note_refused();
    ++refused_;
    const auto at = ready_.begin() + static_cast<ptrdiff_t>(i);
    std::rotate(ready_.begin() + static_cast<ptrdiff_t>(passed_++), at, at + 1);
  }
}

// Returns whether the connection's next command would have to wait for its user's rate limit.
bool RespInputBudget::is_in_debt(const RespPeer& peer, Instant now) const {
  const auto& allowance = node_.access->allowance_of(peer.connection.session().who);
  return allowance && allowance->is_in_debt(now);
}

bool RespInputBudget::may_read(const RespPeer& peer, Instant now) const {
  if (peer.connection.closing()) return true;  // Its input is discarded.
  if (!peer.connection.takes_input()) return false;
  if (peer.input_bytes <= bytes_small_ || bytes_ <= bytes_max_ / 2) return true;
  // The budget's second half is kept for incomplete commands that run, and free their input, once complete.
  if (is_in_debt(peer, now)) return false;
  return favoured_ == peer.name || (peer.connection.is_half_sent() && bytes_ <= bytes_max_);
}

// Above the limit, picks the paused connection with the most bytes in its socket, to be read for a moment.
void RespInputBudget::favour(const RespPeers& peers, Instant now) {
  const auto waits = [&](const RespPeer::Name& name) {
    const RespPeer* peer = peers.find(name);
    return peer != nullptr && peer->connection.takes_input() && peer->input_bytes > bytes_small_ &&
           !is_in_debt(*peer, now);
  };
  if (bytes_ <= bytes_max_) return favoured_.reset();
  if (now - favoured_since_ < (favoured_ && waits(*favoured_) ? kFavoured : kFavourAgain)) return;
  favoured_.reset();
  favoured_since_ = now;
  size_t most = 0;
  for (const RespPeer::Name& name : paused_) {
    const size_t there = waits(name) ? peers.find(name)->readable_bytes() : 0;
    if (there <= most) continue;
    most = there;
    favoured_ = name;
  }
}

}  // namespace atolldb::region
