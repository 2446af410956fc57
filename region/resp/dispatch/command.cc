#include "region/resp/dispatch/command.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <unordered_map>

#include "region/request/arguments.h"
#include "region/request/request_own_keys.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

char lower_letter(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c; }

EntryKind entry_kind_of(const Command& command) {
  if ((command.flags & Command::kPublishes) != 0) return EntryKind::message;
  if (is_named(command, {"eval", "evalsha"})) return EntryKind::script;
  if (is_named(command, {"sadd"})) return EntryKind::sadd;
  if (is_named(command, {"smove"})) return EntryKind::smove;
  if (is_named(command, {"zadd"})) return EntryKind::zadd;
  if (is_named(command, {"geoadd"})) return EntryKind::geoadd;
  if (is_named(command, {"zincrby"})) return EntryKind::zincrby;
  if (is_named(command, {"lpush"})) return EntryKind::lpush;
  if (is_named(command, {"lpushx"})) return EntryKind::lpushx;
  if (is_named(command, {"rpush"})) return EntryKind::rpush;
  if (is_named(command, {"rpushx"})) return EntryKind::rpushx;
  if (is_named(command, {"linsert"})) return EntryKind::linsert;
  if (is_named(command, {"xadd"})) return EntryKind::xadd;
  return (command.flags & Command::kOneGroup) != 0 ? EntryKind::list_move : EntryKind::none;
}

std::optional<std::string> fault_of_key(KeyView key, const Node* node) {
  if (key.size() > kKeyBytesMax)
    return std::string(kTooLarge) + "a key has " + std::to_string(key.size()) + " bytes; at most " +
           std::to_string(kKeyBytesMax) + " are allowed";
  if (is_long(key) && node != nullptr)
    if (const std::optional<Error> refusal = node->refusal_of_long_key(key.size()))
      return kTooLarge + refusal->message;
  if (region::is_own(key)) return std::string("NOPERM ") + region::kWhyOwn;
  return std::nullopt;
}

std::optional<std::string> fault_of_isolated(const Command& command, std::span<const BytesView> words,
                                             uint8_t database, const Node* node) {
  if (node != nullptr && !node->placement.by_slots && !node->copies_keys())
    return std::string("NOTOFFERED '") + command.name +
           "' works once every node of all regions runs a version that has it; 'atoll status' shows the "
           "versions";
  for (const KeyView key : keys_in(database, command, words))
    if (auto fault = fault_of_key(key, node)) return fault;
  return std::nullopt;
}

std::vector<Command> sorted_commands() {
  std::vector<Command> out;
  for (const auto group : kCommandGroups) std::ranges::copy(group(), std::back_inserter(out));
  std::sort(out.begin(), out.end(),
            [](const Command& a, const Command& b) { return BytesView(a.name) < b.name; });
  for (size_t i = 0; i < out.size(); ++i) out[i].number = static_cast<uint16_t>(i);
  for (Command& command : out) {
    command.entry = entry_kind_of(command);
    command.keys = key_specs_of(command);
  }
  return out;
}

std::unordered_map<BytesView, const Command*> commands_by_name() {
  std::unordered_map<BytesView, const Command*> out;
  for (const Command& command : all_commands()) out.emplace(command.name, &command);
  return out;
}

}  // namespace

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

std::string unknown_command(const std::vector<BytesView>& words, bool is_queued) {
  constexpr size_t kShown = 128;
  const char* why = words.front().size() <= kShown ? why_not_offered(words.front()) : nullptr;
  std::string out = std::string(why != nullptr ? "NOTOFFERED" : "ERR") + " unknown command '" +
                    std::string(words.front().substr(0, kShown)) + "', with args beginning with: ";
  for (size_t i = 1; i < words.size() && out.size() < 2 * kShown; ++i)
    out += "'" + std::string(words[i].substr(0, kShown)) + "' ";
  if (why != nullptr && is_queued) out += "- Command not allowed inside a transaction or outside ";
  if (why != nullptr) out += std::string("(not offered: ") + why + ")";
  return out;
}

std::vector<BytesView> keys_of(const Command& command, std::span<const BytesView> words) {
  std::vector<BytesView> keys;
  for (const KeySpec& spec : command.keys) {
    const KeyRange range = find_keys(command, spec, words);
    for (size_t i = range.begin; i < range.end; i += range.step) keys.push_back(words[i]);
  }
  return keys;
}

std::vector<KeyView> keys_in(uint8_t database, const Command& command, std::span<const BytesView> words) {
  std::vector<KeyView> keys;
  for (const BytesView key : keys_of(command, words)) keys.emplace_back(key, database);
  if ((command.flags & Command::kIsolated) == 0 || !is_named(command, {"copy", "move"})) return keys;
  const bool moves = is_named(command, {"move"});
  if (moves) keys.emplace_back(words[1], database);
  const std::optional<size_t> at = moves ? 2 : find_option_value(words, 3, "db");
  const int64_t other = at ? parse_number(words[*at]).value_or(-1) : -1;
  if (other >= 0 && other < kDatabases) keys.back() = {keys.back().bytes(), static_cast<uint8_t>(other)};
  return keys;
}

std::string across_groups(BytesView what, const Placement& placement) {
  return cross_slot(Bytes(what) + " must use keys of one group" +
                    (placement.by_slots ? "" : ", which needs a cluster with slots"));
}

std::optional<std::string> unfit_key(const Command& command, const std::vector<BytesView>& words,
                                     uint8_t database, const Node* node) {
  if ((command.flags & Command::kScript) != 0) return script_fault(command, words, database, node);
  if ((command.flags & Command::kIsolated) != 0) return fault_of_isolated(command, words, database, node);
  if (!may_name_several_keys(command)) return std::nullopt;
  if ((command.flags & Command::kOneGroup) != 0 && node != nullptr &&
      !node->placement.are_in_one_group({words[1], database}, {words[2], database}))
    return across_groups("'" + Bytes(command.name) + "'", node->placement);
  for (const KeySpec& spec : command.keys) {
    const KeyRange range = find_keys(command, spec, words);
    for (size_t i = range.begin; i < range.end; i += range.step)
      if (auto fault = fault_of_key({words[i], database}, node)) return fault;
  }
  return std::nullopt;
}

std::optional<std::string> unfit_for_transaction(const Command& command, const std::vector<BytesView>& words,
                                                 uint8_t database, const Node& node) {
  if ((command.flags & Command::kPublishes) != 0)
    if (const Status fits = pubsub::check_name(words[1]); !fits) return kTooLarge + fits.error().message;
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
