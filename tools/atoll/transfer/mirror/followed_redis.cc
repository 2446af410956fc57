// A running Redis as the source of a mirror (docs/internals/import.md). A listener at each primary reports
// the changed names. Whatever could hide a change is an error, so this source never reports a gap.

#include <algorithm>
#include <set>
#include <utility>

#include "region/rdb/payload_reader.h"
#include "region/rdb/repeats.h"
#include "region/resp/dispatch/command.h"
#include "tools/atoll/transfer/mirror/census.h"
#include "tools/atoll/transfer/mirror/source.h"
#include "tools/atoll/transfer/mirror/stream_watch.h"
#include "tools/atoll/transfer/redis/lineage.h"
#include "tools/atoll/transfer/redis/listener.h"

namespace atolldb::tools::migration {
namespace {

bool pops_from_queue(const std::string& name) {
  const resp::Command* const command = resp::find_command(name);
  return command != nullptr && command->has(resp::Command::kPops | resp::Command::kSwaps) &&
         (command->is_in("list") || command->is_in("sorted-set"));
}

// A key that changes many times during this pause is copied once.
constexpr Duration kNoticesEvery = Duration::millis(50);
// A server may close connections that are idle.
constexpr Duration kCountEvery = Duration::millis(500);
// A primary that has been replaced, or that has given away an empty slot, sends no notice of that.
constexpr Duration kDiscoverEvery = Duration::seconds(2);

class FollowedRedis final : public Source {
 public:
  FollowedRedis(RedisSource& redis, const Cluster& target, Findings* skipped)
      : redis_(redis), target_(target), skipped_(skipped) {}

  std::string name() const override { return redis_.name(); }
  Result<std::vector<uint64_t>> ends(Keys keys) override { return look_up(redis_, keys); }
  Slack slack() const override { return redis_.has_exact_times() ? Slack::of_clocks : Slack::of_ttls; }

  Result<std::vector<std::string>> confirm() override {
    if (census_.shortfall.empty()) return census_.warnings;
    return {Errc::corrupt,
            "no cut-over: the import has not seen all keys of " + name() + ":" + census_.shortfall};
  }

  Status start(Console& console) override {
    console_ = &console;
    listeners_.clear();
    streams_ = {};
    redis_.retry_for({});
    if (Status connected = redis_.connect(); !connected) return connected;
    backlog().reset(redis_.servers().size());
    for (const Server& server : redis_.servers()) {
      auto listener = Listener::start(server, redis_.selection().prefixes(), backlog(), listeners_.size());
      if (!listener) return listener.error();
      listeners_.push_back(std::move(*listener));
    }
    auto history = redis_.ask_history();
    if (!history) return history.error();
    history_ = std::move(*history);
    positions_.clear();
    const Status located = check_reads({});
    return located ? recount() : located;
  }

  Result<Heard> listen(const std::vector<bool>&) override {
    if (const Instant now = monotonic_now(); now < next_notices_at_) sleep_for(next_notices_at_ - now);
    next_notices_at_ = monotonic_now() + kNoticesEvery;
    Status status = watch_layout();
    if (status && streams_.is_due()) status = hurry();
    if (!status) return status.error();
    return Heard();
  }

  Status hurry() override { return streams_.poll(redis_, backlog()); }

  Result<std::string> await_writes() override {
    if (const auto confirmed = redis_.confirm(); !confirmed) return confirmed.error();
    return std::string();
  }

  Bytes name_of(KeyView key) const override { return Bytes(key.bytes()); }

  // A notice names no database, so a name stands for a key in every database that is in use now.
  Result<std::vector<Key>> keys_named(Names names) override {
    if (!names.empty() || monotonic_now() >= next_count_at_)
      if (Status recounted = recount(); !recounted) return recounted.error();
    std::vector<Key> keys;
    for (const uint64_t database : std::set(redis_.databases())) {
      std::vector<Bytes> unfit;
      for (const Bytes& changed : names) {
        if (auto key = rdb::Entry{database, changed}.key())
          keys.push_back(std::move(*key));
        else
          unfit.push_back(changed);
      }
      if (Status met = fetch(redis_, database, unfit, Purpose::copy, {}); !met) return met.error();
    }
    return keys;
  }

  Status read_keys(Keys keys, Purpose purpose, const ContentVisitor& visit) override {
    return split_by_database(keys, [&](uint8_t database, Names names, std::span<const size_t>) {
      return fetch(redis_, database, names, purpose, visit);
    });
  }

  // A comparison takes a census.
  Status read_parts(uint32_t, uint32_t, Purpose purpose, const ContentVisitor& visit,
                    const Pause& pause) override {
    rdb::Repeats repeats;
    const auto read_page = [&](RedisSource& view, uint64_t database, Names listed) {
      std::vector<Bytes> names;
      for (const Bytes& one : listed)
        if (!repeats.add(database, one)) names.push_back(one);
      const Status fetched = fetch(view, database, names, purpose, visit);
      return fetched ? pause() : fetched;
    };
    if (purpose == Purpose::copy)
      return redis_.scan([&](uint64_t database, Names names) { return read_page(redis_, database, names); });
    census_ = {};
    findings_ = {};
    auto census = take_census(redis_, read_page);
    if (!census) return census.error();
    census_ = std::move(*census);
    if (skipped_ != nullptr) *skipped_ = findings_;
    return redis_.layout().check_same(census_.layout);
  }

  // A replica keeps its connections while it loads the older data of a restarted primary.
  Status check_reads(Keys) override {
    std::string positions;
    for (Server& server : redis_.servers()) {
      const auto replication = server.ask_info("replication");
      if (!replication) return replication.error();
      positions += position_text(server.run_id(), *replication);
    }
    if (!positions_.empty() && positions != positions_ && !continues_positions(positions, positions_))
      return {Errc::behind, name() + " has changed its replication history"};
    positions_ = std::move(positions);
    return ok();
  }

  uint64_t estimate_keys(uint64_t, uint32_t) const override { return keys_; }

  // Only a scan can count the keys with a prefix.
  bool counts_quickly() const override { return redis_.selection().has_all_names(); }

  Result<uint64_t> count_keys(uint64_t enough, uint32_t skipped) override {
    const auto counts = [skipped](uint64_t database) {
      return database >= kDatabases || ((skipped >> database) & 1) == 0;
    };
    uint64_t keys = 0;
    if (counts_quickly()) {
      const auto keyspace = redis_.ask_keyspace();
      if (!keyspace) return keyspace.error();
      for (const auto& [database, found] : *keyspace) keys += counts(database) ? found.keys : 0;
      return keys;
    }
    const Status scanned = redis_.scan([&](uint64_t database, Names names) {
      keys += counts(database) ? names.size() : 0;
      return keys < enough ? ok() : Error();
    });
    if (!scanned && keys < enough) return scanned.error();
    return keys;
  }

  Result<uint64_t> count_evictions() override { return redis_.count_evictions(); }

  // The statistics include the commands of scripts.
  Result<std::optional<uint64_t>> count_pops() override {
    uint64_t pops = 0;
    for (Server& server : redis_.servers()) {
      const auto info = server.ask_info("commandstats");
      if (!info) return info.error();
      for (const auto& [name, calls] : info->numbers("cmdstat_")) pops += pops_from_queue(name) ? calls : 0;
    }
    return std::optional(pops);
  }

  // Redis counts the changes of all its keys together.
  Result<std::optional<uint64_t>> count_writes() override {
    constexpr const char* kField = "rdb_changes_since_last_save";
    uint64_t writes = 0;
    bool is_known = redis_.selection().has_all_names();
    for (Server& server : redis_.servers()) {
      const auto info = server.ask_sections({"persistence", "keyspace"});
      if (!info) return info.error();
      writes += info->number(kField);
      is_known &= !info->text(kField).empty();
      for (const auto& database : info->numbers("db"))
        is_known &=
            redis_.selection().has_database(static_cast<uint64_t>(parse_integer(database.first).value_or(0)));
    }
    return is_known ? std::optional(writes) : std::nullopt;
  }

  Bytes bookmark() const override { return history_ + "\n" + positions_; }

  Result<History> history_since(const Bytes& earlier) override {
    History history{.is_continuous = continues_positions(positions_, earlier),
                    .has_restarted = redis_.has_restarted()};
    if (earlier.empty() || earlier.starts_with(history_ + "\n")) return history;
    std::vector<bool> is_new;
    for (const Server& server : redis_.servers())
      is_new.push_back(earlier.find(server.run_id()) == Bytes::npos);
    history.is_broken = true;
    history.affects = [this, is_new](KeyView key) -> bool {
      return is_new[redis_.layout().server_of(key.bytes())];
    };
    return history;
  }

 private:
  Status recount() {
    next_count_at_ = monotonic_now() + kCountEvery;
    const auto keys = redis_.count_keys();
    if (!keys) return keys.error();
    keys_ = *keys;
    return ok();
  }

  // Asking a silent Sentinel or cluster node costs a timeout, so the pause grows with the time that was
  // spent.
  Status watch_layout() {
    const Instant began = monotonic_now();
    if (began < next_discovery_at_) return ok();
    Status same = redis_.watch_layout();
    next_discovery_at_ = began + std::max(kDiscoverEvery, (monotonic_now() - began) * 10);
    return same;
  }

  // A skipped key is visited as an absent key, unless Atoll cannot even hold its name.
  Status fetch(RedisSource& view, uint64_t database, Names names, Purpose purpose,
               const ContentVisitor& visit) {
    return view.fetch(database, names, [&](size_t, const rdb::Entry& entry, BytesView payload) {
      const std::optional<Key> key = entry.key();
      KeyContent content(key.value_or(Key()), false);
      if (Status decoded = payload.empty() ? ok() : decode(entry, payload, purpose, content); !decoded)
        return decoded;
      if (purpose == Purpose::copy) streams_.note(entry, content.exists() ? payload : BytesView());
      return key ? visit(std::move(content)) : ok();
    });
  }

  Status decode(const rdb::Entry& entry, BytesView payload, Purpose purpose, KeyContent& content) {
    const auto add = [&content](crdt::Piece&& piece, bool) { return content.add(std::move(piece)); };
    const auto read = rdb::read_dump(payload, entry, limits_of(target_), add);
    if (!read) return read.error();
    const std::optional<rdb::Unfit>& unfit = *read;
    if (!unfit) return ok();
    if (skipped_ == nullptr) return appeared_unfit(entry, *unfit);
    if (purpose == Purpose::compare) findings_.add(&entry, *unfit);
    if (mentioned_.insert(unfit->obstacle).second)
      console_->say("warning: " + unfit_text(entry, *unfit) + "; all such keys are left out of the copy");
    return ok();
  }

  RedisSource& redis_;
  const Cluster& target_;
  Findings* const skipped_;
  Console* console_ = nullptr;
  std::vector<std::unique_ptr<Listener>> listeners_;
  StreamWatch streams_;
  std::string history_;    // Each event that would change this text ends the session.
  std::string positions_;  // These cover all content that has been written to the target.
  uint64_t keys_ = 0;
  Census census_;
  Findings findings_;
  std::set<rdb::Obstacle> mentioned_;
  Instant next_notices_at_, next_count_at_, next_discovery_at_;
};

}  // namespace

std::unique_ptr<Source> follow_redis(RedisSource& redis, const Cluster& target, Findings* skipped) {
  return std::make_unique<FollowedRedis>(redis, target, skipped);
}

}  // namespace atolldb::tools::migration
