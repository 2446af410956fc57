#include "tests/sim/site_runs.h"

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>

#include "tests/sim/site_load.h"

namespace atolldb::sim {
namespace {

constexpr Duration kSitesServeWithin = Duration::seconds(5);

// Each pair of sites gets a round trip between the two bounds.
WorldOptions distant_sites(uint64_t seed, uint64_t least_ms, uint64_t most_ms) {
  struct Layout {
    uint32_t sites, nodes, replicas;
  };
  constexpr std::array<Layout, 5> kLayouts{{{3, 5, 5}, {3, 3, 3}, {3, 5, 5}, {3, 6, 3}, {2, 5, 3}}};
  const Layout layout = kLayouts.at(seed % kLayouts.size());
  WorldOptions out = Stage::options(seed, 1, layout.replicas);
  out.nodes = layout.nodes;
  out.zones = layout.sites;
  out.stretched = out.by_slots = true;
  out.whole_databases = UINT16_MAX;
  Prng dice(seed);
  auto& delays = out.network.site_delays;
  delays.assign(layout.sites, std::vector<Duration>(layout.sites));
  for (uint32_t a = 0; a < layout.sites; ++a)
    for (uint32_t b = 0; b < a; ++b)
      delays[a][b] = delays[b][a] =
          Duration::micros(500 * static_cast<int64_t>(least_ms + dice.below(most_ms - least_ms + 1)));
  return out;
}

WorldOptions jittering_sites(uint64_t seed) {
  WorldOptions out = distant_sites(seed, 80, 280);
  out.network.jitter_max = Duration::millis(10);
  return out;
}

class SiteStage : public Stage {
 public:
  explicit SiteStage(const WorldOptions& chosen) : Stage(chosen) {
    if (has_fixed_home()) {
      topology::OutNodes out;
      each_at(1, [&](uint32_t machine) { out.push_back({.node = world.node(machine), .by_hand = true}); });
      expect(world.set_out(out, dice.next()) && wait([this] { return world.end_change(); }),
             "the ring does not change");
    }
    world.run_for(Duration::seconds(5));
    world.on_line = [this](Instant, uint32_t machine, LogLevel, std::string_view line) {
      trace(world.name(machine) + ": " + std::string(line));
      elections += line.starts_with("coordinates ") ? 1 : 0;
    };
  }

  bool has_fixed_home() const { return world.options().zones == 2; }
  uint32_t site_of(uint32_t machine) const { return machine % world.options().zones; }
  uint32_t other_than(uint32_t site) {
    return site_of(site + 1 + static_cast<uint32_t>(dice.below(world.options().zones - 1)));
  }
  void each_at(uint32_t site, const std::function<void(uint32_t)>& visit) const {
    for (uint32_t machine = site; machine < world.machines(); machine += world.options().zones)
      visit(machine);
  }
  void run_between(int64_t least_ms, int64_t most_ms) {
    world.run_for(Duration::millis(between(least_ms, most_ms)));
  }

  void move_home() {
    if (has_fixed_home()) return;
    home = other_than(home);
    trace("the home moves to site " + std::to_string(home));
    topology::Topology file = world.revision().file;
    file.regions.front().home_zone = std::to_string(home);
    expect(world.apply(file, dice.next()), "the new home is refused");
  }
  void expect_home_within(Duration limit) {
    const auto is_at_home = [this] {
      uint32_t held = 0;
      each_at(home, [&](uint32_t machine) { held += status(machine)["epochs_held"].get<uint32_t>(); });
      return held == world.options().partitions;
    };
    expect(wait(is_at_home, limit), "the home does not coordinate all partitions");
  }

  // All clocks are off by seconds, and one clock is off by up to an hour.
  void bend_clocks() {
    const uint64_t worst = dice.below(world.machines());
    for (uint32_t machine = 0; machine < world.machines(); ++machine) {
      world.clock(machine).set_wall_offset(between(-3'600, 3'600) * (machine == worst ? 1'000 : 1));
      world.clock(machine).set_drift(world.now(), between(-500, 500));
    }
  }

  // The connections outlast a stall, so their outdated frames arrive afterwards.
  enum class Outage : uint8_t { cut, stall, unheard, deaf, one_link, power, kill };
  static constexpr std::array kOutages{"cut", "stall", "unheard", "deaf", "one link", "power", "kill"};

  void strike(uint32_t site, Outage outage, int64_t least_ms) {
    const uint32_t partner = outage == Outage::one_link ? other_than(site) : site;
    const bool stops = outage >= Outage::power;
    const auto block = outage == Outage::stall ? Network::Block::stopped : Network::Block::cut;
    const auto each_link = [&](auto change, int64_t spread_ms) {
      const auto change_soon = [&](uint32_t from, uint32_t to) {
        world.at(world.now() + Duration::millis(between(0, spread_ms)), [this, change, from, to, block] {
          (world.network().*change)(world.now(), from, to, block);
        });
      };
      each_at(site, [&](uint32_t own) {
        for (uint32_t other = 0; other < world.machines(); ++other) {
          if (stops || site_of(other) == site || (partner != site && site_of(other) != partner)) continue;
          if (outage != Outage::deaf) change_soon(own, other);
          if (outage != Outage::unheard) change_soon(other, own);
        }
      });
    };
    trace("fault at site " + std::to_string(site) + ": " + kOutages.at(static_cast<size_t>(outage)));
    const Instant began = world.now();
    each_link(&Network::block, 1);
    if (stops) each_at(site, [&](uint32_t machine) { world.kill(machine, outage == Outage::power); });
    run_between(least_ms, 10'000);
    trace("the fault ends");
    each_link(&Network::unblock, 1'000);  // Each connection has its own timer for retransmissions.
    world.run_for(Duration::seconds(1));
    if (stops) each_at(site, [this](uint32_t machine) { world.start(machine); });
    for (const uint32_t one : {site, partner})
      excused_[one].emplace_back(began, world.now() + kSitesServeWithin);
    run_between(6'000, 9'000);
  }

  void finish() {
    load.stop();
    expect(wait([this] { return world.converged(); }, Duration::seconds(6)), "the replicas differ");
    load.expect_linearizable();
    for (const SiteLoad::Sent& call : load.calls()) {
      const auto overlaps = [&](const auto& span) {
        return call.ended >= span.first && call.began < span.second;
      };
      if (std::ranges::any_of(excused_[site_of(call.machine)], overlaps)) continue;
      expect(call.reply.is_done(), "a connected site gets an error: " + call.text());
      expect(call.ended - call.began <= kSitesServeWithin + call.allowance,
             "a connected site waits too long: " + call.text());
    }
  }

  SiteLoad load{*this};
  uint32_t home = 0, elections = 0;

 private:
  int64_t between(int64_t least, int64_t most) {
    return least + static_cast<int64_t>(dice.below(static_cast<uint64_t>(most - least)));
  }

  std::map<uint32_t, std::vector<std::pair<Instant, Instant>>> excused_;  // the outages of each site
};

constexpr int64_t kQueueRoundTripMs = 80;

// Three sites have one node each, and batches have the limits of real nodes.
WorldOptions queue_sites(uint64_t seed) {
  WorldOptions out = distant_sites(5 * seed + 1, kQueueRoundTripMs, kQueueRoundTripMs);
  out.clears.at_once_max = crdt::kClearedAtOnceMax;
  return out;
}

// Replaces each # with the number.
Bytes numbered(Bytes lines, size_t number) {
  for (size_t at = 0; (at = lines.find('#')) != Bytes::npos;) lines.replace(at, 1, std::to_string(number));
  return lines;
}

struct QueueLoad {
  std::vector<Bytes> producers;  // The producers send these lines in turn.
  Bytes worker;
  int64_t percent_min;  // of the rate that one round trip at home and two elsewhere would allow
};

void expect_rate(uint64_t seed, const QueueLoad& load) {
  constexpr uint32_t kProducers = 30, kWorkers = 90;
  constexpr int64_t kRoundTrips = 40;
  SiteStage at(queue_sites(seed));
  RedisClient redis(at.world);
  at.load.ask(0, "XGROUP CREATE log workers $ MKSTREAM");
  size_t sent = 0;
  int64_t answered = 0;
  Bytes error;
  // A client needs a millisecond for its next request, so it misses a batch that begins with the commit.
  std::function<void(uint32_t)> go_on = [&](uint32_t client) {
    const bool produces = client < kProducers;
    const Bytes& lines = produces ? load.producers[client / 3 % load.producers.size()] : load.worker;
    redis.send(client % 3, numbered(lines, ++sent), [&, client, produces](const RedisReply& reply) {
      answered += produces ? 1 : 0;
      if (!reply.is_done()) error = "an error: " + reply.error;
      at.world.at(at.world.now() + Duration::millis(1), [&go_on, client] { go_on(client); });
    });
  };
  for (uint32_t worker = 0; worker < kWorkers && !load.worker.empty(); ++worker) go_on(kProducers + worker);
  at.world.run_for(Duration::seconds(1));
  for (uint32_t producer = 0; producer < kProducers; ++producer) go_on(producer);
  at.world.run_for(Duration::millis(kRoundTrips * kQueueRoundTripMs));
  const int64_t percent = 100 * answered / (kRoundTrips * kProducers * 2 / 3);
  const Bytes result =
      load.producers.back() + " reaches " + std::to_string(percent) + "% of its rate " + error;
  at.trace(result);
  expect(error.empty() && percent >= load.percent_min, result);
}

// A transaction meets the item while the distant worker is on its way. The renewal of a wait can also wake
// the worker at the home site, but each of the two nodes renews its wait in at most one of the rounds.
void expect_oldest_worker_first(uint64_t seed) {
  constexpr size_t kRounds = 5;
  SiteStage at(queue_sites(seed));
  RedisClient redis(at.world);
  size_t served = 0;
  const auto send = [&](uint32_t machine, const Bytes& lines, size_t round, int64_t pause_ms) {
    redis.send(machine, numbered(lines, round), [&served, machine](const RedisReply& reply) {
      served += machine != 0 && reply.words.size() == 2 ? 1U : 0U;
    });
    at.world.run_for(Duration::millis(pause_ms));
  };
  for (size_t round = 0; round < kRounds; ++round) {
    send(1, "BLPOP jobs# 0", round, 300);
    send(0, "BLPOP jobs# 0", round, 300);
    send(0, "RPUSH jobs# job", round, kQueueRoundTripMs * 3 / 2);
    send(0, "MULTI\nSET seen 1\nLLEN jobs#\nEXEC", round, 600 - kQueueRoundTripMs * 3 / 2);
  }
  expect(served >= kRounds - 2, "a single request lets a worker overtake one that has waited longer");
}

}  // namespace

void producers_share_round_trips(uint64_t seed) {
  const Bytes pop = "BRPOP jobs 0";
  for (const QueueLoad& load : std::vector<QueueLoad>{
           {{"LPUSH jobs #"}, pop, 75},
           {{"SADD queues jobs\nLPUSH jobs #"}, pop, 75},
           {{"MULTI\nHSET job# state new\nLPUSH jobs #\nEXEC"}, "BRPOP urgent jobs 0", 75},
           {{"MULTI\nINCR id\nLPUSH jobs #\nEXEC"}, "BLMOVE jobs active RIGHT LEFT 0", 75},
           {{"EVAL \"redis.call('INCR', KEYS[1]) return redis.call('ZADD', KEYS[2], 0, '0')\" 2 id marker"},
            "BZPOPMIN marker 0",
            75},
           {{"XADD log * job #", "MULTI\nINCR id\nXADD log * job #\nEXEC"},
            "XREADGROUP GROUP workers one COUNT 1 BLOCK 0 STREAMS log >",
            75},
           {{"LPUSH jobs #", "LLEN jobs", "EXPIRE jobs 100"}, {}, 75},
           {{"APPEND text #"}, {}, 75},
           {{"LPUSH jobs #", "LLEN jobs"}, pop, 35},
           {{"LPUSH jobs #\nEXPIRE jobs 100"}, pop, 25},
           {{"MULTI\nLPUSH jobs #\nLTRIM jobs 0 999\nEXEC"}, pop, 35},
           {{"EVAL \"redis.call('LPUSH', KEYS[1], #) return redis.call('LLEN', KEYS[1])\" 1 jobs"}, pop, 35}})
    expect_rate(seed, load);
}

void pops_alternate_with_requests(uint64_t seed) {
  constexpr size_t kClients = 30;
  struct Case {
    Bytes worker, request, last_word;
  };
  for (const Case& one : std::vector<Case>{
           {"BLPOP jobs 0", "MULTI\nRPUSH jobs #\nLLEN jobs\nEXEC", "1"},
           {"BLPOP urgent jobs 0", "MULTI\nSET job# new\nDEL jobs\nRPUSH jobs #\nEXEC", "1"},
           {"BLMOVE jobs active LEFT LEFT 0", "MULTI\nRPUSH jobs #\nLLEN jobs\nEXEC", "1"},
           {"BZPOPMIN jobs 0",
            "EVAL \"redis.call('ZADD', 'jobs', #, #) return redis.call('ZCARD', 'jobs')\" 1 other#", "1"}}) {
    SiteStage at(queue_sites(seed));
    RedisClient redis(at.world);
    std::set<Bytes> items;
    size_t served = 0;
    for (size_t i = 0; i < kClients; ++i)
      redis.send(static_cast<uint32_t>(at.dice.below(3)), one.worker, [&](const RedisReply& reply) {
        if (!reply.words.empty()) items.insert(reply.words.back());
      });
    at.world.run_for(Duration::millis(500));
    for (size_t i = 0; i < kClients; ++i)
      redis.send(static_cast<uint32_t>(at.dice.below(3)), numbered(one.request, i),
                 [&](const RedisReply& reply) {
                   served += !reply.words.empty() && reply.words.back() == one.last_word ? 1U : 0U;
                 });
    at.world.run_for(Duration::millis(12 * kQueueRoundTripMs));
    expect(served == kClients && items.size() == kClients,
           one.request + " is right " + std::to_string(served) + " times, and the workers have " +
               std::to_string(items.size()) + " items");
  }
  expect_oldest_worker_first(seed);
}

void sites_survive_faults(uint64_t seed) {
  SiteStage at(jittering_sites(seed));
  if (at.dice.chance(1, 2)) at.world.network().rates.retransmitted = 10;
  if (at.dice.chance(1, 2)) at.bend_clocks();
  at.load.start(Duration::seconds(2));
  for (int round = 0; round < 3; ++round) {
    if (at.dice.chance(1, 3)) at.move_home();
    at.run_between(0, 4'000);
    const auto outage = static_cast<SiteStage::Outage>(at.dice.below(SiteStage::kOutages.size()));
    at.strike(at.has_fixed_home() || at.dice.chance(1, 2) ? at.other_than(at.home) : at.home, outage, 500);
  }
  at.finish();
  at.expect_home_within(Duration::seconds(70));
}

void home_moves_under_load(uint64_t seed) {
  SiteStage at(distant_sites(seed, 300, 300));
  const uint32_t partitions = at.world.options().partitions;
  at.load.start(Duration::millis(10));
  for (int move = 0; move < 3; ++move) {
    at.run_between(2'000, 3'000);
    at.move_home();
    at.expect_home_within(Duration::seconds(4));
  }
  expect(at.elections <= 3 * partitions, "a partition takes a detour to its new home");
  at.run_between(3'000, 4'000);
  at.elections = 0;
  const bool stalls = seed % 2 == 1;
  at.strike(at.has_fixed_home() ? 1 : at.home, stalls ? SiteStage::Outage::stall : SiteStage::Outage::cut,
            7'000);
  expect(!stalls || at.world.network().counts().broken == 0,
         "a connection is replaced after it has recovered");
  at.expect_home_within(Duration::seconds(36));
  at.finish();
  expect(at.elections <= 2 * partitions, "the coordinators flap after a cut");
}

void sites_need_few_round_trips(uint64_t seed) {
  for (const uint32_t round_trip_ms : {80U, 300U}) {
    SiteStage at(distant_sites(seed, round_trip_ms, round_trip_ms));
    // A node without a replica learns of the coordinator from its first request.
    for (uint32_t machine = 0; machine < at.world.machines(); ++machine) at.load.ask(machine, "GET id");
    for (uint32_t machine = 0; machine < at.world.machines(); ++machine)
      for (const char* lines :
           {"INCR id", "SET name value", "MGET id name", "RPUSH jobs job", "LMOVE jobs done LEFT RIGHT",
            "MULTI\nINCR id\nDEL name\nEXEC", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 id"}) {
        const Instant began = at.world.now();
        at.load.ask(machine, lines);
        const int64_t tenths = at.site_of(machine) == at.home ? 13 : 23;
        expect((at.world.now() - began).as_millis() * 10 <= tenths * round_trip_ms,
               lines + (" takes too long at " + at.world.name(machine)));
      }
  }
}

// A WATCH ends the batch of the writes before it.
void busy_key_serves_all_sites(uint64_t seed) {
  constexpr uint32_t kClients = 30;
  SiteStage at(distant_sites(seed, 300, 300));
  RedisClient redis(at.world);
  uint32_t served = 0;
  for (uint32_t client = 0; client < kClients; ++client)
    for (const char* lines : {"INCR id", "WATCH id"})
      redis.send(client % at.world.machines(), lines,
                 [&](const RedisReply& reply) { served += reply.is_done() ? 1 : 0; });
  expect(at.wait([&] { return served == 2 * kClients; }, Duration::seconds(20)), "a queued request fails");
}

void packet_loss_causes_no_election(uint64_t seed) {
  SiteStage at(distant_sites(seed, 300, 300));
  at.world.network().rates.retransmitted = 10;
  for (const Instant end = at.world.now() + Duration::seconds(3'600); at.world.now() < end;) {
    at.load.ask(static_cast<uint32_t>(at.dice.below(at.world.machines())), "INCR id");
    at.run_between(0, 30'000);
  }
  expect(at.elections == 0, "packet loss causes an election");
}

}  // namespace atolldb::sim
