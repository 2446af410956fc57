// Commands with any words, of which many are such as the commands look for: names of commands and subcommands
// from their table, options and numbers. Each has one whole reply, whatever the node answers to its requests.

#include "region/resp/dispatch/command.h"
#include "tests/fuzz/answers.h"
#include "tests/fuzz/redis_node.h"

using namespace atolldb;
using fuzz::check;

namespace {

constexpr const char* kOptions[] = {"0",
                                    "1",
                                    "2",
                                    "-1",
                                    "9223372036854775807",
                                    "-9223372036854775808",
                                    "nx",
                                    "xx",
                                    "get",
                                    "gt",
                                    "lt",
                                    "ex",
                                    "px",
                                    "exat",
                                    "pxat",
                                    "keepttl",
                                    "match",
                                    "count",
                                    "type",
                                    "*",
                                    "[a-",
                                    "limit",
                                    "withvalues",
                                    "persist",
                                    "auth",
                                    "default",
                                    "wait",
                                    "stale",
                                    "fail",
                                    "on",
                                    "off",
                                    "setname",
                                    "lib-name",
                                    "restore",
                                    "drop",
                                    "behind",
                                    "sync",
                                    "async",
                                    "0000000a"};

// The name of a command, and mostly of one of its subcommands.
void add_command(fuzz::Input& input, std::vector<Bytes>& words) {
  const auto all = resp::all_commands();
  const resp::Command& chosen = all[input.below(all.size())];
  // A command on subscriptions has one reply for each name, so it cannot be counted.
  const resp::Command& command = (chosen.flags & resp::Command::kSubscribes) != 0 ? all.front() : chosen;
  words.emplace_back(command.name);
  const size_t known = command.subcommands.size();
  if (known == 0) return;
  const size_t drawn = input.below(known + 2);
  if (drawn <= known) words.emplace_back(drawn < known ? command.subcommands[drawn].name : "help");
}

void add_word(fuzz::Input& input, std::vector<Bytes>& words) {
  const size_t drawn = input.below(std::size(kOptions) + 20);
  if (drawn < std::size(kOptions))
    words.emplace_back(kOptions[drawn]);
  else if (drawn % 2 == 0)
    words.push_back(input.text(12));
  else
    add_command(input, words);
}

Bytes some_words(fuzz::Input& input) {
  std::vector<Bytes> words;
  if (input.below(8) == 1) words = {"command", "getkeys"};  // it reads the words of any other command
  add_command(input, words);
  for (size_t more = input.below(6); more > 0; --more) add_word(input, words);
  Bytes out = "*" + std::to_string(words.size()) + "\r\n";
  for (const Bytes& word : words) out += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const resp::Node node = fuzz::redis_node();
  fuzz::Input input(data, size);
  Prng random{1};
  resp::Connection connection(1, {"client:1"}, node, random, {});
  std::vector<resp::Connection::Asked> asked;
  Bytes out;
  size_t commands = 0;
  while (!input.at_end() && !connection.closing()) {
    connection.receive(some_words(input), asked);
    if (connection.session().replies != resp::Replies::on) return 0;  // The replies cannot be counted.
    ++commands;
    while (!asked.empty()) {
      const resp::Connection::Asked one = std::move(asked.back());
      asked.pop_back();
      connection.answer(one.slot, one.number, fuzz::some_response(input, one.request), asked);
    }
    fuzz::take_output(connection, out);
    connection.set_unwritten(0, false, asked);
  }
  check(fuzz::count_replies(out) == commands, "another number of replies than of commands");
  return 0;
}
