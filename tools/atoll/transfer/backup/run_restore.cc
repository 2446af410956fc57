// `atoll restore`: verifies a backup, compares it with the cluster, writes what the cluster lacks, and reads
// it back.

#include <algorithm>
#include <array>
#include <iomanip>
#include <map>
#include <utility>

#include "tools/atoll/transfer/backup/choose_source.h"
#include "tools/atoll/transfer/backup/read_back.h"
#include "tools/atoll/transfer/backup/saved_increments.h"
#include "tools/atoll/transfer/backup/saved_settings.h"
#include "tools/atoll/transfer/backup/saved_users.h"
#include "tools/atoll/transfer/backup/target_check.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/cluster/load_steps.h"
#include "tools/atoll/transfer/cluster/plan.h"
#include "tools/atoll/transfer/files/downloads.h"
#include "tools/atoll/transfer/files/page_file.h"
#include "tools/atoll/transfer/files/whole_strings.h"

namespace atolldb::tools::backup {
namespace {

// A timer may have taken further backups after the mistake that the user wants to undo. Increments from the
// feed do not count their keys, so the last good backup is taken to be the one before the most deletions.
void warn_if_shrunk(const Arguments& arguments, const ChosenBackup& chosen, uint64_t keys) {
  const Envelope* later = &chosen.chain.newest().envelope();
  const Folder::Entry* best = nullptr;
  uint64_t most_deleted = 0;
  for (auto entry = chosen.earlier.rbegin(); entry != chosen.earlier.rend(); ++entry) {
    if (!entry->envelope) continue;
    const uint64_t deleted = std::exchange(later, &*entry->envelope)->summary.deleted;
    if (best == nullptr || deleted > std::max(most_deleted, keys)) {
      best = &*entry;
      most_deleted = deleted;
    }
    const std::optional<uint64_t> earlier_keys = entry->envelope->summary.keys;
    if (!earlier_keys) continue;
    if (*earlier_keys > 2 * keys)
      return arguments.warn(
          "this backup has " + counted(keys, "key") + ", but the earlier backup " + entry->path + " has " +
          std::to_string(*earlier_keys) + "; if keys were deleted by mistake in between, " +
          (arguments.at_ms ? "choose an earlier time"
                           : "restore " + (best == &*entry ? "that file" : best->path) + " instead"));
    best = nullptr;
  }
}

class Restore {
 public:
  Restore(const Arguments& arguments, const ChosenBackup& chosen, const Cluster& cluster, Selection asked)
      : arguments_(arguments), chosen_(chosen), cluster_(cluster), asked_(std::move(asked)) {}

  // Does everything that comes before the first write.
  Status prepare() {
    Status status = check_restore_target(arguments_, cluster_, header());
    if (status) status = check_lost_names();
    if (status) status = fix_time();
    if (status && arguments_.with_users) status = plan_users();
    if (status) status = plan_settings();
    if (status) status = read_back_.begin();
    if (status) status = decide_on_plan();
    if (status) status = read_backup();
    for (const Bytes& prefix : prefixes_)
      if (status && arguments_.deletes) status = check_right_to_delete(cluster_, prefix, "--delete");
    if (status) status = check_write_rights(cluster_, survey_, source());
    if (status) status = await_increments();
    if (status) status = compare();
    if (!status) return status;
    print_plan();
    warn_of_unwritten(arguments_, survey_);
    if (header().from_feed && !header().is_exact)
      arguments_.warn(
          "this backup is from the change feed, so it cannot tell whether changed keys had hidden values or "
          "conflict records, which no restore writes back; changed strings in pieces also lack their "
          "siblings");
    for (const std::string& sentence : cluster_.cut_off_regions())
      arguments_.warn(sentence + "; a delete among those writes would still remove keys after the restore");
    const bool changes_more = (users_ && users_->changes_users()) ||
                              (settings_ && settings_->changes_settings()) ||
                              databases_.changes_used_database();
    if (arguments_.dry_run || (!plan_ && !changes_more)) return ok();
    status = confirm(arguments_);
    if (!status && arguments_.json) print_plan_json();
    return status;
  }

  Status run() {
    if (arguments_.dry_run) {
      if (arguments_.json)
        print_plan_json();
      else
        std::cout << "nothing was written, because of --dry-run\n";
      return ok();
    }
    if (Status set = databases_.run(arguments_, cluster_); !set) return unwritten(set.error());
    Status restored = restore_keys();
    record_deed(cluster_, selection_, audit::Kind::restore,
                "restore of " + counted(survey_.keys(), "key") + " from " + chain_.newest().name() + moves_ +
                    (arguments_.replace ? " --replace" : "") + (arguments_.deletes ? " --delete" : ""),
                restored);
    if (restored && settings_) restored = settings_->run(cluster_);
    if (!users_) return restored;
    if (restored) return users_->run(arguments_, cluster_);
    return {restored.error().code,
            restored.error().message + "\nThe users were not restored; --only-users restores them."};
  }

 private:
  // Values count as expired only if the clocks of this machine and of a node agree.
  Status fix_time() {
    const auto time = cluster_.ask_time();
    if (!time) return time.error();
    if (time->real_ms != 0) began_ms_ = std::min(began_ms_, time->real_ms);
    return ok();
  }

  Status plan_users() {
    auto users = UsersRestore::plan(arguments_, cluster_, chain_.newest());
    if (!users) return users.error();
    users_ = std::move(*users);
    return ok();
  }

  Status plan_settings() {
    databases_ = DatabasesRestore::plan(arguments_, cluster_, header(), asked_);
    if (!arguments_.with_settings) {
      if (!arguments_.json && !is_same_cluster() && has_settings_to_restore(header()))
        std::cout << "the backup also holds settings of the change feed or of notifications, which only "
                     "--settings restores\n";
      return ok();
    }
    auto settings = SettingsRestore::plan(arguments_, cluster_, header());
    if (!settings) return settings.error();
    settings_ = std::move(*settings);
    return ok();
  }

  Status restore_keys() {
    const auto tally = write();
    if (!tally) return interrupted(arguments_, tally.error());
    report_tally(arguments_, *tally);
    const auto found = read_back();
    if (!found)
      return {found.error().code, found.error().message +
                                      "\nThe keys were written, but could not be read back. It is safe to "
                                      "run the same command again."};
    std::string json;
    JsonObject object = begin_json(json);
    report(*found, object);
    const bool is_complete = found->missing == 0 && (*tally)[Fate::refused] == 0;
    const bool replicated = is_complete && await_other_regions(arguments_, cluster_, survey_);
    Status ended = end_load(arguments_, survey_, *tally, replicated, object, json);
    if (!ended || found->missing == 0) return ended;
    return {Errc::refused, "the restore is incomplete: the cluster lacks what was written to " +
                               counted(found->missing, "key") +
                               ". Check `atoll status`, and run the same command again"};
  }

  const Header& header() const { return chain_.newest().envelope().header; }
  bool is_same_cluster() const { return header().cluster_id == cluster_.topology().digest; }
  // A saved context names increments of the saved key. It says nothing about a key in another database.
  DatabaseSet find_own_databases() const {
    DatabaseSet own;
    for (uint8_t database = 0; is_same_cluster() && database < kDatabases; ++database)
      own[database] = selection_.has_database(database) && arguments_.map.target_of(database) == database;
    return own;
  }

  Status visit_selected(Line&& line, const LineVisitor& visit) const {
    if (!selection_.has(line.piece.key)) return ok();
    arguments_.map.move_to_target(line.piece.key);
    return visit(std::move(line));
  }

  LineVisitor as_written(LineVisitor visit) const {
    return join_strings_with_siblings(std::move(visit), value_bytes_max(cluster_), began_ms_);
  }

  Source source() const {
    return [this](const LineVisitor& visit) {
      const LineVisitor join = as_written(visit);
      return chain_.walk([&](Line&& line) { return visit_selected(std::move(line), join); });
    };
  }

  bool is_lost(const std::string& region) const {
    return std::ranges::count(arguments_.lost_regions, region) > 0;
  }

  Status check_lost_names() const {
    for (const std::string& lost : arguments_.lost_regions)
      if (lost != header().region &&
          std::ranges::count(cluster_.topology().regions, lost, &topology::Region::name) == 0)
        return {Errc::invalid,
                "--lost-region: found \"" + lost + "\", expected " + header().region +
                    ", the region in which the backup was taken, or another region of the cluster"};
    for (const std::string& lost : arguments_.lost_nodes)
      if (cluster_.revision().with_leaving().find(lost) == nullptr)
        return {Errc::invalid, "--lost-node: found \"" + lost + "\", expected a node of the cluster"};
    return ok();
  }

  // An empty cluster needs no comparison, so restoring into it takes no memory for each key.
  Status decide_on_plan() {
    Meter meter("looking for keys", arguments_.rate);
    const auto occupied = has_keys(cluster_, in_cluster_, meter);
    if (!occupied) return occupied.error();
    if (*occupied) plan_.emplace(began_ms_, arguments_.deletes);
    return ok();
  }

  // Requires: the key is selected. The prefixes are sorted, and none begins with another.
  SavedIncrements& increments_of(const Key& key) {
    const Bytes& prefix = *std::prev(std::ranges::upper_bound(prefixes_, key.bytes()));
    return increments_.try_emplace(prefix, cluster_, prefix).first->second;
  }

  Status read_backup() {
    Meter meter("verifying");
    KeyCounter all;
    const LineVisitor add_selected = as_written([&](Line&& line) {
      if (survey_.add(line)) meter.count_key();
      if (own_databases_[line.piece.key.database()] && line.is_restorable())
        increments_of(line.piece.key).add(line.piece);
      if (plan_) plan_->add_of_backup(line);
      meter.advance_to(line.piece.hash);
      return ok();
    });
    Status walked = chain_.walk([&](Line&& line) {
      all.add(line);
      return visit_selected(std::move(line), add_selected);
    });
    if (!walked) return walked;
    meter.finish();
    if (survey_.keys() == 0 && all.keys() > 0) arguments_.warn("the backup has none of " + selection_.text());
    warn_if_shrunk(arguments_, chosen_, all.keys());
    return ok();
  }

  // An increment that the backup includes, and that reached this region only after the restore, would count
  // twice. The backup's token does not prove that the region has all such increments, because disks may have
  // been lost since.
  Status await_increments() {
    std::erase_if(increments_, [](const auto& entry) { return entry.second.empty(); });
    if (increments_.empty()) return ok();
    if (Status awaited = await_backup_region(); !awaited || arguments_.rebuilt) return awaited;
    Status status = ok();
    for (auto& [prefix, increments] : increments_)
      if (status && !increments.are_in_own_region()) status = await_surviving_increments(increments);
    return status;
  }

  Status await_backup_region() {
    const std::string& origin = header().region;
    if (origin == cluster_.region().name || is_lost(origin)) return ok();
    token_ = chain_.newest().envelope().summary.token;
    const Status awaited = survey_.witnesses.await(token_);
    if (awaited) return ok();
    return {awaited.error().code,
            "region " + cluster_.region().name + " may lack increments that the backup from region " +
                origin + " includes, and would count them twice (" + awaited.error().message +
                "). Restore with --region " + origin +
                ", or wait for replication. If that region is gone for good, pass --lost-region " + origin};
  }

  // Any other region may hold the only copy of a saved increment that this region lacks. A region's token
  // covers only what the region has committed, so each replica is asked as well.
  Status await_surviving_increments(SavedIncrements& increments) {
    std::vector<std::string> regions;
    for (const topology::Region& other : cluster_.topology().regions) {
      if (other.id == cluster_.region().id || is_lost(other.name)) continue;
      regions.push_back(other.name);
      const Status awaited = survey_.witnesses.await_region(other.id);
      if (awaited) continue;
      return {awaited.error().code, "region " + cluster_.region().name +
                                        " may lack increments that the backup includes, and would " +
                                        "count them twice if region " + other.name + " still has them (" +
                                        awaited.error().message + "). Start region " + other.name +
                                        " and wait for replication. If its disks are lost, " +
                                        "pass --lost-region " + other.name};
    }
    return increments.await_replicas(regions, arguments_.lost_nodes);
  }

  Status compare() {
    if (!plan_) return ok();
    Plan& plan = *plan_;
    Meter meter("comparing", arguments_.rate);
    for (const Selection& part : in_cluster_.split_by_prefix()) {
      const auto token = dump(cluster_, part, meter,
                              [&plan](Line&& line) { return plan.add_of_cluster(line); }, {.exact = true});
      if (!token) return token.error();
    }
    return ok();
  }

  Plan::Counts counts() const {
    return plan_ ? plan_->counts()
                 : Plan::Counts{.missing = survey_.keys() - survey_.expired, .expired = survey_.expired};
  }

  const char* fate_of_different_keys() const {
    if (arguments_.replace) return "will be replaced";
    return own_databases_.any() || arguments_.rebuilt
               ? "keep their values, and get missing members, fields, items and counts back"
               : "keep their values, and get missing members, fields and items back";
  }

  void print_plan() const {
    if (arguments_.json) return;
    const uint64_t ended_ms = chain_.newest().envelope().summary.ended_ms, now_ms = wall_now_ms();
    std::cout << "backup: " << chain_.newest().name() << "\nended:  " << time_of(ended_ms) << " ("
              << span_text(now_ms - std::min(now_ms, ended_ms)) << " ago) in region " << header().region
              << " of " << (is_same_cluster() ? "this cluster" : "another cluster, named " + header().cluster)
              << "\nplan for " << in_cluster_.text() << moves_ << ", in region " << cluster_.region().name
              << " of cluster " << cluster_.topology().cluster << ":\n";
    const auto row = [](uint64_t count, const char* what, const char* fate) {
      std::cout << std::setw(10) << count << " " << what << ": " << fate << "\n";
    };
    const Plan::Counts all = counts();
    row(all.missing, "missing", "will be written");
    if (all.different > 0) row(all.different, "different", fate_of_different_keys());
    if (all.equal > 0) row(all.equal, "equal", "stay");
    if (all.expired > 0) row(all.expired, "expired", "will be skipped");
    if (all.extra > 0) row(all.extra, "not in the backup", arguments_.deletes ? "will be deleted" : "stay");
    std::cout << std::flush;
  }

  JsonObject begin_json(std::string& json) const {
    const Plan::Counts all = counts();
    JsonObject object(json);
    object.bytes("file", chain_.newest().name())
        .number("ended_ms", chain_.newest().envelope().summary.ended_ms);
    if (users_) users_->describe(object);
    if (settings_) settings_->describe(object);
    databases_.describe(object);
    describe_content(object, header());
    add_numbers(object, "lacks", header().lacks);
    JsonObject plan(object.open("plan"));
    plan.number("missing", all.missing).number("different", all.different).number("equal", all.equal);
    plan.number("expired", all.expired).number("extra", all.extra).close();
    return object;
  }

  void print_plan_json() const {
    std::string json;
    begin_json(json).close();
    std::cout << json << "\n";
  }

  bool must_send(KeyView key) { return !plan_ || plan_->must_send(key, arguments_.replace); }

  Result<Tally> write() {
    Meter meter("restoring", arguments_.rate);
    const uint64_t time_ms = std::min(header().began_ms, wall_now_ms());
    read_back_.check_counters(own_databases_, time_ms);
    Loader loader(cluster_,
                  {arguments_.replace,
                   own_databases_,
                   token_,
                   time_ms,
                   {},
                   [this](KeyView key) { read_back_.note_update(key); },
                   arguments_.rebuilt},
                  meter);
    const auto skipped =
        load(source(), survey_, loader, meter, [this](KeyView key) { return must_send(key); });
    if (!skipped) return skipped.error();
    const auto remove = [&](KeyView key) {
      survey_.witnesses.add(key);
      meter.count_key();
      meter.advance(loader.tally()[Fate::deleted], counts().extra);
      const Status noted = deleted_.add_key(key);
      return noted ? loader.remove(key) : noted;
    };
    Status status = plan_ ? plan_->visit_extra_keys(remove) : ok();
    if (status) status = loader.finish();
    if (!status) return status.error();
    meter.finish();
    Tally tally = loader.tally();
    tally[Fate::equal] += *skipped;
    return tally;
  }

  ReadBack::Duty duty_of(KeyView key) {
    const Plan::Found found = plan_ && !arguments_.replace ? plan_->found(key) : Plan::Found::nothing;
    if (found == Plan::Found::nothing) return ReadBack::Duty::content;
    return found == Plan::Found::key ? ReadBack::Duty::items : ReadBack::Duty::nothing;
  }

  // The keys that were not sent have been read already, and the plan has found them equal.
  Result<ReadBack::Counts> read_back() {
    Meter meter("reading back", arguments_.rate);
    Status status = source()([&](Line&& line) {
      meter.advance_to(line.piece.hash);
      if (!must_send(line.piece.key)) return ok();
      meter.admit(line.piece.items.size());
      if (line.is_restorable()) read_back_.expect(line.piece, duty_of(line.piece.key));
      if (!line.more) meter.count_key();
      return line.more ? ok() : read_back_.end_key();
    });
    if (status)
      status = deleted_.drain_keys([&](KeyView key) {
        meter.admit(1);
        return read_back_.expect_deleted(key);
      });
    if (!status) return status.error();
    meter.finish();
    return read_back_.finish([this](ReadBack::Finding finding, KeyView key) { name(finding, key); });
  }

  void name(ReadBack::Finding finding, KeyView key) {
    constexpr uint64_t kNamedMax = 100;
    constexpr std::array kTexts{"differs from the backup",
                                "is not as it was restored; a client may have changed it since",
                                "is not as it was restored, although no client has changed it"};
    const auto index = static_cast<size_t>(finding);
    const uint64_t count = ++named_.at(index);
    if (count <= kNamedMax || finding == ReadBack::Finding::missing)
      arguments_.warn("the key " + key_text(key) + " " + kTexts.at(index));
    else if (count == kNamedMax + 1)
      arguments_.warn("further keys of that kind are only counted; --prefix selects fewer keys");
  }

  void report(const ReadBack::Counts& found, JsonObject& object) const {
    if (found.evicted > 0) object.number("evicted", found.evicted);
    JsonObject(object.open("read_back"))
        .number("equal", found.equal)
        .number("expired", found.expired)
        .number("different", found.different)
        .number("changed", found.changed)
        .number("missing", found.missing)
        .close();
    if (arguments_.json) return;
    std::cout << "read back: " << counted(found.equal, "key") << " as in the backup";
    for (const auto& [count, text] :
         {std::pair(found.different, "different"), std::pair(found.expired, "expired"),
          std::pair(found.evicted, "evicted from a cache"), std::pair(found.changed, "changed by clients"),
          std::pair(found.missing, "MISSING")})
      if (count > 0) std::cout << ", " << count << " " << text;
    std::cout << "\n" << std::flush;
  }

  const Arguments& arguments_;
  const ChosenBackup& chosen_;
  const Chain& chain_ = chosen_.chain;
  const Cluster& cluster_;
  // Both selections number the databases as the backup does. Of a cache that the backup has left out, only
  // the setting is restored, and --delete spares the keys.
  const Selection asked_;
  const Selection selection_ = Selection::of(asked_.prefixes(), asked_.databases() & ~chain_.left_out());
  const Selection in_cluster_ = arguments_.map.in_target(selection_);
  const std::vector<Bytes> prefixes_ = selection_.prefixes();
  const std::string moves_ = arguments_.map.text(selection_);
  const DatabaseSet own_databases_ = find_own_databases();
  uint64_t began_ms_ = wall_now_ms();
  Survey survey_{cluster_};
  std::map<Bytes, SavedIncrements> increments_;  // by prefix
  std::optional<Plan> plan_;                     // Absent if the cluster has none of the selected keys.
  std::optional<UsersRestore> users_;
  std::optional<SettingsRestore> settings_;
  DatabasesRestore databases_;
  Bytes token_;
  // The read-back needs one prefix that the user may read, and checks any key that it is given.
  ReadBack read_back_{cluster_, in_cluster_.split_by_prefix().front()};
  Spool deleted_;                    // the keys that --delete has removed
  std::array<uint64_t, 3> named_{};  // by ReadBack::Finding
};

Status restore_only_users(const Arguments& arguments, const BackupFile& chosen) {
  const auto cluster = arguments.connect();
  const Status meant =
      cluster ? check_restore_target(arguments, *cluster, chosen.envelope().header) : cluster.error();
  const auto users = meant ? UsersRestore::plan(arguments, *cluster, chosen) : meant.error();
  if (!users) return unwritten(users.error());
  if (arguments.json) {
    std::string json;
    JsonObject object(json);
    users->describe(object);
    object.close();
    std::cout << json << "\n";
  } else if (arguments.dry_run) {
    std::cout << "nothing was written, because of --dry-run\n";
  }
  if (arguments.dry_run) return ok();
  const Status confirmed = users->changes_users() ? confirm(arguments) : ok();
  return confirmed ? users->run(arguments, *cluster) : unwritten(confirmed.error());
}

}  // namespace

Status run_restore(const Arguments& arguments) {
  const DownloadKeeper downloads([&arguments](const std::string& text) { arguments.warn(text); });
  const auto chosen = choose_source(arguments);
  if (!chosen) return unwritten(chosen.error());
  if (arguments.only_users) return restore_only_users(arguments, chosen->chain.newest());
  if (!arguments.with_users && !arguments.json && !chosen->chain.newest().envelope().header.users.empty())
    std::cout << "the backup also holds users, which only --users restores\n";
  if (const DatabaseSet caches = chosen->chain.left_out(); caches.any() && !arguments.json)
    std::cout << "the backup has left out " << caches_text(caches) << "\n";
  // --delete must never reach keys that the backup was not asked to hold.
  const Selection& saved = chosen->chain.newest().envelope().header.selection;
  const std::optional<Selection> selection = arguments.selection.shared_with(saved);
  if (!selection)
    return unwritten({Errc::invalid, chosen->chain.newest().name() + " holds " + saved.text() +
                                         ", and none of " + arguments.selection.text()});
  if (!arguments.at_ms && is_folder(arguments.path))
    if (const auto pages = page_files_in(arguments.path); pages && !pages->empty())
      arguments.warn(
          "this restore leaves out the changes that `atoll backup --follow` has saved since the backup; --at "
          "latest restores them");
  const auto cluster = arguments.connect();
  if (!cluster) return unwritten(cluster.error());
  Restore restore(arguments, *chosen, *cluster, *selection);
  const Status prepared = restore.prepare();
  return prepared ? restore.run() : unwritten(prepared.error());
}

}  // namespace atolldb::tools::backup
