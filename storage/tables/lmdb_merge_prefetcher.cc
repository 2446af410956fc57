#include "storage/tables/lmdb_merge_prefetcher.h"

#include <algorithm>

#include "storage/tables/fetch_threads.h"
#include "storage/tables/lmdb_file.h"
#include "storage/tables/lmdb_touch.h"
#include "storage/tables/row_format.h"

namespace atolldb::storage {
namespace {

constexpr size_t kSearchesOfTransaction = 64;
// Fewer faults in a step cost less than the threads would.
constexpr uint64_t kColdStepFaultsMin = 32;
// Steps into the cold tree alternate with steps into side trees and with checkpoints, which are warm.
constexpr unsigned kStepsAfterColdStep = 8;

}  // namespace

void MergePrefetcher::fetch(MDB_env* env, const std::vector<TreeSearch>& searches) {
  if (searches.size() <= kSearchesOfTransaction) return;
  const size_t groups = (searches.size() + kSearchesOfTransaction - 1) / kSearchesOfTransaction;
  faults_of_threads_ += read_in_parallel(groups, [&](size_t group) {
    ReadTxn txn(env);
    const size_t begin = group * kSearchesOfTransaction;
    for (size_t i = begin; i < std::min(begin + kSearchesOfTransaction, searches.size()); ++i) {
      const StoredKey key(searches[i].key);
      // LMDB reads the first page of a large value when it frees that value.
      if (txn.seek(searches[i].table, key.view()) == 0 && txn.key() == key.view())
        await_value(txn.data().substr(0, 1));
    }
  });
}

void MergePrefetcher::fetch(MDB_env* env, const LmdbStep& step) {
  if (!is_cold()) return;
  std::vector<TreeSearch> searches;
  for (const TreeChanges& changes : step.trees)
    for (auto at = changes.begin; at != changes.end; ++at) searches.push_back({changes.table, at.key()});
  fetch(env, searches);
}

void MergePrefetcher::end_step() {
  const uint64_t before = std::exchange(own_faults_, disk_reads_of_thread().faults);
  const uint64_t faults = own_faults_ - std::min(before, own_faults_) + std::exchange(faults_of_threads_, 0);
  if (faults >= kColdStepFaultsMin)
    cold_steps_ = kStepsAfterColdStep;
  else if (cold_steps_ > 0)
    --cold_steps_;
}

}  // namespace atolldb::storage
