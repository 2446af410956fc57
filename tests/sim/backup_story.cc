#include "tests/sim/backup_story.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "region/request/request_receipt.h"
#include "tests/sim/run.h"

namespace atolldb::sim {

using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

namespace {

// No other checker judges keys that begin with "g" (field_key.h).
constexpr const char* kStoryPrefix = "gb:";
constexpr size_t kStoryKeys = 4;             // of each kind
constexpr size_t kIncrementsOfCounter = 29;  // One more comes just before the backup.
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

Duration millis_below(Prng& dice, uint64_t limit) {
  return Duration::millis(static_cast<int64_t>(dice.below(limit)));
}

Request exact_dump_of(const Placement& placement, const Bytes& key) {
  const Key reader = region::routing_keys(placement, 0, false, true).at(raw(placement.partition_of_key(key)));
  return region::dump_request(
      reader, {.cursor = region::dump_cursor_at(placement, key), .prefix = key, .page_keys = 1});
}

}  // namespace

BackupStory::BackupStory(World& world, const Plan& plan)
    : world_(world), plan_(plan), dice_(plan.seed ^ 0x6261636b7570) {
  for (size_t i = 0; i < kStoryKeys; ++i) {
    const Bytes number = kStoryPrefix + std::to_string(i);
    keys_.push_back({number + "c", {Counter()}});
    keys_.push_back({number + "m", {Counter{"a"}, Counter{"b"}}});
    keys_.push_back({number + "t"});
    world_.at(at_percent(0), [this, name = keys_.back().name] {
      send(any_region(), story_request(Op::set, name, "old"), [](const Response&, uint32_t) {});
    });
  }
  for (SavedKey& key : keys_) {
    // Increments that stay in one region leave totals of many starts of one node.
    const bool has_home = dice_.chance(1, 2);
    const auto home = static_cast<uint32_t>(dice_.below(plan_.lasting_regions));
    for (Counter& counter : key.counters)
      for (size_t i = 0; i < kIncrementsOfCounter; ++i)
        world_.at(at_percent(dice_.below(100)) + millis_below(dice_, 100), [=, this, &key, &counter] {
          increment(key, counter, has_home && serves(home) ? home : any_region(), [] {});
        });
    world_.at(at_percent(10 + dice_.below(50)), [this, &key] { begin_accident(key); });
  }
}

Instant BackupStory::at_percent(uint64_t percent) const {
  const Instant begins = Instant{0} + Duration::seconds(3);
  return begins + Duration{(plan_.ends - begins).ns / 100 * static_cast<int64_t>(percent)};
}

// -- requests

// A region that has no running process after the faults have ended is lost.
bool BackupStory::serves(uint32_t region) const {
  if (!world_.has_region(region) ||
      world_.revision().step_of(RegionId{static_cast<uint16_t>(region)}) != topology::RegionStep::serving)
    return false;
  for (uint32_t i = 0; i < world_.options().nodes; ++i)
    if (world_.running(world_.machine(region, i))) return true;
  return world_.now() <= plan_.ends;
}

uint32_t BackupStory::any_region() {
  const uint32_t regions = plan_.lasting_regions;
  auto region = static_cast<uint32_t>(dice_.below(regions));
  for (uint32_t tried = 0; tried < regions && !serves(region); ++tried) region = (region + 1) % regions;
  return region;
}

void BackupStory::after(Duration delay, std::function<void()> step) {
  ++requests_open_;
  world_.at(world_.now() + delay, [this, step = std::move(step)] {
    --requests_open_;
    step();
  });
}

// A request without a reply has an unknown outcome.
void BackupStory::send(uint32_t region, const Request& request, Reply reply) {
  ++requests_open_;
  const auto once = [this, region,
                     waiting = std::make_shared<Reply>(std::move(reply))](const Response* response) {
    if (!*waiting) return;
    --requests_open_;
    std::exchange(*waiting, {})(response != nullptr ? *response : Response{.outcome = Outcome::unknown},
                                region);
  };
  const std::vector<uint32_t> machines = world_.known_to_clients(region);
  const uint32_t machine = machines.empty() ? 0 : machines[dice_.below(machines.size())];
  if (machines.empty() || !world_.running(machine)) {
    const Response refused{.outcome = Outcome::rejected, .code = Errc::unavailable};
    return once(&refused);
  }
  Request sent = request;
  sent.deadline_ms = kStoryDeadlineMs;
  sent.by_user = region::should_guard(sent, region::Guarding::all) && !is_old_client(plan_, machine);
  world_.request(machine, std::move(sent), once);
  world_.at(world_.now() + kStoryPatience, [once] { once(nullptr); });
}

void BackupStory::insist(uint32_t region, const Request& request, bool is_idempotent, const Reply& reply) {
  send(region, request, [=, this](const Response& response, uint32_t) {
    if (response.outcome == Outcome::done || (response.outcome == Outcome::unknown && !is_idempotent))
      return reply(response, region);
    after(kStoryPause,
          [=, this] { insist(serves(region) ? region : any_region(), request, is_idempotent, reply); });
  });
}

// -- the story

void BackupStory::increment(SavedKey& key, Counter& counter, uint32_t region,
                            const std::function<void()>& then) {
  Request request = story_request(counter.field ? Op::hadd : Op::add, key.name);
  if (counter.field) request.args = {*counter.field};
  request.amount = std::exchange(counter.next, counter.next * 4);
  const bool is_weak = dice_.chance(1, 4);
  if (is_weak) request.w = 1;
  send(region, request,
       [=, this, &key, &counter, amount = request.amount](const Response& response, uint32_t) {
         if (response.outcome != Outcome::rejected)
           (response.outcome == Outcome::done && !is_weak ? counter.acknowledged_in[region]
                                                          : counter.unsure) += amount;
         if (response.outcome == Outcome::done) check_once(key, counter, response.value);
         then();
       });
}

// If the delete begins together with the last increment before the backup, another region's delete misses
// that increment, and the backup misses the delete.
void BackupStory::begin_accident(SavedKey& key) {
  const uint32_t region = any_region();
  const uint64_t timing = key.counters.empty() ? 0 : dice_.below(4);
  key.steps_open = timing == 1 ? 1 : 2;
  if (timing > 1) flush(key);
  if (key.counters.empty()) return back_up(key, region);
  increment(key, key.counters.front(), region, [this, &key, region] { back_up(key, region); });
}

void BackupStory::back_up(SavedKey& key, uint32_t region) {
  Request request = exact_dump_of(world_.topology().placement, key.name);
  request.session = true;
  key.backup_ms = world_.clock(world_.machine(region, 0)).now(world_.now()).wall_ms;
  for (Counter& counter : key.counters) counter.before_backup = counter.acknowledged_in[region];
  const bool flush_follows = key.steps_open == 2 && !key.flushed_in;
  insist(region, request, true, [=, this, &key](const Response& response, uint32_t read_in) {
    region::join(key.token, {RegionId{static_cast<uint16_t>(read_in)}, response.seen});
    const region::DumpPage page = *region::dump_page_of(response);
    for (const crdt::Piece& piece : page.pieces)
      if (piece.state == crdt::Piece::State::shown) key.piece = piece;
    for (Counter& counter : key.counters) {
      if (read_in != region) counter.before_backup = 0;
      for (const crdt::PieceItem& item : key.piece ? key.piece->items : std::vector<crdt::PieceItem>())
        if (counter.field.value_or("") == item.name) counter.in_backup = number_in(item.values.front().value);
    }
    if (flush_follows) after(millis_below(dice_, 2'000), [this, &key] { flush(key); });
    end_step(key);
  });
}

// A transaction reads the key as it deletes it, so the reply tells which increments the delete has seen.
void BackupStory::flush(SavedKey& key) {
  Bytes commands;
  for (const Counter& counter : key.counters)
    commands +=
        counter.field ? "HGET " + key.name + " " + *counter.field + "\r\n" : "GET " + key.name + "\r\n";
  commands += "DEL " + key.name + "\r\n";
  const uint32_t first_region = key.flushed_in.emplace(any_region());
  insist(first_region, story_request(Op::transaction, key.name, commands), false,
         [this, &key](const Response& response, uint32_t region) {
           const bool is_done = response.outcome == Outcome::done;
           key.flushed_in = region;
           for (size_t i = 0; i < key.counters.size(); ++i)
             key.counters[i].flushed =
                 is_done ? std::optional(number_in_reply(response.values.at(i))) : std::nullopt;
           if (is_done && key.counters.empty())
             send(any_region(), story_request(Op::set, key.name, "newer"),
                  [&key](const Response& written, uint32_t written_in) {
                    if (written.outcome == Outcome::done) key.rewritten_in = written_in;
                  });
           end_step(key);
         });
}

void BackupStory::end_step(SavedKey& key) {
  if (--key.steps_open > 0) return;
  const Instant begins = dice_.chance(1, 3) ? world_.now() : at_percent(60 + dice_.below(60));
  if (begins < plan_.ends)
    world_.at(std::max(begins, world_.now()), [this, &key] { restore_now_and_then(key); });
}

void BackupStory::restore_now_and_then(SavedKey& key) {
  if (world_.now() >= plan_.ends) return;
  for (uint64_t at_once = 1 + dice_.below(2); at_once > 0; --at_once) restore(key, any_region());
  world_.at(world_.now() + millis_below(dice_, 10'000), [this, &key] { restore_now_and_then(key); });
}

void BackupStory::restore(SavedKey& key, uint32_t region) {
  if (!key.piece) return;
  Request request =
      region::put_back_request({*key.piece, crdt::PutBackMode::beneath_increments, key.backup_ms});
  const auto has_context = [](const crdt::PieceItem& item) { return !item.context.empty(); };
  if (std::ranges::any_of(key.piece->items, has_context)) request.seen = key.token;
  insist(region, request, true, [this, &key](const Response& response, uint32_t written_in) {
    for (Counter& counter : key.counters)
      counter.is_refused = std::ranges::count(response.values, counter.field.value_or("")) > 0;
    if (*region::put_back_result_of(response) == crdt::PutBackResult::again) restore(key, written_in);
  });
}

// -- the judge

void BackupStory::check_once(const SavedKey& key, const Counter& counter, const Bytes& shown) {
  ++verdict_.judged;
  if ((number_in(shown) & kDigitsAboveOne) != 0)
    verdict_.fail(
        "an increment counts twice in " + key.name + " " + counter.field.value_or("") + ", which is " + shown,
        {key.name});
}

bool BackupStory::wait_until_quiet() {
  return world_.run_until([this] { return requests_open_ == 0 && world_.converged(); }, kConvergenceBound,
                          Duration::millis(500));
}

Response BackupStory::read(uint32_t region, const Bytes& key, const std::optional<Bytes>& field) {
  Request request = story_request(field ? Op::hget : Op::get, key);
  if (field) request.args = {*field};
  return call(region, request, true);
}

Response BackupStory::call(uint32_t region, const Request& request, bool is_idempotent) {
  const Bytes& key = request.key.bytes();
  const auto reply = std::make_shared<std::optional<Response>>();
  insist(region, request, is_idempotent, [reply](const Response& response, uint32_t) { *reply = response; });
  if (!world_.run_until([&] { return reply->has_value(); }, kConvergenceBound, Duration::millis(5)))
    verdict_.fail("a request for " + key + " fails although all faults have ended", {key});
  return reply->value_or(Response());
}

// What a region that is gone has acknowledged may be lost, and so may its delete.
void BackupStory::judge(const SavedKey& key, const Counter& counter, uint32_t region) {
  const Bytes text = read(region, key.name, counter.field).value;
  check_once(key, counter, text);
  const int64_t shown = number_in(text);
  int64_t all = counter.unsure, certain = 0;
  for (const auto& [origin, sum] : counter.acknowledged_in) {
    all |= sum;
    if (serves(origin)) certain |= sum;
  }
  const auto fail = [&](const std::string& what) {
    verdict_.fail(key.name + " " + counter.field.value_or("") + " is " + text + ", " + what, {key.name});
  };
  const int64_t may_be_flushed = counter.flushed.value_or(all);
  const int64_t is_flushed = key.flushed_in && serves(*key.flushed_in) ? counter.flushed.value_or(0) : 0;
  if ((counter.before_backup & ~may_be_flushed & ~counter.in_backup) != 0)
    fail("and its backup lacks an increment that the region had acknowledged");
  if ((certain & ~may_be_flushed & ~shown) != 0) fail("and lacks an increment that the delete had not seen");
  if ((shown & ~counter.in_backup & ~(all & ~is_flushed)) != 0)
    fail("and has a deleted increment that the backup lacks");
  // Only an increment that has arrived late, or was lost, can leave a coordinator in doubt.
  if (counter.is_refused && certain == all) fail("and its restore was refused without a reason");
  const int64_t expected = counter.before_restore | (counter.is_refused ? 0 : counter.in_backup);
  // A delete that was lost with its region takes effect again if the backup had seen that delete.
  const bool is_delete_lost = key.flushed_in && !serves(*key.flushed_in);
  const int64_t may_vanish = is_delete_lost ? expected & may_be_flushed & ~counter.in_backup : 0;
  if ((shown | may_vanish) != expected)
    fail("expected " + std::to_string(expected) + " from the backup's " + std::to_string(counter.in_backup) +
         " and the counter's " + std::to_string(counter.before_restore));
}

void BackupStory::judge_text(const SavedKey& key, uint32_t region) {
  if (!key.piece) return;
  const Response found = read(region, key.name, std::nullopt);
  if (!found.found) verdict_.fail(key.name + " is in the backup, and has not come back", {key.name});
  if (key.rewritten_in && serves(*key.rewritten_in) && has_right_clocks(plan_) && found.value != "newer")
    verdict_.fail("the backup's value of " + key.name + " hides a newer one", {key.name});
}

// The counter is 100 + 7 behind a winning 5, which expires after the backup. Two regions restore it at once.
void BackupStory::judge_longer_lived_sibling() {
  constexpr Duration kLife = Duration::seconds(3);
  const uint32_t region = any_region();
  SavedKey& key = with_sibling_;
  key.name = Bytes(kStoryPrefix) + "sibling";
  key.backup_ms = world_.clock(world_.machine(region, 0)).now(world_.now()).wall_ms;
  const uint64_t stamp = crdt::Hlc::from_wall(key.backup_ms - 1).value;
  const auto put = [&](uint64_t until_ms, std::vector<crdt::PieceValue> values) {
    const crdt::Piece piece{.key = key.name, .until_ms = until_ms, .items = {{.values = std::move(values)}}};
    call(region, region::put_back_request({piece, crdt::PutBackMode::beneath_increments, key.backup_ms}),
         true);
  };
  put(0, {{"100", stamp}});
  Request add = story_request(Op::add, key.name);
  add.amount = 7;
  if (call(region, add, false).outcome != Outcome::done) return;
  put(key.backup_ms + kLife.as_millis(), {{"5", stamp + 1}, {"100", stamp}});
  const auto page =
      region::dump_page_of(call(region, exact_dump_of(world_.topology().placement, key.name), true));
  // A cluster with an older format does not save the exact form.
  if (page->pieces.empty() || !needs_exact_form(page->pieces.front())) return;
  key.piece = page->pieces.front();
  call(region, story_request(Op::del, key.name), true);
  wait_until_quiet();
  for (int at_once = 0; at_once < 2; ++at_once) restore(key, any_region());
  world_.run_for(kLife + Duration::seconds(1));
  wait_until_quiet();
  if (const Bytes shown = read(any_region(), key.name, std::nullopt).value; shown != "107")
    verdict_.fail(key.name + " is '" + shown + "' after its restored winner has expired, expected 107",
                  {key.name});
}

Verdict BackupStory::finish() {
  bool quiet = wait_until_quiet();
  if (quiet) {
    for (SavedKey& key : keys_)
      for (Counter& counter : key.counters)
        counter.before_restore = number_in(read(any_region(), key.name, counter.field).value);
    for (SavedKey& key : keys_)
      for (int at_once = 0; at_once < 2; ++at_once) restore(key, any_region());
    quiet = wait_until_quiet();
  }
  if (!quiet) verdict_.fail("the backup or a restore does not end although all faults have ended");
  for (uint32_t region = 0; region < world_.options().regions && quiet; ++region) {
    if (!serves(region)) continue;
    for (const SavedKey& key : keys_) {
      if (key.counters.empty()) judge_text(key, region);
      for (const Counter& counter : key.counters) judge(key, counter, region);
    }
  }
  if (quiet && has_right_clocks(plan_)) judge_longer_lived_sibling();
  return verdict_;
}

}  // namespace atolldb::sim
