// A cluster as the target of a mirror. The keys are written as a restore writes them, so they keep
// their siblings and the lanes of their streams, and the cluster may have any shape.
//
// Two copies of one key are never in flight together. Each copy is a conditional write, so a copy that a
// failover has lost cannot come back with the failed node.

#include <optional>
#include <unordered_set>
#include <utility>

#include "region/request/request_own_keys.h"
#include "tools/atoll/transfer/cluster/eviction_check.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/mirror/doubts.h"
#include "tools/atoll/transfer/mirror/name_scan.h"
#include "tools/atoll/transfer/mirror/named_keys.h"
#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kListedAtOnce = 500, kKeysBetweenFlushes = 20'000;
// Each request to a stretched cluster crosses sites, so many requests share a round trip.
constexpr size_t kComparedInFlight = 4096;
constexpr uint32_t kListedPartitions = 24;

class AtollTarget final : public Target {
 public:
  AtollTarget(const Cluster& cluster, std::string name, const backup::Arguments& arguments,
              const backup::Selection& selection, backup::Meter& meter)
      : cluster_(cluster),
        name_(std::move(name)),
        arguments_(arguments),
        selection_(selection),
        meter_(meter) {}

  std::string name() const override { return name_; }
  bool is_cached(KeyView key) const override {
    return cluster_.topology().cache_bytes_max(key.database()) > 0;
  }
  bool ask_if_evicting(KeyView key) override { return evictions_.ask(key.database()); }
  const backup::Selection& selection() const override { return selection_; }

  Status connect() override {
    while (loader_ && !loader_->finish()) continue;
    loader_.reset();
    if (Status alive = named(cluster_.check_alive()); !alive) return alive;
    for (const Bytes& prefix : selection_.prefixes())
      if (Status may = named(backup::check_right_to_delete(cluster_, prefix, "--follow")); !may) return may;
    return ok();
  }

  Result<std::vector<Key>> check() override {
    if (Status alive = named(cluster_.check_alive()); !alive) return alive.error();
    if (Status same = named(cluster_.check_same_caches()); !same) return same.error();
    const auto keys = doubts_.ask_nodes();
    return std::vector<Key>(keys.begin(), keys.end());
  }

  Result<std::vector<std::string>> confirm() override {
    std::vector<std::string> warnings;
    for (const topology::DatabaseSettings& one : cluster_.topology().databases)
      if (selection_.has_database(one.number) && evictions_.ask(one.number))
        warnings.push_back("database " + std::to_string(one.number) + " of " + name_ +
                           " is a cache, so the keys that it lacks count as evicted, and not as differences");
    if (!doubts_.empty())
      warnings.push_back(
          "a node of " + name_ +
          " has left writes unanswered. If the node is paused, kill it instead of resuming it, "
          "because it could still apply these writes");
    return warnings;
  }

  bool await_replication() override {
    const auto current = cluster_.current();
    const Cluster& cluster = current ? *current : cluster_;
    backup::Survey survey(cluster);
    survey.witnesses.add_all(selection_);
    return backup::await_other_regions(arguments_, cluster, survey);
  }

  Result<std::vector<uint64_t>> ends(Keys keys) override {
    auto found = look_up(cluster_, keys, "write");
    if (!found) return named(found.error()).error();
    return found;
  }

  Status list(const PageVisitor& visit) override {
    std::vector<Key> keys;
    std::vector<uint64_t> key_ends;
    backup::KeyCounter counter;
    backup::Meter silent("listing", 0, backup::Meter::Shown::no);
    Status visited = ok();
    const auto add = [&](backup::Line&& line) {
      if (!counter.add(line)) return ok();
      keys.push_back(line.piece.key);
      key_ends.push_back(end_of(line.piece.until_ms));
      if (keys.size() == kListedAtOnce) visited = visit(std::exchange(keys, {}), std::exchange(key_ends, {}));
      return visited;
    };
    const auto dumped =
        backup::dump(cluster_, selection_, silent, add, {.partitions_in_flight = kListedPartitions});
    if (!visited) return visited;
    return dumped ? visit(keys, key_ends) : named(dumped.error());
  }

  Status list_names(const KeysVisitor& visit) override {
    Status visited = ok();
    const Status scanned = scan_names(cluster_, selection_, [&](Keys keys) { return visited = visit(keys); });
    return visited ? named(scanned) : visited;
  }

  Result<std::vector<Fingerprint>> fingerprints(Keys keys) override {
    std::vector<Fingerprint> prints(keys.size());
    const Status read = named(reader_.read(keys, [&prints](size_t index, KeyContent&& content) {
      prints[index] = content.fingerprint();
      return ok();
    }));
    if (!read) return read.error();
    return prints;
  }

  Result<Bytes> read_string(const Key& key, size_t) override {
    return call({.op = region::Op::get, .key = key});
  }

  Status update_string(const Key& key, const Bytes& value) override {
    const auto reply =
        call({.op = region::Op::set, .key = key, .value = value, .condition = region::Condition::present});
    return reply ? ok() : reply.error();
  }

  Status write(KeyContent& key) override {
    // A name that is free in the source's database may be reserved in database 0.
    if (region::is_own(key.key()))
      return key.exists()
                 ? named({Errc::refused,
                          "the name " + backup::key_text(key.key()) +
                              " is reserved in database 0: rename the key, or choose another database"})
                 : ok();
    const size_t hash = KeyHash()(key.key());
    if (sent_.contains(hash) || sent_.size() >= kKeysBetweenFlushes)
      if (Status flushed = flush(); !flushed) return flushed;
    sent_.insert(hash);
    if (!key.exists()) return named(loader().remove(key.key()));
    const Status sent =
        key.drain([this](crdt::Piece&& piece) { return named(loader().put(std::move(piece))); });
    return sent ? named(loader().end_key()) : sent;
  }

  Status flush() override {
    if (!loader_) return ok();
    sent_.clear();
    if (Status finished = named(loader_->finish()); !finished) return finished;
    const backup::Tally tally = loader_->tally();
    loader_.reset();
    if (tally[backup::Fate::refused] == 0) return ok();
    return named({Errc::refused, joined(tally.warnings, {}, "\n")});
  }

 private:
  // Both clusters may have regions and nodes of the same names.
  Status named(const Status& status) const {
    return status ? status : Error{status.error().code, "in " + name_ + ": " + status.error().message};
  }

  Result<Bytes> call(region::Request&& request) const {
    request.deadline_ms = cluster_.retry_limit_ms();
    region::Response response = cluster_.client().call(std::move(request));
    if (response.outcome != region::Outcome::done) return named(cluster_.failure(response)).error();
    return std::move(response.value);
  }

  backup::Loader& loader() {
    if (loader_) return *loader_;
    const backup::Loader::Options options{.replaces = true,
                                          .time_ms = wall_now_ms(),
                                          .on_unanswered = [this](KeyView key) { doubts_.add(key); }};
    return loader_.emplace(cluster_, options, meter_);
  }

  const Cluster& cluster_;
  backup::EvictionCheck evictions_{cluster_};
  const std::string name_;
  const backup::Arguments& arguments_;
  const backup::Selection& selection_;
  backup::Meter& meter_;
  const NamedKeys reader_{cluster_, selection_, false, kComparedInFlight};
  Doubts doubts_{cluster_};
  std::optional<backup::Loader> loader_;  // One loader serves from one flush() to the next.
  std::unordered_set<size_t> sent_;       // These are the hashes of the loader's keys.
};

}  // namespace

std::unique_ptr<Target> open_cluster(const Cluster& cluster, std::string name,
                                     const backup::Arguments& arguments, const backup::Selection& selection,
                                     backup::Meter& meter) {
  return std::make_unique<AtollTarget>(cluster, std::move(name), arguments, selection, meter);
}

}  // namespace atolldb::tools::migration
