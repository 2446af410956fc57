#include "tools/atoll/transfer/backup/run_import.h"

#include <algorithm>
#include <utility>

#include "crdt/encoding/sizes.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/cluster/key_table.h"
#include "tools/atoll/transfer/files/import_file.h"

namespace atolldb::tools::backup {
namespace {

// Finds every mistake that needs no cluster, also in lines that are not selected. Returns the size of the
// largest selected string or field, with its line.
Result<std::pair<size_t, uint64_t>> check_file(const File& file, const Selection& selection) {
  KeyTable<uint64_t> first_lines;
  std::pair<size_t, uint64_t> largest;
  bool within_key = false;
  Meter meter("checking");
  const Status walked = walk_import_file(file, [&](Line&& line) {
    if (!std::exchange(within_key, line.more)) {
      first_lines.add(line.piece.key, line.number);
      meter.count_key();
      meter.advance(line.offset, file.size());
    }
    if (line.is_shown() && selection.has(line.piece.key))
      for (const crdt::PieceItem& item : line.piece.items)
        largest =
            std::max(largest, {value_bytes(item) + crdt::counted_name_bytes(item.name.size()), line.number});
    return ok();
  });
  if (!walked) return walked.error();
  meter.finish();
  first_lines.sort();
  std::optional<std::pair<uint64_t, uint64_t>> repeat;  // The later line, and the earlier one.
  first_lines.visit_repeats([&repeat](uint64_t a, uint64_t b) {
    const std::pair lines(std::max(a, b), std::min(a, b));
    repeat = std::min(repeat.value_or(lines), lines);
  });
  if (!repeat) return largest;
  return mistake_in_line(
      file, repeat->first,
      "found the key of line " + std::to_string(repeat->second) +
          R"( again, expected each key once; "more":true continues a collection in the next line)");
}

// The concurrent values of a key have a total size limit, of which each region gets an equal share.
Status check_share(const File& file, const Cluster& cluster, std::pair<size_t, uint64_t> largest) {
  const size_t regions = cluster.topology().regions.size(), share = crdt::kRowValuesBytesMax / regions;
  if (largest.first <= share) return ok();
  return mistake_in_line(file, largest.second,
                         "found a value of " + std::to_string(largest.first) + " bytes, expected at most " +
                             std::to_string(share) + " in a cluster of " + counted(regions, "region"));
}

Status prepare_import(const Arguments& arguments, const Cluster& cluster, const Source& source,
                      const Survey& survey) {
  Status status = cluster.check_versions();
  if (status) status = check_write_rights(cluster, survey, source);
  if (!status) return status;
  if (survey.keys() == 0) arguments.warn("found no key to import");
  warn_of_unwritten(arguments, survey);
  if (!arguments.replace || arguments.dry_run) return ok();
  if (!arguments.json)
    std::cout << counted(survey.keys(), "key") << " will be written to cluster " << cluster.topology().cluster
              << arguments.map.text(arguments.selection) << ", replacing the present content\n";
  return confirm(arguments);
}

// The tally does not show every difference from the source: a collection that keeps a field or further
// members counts as written or equal. A user who may not read all selected keys gets no warning.
void warn_of_present_keys(const Arguments& arguments, const Cluster& cluster) {
  Meter meter("checking");
  if (const auto occupied = has_keys(cluster, arguments.target_selection(), meter); occupied && *occupied)
    arguments.warn(
        "the cluster already has keys, and the import only adds what they lack, so they may still differ "
        "from the source afterwards; --replace overwrites the keys that the source has");
}

JsonObject begin_import_json(std::string& json, const std::string& name, uint64_t keys,
                             std::optional<uint64_t> skipped) {
  JsonObject object(json);
  object.bytes("file", name).number("keys", keys);
  if (skipped) object.number("skipped", *skipped);
  return object;
}

}  // namespace

Status run_import(const Arguments& arguments, const File& file) {
  const auto largest = check_file(file, arguments.selection);
  if (!largest) return unwritten(largest.error());
  const auto cluster = arguments.connect();
  if (!cluster) return unwritten(cluster.error());
  if (Status fits = check_share(file, *cluster, *largest); !fits) return unwritten(fits.error());
  return import_lines(arguments, *cluster, file.name(), [&](const LineVisitor& visit) {
    return walk_import_file(file, [&](Line&& line) {
      return arguments.selection.has(line.piece.key) ? visit(std::move(line)) : ok();
    });
  });
}

Status finish_dry_run(const Arguments& arguments, const std::string& name, uint64_t keys,
                      std::optional<uint64_t> skipped) {
  std::string json;
  begin_import_json(json, name, keys, skipped).close();
  const std::string text = name + " is valid, and has " + counted(keys, "selected key") +
                           "\nnothing was written, because of --dry-run";
  std::cout << (arguments.json ? json : text) << "\n";
  return ok();
}

Status import_lines(const Arguments& arguments, const Cluster& cluster, const std::string& name,
                    const Source& unmapped, const Judge& judge) {
  const Source source = [&](const LineVisitor& visit) {
    return unmapped([&](Line&& line) {
      arguments.map.move_to_target(line.piece.key);
      return visit(std::move(line));
    });
  };
  Survey survey(cluster);
  const Status surveyed = source([&survey](Line&& line) {
    survey.add(line);
    return ok();
  });
  if (!surveyed) return unwritten(surveyed.error());
  std::optional<uint64_t> skipped;
  if (judge) {
    const auto judged = judge();
    if (!judged) return unwritten(judged.error());
    skipped = *judged;
  }
  if (Status prepared = prepare_import(arguments, cluster, source, survey); !prepared)
    return unwritten(prepared.error());
  if (judge && !arguments.replace) warn_of_present_keys(arguments, cluster);
  if (arguments.dry_run) return finish_dry_run(arguments, name, survey.keys(), skipped);
  Tally tally;
  {
    Meter meter("importing", arguments.rate);
    Loader loader(cluster, {.replaces = arguments.replace, .time_ms = wall_now_ms()}, meter);
    const auto loaded = load(source, survey, loader, meter, [](KeyView) { return true; });
    record_deed(cluster, arguments.selection, audit::Kind::imported,
                "import of " + counted(survey.keys(), "key") + " from " + name +
                    arguments.map.text(arguments.selection) + (arguments.replace ? " --replace" : ""),
                loaded);
    if (!loaded) return interrupted(arguments, loaded.error());
    meter.finish();
    tally = loader.tally();
  }
  if (tally[Fate::kept] > 0)
    arguments.warn("the cluster has kept its own content of " + counted(tally[Fate::kept], "key") +
                   "; --replace overwrites such keys");
  std::string json;
  JsonObject object = begin_import_json(json, name, survey.keys(), skipped);
  report_tally(arguments, tally);
  return end_load(arguments, survey, tally, await_other_regions(arguments, cluster, survey), object, json);
}

}  // namespace atolldb::tools::backup
