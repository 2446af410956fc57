// `atoll redis` sends any Redis command that needs no connection of its own, and prints the reply.

#include "crdt/base/redis_reply.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/connect/value_argument.h"
#include "tools/atoll/keys/key_command.h"

namespace atolldb::tools {
namespace {

// Appends a line for each scalar. The items of an aggregate are numbered, and indented by their depth.
void append_reply_lines(std::string& out, const RedisValue& value, size_t indent) {
  using enum RedisValue::Type;
  if (value.items.empty()) {
    if (value.type == error) out += "(error) ";
    if (value.type == null || value.type >= array)
      out += value.type == null ? "(nil)\n" : "(empty)\n";
    else
      out += item_line(value.type == boolean ? std::to_string(value.integer) : value.text);
    return;
  }
  const size_t step = value.type == map ? 2 : 1;
  for (size_t i = 0; i + step <= value.items.size(); i += step) {
    const std::string label =
        step == 2 ? printable(value.items[i].text) + ": " : std::to_string(i + 1) + ") ";
    out.append(i == 0 ? 0 : indent, ' ').append(label);
    append_reply_lines(out, value.items[i + step - 1], indent + label.size());
  }
}

int print_redis_reply(const Globals& globals, const KeyArgs& args, const client::Reply<Bytes>& reply) {
  using enum RedisValue::Type;
  const RedisValue value = parse_redis_reply(reply.value);
  const bool has_result = !reply.value.empty();  // Errc::unreplicated comes with a result, too.
  if (globals.json) {
    nlohmann::ordered_json out = tools::json_of(BytesView(), reply);
    out.erase("key");
    if (has_result) {
      out.update(nlohmann::ordered_json::parse(redis_reply_as_json(reply.value)));
      out["stale"] = reply.stale;
    }
    std::cout << out.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) << "\n";
  }
  if (reply.done() && value.type == error) return report("redis", {Errc::invalid, value.text});
  if (has_result && !globals.json) {
    std::string lines;
    if (value.type == string || value.type == null)
      lines = shown_value(globals, args, value.type == null ? std::nullopt : std::optional(value.text));
    else
      append_reply_lines(lines, value, 0);
    std::cout << lines;
    note_stale(reply);
  }
  if (!reply.done())
    return report("redis", printable_name(args.elements.front()), reply.outcome, reply.code, reply.message);
  return value.type == null ? kFailedStatus : 0;
}

int run_redis(client::Caller& client, const Globals& globals, const KeyArgs& args) {
  std::vector<Bytes> words = args.elements;
  if (args.reads_input) {
    Result<Bytes> last = value_of_argument(globals, "-");
    if (!last) return report("redis", last.error());
    words.push_back(std::move(*last));
  }
  client::Call<Bytes> call{
      client::calls::redis(std::move(words)).request,
      [](region::Response& response, Bytes& reply) { reply = std::move(response.value); }};
  return print_redis_reply(globals, args, client.run(std::move(call)));
}

}  // namespace

void register_redis(const KeyCommands& add) {
  KeyCommand(add.app, add.globals, "redis", true,
             "Send any Redis command, such as XADD or PFCOUNT, and print its reply", run_redis)
      .required("ARGUMENTS", &KeyArgs::elements,
                "The command and its arguments; write -- before the command if one of them begins with -")
      .may_write_input()
      .raw();
}

}  // namespace atolldb::tools
