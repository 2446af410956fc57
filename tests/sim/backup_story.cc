#include "tests/sim/backup_story.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "tests/sim/run.h"

namespace atolldb::sim {

using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

namespace {

// No other checker judges keys that begin with "g" (field_key.h).
constexpr const char* kStoryPrefix = "gb:";
constexpr size_t kStoryKeys = 3;  // of each kind
constexpr size_t kIncrementsOfCounter = 30;
constexpr int64_t kDigitsAboveOne = 0x2aaa'aaaa'aaaa'aaaa;
constexpr uint32_t kStoryDeadlineMs = 2'000;
constexpr Duration kStoryPatience = Duration::seconds(8), kStoryPause = Duration::millis(200);

Request story_request(Op op, const Bytes& key, Bytes value = {}) {
  Request out;
  out.op = op;
  out.key = key;
  out.value = std::move(value);
  return out;
}

int64_t number_in(const Bytes& text) { return text.empty() ? 0 : std::stoll(text); }

// The reply is a bulk string of the Redis protocol, or null.
int64_t number_in_reply(const Bytes& reply) { return number_in(reply.substr(reply.find('\n') + 1)); }

}  // namespace

BackupStory::BackupStory(World& world, const Plan& plan)
    : world_(world),
      plan_(plan),
      dice_(plan.seed ^ 0x6261636b7570),
      routing_keys_(region::routing_keys(world.topology().placement)) {
  for (size_t i = 0; i < kStoryKeys; ++i) {
    const Bytes number = kStoryPrefix + std::to_string(i);
    counters_.push_back({.key = number + "c"});
    for (const char* field : {"a", "b"}) counters_.push_back({.key = number + "m", .field = field});
    texts_.push_back({number + "t"});
    world_.at(at_percent(0), [this, i] {
      send(any_region(), story_request(Op::set, texts_[i].key, "old"), [](const Response&) {});
    });
  }
  for (size_t counter = 0; counter < counters_.size(); ++counter)
    for (size_t i = 0; i < kIncrementsOfCounter; ++i)
      world_.at(at_percent(dice_.below(100)) + Duration::micros(static_cast<int64_t>(dice_.below(100'000))),
                [this, counter] { increment(counter); });
  world_.at(at_percent(20 + dice_.below(20)), [this] { begin_backup(); });
}

Instant BackupStory::at_percent(uint64_t percent) const {
  const Instant begins = Instant{0} + Duration::seconds(3);
  return begins + Duration{(plan_.ends - begins).ns / 100 * static_cast<int64_t>(percent)};
}

// -- requests

// A request without a reply has an unknown outcome.
void BackupStory::send(uint32_t region, const Request& request, Reply reply) {
  ++requests_open_;
  const auto once = [this, waiting = std::make_shared<Reply>(std::move(reply))](const Response* response) {
    if (!*waiting) return;
    --requests_open_;
    std::exchange(*waiting, {})(response != nullptr ? *response : Response{.outcome = Outcome::unknown});
  };
  const std::vector<uint32_t> machines = world_.known_to_clients(region);
  const uint32_t machine = machines[dice_.below(machines.size())];
  if (!world_.running(machine)) {
    const Response refused{.outcome = Outcome::rejected, .code = Errc::unavailable};
    return once(&refused);
  }
  Request sent = request;
  sent.deadline_ms = kStoryDeadlineMs;
  world_.request(machine, std::move(sent), once);
  world_.at(world_.now() + kStoryPatience, [once] { once(nullptr); });
}

void BackupStory::insist(uint32_t region, const Request& request, bool is_idempotent, const Reply& reply) {
  send(region, request, [=, this](const Response& response) {
    if (response.outcome == Outcome::done || (response.outcome == Outcome::unknown && !is_idempotent))
      return reply(response);
    ++requests_open_;
    world_.at(world_.now() + kStoryPause, [=, this] {
      --requests_open_;
      insist(region, request, is_idempotent, reply);
    });
  });
}

// -- the story

void BackupStory::increment(size_t index) {
  Counter& counter = counters_[index];
  Request request = story_request(counter.field ? Op::hadd : Op::add, counter.key);
  if (counter.field) request.args = {*counter.field};
  request.amount = std::exchange(counter.next, counter.next * 4);
  const uint32_t region = any_region();
  send(region, request, [this, &counter, region, amount = request.amount](const Response& response) {
    if (response.outcome == Outcome::unknown) counter.unknown += amount;
    if (response.outcome != Outcome::done) return;
    counter.acknowledged += amount;
    counter.acknowledged_in[region] += amount;
    check_once(counter, response.value);
  });
}

void BackupStory::begin_backup() {
  backup_region_ = any_region();
  backup_ms_ = world_.clock(world_.machine(backup_region_, 0)).now(world_.now()).wall_ms;
  for (Counter& counter : counters_) counter.before_backup = counter.acknowledged_in[backup_region_];
  dump(0, {});
}

void BackupStory::dump(size_t partition, const Bytes& cursor) {
  if (partition == routing_keys_.size()) {
    ++requests_open_;
    return world_.at(world_.now() + Duration::millis(static_cast<int64_t>(dice_.below(2'000))), [this] {
      --requests_open_;
      flush();
    });
  }
  Request request =
      region::dump_request(routing_keys_[partition], {.cursor = cursor, .prefix = kStoryPrefix});
  request.session = true;
  insist(backup_region_, request, true, [this, partition](const Response& response) {
    region::join(token_, {RegionId{static_cast<uint16_t>(backup_region_)}, response.seen});
    const region::DumpPage page = *region::dump_page_of(response);
    for (const crdt::Piece& piece : page.pieces) {
      if (piece.state != crdt::Piece::State::shown) continue;
      backup_.push_back(piece);
      for (Counter& counter : counters_)
        for (const crdt::PieceItem& item : piece.items)
          if (counter.key == piece.key.bytes() && counter.field.value_or("") == item.name)
            counter.in_backup = number_in(item.values.front().value);
    }
    dump(page.next.empty() ? partition + 1 : partition, page.next);
  });
}

void BackupStory::flush() {
  const uint32_t region = any_region();
  flushes_open_ = 3 * kStoryKeys;
  for (const Counter& counter : counters_)
    if (counter.field != "b") flush_counters(counter.key, region);
  for (Text& text : texts_)
    insist(region, story_request(Op::del, text.key), false, [this, &text](const Response& deleted) {
      note_flushed();
      if (deleted.outcome != Outcome::done) return;
      send(any_region(), story_request(Op::set, text.key, "newer"),
           [&text](const Response& written) { text.has_newer_value = written.outcome == Outcome::done; });
    });
}

// A transaction reads the key as it deletes it, so the reply tells which increments the delete has seen.
void BackupStory::flush_counters(const Bytes& key, uint32_t region) {
  Bytes commands;
  for (const Counter& counter : counters_)
    if (counter.key == key)
      commands += counter.field ? "HGET " + key + " " + *counter.field + "\r\n" : "GET " + key + "\r\n";
  commands += "DEL " + key + "\r\n";
  insist(region, story_request(Op::transaction, key, commands), false, [this, key](const Response& response) {
    size_t reply = 0;
    for (Counter& counter : counters_)
      if (counter.key == key && response.outcome == Outcome::done)
        counter.flushed = number_in_reply(response.values.at(reply++));
    note_flushed();
  });
}

void BackupStory::note_flushed() {
  if (--flushes_open_ > 0) return;
  has_flushed_ = true;
  restore_now_and_then();
}

void BackupStory::restore_now_and_then() {
  if (world_.now() >= plan_.ends) return;
  const size_t first = dice_.below(backup_.size() + 1);
  restore(any_region(), first, std::min<size_t>(backup_.size(), first + 1 + dice_.below(4)));
  world_.at(world_.now() + Duration::millis(static_cast<int64_t>(dice_.below(1'000))),
            [this] { restore_now_and_then(); });
}

void BackupStory::restore(uint32_t region, size_t next, size_t end) {
  if (next == end) return;
  Request request =
      region::put_back_request({backup_[next], crdt::PutBackMode::beneath_increments, backup_ms_});
  const auto has_context = [](const crdt::PieceItem& item) { return !item.context.empty(); };
  if (std::ranges::any_of(backup_[next].items, has_context)) request.seen = token_;
  insist(region, request, true, [=, this](const Response& response) {
    const bool again = *region::put_back_result_of(response) == crdt::PutBackResult::again;
    restore(region, again ? next : next + 1, end);
  });
}

// -- the judge

void BackupStory::check_once(const Counter& counter, const Bytes& shown) {
  ++verdict_.judged;
  if ((number_in(shown) & kDigitsAboveOne) != 0)
    verdict_.fail("an increment counts twice in " + counter.key + " " + counter.field.value_or("") +
                      ", which is " + shown,
                  {counter.key});
}

bool BackupStory::wait_until_quiet() {
  return world_.run_until([this] { return requests_open_ == 0 && world_.converged(); }, kConvergenceBound,
                          Duration::millis(500));
}

Response BackupStory::read(uint32_t region, const Bytes& key, const std::optional<Bytes>& field) {
  Request request = story_request(field ? Op::hget : Op::get, key);
  if (field) request.args = {*field};
  const auto reply = std::make_shared<std::optional<Response>>();
  insist(region, request, true, [reply](const Response& response) { *reply = response; });
  if (!world_.run_until([&] { return reply->has_value(); }, kConvergenceBound, Duration::millis(5)))
    verdict_.fail("a read of " + key + " fails although all faults have ended", {key});
  return reply->value_or(Response());
}

void BackupStory::judge(const Counter& counter, uint32_t region) {
  const Bytes shown = read(region, counter.key, counter.field).value;
  check_once(counter, shown);
  const int64_t all = counter.acknowledged | counter.unknown;
  const int64_t least = counter.in_backup | (counter.acknowledged & ~counter.flushed.value_or(all));
  const int64_t most = counter.in_backup | (all & ~counter.flushed.value_or(0));
  const std::string name = counter.key + " " + counter.field.value_or("");
  if ((counter.before_backup & ~counter.in_backup) != 0)
    verdict_.fail("the backup of " + name + " lacks an increment that its region had acknowledged",
                  {counter.key});
  if ((least & ~number_in(shown)) != 0 || (number_in(shown) & ~most) != 0)
    verdict_.fail(name + " is " + shown +
                      ", but the backup and the increments that the flush had not seen are " +
                      std::to_string(least) + (least == most ? "" : " to " + std::to_string(most)),
                  {counter.key});
}

Verdict BackupStory::finish() {
  const uint32_t regions = world_.options().regions, first = any_region();
  bool quiet = wait_until_quiet() && has_flushed_;
  if (quiet) {
    for (const uint32_t region : {first, (first + 1) % regions}) restore(region, 0, backup_.size());
    quiet = wait_until_quiet();
  }
  if (!quiet) verdict_.fail("the backup or a restore does not end although all faults have ended");
  for (uint32_t region = 0; region < regions && quiet; ++region) {
    for (const Counter& counter : counters_) judge(counter, region);
    for (const Text& text : texts_) {
      const auto is_text = [&](const crdt::Piece& piece) { return piece.key.bytes() == text.key; };
      const Response found = read(region, text.key, std::nullopt);
      if (!std::ranges::any_of(backup_, is_text)) continue;
      if (!found.found) verdict_.fail(text.key + " is in the backup, and has not come back", {text.key});
      if (text.has_newer_value && found.value != "newer")
        verdict_.fail("the backup's value of " + text.key + " hides a newer one", {text.key});
    }
  }
  return verdict_;
}

}  // namespace atolldb::sim
