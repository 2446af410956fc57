#include "region/core/operations/script_run.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/cluster/large_updates.h"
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
constexpr uint64_t kRowFreedSteps = 100;
}  // namespace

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
    Response response = perform_metered(request, budget);
    budget_ = nullptr;
    return response;
  }

 private:
  Response perform_metered(const Request& request, ScriptBudget& budget) {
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
    const size_t rows_before = draft_.rows_changed();
    if (!budget.is_spent()) draft_.apply(request, *mutation);
    if (draft_.rows_changed() > rows_before || draft_.records_writes())
      budget.take_memory(bytes_of(request));
    else
      count_overwrite(bytes_of(request), budget);
    if (draft_.rows_changed() > LargeUpdates::kRowsMax) budget.spend_all();
    return response_of(request, *mutation);
  }

  // Overwriting a buffered row may enlarge it. Such writes count as memory until every row could be as large
  // as this write, so a script that overwrites a few rows again and again needs little memory.
  void count_overwrite(size_t bytes, ScriptBudget& budget) {
    if (overwritten_bytes_ >= bytes * draft_.rows_changed()) return;
    overwritten_bytes_ += bytes;
    budget.take_memory(bytes);
  }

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
  ScriptBudget* budget_ = nullptr;  // nullptr between requests
  size_t requests_ = 0, overwritten_bytes_ = 0;
  bool changes_ttl_ = false;  // whether the current request changes the key's TTL
  bool was_absent_ = false;   // whether the key was absent at the start; false in a partition without TTLs
};

ScriptRun::ScriptRun(KeyDraft& draft, Interpreter& interpreter, const Request& script, uint64_t seed)
    : draft_(draft),
      key_([&draft] {
        draft.savepoint();
        return std::make_unique<MeteredKey>(draft);
      }()),
      running_(interpreter.begin_script(script, {key_.get(), draft.stamp().wall_ms(), seed})) {}

ScriptRun::~ScriptRun() = default;

std::optional<Response> ScriptRun::resume(uint64_t& steps_left) {
  if (running_)
    if (std::optional<Interpreter::Ran> ran = running_->resume(steps_left)) end_script(std::move(*ran));
  if (!running_ && end_savepoint(steps_left)) return std::move(response_);
  has_paused_ = true;
  return std::nullopt;
}

void ScriptRun::cancel() {
  ensure(running_ != nullptr, "a script's first pause lies inside its code");
  running_.reset();
  canary(Canary::cancelled_script_writes) ? draft_.release() : draft_.roll_back();
}

// A script that has paused may have written much. Unless its savepoint can be released without any work,
// end_savepoint() therefore ends it in steps.
void ScriptRun::end_script(Interpreter::Ran&& ran) {
  running_.reset();
  const bool keeps = !ran.failed || canary(Canary::failed_script_writes);
  const bool writes = keeps && draft_.has_writes();
  response_ = response_to(std::move(ran));
  response_.number = writes ? 1 : 0;
  has_savepoint_ = has_paused_ && draft_.has_writes() && (!writes || draft_.records_writes());
  if (!has_savepoint_)
    keeps ? draft_.release() : draft_.roll_back();
  else if (writes)
    repeated_ = draft_.take_writes();
}

// Returns false if `steps_left` has not sufficed.
bool ScriptRun::end_savepoint(uint64_t& steps_left) {
  if (has_savepoint_) {
    if (!draft_.prepare_roll_back(std::exchange(steps_left, 0) / kRowFreedSteps)) return false;
    draft_.roll_back();
    has_savepoint_ = false;
  }
  for (; steps_left > 0 && !repeated_.empty(); repeated_.pop_front()) {
    ScriptBudget unlimited(INT64_MAX, 0);
    key_->perform(repeated_.front(), unlimited);
    steps_left -= std::min(steps_left, unlimited.steps());
  }
  return repeated_.empty();
}

}  // namespace atolldb::region
