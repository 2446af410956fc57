// HyperLogLogs. A read of the string returns the union of concurrent sketches (rule 53), so only additions
// need an operation of their own.

#include "crdt/bits/sketch.h"
#include "region/request/refusals.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

constexpr size_t kSketchesAtOnce = 128;

void pfadd(Call& call) {
  Request request = request_of(Op::pfadd, call.words[1]);
  for (const BytesView element : call.words.from(2)) crdt::Sketch::append_mark(request.value, element);
  call.ask(std::move(request), render_number);
}

// Returns false after it has replied with an error.
bool merge_sketches(Conversation& c, const std::vector<Response>& sources, crdt::Sketch& all) {
  for (const Response& source : sources) {
    // A string that is too long to be read comes without a value, and fails the check as no HyperLogLog.
    if (source.outcome == region::Outcome::done || source.code != Errc::too_large || c.has_read_too_much()) {
      if (c.failed(source)) return false;
      if (!source.found) continue;
    }
    if (const Status valid = crdt::check_sketch(source.value); !valid)
      return !c.failed(region::rejected(valid.error()));
    all.merge(source.value);
    c.steps += source.value.size();
  }
  return true;
}

// PFMERGE does not read its destination. The write merges into it, so it loses no concurrent addition.
Task<> unite_sketches(Conversation& c, bool stores) {
  crdt::Sketch all;
  c.steps += crdt::Sketch::kRegisters;
  c.delay_pipeline(c.words.size() > 1 + kSketchesAtOnce);
  for (size_t at = stores ? 2 : 1; at < c.words.size();) {
    std::vector<Request> reads;
    while (at < c.words.size() && reads.size() < kSketchesAtOnce)
      reads.push_back(request_of(Op::get, c.words[at++]));
    const std::vector<Response> sources = co_await c.ask_all(std::move(reads));
    if (!merge_sketches(c, sources, all)) co_return;
  }
  if (!stores) co_return c.reply.integer(all.estimate());
  Request merge = request_of(Op::pfadd, c.words[1]);
  merge.args.push_back(all.encode());
  const Response done = co_await c.ask(std::move(merge));
  if (!c.failed(done)) c.reply.ok();
}

Task<> pfcount(Conversation& c, const Node&) { return unite_sketches(c, false); }
Task<> pfmerge(Conversation& c, const Node&) { return unite_sketches(c, true); }

constexpr Command kHyperLogLogCommands[] = {
    {"pfadd", -2, kFastWrite, one_key(kAdds), "hyperloglog", "Adds elements to a HyperLogLog.", pfadd},
    {"pfcount", -2, kReadOnly | kOneStep, key_range(kReads, 1, -1), "hyperloglog",
     "Estimates the number of distinct elements in HyperLogLogs.", nullptr, pfcount},
    {"pfmerge", -2, kWrite, key_at(kMerges, 1) + key_range(kReads, 2, -1), "hyperloglog",
     "Adds other HyperLogLogs to a HyperLogLog.", nullptr, pfmerge},
};

}  // namespace

std::span<const Command> hyperloglog_commands() { return kHyperLogLogCommands; }

}  // namespace atolldb::resp
