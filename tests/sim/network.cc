#include "tests/sim/network.h"

#include <algorithm>
#include <utility>

namespace atolldb::sim {

Network::Network(const NetworkOptions& options, std::vector<uint32_t> region_of, EventQueue& events,
                 uint64_t seed, std::function<void(uint32_t, uint32_t, bool)> link_news)
    : options_(options),
      region_of_(std::move(region_of)),
      machines_(static_cast<uint32_t>(region_of_.size())),
      events_(events),
      prng_(seed),
      link_news_(std::move(link_news)),
      links_(size_t{machines_} * machines_),
      alive_(machines_),
      clogged_(machines_) {
  for (uint32_t from = 0; from < machines_; ++from)
    for (uint32_t to = 0; to < machines_; ++to)
      if (region_of_[from] != region_of_[to]) set_rate(from, to, options.far_bytes_per_second);
}

Duration Network::site_delay(uint32_t from, uint32_t to) const {
  const size_t sites = options_.site_delays.size();
  return sites == 0 ? Duration{} : options_.site_delays[from % sites][to % sites];
}

Duration Network::delay(uint32_t from, uint32_t to) {
  const uint32_t a = region_of_[from], b = region_of_[to];
  Duration out = a == b ? options_.local_delay : Duration::micros(options_.distance_us[a][b]);
  if (options_.jitter_max.ns > 0)
    out = out + Duration{static_cast<int64_t>(prng_.below(static_cast<uint64_t>(options_.jitter_max.ns)))};
  // TCP notices a loss when the next heartbeat is acknowledged. The retransmission can be lost, too.
  const Duration far = site_delay(from, to);
  while (far > Duration{} && prng_.chance(rates.retransmitted, 1000))
    out = out + far * 2 + Duration::millis(100);
  return out + far + clogged_[from] + clogged_[to];
}

void Network::put(Instant at, uint32_t from, uint32_t to, uint32_t connection, Bytes&& frame) {
  events_.push(at, EventKind::frame, from, to, packets_.put({connection, std::move(frame)}));
}

void Network::hold(Link& link, Bytes&& frame) {
  if (!link.held) link.held = std::make_unique<std::deque<Bytes>>();
  if (link.held->size() >= kHeldFramesMax)
    ++counts_.refused;
  else
    link.held->push_back(std::move(frame));
}

// Returns when the frame's last byte leaves.
Instant Network::transmit(Instant now, Link& link, size_t bytes) {
  if (link.rate == 0) return now;
  const Instant begins = link.transmissions.empty() ? now : std::max(now, link.transmissions.back().ends);
  const Instant ends = begins + Duration::nanos(static_cast<int64_t>(bytes * 1'000'000'000 / link.rate));
  link.transmissions.push_back({now, ends});
  return ends;
}

std::optional<Duration> Network::backlog(Instant now, uint32_t from, uint32_t to) {
  Link& link = this->link(from, to);
  std::erase_if(link.transmissions, [now](const Transmission& one) { return one.ends <= now; });
  if (link.transmissions.empty() || link.blocks > 0 || link.stuck || link.stranded) return std::nullopt;
  return now - link.transmissions.front().sent + waited_in_lanes(now, from, to);
}

void Network::send(Instant now, uint32_t from, uint32_t to, Bytes&& frame, bool is_copy) {
  Link& link = this->link(from, to);
  ++counts_.frames;
  counts_.bytes += frame.size();
  if (on_send) on_send(now, from, to, frame);
  if (!link.connected) {
    ++counts_.refused;
    return;
  }
  if (link.stranded || (rates.lost > 0 && prng_.chance(rates.lost, 1000)) ||
      (loses && loses(from, to, frame))) {
    ++counts_.lost;
    return;
  }
  if (is_copy) return put(now + delay(from, to), from, to, link.connection, std::move(frame));
  if (try_lanes(now, from, to, frame)) return;
  const Instant sent = transmit(now, link, frame.size());
  carry(sent, from, to, std::move(frame));
}

void Network::carry(Instant sent, uint32_t from, uint32_t to, Bytes&& frame) {
  Link& link = this->link(from, to);
  Instant at = sent + delay(from, to);
  if (options_.datagrams) {
    if (rates.doubled > 0 && prng_.chance(rates.doubled, 1000)) {
      ++counts_.doubled;
      put(at + Duration::micros(static_cast<int64_t>(prng_.below(50'000))), from, to, link.connection,
          Bytes(frame));
    }
    if (rates.reordered > 0 && prng_.chance(rates.reordered, 1000)) {
      ++counts_.reordered;
      return put(at + Duration::micros(static_cast<int64_t>(prng_.below(20'000))), from, to, link.connection,
                 std::move(frame));
    }
  }
  at = link.last_arrival = std::max(at, link.last_arrival);  // a connection keeps its order
  put(at, from, to, link.connection, std::move(frame));
}

bool Network::arrive(Instant now, const Event& event, Bytes& frame) {
  Packet packet = packets_.take(event.payload);
  Link& link = this->link(event.a, event.b);
  if (packet.connection != link.connection || !link.connected) return false;
  if (link.blocks == 0 && packet.frame.size() > link.bytes_max && !std::exchange(link.stuck, true)) {
    arm(now + kSilenceMax, event.a, event.b);
    if (std::exchange(link.unmet, false) && on_stuck) on_stuck(now, event.a, event.b);
  }
  if (link.blocks > 0 || link.stuck) {
    hold(link, std::move(packet.frame));
    return false;
  }
  frame = std::move(packet.frame);
  return true;
}

void Network::arm(Instant at, uint32_t from, uint32_t to) {
  events_.push(at, EventKind::link, from, to, ++link(from, to).timer);
}

void Network::connect_later(Instant now, uint32_t from, uint32_t to) {
  const Duration handshake = site_delay(from, to) * 6;
  const uint64_t pause_ms = prng_.below(handshake > Duration{} ? 1'000 : 200);
  arm(now + handshake + Duration::millis(1 + static_cast<int64_t>(pause_ms)), from, to);
}

void Network::disconnect(uint32_t from, uint32_t to, bool tell) {
  Link& link = this->link(from, to);
  if (link.connected) ++counts_.broken;
  link.connected = link.stuck = link.stranded = false;  // whoever knows that it is gone opens another one
  ++link.connection;
  ++link.timer;
  link.held.reset();
  link.transmissions.clear();
  link.lanes.reset();
  if (tell && std::exchange(link.told, false)) link_news_(from, to, false);
}

void Network::handle_link(Instant now, const Event& event) {
  const uint32_t from = event.a, to = event.b;
  Link& link = this->link(from, to);
  if (event.payload == kLanesTimer && link.lanes) return send_segments(now, from, to);
  if (event.payload != link.timer) return;
  if (link.connected || !alive_[from] || !alive_[to]) {
    const bool again = (link.stuck || link.stranded) && link.blocks == 0;
    disconnect(from, to, true);
    if (again && alive_[from] && alive_[to]) connect_later(now, from, to);
    return;
  }
  if (link.blocks > 0 || link.stranded) return;  // tried again when that ends
  link.connected = true;
  link.last_arrival = now;
  link.told = true;
  link_news_(from, to, true);
}

void Network::block(Instant now, uint32_t from, uint32_t to, Block why) {
  Link& link = this->link(from, to);
  ++link.blocks;
  if (why == Block::cut && link.cuts++ == 0 && link.connected) arm(now + kSilenceMax, from, to);
}

void Network::unblock(Instant now, uint32_t from, uint32_t to, Block why) {
  Link& link = this->link(from, to);
  if (why == Block::cut && link.cuts > 0 && --link.cuts == 0 && link.connected && alive_[from] &&
      alive_[to]) {
    if (link.stuck)
      arm(now + kSilenceMax, from, to);
    else
      ++link.timer;  // it lives: no timeout any more
  }
  if (link.blocks == 0 || --link.blocks > 0) return;
  if (!link.connected) {
    if (alive_[from] && alive_[to]) connect_later(now, from, to);
    return;
  }
  if (!link.stuck) release(now, from, to);
}

// At once: what is still on its way was sent after them.
void Network::release(Instant now, uint32_t from, uint32_t to) {
  Link& link = this->link(from, to);
  if (!link.held) return;
  const auto held = std::move(link.held);
  for (Bytes& frame : *held) put(now, from, to, link.connection, std::move(frame));
}

void Network::strand(uint32_t from, uint32_t to, bool told) {
  if (told) disconnect(from, to, true);
  link(from, to).stranded = true;
}

void Network::renew(Instant now, uint32_t from, uint32_t to) {
  disconnect(from, to, true);
  if (alive_[from] && alive_[to]) connect_later(now, from, to);
}

void Network::limit(Instant now, uint32_t from, uint32_t to, size_t bytes_max) {
  Link& link = this->link(from, to);
  link.bytes_max = bytes_max;
  link.unmet = true;
  if (bytes_max != kAnySize || !std::exchange(link.stuck, false)) return;
  if (link.cuts == 0) ++link.timer;  // it lives: no timeout any more
  if (link.blocks == 0) release(now, from, to);
}

void Network::up(Instant now, uint32_t machine) {
  alive_[machine] = true;
  for (uint32_t other = 0; other < machines_; ++other) {
    if (other == machine || !alive_[other]) continue;
    for (const auto& [from, to] : {std::pair(machine, other), std::pair(other, machine)}) {
      if (link(from, to).connected) disconnect(from, to, true);
      connect_later(now, from, to);
    }
  }
}

void Network::down(Instant now, uint32_t machine, bool noticed) {
  alive_[machine] = false;
  for (uint32_t other = 0; other < machines_; ++other) {
    if (other == machine) continue;
    link(machine, other).told = false;  // its next process opens its own
    disconnect(machine, other, false);
    Link& towards = link(other, machine);
    if (!towards.connected) continue;
    if (noticed)
      disconnect(other, machine, true);
    else
      arm(now + kSilenceMax, other, machine);  // until then frames go nowhere
  }
}

}  // namespace atolldb::sim
