#include "tests/sim/site_load.h"

#include <algorithm>
#include <array>
#include <map>

namespace atolldb::sim {
namespace {

// Returns false if the reply names no state. `jobs` lists all jobs in the order of their pushes.
bool read_state(SiteLoad::Sent& call, const std::vector<Bytes>& jobs) {
  const std::vector<Bytes>& words = call.reply.words;
  if (call.object == "pushes" || call.object == "moves") {
    if (words.empty()) return false;
    const auto job = std::ranges::find(jobs, call.job.empty() ? words.back() : call.job);
    expect(job != jobs.end(), "a job is lost: " + call.text());
    call.state = static_cast<size_t>(job - jobs.begin()) + 1;
  } else if (call.object.starts_with("lock")) {
    call.writes = !words.empty();
    call.state = 1;
  } else if (call.lines.starts_with("WATCH")) {
    call.writes = words.back() != "QUEUED";
    call.state = std::stoul(words.at(1)) + (call.writes ? 1 : 0);
    expect(!call.writes || std::stoul(words.back()) == call.state, "a watch misses a write: " + call.text());
  } else {
    call.state = std::stoul(words.back());
  }
  return true;
}

// A state that no reply claims must stem from one of the writes with an unknown outcome, in `unknown`.
void expect_one_order(std::vector<const SiteLoad::Sent*> done, const std::vector<Instant>& unknown) {
  std::ranges::stable_sort(done, {}, [](const auto* call) { return std::pair(call->state, !call->writes); });
  size_t state = 0, used = 0;
  Instant earliest{0};
  for (const SiteLoad::Sent* call : done) {
    expect(!call->writes || ++state <= call->state, "two writes have the same result: " + call->text());
    for (; state < call->state; ++state) {
      expect(used < unknown.size(), "a write was repeated, or ran although refused, before " + call->text());
      earliest = std::max(earliest, unknown[used++]);
    }
    earliest = std::max(earliest, call->began);
    expect(earliest <= call->ended, "a later call has seen an earlier state than " + call->text());
  }
}

}  // namespace

std::string SiteLoad::Sent::text() const {
  return lines.substr(0, lines.find('\n')) + " at machine " + std::to_string(machine) + " from " +
         std::to_string(began.ns / 1'000'000) + " to " + std::to_string(ended.ns / 1'000'000) + " ms " +
         reply.error;
}

std::vector<Bytes> SiteLoad::ask(uint32_t machine, const Bytes& lines) {
  const auto reply = std::make_shared<std::optional<RedisReply>>();
  redis_.send(machine, lines, [reply](const RedisReply& given) { *reply = given; });
  stage_.world.run_until([&] { return reply->has_value(); }, Duration::seconds(10), Duration::millis(1));
  const RedisReply result = reply->value_or(RedisReply());
  expect(result.is_done(), lines + " has failed: " + result.error);
  return result.words;
}

SiteLoad::Sent SiteLoad::draw(Client client) {
  constexpr std::array kOnIds{"GET id", "INCR id", "INCR id", "MULTI\nINCR id\nEXEC",
                              "EVAL \"return redis.call('INCR', KEYS[1])\" 1 id"};
  const Bytes name = std::to_string(calls_.size());
  const Bytes lock = "lock" + std::to_string(stage_.world.now().ns / 500'000'000);
  if (client == Client::locks) return {lock, "SET " + lock + " " + name + " NX"};
  if (client == Client::producer) return {"pushes", "RPUSH todo " + name, true, name};
  if (client == Client::worker)
    return {.object = "moves", .lines = "BLMOVE todo done LEFT RIGHT 2", .allowance = Duration::seconds(3)};
  if (client == Client::stock)
    return {.object = "sold",
            .lines = "WATCH sold\nGET sold\nMULTI\nINCR sold\nEXEC",
            .allowance = Duration::seconds(3)};
  const uint64_t kind = stage_.dice.below(kOnIds.size());
  return {"id", kOnIds.at(kind), kind > 0};
}

void SiteLoad::send(uint32_t machine, Sent&& call, const std::function<void()>& then) {
  Sent& sent = calls_.emplace_back(std::move(call));
  sent.machine = machine;
  sent.began = stage_.world.now();
  ++open_;
  redis_.send(machine, sent.lines, [this, &sent, then](const RedisReply& reply) {
    --open_;
    sent.ended = stage_.world.now();
    sent.reply = reply;
    stage_.trace(sent.text());
    then();
  });
}

// Producers are slower than workers, so that the workers block.
void SiteLoad::go_on(uint32_t machine, Client client) {
  const Duration most = pause_max_ + Duration::seconds(client == Client::producer ? 3 : 0);
  const Duration pause{static_cast<int64_t>(stage_.dice.below(static_cast<uint64_t>(most.ns)))};
  stage_.world.at(stage_.world.now() + pause, [this, machine, client] {
    if (!is_running_) return;
    if (!stage_.world.running(machine)) return go_on(machine, client);
    send(machine, draw(client), [this, machine, client] { go_on(machine, client); });
  });
}

void SiteLoad::start(Duration pause_max) {
  ask(0, "MSET id 0 sold 0");
  pause_max_ = pause_max;
  is_running_ = true;
  for (uint32_t machine = 0; machine < stage_.world.machines(); ++machine)
    for (const Client client : {Client::ids, Client::stock, Client::locks, Client::producer, Client::worker})
      go_on(machine, client);
}

void SiteLoad::stop() {
  is_running_ = false;
  expect(stage_.world.run_until([this] { return open_ == 0; }, Duration::seconds(15)), "a call has no reply");
}

void SiteLoad::expect_linearizable() {
  for (const char* key : {"id", "sold"}) send(0, {key, Bytes("GET ") + key, false}, [] {});
  stop();
  std::vector<Bytes> jobs = ask(0, "LRANGE done 0 -1");
  Sent moved{.object = "moves",
             .lines = "the last read of the queue",
             .writes = false,
             .began = stage_.world.now(),
             .state = jobs.size()};
  std::ranges::move(ask(0, "LRANGE todo 0 -1"), std::back_inserter(jobs));
  Sent pushed = moved;
  pushed.state = jobs.size();
  std::map<Bytes, std::vector<const Sent*>> done;
  std::map<Bytes, std::vector<Instant>> unknown;
  for (Sent& call : calls_) {
    // The first error of several commands does not say what became of the last command.
    const bool may_have_run =
        call.reply.outcome == region::Outcome::unknown || call.lines.starts_with("WATCH");
    if (!call.reply.is_done() && call.writes && may_have_run) unknown[call.object].push_back(call.began);
    if (call.reply.is_done() && read_state(call, jobs)) done[call.object].push_back(&call);
  }
  done["moves"].push_back(&moved);
  done["pushes"].push_back(&pushed);
  for (const auto& [object, of_object] : done) expect_one_order(of_object, unknown[object]);
}

}  // namespace atolldb::sim
