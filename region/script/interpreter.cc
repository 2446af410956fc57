#include "region/script/interpreter.h"

#include <algorithm>

#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/resp/protocol/script_digest.h"
#include "region/script/commands.h"
#include "region/script/fiber.h"
#include "region/script/libraries.h"
#include "region/script/replies.h"
#include "region/script/sandbox.h"

namespace atolldb::script {

// The result of a run, which is partial if the run ends early.
struct Outcome {
  region::Interpreter::Ran ran;
  std::optional<Bytes> error;
};

namespace {

constexpr uint64_t kRunSteps = 1'000;
constexpr size_t kIdleMachinesMax = 3, kImageBytesInStep = 64;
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

template <typename Texts>
void set_texts(lua_State* lua, const char* name, const Texts& texts) {
  spend(lua, kValueSteps * texts.size());
  lua_createtable(lua, static_cast<int>(texts.size()), 0);
  for (size_t i = 0; i < texts.size(); ++i) {
    push(lua, texts[i]);
    lua_rawseti(lua, -2, static_cast<int>(i + 1));
  }
  set_global(lua, name);
}

void set_keys_and_arguments(lua_State* lua, const Run& run) {
  const region::Request& script = run.script;
  std::span<const Bytes> arguments = pubsub::arguments_of(script);
  if (region::uses_group(script)) {
    std::vector<BytesView> keys;
    for (const region::DeclaredKey& declared : region::declared_keys_of(script))
      keys.push_back(declared.key.bytes());
    set_texts(lua, "KEYS", keys);
    arguments = arguments.subspan(std::min(region::kGroupArgs, arguments.size()));
  } else {
    set_texts(lua, "KEYS", std::span(&script.key.bytes(), run.context.key == nullptr ? 0 : 1));
  }
  set_texts(lua, "ARGV", arguments);
}

// Notes the line of the script that an error comes from, while the stack still has it.
int note_line(lua_State* lua) {
  lua_Debug frame;
  int& line = run_of(lua).error_line;
  for (int level = 1; level <= 3 && line <= 0 && lua_getstack(lua, level, &frame) != 0; ++level)
    if (lua_getinfo(lua, "l", &frame) != 0) line = frame.currentline;
  return 1;
}

Bytes place_of_error(const Run& run) {
  return " script: " + resp::script_digest(value_or_source(run.script)) + ", on " + kChunkName + ":" +
         std::to_string(std::max(run.error_line, 1)) + ".";
}

// Formats the error on top of the stack as Redis does.
Bytes text_of_error(lua_State* lua) {
  const std::optional<BytesView> of_command = lua_istable(lua, -1) ? tagged_text(lua, "err") : std::nullopt;
  const BytesView raised = lua_isstring(lua, -1) != 0 ? text_at(lua, -1) : "unknown error";
  return (of_command ? "" : "ERR ") + Bytes(of_command.value_or(raised).substr(0, kErrorBytesMax)) +
         place_of_error(run_of(lua));
}

// Runs in Lua's protected mode, because any allocation may exhaust the budget and raise an error.
int run_protected(lua_State* lua) {
  Outcome& outcome = *static_cast<Outcome*>(lua_touserdata(lua, 1));
  Run& run = run_of(lua);
  const region::Request& script = run.script;
  lua_pushcfunction(lua, note_line);
  push_script(lua);
  set_keys_and_arguments(lua, run);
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
  return resp::Failure(resp::ErrorCode::too_large,
                       "the script has used up its " + std::to_string(steps_max) +
                           " steps for instructions, memory, commands and its reply, and nothing was done: "
                           "let it do less, or "
                           "raise steps_max under [scripts] in the settings of the nodes")
      .text;
}

Bytes too_much_memory() {
  return resp::Failure(resp::ErrorCode::too_large,
                       "the script has used up its " +
                           std::to_string(region::ScriptBudget::kMemoryBytesMax >> 20) +
                           " MiB for strings, tables and writes, and nothing was done: let it do less")
      .text;
}

size_t argument_bytes_of(const region::Request& script) {
  size_t bytes = 0;
  for (const Bytes& argument : script.args) bytes += argument.size();
  return bytes;
}

Bytes too_complex(uint64_t steps_max) {
  return resp::Failure(resp::ErrorCode::too_large, "compiling the script takes more than " +
                                                       std::to_string(steps_max) +
                                                       " steps, and nothing was done: shorten its chains of "
                                                       "and, or and elseif, or nest fewer functions")
      .text;
}

}  // namespace

// A machine runs one script at a time. It has its own cache, because a compiled script is an image of the
// machine's heap, and is valid only at that address.
struct LuaInterpreter::Machine {
  Sandbox sandbox;
  // Long scripts have their own cache, because one of them could displace all short scripts.
  CompiledScripts cache, cache_of_long{2 * CompiledScripts::kBytesMax};
  Commands commands;
  std::unique_ptr<Fiber> fiber;
};

class LuaInterpreter::Execution final : public Running {
 public:
  Execution(LuaInterpreter& owner, region::Request script, const Context& context)
      : owner_(owner),
        machine_(owner.take_machine()),
        script_(std::move(script)),
        context_(context),
        run_{script_,
             context_,
             machine_->commands,
             {owner.steps_max_, argument_bytes_of(script_)},
             Prng(context.seed)} {}

  // A paused script continues without a budget, so that it fails at once and unwinds its stack.
  ~Execution() override {
    run_.budget.spend_all();
    if (!machine_->fiber->has_returned()) machine_->fiber->resume();
    owner_.return_machine(std::move(machine_));
  }

  std::optional<Ran> resume(uint64_t& steps_left) override {
    Fiber& fiber = *machine_->fiber;
    if (fiber.has_returned()) prepare(steps_left);
    if (fiber.has_returned()) return take_result();
    const uint64_t before = run_.budget.work();
    slice_ = {&fiber, before + std::min(steps_left, UINT64_MAX - before)};
    fiber.resume();
    steps_left -= std::min(steps_left, run_.budget.work() - before);
    return fiber.has_returned() ? std::optional(take_result()) : std::nullopt;
  }

  size_t memory_bytes() const override {
    return run_.budget.memory_bytes() + run_.message_bytes + 2 * image_bytes_;
  }

 private:
  // Compiles the script, and hands it to the fiber if it is to run.
  void prepare(uint64_t& steps_left) {
    run_.read_only = script_.op == region::Op::script_read || region::arg::ReadOnly::of(script_);
    BytesView source = value_or_source(script_);
    outcome_.error = read_shebang(source, run_.read_only);
    const CompiledScript* code = outcome_.error ? nullptr : compile_or_find(source, steps_left);
    outcome_.ran.compiled = code != nullptr;
    // Each run copies the image. Only a long script's image is large enough to delay other requests.
    if (code != nullptr && source.size() > region::kShortScriptBytesMax) image_bytes_ = code->image.size();
    steps_left -= std::min<uint64_t>(steps_left, image_bytes_ / kImageBytesInStep);
    if (code != nullptr && !region::arg::OnlyCompile::of(script_))
      machine_->fiber->set_function([this, code] { execute(*code); });
  }

  // Returns nullptr if the source does not compile. The compiler does not pause, and has its own budget.
  const CompiledScript* compile_or_find(BytesView source, uint64_t& steps_left) {
    const size_t further_bytes = source.size() - std::min(source.size(), region::kShortScriptBytesMax);
    CompiledScripts& cache = further_bytes > 0 ? machine_->cache_of_long : machine_->cache;
    if (const CompiledScript* cached = cache.find(source)) return cached;
    region::ScriptBudget budget(
        std::clamp(owner_.steps_max_, kCompileSteps, region::ScriptBudget::kUninterruptedStepsMax) +
            kCompileStepsOfByte * std::min(further_bytes, region::kScriptBytesMax),
        0);
    std::variant<CompiledScript, Bytes> result = machine_->sandbox.compile(source, budget);
    steps_left -= std::min(steps_left, budget.steps());
    if (auto* code = std::get_if<CompiledScript>(&result)) return &cache.add(source, std::move(*code));
    if (budget.is_spent()) run_.refusal = Errc::too_large;
    outcome_.error = budget.is_spent() ? too_complex(budget.steps_max())
                                       : "ERR Error compiling script (new function): " +
                                             std::get<Bytes>(result).substr(0, kErrorBytesMax);
    return nullptr;
  }

  void execute(const CompiledScript& code) {
    run_.budget.spend(kRunSteps);
    run_.commands.begin(run_);
    const bool ended =
        machine_->sandbox.call(code, run_, slice_, argument_bytes_of(script_), run_protected, &outcome_);
    const bool is_beyond_limit = run_.fatal_error.empty() && (run_.budget.is_spent() || !ended);
    if (is_beyond_limit) run_.refusal = Errc::too_large;
    if (!run_.fatal_error.empty())
      outcome_.error = run_.fatal_error + place_of_error(run_);
    else if (run_.budget.is_spent())
      outcome_.error = run_.budget.lacks_memory() ? too_much_memory() : too_costly(owner_.steps_max_);
    else if (!ended)
      outcome_.error =
          resp::Failure(
              resp::ErrorCode::too_large,
              "the script's reply is larger than " + std::to_string(kReplyBytesMax >> 20) +
                  " MiB or than the memory that is left, or is nested too deeply, and nothing was done: "
                  "let it return less")
              .text;
    if (outcome_.error && is_beyond_limit && context_.key != nullptr && !script_.key.empty())
      region::name_key_in(*outcome_.error, script_.key.bytes());
    if (run_.undeclared_reads) run_.undeclared_reads->add_notice_to(run_.messages);
    if (!outcome_.error) pubsub::put_messages_before(outcome_.ran.reply, std::move(run_.messages));
  }

  Ran take_result() {
    if (const std::optional<Bytes>& error = outcome_.error) {
      resp::Output out;
      run_.commands.writer(out, resp::Protocol::resp2).error(*error);
      outcome_.ran.reply = std::move(out).joined();
      outcome_.ran.failed = true;
      if (!run_.wanted || context_.key != nullptr) outcome_.ran.refusal = run_.refusal;
      outcome_.ran.wanted = std::move(run_.wanted);
    } else if (run_.flushed_database && owner_.on_flush_) {
      owner_.on_flush_(*run_.flushed_database, region::named_sender_of(script_));
    }
    return std::move(outcome_.ran);
  }

  LuaInterpreter& owner_;
  std::unique_ptr<Machine> machine_;
  const region::Request script_;
  const Context context_;
  Run run_;
  Slice slice_;
  Outcome outcome_;
  size_t image_bytes_ = 0;
};

LuaInterpreter::LuaInterpreter(uint64_t steps_max, const Placement& placement)
    : steps_max_(steps_max), commands_(std::make_unique<Commands>()) {
  commands_->set_placement(placement);
  idle_.push_back(take_machine());
}

LuaInterpreter::~LuaInterpreter() = default;

void LuaInterpreter::set_audience(pubsub::Audience audience) { commands_->set_audience(std::move(audience)); }

std::shared_ptr<region::LookupsByDatabase> LuaInterpreter::lookups() const { return commands_->lookups(); }

size_t LuaInterpreter::state_bytes() const {
  size_t bytes = 0;
  for (const auto& machine : idle_)
    bytes += machine->sandbox.state_bytes() + machine->cache.bytes() + machine->cache_of_long.bytes();
  return bytes;
}

void LuaInterpreter::return_machine(std::unique_ptr<Machine> machine) {
  if (idle_.size() < kIdleMachinesMax)
    idle_.push_back(std::move(machine));
  else
    spare_fibers_.emplace_back(std::move(machine->fiber))->release_memory();
}

std::unique_ptr<LuaInterpreter::Machine> LuaInterpreter::take_machine() {
  if (idle_.empty()) {
    Commands& commands = idle_.emplace_back(std::make_unique<Machine>())->commands;
    if (spare_fibers_.empty()) spare_fibers_.push_back(std::make_unique<Fiber>());
    idle_.back()->fiber = std::move(spare_fibers_.back());
    spare_fibers_.pop_back();
    commands.set_audience(std::cref(commands_->audience()));
    commands.lookups() = lookups();
    commands.set_placement(commands_->placement());
  }
  std::unique_ptr<Machine> machine = std::move(idle_.back());
  idle_.pop_back();
  return machine;
}

std::unique_ptr<region::Interpreter::Running> LuaInterpreter::begin_script(const region::Request& script,
                                                                           const Context& context) {
  return std::make_unique<Execution>(*this, script, context);
}

std::unique_ptr<region::TransactionCommands> LuaInterpreter::begin_transaction(uint64_t seed) {
  return commands_->begin_transaction(seed);
}

Bytes LuaInterpreter::digest_of(BytesView source) const { return resp::script_digest(source); }

}  // namespace atolldb::script
