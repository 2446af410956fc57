// `atoll import redis://HOST`: checks all keys of a running server, and then copies them once, or follows the
// server until the cut-over.

#include <algorithm>
#include <utility>

#include "region/rdb/payload_reader.h"
#include "region/rdb/repeats.h"
#include "tools/atoll/transfer/backup/run_import.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/eviction_check.h"
#include "tools/atoll/transfer/mirror/census.h"
#include "tools/atoll/transfer/mirror/imports.h"
#include "tools/atoll/transfer/mirror/own_source.h"
#include "tools/atoll/transfer/mirror/session.h"
#include "tools/atoll/transfer/redis/listener.h"
#include "topology/databases.h"
#include "topology/wording.h"

namespace atolldb::tools::migration {
namespace {

void warn_of_servers(const backup::Arguments& arguments, RedisSource& source) {
  if (source.servers().front().info().is_replica())
    arguments.warn(source.name() +
                   " is a replica; the import cannot see the writes that have not reached it yet");
  if (!std::ranges::all_of(source.servers(), &Server::tells_sizes))
    arguments.warn(
        source.name() +
        " refuses MEMORY USAGE, so the import cannot tell whether a key fits below maxmemory, and reads one "
        "key at a time if memory is short; the ACL rule +memory|usage allows the command");
}

void warn_of_eviction(const backup::Arguments& arguments, RedisSource& source,
                      const topology::Topology& target) {
  uint64_t limit = 0;
  bool is_volatile = false;
  for (const Server& server : source.servers()) {
    const std::string policy(server.info().text("maxmemory_policy"));
    if (policy != "noeviction") limit += server.info().number("maxmemory");
    is_volatile = is_volatile || policy.starts_with("volatile-");
  }
  if (limit == 0) return;
  const auto keyspace = source.ask_keyspace();
  for (uint8_t database = 0; keyspace && database < kDatabases; ++database) {
    if (!keyspace->contains(arguments.map.source_of(database))) continue;
    const std::string name = "database " + std::to_string(database);
    if (const uint64_t size = target.cache_bytes_max(database); size > 0) {
      if (is_volatile && !target.spares_keys_without_ttl(database))
        arguments.warn(source.name() + " evicts only keys with a TTL, but " + name +
                       " of the cluster evicts any key. To spare the keys without a TTL, run " +
                       topology::database_command({database, size, true, true}) + " before the import");
      continue;
    }
    const uint64_t shares = target.placement.is_whole(database) ? 1 : target.placement.partitions;
    arguments.warn(source.name() + " evicts keys at its maxmemory, but " + name +
                   " of the cluster never evicts. If any key of that database " +
                   (is_volatile ? "that has a TTL " : "") + "may be evicted, run " +
                   topology::database_command(
                       {database, std::max(limit, shares * topology::kCacheShareMin), true, is_volatile}) +
                   " before the import");
  }
}

std::string losses_in(const Overlap& overlap) {
  const std::string text =
      "the source lacks " + std::to_string(overlap.lacking) + " of these " + counted(overlap.keys(), "key") +
      (overlap.cached > 0 ? ", not counting " + counted(overlap.cached, "key") + " in caches" : "");
  return overlap.cut_short == 0
             ? text
             : text + ", and has much shorter TTLs for " + std::to_string(overlap.cut_short) + " others";
}

class LiveImport {
 public:
  LiveImport(const backup::Arguments& arguments, const ImportOptions& options, RedisSource& source,
             const Cluster& cluster)
      : arguments_(arguments), options_(options), source_(source), cluster_(cluster) {
    source.retry_for(Duration::millis(cluster.retry_limit_ms()));
  }

  Status copy_once() {
    const auto before = count_writes();
    if (!before) return backup::unwritten(before.error());
    Status status =
        backup::import_lines(arguments_, cluster_, source_.name(), lines(), [this] { return judge(); });
    if (!status || arguments_.dry_run) return status;
    if (const auto after = count_writes(); after && after->have_happened_since(*before))
      arguments_.warn("clients wrote to " + source_.name() +
                      " during the import, and the cluster may lack these writes; --follow copies them too");
    if (status = audit(); status) return status;
    return {status.error().code,
            status.error().message +
                "\nThe cluster is not known to be a complete copy. Run the import again, with --follow if "
                "clients keep writing."};
  }

  Status follow() {
    backup::Survey survey(cluster_);
    backup::Meter meter("copying", arguments_.rate, backup::Meter::Shown::no);
    Findings skipped;
    const auto source = follow_redis(source_, cluster_, options_.skips_unsupported ? &skipped : nullptr);
    const backup::Selection selection = arguments_.map.in_target(source_.selection());
    const auto real =
        open_cluster(cluster_, "cluster " + cluster_.topology().cluster, arguments_, selection, meter);
    const auto target = map_databases(*real, arguments_.map);
    Claim claim = Claim::of_import(*real, arguments_.map);
    LossGuard guard(*source, *target, claim, options_.allows_mass_deletion,
                    "The import stops, so that Atoll keeps the keys that Redis has lost.\n"
                    "If the loss is an accident, take a backup of the cluster now. If the source's data is "
                    "right, run the "
                    "import again and confirm at the prompt, without --yes, or pass --allow-mass-deletion.");
    const auto overlap = prepare_to_follow(survey, guard);
    if (!overlap) return backup::unwritten(overlap.error());
    if (arguments_.dry_run)
      return backup::finish_dry_run(arguments_, source_.name(), survey.keys(), findings_.keys());
    const std::string deed = "import that follows " + source_.name();
    backup::record_deed(cluster_, source_.selection(), audit::Kind::imported, "start of an " + deed, ok());
    guard.confirm(*overlap);
    if (options_.accepts_gap) guard.accept_gap();
    // A supervisor may be repeating an import that the first evictions have stopped.
    if (source_.has_evicted() && !(overlap->is_occupied && arguments_.yes)) guard.expect_evictions();
    const Consent consent = arguments_.yes ? Consent::yes : Consent::prompt;
    const auto outcome = Following{arguments_, *source, *target, guard, meter, claim, consent}.run();
    backup::record_deed(cluster_, source_.selection(), audit::Kind::imported,
                        outcome ? "cut-over of an " + deed : deed, outcome);
    if (!outcome) return outcome.error();
    if (Status judged = skipped.judge(arguments_, source_.name(), true); !judged) return judged;
    const bool replicated = target->await_replication();
    std::string json;
    backup::JsonObject object(json);
    object.text("state", "done").number("keys", outcome->tally.keys).number("skipped", skipped.keys());
    object.flag("replicated", replicated).close();
    const std::string text = target->name() + " equals " + source_.name() + " in " +
                             counted(outcome->tally.keys, "key") + "; switch your application to Atoll now";
    std::cout << (arguments_.json ? json : text) << "\n";
    return ok();
  }

 private:
  // A server counts its writes from its latest snapshot on.
  struct Writes {
    uint64_t count = 0, snapshot_times = 0;

    bool have_happened_since(const Writes& before) const {
      return snapshot_times == before.snapshot_times ? count != before.count : count > 0;
    }
  };

  Result<Writes> count_writes() {
    Writes writes;
    for (Server& server : source_.servers()) {
      const auto info = server.ask_info("persistence");
      if (!info) return info.error();
      writes.count += info->number("rdb_changes_since_last_save");
      writes.snapshot_times += info->number("rdb_last_save_time");
    }
    return writes;
  }

  // Keys that are about to expire, and keys that were skipped, are not missing.
  Status find_missing(RedisSource& fresh, uint64_t database, Names names, KeyList& missing) {
    std::vector<Key> keys;
    for (const Bytes& name : names)
      keys.emplace_back(name, database < kDatabases ? arguments_.map.target_of(static_cast<uint8_t>(database))
                                                    : kDatabases);
    const auto ends = look_up(cluster_, keys, "compare");
    if (!ends) return ends.error();
    std::vector<Bytes> absent;
    for (size_t i = 0; i < names.size(); ++i)
      if ((*ends)[i] == kAbsent) absent.push_back(names[i]);
    if (!absent.empty() && evictions_.ask(keys.front().database())) {
      evicted_keys_ += absent.size();
      return ok();
    }
    return fresh.fetch(database, absent, [&](size_t, const rdb::Entry& entry, BytesView payload) {
      if (payload.empty()) return ok();
      Fingerprint print;
      Status read = visit_key(entry, payload, [&print](backup::Line&& line) {
        print.add(line.piece);
        return ok();
      });
      if (print.differs_from({}, Slack::of_clocks)) missing.add({entry.name, static_cast<uint8_t>(database)});
      return read;
    });
  }

  // Checks that the cluster has every key of the source. The cluster may have kept its own values.
  Status audit() {
    KeyList missing;
    const auto census = take_census(source_, [&](RedisSource& fresh, uint64_t database, Names names) {
      return find_missing(fresh, database, names, missing);
    });
    if (!census && census.error().code == Errc::forbidden) {
      arguments_.warn("cannot check that the cluster has all keys: " + census.error().message);
      return ok();
    }
    if (!census) return census.error();
    for (const std::string& warning : census->warnings) arguments_.warn(warning);
    if (evicted_keys_ > 0)
      arguments_.warn("the cluster's caches lack " + counted(evicted_keys_, "key") + " of " + source_.name() +
                      ", which count as evicted; `atoll topology database` shows the limits");
    if (missing.count > 0)
      return {Errc::corrupt, "the cluster lacks " + counted(missing.count, "key") + " of " + source_.name() +
                                 ":" + missing.lines + census->shortfall};
    if (!census->shortfall.empty())
      return {Errc::corrupt,
              "the import has not seen all keys of " + source_.name() + ":" + census->shortfall};
    // A source that has lost its keys in the middle of the import lacks the same keys as the cluster.
    if (2 * lasting_keys_ >= checked_lasting_keys_) return ok();
    return {Errc::corrupt, source_.name() + " has lost most of its keys during the import: " +
                               std::to_string(lasting_keys_) + " of " +
                               std::to_string(checked_lasting_keys_) + " keys were left to copy"};
  }

  backup::Source lines() {
    return [this](const backup::LineVisitor& visit) { return walk(visit); };
  }

  // The first walk collects the findings. SCAN may return a key again soon after the first time.
  Status walk(const backup::LineVisitor& visit) {
    const auto all = source_.count_keys();
    if (!all) return all.error();
    backup::Meter meter("checking", 0, is_checked_ ? backup::Meter::Shown::no : backup::Meter::Shown::yes);
    rdb::Repeats repeats;
    uint64_t keys = 0;
    lasting_keys_ = 0;
    Status walked = source_.scan([&](uint64_t database, Names names) {
      return source_.fetch(database, names, [&](size_t, const rdb::Entry& entry, BytesView payload) {
        if (payload.empty() || repeats.add(database, entry.name)) return ok();
        lasting_keys_ += is_about_to_expire(entry.until_ms) ? 0 : 1;
        meter.count_key();
        meter.advance(++keys, *all);
        return visit_key(entry, payload, visit);
      });
    });
    if (walked) meter.finish();
    if (!walked && walked.error().code == Errc::behind)
      return {Errc::behind, walked.error().message + "; run the import again when the source has settled"};
    return walked;
  }

  Status visit_key(const rdb::Entry& entry, BytesView payload, const backup::LineVisitor& visit) {
    const auto unfit =
        rdb::read_dump(payload, entry, limits_of(cluster_), [&](crdt::Piece&& piece, bool more) {
          return visit({std::move(piece), more});
        });
    if (!unfit) return unfit.error();
    const std::optional<rdb::Unfit>& reason = *unfit;
    if (!reason) return ok();
    if (!is_checked_) findings_.add(&entry, *reason);
    return is_checked_ && !options_.skips_unsupported ? appeared_unfit(entry, *reason) : ok();
  }

  Result<uint64_t> judge() {
    is_checked_ = true;
    checked_lasting_keys_ = lasting_keys_;
    const uint64_t libraries = source_.servers().front().info().number("number_of_libraries");
    for (uint64_t i = 0; i < libraries && source_.selection().is_everything(); ++i)
      findings_.add(nullptr, {rdb::Obstacle::functions});
    if (Status judged = findings_.judge(arguments_, source_.name(), options_.skips_unsupported); !judged)
      return judged.error();
    return findings_.keys();
  }

  Status check_tracking() {
    Backlog backlog;
    backlog.reset(1);
    for (const Server& server : source_.servers())
      if (const auto listener = Listener::start(server, source_.selection().prefixes(), backlog, 0);
          !listener)
        return listener.error();
    return ok();
  }

  Result<Overlap> prepare_to_follow(backup::Survey& survey, LossGuard& guard) {
    const backup::Selection& selection = source_.selection();
    Status status = check_tracking();
    if (status) status = cluster_.check_versions();
    for (const Bytes& prefix : selection.prefixes())
      if (status) status = backup::check_right_to_delete(cluster_, prefix, "--follow");
    if (status)
      status = walk([&survey](backup::Line&& line) {
        survey.add(line);
        return ok();
      });
    if (!status) return status.error();
    if (const auto judged = judge(); !judged) return judged.error();
    if (status = backup::check_write_rights(cluster_, survey, lines()); !status) return status.error();
    if (survey.keys() == 0) arguments_.warn("found no key to import");
    auto overlap = guard.find_overlap();
    if (!overlap) return overlap;
    if (!arguments_.json)
      std::cout << arguments_.map.in_target(selection).text() << " of cluster " << cluster_.topology().cluster
                << " will be kept equal to " << source_.name() << arguments_.map.text(selection)
                << ", which has " << counted(survey.keys(), "key") << "\n";
    const std::string threat =
        "the keys that the cluster has now will be overwritten, even with older values, or deleted if the "
        "source lacks them; " +
        losses_in(*overlap);
    if (overlap->is_occupied && arguments_.json) arguments_.warn(threat);
    if (overlap->is_occupied && !arguments_.json) std::cout << threat << "\n";
    std::cout << std::flush;
    status = overlap->is_occupied && !arguments_.dry_run ? confirm(*overlap) : ok();
    return status ? overlap : status.error();
  }

  // --yes does not confirm a mass deletion, because a script always passes that flag, and a supervisor reruns
  // the script after the guard against mass deletions has stopped it.
  Status confirm(const Overlap& overlap) const {
    if (!arguments_.yes || options_.allows_mass_deletion || !overlap.is_mass_loss())
      return backup::confirm(arguments_);
    return {Errc::refused,
            "the import would delete most of the cluster's keys, which --yes does not confirm: " +
                losses_in(overlap) + ". If " + source_.name() +
                " has lost them by accident, take a backup of the cluster now. Otherwise run the import "
                "without --yes and confirm at the prompt, delete the keys in the cluster first, or pass "
                "--allow-mass-deletion"};
  }

  const backup::Arguments& arguments_;
  const ImportOptions& options_;
  RedisSource& source_;
  const Cluster& cluster_;
  backup::EvictionCheck evictions_{cluster_};
  Findings findings_;
  bool is_checked_ = false;
  uint64_t evicted_keys_ = 0;
  // The keys that were not about to expire in the latest walk, and in the first walk.
  uint64_t lasting_keys_ = 0, checked_lasting_keys_ = 0;
};

}  // namespace

Status run_live_import(const backup::Arguments& arguments, const ImportOptions& options) {
  if (options.follows) await_cut_over_signal();
  auto source = open_server(arguments.command, arguments.path, options.server,
                            {.selection = arguments.selection,
                             .may_evict = options.allows_eviction,
                             .reads_keys = !options.checks_commands});
  if (options.checks_commands) return source ? run_command_check(arguments, *source) : source.error();
  if (!source) return backup::unwritten(source.error());
  warn_of_commands(arguments, *source);
  warn_of_servers(arguments, *source);
  const auto cluster = arguments.connect();
  if (!cluster) return backup::unwritten(cluster.error());
  if (Status other = source->connect_with(refuse_nodes_of(*cluster)); !other)
    return backup::unwritten(other.error());
  warn_of_spread_databases(arguments, *source, cluster->topology().placement);
  warn_of_eviction(arguments, *source, cluster->topology());
  LiveImport live(arguments, options, *source, *cluster);
  return options.follows ? live.follow() : live.copy_once();
}

}  // namespace atolldb::tools::migration
