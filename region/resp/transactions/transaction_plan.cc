#include "region/resp/transactions/transaction_plan.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "region/request/request_conflict.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/transactions/commit_settings.h"
#include "region/resp/transactions/key_commands.h"
#include "region/resp/transactions/left_out.h"

namespace atolldb::resp {

namespace {

bool writes_keys(const Command& command) { return command.has(Command::kWrite); }

bool manages_scripts(const Command& command) { return command.is_in("scripting") && command.keys.empty(); }

// Returns whether the command does for each of its keys what it would do for that key alone.
bool can_be_split(const QueuedCommand& queued) {
  const size_t arguments = queued.words.size() - 1, step = queued.command->keys.front().step;
  return queued.command->has(Command::kEachKey) && arguments > step && arguments % step == 0;
}

// Returns whether a command without keys may use any keys of its database, and no others.
bool uses_its_database(const Command& command) {
  return command.has(Command::kWalksDatabase | Command::kScript);
}

bool may_compute_keys(const QueuedCommand& queued) {
  if (!queued.command->has(Command::kComputesKeys)) return queued.command->has(Command::kScript);
  return std::any_of(queued.words.begin() + 2, queued.words.end(),
                     [](const Bytes& word) { return word.find('*') != Bytes::npos; });
}

bool is_walk(const QueuedCommand& queued) { return lists_keys(*queued.command) || flushes_keys(queued); }

bool is_on_conflicts(const Command& command) { return is_atolls_own(command) && looks_at_all_keys(command); }

// RESTORE and DROP take an id.
bool settles_conflict(const QueuedCommand& queued) {
  return queued.words.size() >= 3 && (equals(queued.words[1], "restore") || equals(queued.words[1], "drop"));
}

// Returns whether the command needs a group even if it is the transaction's only command on keys. Outside a
// group, it would read in pages or write in batches and so not be isolated, or block its node for a long
// time.
bool takes_several_requests(const Command& command, const std::vector<BytesView>& words) {
  const bool may_ask_again =
      command.is_in("sorted-set") || command.has(Command::kPortions | Command::kIsolated);
  const bool pops_many = command.has(Command::kPops) && command.is_in("set") && words.size() == 3 &&
                         parse_number(words[2]).value_or(0) > static_cast<int64_t>(kElementsAtOnce);
  return command.routine != nullptr
             ? !command.has(Command::kOneStep) || may_ask_again || repeats_its_key(command, words)
             : comes_in_portions(command, words.size()) || pops_many;
}

class Planner {
 public:
  explicit Planner(const TransactionPlan& plan)
      : plan_(plan), commands_(plan.commands()), has_watches_(!plan.watched_groups().empty()) {
    for (uint32_t index = 0; index < commands_.size(); ++index) {
      const Command& command = *commands_[index].command;
      selects_ = selects_ || command.control == Control::select;
      if (is_on_keys(index)) end_of_keys_ = index + 1;
      if (writes_keys(command) && !is_on_conflicts(command)) end_of_writes_ = index + 1;
      if (writes_keys(command) && !command.keys.empty()) {
        first_write_ = std::min(first_write_, index);
        last_write_ = index;
      }
      if (!first_computing_ && computes_in_spread_database(index)) first_computing_ = index;
      if (!command.has(Command::kScript)) continue;
      first_script_ = std::min(first_script_, index);
      last_script_ = index;
      if (!command.has(Command::kByDigest)) continue;
      first_digest_ = std::min(first_digest_, index);
      last_digest_ = index;
    }
    for (uint32_t index = 0; index < commands_.size(); ++index)
      if (!commands_[index].command->has(Command::kPublishes)) add(index);
    end_commit();
  }

  Result<std::deque<Step>> take_steps() {
    if (refusal_) return refusal_->error();
    return std::move(steps_);
  }

 private:
  // These are the indexes of two commands. The default spans no command.
  struct Span {
    uint32_t first = UINT32_MAX, last = 0;
  };
  static constexpr int kBitsBesideId = 64 - region::kIdHashBits;

  bool is_on_keys(uint32_t index) const {
    const Command& command = *commands_[index].command;
    if (command.keys.empty())
      return plan_.placement().is_whole(plan_.database_of(index)) && uses_its_database(command);
    return !command.has(Command::kPublishes);
  }

  void add(uint32_t index) {
    const QueuedCommand& queued = commands_[index];
    const Command& command = *queued.command;
    const Placement& placement = plan_.placement();
    const uint8_t database = plan_.database_of(index);
    const bool writes = writes_keys(command);
    if (plan_.is_placed_script(index)) return add_to_group(plan_.keys_of(index).front(), {index}, writes);
    words_.assign(queued.words.begin(), queued.words.end());
    if (const auto key = key_of_sole_group(command, words_, database, placement)) {
      const bool is_first = commit_.groups.empty();
      add_to_group(*key, {index}, writes);
      is_plain_ = is_first && !takes_several_requests(command, words_) &&
                  !spans_one_group(command, words_, database, placement);
      return;
    }
    const std::vector<KeyView> keys = plan_.keys_of(index);
    if (keys.empty() && placement.is_whole(database) && uses_its_database(command))
      return add_to_group({BytesView(), database}, {index}, writes);
    if (keys.empty() && command.has(Command::kScript) && placement.by_slots && commands_.size() > 1)
      return add_to_group({latest_keys_.at(database), database}, {index}, writes);
    if (!keys.empty() && combines_keys(command)) return add_combining(index, keys);
    if (is_on_conflicts(command)) return add_conflicts(index);
    if (keys.empty() || !can_be_split(queued)) return add_without_keys(index);
    for (uint32_t word = 1; word < words_.size(); word += static_cast<uint32_t>(command.key_step))
      add_to_group({words_[word], database}, {index, word}, writes);
  }

  // A malformed command on keys comes here, too, because it will do nothing.
  void add_without_keys(uint32_t index) {
    const QueuedCommand& queued = commands_[index];
    // A refused CONFIG SET has to keep the commit from happening, and loading a script early does no harm.
    // Behind an EVALSHA, SCRIPT FLUSH has to wait for the commit, and so do the SCRIPT commands that follow
    // it.
    const bool forgets = flushes_scripts(queued);
    const bool forgets_late = forgets && index > first_digest_;
    if (forgets_late) postpone_script_commands(index);
    const bool serves_scripts = manages_scripts(*queued.command) && index < last_script_;
    const bool loads = serves_scripts && queued.command->has(Command::kConfigures, queued.views());
    const bool must_precede =
        is_config_set(queued) || (serves_scripts && !loads && (forgets || index < first_script_));
    if (must_precede) check_watches_early();
    const bool is_leading = !has_watches_ && commit_.groups.empty();
    const bool precedes_computing = first_computing_ && index < *first_computing_;
    const bool precedes_writes = index < std::min(first_write_, last_write_);
    if (flushes_keys(queued) && is_leading)
      run_following_first();
    else if (flushes_keys(queued) && (index < last_write_ || precedes_computing))
      put_flush_first(index);
    else if (lists_keys(*queued.command) &&
             (precedes_computing || (precedes_writes && (first_computing_ || has_listing_))))
      early_walks_end_ = index + 1;  // The later groups then need neither confine() nor leave_out().
    // A refused commit must not leave the connection in another database.
    const bool may_precede = is_leading && following_.empty() && queued.command->control != Control::select;
    const bool precedes = must_precede || loads || may_precede;
    (precedes ? steps_ : following_).push_back({.command = index, .spares_later_scripts = forgets_late});
    has_listing_ = has_listing_ || (!precedes && lists_keys(*queued.command));
    has_writes_ = has_writes_ || (!precedes && flushes_keys(queued));
  }

  void postpone_script_commands(uint32_t flush) {
    last_script_ = std::min(last_script_, flush);
    if (flush < last_digest_)
      refusal_ = {
          ErrorCode::not_offered,
          "found 'script' between two EVALSHA commands, which have to commit together; move SCRIPT FLUSH "
          "before or behind all scripts"};
  }

  // The command has to run on one side of the commit. If it only reads, it may pass the commit's reads.
  void add_conflicts(uint32_t index) {
    const bool settles = settles_conflict(commands_[index]);
    if (!has_writes_ && commit_.groups.empty() && (!has_watches_ || index < end_of_keys_)) {
      check_watches_early();
      run_following_first();
      steps_.push_back({.command = index});
      return;
    }
    // RESTORE and DROP pass reads only if the commit writes nothing. No command on keys can see a DROP.
    const bool passes_only_reads = settles && end_of_writes_ == 0;
    const auto [first_read, last_read] = passes_only_reads ? reads_of_restored(index) : Span{0, UINT32_MAX};
    const bool may_follow = index >= end_of_keys_ || (settles ? last_read < index : index >= end_of_writes_);
    const bool may_precede =
        settles ? first_read > index && !has_watches_ && !has_late_conflicts_ : !has_writes_;
    has_late_conflicts_ = has_late_conflicts_ || may_follow;
    if (!may_follow && !may_precede)
      refusal_ = {ErrorCode::not_offered,
                  "found 'atoll.conflicts' between commands on keys, which have to commit together; move it "
                  "before or behind all of them"};
    if (!may_follow) early_walks_end_ = index + 1;
    following_.push_back({.command = index, .is_early = !may_follow});
  }

  // Returns the first and the last command that may read what this RESTORE or DROP changes. The id of a
  // conflict begins with the first bits of its key's hash.
  Span reads_of_restored(uint32_t index) {
    const std::vector<Bytes>& words = commands_[index].words;
    const std::optional<uint64_t> hash = region::first_hash_of(words[2]);
    if (!hash || !equals(words[1], "restore")) return {};
    if (!reads_by_hash_) index_reads();
    const auto at = reads_by_hash_->find(*hash >> kBitsBesideId);
    const Span named = at == reads_by_hash_->end() ? Span() : at->second;
    return {std::min(named.first, unnamed_reads_.first), std::max(named.last, unnamed_reads_.last)};
  }

  void index_reads() {
    reads_by_hash_.emplace();
    for (uint32_t index = 0; index < commands_.size(); ++index) {
      if (!is_on_keys(index)) continue;
      const auto extend = [index](Span& span) { span = {std::min(span.first, index), index}; };
      if (may_compute_keys(commands_[index]) || commands_[index].command->keys.empty())
        extend(unnamed_reads_);
      for (const KeyView key : plan_.keys_of(index))
        extend((*reads_by_hash_)[plan_.placement().place(key).hash >> kBitsBesideId]);
    }
  }

  void run_following_first() { std::ranges::move(std::exchange(following_, {}), std::back_inserter(steps_)); }

  // A flush behind the commit would delete what other clients write in response to the commit.
  void put_flush_first(uint32_t index) {
    early_walks_end_ = index + 1;
    if (std::exchange(has_trial_, true)) return;
    add_watched_groups();
    Step& trial = steps_.emplace_back(commit_);
    trial.kind = Step::Kind::trial;
    trial.checks_watches = has_watches_;
    trial.settings = settings_before(index);
    sort_by_name(trial.groups);
    for (GroupCommands& group : trial.groups) {
      if (group.pieces.empty() || is_elsewhere(index, group)) continue;
      confine(group, index);
      if (group.writes && !plan_.placement().is_whole(group.key.database()))
        delete_keys_of_contexts(group, index);
      if (!plan_.placement().is_whole(group.key.database())) continue;
      group.pieces.push_back(
          {.command = index, .left_out = 1});  // The database may be too large for one update.
      group.writes = true;
    }
  }

  // The commit will delete these keys in the flush's place, which their commands on siblings may not allow.
  void delete_keys_of_contexts(GroupCommands& group, uint32_t flush) const {
    for (const Piece& piece : std::vector(group.pieces))
      if (is_atolls_own(*commands_[piece.command].command))
        group.pieces.push_back(
            {.command = flush, .left_out = 1, .left_out_key = plan_.keys_of(piece.command).front()});
  }

  bool is_early(const Step& step) const {
    const QueuedCommand& queued = commands_[step.command];
    return step.command < early_walks_end_ && (step.is_early || is_walk(queued) || changes_settings(queued) ||
                                               queued.command->has(Command::kSetsQuorum));
  }

  bool computes_in_spread_database(uint32_t index) const {
    return may_compute_keys(commands_[index]) && plan_.placement().by_slots &&
           !plan_.placement().is_whole(plan_.database_of(index));
  }

  void add_watched_groups() {
    if (has_watches_)
      for (const auto& [name, keys] : plan_.watched_groups()) group_of(keys.front());
  }

  void sort_by_name(std::vector<GroupCommands>& groups) const {
    std::ranges::sort(groups, KeyLess(),
                      [this](const GroupCommands& one) { return plan_.group_of(one.key); });
  }

  std::vector<uint32_t> settings_before(uint32_t end) const {
    std::vector<uint32_t> settings;
    for (const Step& step : following_)
      if (step.command < end && sets_consistency(*commands_[step.command].command))
        settings.push_back(step.command);
    return settings;
  }

  // Finds the commands that change how some of the commit's commands run. An early step does so even if it
  // follows all of them.
  void note_settings() {
    commit_.settings = settings_before(std::max(last_on_keys_, early_walks_end_));
    for (const Step& step : following_) {
      if (step.command >= last_on_keys_) break;
      if (protocol_chosen_by(commands_[step.command])) commit_.combining.push_back(step.command);
    }
    std::ranges::sort(commit_.combining);
    if (commit_.groups.size() != 1 || commit_.combining.empty() || commit_.combining.back() >= first_on_keys_)
      return;
    commit_.protocol = protocol_chosen_by(commands_[commit_.combining.back()]);
    commit_.combining.clear();
  }

  // Keeps the next step from running if a watched key has already changed. The commit checks the keys again.
  void check_watches_early() {
    if (!has_watches_ || std::exchange(checks_watches_early_, true)) return;
    Step& check = steps_.emplace_back(Step{.checks_watches = true});
    for (const auto& [name, keys] : plan_.watched_groups()) check.groups.push_back({keys.front()});
    check.kind = check.groups.size() > 1 ? Step::Kind::groups : Step::Kind::group;
  }

  void add_combining(uint32_t index, const std::vector<KeyView>& keys) {
    const Command& command = *commands_[index].command;
    struct Use {
      uint32_t place;  // This is the group's first index in `keys`.
      bool writes = false;
    };
    std::map<KeyView, Use, KeyLess> uses;
    for (uint32_t place = 0; place < keys.size(); ++place)
      uses.try_emplace(plan_.group_of(keys[place]), Use{place}).first->second.writes |=
          writes_key_at(command, place);
    commit_.combining.push_back(index);
    for (const auto& [group, use] : uses)
      add_to_group(keys[use.place], {index, use.place + 1, static_cast<uint32_t>(uses.size())}, use.writes);
  }

  GroupCommands& group_of(KeyView key) {
    const auto [at, is_new] = places_.try_emplace(plan_.group_of(key), commit_.groups.size());
    return is_new ? commit_.groups.emplace_back(GroupCommands{key}) : commit_.groups[at->second];
  }

  void add_to_group(KeyView key, const Piece& piece, bool writes) {
    GroupCommands& group = group_of(key);
    group.pieces.push_back(piece);
    group.writes = group.writes || writes;
    latest_keys_.at(key.database()) = key.bytes();
    has_writes_ = has_writes_ || writes;
    first_on_keys_ = std::min(first_on_keys_, piece.command);
    last_on_keys_ = piece.command;
    is_plain_ = false;
  }

  // This function chooses between the ways to run commands on keys. A single command on one key needs no
  // transaction, because the plain command is atomic, and costs less. It would use the connection's database.
  void end_commit() {
    add_watched_groups();
    commit_.checks_watches = has_watches_;
    std::vector<GroupCommands>& groups = commit_.groups;
    for (GroupCommands& group : groups) pass_walks(group);
    note_settings();
    if (groups.size() > 1 || !commit_.combining.empty()) {
      commit_.kind = Step::Kind::groups;
      sort_by_name(groups);
    } else if (!groups.empty() && is_plain_ && groups.front().pieces.size() == 1 && !commit_.checks_watches &&
               !selects_ && commit_.settings.empty() && !commit_.protocol) {
      commit_.command = groups.front().pieces.front().command;
    } else {
      commit_.kind = Step::Kind::group;
    }
    const auto late = std::stable_partition(following_.begin(), following_.end(),
                                            [this](const Step& step) { return is_early(step); });
    std::for_each(following_.begin(), late, [](Step& step) { step.is_early = true; });
    std::move(following_.begin(), late, std::back_inserter(steps_));
    if (!groups.empty()) steps_.push_back(std::move(commit_));
    std::move(late, following_.end(), std::back_inserter(steps_));
  }

  // -- Commands on all keys

  // Returns the steps of `following_` that list or flush all keys.
  const std::vector<Step*>& walks() {
    if (walks_) return *walks_;
    walks_.emplace();
    for (Step& step : following_)
      if (is_walk(commands_[step.command])) walks_->push_back(&step);
    return *walks_;
  }

  // Most walks run after the commit. The group therefore deletes its own keys for each flush before its last
  // command, and answers for its keys in each listing before its last write. Of the walks that run before the
  // commit, it takes over the flushes behind its first command or its watch, and the listings behind its
  // first write.
  void pass_walks(GroupCommands& group) {
    if (following_.empty()) return;
    const size_t commands = group.pieces.size();
    const bool is_watched = commit_.checks_watches && !plan_.watched_in_group_of(group.key).empty();
    const uint32_t first = is_watched ? 0 : group.pieces.front().command;
    const uint32_t last = commands == 0 ? 0 : group.pieces.back().command;
    uint32_t first_write = UINT32_MAX, last_write = 0;
    for (const Piece& piece : group.pieces)
      if (writes_keys(*commands_[piece.command].command)) {
        first_write = std::min(first_write, piece.command);
        last_write = piece.command;
      }
    for (const bool flushes : {true, false})
      for (Step* walk : walks()) {
        if (walk->command >= std::max(early_walks_end_, flushes ? last : last_write) || refusal_) break;
        if (walk->command < std::min(early_walks_end_, flushes ? first : first_write)) continue;
        if (lists_keys(*commands_[walk->command].command) == flushes) continue;
        if (!leave_out(group, *walk, group.pieces.size() > commands) || !flushes) continue;
        group.writes = true;
        first_write = std::min(first_write, walk->command);
        last_write = std::max(last_write, walk->command);
      }
    if (group.pieces.size() == commands) return;
    const auto is_late = [this](const Piece& one) {
      return one.left_out != 0 && one.command >= early_walks_end_;
    };
    std::ranges::stable_sort(group.pieces, {}, &Piece::command);
    confine(group, std::ranges::any_of(group.pieces, is_late) ? UINT32_MAX : early_walks_end_);
  }

  // Returns the keys of the group that any command names, or the empty key of a whole database.
  const std::set<KeyView, KeyLess>& keys_of_group(KeyView key) {
    if (named_.empty())
      for (uint32_t index = 0; index < commands_.size(); ++index)
        for (const KeyView one : plan_.keys_of(index)) named_[plan_.group_of(one)].insert(one);
    std::set<KeyView, KeyLess>& keys = named_[plan_.group_of(key)];
    if (early_walks_end_ != 0)
      for (const KeyView watched : plan_.watched_in_group_of(key)) keys.insert(watched);
    if (plan_.placement().is_whole(key.database())) keys = {plan_.group_of(key)};
    return keys;
  }

  bool is_elsewhere(uint32_t walk, const GroupCommands& group) const {
    return plan_.database_of(walk) != group.key.database() &&
           commands_[walk].command->has(Command::kWalksDatabase);
  }

  // Makes the group do the work of a command on all keys for its keys. Returns false if the databases differ.
  // An early walk that precedes all commands of a whole database has to spare only the watched keys.
  bool leave_out(GroupCommands& group, Step& walk, bool counts) {
    const bool is_whole = plan_.placement().is_whole(group.key.database());
    std::set<KeyView, KeyLess> watched;
    if (is_whole && is_early(walk) &&
        (group.pieces.empty() || group.pieces.front().left_out != 0 ||
         group.pieces.front().command > walk.command))
      for (const KeyView key : plan_.watched_in_group_of(group.key)) watched.insert(key);
    const std::set<KeyView, KeyLess>& named = watched.empty() ? keys_of_group(group.key) : watched;
    if (counts || is_elsewhere(walk.command, group)) passed_groups_ += std::max<size_t>(1, named.size());
    if (passed_groups_ > kPassedGroupsMax)
      refusal_ = {ErrorCode::too_large,
                  "commands on all keys stand before later commands on a key more than " +
                      std::to_string(kPassedGroupsMax) + " times; move commands like DBSIZE to either end"};
    if (is_elsewhere(walk.command, group)) return false;
    for (const KeyView key : named) {
      walk.left_out.push_back(key);
      group.pieces.push_back(
          {.command = walk.command, .left_out = static_cast<uint32_t>(walk.left_out.size())});
      if (!is_whole || !key.empty()) group.pieces.back().left_out_key = key;
    }
    return true;
  }

  // A command on all keys can leave only named keys to a group, so that group must not compute further keys.
  // The commands from `end` on are exempt, because they follow all such commands.
  void confine(GroupCommands& group, uint32_t end) {
    const auto computes = [&](const Piece& one) {
      return one.command < end && may_compute_keys(commands_[one.command]);
    };
    if (!plan_.placement().by_slots || plan_.placement().is_whole(group.key.database()) ||
        std::ranges::none_of(group.pieces, computes))
      return;
    const std::set<KeyView, KeyLess>& named = keys_of_group(group.key);
    group.confined_to.assign(named.begin(), named.end());
    group.confined_to.emplace_back();  // Scripts declare empty keys that they do not use.
  }

  const TransactionPlan& plan_;
  const std::vector<QueuedCommand>& commands_;
  // These are the indexes of the first and last script, EVALSHA and write that names keys. A SCRIPT FLUSH
  // that waits for the commit counts as the last script.
  uint32_t first_script_ = UINT32_MAX, first_digest_ = UINT32_MAX, first_write_ = UINT32_MAX;
  uint32_t last_script_ = 0, last_digest_ = 0, last_write_ = 0;
  uint32_t end_of_keys_ = 0,
           end_of_writes_ = 0;  // No command on keys, or no write or flush, lies beyond these.
  uint32_t first_on_keys_ = UINT32_MAX, last_on_keys_ = 0;  // These span the commit's commands so far.
  std::optional<uint32_t> first_computing_;  // the first command that may compute keys in a spread database
  bool selects_ = false, checks_watches_early_ = false;
  const bool has_watches_;
  bool has_listing_ = false;         // `following_` has a listing.
  bool has_writes_ = false;          // The commit has a write, or `following_` has a flush.
  bool has_late_conflicts_ = false;  // An ATOLL.CONFLICTS in `following_` runs after the commit.
  std::optional<std::map<uint64_t, Span>> reads_by_hash_;
  Span unnamed_reads_;  // These commands may read keys that they do not name.
  std::deque<Step> steps_;
  Step commit_;
  std::deque<Step> following_;  // These steps run after the commit, unless is_early().
  uint32_t early_walks_end_ = 0;
  bool has_trial_ = false;
  std::optional<std::vector<Step*>> walks_;
  bool is_plain_ = false;  // The commit has one command, which makes one request.
  // A script that uses no key joins its database's latest group, or else the group of the empty key.
  std::array<BytesView, kDatabases> latest_keys_;
  // The next two maps are indexed by the names of groups.
  std::unordered_map<KeyView, size_t, KeyHash, KeyEqual> places_;  // the group's index in the commit
  std::unordered_map<KeyView, std::set<KeyView, KeyLess>, KeyHash, KeyEqual> named_;  // filled on first use
  size_t passed_groups_ = 0;
  std::optional<Failure> refusal_;
  std::vector<BytesView> words_;  // reused for each command, to save allocations
};

}  // namespace

TransactionPlan::TransactionPlan(const std::vector<QueuedCommand>& commands, uint8_t database,
                                 const WatchedKeys& watched, const Placement& placement, bool is_lone)
    : commands_(commands), watched_(watched), placement_(placement), is_lone_(is_lone) {
  for (const auto& [key, token] : watched.tokens) watched_groups_[group_of(key)].push_back(key);
  databases_.reserve(commands.size());
  for (const QueuedCommand& queued : commands) {
    database = queued.database_after(database);
    databases_.push_back(database);
  }
}

std::span<const KeyView> TransactionPlan::watched_in_group_of(KeyView key) const {
  const auto at = watched_groups_.find(group_of(key));
  return at == watched_groups_.end() ? std::span<const KeyView>() : at->second;
}

void TransactionPlan::add_watches(region::Request& request, KeyView of_group) const {
  for (const KeyView key : watched_in_group_of(of_group))
    region::add_watch(request, key, watched_.tokens.find(key)->second);
}

Result<std::deque<Step>> TransactionPlan::steps() const { return Planner(*this).take_steps(); }

std::deque<Step> TransactionPlan::steps_of_single_commands() const {
  std::deque<Step> steps;
  for (uint32_t index = 0; index < commands_.size(); ++index)
    if (!commands_[index].command->has(Command::kPublishes)) steps.push_back({.command = index});
  return steps;
}

std::vector<Step> TransactionPlan::postpone_sibling_reads(const Step& step) const {
  std::vector<Step> parts(2, step);
  parts[0].part = Step::Part::update;
  parts[1].part = Step::Part::sibling_reads;
  GroupCommands &update = parts[0].groups.front(), &reads = parts[1].groups.front();
  update.pieces.clear();
  reads = {.key = update.key};
  std::set<KeyView, KeyLess> written_later;
  bool may_write_any_later = false;
  const std::vector<Piece>& pieces = step.groups.front().pieces;
  for (auto piece = pieces.rbegin(); piece != pieces.rend(); ++piece) {
    const Command& command = *commands_[piece->command].command;
    const bool can_wait = is_atolls_own(command) && !writes_keys(command) && !may_write_any_later &&
                          !written_later.contains(keys_of(piece->command).front());
    (can_wait ? reads : update).pieces.push_back(*piece);
    if (!writes_keys(command)) continue;
    may_write_any_later |= command.keys.empty() || command.has(Command::kScript);
    const std::vector<KeyView> keys = keys_of(piece->command);
    for (size_t place = 0; place < keys.size(); ++place)
      if (writes_key_at(command, place)) written_later.insert(keys[place]);
  }
  if (reads.pieces.empty()) return {};
  std::ranges::reverse(update.pieces);
  std::ranges::reverse(reads.pieces);
  return parts;
}

std::vector<BytesView> words_of(const QueuedCommand& command, const Piece& piece) {
  if (piece.left_out != 0) return words_for_left_out(*command.command, piece.left_out_key);
  if (piece.key_word == 0) return command.views();
  std::vector<BytesView> words{command.words.front()};
  const auto first = command.words.begin() + piece.key_word;
  words.insert(words.end(), first, first + command.command->key_step);
  return words;
}

bool flushes_scripts(const QueuedCommand& queued) {
  return manages_scripts(*queued.command) && queued.words.size() > 1 && equals(queued.words[1], "flush");
}

}  // namespace atolldb::resp
