#include "region/resp/dispatch/subcommands.h"

#include <algorithm>

namespace atolldb::resp {
namespace {

std::string upper(const char* name) {
  std::string out(name);
  std::transform(out.begin(), out.end(), out.begin(),
                 [](char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - ('a' - 'A')) : c; });
  return out;
}

}  // namespace

const Subcommand kHelp{"help", 2, "",
                       [](Call& call) { write_help(call.reply, *find_command(call.words[0])); },
                       Command::kAnywhere};

const Subcommand* find_subcommand(const Command& command, BytesView name) {
  const auto at = std::ranges::find_if(command.subcommands,
                                       [&](const Subcommand& one) { return equals(name, one.name); });
  if (at != command.subcommands.end()) return &*at;
  return equals(name, kHelp.name) ? &kHelp : nullptr;
}

std::optional<Failure> subcommand_fault(const Command& command, const std::vector<BytesView>& words) {
  constexpr size_t kShown = 128;
  if (command.subcommands.empty() || words.size() < 2) return std::nullopt;
  const Subcommand* found = find_subcommand(command, words[1]);
  if (found == nullptr) {
    const std::string shown(words[1].substr(0, kShown));
    const std::string text = "unknown subcommand '" + shown + "'. Try " + upper(command.name) + " HELP.";
    const Bytes name = std::string(command.name) + "|" + lower(shown);
    const char* why = why_not_offered(name);
    if (why == nullptr) return "ERR " + text;
    return refusal_of_command(name, text, why);
  }
  if (takes(found->arity, words.size())) return std::nullopt;
  return std::string("ERR wrong number of arguments for '") + command.name + "|" + found->name + "' command";
}

void write_help(Writer& reply, const Command& command) {
  reply.array(command.subcommands.size() + 2);
  reply.simple(upper(command.name) + " <subcommand>:");
  for (const Subcommand& one : command.subcommands)
    reply.simple(upper(one.name) + (*one.form != '\0' ? " " : "") + one.form);
  reply.simple("HELP");
}

void run_subcommand(Call& call) { find_subcommand(*find_command(call.words[0]), call.words[1])->run(call); }

Task<> reply_with_help(Conversation& c) { co_return write_help(c.reply, *find_command(c.words[0])); }

}  // namespace atolldb::resp
