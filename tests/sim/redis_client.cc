#include "tests/sim/redis_client.h"

#include <map>
#include <sstream>

#include "region/resp/connection/connection.h"
#include "region/resp/transactions/forwarded_commits.h"
#include "region/resp/transactions/shared_commits.h"

namespace atolldb::sim {

namespace {
RedisReply flatten_replies(const std::vector<Bytes>& output) {
  std::stringstream lines;
  for (const Bytes& part : output) lines << part;
  RedisReply reply{region::Outcome::done, {}, {}, lines.str()};
  for (Bytes line; std::getline(lines, line);) {
    line.pop_back();
    if (line.starts_with('-'))
      return {line.starts_with("-UNKNOWN") ? region::Outcome::unknown : region::Outcome::rejected,
              line,
              {},
              lines.str()};
    if (!line.starts_with('*') && !line.starts_with('$'))
      reply.words.push_back(line.substr(line.starts_with(':') || line.starts_with('+') ? 1 : 0));
  }
  return reply;
}
}  // namespace

struct RedisClient::Port {
  explicit Port(World& of) : world(of), dice(of.options().seed) {}

  const std::shared_ptr<resp::SharedCommits>& commits_of(uint32_t at, uint64_t generation) {
    std::shared_ptr<resp::SharedCommits>& of_process = commits[{at, generation}];
    if (!of_process) of_process = std::make_shared<resp::SharedCommits>();
    return of_process;
  }

  World& world;
  Prng dice;
  resp::Node node;
  uint32_t machine = 0;          // The port is acting for this machine.
  uint64_t last_id = 1'000'000;  // The name of a connection has seven bytes.
  bool shares_commits = false;
  ForwardedRelay relay_of_forwarded;
  std::map<std::pair<uint32_t, uint64_t>, std::shared_ptr<resp::SharedCommits>> commits;  // by process
  std::map<uint64_t, std::weak_ptr<Call>> calls;                                          // by id
  std::map<const resp::SharedCommits*, Instant> timers;
};

struct RedisClient::Call : std::enable_shared_from_this<Call> {
  Call(std::shared_ptr<Port> at, uint32_t to, OnRedisReply on_reply, RequestRelay through)
      : port(std::move(at)), machine(to), then(std::move(on_reply)), relay(std::move(through)) {}

  void enter_port() {
    port->machine = machine;
    port->node.statistics->set_now(port->world.now());
    if (port->shares_commits) port->node.shared_commits = port->commits_of(machine, generation);
  }

  // Each gathering begins in a call of a connection, and the earliest gathering always has a timer.
  static void resume_woken(const std::shared_ptr<Port>& port,
                           const std::shared_ptr<resp::SharedCommits>& commits) {
    commits->tick(port->world.now());
    for (const auto& [handle, response] : commits->take_woken())
      if (const std::shared_ptr<Call> woken = port->calls.at(handle).lock())
        port->world.at(port->world.now(), std::bind_front(&Call::resume, woken, response));
    const std::optional<Instant> due = commits->next_deadline();
    if (due && std::exchange(port->timers[commits.get()], *due) != *due)
      port->world.at(*due, std::bind_front(&Call::resume_woken, port, commits));
  }

  void resume(const region::Response& response) {
    if (!then || port->world.generation(machine) != generation) return;
    if (!port->world.serves(machine))
      return port->world.at(port->world.now() + Duration::millis(10),
                            std::bind_front(&Call::resume, shared_from_this(), response));
    enter_port();
    connection.resume_transaction(region::Response(response), asked);
    forward();
  }

  void forward() {
    if (port->node.shared_commits) resume_woken(port, port->node.shared_commits);
    for (resp::Asked& one : std::exchange(asked, {})) {
      OnResponse done = std::bind_front(&Call::answer, shared_from_this(), one.slot, one.number);
      if (relay)
        relay(std::move(one.request), std::move(done), std::to_string(id));
      else
        port->world.request(machine, std::move(one.request), std::move(done), std::to_string(id));
    }
    if (!connection.idle()) return;
    if (!forwarded_by) return std::exchange(then, {})(flatten_replies(connection.take_output()));
    then = {};
    Bytes output;
    for (const Bytes& part : connection.take_output()) output += part;
    when_serving([response = resp::decode_forwarded_reply(output)](Call& call) mutable {
      call.port->world.answer_forwarded(call.machine, *call.forwarded_by, std::move(response));
    });
  }

  // Acts in a later event, when the machine is not paused. Nothing happens if its process has ended.
  void when_serving(std::function<void(Call&)> act, Duration delay = {}) {
    port->world.at(port->world.now() + delay, [self = shared_from_this(), act = std::move(act)] {
      const World& world = self->port->world;
      if (world.generation(self->machine) != self->generation || !world.running(self->machine)) return;
      world.serves(self->machine) ? act(*self) : self->when_serving(act, Duration::millis(10));
    });
  }

  static void take_forwarded(const std::shared_ptr<Port>& port, uint32_t machine,
                             region::ForwardedTransaction&& forwarded) {
    RequestRelay relay;
    if (port->relay_of_forwarded)
      relay = [port, machine](region::Request&& request, OnResponse&& done, BytesView) {
        port->relay_of_forwarded(machine, std::move(request), std::move(done));
      };
    const auto call = std::make_shared<Call>(
        port, machine, [](const RedisReply&) {}, std::move(relay));
    port->calls[call->id] = call;
    call->forwarded_by = std::move(forwarded.to);
    call->when_serving([request = std::move(forwarded.request)](Call& self) mutable {
      self.enter_port();
      self.connection.run_forwarded(std::move(request), self.asked);
      self.forward();
      self.tick_later();
    });
  }

  void answer(uint32_t slot, uint32_t number, const region::Response* response) {
    if (!then) return;
    if (response == nullptr) return std::exchange(then, {})({});
    enter_port();
    connection.answer(slot, number, region::Response(*response), asked);
    forward();
  }

  void tick_later() {
    if (then)
      port->world.at(port->world.now() + Duration::seconds(1),
                     std::bind_front(&Call::tick, shared_from_this()));
  }

  void tick() {
    if (!then) return;
    if (port->world.generation(machine) != generation) return std::exchange(then, {})({});
    if (port->world.serves(machine)) {
      enter_port();
      connection.tick(port->world.now(), asked);
      forward();
    }
    tick_later();
  }

  std::shared_ptr<Port> port;
  uint32_t machine;
  uint64_t generation = port->world.generation(machine);
  OnRedisReply then;
  RequestRelay relay;
  std::optional<region::ReplyTo> forwarded_by;
  uint64_t id = ++port->last_id;
  resp::Connection connection{id, {.handle = id}, port->node, port->dice, {}};
  std::vector<resp::Asked> asked;
};

RedisClient::RedisClient(World& world) : port_(std::make_shared<Port>(world)) {
  port_->node.placement = world.topology().placement;
  port_->node.cluster_has = [&world, &machine = port_->machine](resp::Ability ability) {
    using resp::Ability;
    const bool is_wide = ability == Ability::wide_updates || ability == Ability::forwarded_transactions ||
                         ability == Ability::copied_item_sums;
    if (ability != Ability::two_phase_commit && !is_wide) return ability != Ability::bundled_pops;
    return world.running(machine) &&
           world.engine(machine).allows(is_wide ? region::Feature::wide_updates
                                                : region::Feature::commits_across_groups);
  };
  port_->node.wall_us = [&world] { return static_cast<uint64_t>(world.now().ns / 1'000); };
}

RedisClient::RedisClient(World& world, const topology::Region& region) : RedisClient(world) {
  port_->node.n = region.n;
  port_->node.r = region.r;
  port_->node.w = region.w;
}

void RedisClient::share_commits(ForwardedRelay relay) {
  port_->shares_commits = true;
  port_->relay_of_forwarded = std::move(relay);
  port_->world.on_forwarded = std::bind_front(&Call::take_forwarded, port_);
}

void RedisClient::note_meeting(uint32_t machine, const Key& key) {
  port_->commits_of(machine, port_->world.generation(machine))
      ->meeting_groups.add(port_->node.placement.group_of(key), port_->world.now());
}

void RedisClient::send(uint32_t machine, const Bytes& lines, OnRedisReply then, RequestRelay relay) {
  const auto call = std::make_shared<Call>(port_, machine, std::move(then), std::move(relay));
  if (port_->shares_commits) port_->calls[call->id] = call;
  call->enter_port();
  call->connection.receive(lines + "\n", call->asked);
  call->forward();
  call->tick_later();
}

}  // namespace atolldb::sim
