#include "region/services/audit/gossip.h"

#include <numeric>

#include "crdt/base/canary.h"
#include "region/request/versioned.h"

namespace atolldb::audit {

namespace {
namespace message_type = services::message_type;
constexpr size_t kEventsOfAnswer = 256;  // An answer ends with the bucket that reaches this number.

struct AskEvents {
  std::vector<uint64_t> hashes;
  uint32_t first_bucket = 0;
  void fields(auto& io) { io(hashes, first_bucket); }
};

struct Events {
  std::vector<Event> events;
  uint64_t digest = 0;
  uint32_t next_bucket = EventSet::kBuckets;  // A push names no bucket.
  void fields(auto& io) { io(events, digest, next_bucket); }
};

uint64_t digest_of(std::span<const uint64_t> hashes) {
  return std::accumulate(hashes.begin(), hashes.end(), uint64_t{0});
}

uint64_t type_of(BytesView message) {
  crdt::Reader reader(message);
  reader.array();
  return reader.uint(UINT8_MAX);
}
}  // namespace

uint64_t Gossip::digest() const { return digest_of(trail_.events().hashes()); }

// A node that has just started keeps its events until a peer listens.
void Gossip::push() {
  Bytes message;
  for (const auto& peer : port_.peers()) {
    if (!listens(peer)) continue;
    if (message.empty())
      message = region::encode_versioned(message_type::events, Events{trail_.take_unsent(), digest()});
    port_.send(peer.node, message);
  }
}

void Gossip::ask_next() {
  auto peers = port_.peers();
  std::erase_if(peers, [](const auto& peer) { return !listens(peer); });
  const uint64_t own = digest();
  for (size_t tried = 0; tried < peers.size(); ++tried) {
    const auto& peer = peers[turn_++ % peers.size()];
    const Known& known = known_[peer.node];
    if (known.process == peer.process && known.digest == own) continue;
    const EventSet::Hashes& hashes = trail_.events().hashes();
    const AskEvents ask{{hashes.begin(), hashes.end()}, known.next_bucket};
    return port_.send(peer.node, region::encode_versioned(message_type::ask_events, ask));
  }
}

void Gossip::answer(NodeNumber to, std::span<const uint64_t> hashes, uint32_t first) {
  constexpr uint32_t kBuckets = EventSet::kBuckets;
  Events reply{{}, digest(), first % kBuckets};
  std::array<std::vector<const Event*>, kBuckets> differing;
  if (reply.digest != digest_of(hashes))
    for (const auto& [id, entry] : trail_.events().entries())
      if (const size_t bucket = id % kBuckets; hashes[bucket] != trail_.events().hashes()[bucket])
        differing[bucket].push_back(&entry.event);
  for (size_t i = 0; i < kBuckets && reply.events.size() < kEventsOfAnswer; ++i) {
    for (const Event* event : differing[reply.next_bucket]) reply.events.push_back(*event);
    reply.next_bucket = (reply.next_bucket + 1) % kBuckets;
  }
  port_.send(to, region::encode_versioned(message_type::events, reply));
}

Status Gossip::handle_message(NodeNumber from, BytesView message) {
  const auto peer = port_.peer(from);
  if (!peer) return ok();
  Known& known = known_[from];
  if (type_of(message) == message_type::ask_events) {
    const auto ask =
        region::decode_versioned<AskEvents>(message_type::ask_events, message, "a request for events");
    if (!ask) return ask.error();
    if (ask->hashes.size() != EventSet::kBuckets)
      return {Errc::corrupt, "a request for events has a wrong number of hashes"};
    if (!canary("asker_digest_ignored")) known = {peer->process, digest_of(ask->hashes), known.next_bucket};
    answer(from, ask->hashes, ask->first_bucket);
    return ok();
  }
  const auto sent = region::decode_versioned<Events>(message_type::events, message, "a peer's events");
  if (!sent) return sent.error();
  known = {peer->process, sent->digest,
           sent->next_bucket < EventSet::kBuckets ? sent->next_bucket : known.next_bucket};
  for (const Event& event : sent->events) trail_.merge(event);
  return ok();
}

}  // namespace atolldb::audit
