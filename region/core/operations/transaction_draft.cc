#include "region/core/operations/transaction_draft.h"

#include <algorithm>
#include <span>

#include "crdt/base/prng.h"
#include "region/core/cluster/large_updates.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/member_versions.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/core/operations/script_batch.h"
#include "region/request/request_move.h"

namespace atolldb::region {

namespace {
constexpr uint64_t kStepsOfRequest = 1'000, kStepsOfRowRead = 100, kStepsOfRowWritten = 500;
// A larger replacement of the key, and a larger update, are made in portions of this many rows.
constexpr size_t kRowsOfPortion = 1'024;
}  // namespace

TransactionDraft::TransactionDraft(const crdt::Replica& data, KeyView key, Interpreter& interpreter,
                                   const Setting& setting)
    : data_(data),
      key_(key),
      interpreter_(interpreter),
      setting_(setting),
      commands_(interpreter.begin_transaction(setting.seed)) {}

crdt::Draft& TransactionDraft::draft() {
  const auto count = [this](BytesView row, bool written) {
    steps_ += (written ? kStepsOfRowWritten : kStepsOfRowRead) + row.size() / ScriptBudget::kBytesInStep;
    return true;
  };
  if (!draft_)
    draft_ = std::make_unique<crdt::Draft>(data_, key_, setting_.provisional, setting_.sharing, count);
  return *draft_;
}

Result<TransactionDraft::Progress> TransactionDraft::run(const Request& transaction, uint64_t& steps_left) {
  while (true) {
    const Result<const Request*> next = commands_->next(transaction);
    if (!next) return next.error();
    if (*next == nullptr) return is_preview(transaction) ? Progress::ended : prepare_update(steps_left);
    if (steps_left == 0) return Progress::paused;
    const size_t bytes_before = reply_bytes();
    if (const Status performed = perform_next(**next); !performed) return performed.error();
    if (needs_several_updates_) return {Errc::refused, kNeedsSeveralUpdates};
    if (rows_changed() > LargeUpdates::kRowsMax)
      return {Errc::too_large, "the transaction changes more than " + std::to_string(LargeUpdates::kRowsMax) +
                                   " members or fields of one key, and nothing was done to that key; send "
                                   "smaller transactions"};
    steps_ += (reply_bytes() - bytes_before) / ScriptBudget::kBytesInStep;
    passed_ = std::max(passed_, draft().passed());
    steps_left -= std::min(steps_left, std::exchange(steps_, 0));
  }
}

// Answers the request, or stores the next portion of a large STORE command's result.
Status TransactionDraft::perform_next(const Request& request) {
  const size_t each = request.op == Op::zreplace ? 2 : 1, size = request.args.size();
  const bool replaces = (request.op == Op::sreplace || request.op == Op::zreplace) && !has_condition(request);
  // A first portion would remove the expired values of the members that later portions store.
  if (!replaces || size <= each * kRowsOfPortion || size > each * kElementsMax ||
      (replaced_ == 0 && stores_beside_expired(draft().data(), request))) {
    commands_->answer(perform(request));
    return ok();
  }
  Request portion;
  portion.op = replaced_ == 0 ? request.op : request.op == Op::zreplace ? Op::zadd : Op::sadd;
  portion.key = request.key;
  const auto args =
      std::span(request.args).subspan(replaced_, std::min(each * kRowsOfPortion, size - replaced_));
  portion.args.assign(args.begin(), args.end());
  Response response = perform(portion);
  if (response.outcome != Outcome::done) return {response.code, response.message};
  replaced_count_ += response.number;
  replaced_ += args.size();
  if (replaced_ < size) return ok();
  replaced_ = 0;
  response.number = std::exchange(replaced_count_, 0);
  commands_->answer(std::move(response));
  return ok();
}

// The update of a trial is never made.
TransactionDraft::Progress TransactionDraft::prepare_update(uint64_t& steps_left) {
  if (rows_changed() <= kRowsOfPortion || writes_ != nullptr) return Progress::ended;
  for (; steps_left > 0; steps_left -= std::min(steps_left, kRowsOfPortion * kStepsOfRowWritten))
    if (draft_->prepare_update(kRowsOfPortion)) {
      steps_left = 0;
      return Progress::ended;
    }
  return Progress::paused;
}

// A context names updates, and the writes of a draft have no names yet. So siblings cannot be read after a
// write.
Response TransactionDraft::perform(const Request& request) {
  steps_ += kStepsOfRequest;
  if (runs_script(request.op)) return run_script(request);
  if (request.op == Op::siblings && written_ != Written::nothing) needs_several_updates_ = true;
  if (reads_key(request.op)) {
    Response response = read_value(draft().data(), request);
    // The version is that of the stored member, because a preview and its group have different provisional
    // dots.
    if (response.found && move_step_of(request) == MoveStep::look)
      response.value = version_of_member(data_, request);
    return response;
  }
  auto mutation = mutate_value(draft().data(), request, draft().next_dot(), setting_.stamp);
  if (!mutation) return rejected(mutation.error());
  if (mutation->delta) write(request, *mutation);
  return response_of(request, *mutation);
}

// One update gives a row one value, with one TTL. A set with context that leaves something standing beside
// its value must therefore be the update's only write, and any set with context on a string must be its
// first.
void TransactionDraft::write(const Request& request, crdt::Mutation& mutation) {
  apply_write(draft(), request, setting_.stamp, mutation);
  wrote_ = true;
  if (writes_ != nullptr) writes_->push_back(request);
  const bool has_context = request.op == Op::set_context;
  const bool is_beside = has_context && has_siblings(request);
  const Written before = std::exchange(written_, is_beside ? Written::beside_siblings : Written::something);
  const bool must_be_first = is_beside || (has_context && request.args.size() == 1);
  if (before == Written::beside_siblings || (must_be_first && before != Written::nothing))
    needs_several_updates_ = true;
}

bool TransactionDraft::has_siblings(const Request& set_with_context) {
  Request read;
  read.op = Op::siblings;
  read.key = key_;
  read.args.assign(set_with_context.args.begin() + 1, set_with_context.args.end());
  return read_value(draft().data(), read).values.size() != 1;
}

// A script that fails must leave no trace, and a draft cannot take writes back. So the script runs on a trial
// draft that lies over this one. If it ends well, its writes are repeated here, where they find the same.
Response TransactionDraft::run_script(const Request& script) {
  std::vector<Request> writes;
  ScriptBatch trial(draft().data(), key_, draft().next_dot(), setting_.stamp, setting_.sharing, &writes);
  ScriptBatch::Ran ran = trial.run(interpreter_, script, ++setting_.seed);
  steps_ += ran.steps;
  script_steps_ += ran.steps;
  passed_ = std::max(passed_, trial.passed());
  ensure(ran.response.has_value(), "the first script of a batch has a response");
  Response response = std::move(ran.response).value_or(Response());
  if (response.number != 0)
    for (const Request& write : writes) perform(write);
  return response;
}

Response TransactionDraft::take_response() {
  Response response;
  response.found = true;
  response.number = wrote_ ? 1 : 0;
  response.values = commands_->take_replies();
  return response;
}

// The transaction runs on a trial draft, as a script does.
std::optional<Response> TransactionDraft::run_next(const Request& transaction, uint64_t& steps_left) {
  Setting setting = setting_;
  setting.provisional = draft().next_dot();
  setting.seed = Prng(++setting_.seed).next();
  TransactionDraft trial(draft().data(), key_, interpreter_, setting);
  std::vector<Request> writes;
  trial.writes_ = &writes;
  trial.written_ = written_;
  const Result<Progress> progress = trial.run(transaction, steps_left);
  script_steps_ += trial.script_steps_;
  if (!progress || *progress != Progress::ended) return std::nullopt;
  passed_ = std::max(passed_, trial.passed_);
  for (const Request& write : writes) perform(write);
  steps_left -= std::min(steps_left, std::exchange(steps_, 0));
  return trial.take_response();
}

std::optional<crdt::Delta> TransactionDraft::take_update(const Dot& dot) {
  const std::unique_ptr<crdt::Draft> draft = std::move(draft_);
  std::optional<crdt::Draft::Update> made = draft ? draft->update(dot) : std::nullopt;
  return made ? std::optional(std::move(made->delta)) : std::nullopt;
}

}  // namespace atolldb::region
