// Saves and writes back the moved data of a given-up region (tools/atoll/topology/moved_data.h).

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <set>
#include <thread>
#include <unordered_set>

#include "crdt/base/siphash.h"
#include "tools/atoll/topology/moved_data.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "topology/format.h"
#include "topology/places.h"

namespace atolldb::tools::backup {
namespace {

constexpr uint32_t kMovedDataRetryMs = 60'000, kMovedDataPageMs = 10'000;
constexpr std::chrono::milliseconds kMovedDataPause{200};

std::vector<NodeNumber> find_holders_of_moved_data(const KnownCluster& known) {
  const auto has_left = [&known](const auto& repair) {
    return known.topology().find_region(repair.key()) == nullptr;
  };
  std::vector<NodeNumber> holders;
  for (const auto& [node, status] : known.statuses())
    if (const auto repairs = status.value("moved_data", nlohmann::ordered_json::object());
        std::any_of(repairs.items().begin(), repairs.items().end(), has_left))
      holders.push_back(node);
  return holders;
}

class MovedDataRecovery {
 public:
  explicit MovedDataRecovery(const Cluster& cluster) : cluster_(cluster) {}

  // Replicas usually keep the same data, so a node gets a file only if it has something new.
  Status save(NodeNumber node) {
    const topology::Topology& topology = cluster_.topology();
    SavedFile saved{std::filesystem::absolute("moved-data-" + std::to_string(began_ms_ / 1000) + "-" +
                                              cluster_.name_of(node) + ".backup"),
                    {}};
    Result<region::Response> page = ask(node, {.op = region::Op::moved_data});
    if (!page) return page.error();
    if (page->values.empty() && page->value.empty()) return ok();
    auto file = File::draft(saved.path);
    if (!file) return file.error();
    BackupWriter writer(*file, {topology.cluster, topology.digest, cluster_.region().name, began_ms_, {}, {}},
                        topology::format(topology), nullptr, {});
    Meter meter("saving moved data");
    uint64_t digest = 0;
    Status status = visit_lines(node, std::move(*page), [&](Line&& line) {
      digest = siphash24(topology.placement.seed, std::to_string(digest) + region::encode(line.piece));
      if (!line.more && digests_.insert(std::exchange(digest, 0)).second)
        saved.new_keys.insert(line.piece.key);
      if (!line.more) meter.count_key();
      meter.advance_to(line.piece.hash);
      return writer.add(line);
    });
    meter.finish();
    if (!status || saved.new_keys.empty()) return status;
    if (const auto ended = writer.finish(wall_now_ms(), {}); !ended) return ended.error();
    if (status = file->publish(); !status) return status;
    std::cerr << "Saved the moved data of " << counted(saved.new_keys.size(), "key") << " in " << saved.path
              << "\n";
    files_.push_back(std::move(saved));
    return ok();
  }

  Status write_back() const {
    if (files_.empty()) return ok();
    Meter meter("writing back");
    Loader loader(cluster_, {.time_ms = began_ms_}, meter);
    for (const SavedFile& saved : files_)
      if (Status loaded = load_file(saved, loader, meter); !loaded) return loaded;
    meter.finish();
    const Tally& tally = loader.tally();
    for (const std::string& warning : tally.warnings) std::cerr << "warning: " << warning << "\n";
    std::cerr << "Wrote data back to " << counted(tally[Fate::written], "key") << ".\n";
    if (const uint64_t others = tally[Fate::kept] + tally[Fate::refused]; others > 0)
      std::cerr << "Left " << counted(others, "key") << " with newer content as they are.\n";
    std::cerr << "No newer value was overwritten. `atoll export --from FILE` prints all saved data.\n";
    return ok();
  }

  Status drop(NodeNumber node) const {
    const auto response = ask(node, {.op = region::Op::drop_moved_data});
    return response ? ok() : Status(response.error());
  }

 private:
  struct SavedFile {
    std::string path;
    std::set<Key, KeyLess> new_keys;  // No earlier file has the same content for these keys.
  };

  // A node refuses its first page until it has settled the region's transactions.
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
  Status visit_lines(NodeNumber node, region::Response&& first, const LineVisitor& visit) const {
    std::optional<Line> held;
    for (Result<region::Response> page = std::move(first);;
         page = ask(node, {.op = region::Op::moved_data, .value = page->value})) {
      if (!page) return page.error();
      for (const Bytes& bytes : page->values) {
        auto piece = region::decode_piece(bytes);
        if (!piece) return piece.error();
        if (held) held->more = held->piece.key == piece->key;
        if (Status visited = held ? visit(std::move(*held)) : ok(); !visited) return visited;
        held = Line{.piece = std::move(*piece)};
      }
      if (page->value.empty()) return held ? visit(std::move(*held)) : ok();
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
  const uint64_t began_ms_ = wall_now_ms();
  std::unordered_set<uint64_t> digests_;  // Each stands for the content of one saved key.
  std::vector<SavedFile> files_;
};

Status recover_from(const KnownCluster& known, const std::vector<NodeNumber>& holders, MovedData action) {
  const auto cluster = Cluster::connect(known, {}, kMovedDataRetryMs);
  if (!cluster) return cluster.error();
  MovedDataRecovery recovery(*cluster);
  Status status = ok();
  for (const NodeNumber node : holders)
    if (status) status = recovery.save(node);
  if (status && action == MovedData::write_back) status = recovery.write_back();
  for (const NodeNumber node : holders)
    if (status) status = recovery.drop(node);
  return status;
}

}  // namespace

Status recover_moved_data(const KnownCluster& known, const topology::Revision& now, MovedData action) {
  if (now.changes_regions()) return ok();
  const KnownCluster survivors = known.with(without_empty_places(now.target()));
  const std::vector<NodeNumber> holders = find_holders_of_moved_data(survivors);
  const Status status = holders.empty() ? ok() : recover_from(survivors, holders, action);
  if (status) return ok();
  return {
      status.error().code,
      status.error().message +
          "\nThe region is given up, but the nodes still keep the data of its unfinished moves. Run `atoll "
          "region remove REGION --dead` again, in a writable folder, and as a user who may read and write "
          "all keys"};
}

}  // namespace atolldb::tools::backup
