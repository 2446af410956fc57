#include "region/node/key_scan.h"

#include <algorithm>

#include "crdt/rows/row_key.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/reads.h"

namespace atolldb::node {

namespace {
constexpr size_t kScanKeys = 1000;
constexpr size_t kEntriesOfRead = 16;  // Reading a key takes as long as walking past this many entries.
constexpr size_t kWalksOfScan = 8;     // Scans come from tools, so they get this many times the usual steps.
}  // namespace

void scan_keys(region::Node& node, const region::Request& request, region::Response& response) {
  Bytes from = request.args.empty() ? Bytes() : request.args[0];
  storage::Steps steps{kWalksOfScan * node.state().host.walked_max, {}};
  for (auto& [id, partition] : node.partitions()) {
    if (!partition->is_member()) continue;  // The partition has moved away, or is still arriving.
    const Bytes end = crdt::partition_end(id);
    if (!from.empty() && !end.empty() && from >= end) continue;
    from = std::max(from, crdt::partition_begin(id));
    while (response.values.size() < kScanKeys && steps.left > 0) {
      std::optional<Key> key;
      Bytes behind;
      const auto visit = [&](BytesView row_key, BytesView) {
        if (const auto parts = crdt::parse_row_key(row_key)) {
          key = crdt::find_key(node.rows(), parts->prefix);
          behind = crdt::key_end(parts->prefix);
        }
        return false;
      };
      node.rows().walk(from, end, visit, steps, storage::Detail::summaries);
      if (behind.empty()) {
        from = steps.stopped_at.empty() ? end : std::exchange(steps.stopped_at, {});
        break;
      }
      from = std::move(behind);
      if (!key) continue;
      steps.left -= std::min(steps.left, kEntriesOfRead * key_weight(*key));
      const crdt::Type type = partition->data().type(*key);
      const bool wanted = key->database() == request.key.database() && !is_reply_record(*key) &&
                          !region::is_unmarked_record(partition->data(), *key);
      if (wanted && type != crdt::Type::none) response.values.push_back(std::move(*key).bytes());
    }
    if (response.values.size() >= kScanKeys || steps.left == 0) {
      response.value = from;
      return;
    }
    from = end;
  }
}

}  // namespace atolldb::node
