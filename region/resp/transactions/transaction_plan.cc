#include "region/resp/transactions/transaction_plan.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/transactions/held_keys.h"
#include "region/resp/transactions/key_commands.h"
#include "region/resp/transactions/left_out.h"
#include "region/resp/transactions/step_order.h"

namespace atolldb::resp {

namespace {

bool writes_keys(const Command& command) { return command.has(Command::kWrite); }

bool manages_scripts(const Command& command) { return command.is_in("scripting") && command.keys.empty(); }

// Returns whether the command does for each of its keys what it would do for that key alone.
bool can_be_split(const QueuedCommand& queued) {
  const size_t arguments = queued.words.size() - 1, step = queued.command->keys.front().step;
  return queued.command->has(Command::kEachKey) && arguments > step && arguments % step == 0;
}

bool combines_groups(const TransactionPlan& plan, uint32_t index) {
  const QueuedCommand& queued = plan.commands()[index];
  return combines_keys(*queued.command) &&
         !key_of_sole_group(*queued.command, queued.views(), plan.database_of(index), plan.placement());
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

// Records which kinds of commands a transaction contains, because they affect how its other commands are run.
struct Contents {
  bool combines_keys = false, splits_by_key = false, has_script = false, has_evalsha_ro = false;
};

Contents contents_of(const TransactionPlan& plan) {
  Contents contents;
  for (uint32_t index = 0; index < plan.commands().size(); ++index) {
    const QueuedCommand& queued = plan.commands()[index];
    const bool is_script = queued.command->has(Command::kScript);
    contents.combines_keys = contents.combines_keys || combines_groups(plan, index);
    contents.splits_by_key = contents.splits_by_key || can_be_split(queued);
    contents.has_script = contents.has_script || is_script;
    contents.has_evalsha_ro =
        contents.has_evalsha_ro || (queued.command->has(Command::kByDigest) && !writes_keys(*queued.command));
  }
  return contents;
}

// Returns whether this keyless command is a barrier, past which commands on keys must not be moved. Grouping
// moves writes only to later positions, so SCRIPT LOAD is a barrier only for a read-only script. A flush is a
// barrier if any command combines keys, because such a command runs first and would overtake the flush.
bool ends_all_groups(const QueuedCommand& queued, const Contents& contents) {
  const Command& command = *queued.command;
  if (command.has(Command::kOnToken | Command::kSetsQuorum | Command::kSetsProtocol))
    return queued.words.size() > 1 || command.arity == 1;
  if (manages_scripts(command))
    return command.has(Command::kConfigures, queued.views()) ? contents.has_evalsha_ro : contents.has_script;
  if (command.has(Command::kAllKeys)) return contents.combines_keys && flushes_keys(queued);
  return looks_at_all_keys(command) && writes_keys(command);
}

// Returns whether the command needs a group even if it is its key's only command. Outside a group, it would
// read in pages or write in batches and so not be isolated, or it would block its node for a long time.
bool takes_several_requests(const Command& command, const std::vector<BytesView>& words) {
  const bool may_ask_again =
      command.is_in("sorted-set") || command.has(Command::kPortions | Command::kIsolated);
  const bool pops_many = command.has(Command::kPops) && command.is_in("set") && words.size() == 3 &&
                         parse_number(words[2]).value_or(0) > static_cast<int64_t>(kElementsAtOnce);
  return command.routine != nullptr
             ? !command.has(Command::kOneStep) || may_ask_again || repeats_its_key(command, words)
             : comes_in_portions(command, words.size()) || pops_many;
}

// A write on several groups, such as an MSET, has no dry run, so no later write may run beside it.
bool may_join_in_series(const Step& previous, const Step& step, Grouping grouping) {
  if (previous.writes && !previous.has_key && grouping != Grouping::none) return false;
  return !step.is_renamed && (step.entry == EntryKind::none || step.entry == previous.entry);
}

// Says which commands on several groups get a step for each group even if no other command uses their keys.
enum class Unshared : uint8_t { none, splittable, all };

class Planner {
 public:
  Planner(const TransactionPlan& plan, Grouping grouping, uint32_t first, Unshared unshared = Unshared::none)
      : plan_(plan),
        commands_(plan.commands()),
        contents_(contents_of(plan)),
        grouping_(grouping),
        unshared_(unshared),
        segment_(first) {
    if (grouping != Grouping::none && (contents_.combines_keys || contents_.splits_by_key)) count_keys(first);
    const auto end = static_cast<uint32_t>(commands_.size());
    for (uint32_t index = first; index < end && !refusal_; ++index) {
      if (commands_[index].command->has(Command::kPublishes)) continue;
      if (grouping == Grouping::none)
        add_alone(index);
      else
        add(index);
    }
    if (std::ranges::any_of(steps_, [](const Step& step) { return step.split_by != nullptr; }))
      refuse_split_keys(first);
    if (!refusal_ && steps_.size() > 1) delay_dependent_steps();
    if (!refusal_ && passed_groups_ > 0 && plan.placement().by_slots)
      for (Step& step : steps_) confine_if_left_out(step);
    if (refusal_) return;
    place_tokens(end);
    if (passed_groups_ > 0)
      for (Step& step : steps_) std::ranges::stable_sort(step.pieces, {}, &Piece::command);
    if (!std::ranges::is_sorted(steps_, {}, place_of)) std::ranges::stable_sort(steps_, {}, place_of);
    mark_joins();
    if (steps_.size() <= 1) return;
    guard_entries(steps_, plan, grouping == Grouping::hiding);
    add_dry_runs(steps_, plan);
  }

  // A transaction that touches only its one watched group checks the watches within that group's update. That
  // update runs first, so that commands without keys have no effect either if the check fails.
  void add_watches() {
    if (plan_.watched_groups() == 0) return;
    const auto group = std::ranges::find(steps_, Step::Kind::group, &Step::kind);
    if (plan_.watched_groups() == 1 && steps_on_keys_ == 1 && group != steps_.end() &&
        plan_.watches_group_of(group->key)) {
      std::rotate(steps_.begin(), group, group + 1);
      return;
    }
    const bool writes = std::ranges::any_of(steps_, &Step::writes);
    steps_.push_front({.kind = Step::Kind::check, .writes = writes});
    if (writes) steps_.push_back({.kind = Step::Kind::release});
  }

  Result<std::deque<Step>> take_steps() {
    if (refusal_) return refusal_->error();
    return std::move(steps_);
  }

 private:
  struct Uses {
    uint32_t count = 0, last_command = 0;
    bool by_itself = false;  // A command that does not combine keys names the key.
    bool written = false;    // A command that combines keys writes the key.
  };
  // A command that lists or flushes all keys and is no barrier: its index, and the index of its step.
  struct Walk {
    uint32_t command = 0;
    size_t step = 0;
  };

  void count_keys(uint32_t first) {
    for (uint32_t index = first; index < commands_.size(); ++index) {
      const Command& command = *commands_[index].command;
      const bool combines = combines_groups(plan_, index);
      size_t place = 0;
      std::vector<KeyView> keys = plan_.keys_of(index);
      if (keys.empty() && uses_whole_database(index))
        keys.emplace_back(BytesView(), plan_.database_of(index));
      for (const KeyView key : keys) {
        Uses& uses = uses_[plan_.group_of(key)];
        ++uses.count;
        uses.last_command = index;
        uses.by_itself = uses.by_itself || !combines;
        uses.written = uses.written || (combines && writes_key_at(command, place));
        ++place;
      }
    }
  }

  bool uses_whole_database(uint32_t index) const {
    return plan_.placement().is_whole(plan_.database_of(index)) &&
           uses_its_database(*commands_[index].command);
  }
  bool is_shared(KeyView key) const {
    return uses_.at(plan_.group_of(key)).count > 1 || plan_.watches_group_of(key);
  }
  // Returns whether a command that combines keys must lock this key, and join the key's other commands.
  bool needs_hold(KeyView key) const {
    const Uses& uses = uses_.at(plan_.group_of(key));
    return unshared_ == Unshared::all || uses.by_itself || (uses.written && is_shared(key));
  }

  // Returns whether the command stands between two commands of one group, where it must not be a barrier.
  bool is_within_any_group(uint32_t index) {
    if (uses_.empty()) count_keys(segment_);
    for (; steps_seen_ < steps_.size(); ++steps_seen_)
      if (const Step& step = steps_[steps_seen_]; step.has_key)
        used_until_ = std::max(used_until_, uses_[plan_.group_of(step.key)].last_command);
    return index < used_until_;
  }
  // A script without keys joins its database's latest group, because by itself it could overtake the commands
  // of an open group. If there is no such group, the group of the empty key confines the script.
  KeyView key_for_script(uint8_t database) const {
    const KeyView latest(latest_keys_.at(database), database);
    return open_.contains(plan_.group_of(latest)) ? latest : KeyView(BytesView(), database);
  }

  void add(uint32_t index) {
    if (plan_.is_placed_script(index)) return add_to_group(plan_.keys_of(index).front(), {index, 0}, true);
    const QueuedCommand& queued = commands_[index];
    const Command& command = *queued.command;
    const uint8_t database = plan_.database_of(index);
    words_.assign(queued.words.begin(), queued.words.end());
    if (const auto key = key_of_sole_group(command, words_, database, plan_.placement()))
      return add_to_group(*key, {index, 0},
                          takes_several_requests(command, words_) ||
                              spans_one_group(command, words_, database, plan_.placement()));
    const std::vector<KeyView> keys = plan_.keys_of(index);
    if (keys.empty() && uses_whole_database(index))
      return add_to_group({BytesView(), database}, {index, 0}, true);
    if (keys.empty() && command.has(Command::kScript) && plan_.placement().by_slots && !open_.empty() &&
        (latest_database_ == database || is_within_any_group(index)))
      return add_to_group(key_for_script(database), {index, 0}, true);
    if (keys.empty()) return add_without_keys(index);
    if (combines_keys(command)) return add_combining(index, keys);
    const auto key_is_shared = [this](KeyView key) { return is_shared(key); };
    if (can_be_split(queued) && (unshared_ != Unshared::none || std::ranges::any_of(keys, key_is_shared))) {
      for (uint32_t word = 1; word < words_.size(); word += static_cast<uint32_t>(command.key_step))
        add_to_group({words_[word], database}, {index, word}, true);
      return;
    }
    // The command shares no key with other commands, or it is malformed and will do nothing.
    ++steps_on_keys_;
    add_alone(index);
  }

  Step& add_alone(uint32_t index) {
    return steps_.emplace_back(
        Step{.pieces = {{index, 0}}, .position = index, .writes = writes_keys(*commands_[index].command)});
  }

  void add_without_keys(uint32_t index) {
    const Command& command = *commands_[index].command;
    const bool may_use_any_group = command.has(Command::kScript) && plan_.placement().by_slots;
    const bool is_barrier = may_use_any_group || ends_all_groups(commands_[index], contents_);
    if (is_barrier) {
      for (const auto& [group, step] : open_) closed_[group] = &command;
      if (!open_.empty()) open_ = {};
      place_tokens(index);
      combining_.reset();
      segment_ = index + 1;
      ++steps_on_keys_;
    } else if (lists_keys(command) || flushes_keys(commands_[index])) {
      (lists_keys(command) ? listings_ : flushes_).push_back({index, steps_.size()});
      ++steps_on_keys_;
    } else if ((manages_scripts(command) && contents_.has_script) || is_config_set(commands_[index])) {
      ++steps_on_keys_;  // This keeps add_watches() from moving a watched key's group ahead of the command.
    } else if (command.has(Command::kOnToken)) {
      tokens_.push_back(steps_.size());
    }
    add_alone(index).is_barrier = is_barrier;
  }

  // A session token must cover all earlier writes, so ATOLL.TOKEN moves behind all groups before `end`.
  void place_tokens(uint32_t end) {
    for (const size_t token : std::exchange(tokens_, {})) {
      steps_[token].position = end - 1;
      steps_[token].rank = Step::Rank::token;
    }
  }

  // SMOVE and MSETNX read each key before they write it, so they lock even keys that no other command uses.
  void add_combining(uint32_t index, const std::vector<KeyView>& keys) {
    const Command& command = *commands_[index].command;
    const bool is_among_others = command.has(Command::kIsolated) ||
                                 std::ranges::any_of(keys, [this](KeyView key) { return needs_hold(key); });
    if (grouping_ != Grouping::without_holds &&
        (is_among_others || writes_key_at(command, 1) || stores_combination(command)))
      return add_held(index, keys);
    if (is_among_others)
      refusal_ = {ErrorCode::not_offered,
                  "'" + Bytes(command.name) + "' cannot share one update with other commands on its keys"};
    ++steps_on_keys_;
    add_alone(index);
  }

  // Adds a command that locks its keys. The keys that it only reads commit first, which confirms the reads
  // before anything is written. SMOVE and RENAME commit their destination before their source.
  void add_held(uint32_t index, const std::vector<KeyView>& keys) {
    const Command& command = *commands_[index].command;
    const bool renames = command.has(Command::kMoves) && command.has(Command::kIsolated);
    // The pages of a ZRANGESTORE could miss a member whose score changes.
    const bool locks_all =
        command.has(Command::kIsolated) || (command.is_in("sorted-set") && keys.size() == 2);
    std::map<KeyView, uint32_t, KeyLess> places;  // for each group to lock, its first index in `keys`
    for (uint32_t place = 0; place < keys.size(); ++place)
      if (writes_key_at(command, place) || needs_hold(keys[place]) || locks_all)
        places.try_emplace(plan_.group_of(keys[place]), place);
    const auto count = static_cast<uint32_t>(places.size());
    if (!combining_) {
      combining_ = steps_.size();
      steps_.push_back({.kind = Step::Kind::combine, .position = segment_, .rank = Step::Rank::combine});
      ++steps_on_keys_;
    }
    steps_[*combining_].pieces.push_back({index, 0, count});
    for (const auto& [group, place] : places) {
      const bool writes = writes_key_at(command, place);
      const bool is_moved_from = place == 0 && command.has(Command::kMoves);
      const Step::Rank rank = !writes         ? Step::Rank::source
                              : is_moved_from ? Step::Rank::source_of_move
                                              : Step::Rank::ordinary;
      add_to_group(keys[place], {index, place + 1, count}, true, writes, rank);
    }
    const auto step_of = [this](KeyView key) { return &steps_[open_.at(plan_.group_of(key))]; };
    if (renames) return renames_.push_back({step_of(keys[0]), step_of(keys[1])});
    const size_t target = writes_key_at(command, keys.size() - 1) ? keys.size() - 1 : 0;
    const bool only_overwrites = command.keys.size() == 1 && (key_use(command) & KeySpec::kOW) != 0;
    if (!writes_key_at(command, target) || only_overwrites) return;
    for (const auto& [group, place] : places)
      copies_.push_back({step_of(keys[place]), step_of(keys[target]), index});
  }

  void add_to_group(KeyView key, const Piece& piece, bool needs_group) {
    add_to_group(key, piece, needs_group, writes_keys(*commands_[piece.command].command),
                 Step::Rank::ordinary);
  }

  // A group with a single command on one key needs no transaction: the plain command is atomic, and costs
  // less.
  void add_to_group(KeyView key, const Piece& piece, bool needs_group, bool writes, Step::Rank rank) {
    const auto [at, is_new] = open_.try_emplace(plan_.group_of(key), steps_.size());
    if (is_new) {
      steps_.push_back({.key = key, .has_key = true});
      ++steps_on_keys_;
    }
    Step& step = steps_[at->second];
    latest_database_ = key.database();
    latest_keys_.at(latest_database_) = key.bytes();
    if (!is_new && !flushes_.empty()) pass_flushes(step, piece.command);
    if (writes && !listings_.empty()) pass_listings(step, piece.command);
    step.pieces.push_back(piece);
    if (!is_new || needs_group || plan_.watches_group_of(key)) step.kind = Step::Kind::group;
    if (writes || !step.writes) {
      step.position = piece.command;
      step.rank = rank;
    }
    step.writes = step.writes || writes;
    if (!is_new || closed_.empty()) return;
    if (const auto closed = closed_.find(plan_.group_of(key)); closed != closed_.end())
      step.split_by = closed->second;
  }

  // A barrier may split a group, because programs that were written before groups rely on that. It must not
  // split the commands on one key, unless these only read the key in order to combine it with others.
  void refuse_split_keys(uint32_t first) {
    struct Use {
      const Step* barrier = nullptr;  // the last barrier before the key's first command
      bool is_only_source = true;
    };
    std::unordered_map<KeyView, Use, KeyHash, KeyEqual> uses;
    const Step* barrier = nullptr;
    auto next = std::ranges::find_if(steps_, &Step::is_barrier);
    for (uint32_t index = first; index < commands_.size(); ++index) {
      if (next != steps_.end() && next->position == index) {
        barrier = &*next;
        next = std::ranges::find_if(next + 1, steps_.end(), &Step::is_barrier);
      }
      const Command& command = *commands_[index].command;
      const std::vector<KeyView> keys = plan_.keys_of(index);
      for (size_t place = 0; place < keys.size(); ++place) {
        Use& use = uses.try_emplace(keys[place], Use{barrier}).first->second;
        use.is_only_source &= combines_keys(command) && !writes_key_at(command, place);
        if (barrier == nullptr || use.barrier == barrier || use.is_only_source) continue;
        refusal_ = {ErrorCode::not_offered,
                    "found '" + Bytes(commands_[barrier->position].command->name) +
                        "' between two commands on one key, which have to run as one update; move it "
                        "before or behind all commands on that key"};
        return;
      }
    }
  }

  void delay_dependent_steps() {
    uint32_t turns = 0;
    const auto delay = [&](Step& step, const Step& behind) {
      const size_t pieces = step.pieces.size();
      if (passed_groups_ > 0) std::ranges::stable_sort(step.pieces, {}, &Piece::command);
      pass_flushes(step, behind.position + 1);
      pass_listings(step, behind.position + 1);
      if (step.pieces.size() > pieces) step.kind = Step::Kind::group;
      step.position = behind.position;
      step.rank = Step::Rank::delayed;
      step.turn = ++turns;
    };
    add_copies(renames_, copies_);
    if (!delay_sources(renames_, delay))
      refusal_ = across_groups("a transaction that renames keys in a circle", plan_.placement());
    delay_entries(steps_, commands_, delay);
  }

  // Returns the keys of the group that any command names, or the empty key of a whole database.
  const std::set<KeyView, KeyLess>& keys_of_group(KeyView key) {
    if (named_.empty())
      for (uint32_t index = 0; index < commands_.size(); ++index)
        for (const KeyView one : plan_.keys_of(index)) named_[plan_.group_of(one)].insert(one);
    std::set<KeyView, KeyLess>& keys = named_[plan_.group_of(key)];
    if (plan_.placement().is_whole(key.database())) keys = {plan_.group_of(key)};
    return keys;
  }

  // Makes the group delete its own keys for each flush between the group's last command and command `until`.
  void pass_flushes(Step& group, uint32_t until) {
    auto flush = std::ranges::upper_bound(flushes_, group.pieces.back().command, {}, &Walk::command);
    for (; flush != flushes_.end() && flush->command < until && !refusal_; ++flush) {
      if (!leave_out(group, *flush)) continue;
      pass_listings(group, flush->command);
      group.position = flush->command;
      group.rank = Step::Rank::ordinary;
      group.writes = true;
    }
  }

  // The group is about to move to the position of a later write, so listings such as KEYS in between would
  // miss the group's earlier writes. The group therefore answers these listings for its key.
  void pass_listings(Step& group, uint32_t until) {
    if (!group.writes) return;
    auto listing = std::ranges::upper_bound(listings_, group.position, {}, &Walk::command);
    for (; listing != listings_.end() && listing->command < until && !refusal_; ++listing)
      leave_out(group, *listing);
  }

  // Makes the group do the work of a command on all keys for its keys. Returns false if the databases differ.
  bool leave_out(Step& group, const Walk& walk) {
    const std::set<KeyView, KeyLess>& named = keys_of_group(group.key);
    passed_groups_ += std::max<size_t>(1, named.size());
    if (passed_groups_ > kPassedGroupsMax)
      refusal_ = {ErrorCode::too_large,
                  "commands on all keys stand between two commands on one key more than " +
                      std::to_string(kPassedGroupsMax) + " times; move commands like DBSIZE to either end"};
    if (plan_.database_of(walk.command) != group.key.database() &&
        commands_[walk.command].command->has(Command::kWalksDatabase))
      return false;
    std::vector<KeyView>& keys = steps_[walk.step].left_out;
    for (const KeyView key : named) {
      keys.push_back(key);
      group.pieces.push_back({.command = walk.command, .left_out = static_cast<uint32_t>(keys.size())});
      if (!plan_.placement().is_whole(key.database())) group.pieces.back().left_out_key = key;
    }
    return true;
  }

  // A command on all keys can leave only named keys to a group, so that group must not compute further keys.
  void confine_if_left_out(Step& step) {
    const auto computes = [this](const Piece& one) { return may_compute_keys(commands_[one.command]); };
    if (std::ranges::none_of(step.pieces, [](const Piece& one) { return one.left_out != 0; }) ||
        plan_.placement().is_whole(step.key.database()) || std::ranges::none_of(step.pieces, computes))
      return;
    const std::set<KeyView, KeyLess>& named = keys_of_group(step.key);
    step.confined_to.assign(named.begin(), named.end());
    step.confined_to.emplace_back();  // Scripts declare empty keys that they do not use.
  }

  // Marks the steps that run concurrently: those of one command, and those of a long series with one name.
  void mark_joins() {
    for (size_t first = 0, end = 0; first < steps_.size(); first = end) {
      if (steps_[first].kind == Step::Kind::combine) ++first;
      const Command* command = commands_[steps_[first].position].command;
      size_t run_end = steps_[first].position, positions = 0;
      while (run_end < commands_.size() && commands_[run_end].command == command) ++run_end;
      for (end = first; end < steps_.size() && steps_[end].position < run_end; ++end) {
        Step& step = steps_[end];
        step.joins = end > first && place_of(step) == place_of(steps_[end - 1]);
        if (!step.joins) ++positions;
      }
      if (positions > kOrderedRunMax && !looks_at_all_keys(*command) && !combines_keys(*command))
        for (size_t i = first + 1; i < end; ++i)
          steps_[i].joins = may_join_in_series(steps_[i - 1], steps_[i], grouping_);
    }
  }

  const TransactionPlan& plan_;
  const std::vector<QueuedCommand>& commands_;
  const Contents contents_;
  const Grouping grouping_;
  const Unshared unshared_;
  std::deque<Step> steps_;
  std::vector<RenamedKey> renames_, copies_;
  std::array<BytesView, kDatabases> latest_keys_;
  uint8_t latest_database_ = 0;
  uint32_t steps_seen_ = 0, used_until_ = 0;  // The groups of so many steps are used until this command.
  // The next four maps are indexed by the names of groups.
  std::unordered_map<KeyView, std::set<KeyView, KeyLess>, KeyHash, KeyEqual> named_;  // filled on first use
  std::unordered_map<KeyView, size_t, KeyHash, KeyEqual> open_;            // the group's current step
  std::unordered_map<KeyView, const Command*, KeyHash, KeyEqual> closed_;  // the barrier after that step
  std::unordered_map<KeyView, Uses, KeyHash, KeyEqual> uses_;              // filled only if it is needed
  // Since the last barrier: the first command's index, the `combine` step, and the steps of ATOLL.TOKEN.
  uint32_t segment_;
  std::optional<size_t> combining_;
  std::vector<size_t> tokens_;
  std::vector<Walk> listings_, flushes_;
  size_t steps_on_keys_ = 0, passed_groups_ = 0;
  std::optional<Failure> refusal_;
  std::vector<BytesView> words_;  // reused for each command, to save allocations
};

}  // namespace

TransactionPlan::TransactionPlan(const std::vector<QueuedCommand>& commands, uint8_t database,
                                 const WatchedKeys& watched, const Placement& placement, bool is_lone)
    : commands_(commands), placement_(placement), is_lone_(is_lone) {
  for (const auto& [key, token] : watched.tokens) watched_groups_[group_of(key)].push_back(key);
  databases_.reserve(commands.size());
  for (const QueuedCommand& queued : commands) {
    const int64_t selected =
        queued.command->has(Command::kSelects) ? parse_number(queued.words[1]).value_or(-1) : -1;
    if (selected >= 0 && selected < kDatabases) database = static_cast<uint8_t>(selected);
    databases_.push_back(database);
  }
}

std::span<const KeyView> TransactionPlan::watched_in_group_of(KeyView key) const {
  const auto at = watched_groups_.find(group_of(key));
  return at == watched_groups_.end() ? std::span<const KeyView>() : at->second;
}

Result<std::deque<Step>> TransactionPlan::steps(Grouping grouping) const {
  const auto plan = [&](Unshared unshared) {
    Planner planner(*this, grouping, 0, unshared);
    planner.add_watches();
    return planner.take_steps();
  };
  Result<std::deque<Step>> usual = plan(Unshared::none);
  if (usual && writes_unlocked_keys(*usual, *this))
    if (auto split = plan(Unshared::splittable);
        split && std::cmp_less_equal(std::ranges::count_if(*split, &Step::has_key), HeldKeys::kKeysMax))
      usual = std::move(split);
  if (!usual || !uses_unlocked_keys(*usual, *this)) return usual;
  // If the keys are too many to be hidden, the usual plan at least keeps the order.
  Result<std::deque<Step>> locked = plan(Unshared::all);
  return std::move(locked && std::ranges::any_of(*locked, &Step::hides) ? locked : usual);
}

Result<std::deque<Step>> TransactionPlan::steps_without_holds(uint32_t first) const {
  return Planner(*this, Grouping::without_holds, first).take_steps();
}

std::vector<Step> TransactionPlan::parts_of(const Step& group, size_t drafted) const {
  std::vector<Step> parts;
  const Command* splitter = nullptr;
  bool is_open = false;
  for (const Piece& piece : group.pieces) {
    const Command& command = *commands_[piece.command].command;
    const bool runs_alone = is_atolls_own(command) && &piece >= group.pieces.data() + drafted;
    if (!is_open || runs_alone)
      parts.push_back({.kind = Step::Kind::group,
                       .key = group.key,
                       .has_key = true,
                       .position = group.position,
                       .confined_to = group.confined_to,
                       .passes_holds = group.passes_holds || !parts.empty(),
                       .continues = !parts.empty(),
                       .is_continued = true});
    is_open = !runs_alone;
    if (!is_open) splitter = &command;
    parts.back().pieces.push_back(piece);
    parts.back().writes = parts.back().writes || writes_keys(command);
  }
  parts.back().is_continued = false;
  parts.back().hides = group.hides;
  parts.back().split_by = splitter;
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

bool looks_at_all_keys(const Command& command) { return command.routine != nullptr && command.keys.empty(); }

}  // namespace atolldb::resp
