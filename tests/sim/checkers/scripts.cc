// A script takes effect as a whole and once, or not at all. One that was answered has taken effect, and one
// that was rejected or ended by an error has not. script_effects.cc says what that means for each kind of
// key.

#include "tests/sim/checkers/script_history.h"
#include "tests/sim/list_load.h"
#include "tests/sim/transaction_load.h"

namespace atolldb::sim {

namespace {

bool is_to_fail(const Operation& o) { return !o.elements.empty() && o.elements.back() == kFail; }

// Returns the string that a reply of the Redis protocol holds, if it is one.
std::optional<Bytes> string_in(const Bytes& reply) {
  const size_t begin = reply.find("\r\n") + 2;
  if (!reply.starts_with('$') || reply.size() < begin + 2) return std::nullopt;
  return reply.substr(begin, reply.size() - begin - 2);
}

void add_to(ScriptHistory& history, const Operation& o, Verdict& verdict) {
  if (o.rejected()) return;
  if (o.op != region::Op::script_read && !is_to_fail(o)) history.writes.push_back(&o);
  if (!o.done()) return;
  if (!region::runs_script(o.op)) {
    if (!o.shown.empty()) history.sights.push_back({&o, o.shown});
    return;
  }
  const std::optional<Bytes> text = string_in(o.shown);
  const bool has_failed = o.shown.starts_with('-') && o.shown.find("on purpose") != Bytes::npos;
  if (is_to_fail(o) ? !has_failed : !text)
    verdict.fail("a script has another reply than its text gives: " + describe(o), {o.key});
  if (text) history.sights.push_back({&o, *text});
}

Bytes text_of(const HeldKey& held) {
  Bytes out = held.value.value_or("");
  for (const auto& [field, value] : held.fields) out.append(field).append(" ").append(value).append(" ");
  return out;
}

void check_key(const ScriptHistory& history, Verdict& verdict) {
  switch (script_kind_of(history.key)) {
    case ScriptKind::tickets:
      return check_tickets(history, verdict);
    case ScriptKind::lock:
      return check_lock(history, verdict);
    case ScriptKind::copies:
      return check_copies(history, verdict);
    case ScriptKind::folded:
    case ScriptKind::limiter:
    case ScriptKind::transfer:
      return check_sums(history, verdict);
    case ScriptKind::wide_lock:
      return;
  }
}

}  // namespace

Verdict check_scripts(const Evidence& e) {
  Verdict verdict{"scripts"};
  std::map<Bytes, ScriptHistory> histories;
  for (const Operation& o : e.expiring)
    if (is_scripted(o.key) && !is_transacted(o.key) && !is_queue(o.key) && !is_of_bank(o.key))
      add_to(histories.try_emplace(o.key, ScriptHistory{e, o.key, {}, {}}).first->second, o, verdict);
  for (auto& [key, history] : histories) {
    if (e.converged) history.sights.push_back({nullptr, text_of(e.scripted.at(key))});
    check_key(history, verdict);
  }
  return verdict;
}

}  // namespace atolldb::sim
