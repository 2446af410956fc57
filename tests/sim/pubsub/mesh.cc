#include "tests/sim/pubsub/mesh.h"

#include <algorithm>
#include <array>
#include <string>

namespace atolldb::sim {

class Mesh::Member final : public pubsub::Port {
 public:
  Member(Mesh& mesh, uint32_t self)
      : subscriptions(mesh.limits_),
        broker(*this, subscriptions),
        mesh_(mesh),
        self_(self),
        process_(++mesh.processes_),
        began_(mesh.now_) {}

  uint64_t process() const override { return process_; }
  std::string why_unavailable() const override { return ""; }
  bool is_starting() const override { return mesh_.now_ - began_ < Duration::seconds(3); }
  std::vector<Peer> peers() const override {
    std::vector<Peer> out;
    for (uint16_t node = 0; node < kNodes; ++node)
      if (const auto other = peer(NodeNumber{node})) out.push_back(*other);
    return out;
  }
  std::optional<Peer> peer(NodeNumber node) const override {
    const uint32_t other = raw(node);
    if (other == self_) return std::nullopt;
    return Peer{node, heard[other], are_near(self_, other), heard[other] != 0 && mesh_.is_up(self_, other)};
  }
  std::string name_of(NodeNumber node) const override { return std::to_string(raw(node)); }
  void send(NodeNumber to, BytesView message) override { mesh_.send(self_, raw(to), message); }
  void reply(const pubsub::Caller& to, region::Response&& response) override {
    const OnReply done = std::move(awaited.at(to.correlation));
    awaited.erase(to.correlation);
    done(response);
  }

  pubsub::Subscriptions subscriptions;
  pubsub::Broker broker;
  std::array<uint64_t, kNodes> heard{};  // the latest process of each peer
  std::map<uint64_t, OnReply> awaited;
  uint64_t requests = 0;

 private:
  Mesh& mesh_;
  const uint32_t self_;
  const uint64_t process_;
  const Instant began_;
};

Mesh::Mesh(uint64_t seed, const pubsub::Limits& limits) : dice_(seed), limits_(limits), members_(kNodes) {
  for (uint32_t node = 0; node < kNodes; ++node) restart(node);
}
Mesh::~Mesh() = default;

void Mesh::restart(uint32_t node) { members_[node] = std::make_unique<Member>(*this, node); }
uint64_t Mesh::process(uint32_t node) const { return members_[node]->process(); }
pubsub::Subscriptions& Mesh::subscriptions(uint32_t node) { return members_[node]->subscriptions; }
const pubsub::Broker& Mesh::broker(uint32_t node) const { return members_[node]->broker; }

void Mesh::set_cut(uint32_t a, uint32_t b, bool cut) {
  const std::pair<uint32_t, uint32_t> ends = std::minmax(a, b);
  if (cut) {
    cuts_.insert(ends);
    std::erase_if(packets_, [this](const auto& one) { return is_cut(one.second.from, one.second.to); });
    return;
  }
  cuts_.erase(ends);
  members_[a]->heard[b] = process(b);
  members_[b]->heard[a] = process(a);
}

void Mesh::pause(uint32_t node) { pause_ = {node, now_, Instant::never()}; }

void Mesh::resume() {
  pause_.end = now_;
  for (Packet& packet : std::exchange(pause_.waiting, {})) packets_.emplace(now_, std::move(packet));
}

bool Mesh::is_missed(uint32_t node) const {
  constexpr Duration kSilenceMax = Duration::millis(800), kHeardAgainAfter = Duration::millis(60);
  return pause_.node == node && std::min(now_, pause_.end) - pause_.begin >= kSilenceMax &&
         now_ - kHeardAgainAfter < pause_.end;
}

// A woken node takes its peers for up until it has read that they have missed it.
bool Mesh::is_up(uint32_t viewer, uint32_t other) const {
  const bool knows_it_is_missed = is_missed(viewer) && now_ - Duration::millis(5) >= pause_.end;
  return !is_cut(viewer, other) && !is_missed(other) && !knows_it_is_missed;
}

void Mesh::request(uint32_t node, region::Request&& request, OnReply&& on_reply) {
  Member& member = *members_[node];
  member.awaited[++member.requests] = std::move(on_reply);
  member.broker.handle_request(now_, {{}, member.requests}, std::move(request));
  flush(node);
}

void Mesh::publish(uint32_t node, const Bytes& channel, const Bytes& payload, OnReply&& on_reply) {
  region::Request message;
  message.op = region::Op::publish;
  message.key = channel;
  message.value = payload;
  request(node, std::move(message), std::move(on_reply));
}

void Mesh::send(uint32_t from, uint32_t to, BytesView message) {
  if (!message.empty()) {
    ++messages_sent;
    const pubsub::PeerMessage decoded = pubsub::decode_peer_message(message).value();
    if (const auto* published = std::get_if<pubsub::Published>(&decoded)) on_sent(to, published->payload);
  }
  const auto is_hit = [&] { return !message.empty() && dice_.below(100) < faults_in_100; };
  if (is_cut(from, to) || is_hit()) return;
  for (int copies = is_hit() ? 2 : 1; copies > 0; --copies) {
    const int64_t delay_ms =
        (are_near(from, to) ? 1 : 40) + (is_hit() ? static_cast<int64_t>(dice_.below(400)) : 0);
    packets_.emplace(now_ + Duration::millis(delay_ms), Packet{from, to, process(from), Bytes(message)});
  }
}

// A node refuses the frames of a process whose successor it has heard.
void Mesh::arrive(const Packet& packet) {
  if (is_paused(packet.to)) return pause_.waiting.push_back(packet);
  Member& member = *members_[packet.to];
  if (packet.process < member.heard[packet.from]) return;
  member.heard[packet.from] = packet.process;
  if (packet.message.empty()) return;
  const NodeNumber from{static_cast<uint16_t>(packet.from)};
  const Status handled = member.broker.handle_message(now_, from, packet.message);
  ensure(handled.has_value(), "brokers understand each other");
  flush(packet.to);
}

void Mesh::flush(uint32_t node) {
  members_[node]->broker.flush(now_);
  for (const pubsub::Message& message : members_[node]->broker.take_messages()) on_delivered(node, message);
}

void Mesh::run_for(Duration duration) {
  const Instant end = now_ + duration;
  while (true) {
    const bool is_packet_next = !packets_.empty() && packets_.begin()->first < next_tick_;
    const Instant next = is_packet_next ? packets_.begin()->first : next_tick_;
    if (next > end) break;
    now_ = next;
    if (is_packet_next) {
      arrive(packets_.extract(packets_.begin()).mapped());
      continue;
    }
    next_tick_ = now_ + Duration::millis(100);
    for (uint32_t node = 0; node < kNodes; ++node) {
      if (is_paused(node)) continue;
      members_[node]->broker.handle_tick(now_);
      flush(node);
      for (uint32_t other = 0; other < kNodes; ++other)
        if (other != node) send(node, other, {});
    }
  }
  now_ = end;
}

}  // namespace atolldb::sim
