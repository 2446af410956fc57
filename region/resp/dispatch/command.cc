#include "region/resp/dispatch/command.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <unordered_map>

#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/request_own_keys.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

char lower_letter(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c; }

EntryKind entry_kind_of(const Command& command) {
  if ((command.flags & Command::kPublishes) != 0) return EntryKind::message;
  if (command.has(Command::kScript) && command.has(Command::kWrite)) return EntryKind::script;
  return (command.flags & Command::kOneGroup) != 0 ? EntryKind::list_move : EntryKind::none;
}

std::optional<Failure> fault_of_key(KeyView key, const Node* node) {
  if (key.size() > kKeyBytesMax)
    return Failure(ErrorCode::too_large, "a key has " + std::to_string(key.size()) + " bytes; at most " +
                                             std::to_string(kKeyBytesMax) + " are allowed");
  if (is_long(key) && node != nullptr)
    if (const std::optional<Error> refusal = node->refusal_of_long_key(key.size()))
      return Failure(ErrorCode::too_large, refusal->message);
  if (region::is_own(key)) return Failure(ErrorCode::no_permission, region::kWhyOwn);
  return std::nullopt;
}

Failure needs_upgrade(const Command& command) {
  return Failure(
      ErrorCode::not_offered,
      std::string("'") + command.name +
          "' works once every node of all regions runs a version that has it; 'atoll status' shows the "
          "versions");
}

std::optional<Failure> fault_of_isolated(const Command& command, std::span<const BytesView> words,
                                         uint8_t database, const Node* node) {
  if (node != nullptr && !node->placement.by_slots && !node->cluster_has(Ability::copies))
    return needs_upgrade(command);
  for (const KeyView key : keys_in(database, command, words))
    if (auto fault = fault_of_key(key, node)) return fault;
  return std::nullopt;
}

void derive_fixed_keys(Command& command) {
  for (const KeySpec& spec : command.keys) {
    if (spec.find != KeySpec::Find::range || spec.keyword != nullptr) return;
    command.first_key = command.keys.front().at;
    command.last_key = spec.last + (spec.last < 0 ? 0 : spec.at);
    command.key_step = spec.step;
  }
}

std::vector<Command> sorted_commands() {
  std::vector<Command> out;
  for (const auto group : kCommandGroups) std::ranges::copy(group(), std::back_inserter(out));
  std::sort(out.begin(), out.end(),
            [](const Command& a, const Command& b) { return BytesView(a.name) < b.name; });
  for (size_t i = 0; i < out.size(); ++i) out[i].number = static_cast<uint16_t>(i);
  auto kinds = static_cast<uint8_t>(EntryKind::first_own);
  for (Command& command : out) {
    command.entry =
        command.has(Command::kEnqueues) ? static_cast<EntryKind>(kinds++) : entry_kind_of(command);
    derive_fixed_keys(command);
  }
  ensure(kinds <= kEntryKinds, "kEntryKinds counts every command with the flag kEnqueues");
  return out;
}

std::unordered_map<BytesView, const Command*> commands_by_name() {
  std::unordered_map<BytesView, const Command*> out;
  for (const Command& command : all_commands()) out.emplace(command.name, &command);
  return out;
}

}  // namespace

uint64_t Command::added_flags(std::span<const BytesView> words) const {
  if (!takes(arity, words.size())) return 0;
  if (flags_with != nullptr) return flags_with(words);
  const Subcommand* sub = words.size() > 1 ? find_subcommand(*this, words[1]) : nullptr;
  return sub != nullptr ? sub->flags : 0;
}

std::span<const Command> all_commands() {
  static const std::vector<Command> commands = sorted_commands();
  return commands;
}

const Command* find_command(BytesView name) {
  char text[32];
  if (name.size() > sizeof text) return nullptr;
  std::transform(name.begin(), name.end(), text, lower_letter);
  static const auto by_name = commands_by_name();
  const auto found = by_name.find(BytesView(text, name.size()));
  return found != by_name.end() ? found->second : nullptr;
}

Failure unknown_command(const std::vector<BytesView>& words, bool is_queued) {
  if (const Command* known = find_command(words.front());
      known != nullptr && known->has(Command::kClusterPort))
    return kNoClusterSupport;
  constexpr size_t kShown = 128;
  const char* why = words.front().size() <= kShown ? why_not_offered(words.front()) : nullptr;
  std::string out =
      "unknown command '" + std::string(words.front().substr(0, kShown)) + "', with args beginning with: ";
  for (size_t i = 1; i < words.size() && out.size() < 2 * kShown; ++i)
    out += "'" + std::string(words[i].substr(0, kShown)) + "' ";
  if (why == nullptr) return {ErrorCode::other, out};
  out.pop_back();
  if (is_queued) out += " - Command not allowed inside a transaction or outside";
  return refusal_of_command(words.front(), out, why);
}

std::vector<BytesView> keys_of(const Command& command, std::span<const BytesView> words) {
  std::vector<BytesView> keys;
  for (const KeySpec& spec : command.keys) {
    const KeyRange range = find_keys(spec, words);
    for (size_t i = range.begin; i < range.end; i += range.step) keys.push_back(words[i]);
  }
  return keys;
}

std::string note_of_last_key(std::span<const BytesView> words) {
  const Command* command = words.empty() ? nullptr : find_command(words.front());
  if (command == nullptr) return {};
  // An empty word stands for an oversized argument. If that argument is a key, no other key is to blame.
  const std::vector<BytesView> keys = keys_of(*command, words);
  return keys.empty() || keys.back().empty() ? std::string() : region::with_key_named({}, keys.back());
}

std::vector<KeyView> keys_in(uint8_t database, const Command& command, std::span<const BytesView> words) {
  std::vector<KeyView> keys;
  for (const BytesView key : keys_of(command, words)) keys.emplace_back(key, database);
  if (!command.has(Command::kOtherDatabase)) return keys;
  const bool moves = command.has(Command::kMoves);
  if (moves) keys.emplace_back(words[1], database);
  const std::optional<size_t> at = moves ? 2 : find_option_value(words, 3, "db");
  const int64_t other = at ? parse_number(words[*at]).value_or(-1) : -1;
  if (other >= 0 && other < kDatabases) keys.back() = {keys.back().bytes(), static_cast<uint8_t>(other)};
  return keys;
}

Failure across_groups(BytesView what, const Placement& placement) {
  return cross_slot(Bytes(what) + " must use keys of one group" +
                    (placement.by_slots ? "" : ", which needs a cluster with slots"));
}

std::optional<Failure> unfit_key(const Command& command, const std::vector<BytesView>& words,
                                 uint8_t database, const Node* node) {
  if (command.since && node != nullptr && !node->cluster_has(*command.since)) return needs_upgrade(command);
  if ((command.flags & Command::kScript) != 0) return script_fault(command, words, database, node);
  if (!command.has(Command::kIsolated) && !may_name_several_keys(command)) return std::nullopt;
  if (command.has(Command::kIsolated)) return fault_of_isolated(command, words, database, node);
  if (command.has(Command::kOneGroup, words) && node != nullptr &&
      !node->cluster_has(Ability::two_phase_commit)) {
    const std::vector<BytesView> keys = keys_of(command, words);
    for (size_t i = 1; i < keys.size(); ++i)
      if (!node->placement.are_in_one_group({keys[0], database}, {keys[i], database}))
        return across_groups("'" + Bytes(command.name) + "'", node->placement);
  }
  for (const KeySpec& spec : command.keys) {
    const KeyRange range = find_keys(spec, words);
    for (size_t i = range.begin; i < range.end; i += range.step)
      if (auto fault = fault_of_key({words[i], database}, node)) return fault;
  }
  return std::nullopt;
}

std::optional<Failure> unfit_for_transaction(const Command& command, const std::vector<BytesView>& words,
                                             uint8_t database, const Node& node) {
  if ((command.flags & Command::kPublishes) != 0)
    if (const Status fits = pubsub::check_name(words[1]); !fits)
      return Failure(ErrorCode::too_large, fits.error().message);
  return has_one_key(command) ? fault_of_key({words[1], database}, &node) : std::nullopt;
}

std::string wrong_arity(BytesView name) {
  return "ERR wrong number of arguments for '" + lower(name) + "' command";
}

region::Request request_of(region::Op op, BytesView key) {
  region::Request request;
  request.op = op;
  request.key = Key(key);
  return request;
}

region::Request request_to_end_wait(uint64_t connection, region::WaitEnd how) {
  region::Request request = request_of(region::Op::end_wait, {});
  request.value = region::Wait{.connection = connection}.encode();
  region::WaitEndArg::set(request, how);
  return request;
}

Request random_members(Op op, BytesView key, int64_t count, Prng& random) {
  Request request = request_of(op, key);
  request.args.push_back(random_place(random));
  region::arg::Count::set(request, count);
  return request;
}

bool equals(BytesView word, const char* option) {
  const BytesView wanted(option);
  return word.size() == wanted.size() &&
         std::equal(word.begin(), word.end(), wanted.begin(),
                    [](char a, char b) { return lower_letter(a) == lower_letter(b); });
}

Bytes lower(BytesView word) {
  Bytes out(word);
  std::transform(out.begin(), out.end(), out.begin(), lower_letter);
  return out;
}

std::optional<int64_t> parse_number(BytesView word) {
  int64_t number = 0;
  const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), number);
  if (word.empty() || error != std::errc() || end != word.data() + word.size()) return std::nullopt;
  const BytesView digits = word.front() == '-' ? word.substr(1) : word;
  if (digits.front() == '0' && word.size() > 1) return std::nullopt;
  return number;
}

bool is_client_name(BytesView name) {
  return std::all_of(name.begin(), name.end(), [](char c) { return c >= '!' && c <= '~'; });
}

Bytes random_place(Prng& random) {
  Bytes out;
  for (int i = 0; i < 2; ++i) {
    const uint64_t bits = random.next();
    out.append(reinterpret_cast<const char*>(&bits), sizeof bits);
  }
  return out;
}

}  // namespace atolldb::resp
