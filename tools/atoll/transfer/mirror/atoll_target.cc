// Another cluster as the target of an export. The keys are written as a restore writes them, so they keep
// their siblings and the lanes of their streams, and the cluster may have any shape.

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "tools/atoll/connect/node_calls.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/mirror/doubts.h"
#include "tools/atoll/transfer/mirror/named_keys.h"
#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::exporting {
namespace {

constexpr size_t kListedAtOnce = 500;

class AtollTarget final : public Target {
 public:
  AtollTarget(Cluster cluster, const backup::Arguments& arguments, const std::string& file)
      : cluster_(std::move(cluster)), arguments_(arguments), name_("the cluster of " + file) {
    survey_.witnesses.add_all(arguments.selection);
  }

  std::string name() const override { return name_; }
  const backup::Selection& selection() const override { return arguments_.selection; }

  Status connect() override {
    while (loader_ && !loader_->finish()) continue;
    loader_.reset();
    return named(backup::check_right_to_delete(cluster_, selection().prefix, "--follow"));
  }

  Result<std::vector<Key>> check() override {
    std::vector<Key> keys;
    for (const Bytes& full_name : doubts_.ask_nodes()) keys.push_back(key_named(full_name));
    return keys;
  }

  Result<std::vector<std::string>> confirm() override {
    if (doubts_.empty()) return std::vector<std::string>();
    return std::vector{"a node of " + name_ +
                       " has left writes unanswered. If the node is paused, kill it instead of resuming it, "
                       "because it could still apply these writes"};
  }

  void await_replication() override { backup::await_other_regions(arguments_, cluster_, survey_); }

  Status list(const migration::NamesVisitor& visit) override {
    std::array<std::vector<Bytes>, kDatabases> batches;
    backup::KeyCounter counter;
    Status visited = ok();
    const auto dumped = backup::dump(cluster_, selection(), silent_, [&](backup::Line&& line) {
      const uint8_t database = line.piece.key.database();
      std::vector<Bytes>& names = batches[database];
      if (counter.add(line)) names.push_back(line.piece.key.bytes());
      if (names.size() == kListedAtOnce) visited = visit(database, std::exchange(names, {}));
      return visited;
    });
    if (visited && !dumped) return named(dumped.error());
    for (uint8_t database = 0; visited && database < kDatabases; ++database)
      if (!batches[database].empty()) visited = visit(database, batches[database]);
    return visited;
  }

  Result<std::vector<migration::Fingerprint>> fingerprints(std::span<const Key> keys) override {
    std::vector<migration::Fingerprint> prints(keys.size());
    const Status read = named(reader_.read(keys, [&prints](size_t index, KeyContent&& content) {
      prints[index] = content.fingerprint();
      return ok();
    }));
    if (!read) return read.error();
    return prints;
  }

  Result<Bytes> read_string(const Key& key) override {
    region::Response response =
        cluster_.client().call({.op = region::Op::get, .key = key, .deadline_ms = cluster_.retry_limit_ms()});
    if (response.outcome != region::Outcome::done) return named(cluster_.failure(response)).error();
    return std::move(response.value);
  }

  Status write(KeyContent& key) override {
    if (!key.exists()) return named(loader().remove(key.key()));
    return key.drain([this](crdt::Piece&& piece) { return named(loader().put(std::move(piece))); });
  }

  Status flush() override {
    if (!loader_) return ok();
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

  backup::Loader& loader() {
    if (loader_) return *loader_;
    const backup::Loader::Options options{
        .replaces = true, .time_ms = wall_now_ms(), .on_unanswered = [this](KeyView key) {
          doubts_.add(full_name_of(key));
        }};
    return loader_.emplace(cluster_, options, silent_);
  }

  const Cluster cluster_;
  const backup::Arguments& arguments_;
  const std::string name_;
  const NamedKeys reader_{cluster_, arguments_.selection, false};
  backup::Survey survey_{cluster_};
  migration::Doubts doubts_{cluster_};
  backup::Meter silent_{"exporting", 0, backup::Meter::Shown::no};
  std::optional<backup::Loader> loader_;  // One loader serves from one flush() to the next.
};

// Two clusters may have the same name, seed and placement, so the keys of their nodes decide.
bool are_one_cluster(const topology::Topology& a, const topology::Topology& b) {
  return a.digest == b.digest && std::ranges::any_of(a.nodes, [&b](const topology::Node& node) {
           return std::ranges::count(b.nodes, node.public_key, &topology::Node::public_key) > 0;
         });
}

}  // namespace

Result<std::unique_ptr<Target>> open_cluster(const backup::Arguments& arguments, const ExportOptions& options,
                                             const Cluster& source) {
  const auto file = topology::load(options.target);
  if (!file)
    return {file.error().code,
            file.error().message + "\n--follow takes a topology file, or a URL such as redis://HOST:PORT."};
  client::Options client;
  client.region = options.target_region;
  client.key_file = options.target_key.empty() ? key_beside(options.target) : options.target_key;
  if (client.key_file.empty()) client.key_file = key_file();
  client.wait_for_nodes = true;
  auto cluster = Cluster::connect(*file, client, source.retry_limit_ms());
  if (!cluster)
    return {cluster.error().code, "in the cluster of " + options.target + ": " + cluster.error().message};
  if (are_one_cluster(cluster->topology(), source.topology()))
    return {Errc::invalid, "found the source itself in " + options.target +
                               ", expected another cluster; -t names the source"};
  return std::unique_ptr<Target>(
      std::make_unique<AtollTarget>(std::move(*cluster), arguments, options.target));
}

}  // namespace atolldb::tools::exporting
