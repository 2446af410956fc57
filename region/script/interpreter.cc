#include "region/script/interpreter.h"

#include <algorithm>

#include "region/request/arguments.h"
#include "region/resp/protocol/script_digest.h"
#include "region/script/commands.h"
#include "region/script/libraries.h"
#include "region/script/replies.h"
#include "region/script/sandbox.h"

namespace atolldb::script {

// The result of a run, which is partial if the run ends early.
struct Outcome {
  region::Interpreter::Ran ran;
  std::optional<Bytes> error;
  bool read_only = false;
};

namespace {

constexpr uint64_t kRunSteps = 1'000;
constexpr size_t kErrorBytesMax = 4096, kOptionShown = 64;

// Takes the next word off the text.
BytesView take_word(BytesView& text, char between) {
  const BytesView word = text.substr(0, text.find(between));
  text.remove_prefix(std::min(text.size(), word.size() + 1));
  return word;
}

// Removes a first line such as "#!lua flags=no-writes" from the source, but keeps its line break. Returns an
// error if the line is invalid. Flags other than no-writes concern Redis states that a node does not have.
std::optional<Bytes> read_shebang(BytesView& text, bool& read_only) {
  if (!text.starts_with("#!")) return std::nullopt;
  const size_t end = text.find('\n');
  if (end == BytesView::npos) return "ERR Invalid script shebang";
  BytesView line = text.substr(0, end - (text[end - 1] == '\r' ? 1 : 0));
  text.remove_prefix(end);
  if (const BytesView engine = take_word(line, ' '); engine != "#!lua")
    return "ERR Unexpected engine in script shebang: " + Bytes(engine.substr(0, kOptionShown));
  constexpr BytesView kOption = "flags=";
  constexpr BytesView kFlags[] = {"no-writes", "allow-oom", "allow-stale", "no-cluster",
                                  "allow-cross-slot-keys"};
  while (!line.empty()) {
    BytesView option = take_word(line, ' ');
    if (option.empty()) continue;
    if (!option.starts_with(kOption))
      return "ERR Unknown lua shebang option: " + Bytes(option.substr(0, kOptionShown));
    for (option.remove_prefix(kOption.size()); !option.empty();) {
      const BytesView flag = take_word(option, ',');
      if (std::ranges::find(kFlags, flag) == std::end(kFlags))
        return "ERR Unexpected flag in script shebang: " + Bytes(flag.substr(0, kOptionShown));
      read_only = read_only || flag == kFlags[0];
    }
  }
  return std::nullopt;
}

void set_texts(lua_State* lua, const char* name, std::span<const Bytes> texts) {
  spend(lua, kValueSteps * texts.size());
  lua_createtable(lua, static_cast<int>(texts.size()), 0);
  for (size_t i = 0; i < texts.size(); ++i) {
    push(lua, texts[i]);
    lua_rawseti(lua, -2, static_cast<int>(i + 1));
  }
  set_global(lua, name);
}

// Notes the line of the script that an error comes from, while the stack still has it.
int note_line(lua_State* lua) {
  lua_Debug frame;
  int& line = run_of(lua).error_line;
  for (int level = 1; level <= 3 && line <= 0 && lua_getstack(lua, level, &frame) != 0; ++level)
    if (lua_getinfo(lua, "l", &frame) != 0) line = frame.currentline;
  return 1;
}

// Formats the error on top of the stack as Redis does.
Bytes text_of_error(lua_State* lua) {
  const std::optional<BytesView> of_command = lua_istable(lua, -1) ? tagged_text(lua, "err") : std::nullopt;
  const BytesView raised = lua_isstring(lua, -1) != 0 ? text_at(lua, -1) : "unknown error";
  const Run& run = run_of(lua);
  return (of_command ? "" : "ERR ") + Bytes(of_command.value_or(raised).substr(0, kErrorBytesMax)) +
         " script: " + resp::script_digest(run.script.value) + ", on " + kChunkName + ":" +
         std::to_string(std::max(run.error_line, 1)) + ".";
}

// Runs in Lua's protected mode, because any allocation may exhaust the budget and raise an error.
int run_protected(lua_State* lua) {
  Outcome& outcome = *static_cast<Outcome*>(lua_touserdata(lua, 1));
  Run& run = run_of(lua);
  const region::Request& script = run.script;
  lua_pushcfunction(lua, note_line);
  push_script(lua);
  set_texts(lua, "KEYS", {&script.key.bytes(), run.context.key == nullptr ? size_t{0} : size_t{1}});
  set_texts(lua, "ARGV", pubsub::arguments_of(script));
  const bool ended_well = lua_pcall(lua, 0, 1, -2) == 0;
  spend(lua, 0);
  const bool three = region::arg::Resp3::of(script);
  if (ended_well)
    outcome.ran.reply = reply_of(lua, three ? resp::Protocol::resp3 : resp::Protocol::resp2);
  else
    outcome.error = text_of_error(lua);
  return 0;
}

Bytes too_costly(uint64_t steps_max) {
  return resp::kTooLarge + ("the script has used up its " + std::to_string(steps_max)) +
         " steps for instructions, memory, commands and its reply, and nothing was done: let it do less, or "
         "raise steps_max under [scripts] in the settings of the nodes";
}

Bytes too_complex(uint64_t steps_max) {
  return resp::kTooLarge + ("compiling the script takes more than " + std::to_string(steps_max)) +
         " steps, and nothing was done: shorten its chains of and, or and elseif, or nest fewer functions";
}

}  // namespace

LuaInterpreter::LuaInterpreter(uint64_t steps_max, Clock clock)
    : steps_max_(steps_max),
      clock_(clock),
      sandbox_(std::make_unique<Sandbox>()),
      commands_(std::make_unique<Commands>()) {}

LuaInterpreter::~LuaInterpreter() = default;

void LuaInterpreter::set_audience(pubsub::Audience audience) { commands_->set_audience(std::move(audience)); }

size_t LuaInterpreter::state_bytes() const { return sandbox_->state_bytes() + cache_.bytes(); }

std::unique_ptr<region::TransactionCommands> LuaInterpreter::begin_transaction(uint64_t seed) {
  return commands_->begin_transaction(seed);
}

// Returns nullptr if the source does not compile. The steps of the compiler are reported, so that the node
// paces scripts by them, but they are not taken from the budget of the run.
const CompiledScript* LuaInterpreter::compiled(BytesView source, Outcome& outcome) {
  if (const CompiledScript* cached = cache_.find(source)) return cached;
  region::ScriptBudget budget(std::max(kCompileSteps, steps_max_), 0);
  std::variant<CompiledScript, Bytes> result = sandbox_->compile(source, budget);
  outcome.ran.steps += budget.steps();
  if (auto* code = std::get_if<CompiledScript>(&result)) return &cache_.add(source, std::move(*code));
  outcome.error = budget.is_spent() ? too_complex(budget.steps_max())
                                    : "ERR Error compiling script (new function): " +
                                          std::get<Bytes>(result).substr(0, kErrorBytesMax);
  return nullptr;
}

void LuaInterpreter::execute(const CompiledScript& code, const region::Request& script,
                             const Context& context, Outcome& outcome) {
  size_t argument_bytes = 0;
  for (const Bytes& argument : script.args) argument_bytes += argument.size();
  Run run{script, context, *commands_, {steps_max_, argument_bytes}, Prng(context.seed), outcome.read_only};
  run.budget.spend(kRunSteps);
  commands_->begin(run);
  const bool ended = sandbox_->call(code, run, argument_bytes, run_protected, &outcome);
  outcome.ran.steps += run.budget.steps();
  if (run.budget.is_spent())
    outcome.error = too_costly(steps_max_);
  else if (!ended)
    outcome.error = resp::kTooLarge +
                    ("the script's reply is larger than " + std::to_string(kReplyBytesMax >> 20)) +
                    " MiB, or than the memory that is left, and nothing was done: let it return less";
  if (!outcome.error) pubsub::put_messages_before(outcome.ran.reply, std::move(run.messages));
}

region::Interpreter::Ran LuaInterpreter::run(const region::Request& script, const Context& context) {
  Outcome outcome;
  outcome.read_only = script.op == region::Op::script_read || region::arg::ReadOnly::of(script);
  BytesView source = script.value;
  outcome.error = read_shebang(source, outcome.read_only);
  const CompiledScript* code = outcome.error ? nullptr : compiled(source, outcome);
  outcome.ran.compiled = code != nullptr;
  if (code != nullptr && !region::arg::OnlyCompile::of(script)) execute(*code, script, context, outcome);
  if (outcome.error) {
    resp::Output out;
    commands_->writer(out, resp::Protocol::resp2).error(*outcome.error);
    outcome.ran.reply = std::move(out).joined();
  }
  outcome.ran.failed = outcome.error.has_value();
  return std::move(outcome.ran);
}

}  // namespace atolldb::script
