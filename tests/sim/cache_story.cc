#include "tests/sim/cache_story.h"

#include <algorithm>
#include <sstream>

#include "region/resp/connection/connection.h"
#include "tests/resp/abilities.h"
#include "tests/sim/redis_client.h"

namespace atolldb::sim {

namespace {

constexpr Duration kOutdatedForMax = Duration::seconds(5), kCacheStepEvery = Duration::millis(500);
constexpr uint64_t kCachedKeys = 4;

Bytes cached_key(uint64_t number) { return "g:cached" + std::to_string(number); }

// One connection of a client. It has at most one read in flight, and caches every reply until an
// invalidation.
struct CachingClient {
  struct Entry {
    Bytes value;  // An absent key has the empty value.
    Instant cached_at, due = Instant::never();
  };

  uint32_t machine = 0;
  uint64_t generation = 0, id = 0;
  bool opts_in = false, follows_prefix = false;
  resp::Node node;
  std::unique_ptr<resp::Connection> connection;
  std::vector<resp::Asked> asked;
  std::map<Bytes, Entry> cache;
  Bytes reading;
};

class CacheStory {
 public:
  CacheStory(World& world, const Plan& plan)
      : world_(world), dice_(plan.seed ^ 0x6361636865), writer_(world) {
    world_.on_woken = [this](uint32_t machine) { later({}, [this, machine] { wake(machine); }); };
    world_.at(kPlanBegins, [this] { step(); });
    for (Instant at = kPlanBegins; at < plan.ends; at = at + up_to(Duration::seconds(3)))
      world_.at(at, [this] { write_twice(); });
    // The first client uses the first region, so it meets remote writes during the first faults.
    for (size_t i = 0; i < std::min<size_t>(3, plan.faults.size()) && plan.world.regions > 1; ++i)
      world_.at(plan.faults[i].at, [this] { write_twice(world_.machine(1, 0)); });
  }

  Verdict finish() {
    world_.run_for(kOutdatedForMax + kCacheStepEvery * 3);
    has_ended_ = true;
    for (const Client& client : clients_)
      if (client) client->connection.reset();
    return verdict_;
  }

 private:
  using Client = std::shared_ptr<CachingClient>;

  Duration up_to(Duration most) {
    return Duration{static_cast<int64_t>(dice_.below(static_cast<uint64_t>(most.ns)))};
  }
  void later(Duration delay, std::function<void()> call) { world_.at(world_.now() + delay, std::move(call)); }
  uint32_t any_machine() { return static_cast<uint32_t>(dice_.below(world_.machines())); }
  bool is_connected(const Client& client) const {
    return client && client->connection && world_.generation(client->machine) == client->generation;
  }

  // The second write meets the reads that the first one has caused.
  void write_twice(std::optional<uint32_t> chosen = {}) {
    const Bytes key = cached_key(dice_.below(kCachedKeys));
    const uint32_t machine = chosen.value_or(any_machine());
    for (const Duration delay : {Duration{}, up_to(Duration::millis(20))}) {
      Bytes command = "SET " + key + " v" + std::to_string(++values_);
      if (dice_.chance(1, 3)) command += " PX " + std::to_string(1 + dice_.below(3'000));
      if (dice_.chance(1, 8)) command = "DEL " + key;
      if (dice_.chance(1, 4)) command.insert(0, "MULTI\n").append("\nEXEC");
      later(delay, [this, machine, command] { writer_.send(machine, command, [](const RedisReply&) {}); });
    }
  }

  void step() {
    if (has_ended_) return;
    for (Client& client : clients_) {
      if (!is_connected(client) || client->connection->finished())
        client = connect(client, &client == clients_.data());
      if (!client) continue;
      for (auto& [key, entry] : client->cache) judge(client, key, entry);
      if (world_.paused(client->machine)) continue;
      at_port(client, [this, client] { client->connection->tick(world_.now(), client->asked); });
      read_missing(client);
    }
    later(kCacheStepEvery, [this] { step(); });
  }

  void judge(const Client& client, const Bytes& key, CachingClient::Entry& entry) {
    if (world_.paused(client->machine)) entry.due = std::max(entry.due, world_.now() + kCacheStepEvery * 3);
    if (world_.now() > entry.due)
      verdict_.fail("a client of " + world_.name(client->machine) + " still caches '" + entry.value +
                    "' for " + key + " after " + std::to_string(entry.due.ns / 1'000'000) + " ms");
    if (entry.due != Instant::never() || dice_.chance(1, 2)) return;
    const uint32_t witness =
        world_.machine(world_.region_of(client->machine), any_machine() % world_.options().nodes);
    world_.request(witness, {.op = region::Op::get, .key = key, .needs_quorum = true},
                   [this, client, key, cached_at = entry.cached_at](const region::Response* response) {
                     const auto same = client->cache.find(key);
                     if (response == nullptr || response->outcome != region::Outcome::done ||
                         same == client->cache.end() || same->second.cached_at != cached_at)
                       return;
                     ++verdict_.judged;
                     if (response->value != same->second.value)
                       same->second.due = std::min(same->second.due, world_.now() + kOutdatedForMax);
                   });
  }

  // -- The client

  Client connect(const Client& previous, bool is_first) {
    if (previous) previous->connection.reset();
    const uint32_t machine =
        is_first ? world_.machine(0, any_machine() % world_.options().nodes) : any_machine();
    if (!world_.serves(machine)) return nullptr;
    auto client = std::make_shared<CachingClient>();
    client->machine = machine;
    client->generation = world_.generation(machine);
    client->id = ++last_id_;
    client->node.placement = world_.topology().placement;
    resp::set_ability(client->node, resp::Ability::transactions, true);
    client->node.tracker = world_.tracker(machine);
    client->connection = std::make_unique<resp::Connection>(client->id, resp::Endpoint{.handle = client->id},
                                                            client->node, dice_, resp::ConnectionLimits());
    client->connection->receive("HELLO 3\n", client->asked);
    client->connection->take_output();
    const Bytes mode = std::array{"", "NOLOOP", "OPTIN", "BCAST PREFIX g:cached"}.at(dice_.below(4));
    client->opts_in = mode == "OPTIN";
    client->follows_prefix = mode.starts_with("BCAST");
    send(client, "CLIENT TRACKING ON " + mode);
    return client;
  }

  // PING marks the end of the read's replies.
  void read_missing(const Client& client) {
    const uint64_t first = dice_.below(kCachedKeys);
    for (uint64_t i = 0; i < kCachedKeys && client->reading.empty(); ++i) {
      const Bytes key = cached_key((first + i) % kCachedKeys);
      if (client->cache.contains(key)) continue;
      client->reading = key;
      const std::array<Bytes, 3> reads{"GET " + key, "MULTI\nGET " + key + "\nEXEC",
                                       "EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 " + key};
      send(client, (client->opts_in ? "CLIENT CACHING YES\n" : "") + reads.at(dice_.below(3)) + "\nPING");
    }
  }

  // No value or key looks like a line of the protocol. A value that has lasted a while is read again at once.
  void take_output(const Client& client) {
    std::stringstream lines;
    for (const Bytes& part : client->connection->take_output()) lines << part;
    bool reads_again = false;
    for (Bytes line, previous; std::getline(lines, line); previous = line) {
      line.pop_back();
      if (previous == "invalidate") {
        if (line == "_" || (line != "*1" && !client->follows_prefix))
          verdict_.fail("an invalidation begins with " + line + ", which Redis would not send");
      } else if (const auto entry = client->cache.find(line); entry != client->cache.end()) {
        reads_again |= world_.now() - entry->second.cached_at > Duration::millis(100);
        client->cache.erase(entry);
      } else if (line == "_" || line.starts_with('v')) {
        client->cache[client->reading] = {line == "_" ? Bytes() : line, world_.now()};
      } else if (line == "+PONG") {
        client->reading.clear();
      }
    }
    if (reads_again) later({}, [this, client] { read_missing(client); });
  }

  // -- The Redis port

  void send(const Client& client, const Bytes& lines) {
    at_port(client, [client, lines] { client->connection->receive(lines + "\n", client->asked); });
  }

  void wake(uint32_t machine) {
    const std::set<uint64_t> woken = world_.tracker(machine)->take_woken();
    for (const Client& client : clients_)
      if (client && woken.contains(client->id))
        at_port(client, [client] {
          if (!client->connection->wake(client->asked)) client->connection.reset();
        });
  }

  // Handles one event of the connection. The ping gives the engine a turn, as the daemon's event loop does.
  void at_port(const Client& client, const std::function<void()>& event) {
    if (!is_connected(client)) return;
    if (world_.paused(client->machine))
      return later(Duration::millis(100), [this, client, event] { at_port(client, event); });
    client->node.statistics->set_now(world_.now());
    event();
    if (!client->connection) return;
    take_output(client);
    for (resp::Asked& one : std::exchange(client->asked, {}))
      world_.request(client->machine, std::move(one.request),
                     std::bind_front(&CacheStory::answer, this, client, one.slot, one.number),
                     std::to_string(client->id));
    if (client->node.tracker->has_urgent_polls() || client->node.tracker->has_woken())
      world_.request(client->machine, {}, [](const region::Response*) {});
  }

  // The delay lets invalidations overtake the response, as they can on a busy link.
  void answer(const Client& client, uint32_t slot, uint32_t number, const region::Response* response) {
    if (response == nullptr) return client->connection.reset();
    const auto deliver = [client, slot, number, copy = *response] {
      client->connection->answer(slot, number, region::Response(copy), client->asked);
    };
    later(up_to(Duration::millis(30)), [this, client, deliver] { at_port(client, deliver); });
  }

  World& world_;
  Prng dice_;
  RedisClient writer_;
  std::array<Client, 3> clients_;
  uint64_t values_ = 0, last_id_ = 9'000'000;  // The name of a connection has seven bytes.
  bool has_ended_ = false;
  Verdict verdict_{"caches"};
};

}  // namespace

void plan_cache_story(Plan& plan) {
  plan.has_caches = true;
  Prng dice(plan.seed ^ 0x6661756c74);
  const uint32_t members = plan.world.nodes - plan.world.spares;
  const auto span_ns = static_cast<uint64_t>((plan.ends - kPlanBegins).ns);
  auto machine = static_cast<uint32_t>(dice.below(members));
  std::array kinds{FaultKind::kill, FaultKind::pause, FaultKind::change_ring};
  if (dice.chance(1, 2)) std::swap(kinds[0], kinds[1]);
  Instant at = kPlanBegins + Duration::seconds(1);
  for (const FaultKind kind : kinds) {
    PlannedFault fault;
    fault.id = static_cast<uint32_t>(plan.faults.size());
    fault.at = at = at + Duration{static_cast<int64_t>(dice.below(span_ns / 4))};
    fault.lasts =
        Duration::millis(static_cast<int64_t>(100 + dice.below(kind == FaultKind::kill ? 4'000 : 9'000)));
    fault.kind = kind;
    fault.a = kind == FaultKind::change_ring ? 0 : machine++ % members;
    // These amounts make Faults::change_ring() add a node or replace one.
    do fault.amount = dice.next();
    while (Prng(fault.amount).below(4) >= 2);
    plan.faults.push_back(fault);
  }
  std::ranges::stable_sort(plan.faults, {}, &PlannedFault::at);
}

std::function<Verdict()> begin_cache_story(World& world, const Plan& plan) {
  return [story = std::make_shared<CacheStory>(world, plan)] { return story->finish(); };
}

}  // namespace atolldb::sim
