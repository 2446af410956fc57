#include "tests/sim/lane_runs.h"

#include <algorithm>
#include <map>

#include "region/core/cluster/link_lanes.h"
#include "tests/region/frames.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {

namespace {
constexpr uint64_t kLaneRate = 1'000'000;  // A segment takes 16 ms.
constexpr Duration kFewSegments = Duration::millis(100);

// Sends random messages through one link's lanes, and checks each message that arrives.
class LaneTraffic final : region::MessageHandler {
 public:
  enum class Kind : uint8_t { vote, reply, request, fence, update, large_reply, chunk, election, service };

  void send(const std::vector<std::pair<Kind, size_t>>& messages) {
    ++header.wall_ms;
    ++header.synced.value;
    Bytes frame = encode_header(header);
    for (const auto& [kind, size] : messages) {
      const uint64_t id = ++last_id_;
      const Bytes text(kind == Kind::reply ? 1 : size + (kind == Kind::large_reply ? kSmall : 0), filler(id));
      if (kind == Kind::vote) encode(region::Stands{id, {}}, frame);
      if (kind == Kind::reply || kind == Kind::large_reply) encode(region::ForwardReply{id, text}, frame);
      if (kind == Kind::request) encode(region::Forward{id, text}, frame);
      if (kind == Kind::fence) encode(region::Handover{{}, {.number = id}}, frame);
      if (kind == Kind::election) encode(region::Prepare{{}, {.number = id}, {}}, frame);
      if (kind == Kind::service) encode(region::Report{id, text}, frame);
      if (kind == Kind::update) encode(region::Append{.entries = {{{}, {}, text}}, .number = id}, frame);
      if (kind == Kind::chunk) encode(region::Chunk{.id = id, .units = text}, frame);
      under_way_[id] = {kind == Kind::election ? Kind::update : kind, header};
    }
    expect(lanes.add({}, frame), "the lanes refuse a frame");
  }
  void deliver_segment() {
    lanes.bursts().observe({}, {});
    const auto segment = lanes.take({}, kSmall);
    expect(segment.has_value() || lanes.empty(), "the lanes wait for each other");
    if (!segment) return;
    const auto arrival = reader_.read(Bytes(segment->head).append(segment->body), SIZE_MAX);
    expect(arrival.has_value(), "a segment cannot be read");
    BytesView frame = arrival->frame;
    heard_ = region::decode_header(frame).value();
    expect(heard_.wall_ms == header.wall_ms, "a header has an outdated time");
    expect(region::dispatch(frame, *this).has_value(), "a message is damaged");
  }
  bool has_arrived(uint64_t id) const { return !under_way_.contains(id); }
  bool has_all_arrived() const { return under_way_.empty() && heard_.revision == header.revision; }

  static constexpr size_t kSmall = 100;
  region::LinkLanes lanes{kSmall};
  region::FrameHeader header;

 private:
  struct Sent {
    Kind kind = Kind::vote;
    region::FrameHeader header;
  };
  static char filler(uint64_t id) { return static_cast<char>('a' + id % 26); }
  static bool must_follow(Kind earlier, Kind later) {
    const auto is_fenced = [](Kind kind) { return kind == Kind::request || kind == Kind::update; };
    return earlier == later || earlier == Kind::vote || (earlier == Kind::reply && later != Kind::vote) ||
           (earlier == Kind::fence && is_fenced(later)) || (later == Kind::fence && is_fenced(earlier));
  }
  void arrive(uint64_t id, BytesView text) {
    const auto at = under_way_.find(id);
    expect(at != under_way_.end() && text.find_first_not_of(filler(id)) == BytesView::npos,
           "a message is repeated or changed");
    const region::FrameHeader& sent = at->second.header;
    expect(sent.start == heard_.start, "a message arrives under another incarnation");
    expect(sent.synced <= heard_.synced, "a message arrives under an earlier log position");
    expect(
        at->second.kind <= Kind::reply ? heard_.revision <= sent.revision : heard_.revision == sent.revision,
        "a message arrives under a wrong revision");
    const auto is_passed = [&](const auto& one) { return must_follow(one.second.kind, at->second.kind); };
    expect(std::none_of(under_way_.begin(), at, is_passed), "a message overtakes one that it must follow");
    under_way_.erase(at);
  }
  using region::MessageHandler::on;
  void on(const region::Stands& m) override { arrive(m.round, {}); }
  void on(const region::ForwardReply& m) override { arrive(m.token, m.response); }
  void on(const region::Forward& m) override { arrive(m.token, m.request); }
  void on(const region::Handover& m) override { arrive(m.epoch.number, {}); }
  void on(const region::Prepare& m) override { arrive(m.epoch.number, {}); }
  void on(const region::Report& m) override { arrive(m.token, m.json); }
  void on(const region::Append& m) override { arrive(m.number, m.entries.front().delta); }
  void on(const region::Chunk& m) override { arrive(m.id, m.units); }

  region::SegmentReader reader_;
  region::FrameHeader heard_;
  std::map<uint64_t, Sent> under_way_;
  uint64_t last_id_ = 0;
};
}  // namespace

// Only two nodes run, so every request needs the link on which a reply takes a second.
void small_messages_pass_large_reply(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 1, 2);
  options.partitions = 16;
  Stage s(options);
  s.world.run_for(Duration::seconds(5));
  const Bytes value(kLaneRate, 'v');
  const uint32_t holder = s.set(0, "large", value), reader = 1 - holder;
  s.world.run_for(Duration::seconds(1));
  s.world.slow_down(holder, reader, kLaneRate);
  Bytes read;
  // With an explicit quorum, the read is forwarded instead of using a barrier.
  s.world.request(reader, {.op = region::Op::get, .key = "large", .r = 2, .deadline_ms = 10'000},
                  [&](const region::Response* reply) {
                    if (reply != nullptr) read = reply->value;
                  });
  for (int i = 0; i < 20; ++i) {
    const Instant began = s.world.now();
    s.set(reader, std::to_string(i), "small");
    expect(s.world.now() - began < kFewSegments, "a small write waits for a large reply");
  }
  expect(read.empty(), "the large reply was not in the way");
  s.world.run_for(Duration::seconds(1));
  expect(read == value, "the large reply does not arrive");
}

// Machine z commits the SET that y has forwarded, while y's copy waits behind a large update.
void reply_follows_its_update(uint64_t seed) {
  ReplicaStage s(ReplicaStage::options(seed));
  s.world.slow_down(s.x, s.y, kLaneRate);
  const Bytes value(1'000, 'w');
  bool is_sent_back = false;
  s.world.network().on_send = [&](Instant, uint32_t, uint32_t to, BytesView frame) {
    is_sent_back = is_sent_back || (to == s.y && frame.find(value) != BytesView::npos);
  };
  s.set(s.x, "large", Bytes(50'000, 'v'));
  s.set(s.y, "key", value);
  s.converge();
  expect(!is_sent_back, "a replica has forgotten the value of its own SET");
}

// Machine y gets its data back over links that buffer a second of traffic, and serves a client meanwhile.
void sync_shares_slow_link(uint64_t seed) {
  WorldOptions options = ReplicaStage::options(seed);
  options.network.ring_buffer = Duration::seconds(1);
  ReplicaStage s(options);
  for (int i = 0; i < 100; ++i) s.set(s.x, std::to_string(i), Bytes(20'000, 'v'));
  s.world.run_for(Duration::seconds(2));
  s.world.kill(s.y, false);
  s.world.wipe(s.y);
  for (const uint32_t from : {s.x, s.z}) s.world.slow_down(from, s.y, kLaneRate);
  s.world.start(s.y);
  s.get(s.y, "key");
  const Instant since = s.world.now();
  while (!s.world.has_vote(s.y)) {
    const Instant began = s.world.now();
    s.get(s.y, "key");
    expect(s.world.now() - began < kFewSegments, "a read waits for the chunks of a sync");
    expect(began - since < Duration::seconds(8), "a sync leaves most of its link unused");
    s.world.run_for(Duration::millis(50));
  }
  expect(s.world.now() - since > Duration::seconds(1), "the sync was not in the way");
}

void lanes_keep_their_promises(uint64_t seed) {
  using Kind = LaneTraffic::Kind;
  LaneTraffic link;
  link.send({{Kind::chunk, 1'000}, {Kind::update, 10'000}});
  for (int i = 0; i < 60; ++i) link.deliver_segment();
  expect(link.has_arrived(1), "a sync makes no progress beside updates");
  link.send({{Kind::election, 0}, {Kind::service, 1}, {Kind::request, 1}});
  link.header.leaving = true;
  ++link.header.revision;
  link.send({{Kind::vote, 0}, {Kind::reply, 0}});
  for (int i = 0; i < 10; ++i) link.deliver_segment();
  expect(link.has_arrived(4) && link.has_arrived(5), "a request or a service waits for a large update");
  expect(link.has_arrived(6) && link.has_arrived(7), "a changed header holds up a vote or a reply");
  Prng dice(seed);
  for (int round = 0; round < 1'000; ++round) {
    std::vector<std::pair<Kind, size_t>> messages(dice.below(8));
    for (auto& message : messages)
      message = {static_cast<Kind>(dice.below(9)), dice.below(dice.chance(1, 4) ? 1'000 : 20)};
    if (dice.chance(1, 50)) ++link.header.start;
    if (dice.chance(1, 20)) ++link.header.revision;
    link.send(messages);
    for (uint64_t i = dice.below(16); i > 0; --i) link.deliver_segment();
  }
  while (!link.lanes.empty()) link.deliver_segment();
  expect(link.has_all_arrived() && link.lanes.bytes() == 0, "the lanes lose a message");
}

// The second region's value takes 20 seconds, while the first region writes more than its stream's window.
void acknowledgements_pass_other_stream(uint64_t seed) {
  WorldOptions options = Stage::options(seed, 2, 1);
  options.partitions = 1;
  Stage s(options);
  const Bytes large(200'000, 'l'), value(10'000, 'v');
  s.world.slow_down(1, 0, large.size() / 20);
  s.set(1, "large", large);
  // The first copies are lost while the second connection opens.
  const Instant opened = s.world.now() + Duration::millis(500);
  s.world.network().loses = [&](uint32_t from, uint32_t, BytesView frame) {
    return from == 1 && s.world.now() < opened && testing::has(frame, wan::MessageType::receipt);
  };
  for (int i = 0; i < 20; ++i) s.set(0, std::to_string(i), value);
  s.set(0, "last", "small");
  s.world.run_for(Duration::seconds(4));
  expect(s.holders("last", "small") == 2, "a stream waits for the opposite stream");
  region::Request write = ReplicaStage::request(region::Op::set, "awaited", "small");
  write.regions = 2;
  write.deadline_ms = 1'000;
  s.call(0, std::move(write));
  expect(s.wait([&] { return s.world.converged(); }), "the large value does not arrive");
}

}  // namespace atolldb::sim
