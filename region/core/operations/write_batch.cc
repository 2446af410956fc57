#include "region/core/operations/write_batch.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/registers/register.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/replies.h"

namespace atolldb::region {

namespace {

constexpr size_t kBatchedRequestsMax = 256;
// The weight of a batch counts rows, and so many bytes of values as one row.
constexpr size_t kBatchWeightMax = 4'096, kBytesOfBatchedRow = 256;
// So many rows that are only read weigh as much as one that is written.
constexpr size_t kReadsOfBatchedRow = 16;

// The most items that a write passes while it looks for its place in a list.
size_t items_searched_by(const Request& write, crdt::Replica& data) {
  if (write.op == Op::lset && !write.args.empty()) {
    const int64_t index = crdt::parse_integer(write.args[0]).value_or(0);
    return static_cast<size_t>(std::abs(std::clamp<int64_t>(index, -INT32_MAX, INT32_MAX)));
  }
  if (write.op != Op::lrem && write.op != Op::linsert) return 0;
  const Result<uint64_t> length = crdt::lists::count(data, write.key);
  return length ? *length : 0;
}

size_t weight_of(const Request& write, const crdt::Mutation& mutation) {
  size_t bytes = bytes_of(write) + mutation.value.size();
  for (const Bytes& value : mutation.values) bytes += value.size();
  return (mutation.delta ? mutation.delta->rows() : 0) + bytes / kBytesOfBatchedRow;
}

}  // namespace

bool WriteBatch::is_full() const { return requests_ >= kBatchedRequestsMax || weight_ >= kBatchWeightMax; }

std::optional<WriteBatch::Ran> WriteBatch::run(const Request& write) {
  if (first_) {
    draft_.emplace(data_, first_->key, dot_, sharing_, [](BytesView, bool) { return true; });
    draft_->apply(*first_);
    first_.reset();
  }
  ++requests_;
  const bool is_faulty = canary(Canary::batch_on_stored_rows) && removes(write);
  crdt::Replica& data = draft_ && !is_faulty ? draft_->data() : data_;
  weight_ += items_searched_by(write, data) / kReadsOfBatchedRow;
  auto mutation = mutate_value(data, write, draft_ ? draft_->next_dot() : dot_, stamp_);
  if (!mutation) {
    // A pop finds out that it is too large only after it has read as much as it may.
    if (mutation.error().code == Errc::too_large) weight_ += kBatchWeightMax;
    return Ran{rejected(mutation.error())};
  }
  const size_t weight = weight_of(write, *mutation);
  if (draft_ && weight >= kBatchWeightMax) return std::nullopt;
  weight_ += weight;
  if (!mutation->delta) return Ran{response_of(write, *mutation)};
  if (data.dated() || write.expiry.gives_deadline()) give_deadline(data, write, stamp_, *mutation);
  if (draft_)
    draft_->apply(mutation->update());
  else
    first_ = std::move(mutation->delta);
  return Ran{response_of(write, *mutation), true};
}

std::optional<crdt::Delta> WriteBatch::take_update() {
  if (!draft_) return std::exchange(first_, std::nullopt);
  std::optional<crdt::Draft::Update> made = draft_->update();
  return made ? std::optional(std::move(made->delta)) : std::nullopt;
}

}  // namespace atolldb::region
