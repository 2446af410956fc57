// Saves and writes back the moved data of a given-up region (tools/atoll/topology/moved_data.h).

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <set>
#include <thread>
#include <unordered_set>

#include "crdt/base/siphash.h"
#include "region/request/moved_data.h"
#include "region/request/versioned.h"
#include "tools/atoll/topology/moved_data.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "topology/format.h"
#include "topology/places.h"

namespace atolldb::tools::backup {
namespace {

constexpr uint32_t kMovedDataRetryMs = 60'000, kMovedDataPageMs = 10'000;
constexpr std::chrono::milliseconds kMovedDataPause{200};

// Recovers the moved data of one given-up region.
class MovedDataRecovery {
 public:
  MovedDataRecovery(const Cluster& cluster, const topology::RegionState& origin, Recovered& result)
      : cluster_(cluster), origin_(origin), result_(result) {}

  Status run(const std::vector<NodeNumber>& holders, const RecoveryOptions& options) {
    for (const NodeNumber node : holders)
      if (Status asked = ask_for_repair(node); !asked) return asked;
    const bool has_copies = std::ranges::any_of(repairs_, &region::KeptRepair::has_rows);
    const bool is_needed = has_copies && !region::have_all_additions_arrived(repairs_, origin_.safe_ms);
    if (has_copies) std::cerr << describe_plan(is_needed, options.only_saves) << "\n";
    if (options.dry_run) return ok();
    Status status = is_needed && options.confirm ? options.confirm() : ok();
    for (size_t i = 0; i < nodes_.size() && is_needed && status; ++i) status = save(nodes_[i], repairs_[i]);
    if (status && !options.only_saves) status = write_back();
    // A repeated command still needs the nodes that supersede the copies of others.
    for (const bool is_direct : {false, true})
      for (size_t i = 0; i < nodes_.size() && status; ++i)
        if (repairs_[i].paths.contains(static_cast<char>(region::SyncPath::direct)) == is_direct)
          status = drop(nodes_[i]);
    return status;
  }

 private:
  struct SavedFile {
    std::string path;
    std::set<Key, KeyLess> new_keys;  // No earlier file has the same content for these keys.
  };

  std::string describe_plan(bool is_needed, bool only_saves) const {
    const std::string subject =
        "The unfinished repair from region " + cluster_.revision().file.region(origin_.region).name;
    if (!is_needed) return subject + " has lost no data, because all additions of its moves have arrived.";
    return subject + " has removed moved data. This command saves that data in the current folder" +
           (only_saves ? "." : ", and writes it back where it was.");
  }

  region::Request request_for(region::Op op) const {
    return {.op = op, .value = std::to_string(raw(origin_.region))};
  }

  Status ask_for_repair(NodeNumber node) {
    const auto response = ask(node, request_for(region::Op::moved_data));
    if (!response) return response.error();
    if (response->value.empty()) return ok();
    auto repair = region::decode_versioned<region::KeptRepair>(region::KeptRepair::kVersion, response->value,
                                                               "a repair");
    if (!repair) return repair.error();
    nodes_.push_back(node);
    repairs_.push_back(std::move(*repair));
    return ok();
  }

  // Replicas usually keep the same data, so a node gets a file only if it has something new.
  Status save(NodeNumber node, const region::KeptRepair& repair) {
    if (!repair.has_rows) return ok();
    const topology::Topology& topology = cluster_.topology();
    SavedFile saved{std::filesystem::absolute("moved-data-" + std::to_string(began_ms_) + "-" +
                                              cluster_.name_of(node) + ".backup"),
                    {}};
    auto file = File::draft(saved.path);
    if (!file) return file.error();
    BackupWriter writer(*file, {topology.cluster, topology.digest, cluster_.region().name, began_ms_, {}, {}},
                        topology::format(topology), nullptr, {});
    Meter meter("saving moved data");
    uint64_t digest = 0;
    Status status = visit_lines(node, repair, [&](Line&& line) {
      meter.advance_to(line.piece.hash);
      digest = siphash24(topology.placement.seed, std::to_string(digest) + region::encode(line.piece));
      if (!line.more && digests_.insert(std::exchange(digest, 0)).second)
        saved.new_keys.insert(line.piece.key);
      if (!line.more) meter.count_key();
      return writer.add(line);
    });
    meter.finish();
    if (!status || saved.new_keys.empty()) return status;
    if (const auto ended = writer.finish(wall_now_ms(), {}); !ended) return ended.error();
    if (status = file->publish(); !status) return status;
    std::cerr << "Saved the moved data of " << counted(saved.new_keys.size(), "key") << " in " << saved.path
              << "\n";
    result_.files.push_back(saved.path);
    files_.push_back(std::move(saved));
    return ok();
  }

  // The survivors have had all increments that the copies include, so the numbers may go beneath later
  // increments.
  Status write_back() {
    if (files_.empty()) return ok();
    Meter meter("writing back");
    Loader loader(cluster_, {.trusts_contexts = ~DatabaseSet(), .time_ms = began_ms_}, meter);
    for (const SavedFile& saved : files_)
      if (Status loaded = load_file(saved, loader, meter); !loaded) return loaded;
    meter.finish();
    const Tally& tally = loader.tally();
    for (const std::string& warning : tally.warnings) std::cerr << "warning: " << warning << "\n";
    result_.written += tally[Fate::written];
    result_.left += tally[Fate::kept];
    std::cerr << "Wrote data back to " << counted(tally[Fate::written], "key") << ", and left "
              << counted(tally[Fate::kept], "key")
              << " with newer content unchanged. `atoll export --from FILE` prints all saved data.\n";
    if (tally[Fate::refused] == 0) return ok();
    return {Errc::refused, "the nodes have refused " + counted(tally[Fate::refused], "key") +
                               "; --only-save does without them"};
  }

  Status drop(NodeNumber node) const {
    const auto response = ask(node, request_for(region::Op::drop_moved_data));
    return response ? ok() : Status(response.error());
  }

  // A node refuses to describe its repair until it has settled the region's transactions.
  Result<region::Response> ask(NodeNumber node, const region::Request& request) const {
    for (const Instant end = monotonic_now() + Duration::millis(kMovedDataRetryMs);;) {
      region::Response response = std::move(cluster_.ask({node}, request, kMovedDataPageMs).front());
      if (response.outcome == region::Outcome::done) return response;
      if (!may_pass(response.code) || monotonic_now() > end)
        return {response.code, cluster_.name_of(node) + ": " + response.message};
      std::this_thread::sleep_for(kMovedDataPause);
    }
  }

  // Only the next piece tells whether a key goes on, so each line is held back until then.
  Status visit_lines(NodeNumber node, const region::KeptRepair& repair, const LineVisitor& visit) const {
    std::optional<Line> held;
    region::Request request = request_for(region::Op::moved_data);
    request.args = {
        {}, region::encode_versioned(region::KeptRepair::kVersion, superseded_copies(repair, repairs_))};
    while (true) {
      const Result<region::Response> page = ask(node, request);
      if (!page) return page.error();
      for (const Bytes& bytes : page->values) {
        auto piece = region::decode_piece(bytes);
        if (!piece) return piece.error();
        if (held) held->more = held->piece.key == piece->key;
        if (Status visited = held ? visit(std::move(*held)) : ok(); !visited) return visited;
        held = Line{.piece = std::move(*piece)};
      }
      if (page->value.empty()) return held ? visit(std::move(*held)) : ok();
      request.args.front() = page->value;
    }
  }

  Status load_file(const SavedFile& saved, Loader& loader, Meter& meter) const {
    const auto chain = Chain::open({saved.path});
    if (!chain) return chain.error();
    const Source source = [&chain](const LineVisitor& visit) { return chain->walk(visit); };
    Survey survey(cluster_);
    Status status = source([&survey](Line&& line) {
      survey.add(line);
      return ok();
    });
    if (status) status = check_write_rights(cluster_, survey, source);
    if (!status) return status;
    const auto is_new = [&saved](KeyView key) { return saved.new_keys.contains(key); };
    const auto skipped = load(source, survey, loader, meter, is_new);
    return skipped ? ok() : Status(skipped.error());
  }

  const Cluster& cluster_;
  const topology::RegionState& origin_;
  Recovered& result_;
  const uint64_t began_ms_ = wall_now_ms();
  std::vector<NodeNumber> nodes_;
  std::vector<region::KeptRepair> repairs_;  // These are in the order of `nodes_`.
  std::unordered_set<uint64_t> digests_;     // Each stands for the content of one saved key.
  std::vector<SavedFile> files_;
};

Status recover_of_region(const KnownCluster& survivors, const Statuses& statuses,
                         const topology::RegionState& origin, const RecoveryOptions& options,
                         Recovered& result) {
  std::vector<NodeNumber> holders;
  bool has_copies = false;
  for (const auto& [node, status] : statuses)
    for (const auto& repair : status.value("moved_data", nlohmann::ordered_json::array())) {
      if (repair.value("id", -1) != raw(origin.region)) continue;
      holders.push_back(node);
      has_copies = has_copies || repair.value("has_copies", false);
    }
  if (holders.empty()) return ok();
  if (statuses.size() < survivors.topology().nodes.size())
    std::cerr << "warning: nodes that do not answer may keep further moved data, which `atoll status` shows "
                 "when they return\n";
  const auto cluster = Cluster::connect(survivors, {}, kMovedDataRetryMs);
  const Status status =
      cluster ? MovedDataRecovery(*cluster, origin, result).run(holders, options) : cluster.error();
  // A user who only operates the cluster may give a region up, as long as there is nothing to read.
  return !status && status.error().code == Errc::forbidden && !has_copies ? ok() : status;
}

}  // namespace

Result<Recovered> recover_moved_data(const KnownCluster& known, const topology::Revision& now,
                                     const RecoveryOptions& options) {
  Recovered result;
  if (now.changes_regions()) return result;
  const KnownCluster survivors = known.with(without_empty_places(now.target()));
  const Statuses statuses = survivors.statuses();
  for (const topology::RegionState& origin : now.regions)
    if (const Status status =
            origin.given_up ? recover_of_region(survivors, statuses, origin, options, result) : ok();
        !status)
      return {status.error().code,
              status.error().message +
                  "\nThe region is given up, but the nodes still keep the data of its unfinished moves. Run "
                  "`atoll "
                  "region recover` in a writable folder, and as a user who may read and write all keys"};
  return result;
}

}  // namespace atolldb::tools::backup
