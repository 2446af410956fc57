#include "region/core/operations/script_run.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"

namespace atolldb::region {

namespace {
// Each request of a script costs this many steps of its budget, because it seeks its key in the store.
constexpr uint64_t kRequestSteps = 400;
// A written row costs more than a read row, because every replica encodes, logs and merges it.
constexpr uint64_t kRowReadSteps = 60, kRowWrittenSteps = 400;
constexpr size_t kCopiesOfWritten = 6, kReadFaster = 4;
constexpr size_t kFirstRequests = 6;

class MeteredKey final : public ScriptKey, KeyDraft::Meter {
 public:
  explicit MeteredKey(KeyDraft& draft) : draft_(draft), previous_(draft.set_meter(this)) {
    crdt::Replica& data = draft.data();
    was_absent_ = data.dated() && data.type(draft.key()) == crdt::Type::none;
  }
  ~MeteredKey() override { draft_.set_meter(previous_); }
  MeteredKey(const MeteredKey&) = delete;
  MeteredKey& operator=(const MeteredKey&) = delete;

  Response perform(const Request& request, ScriptBudget& budget) override {
    budget_ = &budget;
    ++requests_;
    changes_ttl_ = has_trait(request.op, op_table::kChangesTtl);
    budget.spend(kRequestSteps);
    if (reads_key(request.op)) return draft_.perform(request);
    // SETRANGE is charged in advance, because it pads the value in memory before any row is written.
    if (request.op == Op::setrange && !request.value.empty() &&
        !budget.spend_bytes(
            static_cast<size_t>(std::clamp<int64_t>(arg::Offset::of(request), 0, crdt::kValueBytesMax))))
      return {};
    auto mutation = draft_.prepare(request);
    if (!mutation) return rejected(mutation.error());
    if (!budget.is_spent()) draft_.apply(request, *mutation);
    return response_of(request, *mutation);
  }

 private:
  // Charges the script for a row. Its first requests get discounts, so they can do what plain commands can:
  // - The rows of removed and expired items are free. Such rows stay for as long as a region is away, and a
  //   rate limiter must not stop working then.
  // - The size of a value is free if the request only reads the value or changes its TTL. The script still
  //   pays for the bytes that it receives in a reply.
  bool count(BytesView row, bool written) override {
    if (budget_ == nullptr) return true;
    const uint64_t steps = written ? kRowWrittenSteps : kRowReadSteps;
    const bool is_dead = row.empty() || !crdt::holds_live(row);
    const bool is_left_over = written ? was_absent_ && is_dead : was_absent_ || (is_dead && !row.empty());
    const bool is_first = requests_ <= kFirstRequests;
    if (is_first && is_left_over) return true;
    if (is_first && (!written || changes_ttl_)) return budget_->spend(steps);
    return budget_->spend(steps) &&
           budget_->spend_bytes(written ? kCopiesOfWritten * row.size() : row.size() / kReadFaster);
  }

  KeyDraft& draft_;
  KeyDraft::Meter* const previous_;
  ScriptBudget* budget_ = nullptr;  // nullptr until the script's first request
  size_t requests_ = 0;
  bool changes_ttl_ = false;  // whether the current request changes the key's TTL
  bool was_absent_ = false;   // whether the key was absent at the start; false in a partition without TTLs
};
}  // namespace

Response run_script(KeyDraft& draft, Interpreter& interpreter, const Request& script, uint64_t seed,
                    uint64_t& steps) {
  draft.savepoint();
  Interpreter::Ran ran = [&] {
    MeteredKey key(draft);
    return interpreter.run(script, {&key, draft.stamp().wall_ms(), seed});
  }();
  steps += ran.steps;
  const bool writes = draft.has_writes() && (!ran.failed || canary(Canary::failed_script_writes));
  writes ? draft.release() : draft.roll_back();
  Response response = response_to(std::move(ran));
  response.number = writes ? 1 : 0;
  return response;
}

}  // namespace atolldb::region
