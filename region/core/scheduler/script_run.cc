#include "region/core/scheduler/script_run.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/cluster/large_updates.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/write_effects.h"

namespace atolldb::region {

namespace {
// Each request of a script costs this many steps of its budget, because it seeks its key in the store.
constexpr uint64_t kRequestSteps = 400;
// A written row costs more than a read row, because every replica encodes, logs and merges it.
constexpr uint64_t kRowReadSteps = 60, kRowWrittenSteps = 400;
constexpr size_t kCopiesOfWritten = 6, kReadFaster = 4;
constexpr size_t kFirstRequests = 6;
constexpr uint64_t kRowFreedSteps = 100;
// Each key after the first costs this much for its draft.
constexpr uint64_t kFurtherKeySteps = 600;
constexpr size_t kFurtherKeyBytes = ScriptBudget::kMemoryBytesMax / kDraftKeysMax;
// Only arguments of this size count as tokens, because a shorter argument may equal a value by chance.
constexpr size_t kLockTokenBytesMin = 16, kLockTokenBytesMax = 256, kLockTokensMax = 8;
}  // namespace

class MeteredKey final : public ScriptKey, KeyDraft::Meter {
 public:
  explicit MeteredKey(GroupDraft& draft) : draft_(draft), previous_(draft.set_meter(this)) {}
  ~MeteredKey() override { draft_.set_meter(previous_); }
  MeteredKey(const MeteredKey&) = delete;
  MeteredKey& operator=(const MeteredKey&) = delete;

  Response perform(const Request& request, ScriptBudget& budget) override {
    const size_t keys = draft_.further_keys();
    if (requests_ == 0 && request.op != Op::keys) look_at_first(request.key);
    was_absent_ = absent_ && *absent_ == KeyView(request.key);
    budget_ = &budget;
    Response response = perform_metered(request, budget);
    budget_ = nullptr;
    if (draft_.further_keys() > keys && budget.spend(kFurtherKeySteps))
      budget.take_memory(kFurtherKeyBytes + request.key.size());
    if (draft_.is_blocked()) budget.spend_all();  // This ends the script, and no pcall() can prevent that.
    return response;
  }

  void note_tokens(const Request& script) {
    for (const Bytes& one : script.args)
      if (one.size() >= kLockTokenBytesMin && one.size() <= kLockTokenBytesMax &&
          tokens_.size() < kLockTokensMax)
        tokens_.push_back(one);
  }

 private:
  // The client already has a value that it has sent, such as a lock's token, so reading it is not reported.
  Response read_beside_tokens(const Request& get) {
    uint32_t* const effects = draft_.report_to(nullptr);
    Response response = draft_.perform(get);
    draft_.report_to(effects);
    if (std::ranges::find(tokens_, response.value) == tokens_.end()) draft_.note_effects(get, response);
    return response;
  }

  void look_at_first(KeyView key) {
    KeyDraft* draft = draft_.use(key);
    if (draft != nullptr && draft->data().dated() && draft->data().type(key) == crdt::Type::none)
      absent_ = draft->key();
  }

  Response perform_metered(const Request& request, ScriptBudget& budget) {
    ++requests_;
    changes_ttl_ = has_trait(request.op, op_table::kChangesTtl);
    budget.spend(kRequestSteps);
    if (!tokens_.empty() && request.op == Op::get) return read_beside_tokens(request);
    if (reads_key(request.op)) return draft_.perform(request);
    KeyDraft* key = draft_.use_for(request);
    if (key == nullptr) return {};
    // Without extents, SETRANGE is charged in advance, because it pads the value in memory before any row is
    // written.
    if (request.op == Op::setrange && !key->origin().has_extents && !request.value.empty() &&
        !budget.spend_bytes(
            static_cast<size_t>(std::clamp<int64_t>(arg::Offset::of(request), 0, crdt::kValueBytesMax))))
      return {};
    if (key->choose_buffer(request)) {
      Response response = draft_.perform(request);
      budget.take_memory(bytes_of(request));
      if (draft_.further_bytes() > ScriptBudget::kMemoryBytesMax)
        budget.require_memory(draft_.further_bytes());
      return response;
    }
    const std::optional<Request> whole = draft_.as_whole_list(request);
    const Request& write = whole ? *whole : request;
    auto mutation = key->prepare(write);
    if (!mutation) return rejected(mutation.error());
    const size_t rows_before = draft_.rows_changed();
    if (!budget.is_spent()) draft_.apply(write, *mutation);
    if (draft_.rows_changed() > rows_before || key->records_writes())
      budget.take_memory(bytes_of(request));
    else
      count_overwrite(bytes_of(request), budget);
    if (draft_.further_bytes() > ScriptBudget::kMemoryBytesMax) budget.require_memory(draft_.further_bytes());
    if (draft_.rows_changed() > LargeUpdates::kRowsMax) budget.spend_all();
    Response response = response_of(request, *mutation);
    draft_.note_effects(request, response);
    return response;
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

  GroupDraft& draft_;
  KeyDraft::Meter* const previous_;
  ScriptBudget* budget_ = nullptr;  // nullptr between requests
  size_t requests_ = 0, overwritten_bytes_ = 0;
  bool changes_ttl_ = false;  // whether the current request changes the key's TTL
  bool was_absent_ = false;   // whether the current request is on the key `absent_`
  // This is the key of the script's first request, if that key was absent in a partition with TTLs.
  std::optional<KeyView> absent_;
  std::vector<Bytes> tokens_;
};

ScriptRun::ScriptRun(GroupDraft& draft, Interpreter& interpreter, const Request& script, uint64_t seed)
    : draft_(draft),
      key_([&draft] {
        draft.savepoint();
        return std::make_unique<MeteredKey>(draft);
      }()),
      running_(interpreter.begin_script(script, {key_.get(), draft.real_time(), seed})),
      effects_of_transaction_(draft.report_to(nullptr)),
      reports_effects_(arg::ReportsEffects::of(script)),
      refuses_pops_(arg::RefusesPops::of(script)) {
  if (!reports_effects_ && effects_of_transaction_ == nullptr) return;
  draft.report_to(&effects_);
  key_->note_tokens(script);
}

ScriptRun::~ScriptRun() { draft_.report_to(effects_of_transaction_); }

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
  canary("cancelled_script_writes") ? draft_.release() : draft_.roll_back();
}

// A script that has paused may have written much, so end_savepoint() ends its savepoint in steps.
void ScriptRun::end_script(Interpreter::Ran&& ran) {
  running_.reset();
  keeps_writes_ = !ran.failed || canary("failed_script_writes");
  response_ = response_to(std::move(ran));
  if (!keeps_writes_) effects_ = 0;
  if (effects_of_transaction_ != nullptr) *effects_of_transaction_ |= effects_;
  if (reports_effects_) response_.hidden |= effects_ | effect::kReported;
  if (refuses_pops_ && may_return_destroyed(effects_) &&
      ((effects_ & effect::kPops) != 0 || !lacks_data(response_.value))) {
    keeps_writes_ = false;
    response_ = rejected(refusal_of_pop());
  }
  response_.number = keeps_writes_ && draft_.has_writes() ? 1 : 0;
  has_savepoint_ = has_paused_;
  if (!has_savepoint_) keeps_writes_ ? draft_.release() : draft_.roll_back();
}

// Returns false if `steps_left` has not sufficed.
bool ScriptRun::end_savepoint(uint64_t& steps_left) {
  if (has_savepoint_) {
    size_t rows_left = steps_left / kRowFreedSteps;
    has_savepoint_ = !draft_.end_savepoint(keeps_writes_, rows_left, repeated_);
    steps_left = rows_left * kRowFreedSteps;
    if (has_savepoint_) return false;
  }
  for (; steps_left > 0 && !repeated_.empty(); repeated_.pop_front()) {
    ScriptBudget unlimited(INT64_MAX, 0);
    key_->perform(repeated_.front(), unlimited);
    steps_left -= std::min(steps_left, unlimited.steps());
  }
  return repeated_.empty();
}

}  // namespace atolldb::region
