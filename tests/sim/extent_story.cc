#include "tests/sim/extent_story.h"

#include <algorithm>
#include <map>

#include "crdt/deltas/extent_items.h"
#include "region/request/request_backup.h"
#include "region/request/request_conflict.h"
#include "region/services/feed/changes.h"
#include "tests/sim/extent_history.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

class ExtentStory {
 public:
  ExtentStory(World& world, const Plan& plan)
      : world_(world), plan_(plan), dice_(plan.seed ^ 0x657874656e74) {
    sometimes(8, [this](uint32_t at) { set_new_bit(bits_, at); });
    sometimes(2, [this](uint32_t at) { expire(bits_.key, at, 1'000'000'000 + dice_.below(1'000)); });
    sometimes(2, [this](uint32_t at) { restore(at, 0); });
    sometimes(6, [this](uint32_t at) { append(log_, at); });
    sometimes(6, [this](uint32_t at) { set_new_bit(brief_, at); });
    sometimes(3, [this](uint32_t at) { expire(brief_.key, at, 1 + dice_.below(5'000)); });
    sometimes(1,
              [this](uint32_t at) { send(at, {.op = Op::del, .key = brief_.key}, [](const Response&) {}); });
    sometimes(5, [this](uint32_t at) { dice_.chance(1, 4) ? drain(at) : append(drained_, at); });
  }

  Verdict finish() {
    const auto wrong = what_fails([this] {
      expect(world_.run_until([this] { return awaited_ == 0 && world_.converged() && world_.serving(); },
                              kConvergenceBound, Duration::millis(500)),
             "the replicas do not converge");
      for (uint32_t at = 0; at < plan_.lasting_regions; ++at) {
        for (const Bitmap* bitmap : {&bits_, &saved_, &brief_}) judge(*bitmap, at);
        judge(log_, at);
        // A change that its successor and a delete have overtaken is listed when its layer is collected (G6).
        if (what_fails([&] { judge(drained_, at); })) {
          world_.run_for(kCollectedWithin);
          judge(drained_, at);
        }
      }
    });
    if (wrong) verdict_.fail(*wrong);
    return verdict_;
  }

 private:
  using Then = std::function<void(const Response&)>;
  struct Bitmap {
    Bytes key;
    std::map<uint32_t, std::optional<bool>> bits = {};  // A bit without a value may be 0 or 1.
  };
  struct Log {
    Bytes key;
    std::map<Bytes, size_t> words = {};  // This counts how often each acknowledged word was appended.
    Bytes taken = {};                    // GETDEL has returned these bytes.
    bool is_known = true;                // Every GETDEL has had a reply.
  };
  static constexpr uint32_t kBitsApart = 40'000, kSavedBytes = 20'000;
  static constexpr Duration kCollectedWithin = Duration::seconds(15);

  // Two clients take each step at once, often in different regions.
  void sometimes(int times, const std::function<void(uint32_t)>& step) {
    while (times-- > 0) {
      const Instant when =
          kPlanBegins + Duration{static_cast<int64_t>(dice_.below((plan_.ends - kPlanBegins).ns))};
      for (int client = 0; client < 2; ++client)
        world_.at(when, [this, step] { step(static_cast<uint32_t>(dice_.below(plan_.lasting_regions))); });
    }
  }

  void send(uint32_t at, Request request, Then then) {
    std::vector<uint32_t> machines = world_.known_to_clients(at);
    std::erase_if(machines, [this](uint32_t machine) { return !world_.running(machine); });
    if (machines.empty()) return then({.outcome = Outcome::rejected});
    ++awaited_;
    const uint32_t machine = machines[dice_.below(machines.size())];
    const auto once = [this, machine, name = info_of(request.op).name + (" " + request.key.bytes()),
                       waiting = std::make_shared<Then>(std::move(then))](const Response* response) {
      if (!*waiting) return;
      --awaited_;
      world_.on_line(world_.now(), machine, LogLevel::info,
                     name + " -> " + (response != nullptr ? response->message : "no reply"));
      std::exchange(*waiting, {})(response != nullptr ? *response : Response{.outcome = Outcome::unknown});
    };
    world_.request(machine, std::move(request), once);
    world_.at(world_.now() + Duration::seconds(10), [once] { once(nullptr); });
  }

  Response read(uint32_t at, const Request& request) {
    Response reply{.outcome = Outcome::unknown};
    for (int attempt = 0; reply.outcome != Outcome::done || (request.op == Op::conflicts && !reply.found);
         ++attempt) {
      expect(attempt < 60,
             "a read of " + request.key.bytes() + " fails after the faults have ended: " + reply.message);
      if (attempt > 0) world_.run_for(Duration::seconds(1));
      send(at, request, [&reply](const Response& response) { reply = response; });
      world_.run_until([this] { return awaited_ == 0; }, Duration::seconds(20), Duration::millis(5));
    }
    return reply;
  }

  // -- Writers

  void set_bit(Bitmap& bitmap, uint32_t at, uint32_t bit, bool value) {
    send(at, bit_request(bitmap.key, bit, value), [=, this, &bitmap](const Response& response) {
      if (response.outcome == Outcome::rejected) return;
      const bool is_sure = response.outcome == Outcome::done && &bitmap != &brief_;
      bitmap.bits[bit] = is_sure ? std::optional(value) : std::nullopt;
      if (is_sure && value && dice_.chance(1, 3)) set_bit(bitmap, at, bit, false);
    });
  }
  void set_new_bit(Bitmap& bitmap, uint32_t at) {
    set_bit(bitmap, at, ++numbers_ + (is_small_ ? 0 : kBitsApart * static_cast<uint32_t>(dice_.below(3))),
            true);
  }

  void expire(const Bytes& key, uint32_t at, uint64_t ms) {
    if (has_right_clocks(plan_))
      send(at, {.op = Op::expire, .key = key, .expiry = {region::Expiry::Kind::in, ms}},
           [](const Response&) {});
  }

  // Each step restores one bit, which is the first of its extent.
  void restore(uint32_t at, uint32_t step) {
    if (step == 2) return set_new_bit(saved_, at);
    crdt::PutBack put{.piece = {.key = saved_.key, .kind = crdt::Piece::Kind::extents},
                      .time_ms = 1,
                      .context_items = {crdt::SavedPortion{"hash", uint64_t{2} * step, step == 1}.item()}};
    const uint32_t offset = 4096 * step;
    if (step == 0) put.piece.items.push_back(crdt::length_item(kSavedBytes));
    crdt::append_extent_items(put.piece.items, offset, "\x80");
    saved_.bits.try_emplace(8 * offset);
    send(at, region::put_back_request(put), [=, this](const Response& response) {
      if (response.outcome != Outcome::done) return;
      if (response.number == static_cast<int64_t>(crdt::PutBackResult::other_list)) return;
      if (step == 1) saved_.bits[0] = saved_.bits[8 * offset] = true;
      restore(at, step + 1);
    });
  }

  void append(Log& log, uint32_t at) {
    const Bytes word = "<" + std::to_string(100'000 + ++numbers_) + ">";
    Request request{.op = Op::append, .key = log.key};
    const size_t count =
        1 + dice_.below(500) + (&log == &drained_ ? crdt::kWholeStringBytesMax / word.size() : 0);
    for (size_t left = count; left > 0; --left) request.value += word;
    send(at, std::move(request), [=, &log](const Response& response) {
      if (response.outcome == Outcome::done) log.words[word] = count;
    });
    send(at, {.op = Op::get, .key = log.key}, [this](const Response& response) {
      if (response.value.find('\0') != Bytes::npos) verdict_.fail("a read of a log shows zeros");
    });
  }
  void drain(uint32_t at) {
    send(at, {.op = Op::getdel, .key = drained_.key}, [this](const Response& response) {
      drained_.taken += response.value;
      drained_.is_known = drained_.is_known && response.outcome != Outcome::unknown;
    });
  }

  // -- The judge

  std::vector<region::ConflictEntry> conflicts(const Bytes& key, uint32_t at) {
    std::vector<region::ConflictEntry> all;
    for (const Response reply = read(at, {.op = Op::conflicts, .key = key});
         const Bytes& bytes : reply.values)
      all.push_back(*region::decode_conflict(bytes));
    return all;
  }

  // Whole bitmaps conflict if they were written before the nodes had agreed on their format.
  void judge(const Bitmap& bitmap, uint32_t at) {
    const Bytes value = read(at, {.op = Op::get, .key = bitmap.key}).value;
    const std::vector<region::ConflictEntry> found = conflicts(bitmap.key, at);
    const bool has_whole = std::ranges::count(found, crdt::Type::none, &region::ConflictEntry::item_of) > 0;
    expect(found.empty() || has_whole || &bitmap == &brief_, "the bits of " + bitmap.key + " conflict");
    expect(
        &bitmap != &saved_ || has_whole || value.empty() || (value.size() >= kSavedBytes && value[4096] != 0),
        "a part of a restored string shows");
    uint64_t ones = 0;
    for (const auto& [bit, expected] : bitmap.bits) {
      const bool is_set = crdt::BitField{.offset = bit}.read(value) == 1;
      expect(has_whole || expected.value_or(is_set) == is_set,
             "the bit " + std::to_string(bit) + " of " + bitmap.key + " is wrong");
      ones += is_set ? 1 : 0;
      ++verdict_.judged;
    }
    expect(crdt::count_ones(value, 0, 8 * value.size()) == ones,
           bitmap.key + " has a bit that nobody has set");
  }

  void judge(const Log& log, uint32_t at) {
    Bytes kept = read(at, {.op = Op::get, .key = log.key}).value + log.taken;
    const std::vector<region::ConflictEntry> found = conflicts(log.key, at);
    expect(kept.find('\0') == Bytes::npos, log.key + " has a gap");
    if (!log.is_known) return;
    for (const region::ConflictEntry& conflict : found) kept += conflict.value;
    for (const auto& [word, written] : log.words) {
      size_t count = 0;
      for (size_t place = kept.find(word); place != Bytes::npos; place = kept.find(word, place + 1)) ++count;
      expect(found.empty() && log.taken.empty() ? count == written : count >= written,
             log.key + " and its conflicts have " + std::to_string(count) + " of " + std::to_string(written) +
                 " words " + word);
      ++verdict_.judged;
    }
  }

  World& world_;
  const Plan& plan_;
  Prng dice_;
  const bool is_small_ = dice_.chance(1, 3);
  // The checkers of plain operations leave keys with this first letter alone.
  Bitmap bits_{"g:bits"}, saved_{"g:saved"}, brief_{"g:brief"};
  Log log_{"g:lines"}, drained_{"g:drained"};
  uint32_t numbers_ = 0;
  size_t awaited_ = 0;
  Verdict verdict_{"extents"};
};

size_t count_served(World& world, uint32_t machine, const std::vector<Request>& reads) {
  const auto served = std::make_shared<size_t>();
  for (Request read : reads)
    world.request(machine, std::move(read), [served](const Response* response) {
      if (response != nullptr && response->outcome == Outcome::done) ++*served;
    });
  world.run_for(Duration::seconds(1));
  return *served;
}

}  // namespace

void check_readers_of_padding(bool loses_bytes) {
  WorldOptions options = Stage::options(1, 3, 1);
  options.partitions = 1;
  options.feed_bytes_max = 1U << 20;
  Stage stage(options);
  World& world = stage.world;
  const auto write = [&](uint32_t machine, Op op, Bytes value, int64_t offset) {
    Request request{.op = op, .key = Key("k"), .value = std::move(value)};
    request.amount = offset;
    stage.call(machine, std::move(request));
    world.run_for(Duration::millis(500));
  };
  write(0, Op::append, Bytes(5000, '.'), 0);
  std::vector<Request> reads{{.op = Op::get, .key = Key("k")}};
  for (const bool whole_strings : {false, true}) {
    const Key reader = region::routing_keys(world.topology().placement, 0, whole_strings).front();
    const Bytes cursor = region::change_page_of(stage.call(2, region::changes_request(reader, {})))->cursor;
    reads.push_back(region::changes_request(reader, {.cursor = cursor}));
    reads.push_back(region::dump_request(reader, {}));
  }
  world.cut(1, 2);
  write(1, Op::append, "late", 0);
  world.kill(1, false);
  write(0, Op::setrange, "!", 9000);
  const size_t served = count_served(world, 2, reads);
  expect(served == 0, std::to_string(served) + " readers get padding in the place of an APPEND");
  if (loses_bytes) {
    world.kill(0, false);
    world.join(1, 2);
    for (const uint32_t machine : {0U, 1U}) {
      world.wipe(machine);
      world.start(machine);
    }
  }
  for (int seconds = 0; count_served(world, 2, reads) < reads.size(); ++seconds)
    expect(seconds < 300, loses_bytes ? "readers wait for lost bytes" : "readers wait for an absent region");
  expect(loses_bytes || stage.call(2, Request(reads.front())).value.substr(5000, 4) == "late",
         "padding stays");
}

void check_losses_of_survivor() {
  Stage stage(1, 2, 1);
  World& world = stage.world;
  const auto write = [&](uint32_t machine, int64_t offset, Bytes value) {
    Request request{.op = Op::setrange, .key = Key("k"), .value = std::move(value)};
    request.amount = offset;
    stage.call(machine, std::move(request));
  };
  const auto converge = [&] {
    world.join(0, 1);
    expect(stage.wait([&] { return world.converged(); }), "the regions do not converge");
  };
  write(0, 0, Bytes(5000, '.'));
  converge();
  world.cut(0, 1);
  for (const uint32_t machine : {0U, 1U}) write(machine, 0, std::to_string(machine));
  converge();
  world.cut(0, 1);
  write(0, crdt::kExtentBytes, "loser");
  stage.call(0, {.op = Op::del, .key = Key("k")});
  write(1, crdt::kExtentBytes, "winner");
  converge();
  const auto has_loser = [](const Bytes& entry) {
    return region::decode_conflict(entry)->value.find("loser") != Bytes::npos;
  };
  for (const uint32_t machine : {1U, 0U})
    expect(std::ranges::any_of(stage.call(machine, {.op = Op::conflicts, .key = Key("k")}).values, has_loser),
           world.name(machine) + " does not list a loss of a string that has survived a delete");
}

std::function<Verdict()> begin_extent_story(World& world, const Plan& plan) {
  return [story = std::make_shared<ExtentStory>(world, plan)] { return story->finish(); };
}

}  // namespace atolldb::sim
