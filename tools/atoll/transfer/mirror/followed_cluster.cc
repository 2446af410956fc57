// One region of a cluster as the source of a mirror. The change feed reports the changed names, and its
// cursors serve as bookmarks.

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "tools/atoll/transfer/cluster/eviction_check.h"
#include "tools/atoll/transfer/cluster/feed_reader.h"
#include "tools/atoll/transfer/cluster/witnesses.h"
#include "tools/atoll/transfer/mirror/named_keys.h"
#include "tools/atoll/transfer/mirror/source.h"

namespace atolldb::tools::migration {
namespace {

constexpr Duration kFeedInterval = Duration::millis(500);
// A key that changes many times while the source listens is copied once.
constexpr Duration kListenMin = Duration::millis(50), kListenMax = Duration::seconds(1);
constexpr size_t kHeardWeightMax = 50'000;
constexpr Duration kTroubleShownAfter = Duration::seconds(3);
// A region that lacks reported writes for this long counts as having lost them.
constexpr Duration kLackingWritesLimit = Duration::seconds(10);

class FollowedCluster final : public Source {
 public:
  FollowedCluster(const Cluster& cluster, const backup::Arguments& arguments,
                  const backup::Selection& selection, bool drops_field_ttls, backup::Meter& meter)
      : cluster_(cluster),
        arguments_(arguments),
        selection_(selection),
        drops_field_ttls_(drops_field_ttls),
        meter_(meter) {}

  std::string name() const override { return "the source"; }
  bool is_cached(KeyView key) const override {
    return cluster_.topology().cache_bytes_max(key.database()) > 0;
  }
  bool ask_if_evicting(KeyView key) override { return evictions_.ask(key.database()); }
  Result<std::vector<uint64_t>> ends(Keys keys) override { return look_up(cluster_, keys, "read"); }
  Result<std::vector<std::string>> confirm() override { return std::vector<std::string>(); }

  Status start(Console& console) override {
    console_ = &console;
    has_lost_writes_ = is_broken_ = false;
    has_gap_.resize(parts());
    moved_at_.resize(parts());
    if (Status alive = cluster_.check_alive(); !alive) return alive;
    const auto cursors = feed::FeedReader::present_cursors(cluster_, reading());
    if (!cursors) return cursors.error();
    auto opened = feed::FeedReader::open(cluster_, reading(), *cursors);
    if (!opened) return opened.error();
    feed_ = std::make_unique<feed::FeedReader>(std::move(*opened));
    bookmark_ = *cursors;
    backlog().reset(1);
    return ok();
  }

  Result<Heard> listen(const std::vector<bool>& ignored) override {
    Heard heard;
    size_t weight = 0;
    bool has_folded = false;
    const feed::FeedSink sink = [&](region::FeedStep&& step) {
      if (!step.reset.empty()) heard.gaps.push_back(note_gap(step));
      has_folded |= step.has_folded && step.reset.empty();
      if (ignored[raw(step.partition)]) return ok();
      for (const region::Change& change : step.changes) {
        if (!selection_.has(change.piece.key)) continue;
        weight += key_weight(change.piece.key);
        backlog().add(name_of(change.piece.key));
      }
      return ok();
    };
    for (const Instant began = monotonic_now();;) {
      if (Status polled = feed_->poll(sink, kListenMin); !polled) return polled.error();
      if ((weight >= kHeardWeightMax || has_listened_since(began)) && !is_behind()) break;
    }
    // The bookmark must pass each fold even without writes, because a later gap would hide the fold's entry.
    if (Status advanced = has_folded ? check_reads({}) : ok(); !advanced) return advanced.error();
    if (const auto until = feed_->complete_until()) backlog().note_heard(0, *until);
    const std::optional<Error> trouble = feed_->trouble(kTroubleShownAfter);
    if (!std::exchange(is_troubled_, trouble.has_value()) && trouble)
      console_->say(trouble->message + "; the export keeps trying");
    if (const Status alive = feed_->check_progress(); !alive)
      heard.outage = "the export " + alive.error().message;
    return heard;
  }

  Status hurry() override {
    feed_->hurry();
    return ok();
  }

  Result<std::string> await_writes() override {
    const auto current = cluster_.current();  // Regions may have come and gone since the start.
    if (!current) return current.error();
    backup::Witnesses witnesses(*current);
    witnesses.add_all(selection_);
    for (const topology::Region& other : current->topology().regions) {
      if (other.id == current->region().id || std::ranges::count(arguments_.lost_regions, other.name) > 0)
        continue;
      if (const Status arrived = witnesses.await_region(other.id); !arrived)
        return "region " + other.name + " may have writes that have not reached region " +
               cluster_.region().name + " (" + arrived.error().message +
               "). To give these writes up, run the export again with --lost-region " + other.name;
    }
    return std::string();
  }

  Bytes name_of(KeyView key) const override { return static_cast<char>(key.database()) + Bytes(key.bytes()); }

  Result<std::vector<Key>> keys_named(Names names) override {
    std::vector<Key> keys;
    for (const Bytes& changed : names)
      keys.emplace_back(changed.substr(1), static_cast<uint8_t>(changed.front()));
    return keys;
  }

  uint32_t parts() const override { return cluster_.topology().placement.partitions; }
  uint32_t part_of(KeyView key) const override {
    return raw(cluster_.topology().placement.partition_of_key(key));
  }

  Status read_keys(Keys keys, Purpose, const ContentVisitor& visit) override {
    return reader_.read(keys, [&](size_t, KeyContent&& key) {
      meter_.admit(key.outline().items);
      return visit(std::move(key));
    });
  }

  // A dump reads ahead, so it cannot pause.
  Status read_parts(uint32_t first, uint32_t end, Purpose, const ContentVisitor& visit,
                    const Pause&) override {
    const auto dumped = backup::dump(cluster_, selection_, meter_, join_lines(drops_field_ttls_, visit),
                                     {.first_partition = first, .end_partition = end});
    return dumped ? ok() : dumped.error();
  }

  // Reads outlast a restart, and may then return the content of an empty or older disk before listen() can
  // notice the loss. Reads are also ahead of listen(). Each key's partition must therefore accept the
  // bookmark and advance it to the present. The other partitions advance it only if they answer soon.
  Status check_reads(Keys keys) override {
    std::set<uint32_t> awaited;
    for (const Key& key : keys) awaited.insert(part_of(key));
    auto probe = feed::FeedReader::open(cluster_, reading(), bookmark_);
    if (!probe) return probe.error();
    const feed::FeedSink note = [&](region::FeedStep&& step) -> Status {
      if (!step.reset.empty()) note_gap(step);
      if (has_lost_writes_) return {Errc::behind, "the feed of a partition has a gap (behind)"};
      if (step.may_hide_loss) return {Errc::behind, note_gap(step).text};
      if (step.has_moved) moved_at_[raw(step.partition)] = monotonic_now();
      if (step.complete) awaited.erase(raw(step.partition));
      return ok();
    };
    const Instant soon = monotonic_now() + kFeedInterval;
    while (!probe->complete_until() && (!awaited.empty() || monotonic_now() < soon)) {
      if (Status polled = probe->poll(note, kListenMin); !polled) return polled;
      if (Status alive = probe->check_progress(); !alive) return alive;
    }
    bookmark_ = probe->cursors();
    return ok();
  }

  // The earlier coordinator may have shown a write that its successor lacks, and that no cursor has recorded.
  bool must_read_again(KeyView key, Instant read_from) const override {
    return moved_at_[part_of(key)] > read_from;
  }

  uint64_t estimate_keys(uint64_t keys, uint32_t parts_read) const override {
    return keys * parts() / parts_read;
  }

  Result<uint64_t> count_keys(uint64_t enough, uint32_t skipped) override {
    backup::Meter silent("counting", 0, backup::Meter::Shown::no);
    backup::KeyCounter counter;
    const auto dumped = backup::dump(cluster_, selection_, silent, [&](backup::Line&& line) {
      if (((skipped >> line.piece.key.database()) & 1) == 0) counter.add(line);
      return counter.keys() < enough ? ok() : Error();
    });
    if (!dumped && counter.keys() < enough) return dumped.error();
    return counter.keys();
  }

  Bytes bookmark() const override { return bookmark_; }

  Result<History> history_since(const Bytes& earlier) override {
    auto replay = feed::FeedReader::open(cluster_, reading(), earlier);
    bool may_hide_loss = false;
    if (replay && !earlier.empty() && !has_lost_writes_) {
      const Status replayed = replay->catch_up([&](region::FeedStep&& step) {
        if (!step.reset.empty()) note_gap(step);
        may_hide_loss |= step.may_hide_loss;
        return ok();
      });
      if (!replayed) return replayed.error();
      bookmark_ = replay->cursors();
    }
    const std::vector<bool> has_gap = std::exchange(has_gap_, std::vector<bool>(parts()));
    return History{.is_continuous = replay && !earlier.empty() && !has_lost_writes_ && !may_hide_loss,
                   .is_broken = std::exchange(is_broken_, false),
                   .has_lost_writes = std::exchange(has_lost_writes_, false),
                   .affects = [this, has_gap](KeyView key) -> bool { return has_gap[part_of(key)]; }};
  }

 private:
  region::ReaderOptions reading() const {
    return {.prefix = selection_.prefix,
            .database = selection_.database,
            .names_only = true,
            .dumps = false,
            .interval = kFeedInterval,
            .behind_limit = std::min(kLackingWritesLimit, Duration::millis(cluster_.retry_limit_ms()))};
  }

  Gap note_gap(const region::FeedStep& step) {
    has_lost_writes_ |= step.reset == "behind";
    is_broken_ |= step.reset == "synced" || step.reset == "repaired";
    const uint32_t part = raw(step.partition);
    has_gap_[part] = true;
    return {part,
            "the feed of partition " + std::to_string(part) + " has a gap (" + std::string(step.reset) + ")"};
  }

  bool has_listened_since(Instant began) const {
    const Duration spent = monotonic_now() - began;
    return spent >= kListenMax || (spent >= kListenMin && feed_->complete_until() >= began - kFeedInterval);
  }

  // A region that is behind may have older values than the target, so no key is copied meanwhile.
  bool is_behind() const {
    const std::optional<Error> trouble = feed_->trouble({});
    return trouble && trouble->code == Errc::behind;
  }

  const Cluster& cluster_;
  backup::EvictionCheck evictions_{cluster_};
  const backup::Arguments& arguments_;
  const backup::Selection& selection_;
  const bool drops_field_ttls_;
  backup::Meter& meter_;
  const NamedKeys reader_{cluster_, selection_, drops_field_ttls_};
  Console* console_ = nullptr;
  std::unique_ptr<feed::FeedReader> feed_;
  Bytes bookmark_;
  // These two describe the gaps since the latest history_since(), because the bookmark may have passed them.
  std::vector<bool> has_gap_;
  bool is_broken_ = false;
  std::vector<Instant>
      moved_at_;  // At these times, check_reads() last found each partition under a new epoch.
  bool is_troubled_ = false, has_lost_writes_ = false;
};

}  // namespace

std::unique_ptr<Source> follow_cluster(const Cluster& cluster, const backup::Arguments& arguments,
                                       const backup::Selection& selection, bool drops_field_ttls,
                                       backup::Meter& meter) {
  return std::make_unique<FollowedCluster>(cluster, arguments, selection, drops_field_ttls, meter);
}

}  // namespace atolldb::tools::migration
