#include "region/resp/transaction_plan.h"

#include <algorithm>
#include <unordered_map>

#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/key_commands.h"

namespace atolldb::resp {

namespace {

bool is_named(const Command& command, std::initializer_list<BytesView> names) {
  return std::ranges::find(names, BytesView(command.name)) != names.end();
}

bool writes_keys(const Command& command) { return (command.flags & Command::kWrite) != 0; }

// Whether the command does for each of its keys what it would do for that key alone.
bool can_be_split(const QueuedCommand& queued) {
  const size_t words = queued.words.size();
  if (is_named(*queued.command, {"mset"})) return words > 3 && words % 2 == 1;
  return words > 2 && is_named(*queued.command, {"del", "unlink", "exists", "touch", "mget"});
}

// Commands of keys must not be moved past this command, which names no key.
bool ends_all_groups(const Command& command) {
  return BytesView(command.group) == "atoll" || is_named(command, {"auth", "hello", "script"}) ||
         (looks_at_all_keys(command) && !is_named(command, {"info"}));
}

// By itself such a command is not isolated: it reads in pages, or writes in portions.
bool takes_several_requests(const Command& command, const std::vector<BytesView>& words) {
  return command.routine != nullptr ? (command.flags & Command::kOneStep) == 0 : comes_in_portions(words);
}

class Planner {
 public:
  Planner(const std::vector<QueuedCommand>& commands, uint8_t database, const WatchedKeys& watched)
      : commands_(commands), watched_(watched) {
    databases_.reserve(commands.size());
    steps_.reserve(commands.size());
    for (const QueuedCommand& queued : commands) {
      const int64_t selected =
          is_named(*queued.command, {"select"}) ? parse_number(queued.words[1]).value_or(-1) : -1;
      if (selected >= 0 && selected < kDatabases) database = static_cast<uint8_t>(selected);
      databases_.push_back(database);
    }
  }

  std::vector<Step> plan(bool forms_groups) {
    if (forms_groups && std::ranges::any_of(commands_, can_be_split)) count_keys();
    for (uint32_t index = 0; index < commands_.size(); ++index)
      if (forms_groups)
        add(index);
      else
        add_alone(index);
    if (!std::ranges::is_sorted(steps_, {}, &Step::position))
      std::ranges::stable_sort(steps_, {}, &Step::position);
    mark_joins();
    add_watches();
    return std::move(steps_);
  }

 private:
  void count_keys() {
    for (size_t index = 0; index < commands_.size(); ++index)
      for (const BytesView key : keys_of(*commands_[index].command, commands_[index].views()))
        ++uses_[{key, databases_[index]}];
  }

  bool is_shared(KeyView key) const { return uses_.at(key) > 1 || watched_.tokens.contains(key); }

  void add(uint32_t index) {
    const QueuedCommand& queued = commands_[index];
    const Command& command = *queued.command;
    const uint8_t database = databases_[index];
    words_.assign(queued.words.begin(), queued.words.end());
    if (const auto key = sole_key_of(command, words_))
      return add_to_group({*key, database}, {index, 0}, takes_several_requests(command, words_));
    const std::vector<BytesView> keys = keys_of(command, words_);
    const auto key_is_shared = [&](BytesView key) { return is_shared({key, database}); };
    if (can_be_split(queued) && std::ranges::any_of(keys, key_is_shared)) {
      for (uint32_t word = 1; word < words_.size(); word += static_cast<uint32_t>(command.key_step))
        add_to_group({words_[word], database}, {index, word}, true);
      return;
    }
    for (const BytesView key : keys) open_.erase({key, database});
    const bool is_barrier = keys.empty() && ends_all_groups(command);
    if (is_barrier && !open_.empty()) open_ = {};
    if (is_barrier || !keys.empty()) ++steps_on_keys_;
    add_alone(index);
  }

  void add_alone(uint32_t index) {
    steps_.push_back(
        {.pieces = {{index, 0}}, .position = index, .writes = writes_keys(*commands_[index].command)});
  }

  // A key with a single command needs no group: the plain command is atomic, and costs less.
  void add_to_group(KeyView key, const Piece& piece, bool needs_group) {
    const auto [at, is_new] = open_.try_emplace(key, steps_.size());
    if (is_new) {
      steps_.push_back({.key = key});
      ++steps_on_keys_;
    }
    Step& step = steps_[at->second];
    step.pieces.push_back(piece);
    if (!is_new || needs_group || watched_.tokens.contains(key)) step.kind = Step::Kind::group;
    const bool writes = writes_keys(*commands_[piece.command].command);
    if (writes || !step.writes) step.position = piece.command;
    step.writes = step.writes || writes;
  }

  // The pieces of one command run together, and so do the steps of a long run of one command name.
  void mark_joins() {
    for (size_t first = 0, end = 0; first < steps_.size(); first = end) {
      const Command* command = commands_[steps_[first].position].command;
      size_t run_end = steps_[first].position, positions = 0;
      while (run_end < commands_.size() && commands_[run_end].command == command) ++run_end;
      for (; end < steps_.size() && steps_[end].position < run_end; ++end) {
        steps_[end].joins = end > first && steps_[end].position == steps_[end - 1].position;
        if (!steps_[end].joins) ++positions;
      }
      if (positions > kOrderedRunMax && !looks_at_all_keys(*command))
        for (size_t i = first + 1; i < end; ++i) steps_[i].joins = true;
    }
  }

  // A transaction on its one watched key checks the watch within its update. That group goes first, so that
  // commands without keys have no effect either if the check fails.
  void add_watches() {
    if (watched_.tokens.empty()) return;
    const auto group = std::ranges::find(steps_, Step::Kind::group, &Step::kind);
    if (watched_.tokens.size() == 1 && steps_on_keys_ == 1 && group != steps_.end() &&
        watched_.tokens.contains(group->key)) {
      std::rotate(steps_.begin(), group, group + 1);
      return;
    }
    const bool writes = std::ranges::any_of(steps_, &Step::writes);
    steps_.insert(steps_.begin(), {.kind = Step::Kind::check, .writes = writes});
    if (writes) steps_.push_back({.kind = Step::Kind::release});
  }

  const std::vector<QueuedCommand>& commands_;
  const WatchedKeys& watched_;
  std::vector<uint8_t> databases_;  // of each command
  std::vector<Step> steps_;
  std::unordered_map<KeyView, size_t, KeyHash, KeyEqual> open_;    // the step that takes a key's next command
  std::unordered_map<KeyView, uint32_t, KeyHash, KeyEqual> uses_;  // counted only if a command can be split
  size_t steps_on_keys_ = 0;
  std::vector<BytesView> words_;  // kept for its capacity
};

}  // namespace

std::vector<Step> plan_transaction(const std::vector<QueuedCommand>& commands, uint8_t database,
                                   const WatchedKeys& watched, bool forms_groups) {
  return Planner(commands, database, watched).plan(forms_groups);
}

std::vector<BytesView> words_of(const QueuedCommand& command, const Piece& piece) {
  if (piece.key_word == 0) return command.views();
  std::vector<BytesView> words{command.words.front()};
  const auto key = command.words.begin() + piece.key_word;
  words.insert(words.end(), key, key + command.command->key_step);
  return words;
}

bool looks_at_all_keys(const Command& command) {
  return command.routine != nullptr && command.first_key == 0 && (command.flags & Command::kScript) == 0;
}

}  // namespace atolldb::resp
