// `atoll export --follow`: mirrors the cluster into a Redis or into another cluster.

#include <algorithm>

#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/mirror/session.h"

namespace atolldb::tools::migration {
namespace {

Status check_lost_regions(const backup::Arguments& arguments, const Cluster& source) {
  const auto& regions = source.topology().regions;
  for (const std::string& name : arguments.lost_regions)
    if (name == source.region().name || std::ranges::count(regions, name, &topology::Region::name) == 0)
      return {Errc::invalid, "found --lost-region " + name + ", expected a region of the source other than " +
                                 source.region().name + ", which is being read"};
  return ok();
}

// Two clusters may have the same name, seed and placement, so the keys of their nodes decide.
bool are_one_cluster(const topology::Topology& a, const topology::Topology& b) {
  return a.digest == b.digest && std::ranges::any_of(a.nodes, [&b](const topology::Node& node) {
           return std::ranges::count(b.nodes, node.public_key, &topology::Node::public_key) > 0;
         });
}

Result<Cluster> connect_to_target(const ExportOptions& options, const Cluster& source) {
  const auto file = topology::load(options.target);
  if (!file)
    return {file.error().code,
            file.error().message + "\n--follow takes a topology file, or a URL such as redis://HOST:PORT."};
  client::Options client;
  client.region = options.target_region;
  const std::string key = given_or_dev_key(options.target_key, options.target);
  client.wait_for_nodes = true;
  auto cluster =
      Cluster::connect({*file, {key.empty() ? source.key().file : key}}, client, source.retry_limit_ms());
  if (!cluster)
    return {cluster.error().code, "in the cluster of " + options.target + ": " + cluster.error().message};
  if (are_one_cluster(cluster->topology(), source.topology()))
    return {Errc::invalid, "found the source itself in " + options.target +
                               ", expected another cluster; -t names the source"};
  return cluster;
}

// An empty source suggests a wrong selection, or that the source and the target have been swapped.
Status check_source_has_keys(const backup::Arguments& arguments, Source& source, const Target& target) {
  const auto keys = source.count_keys(1, 0);
  if (!keys || *keys > 0) return keys ? ok() : keys.error();
  if (arguments.replace)
    return {Errc::refused, "the source has no selected keys, so --replace would only delete the keys of " +
                               target.name() + "; -t names the source"};
  arguments.warn("found no key to export");
  return ok();
}

void report_cut_over(const backup::Arguments& arguments, const Target& target, const Comparison& comparison) {
  comparison.tally.warn(arguments);
  const auto age_ms = static_cast<uint64_t>((monotonic_now() - comparison.began).as_millis());
  std::string json;
  backup::JsonObject object(json);
  object.text("state", "done").flag("compared_at_cut_over", comparison.is_of_cut_over);
  comparison.tally.describe(object.number("comparison_age_ms", age_ms)).close();
  const std::string keys = counted(comparison.tally.keys, "key");
  const std::string result = comparison.is_of_cut_over
                                 ? " equals the source in " + keys
                                 : " equalled the source in " + keys + " " + std::to_string(age_ms / 1000) +
                                       " s ago, and has received all later changes";
  std::cout << (arguments.json ? json : target.name() + result + "; switch your application to it now")
            << "\n";
}

Status export_to(Target& real, const Cluster& cluster, const backup::Arguments& arguments,
                 const ExportOptions& options) {
  const auto mapped = map_databases(real, arguments.map);
  Target& target = *mapped;
  backup::Meter meter("copying", arguments.rate, backup::Meter::Shown::no);
  const auto source = follow_cluster(cluster, arguments, target.selection(), options.drops_field_ttls, meter);
  if (Status checked = check_source_has_keys(arguments, *source, target); !checked)
    return backup::unwritten(checked.error());
  for (const std::string& sentence : cluster.cut_off_regions()) arguments.warn(sentence);
  std::cerr << "atoll export: " + target.name() + " will be kept equal to " + target.selection().text() +
                   " of cluster " + cluster.topology().cluster + arguments.map.text(target.selection()) +
                   "\n";
  const std::string deed = "export that " + target.name() + " follows";
  backup::record_deed(cluster, arguments.selection, audit::Kind::exported, "start of an " + deed, ok());
  Claim claim = Claim::of_export(cluster, real, arguments.map);
  LossGuard guard(
      *source, target, claim, options.allows_mass_deletion,
      "The export stops, so that the target keeps the keys that the source has lost.\nIf the "
      "loss is an accident, save the target's data now, "
      "because the target may have the only copy. If the source's data is right, run the export again "
      "with --allow-mass-deletion.");
  if (options.accepts_gap) guard.accept_gap();
  const auto compared = Following{arguments,
                                  *source,
                                  target,
                                  guard,
                                  meter,
                                  claim,
                                  arguments.replace ? Consent::replace : Consent::none,
                                  Duration::seconds(options.last_comparison_seconds)}
                            .run();
  backup::record_deed(cluster, arguments.selection, audit::Kind::exported,
                      compared ? "cut-over of an " + deed : deed, compared);
  if (!compared) return compared.error();
  target.await_replication();
  report_cut_over(arguments, target, *compared);
  return ok();
}

}  // namespace

Status run_live_export(const backup::Arguments& arguments, const ExportOptions& options) {
  await_cut_over_signal();
  const auto source = arguments.connect();
  if (!source) return backup::unwritten(source.error());
  if (Status checked = check_lost_regions(arguments, *source); !checked)
    return backup::unwritten(checked.error());
  if (is_url(options.target)) {
    const auto redis = open_redis(arguments, options);
    return redis ? export_to(**redis, *source, arguments, options) : backup::unwritten(redis.error());
  }
  const auto other = connect_to_target(options, *source);
  if (!other) return backup::unwritten(other.error());
  backup::Meter unlimited("writing", 0, backup::Meter::Shown::no);
  const backup::Selection selection = arguments.target_selection();
  const auto target = open_cluster(*other, "cluster " + other->topology().cluster + " of " + options.target,
                                   arguments, selection, unlimited);
  return export_to(*target, *source, arguments, options);
}

}  // namespace atolldb::tools::migration
