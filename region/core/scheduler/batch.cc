#include "region/core/scheduler/batch.h"

#include <algorithm>
#include <cstdlib>
#include <span>

#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/registers/register.h"
#include "region/core/cluster/large_updates.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/replies.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/write_effects.h"

namespace atolldb::region {

namespace {
// A batch is full at a weight of kBatchWeightMax written rows. A script or transaction has a fixed weight,
// beside that of its reply.
constexpr size_t kBatchedRequestsMax = 256, kBatchWeightMax = 4'096, kWeightOfProgram = kBatchWeightMax / 64;
// This many bytes of values, or rows that are only read, weigh as much as one written row.
constexpr size_t kBytesOfBatchedRow = 256, kReadsOfBatchedRow = 16;
// All requests of a batch would fail together if their update became too large.
constexpr size_t kSharedUpdateBytesMax = 4U << 20;

constexpr uint64_t kStepsOfRequest = 1'000, kStepsOfRowRead = 100, kStepsOfRowWritten = 500;
// Between sites, a bundle may hold commands on whole collections, which would share one timeout. This much
// work takes about as long as the round trip that the bundle saves.
constexpr uint64_t kCommandStepsOfBundleMax = 30'000'000;
// A transaction stores a large result, and builds its update, in portions of this many rows.
constexpr size_t kRowsOfPortion = 1'024;
constexpr size_t kRemovedAtOnceMin = 64;  // This applies to transactions on nodes with tiny steps.
constexpr size_t kRowsOfLongTransaction = 100'000;
constexpr size_t kRowsOfSmallKey = 2;  // So many rows of each further key are built with the key's write.

// Returns an upper bound on the list items that the write visits to find its position.
size_t items_searched_by(const Request& write, KeyDraft& draft) {
  if (write.op == Op::lset && !write.args.empty()) {
    const int64_t index = crdt::parse_integer(write.args[0]).value_or(0);
    return static_cast<size_t>(std::abs(std::clamp<int64_t>(index, -INT32_MAX, INT32_MAX)));
  }
  if (write.op != Op::lrem && write.op != Op::linsert) return 0;
  const Result<uint64_t> length = crdt::lists::count(draft.data(), write.key);
  return length ? *length : 0;
}

size_t weight_of(const Request& write, const crdt::Mutation& mutation) {
  size_t bytes = bytes_of(write) + mutation.value.size();
  for (const Bytes& value : mutation.values) bytes += value.size();
  return (mutation.delta ? mutation.delta->rows() : 0) + bytes / kBytesOfBatchedRow;
}
}  // namespace

Error too_many_keys(KeyView key) {
  return {Errc::too_large,
          with_key_named("the transaction uses more than " + std::to_string(kDraftKeysMax) +
                             " keys of one group, and nothing was done to them; send smaller transactions",
                         key.bytes())};
}

bool Batch::is_long() const { return metered_rows_ >= kRowsOfLongTransaction; }

size_t Batch::memory_bytes() const {
  constexpr size_t kBytesBesideRow = 64;
  return draft_.value_bytes() + kBytesBesideRow * draft_.rows_changed() +
         (commands_ ? commands_->held_bytes() : 0);
}

bool Batch::is_full() const {
  return ended_ >= kBatchedRequestsMax * width_ || weight_ >= kBatchWeightMax * width_ ||
         draft_.further_bytes() >= kSharedUpdateBytesMax;
}

Result<Batch::Ran> Batch::run(const Request& request, uint64_t seed, uint64_t& steps_left) {
  draft_.unblock();
  if (!script_ && !is_under_way_) draft_.begin_program();
  if (is_transaction(request.op)) return run_transaction(request, seed, steps_left);
  if (runs_script(request.op)) return run_script(request, seed, steps_left);
  if (removal_) return run_removal(steps_left);
  ++ended_;
  if (has_trait(request.op, op_table::kOnStringBytes)) return run_on_string_bytes(request);
  return reads_key(request.op) ? run_read(request) : run_write(request);
}

Batch::Ran Batch::run_read(const Request& read) {
  Response response = draft_.perform(read);
  if (draft_.is_blocked()) return {Progress::blocked};
  weight_ += response.values.size() + bytes_of_values(response) / kBytesOfBatchedRow;
  return {Progress::ended, std::move(response)};
}

// The first copy of the string has no weight, because sharing that copy is the purpose of the batch.
Batch::Ran Batch::run_on_string_bytes(const Request& request) {
  KeyDraft* key = draft_.use_for(request);
  if (key == nullptr) return {Progress::blocked};
  const size_t loaded = key->loaded_bytes();
  if (!key->choose_buffer(request)) {
    if (arg::RangeInBits::belongs_to(request.op)) weight_ += kBatchWeightMax;  // It may scan all extents.
    return reads_key(request.op) ? run_read(request) : run_write(request);
  }
  const uint64_t changes = key->buffered_changes();
  Response response = draft_.perform(request);
  const size_t passed = key->loaded_bytes() - (reads_key(request.op) && response.values.empty() ? 0 : loaded);
  weight_ += (bytes_of(request) + (ended_ > 1 ? passed : 0)) / kBytesOfBatchedRow;
  return {Progress::ended, std::move(response), key->buffered_changes() != changes};
}

Batch::Ran Batch::run_write(const Request& write) {
  KeyDraft* key = draft_.use_for(write);
  if (key == nullptr) return {Progress::blocked};
  if (key->choose_buffer(write)) return run_on_string_bytes(write);
  // The update needs a context (rule 12), which an increment would lack without a draft.
  if (!has_trait(write.op, op_table::kBatched | op_table::kSetsItems)) key->end_direct_access();
  weight_ += items_searched_by(write, *key) / kReadsOfBatchedRow;
  auto mutation = key->prepare(write, removal_limit_of(key->origin().packed_from));
  if (!mutation) {
    if (crdt::asks_for_portions(mutation.error())) return {Progress::large};
    // A pop that is too large has already read the maximum amount of data, so the batch counts as full.
    if (mutation.error().code == Errc::too_large) weight_ += kBatchWeightMax;
    return {Progress::ended, rejected(mutation.error())};
  }
  const size_t weight = weight_of(write, *mutation);
  if (draft_.has_writes() && weight >= kBatchWeightMax) return {Progress::deferred};
  weight_ += weight;
  const bool wrote = mutation->delta.has_value();
  draft_.apply(write, *mutation);
  return {Progress::ended, response_of(write, *mutation), wrote};
}

// No further request joins the update, because no steps are left.
Result<Batch::Ran> Batch::run_removal(uint64_t& steps_left) {
  draft_.set_meter(this);
  while (!response_ && !removal_->fills_update(draft_)) {
    if (steps_left == 0) return Ran{Progress::paused};
    Result<std::optional<Response>> advanced = removal_->advance(draft_);
    if (!advanced) return advanced.error();
    response_ = std::move(*advanced);
    steps_left -= std::min(steps_left, kStepsOfRequest + std::exchange(steps_, 0));
  }
  if (prepare_update(steps_left) == Progress::paused) return Ran{Progress::paused};
  steps_left = 0;
  return response_ ? Ran{Progress::ended, std::move(*response_), draft_.has_writes()} : Ran{Progress::filled};
}

// -- Scripts

Batch::Ran Batch::run_script(const Request& script, uint64_t seed, uint64_t& steps_left) {
  const bool is_first = ended_ == 0;
  std::optional<Response> response = std::exchange(response_, std::nullopt);
  if (is_first && !response && !script_) draft_.expect_releases();
  if (!response) response = resume_script(script, seed, steps_left);
  if (draft_.is_blocked()) {
    if (!is_first) cancel_script();
    return {Progress::blocked};
  }
  if (!response) {
    if (!is_first) cancel_script();
    return {is_first ? Progress::paused : Progress::deferred};
  }
  if (is_first && prepare_update(steps_left) == Progress::paused) {
    response_ = std::move(response);
    return {Progress::paused};
  }
  ++ended_;
  weight_ += kWeightOfProgram + response->value.size() / kBytesOfBatchedRow;
  const bool wrote = response->number != 0;
  return {Progress::ended, std::move(*response), wrote};
}

// Begins the script, unless it has paused. Returns nothing if the script pauses.
std::optional<Response> Batch::resume_script(const Request& script, uint64_t seed, uint64_t& steps_left) {
  if (!script_) script_ = std::make_unique<ScriptRun>(draft_, interpreter_, script, seed);
  std::optional<Response> response = script_->resume(steps_left);
  if (response) script_.reset();
  return response;
}

void Batch::cancel_script() {
  if (script_) std::exchange(script_, nullptr)->cancel();
}

// -- Transactions

Result<Batch::Ran> Batch::run_transaction(const Request& transaction, uint64_t seed, uint64_t& steps_left) {
  const bool is_first = ended_ == 0;
  // A rollback repeats the shared writes at once, so only the writes of the first turn may be shared.
  if (is_first) is_under_way_ ? draft_.stop_sharing() : draft_.expect_releases();
  if (!std::exchange(is_under_way_, true)) {
    commands_ = interpreter_.begin_transaction(seed_ = seed);
    command_steps_ = 0;
    effects_ = arg::ReportsEffects::of(transaction) ? effect::kReported : 0;
    if (arg::HasChecks::of(transaction)) commands_ = begin_checked_write(std::move(commands_));
  }
  if (!script_) draft_.set_meter(this);  // A paused script keeps its own meter.
  if (!is_first) draft_.savepoint();
  Result<Progress> progress = run_commands(transaction, steps_left);
  const bool has_ended = progress && *progress == Progress::ended, wrote = draft_.has_writes();
  if (!is_first) {
    cancel_script();
    has_ended ? draft_.release() : draft_.roll_back();
    steps_left -= std::min(steps_left, std::exchange(steps_, 0));
    is_under_way_ = false;
    removal_.reset();
    replaced_ = 0;
    replaced_count_ = 0;
  }
  if (draft_.is_blocked()) return Ran{Progress::blocked};
  if (!is_first && !has_ended) return Ran{Progress::deferred};
  if (!progress) return progress.error();
  if (has_ended && is_uncommitted(transaction) && !arg::IsDryRun::of(transaction))
    return Ran{Progress::ended, {.found = true, .values = commands_->end_part(), .number = kDraftIsOpen}};
  if (!has_ended || (is_first && prepare_update(steps_left) == Progress::paused))
    return Ran{Progress::paused};
  is_under_way_ = false;
  ++ended_;
  weight_ += kWeightOfProgram + reply_bytes() / kBytesOfBatchedRow;
  return Ran{
      Progress::ended,
      {.found = true, .values = commands_->take_replies(), .number = wrote ? 1 : 0, .hidden = effects_},
      wrote};
}

Result<Batch::Progress> Batch::run_commands(const Request& transaction, uint64_t& steps_left) {
  while (true) {
    const Result<const Request*> next = commands_->next(transaction);
    if (!next) return next.error();
    if (*next == nullptr) return Progress::ended;
    if (steps_left == 0) return Progress::paused;
    const size_t bytes_before = reply_bytes();
    const bool is_independent = commands_->is_independent();
    if (arg::IsBundle::of(transaction)) draft_.begin_bundle_step();
    if (is_independent && !script_) draft_.begin_program();
    if (effects_ != 0 && !script_)
      draft_.report_to(is_independent || is_reply_record((*next)->key) ? nullptr : &effects_);
    if (const Status performed = perform(**next, steps_left); !performed) return performed.error();
    if (is_independent && !script_) draft_.begin_program();
    if (draft_.is_blocked()) return Progress::blocked;
    if (script_) return Progress::paused;
    if (may_return_destroyed(effects_) && arg::RefusesPops::of(transaction)) return refusal_of_pop();
    if (draft_.further_keys() >= limit_of(SizeLimit::draft_keys, kDraftKeysMax))
      return too_many_keys(transaction.key);
    // The sender repeats a refused bundle in halves (rule 50), so the client can pop between its commands.
    if (arg::IsBundle::of(transaction) && draft_.has_overtaken_blocked())
      return {Errc::refused, "a blocked client has to pop between these commands; send them separately"};
    // A removal has no size limit once it is alone.
    if (removal_ && arg::IsBundle::of(transaction)) return crdt::needs_portions();
    if (draft_.needs_several_updates()) return {cause::kSeveralUpdates, kNeedsSeveralUpdates};
    if (const Status fits = check_size(draft_.latest_key()); !fits) return fits.error();
    steps_ += kStepsOfRequest + commands_->take_steps() +
              (reply_bytes() - bytes_before) / ScriptBudget::kBytesInStep;
    if (width_ > 1 && arg::IsBundle::of(transaction) && !is_independent) command_steps_ += steps_;
    if (command_steps_ > kCommandStepsOfBundleMax)
      return {Errc::too_large, "these commands take too long for one request; send them separately"};
    steps_left -= std::min(steps_left, std::exchange(steps_, 0));
  }
}

// The counters of a cleared key have a limit of their own, so RENAME takes as many counters as other items.
Status Batch::check_size(KeyView key) const {
  const auto refuse = [key](const char* verb, size_t limit, const char* unit) {
    return Error{Errc::too_large, std::string("the transaction ") + verb + " more than " +
                                      std::to_string(limit) + unit + " in the group of the key '" +
                                      printable_name(key.bytes()) +
                                      "', and nothing was done to that group; send smaller transactions"};
  };
  if (draft_.further_bytes() > limit_of(SizeLimit::draft_bytes, ScriptBudget::kMemoryBytesMax))
    return refuse("writes", ScriptBudget::kMemoryBytesMax, " bytes");
  const size_t rows_max = limit_of(SizeLimit::draft_rows, LargeUpdates::kRowsMax);
  if (cleared_rows_ > rows_max)
    return {Errc::too_large, "the transaction deletes more than " + std::to_string(LargeUpdates::kRowsMax) +
                                 " counters, and nothing was done; send DEL for the key '" +
                                 printable_name(key.bytes()) +
                                 "' outside a transaction and without an Idempotency-Key"};
  if (draft_.rows_changed() > rows_max + cleared_rows_)
    return refuse("changes", LargeUpdates::kRowsMax, " members or fields");
  return ok();
}

// Answers one request of a command, or does the next portion of a script, a clear or a large STORE command.
Status Batch::perform(const Request& request, uint64_t& steps_left) {
  if (runs_script(request.op)) {
    if (!script_) ++seed_;
    if (auto response = resume_script(request, seed_, steps_left)) commands_->answer(std::move(*response));
    return ok();
  }
  if (request.op == Op::siblings) return read_siblings(request);
  if (replaced_ > 0) return store_portion(request);
  // A STORE onto its own source is not split if the key has expired values. The first portion would remove
  // the expired values of the members that later portions store.
  const bool replaces = request.op == Op::sreplace || request.op == Op::zreplace;
  const size_t members = replaces ? request.args.size() / (request.op == Op::zreplace ? 2 : 1) : 0;
  if (members > kRowsOfPortion && members <= kElementsMax && !has_condition(request)) {
    if (KeyDraft* key = removal_ ? nullptr : draft_.use(request.key))
      stores_portions_ = !stores_beside_expired(key->data(), request);
    if (stores_portions_ && !draft_.is_blocked()) return store_portion(request);
  }
  if (!removal_) {
    Response response = draft_.perform(request, removal_limit());
    if (response.outcome != Outcome::done && crdt::asks_for_portions(response.code, response.message))
      return begin_removal(request);
    commands_->answer(std::move(response));
    return ok();
  }
  Result<std::optional<Response>> advanced = advance_removal();
  if (!advanced) return advanced.error();
  if (std::optional<Response>& response = *advanced) commands_->answer(std::move(*response));
  return ok();
}

// A transaction that is not the first of its batch is deferred by the error, and then begins the next batch.
Status Batch::read_siblings(const Request& read) {
  Response response = draft_.perform(read);
  if (!draft_.is_blocked() && draft_.latest().is_provisional(response)) {
    const std::optional<size_t> reply = ended_ == 0 ? commands_->expect_provisional() : std::nullopt;
    if (!reply || !draft_.latest().try_seal()) return {cause::kSeveralUpdates, kNeedsSeveralUpdates};
    provisional_.add(read, *reply);
  }
  commands_->answer(std::move(response));
  return ok();
}

size_t Batch::removal_limit() const { return std::max(draft_.origin().packed_from, kRemovedAtOnceMin); }

Status Batch::begin_removal(const Request& write) {
  removal_ = std::make_unique<LargeRemoval>(write);
  return ok();
}

Result<std::optional<Response>> Batch::advance_removal() {
  const size_t rows_before = draft_.rows_changed();
  Result<std::optional<Response>> advanced = removal_->advance(draft_);
  if (removal_->is_clear()) cleared_rows_ += std::max(draft_.rows_changed(), rows_before) - rows_before;
  if (!advanced || *advanced) removal_.reset();
  return advanced;
}

Status Batch::store_portion(const Request& request) {
  const size_t each = request.op == Op::zreplace ? 2 : 1, size = request.args.size();
  const auto args =
      std::span(request.args).subspan(replaced_, std::min(each * kRowsOfPortion, size - replaced_));
  const Op adds = request.op == Op::zreplace ? Op::zadd : Op::sadd;
  Response response;
  if (removal_) {
    Result<std::optional<Response>> advanced = advance_removal();
    if (!advanced) return advanced.error();
    std::optional<Response>& last = *advanced;
    if (!last) return ok();
    response = std::move(*last);
  } else {
    Request portion{
        .op = replaced_ == 0 ? request.op : adds, .key = request.key, .args = {args.begin(), args.end()}};
    arg::OfCopiedSum::set(portion, arg::OfCopiedSum::of(request));
    response = draft_.perform(portion, removal_limit());
    if (crdt::asks_for_portions(response.code, response.message)) return begin_removal(portion);
  }
  if (response.outcome != Outcome::done) return error_with_cause(response);
  replaced_count_ += response.number;
  replaced_ += args.size();
  if (replaced_ < size) return ok();
  replaced_ = 0;
  response.number = std::exchange(replaced_count_, 0);
  commands_->answer(std::move(response));
  return ok();
}

// Builds a large update in portions. Finishing uses up `steps_left`, so no further request joins it.
Batch::Progress Batch::prepare_update(uint64_t& steps_left) {
  const size_t keys = draft_.further_keys();
  if (keys <= kRowsOfPortion && draft_.rows_changed() <= kRowsOfPortion + kRowsOfSmallKey * keys)
    return Progress::ended;
  for (; steps_left > 0; steps_left -= std::min(steps_left, kRowsOfPortion * kStepsOfRowWritten))
    if (draft_.prepare_update(kRowsOfPortion)) {
      steps_left = 0;
      return Progress::ended;
    }
  return Progress::paused;
}

bool Batch::count(BytesView row, bool written) {
  ++metered_rows_;
  steps_ += (written ? kStepsOfRowWritten : kStepsOfRowRead) + row.size() / ScriptBudget::kBytesInStep;
  return true;
}

}  // namespace atolldb::region
