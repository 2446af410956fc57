#include "region/core/operations/script_batch.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"

namespace atolldb::region {

namespace {
// Each request seeks its key in the store at least once.
constexpr uint64_t kRequestSteps = 400;
// A row that is written is encoded, logged and merged again, on every replica.
constexpr uint64_t kRowReadSteps = 60, kRowWrittenSteps = 400;
constexpr size_t kCopiesOfWritten = 6, kReadFaster = 4;
constexpr size_t kFirstRequests = 6;
// A collection that is too small for an index of its new life is walked with its expired items, several times
// in one request. Each request therefore reads so many rows of such a key for free.
constexpr size_t kFreeReadsBesideExpired = 512;

// Whether the update sets or deletes the whole key. EXPIRE deletes it where the deadline has passed.
bool replaces_key(const Request& request, const crdt::Delta& delta) {
  if (!has_trait(request.op, op_table::kChangesTtl)) return has_trait(request.op, op_table::kReplacesKey);
  return std::ranges::all_of(delta.parts, [](const crdt::Part& part) { return part.timers.empty(); });
}
}  // namespace

void apply_write(crdt::Draft& draft, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation) {
  if (draft.data().dated() || request.expiry.gives_deadline())
    give_deadline(draft.data(), request, stamp, mutation);
  const std::optional<crdt::Delta>& delta = mutation.delta;
  if (!delta) return;
  if (replaces_key(request, *delta))
    draft.replace(*delta);
  else
    draft.apply(*delta);
}

ScriptBatch::ScriptBatch(const crdt::Replica& data, KeyView key, const Dot& dot, crdt::Hlc stamp,
                         crdt::DotSharing sharing, std::vector<Request>* writes)
    : stamp_(stamp), writes_(writes), draft_(data, key, dot, sharing, [this](BytesView row, bool written) {
        return count_row(row, written);
      }) {
  absent_ = data.dated() && draft_.data().type(key) == crdt::Type::none;
  has_expired_items_ = data.dated() && crdt::KeyRows(data, key).lifetimes().items_ended_at() != 0;
}

// A script's first requests do not pay for what the key happens to hold, since plain commands could do as
// much:
// - They pass the rows of what was removed or has expired. Such rows stay for as long as a region is away,
//   and a limiter must not stop working then.
// - They do not pay for the size of a value that they only look at, or whose TTL they change. The script pays
//   for the bytes that it is given in a reply.
bool ScriptBatch::count_row(BytesView row, bool written) {
  if (budget_ == nullptr) return true;
  const uint64_t steps = written ? kRowWrittenSteps : kRowReadSteps;
  const bool is_dead = row.empty() || !crdt::holds_live(row);
  const bool is_left_over = written ? absent_ && is_dead : absent_ || (is_dead && !row.empty());
  const bool is_first = requests_ <= kFirstRequests;
  if (is_first && is_left_over) return true;
  if (has_expired_items_ && !written && ++reads_ <= kFreeReadsBesideExpired)
    return is_first || budget_->spend_bytes(row.size() / kReadFaster);
  if (is_first && (!written || changes_ttl_)) return budget_->spend(steps);
  return budget_->spend(steps) &&
         budget_->spend_bytes(written ? kCopiesOfWritten * row.size() : row.size() / kReadFaster);
}

Response ScriptBatch::perform(const Request& request, ScriptBudget& budget) {
  budget_ = &budget;
  ++requests_;
  reads_ = 0;
  changes_ttl_ = has_trait(request.op, op_table::kChangesTtl);
  budget.spend(kRequestSteps);
  crdt::Replica& data = draft_.data();
  if (reads_key(request.op)) return read_value(data, request);
  // SETRANGE pads a value before any row is written.
  if (request.op == Op::setrange && !request.value.empty() &&
      !budget.spend_bytes(static_cast<size_t>(std::clamp<int64_t>(request.amount, 0, crdt::kValueBytesMax))))
    return {};
  auto mutation = mutate_value(data, request, draft_.next_dot(), stamp_);
  if (!mutation) return rejected(mutation.error());
  if (mutation->delta && !budget.is_spent()) {
    apply_write(draft_, request, stamp_, *mutation);
    wrote_ = true;
    if (writes_ != nullptr) writes_->push_back(request);
  }
  return response_of(request, *mutation);
}

ScriptBatch::Ran ScriptBatch::run(Interpreter& interpreter, const Request& script, uint64_t seed) {
  ensure(open_, "a script sees only writes that take effect");
  wrote_ = false;
  requests_ = 0;
  Interpreter::Ran ran = interpreter.run(script, {this, stamp_.wall_ms(), seed});
  const bool cut_short = budget_ != nullptr && ran.failed;  // its walks may have ended early
  budget_ = nullptr;
  const bool first = std::exchange(first_, false);
  const bool writes = wrote_ && (!ran.failed || canary(Canary::failed_script_writes));
  open_ = !cut_short;
  if (writes) {
    std::optional<crdt::Draft::Update> made = draft_.update();
    // Increments must not be taken into the value that another script has set.
    if (made && made->sum_in_value && !first) {
      open_ = false;
      return {std::nullopt, ran.steps};
    }
    update_ = made ? std::optional(std::move(made->delta)) : std::nullopt;
  }
  const uint64_t steps = ran.steps;
  Response response = response_to(std::move(ran));
  response.number = writes ? 1 : 0;
  return {std::move(response), steps};
}

}  // namespace atolldb::region
