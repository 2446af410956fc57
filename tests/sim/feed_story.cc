#include "tests/sim/feed_story.h"

#include <algorithm>
#include <deque>

#include "region/request/request_backup.h"
#include "region/services/feed/partition_reader.h"
#include "tests/sim/feed_copy.h"
#include "tests/sim/feed_load.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/run.h"

namespace atolldb::sim {

namespace {

constexpr uint64_t kAmpleFeedBytes = 1U << 30;

class FeedStory {
 public:
  FeedStory(World& world, const Plan& plan, const Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x66656564) {
    world_.on_changes = std::bind_front(&FeedStory::note_page, this);
    schedule_feed_writes(world, plan);
    if (plan.has_light_feed) {
      const bool moves = dice_.chance(1, 2);
      add_reader(world.topology().placement.place(Key(tally_of(0))).partition, moves);
      add_reader(PartitionId{static_cast<uint16_t>(dice_.below(plan.world.partitions))}, !moves);
      return;
    }
    for (uint32_t p = 0; p < plan.world.partitions; ++p)
      for (const bool moves : {false, true}) add_reader(PartitionId{static_cast<uint16_t>(p)}, moves);
  }

  std::vector<Verdict> finish() {
    world_.run_for(kFeedTtlMax);
    world_.run_until([this] { return world_.converged(); }, kConvergenceBound, Duration::seconds(1));
    converged_at_ = world_.now();
    const auto have_ended = [this] {
      return verdict_.violation || std::ranges::all_of(readers_, &Reader::has_ended);
    };
    world_.run_until(have_ended, Duration::seconds(60));
    for (const Reader& reader : readers_)
      if (!reader.has_ended) fail(reader, "does not end equal: " + reader.obstacle);
    std::vector<Verdict> out{verdict_};
    for (const auto& [what, count] : counts_) out.push_back({"feed: " + what, count, {}});
    return out;
  }

 private:
  struct Reader {
    std::string name;
    PartitionId partition{};
    uint32_t region = 0;
    bool moves = false;
    region::ReaderOptions options;
    std::optional<region::PartitionReader> feed;
    std::map<Key, CopiedKey> copy;
    std::set<Key> named;               // A reader of names fetches these keys at its next complete page.
    std::optional<uint32_t> shown_by;  // This region has served the latest page.
    bool is_resetting = true;          // A failover may begin the reset again.
    uint64_t owed = 0;                 // This was the tally of the region when the latest request was sent.
    bool has_ended = false;
    std::string obstacle;

    bool selects(const Key& key) const {
      return KeyView(key).starts_with(options.prefix) &&
             options.database.value_or(key.database()) == key.database();
    }
  };

  // Each region has a counter that tells how fresh a copy is.
  static Bytes tally_of(uint32_t region) { return kFeedGroup + Bytes("tally") + std::to_string(region); }

  void increment_tally(uint32_t region) {
    client_.send(
        draw_machine_of(world_, region, dice_), "INCR " + tally_of(region),
        [this, region](const RedisReply& reply) { acknowledged_[region] += reply.is_done() ? 1 : 0; });
  }

  // -- Readers

  Duration up_to_ms(uint64_t most) {
    return Duration::micros(static_cast<int64_t>(dice_.below(most * 1'000)));
  }
  uint32_t any_region() { return static_cast<uint32_t>(dice_.below(plan_.world.regions)); }

  void add_reader(PartitionId partition, bool moves) {
    Reader& reader = readers_.emplace_back();
    reader.name = (moves ? "the moving reader of partition " : "the reader of partition ") +
                  std::to_string(raw(partition));
    reader.partition = partition;
    reader.region = any_region();
    reader.moves = moves;
    if (dice_.chance(1, 4)) reader.options.prefix = kFeedGroup;
    if (dice_.chance(1, 6)) reader.options.database = 0;
    if (dice_.chance(3, 4)) reader.options.page_size = 1 + static_cast<uint32_t>(dice_.below(4));
    reader.options.borrows_index = plan_.world.lends_feed;
    reader.options.names_only = dice_.chance(1, 8);
    reader.options.resumes_resets = dice_.chance(1, 2);
    reader.options.interval = Duration::millis(40) + up_to_ms(250);
    reader.options.behind_limit = up_to_ms(5'000);
    if (plan_.has_light_feed) {
      reader.options.interval = reader.options.interval * 6;
      if (reader.options.prefix.empty())
        reader.options.page_size = std::min(16 * reader.options.page_size, region::kChangesMax);
    }
    resume(reader, {});
    world_.at(kPlanBegins + up_to_ms(1'500), [this, &reader] { ask(reader); });
  }

  void resume(Reader& reader, const Bytes& position) {
    reader.feed.emplace(world_.topology().digest, reader.partition, routing_keys_[raw(reader.partition)],
                        reader.options);
    if (const Status resumed = reader.feed->resume(position); !resumed) fail(reader, resumed.error().message);
  }

  void interrupt(Reader& reader) {
    if (dice_.chance(1, 3)) reader.feed->mark_saved();
    if (!dice_.chance(1, 12)) return;
    reader.region = any_region();
    if (dice_.chance(1, 3)) return;
    const bool replays = dice_.chance(1, 3);
    trace(reader, replays ? "restarts from an earlier position" : "restarts");
    resume(reader, replays ? reader.feed->replay_position() : reader.feed->position());
  }

  void ask(Reader& reader) {
    if (verdict_.violation || reader.has_ended) return;
    if (reader.moves && world_.now() < plan_.ends) interrupt(reader);
    while (faults_.absent(reader.region)) {
      reader.region = any_region();
      reader.moves = reader.moves || reader.shown_by.has_value();
    }
    // The page is then often read while this write is logged, and not yet committed.
    if (world_.now() < plan_.ends && dice_.chance(1, 12)) increment_tally(reader.region);
    reader.owed = acknowledged_[reader.region];
    const region::Request request = reader.feed->request(world_.now());
    world_.request(draw_machine_of(world_, reader.region, dice_), region::Request(request),
                   [this, &reader, request](const region::Response* response) {
                     if (response != nullptr) receive(reader, request, *response);
                     world_.at(std::max(reader.feed->due(), world_.now() + draw_pause(response != nullptr)),
                               [this, &reader] { ask(reader); });
                   });
  }

  // Pauses let writes fall between the pages of one key, or of one dump.
  Duration draw_pause(bool is_connected) {
    if (!is_connected) return Duration::millis(100);
    if (world_.now() < plan_.ends)
      return up_to_ms(dice_.chance(1, 100) ? 2'000 : dice_.chance(1, 6) ? 80 : 2);
    return Duration::millis(1);
  }

  void receive(Reader& reader, const region::Request& request, const region::Response& response) {
    const auto step = reader.feed->receive(response, world_.now());
    // A new reader cannot tell a node that has just joined from a cluster that is not upgraded.
    if (!step && step.error().code == Errc::unavailable && reader.feed->position().empty()) return;
    if (!step) return fail(reader, "gives up: " + step.error().message);
    if (*step) apply(reader, **step);
    if (reader.feed->trouble()) trace(reader, reader.obstacle = reader.feed->trouble()->message);
    if (request.op != region::Op::changes || response.outcome != region::Outcome::done) return;
    const region::ChangePage page = *region::change_page_of(response);
    judge_page(reader, region::change_query_of(request)->cursor, page);
    if (*step) reader.is_resetting = page.reset != region::ResetCause::none;
    if (*step) world_.probes().hit(Probe::feed_change, (*step)->changes.size());
    if (!*step || !(*step)->complete) return;
    const bool is_equal = judge_copy(reader, page);
    judge_freshness(reader);
    reader.has_ended = is_equal && (*step)->asked_at >= converged_at_;
  }

  void apply(Reader& reader, const region::FeedStep& step) {
    if (!step.reset.empty()) {
      const std::string cause(step.reset);
      trace(reader, "resets: " + cause);
      ++counts_["resets, " + cause];
      reader.copy.clear();
      reader.named.clear();
    }
    for (auto& [key, held] : reader.copy) held.expire(step.time_ms);
    for (const region::Change& change : step.changes) {
      const Key& key = change.piece.key;
      if (!reader.selects(key)) fail(reader, "gets " + key.bytes() + ", which it has not selected");
      if (reader.options.names_only)
        reader.named.insert(key);
      else
        reader.copy[key].apply(change);
      trace(reader, "gets a change of kind " + std::to_string(static_cast<int>(change.kind)) + " for " +
                        key.bytes() + " with " + std::to_string(change.piece.items.size()) + " items at " +
                        std::to_string(step.time_ms));
    }
  }

  void trace(const Reader& reader, const std::string& what) {
    world_.on_line(world_.now(), world_.machine(reader.region, 0), LogLevel::info, reader.name + " " + what);
  }

  // -- The judge

  void fail(const Reader& reader, const std::string& what) {
    verdict_.fail("at " + std::to_string(world_.now().ns / 1'000'000) + " ms, " + reader.name + " " + what);
  }

  // A coordinator whose clock is behind does not bring back what has expired in the copy.
  static uint64_t latest_time_ms(const region::ChangePage& page) {
    const region::FeedCursor cursor = *region::decode_feed_cursor(page.cursor);
    return crdt::Lead{cursor.lead_ms}.to_real(cursor.time_ms);
  }

  void note_page(const crdt::Replica& data, const region::Response& response) {
    const auto page = region::change_page_of(response);
    has_seen_lead_ = has_seen_lead_ || data.lead().ms > 0;
    if (!page || !page->complete) return;
    if (data.is_half_merged()) return verdict_.fail("a complete page is read while an update is half merged");
    truths_[page->cursor] = read_true_keys(data, latest_time_ms(*page));
  }

  void judge_page(Reader& reader, const Bytes& asked_with, const region::ChangePage& page) {
    if (page.behind) {
      if (reader.shown_by == reader.region) fail(reader, "has seen updates that its region has lost since");
      return;
    }
    const std::optional<uint32_t> earlier_region = std::exchange(reader.shown_by, reader.region);
    if (asked_with.empty()) {
      if (!reader.is_resetting && !reader.moves) fail(reader, "has given up its cursor");
      return;
    }
    const region::FeedCursor before = *region::decode_feed_cursor(asked_with);
    const crdt::DotSet shown = region::decode_feed_cursor(page.cursor)->shown;
    judge_commit(reader, crdt::minus(world_.facts().without_fillers(reader.partition, shown), before.shown));
    if (page.reset == region::ResetCause::none) {
      if (earlier_region != reader.region) ++counts_["moves without a reset"];
    } else if (!has_cause(reader, page, before)) {
      fail(reader, std::string("is reset needlessly: ") + to_string(page.reset));
    }
  }

  bool has_damage() const { return world_.probes().count(Probe::partition_reset) > 0; }

  // Entries are kept for an hour of the cluster's time (rule 67). That time can be wrong if most clocks are,
  // or if a new process has to guess it. A change of the nodes can also turn a minority into a majority.
  bool may_have_wrong_time() const {
    const bool has_same_processes = faults_.counts().crashes == 0 && world_.revision().number == 0;
    return 2 * plan_.clocks_off_s >= 3'600 &&
           (has_fault(plan_, FaultKind::wall_clock) || (plan_.clock_jumps && !has_same_processes));
  }

  bool has_cause(const Reader& reader, const region::ChangePage& page,
                 const region::FeedCursor& before) const {
    // A loan is lost whenever the reader reaches another process, or has paused for long.
    if (plan_.world.lends_feed) return true;
    const region::ResetCause cause = page.reset;
    const Actor server = region::decode_feed_cursor(page.cursor)->node;
    const crdt::DotSet& done = before.done;
    const bool has_moved = server != before.node || !before.reordered.empty();
    if (cause == region::ResetCause::repaired)
      return world_.facts().may_have_repaired(server.node, reader.partition);
    if (cause == region::ResetCause::clock) return has_seen_lead_ || may_have_wrong_time();
    if (cause == region::ResetCause::trimmed)
      return plan_.world.feed_bytes_max < kAmpleFeedBytes || has_fault(plan_, FaultKind::full_disk) ||
             may_have_wrong_time();
    return cause == region::ResetCause::synced &&
           (!done.covers(world_.facts().brought_by_syncs(reader.region, reader.partition)) ||
            has_lost_update(reader, done) || (has_moved && world_.probes().count(Probe::range_fenced) > 0));
  }

  uint32_t count_holders(const Reader& reader, const Dot& dot) const {
    uint32_t holders = 0;
    const auto has = [&](uint32_t machine) {
      return world_.facts().synced(machine, reader.partition).contains(dot);
    };
    for (uint32_t i = 0; i < plan_.world.nodes; ++i) {
      const uint32_t machine = world_.machine(reader.region, i);
      holders += has(machine) || (plan_.world.clones && has(world_.clone_of(machine))) ? 1 : 0;
    }
    return holders;
  }

  // A fold also covers the updates that were lost with a given-up region (rule 38). No page shows them.
  bool is_folded_away(const Reader& reader, const Dot& dot) const {
    const Update* update = world_.facts().find(reader.partition, dot);
    return update != nullptr && world_.probes().count(Probe::fold) > 0 && faults_.lost(update->region) &&
           !world_.has_region(update->region) && count_holders(reader, dot) == 0;
  }

  // A reader that has seen a lost update in its region needs a reset, or its copy would keep that update.
  bool has_lost_update(const Reader& reader, const crdt::DotSet& done) const {
    bool found = false;
    done.each([&](const Dot& dot) {
      found = found || is_folded_away(reader, dot);
      return !found;
    });
    return found;
  }

  void judge_commit(const Reader& reader, const crdt::DotSet& shown) {
    if (faults_.memory_was_lost() || has_damage()) return;
    shown.each([&](const Dot& dot) {
      const bool is_lost = world_.facts().find(reader.partition, dot) == nullptr;
      if (count_holders(reader, dot) < world_.least_w() && !is_lost)
        fail(reader, "sees the uncommitted update " + to_string(dot));
      return true;
    });
  }

  void judge_freshness(Reader& reader) {
    const Key key(tally_of(reader.region));
    if (world_.topology().placement.place(key).partition != reader.partition) return;
    const auto& items = reader.copy[key].items;
    if (reader.owed > (items.empty() ? 0 : std::stoull(items.begin()->second.values.front().value)))
      fail(reader, "has a complete page that lacks an acknowledged write");
  }

  // Returns whether the copy is equal without any exception.
  bool judge_copy(Reader& reader, const region::ChangePage& page) {
    TrueKeys& truths = truths_.at(page.cursor);
    const uint64_t time_ms = latest_time_ms(page);
    for (const Key& key : std::exchange(reader.named, {})) reader.copy[key] = truths[key].present;
    for (const auto& [key, truth] : truths)
      if (reader.selects(key)) reader.copy.try_emplace(key);
    bool is_equal = true;
    for (const auto& [key, copied] : reader.copy) {
      CopiedKey held = copied;
      held.expire(time_ms);
      const TrueKey& truth = truths[key];
      if (held == truth.present) continue;
      is_equal = false;
      reader.obstacle = "differs in " + key.bytes() + " of database " + std::to_string(key.database()) +
                        " at " + std::to_string(time_ms) + "\n    copy:      " + describe(held) +
                        "\n    partition: " + describe(truth.present);
      trace(reader, reader.obstacle);
      // A coordinator reports a partial expiry only when its own clock has reached that time.
      if (page.time_ms == time_ms || !truth.is_explained_by_expiry(held)) fail(reader, reader.obstacle);
    }
    ++(is_equal ? verdict_.judged : counts_["pages of a slow clock"]);
    return is_equal;
  }

  World& world_;
  const Plan& plan_;
  const Faults& faults_;
  Prng dice_;
  const std::vector<Key> routing_keys_ = region::routing_keys(world_.topology().placement);
  std::deque<Reader> readers_;
  std::map<Bytes, TrueKeys> truths_;  // The keys of this map are the cursors of complete pages.
  bool has_seen_lead_ = false;
  RedisClient client_{world_};
  std::map<uint32_t, uint64_t> acknowledged_;  // This counts each region's increments of its tally.
  std::map<std::string, uint64_t> counts_;
  Instant converged_at_ = Instant::never();
  Verdict verdict_{"feed"};
};

}  // namespace

void plan_feed_story(Plan& plan) {
  Prng dice(plan.seed ^ 0x7472696d);
  plan.world.feed_bytes_max = dice.chance(1, 4) ? 512U << dice.below(4) : kAmpleFeedBytes;
  plan.world.lends_feed = dice.chance(1, 4);
}

std::function<std::vector<Verdict>()> begin_feed_story(World& world, const Plan& plan, const Faults& faults) {
  return [story = std::make_shared<FeedStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim
