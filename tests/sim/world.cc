#include "tests/sim/world.h"

#include <time.h>
#include <xxhash.h>

#include <algorithm>
#include <set>

#include "region/script/interpreter.h"
#include "tests/sim/frame_probe.h"
#include "tests/sim/history.h"
#include "tests/sim/world_process.h"

namespace atolldb::sim {

namespace {
constexpr uint32_t kWake = 255;  // in the place of a job: look again

class AllocationCount {
 public:
  explicit AllocationCount(uint64_t& sum) : sum_(sum), before_(allocations_made) {}
  ~AllocationCount() { sum_ += allocations_made - before_; }

 private:
  uint64_t& sum_;
  const uint64_t before_;
};

class CpuClock {
 public:
  explicit CpuClock(int64_t* sum) : sum_(sum), began_(sum ? now() : 0) {}
  ~CpuClock() {
    if (sum_) *sum_ += now() - began_;
  }

 private:
  static int64_t now() {
    timespec t{};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return int64_t{t.tv_sec} * 1'000'000'000 + t.tv_nsec;
  }
  int64_t* sum_;
  int64_t began_;
};
}  // namespace

topology::Topology make_topology(const WorldOptions& options) {
  topology::Topology out;
  out.cluster = "sim";
  out.placement = {{7, options.seed}, options.partitions, options.by_slots};
  if (options.by_slots) out.placement.whole_databases = options.whole_databases;
  out.digest = "sim";
  out.strict_disks = options.strict_disks;
  out.databases = options.databases;
  if (options.feed_bytes_max > 0) {
    out.feed_hours = options.lends_feed ? 0 : 1;
    out.feed_bytes_max = options.feed_bytes_max;
  }
  const uint32_t stride = options.nodes < 10 ? 10 : 100;
  for (uint32_t r = 0; r < options.regions; ++r) {
    topology::Region region;
    region.name = "r" + std::to_string(r);
    region.id = RegionId{static_cast<uint16_t>(r)};
    region.n = options.n;
    region.r = options.r;
    region.w = options.w;
    region.stretched = options.stretched;
    if (options.stretched) region.home_zone = "0";
    for (uint32_t j = 0; j < options.nodes; ++j) {
      topology::Node node;
      node.number = NodeNumber{static_cast<uint16_t>(r * stride + j + 1)};
      node.name = region.name + "-" + std::to_string(j + 1);
      node.region = region.id;
      node.zone = std::to_string(j % options.zones);
      region.nodes.push_back(node.number);
      out.nodes.push_back(node);
    }
    out.regions.push_back(region);
  }
  return out;
}

namespace {
topology::Topology first_file(const WorldOptions& options, const topology::Topology& all) {
  topology::Topology out = all;
  out.regions.resize(options.regions - options.spare_regions);
  for (topology::Region& region : out.regions) region.nodes.resize(options.nodes - options.spares);
  std::erase_if(out.nodes, [&](const topology::Node& node) {
    return !has_region(out, node.region) ||
           std::ranges::count(out.region(node.region).nodes, node.number) == 0;
  });
  return out;
}

// Of all machines, and of their clones behind them.
std::vector<uint32_t> regions_of(const topology::Topology& topology, bool clones) {
  std::vector<uint32_t> out;
  for (int times = clones ? 2 : 1; times > 0; --times)
    for (const auto& node : topology.nodes) out.push_back(raw(node.region));
  return out;
}

NetworkOptions with_distances(const WorldOptions& options) {
  NetworkOptions out = options.network;
  if (!out.distance_us.empty()) return out;
  Prng dice(options.seed ^ 0xd157a9ce);
  out.distance_us.assign(options.regions, std::vector<int64_t>(options.regions));
  for (uint32_t a = 0; a < options.regions; ++a)
    for (uint32_t b = 0; b < a; ++b)
      out.distance_us[a][b] = out.distance_us[b][a] = 1'000 + static_cast<int64_t>(dice.below(120'000));
  return out;
}
}  // namespace

World::World(const WorldOptions& options)
    : options_(options),
      topology_(make_topology(options)),
      region_of_(regions_of(topology_, options.clones)),
      prng_(options.seed),
      interpreter_(
          std::make_shared<script::LuaInterpreter>(region::kScriptStepsDefault / 100, topology_.placement)),
      facts_(topology_, options.keep_facts ? region_of_ : std::vector<uint32_t>(), probes_),
      network_(with_distances(options), region_of_, queue_, options.seed ^ 0x6e657477,
               [this](uint32_t from, uint32_t to, bool up) { link_news(from, to, up); }),
      machines_(region_of_.size()),
      first_(first_file(options, topology_)) {
  revision_ = std::make_shared<topology::Revision>(first_);
  present_ = first_;
  least_w_ = std::min(options.w, options.n);
  for (const auto& region : topology_.regions)
    rings_.emplace_back(revision_->has_region(region.id) ? first_ : topology_, region.id);
  for (uint32_t i = 0; i < slots(); ++i) {
    if (i < machines()) machine_of_[raw(node(i))] = i;
    Machine& machine = machines_[i];
    machine.disk = std::make_unique<storage::VirtualDisk>();
    machine.facts = std::make_unique<DiskFacts>();
    machine.clock = MachineClock(1'000'000'000 + static_cast<int64_t>(prng_.below(1'000'000'000'000)));
    machine.sync_time = options.sync_time;
  }
  has_slow_links_ = options.network.far_bytes_per_second > 0;
  if (has_slow_links_) look_at_links();
}
World::~World() = default;

// -- processes

void World::start(uint32_t i) {
  Machine& machine = machines_[i];
  ensure(!machine.process, "one process a machine");
  machine.fatal.reset();
  machine.paused = machine.mute = false;
  ++machine.generation;
  machine.process = std::make_unique<Process>(*this, i, prng_.next());
  const Status started = machine.process->engine.start(now_for(i));
  if (!started) {
    machine.fatal = "it does not start: " + started.error().message;
    line(i, LogLevel::error, *machine.fatal);
    machine.process.reset();
    return;
  }
  network_.up(now_, i);
  flush(i, kNotCounted);
}

void World::start_all() {
  for (uint32_t i = 0; i < machines(); ++i)
    if (!running(i) && belongs(i)) start(i);
}

void World::kill(uint32_t i, bool power, bool noticed) {
  if (running(i)) end(i, power, noticed);
}

void World::end(uint32_t i, bool power, bool noticed) {
  Machine& machine = machines_[i];
  machine.inbox.clear();
  machine.requests.clear();
  machine.disk_done.clear();
  if (machine.paused) resume(i);
  machine.process->store.inner().finish_some(prng_, now_);
  machine.process.reset();
  ++machine.generation;
  if (power) machine.disk->cut_power(prng_);
  if (power) ++machine.boots;
  network_.down(now_, i, noticed);
  std::vector<OnResponse> broken;
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    if (at->second.machine != i) {
      ++at;
      continue;
    }
    broken.push_back(std::move(at->second.done));
    at = waiting_.erase(at);
  }
  for (OnResponse& done : broken) done(nullptr);
}

void World::pause(uint32_t i) {
  if (!running(i) || paused(i)) return;
  machines_[i].paused = true;
  for (uint32_t other = 0; other < slots(); ++other) {
    if (other == i) continue;
    network_.block(now_, other, i, Network::Block::stopped);
    network_.block(now_, i, other, Network::Block::stopped);
  }
}

void World::resume(uint32_t i) {
  if (!paused(i)) return;
  Machine& machine = machines_[i];
  machine.paused = false;
  for (uint32_t other = 0; other < slots(); ++other) {
    if (other == i) continue;
    network_.unblock(now_, other, i, Network::Block::stopped);
    network_.unblock(now_, i, other, Network::Block::stopped);
  }
  const uint64_t generation = machine.generation;
  for (const storage::Job job : std::exchange(machine.disk_done, {}))
    queue_.push(now_, EventKind::storage, i, static_cast<uint32_t>(job), generation);
  schedule_tick(i, *machine.process, now_);
  auto inbox = std::exchange(machine.inbox, {});
  for (Delivery& delivery : inbox)
    if (machine.generation == generation) deliver(i, delivery.from, delivery.frame);
  auto requests = std::exchange(machine.requests, {});
  for (Request& request : requests)
    if (machine.generation == generation) deliver(i, std::move(request));
}

bool World::draining(uint32_t i) const { return running(i) && machines_[i].process->draining; }

void World::drain(uint32_t i) {
  if (!serves(i)) return;
  machines_[i].process->draining = true;
  machines_[i].process->engine.begin_drain(now_for(i));
  flush(i, "a drain");
}

audit::Trail& World::trail(uint32_t i) { return machines_[i].process->trail; }

void World::announce_stop(uint32_t i) { machines_[i].process->engine.announce_stop(); }

void World::withdraw(uint32_t i) {
  machines_[i].process->engine.withdraw();
  flush(i, "a withdrawal");
}

// -- disks

void World::wipe(uint32_t i) {
  ensure(!running(i), "a disk goes with its process");
  facts_.note_gone(now_, i);
  *machines_[i].disk = {};
  *machines_[i].facts = {};
  machines_[i].revision.reset();
  machines_[i].vote = {};
  machines_[i].users.clear();
  machines_[i].backups.clear();
  // People take the file from another machine, and start the node with --join.
  if (revision_->number > 0 && revision_->file.find(node(i)) != nullptr) {
    give_topology(i, without_empty_places(revision_->file));
    machines_[i].joins = true;
    // If no disk knows of any applied file, the node's message asks people to apply the file again.
    const auto knows_one = [](const Machine& other) { return other.revision && other.revision->number > 0; };
    if (std::ranges::none_of(machines_, knows_one))
      at(now_ + Duration::millis(20), [this] { apply_again(); });
  }
  if (options_.keep_facts) facts_.forget(i);
}

World::Image World::image(uint32_t i) const {
  return {*machines_[i].disk, *machines_[i].facts, machines_[i].revision,
          machines_[i].vote,  machines_[i].users,  machines_[i].backups};
}

void World::restore(uint32_t i, const Image& image) {
  ensure(!running(i), "a disk is restored while nothing runs on it");
  facts_.note_gone(now_, i);
  const uint64_t capacity =
      machines_[i].disk->capacity_bytes;  // what was the matter with the old one then, is over
  *machines_[i].disk = image.disk;
  machines_[i].disk->capacity_bytes = capacity;
  machines_[i].disk->failing_writes = machines_[i].disk->failing_syncs =
      machines_[i].disk->failing_checkpoints = 0;
  machines_[i].disk->cut_power(prng_);
  *machines_[i].facts = image.facts;
  machines_[i].revision = image.revision;
  machines_[i].vote = image.vote;
  machines_[i].users = image.users;
  machines_[i].backups = image.backups;
  if (options_.keep_facts) facts_.forget(i);
}

// -- clones

void World::start_clone(uint32_t i, uint64_t hears) {
  const uint32_t clone = clone_of(i);
  ensure(running(i) && !running(clone), "a clone is made of what runs, and one at a time");
  restore(clone, image(i));
  machines_[clone].disk->capacity_bytes = UINT64_MAX;
  machines_[clone].sync_time = options_.sync_time;
  machines_[i].hears = hears;
  start(clone);
}

void World::adopt_clone(uint32_t i) {
  const Image image = this->image(clone_of(i));
  wipe(clone_of(i));
  *machines_[i].disk = image.disk;
  *machines_[i].facts = image.facts;
  machines_[i].revision = image.revision;
  machines_[i].vote = image.vote;
  machines_[i].users = image.users;
  machines_[i].backups = image.backups;
  if (options_.keep_facts) facts_.forget(i);
}

// Whose the node's address is, as seen from a machine.
uint32_t World::receiver(uint32_t from, uint32_t i) const {
  if (!options_.clones || !running(clone_of(i))) return i;
  if (!running(i)) return clone_of(i);
  return (machines_[i].hears >> (from % machines() % 64) & 1) != 0 ? clone_of(i) : i;
}

// -- network

void World::cut(uint32_t a, uint32_t b, bool both_ways) {
  network_.block(now_, a, b, Network::Block::cut);
  if (both_ways) network_.block(now_, b, a, Network::Block::cut);
}
void World::join(uint32_t a, uint32_t b, bool both_ways) {
  network_.unblock(now_, a, b, Network::Block::cut);
  if (both_ways) network_.unblock(now_, b, a, Network::Block::cut);
}

void World::link_news(uint32_t from, uint32_t to, bool up) {
  if (!serves(from) || node(from) == node(to)) return;
  if (machines_[from].process->knows.find(node(to)) == nullptr) return;  // it has no connection to that one
  note(uint64_t{from} << 32 | to << 1 | (up ? 1 : 0));
  machines_[from].process->engine.handle_link(now_for(from), node(to), up);
  // There is one connection to a node: where one of two processes ends, the next one leads to the other.
  const uint32_t other = to < machines() ? clone_of(to) : to - machines();
  if (!up && options_.clones && network_.connected(from, other))
    machines_[from].process->engine.handle_link(now_for(from), node(to), true);
  flush(from, "news of a link");
}

void World::unsent_news(uint32_t from, uint32_t to, size_t bytes) {
  machines_[from].process->engine.handle_unsent(node(to), bytes);
  flush(from, "news of a link");
}

// -- events

template <typename Call>
auto World::call(uint32_t i, Call&& call) {
  Effort& effort = machines_[i].effort;
  ++effort.calls;
  const CpuClock clock(options_.measure ? &effort.cpu_ns : nullptr);
  const AllocationCount count(effort.allocations);
  return call(machines_[i].process->engine);
}

void World::at(Instant when, std::function<void()>&& call) {
  queue_.push(std::max(when, now_), EventKind::call, 0, 0, calls_.put(std::move(call)));
}

void World::step() {
  const Event event = queue_.pop();
  now_ = std::max(now_, event.at);
  ++events_handled_;
  handle(event);
}

void World::handle(const Event& event) {
  switch (event.kind) {
    case EventKind::frame: {
      Bytes frame;
      if (!network_.arrive(now_, event, frame) || !running(event.b)) return;
      if (paused(event.b)) {
        machines_[event.b].inbox.push_back({event.a, std::move(frame)});
        return;
      }
      return deliver(event.b, event.a, frame);
    }
    case EventKind::tick:
      if (!running(event.a) || machines_[event.a].generation != event.payload) return;
      if (machines_[event.a].process->tick_generation != event.b || paused(event.a)) return;
      return tick(event.a);
    case EventKind::storage:
      if (!running(event.a) || machines_[event.a].generation != event.payload) return;
      if (paused(event.a)) return machines_[event.a].disk_done.push_back(static_cast<storage::Job>(event.b));
      return disk_done(event.a, static_cast<storage::Job>(event.b));
    case EventKind::link:
      return network_.handle_link(now_, event);
    case EventKind::call: {
      const auto call = calls_.take(event.payload);
      return call();
    }
  }
}

void World::deliver(uint32_t i, uint32_t from, BytesView frame) {
  if (machines_[i].process->knows.find(node(from)) == nullptr) {
    if (!serves(from)) return;
    machines_[from].process->engine.handle_refused(now_for(from), node(i));
    return flush(from, "a refused connection");
  }
  note(static_cast<uint64_t>(now_.ns) ^ uint64_t{i} << 56 ^ uint64_t{from} << 48);
  note(XXH3_64bits(frame.data(), frame.size()));
  if (events_handled_ % 4 == 0) probe_frame(frame, probes_);  // a part is enough, and saves time
  call(i, [&](node::Engine& engine) {
    for (size_t done = 0; done < frame.size();)
      engine.handle_peer_portion(now_for(i), node(from), frame, done);
  });
  flush(i, "a frame", frame.size());
}

void World::deliver(uint32_t i, Request&& request) {
  note(static_cast<uint64_t>(now_.ns) ^ request.correlation << 40);
  request.request.correlation = request.correlation;
  const std::string event = std::string("a request: ") + region::info_of(request.request.op).name;
  call(i, [&](node::Engine& engine) {
    engine.handle_request(now_for(i), {request.client}, *region::Access().admit({}, request.request));
  });
  flush(i, event);
}

void World::answer_forwarded(uint32_t i, const region::ReplyTo& to, region::Response&& response) {
  if (response.found) probes_.hit(Probe::forwarded_commit);
  call(i, [&](node::Engine& engine) { engine.handle_port_reply(now_for(i), to, std::move(response)); });
  flush(i, "a reply of the port");
}

void World::tick(uint32_t i) {
  Process& process = *machines_[i].process;
  process.tick_at = Instant::never();
  ++machines_[i].effort.ticks;
  call(i, [&](node::Engine& engine) { engine.handle_tick(now_for(i)); });
  flush(i, "a tick");
  if (running(i) && machines_[i].process->draining && machines_[i].process->engine.drained())
    end(i, false, true);
}

void World::disk_done(uint32_t i, storage::Job job) {
  Machine& machine = machines_[i];
  storage::VirtualStore& store = machine.process->store.inner();
  if (static_cast<uint32_t>(job) == kWake) {
    machine.process->wake_at = Instant::never(), machine.process->news_coming = false;
  } else {
    Instant& due = machine.process->due[static_cast<size_t>(job)];
    if (now_ < due) return;  // it was done earlier: the disk has become faster
    due = Instant::never();
    store.complete(job, now_);
  }
  if (store.has_news() || machine.process->store.has_delayed_scan())
    call(i, [&](node::Engine& engine) { engine.handle_storage(now_for(i)); });
  flush(i, "news of the disk");
}

Duration World::latency(uint32_t i, storage::Job job) {
  const Duration sync = machines_[i].sync_time;
  if (job == storage::Job::log) return sync;
  return job == storage::Job::segments ? sync * 10 : sync * 20;
}

void World::schedule_job(uint32_t i, storage::Job job) {
  const Instant due = machines_[i].process->due[static_cast<size_t>(job)] = now_ + latency(i, job);
  queue_.push(due, EventKind::storage, i, static_cast<uint32_t>(job), machines_[i].generation);
}

void World::set_sync_time(uint32_t i, Duration time) {
  machines_[i].sync_time = time;
  if (!running(i)) return;
  for (const storage::Job job : storage::kJobs) {
    const Instant due = machines_[i].process->due[static_cast<size_t>(job)];
    if (due != Instant::never() && now_ + latency(i, job) < due) schedule_job(i, job);
  }
}

// The disk takes up what there is to do. A write that fails at once is news already.
void World::work_disk(uint32_t i) {
  Machine& machine = machines_[i];
  storage::VirtualStore& store = machine.process->store.inner();
  for (const storage::Job job : storage::kJobs)
    if (store.begin(job, now_)) schedule_job(i, job);
  if (store.has_news() && !machine.process->news_coming) {
    machine.process->news_coming = true;
    queue_.push(now_, EventKind::storage, i, kWake, machine.generation);
  }
  constexpr Duration kFetchTime = Duration::millis(1);  // for the pages of one step of a scan
  const Instant wake = std::min(
      store.wake_at(), machine.process->store.has_delayed_scan() ? now_ + kFetchTime : Instant::never());
  if (wake != Instant::never() && wake < machine.process->wake_at) {
    machine.process->wake_at = wake;
    queue_.push(std::max(now_, wake), EventKind::storage, i, kWake, machine.generation);
  }
}

void World::schedule_tick(uint32_t i, Process& process, Instant truth) {
  process.tick_at = truth;
  queue_.push(truth, EventKind::tick, i, static_cast<uint32_t>(++process.tick_generation),
              machines_[i].generation);
}

// Notes how many entries of its store the node has passed since its last event. A frame may have many
// messages: of a large one, the part for each KiB counts.
void World::end_turn(uint32_t i, std::string_view event, size_t bytes) {
  Process& process = *machines_[i].process;
  const uint64_t before = std::exchange(process.passed, process.store.inner().passed());
  const uint64_t passed = (process.passed - before) / (1 + bytes / 1024);
  if (event != kNotCounted && passed > longest_turn_.passed)
    longest_turn_ = {i, now_, std::string(event), passed};
}

// What the engine has to say after an event goes out.
void World::flush(uint32_t i, std::string_view event, size_t bytes) {
  Machine& machine = machines_[i];
  Process& process = *machine.process;
  node::Output out = call(i, [](node::Engine& engine) { return engine.take_output(); });
  end_turn(i, event, bytes);
  if (out.revision) adopt(i, out.revision);
  for (auto& frame : out.frames)
    network_.send(now_, i, receiver(i, machine_of_.at(raw(frame.to))), std::move(frame.bytes), frame.is_copy);
  for (const pubsub::Message& message : out.messages)
    if (on_message) on_message(i, message);
  for (region::ForwardedTransaction& forwarded : out.transactions) {
    ensure(on_forwarded != nullptr, "only a client that shares commits forwards transactions");
    on_forwarded(i, std::move(forwarded));
  }
  if (on_woken && machine.tracker->has_woken()) on_woken(i);
  for (const NodeNumber peer : out.renewals)
    at(now_, [this, i, to = receiver(i, machine_of_.at(raw(peer)))] { network_.renew(now_, i, to); });
  if (out.next_deadline != Instant::never()) {
    const Instant truth = std::max(now_ + Duration::nanos(1), machine.clock.truth_of(out.next_deadline));
    if (process.tick_at == Instant::never() || truth < process.tick_at) schedule_tick(i, process, truth);
  }
  work_disk(i);
  for (auto& reply : out.replies) {
    const auto at = waiting_.find(reply.response.correlation);
    if (at == waiting_.end()) {
      asked_ = std::move(reply.response);
      continue;
    }
    if (machine.mute) continue;
    if (at->second.op == region::Op::put_back && reply.response.outcome == region::Outcome::done)
      probes_.hit(Probe::put_back);
    note(reply.response.correlation << 8 | static_cast<uint64_t>(reply.response.outcome));
    queue_.push(
        now_ + options_.network.local_delay, EventKind::call, 0, 0,
        calls_.put([this, correlation = reply.response.correlation, response = std::move(reply.response)] {
          const auto waiting = waiting_.find(correlation);
          if (waiting == waiting_.end()) return;
          const OnResponse done = std::move(waiting->second.done);
          waiting_.erase(waiting);
          done(&response);
        }));
  }
  if (out.fatal) {
    machine.fatal = *out.fatal;
    line(i, LogLevel::error, "it stops why=\"" + *out.fatal + "\"");
    end(i, false, true);
  } else if (out.starts_again) {
    machine.revision = machine.kept;
    const bool is_stopping = draining(i);  // After SIGTERM, the daemon does not start again either.
    end(i, false, true);
    if (!is_stopping) start(i);
  }
}

void World::run_until(Instant when) {
  while (queue_.next() <= when) step();
  now_ = std::max(now_, when);
}

bool World::run_until(const std::function<bool()>& condition, Duration limit, Duration every) {
  const Instant until = now_ + limit;
  while (now_ < until) {
    if (condition()) return true;
    // Without an event nothing changes, and conditions are expensive where they ask the nodes.
    const uint64_t seen = events_handled_;
    do run_until(std::min(until, now_ + every));
    while (events_handled_ == seen && now_ < until);
  }
  return condition();
}

namespace {
bool begins(std::string_view text, std::string_view with) { return text.substr(0, with.size()) == with; }
}  // namespace

void World::accept_loss(uint32_t i, uint64_t process) {
  at(now_ + Duration::millis(20), [this, i, process] {
    if (generation(i) != process || has_vote(i)) return;
    if (serves(i)) ask(i, region::Op::forget_disk);
    if (!serves(i) || (asked_ && asked_->code == Errc::full)) accept_loss(i, process);
  });
}

void World::line(uint32_t i, LogLevel level, std::string_view text) {
  if (begins(text, "coordinates ")) {
    probes_.hit(Probe::takeover);
    if (text.find(" in_flight=0") == std::string_view::npos) probes_.hit(Probe::takeover_with_in_flight);
  } else if (begins(text, "this disk is older")) {
    probes_.hit(Probe::memory_lost);
  } else if (begins(text, "too many replicas have lost")) {
    probes_.hit(Probe::too_few_kept_theirs);
  } else if (begins(text, "this node waits until the loss")) {
    if (options_.accepts_losses) accept_loss(i, generation(i));
  } else if (begins(text, "a peer is reached through a third region")) {
    probes_.hit(Probe::detour);
  }
  if (on_line) on_line(now_, i, level, text);
}

}  // namespace atolldb::sim
