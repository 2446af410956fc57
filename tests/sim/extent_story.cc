#include "tests/sim/extent_story.h"

#include <algorithm>
#include <map>
#include <set>

#include "crdt/base/printable.h"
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

// Unless `counts_contexts` is set, the count omits the rows that only retain a causal context.
size_t count_extent_rows(World& world, uint32_t machine, const Bytes& key, bool counts_contexts = true) {
  size_t count = 0;
  world.walk_rows(machine, [&](BytesView row_key, BytesView row) {
    const auto parts = crdt::parse_row_key(row_key);
    if (!parts || parts->key.bytes() != key || !is_extent_row(row_key)) return;
    if (counts_contexts || crdt::holds_live(row)) ++count;
  });
  return count;
}

class ExtentStory {
 public:
  ExtentStory(World& world, const Plan& plan, const Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x657874656e74) {
    sometimes(8, [this](uint32_t at) { set_new_bit(bits_, at); });
    sometimes(2, [this](uint32_t at) { expire(bits_.key, at, 1'000'000'000 + dice_.below(1'000)); });
    sometimes(2, [this](uint32_t at) { restore(at, 0); });
    sometimes(6, [this](uint32_t at) { append(log_, at); });
    sometimes(6, [this](uint32_t at) { set_new_bit(brief_, at); });
    sometimes(3, [this](uint32_t at) { expire(brief_.key, at, 1 + dice_.below(5'000)); });
    sometimes(1,
              [this](uint32_t at) { send(at, {.op = Op::del, .key = brief_.key}, [](const Response&) {}); });
    sometimes(5, [this](uint32_t at) { dice_.chance(1, 4) ? drain(at) : append(drained_, at); });
    sometimes(6, [this](uint32_t at) { dice_.chance(1, 4) ? take_bits(at) : set_new_bit(counted_, at); });
    sometimes(6, [this](uint32_t at) { write_record(at); });
  }

  Verdict finish() {
    const auto wrong = what_fails([this] {
      expect(world_.run_until([this] { return awaited_ == 0 && world_.converged() && world_.serving(); },
                              kConvergenceBound, Duration::millis(500)),
             "the replicas do not converge");
      for (uint32_t at = 0; at < plan_.lasting_regions; ++at) {
        for (const Bitmap* bitmap : {&bits_, &saved_, &brief_, &counted_}) judge(*bitmap, at);
        for (const Log* log : {&log_, &drained_}) judge(*log, at);
        judge_records(at);
      }
      expect_no_leftovers();
    });
    if (wrong) verdict_.fail(*wrong);
    return verdict_;
  }

 private:
  using Then = std::function<void(const Response&)>;
  struct Bitmap {
    Bytes key;
    std::map<uint32_t, std::optional<bool>> bits = {};  // A bit without a value may be 0 or 1.
    std::vector<Bytes> taken = {};                      // GETDEL has returned these bitmaps.
    bool is_known = true;                               // Every GETDEL has had a reply.
  };
  struct Log {
    Bytes key;
    std::map<Bytes, size_t> words = {};  // This counts how often each acknowledged word was appended.
    Bytes taken = {};                    // GETDEL has returned these bytes.
    bool is_known = true;                // Every GETDEL has had a reply.
  };
  // A write fills one record with a letter of its own.
  struct RecordWrite {
    size_t offset = 0;
    bool is_done = false;
    bool may_be_replaced = false;
  };
  static constexpr size_t kRecordBytes = 300, kFirstRecordAt = 5'000;
  static constexpr uint32_t kBitsApart = 40'000, kSavedBytes = 20'000;
  static constexpr Duration kCollectedWithin = Duration::seconds(180);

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
    send(at, std::move(request), [=, this, &log](const Response& response) {
      if (response.outcome != Outcome::done) return;
      log.words[word] = count;
      if (dice_.chance(1, 3)) append(log, at);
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

  void take_bits(uint32_t at) {
    send(at, {.op = Op::getdel, .key = counted_.key}, [this](const Response& response) {
      counted_.taken.push_back(response.value);
      counted_.is_known = counted_.is_known && response.outcome != Outcome::unknown;
    });
  }

  static Bytes record(size_t number) { return Bytes(kRecordBytes, static_cast<char>('A' + number)); }
  // The script returns what it replaces.
  void write_record(uint32_t at) {
    const size_t number = records_.size(), offset = kFirstRecordAt + kRecordBytes * dice_.below(5);
    records_.push_back({offset});
    Request request{.op = Op::setrange, .key = records_key_, .value = record(number)};
    request.amount = static_cast<int64_t>(offset);
    const bool is_script = dice_.chance(2, 3);
    if (is_script)
      request = {.op = Op::script,
                 .key = records_key_,
                 .value =
                     "local old = redis.call('GETRANGE', KEYS[1], ARGV[1], ARGV[1]) "
                     "redis.call('SETRANGE', KEYS[1], ARGV[1], ARGV[2]) return old",
                 .args = {std::to_string(offset), record(number)}};
    send(at, std::move(request), [=, this](const Response& response) {
      world_.on_line(world_.now(), world_.machine(at, 0), LogLevel::info,
                     "record " + record(number).substr(0, 1) + " at " + std::to_string(offset) + " -> " +
                         printable(response.value));
      records_[number].is_done = response.outcome == Outcome::done;
      if (response.outcome == Outcome::unknown) unsure_offsets_.insert(offset);
      for (size_t other = 0; other < records_.size() && records_[number].is_done; ++other)
        if (other != number && records_[other].offset == offset &&
            (!is_script || response.value.find(record(other)[0]) != Bytes::npos))
          records_[other].may_be_replaced = true;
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
    // A delete lists the bits that a later update has overtaken. Without slots, a lost frame suffices for
    // that.
    const bool may_overtake = plan_.world.regions > 2 || plan_.world.network.datagrams ||
                              (!plan_.world.by_slots && has_fault(plan_, FaultKind::loss));
    const bool may_list = &bitmap == &brief_ || (&bitmap == &counted_ && may_overtake);
    expect(found.empty() || has_whole || may_list, "the bits of " + bitmap.key + " conflict");
    expect(
        &bitmap != &saved_ || has_whole || value.empty() || (value.size() >= kSavedBytes && value[4096] != 0),
        "a part of a restored string shows");
    uint64_t ones = 0;
    for (const auto& [bit, expected] : bitmap.bits) {
      const auto has_bit = [field = crdt::BitField{.offset = bit}](const Bytes& bytes) {
        return field.read(bytes) == 1;
      };
      const bool is_set = has_bit(value), is_taken = std::ranges::any_of(bitmap.taken, has_bit);
      const bool is_right = is_set ? expected != false && !is_taken
                                   : expected != true || is_taken || !bitmap.is_known || !found.empty();
      expect(has_whole || is_right, "the bit " + std::to_string(bit) + " of " + bitmap.key +
                                        (is_set ? " has returned" : " has vanished"));
      ones += is_set ? 1 : 0;
      ++verdict_.judged;
    }
    expect(crdt::count_ones(value, 0, 8 * value.size()) == ones,
           bitmap.key + " has a bit that nobody has set");
  }

  static size_t count_word(BytesView text, BytesView word) {
    size_t count = 0;
    for (size_t at = text.find(word); at != BytesView::npos; at = text.find(word, at + 1)) ++count;
    return count;
  }
  void judge(const Log& log, uint32_t at) {
    Bytes kept = read(at, {.op = Op::get, .key = log.key}).value;
    for (const auto& [word, written] : log.words) {
      const size_t shown = count_word(kept, word);
      expect(shown == 0 || shown == written, log.key + " shows a part of the APPEND of " + word);
      expect(shown == 0 || count_word(log.taken, word) == 0, word + " has returned to " + log.key);
    }
    kept += log.taken;
    const std::vector<region::ConflictEntry> found = conflicts(log.key, at);
    expect(kept.find('\0') == Bytes::npos, log.key + " has a gap");
    if (!log.is_known) return;
    for (const region::ConflictEntry& conflict : found) kept += conflict.value;
    for (const auto& [word, written] : log.words) {
      const size_t count = count_word(kept, word);
      expect(found.empty() && log.taken.empty() ? count == written : count >= written,
             log.key + " and its conflicts have " + std::to_string(count) + " of " + std::to_string(written) +
                 " words " + word);
      ++verdict_.judged;
    }
  }

  void judge_records(uint32_t at) {
    const Bytes value = read(at, {.op = Op::get, .key = records_key_}).value;
    Bytes lost;
    for (const region::ConflictEntry& conflict : conflicts(records_key_, at)) lost += conflict.value;
    for (size_t number = 0; number < records_.size(); ++number) {
      const RecordWrite& write = records_[number];
      const Bytes text = record(number), name = "the record " + text.substr(0, 1);
      const bool is_shown = value.find(text) == write.offset;
      expect(is_shown || value.find(text[0]) == Bytes::npos, name + " shows in part");
      if (!write.is_done) continue;
      expect(value.size() > write.offset && value[write.offset] != 0,
             name + " has lost against no write of its bytes");
      expect(is_shown || write.may_be_replaced || unsure_offsets_.contains(write.offset) ||
                 lost.find(text) != Bytes::npos,
             name + " is neither shown nor among the losses " + lost);
      ++verdict_.judged;
    }
  }

  // An interrupted restore keeps its extents for an hour, so `saved` is left out. A weak write that is lost
  // with its disk leaves a gap in the version vector, and a context that names the gap stays until a fold.
  void expect_no_leftovers() {
    if (!has_right_clocks(plan_) || faults_.awaits_lost_region()) return;
    const std::array keys{bits_.key, brief_.key, counted_.key, log_.key, drained_.key, records_key_};
    for (const Bytes& key : keys) read(0, {.op = Op::del, .key = key});
    for (uint32_t machine = 0; machine < world_.machines(); ++machine)
      for (const Bytes& key : keys) {
        const auto is_clean = [&] {
          return !world_.running(machine) || !world_.belongs(machine) ||
                 count_extent_rows(world_, machine, key, !faults_.memory_was_lost()) == 0;
        };
        expect(world_.run_until(is_clean, kCollectedWithin, Duration::seconds(2)),
               world_.name(machine) + " keeps extents of the deleted key " + key);
      }
  }

  World& world_;
  const Plan& plan_;
  const Faults& faults_;
  Prng dice_;
  const bool is_small_ = dice_.chance(1, 3);
  // The checkers of plain operations leave keys with this first letter alone.
  Bitmap bits_{"g:bits"}, saved_{"g:saved"}, brief_{"g:brief"}, counted_{"g:counted"};
  const Bytes records_key_ = "g:records";
  std::vector<RecordWrite> records_;
  std::set<size_t> unsure_offsets_;  // A write without a reply may have replaced any record here.
  Log log_{"g:lines"}, drained_{"g:drained"};
  uint32_t numbers_ = 0;
  size_t awaited_ = 0;
  Verdict verdict_{"extents"};
};

bool lists_lost_text(Stage& stage, uint32_t machine, BytesView text) {
  return std::ranges::any_of(
      stage.call(machine, {.op = Op::conflicts, .key = Key("k")}).values,
      [text](const Bytes& entry) { return region::decode_conflict(entry)->value.find(text) != Bytes::npos; });
}

void write_and_pause(Stage& stage, uint32_t machine, Op op, Bytes value, int64_t offset = 0) {
  Request request{.op = op, .key = Key("k"), .value = std::move(value)};
  request.amount = offset;
  stage.call(machine, std::move(request));
  stage.world.run_for(Duration::millis(500));
}

}  // namespace

void check_overtaken_append(bool loses_bytes) {
  WorldOptions options = Stage::options(1, 3, 1);
  options.partitions = 1;
  options.feed_bytes_max = 1U << 20;
  Stage stage(options);
  World& world = stage.world;
  const Bytes start(5000, '.');
  write_and_pause(stage, 0, Op::append, start);
  world.cut(1, 2);
  write_and_pause(stage, 1, Op::append, "overtaken");
  world.kill(1, false);
  write_and_pause(stage, 0, Op::append, "early");
  if (loses_bytes) world.kill(0, false);
  for (const bool whole_strings : {false, true}) {
    const Key reader = region::routing_keys(world.topology().placement, 0, whole_strings).front();
    stage.call(2, region::changes_request(reader, {}));
    stage.call(2, region::dump_request(reader, {}));
  }
  write_and_pause(stage, 2, Op::append, "last");
  world.join(1, 2);
  for (const uint32_t machine : {0U, 1U}) {
    if (loses_bytes) world.wipe(machine);
    if (!world.running(machine)) world.start(machine);
  }
  expect(stage.wait(
             [&] { return world.serving() && world.converged() && count_extent_rows(world, 2, "k") <= 8; },
             Duration::seconds(300)),
         "changes behind an overtaken APPEND are not folded");
  for (const uint32_t machine : {0U, 1U, 2U})
    expect(stage.call(machine, {.op = Op::get, .key = Key("k")}).value == start + "last" &&
               lists_lost_text(stage, machine, "early") &&
               lists_lost_text(stage, machine, "overtaken") != loses_bytes,
           world.name(machine) + " does not show the last APPEND, or does not list the others");
}

void check_cleanup_of_extents() {
  Stage stage(1, 3, 1);
  World& world = stage.world;
  write_and_pause(stage, 0, Op::append, Bytes(5000, '.'));
  world.kill(2, false);
  world.cut(0, 1);
  for (int64_t record = 0; record < 20; ++record)
    write_and_pause(stage, 0, Op::setrange, "loser", 200 * record);
  write_and_pause(stage, 1, Op::setrange, "winner", 1001);
  world.join(0, 1);
  const auto is_listed = [&] {
    return lists_lost_text(stage, 0, "loser") && lists_lost_text(stage, 1, "loser");
  };
  expect(stage.wait(is_listed), "a loss is not listed while a third region is away");
  world.start(2);
  expect(
      stage.wait([&] { return world.converged() && count_extent_rows(world, 1, "k") <= 8; }) && is_listed(),
      "changes are not folded, or a fold drops a loss");
  world.kill(0, false);
  write_and_pause(stage, 1, Op::set, "short");
  expect(stage.wait([&] { return count_extent_rows(world, 1, "k") <= 2; }),
         "a replaced string keeps its space while the first region is away");
  world.start(0);
  expect(stage.wait([&] { return count_extent_rows(world, 1, "k") == 0; }), "a replaced string leaves rows");
}

std::function<Verdict()> begin_extent_story(World& world, const Plan& plan, const Faults& faults) {
  return [story = std::make_shared<ExtentStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim
