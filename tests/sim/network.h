#pragma once
// The network between the machines of a simulated cluster, as wan/io/transport.h promises it: each direction
// of a pair has a connection of its own; a frame arrives once or not at all and in order while its connection
// lives; a connection that goes takes along what was queued in it. In seeds with `datagrams`, frames are
// lost, doubled and reordered one by one as well: the protocol must stand that too.
//
// A direction that is blocked holds its frames back. Where it is cut, its connection breaks after four
// seconds, as TCP's options would have it, and is made again when the block ends. Where one of its ends is
// stopped, it lives on: that machine's kernel answers.
//
// A connection can also be stranded: whether its sender takes it for up or knows that it is gone, nothing
// comes of it until the sender opens another one in its place.
//
// A direction that lets only small frames through gets stuck at the first large one, with all that is behind
// it, until its connection breaks in the same way. It is made again at once, and small frames pass.
//
// A slow direction loses nothing. It transmits one frame after the other at its rate, and a frame arrives
// when its last byte does. Within a region, a slow or congested direction has lanes (rule 80).
//
// Between the sites of a stretched region, a lost packet is retransmitted, and holds up the frames behind it.

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/prng.h"
#include "tests/sim/event_queue.h"

namespace atolldb::sim {

struct NetworkOptions {
  Duration local_delay = Duration::micros(100);
  Duration jitter_max = Duration::micros(0);
  std::vector<std::vector<int64_t>> distance_us;  // by region and region, one way
  bool datagrams = false;
  uint64_t far_bytes_per_second = 0;  // of each connection between regions; 0: no limit
  // This is the one-way delay by site and site. Machines belong to the sites in turn, as they do to zones.
  std::vector<std::vector<Duration>> site_delays = {};
  bool is_congested = false;  // The links within regions often pause for a moment.
  Duration ring_buffer = {};  // A slow link within a region buffers this much, beyond the reach of its lanes.
};

struct NetworkRates {  // of a thousand frames
  uint32_t lost = 0, doubled = 0, reordered = 0;
  uint32_t retransmitted = 0;  // This applies only between sites.
};

struct NetworkCounts {
  uint64_t frames = 0, bytes = 0, lost = 0, doubled = 0, reordered = 0, refused = 0, broken = 0;
};

class Network {
 public:
  static constexpr Duration kSilenceMax = Duration::seconds(4);
  static constexpr size_t kHeldFramesMax = 1024;

  // `region_of`: by machine. `link_news(from, to, up)`: the connection from a machine to another has come up
  // or gone down, as its sender sees it.
  Network(const NetworkOptions& options, std::vector<uint32_t> region_of, EventQueue& events, uint64_t seed,
          std::function<void(uint32_t, uint32_t, bool)> link_news);

  // Never blocks; what cannot be taken is lost. A copy (rule 80) overtakes the frames of a slow direction.
  void send(Instant now, uint32_t from, uint32_t to, Bytes&& frame, bool is_copy = false);
  // A frame's event. False: it is held back or lost.
  bool arrive(Instant now, const Event& event, Bytes& frame);
  // A link's event: it was silent for too long, or an attempt to connect.
  void handle_link(Instant now, const Event& event);

  enum class Block : unsigned char { cut, stopped };
  void block(Instant now, uint32_t from, uint32_t to, Block why);
  void unblock(Instant now, uint32_t from, uint32_t to, Block why);
  bool blocked(uint32_t from, uint32_t to) const {
    const Link& one = link(from, to);
    return one.blocks > 0 || one.stranded || one.bytes_max != kAnySize;
  }
  // `told`: its sender sees the connection go down; otherwise it stays up and loses every frame.
  void strand(uint32_t from, uint32_t to, bool told);
  bool is_stranded(uint32_t from, uint32_t to) const { return link(from, to).stranded; }
  // The sender gives up the connection that it has and opens another one.
  void renew(Instant now, uint32_t from, uint32_t to);
  // Frames of more bytes do not get through from now on; kAnySize: all do.
  static constexpr size_t kAnySize = SIZE_MAX;
  void limit(Instant now, uint32_t from, uint32_t to, size_t bytes_max);
  // The direction transmits so many bytes a second from now on; 0: any number.
  void set_rate(uint32_t from, uint32_t to, uint64_t bytes_per_second) {
    link(from, to).rate = bytes_per_second;
  }
  // How long the frame that a slow direction is transmitting has been under way. Nothing: no bytes are
  // moving.
  std::optional<Duration> backlog(Instant now, uint32_t from, uint32_t to);
  // These two describe the messages in the direction's lanes. Syncs do not count as unsent.
  size_t unsent(uint32_t from, uint32_t to) const;
  Duration waited_in_lanes(Instant now, uint32_t from, uint32_t to) const;
  bool connected(uint32_t from, uint32_t to) const { return link(from, to).connected; }
  // The machine's process is there: its peers connect, and it connects to them.
  void up(Instant now, uint32_t machine);
  // It is gone. `noticed`: its peers see their connections reset; otherwise they notice the silence.
  void down(Instant now, uint32_t machine, bool noticed);
  // Extra one-way delay of all that a machine sends and receives, and of everything.
  void clog(uint32_t machine, Duration extra) { clogged_[machine] = extra; }
  NetworkRates rates;
  // Sees each frame that is sent, whatever becomes of it.
  std::function<void(Instant now, uint32_t from, uint32_t to, BytesView frame)> on_send;

  // The first frame since limit() that is too large for a direction got stuck.
  std::function<void(Instant now, uint32_t from, uint32_t to)> on_stuck;

  // Takes away single frames, for tests that need the loss of a certain one.
  std::function<bool(uint32_t from, uint32_t to, BytesView frame)> loses;

  const NetworkCounts& counts() const { return counts_; }

 private:
  static constexpr uint64_t kLanesTimer = UINT64_MAX;  // the payload of the event that continues the lanes
  struct Lanes;
  struct Packet {
    uint32_t connection = 0;
    Bytes frame;
  };
  struct Transmission {
    Instant sent, ends;
  };
  struct Link {
    uint32_t connection = 0;  // its number; frames of earlier ones are lost
    uint32_t blocks = 0;
    uint32_t cuts = 0;   // of them
    uint32_t timer = 0;  // number of the live timer
    bool connected = false;
    bool stranded = false;
    bool told = false;   // what the sender was last told
    bool stuck = false;  // behind a frame that is too large
    bool unmet = false;  // no frame has been too large yet
    size_t bytes_max = kAnySize;
    Instant last_arrival{0};
    std::unique_ptr<std::deque<Bytes>> held;
    uint64_t rate = 0;
    std::vector<Transmission> transmissions;  // that may not have ended, in order
    std::shared_ptr<Lanes> lanes;
  };
  Link& link(uint32_t from, uint32_t to) { return links_[size_t{from} * machines_ + to]; }
  const Link& link(uint32_t from, uint32_t to) const { return links_[size_t{from} * machines_ + to]; }
  Duration site_delay(uint32_t from, uint32_t to) const;
  Duration delay(uint32_t from, uint32_t to);
  void put(Instant at, uint32_t from, uint32_t to, uint32_t connection, Bytes&& frame);
  static Instant transmit(Instant now, Link& link, size_t bytes);
  void carry(Instant sent, uint32_t from, uint32_t to, Bytes&& frame);
  bool try_lanes(Instant now, uint32_t from, uint32_t to, Bytes& frame);
  void send_segments(Instant now, uint32_t from, uint32_t to);
  void hold(Link& link, Bytes&& frame);
  void release(Instant now, uint32_t from, uint32_t to);
  void arm(Instant at, uint32_t from, uint32_t to);
  void connect_later(Instant now, uint32_t from, uint32_t to);
  void disconnect(uint32_t from, uint32_t to, bool tell);

  NetworkOptions options_;
  std::vector<uint32_t> region_of_;
  uint32_t machines_;
  EventQueue& events_;
  Prng prng_;
  std::function<void(uint32_t, uint32_t, bool)> link_news_;
  std::vector<Link> links_;
  std::vector<bool> alive_;
  std::vector<Duration> clogged_;
  Slots<Packet> packets_;
  NetworkCounts counts_;
};

}  // namespace atolldb::sim
