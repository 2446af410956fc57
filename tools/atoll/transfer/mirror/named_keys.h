#pragma once
// Reads keys of a cluster by their names. Each key is read whole, and in one state.

#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "tools/atoll/connect/calls.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/mirror/key_content.h"

namespace atolldb::tools::migration {

class NamedKeys {
 public:
  // `index` is the key's position among the keys that were asked for.
  using Visitor = std::function<Status(size_t index, KeyContent&&)>;

  // Up to `window_max` reads are in flight, as long as the keys turn out to be small.
  NamedKeys(const Cluster& cluster, backup::Selection selection, bool drops_field_ttls,
            size_t window_max = 500)
      : cluster_(cluster),
        selection_(std::move(selection)),
        drops_field_ttls_(drops_field_ttls),
        window_max_(window_max) {}

  // Visits each key once, in any order, even if the key is absent. The keys must be selected and distinct.
  Status read(std::span<const Key> keys, const Visitor& visit) const;

 private:
  struct Read {
    Calls& calls;
    const Visitor& visit;
    size_t index = 0, partition = 0;
    KeyContent content;
    uint64_t snapshot = 0;  // This is 0 before the first page.
    uint32_t attempts = 0;
  };

  Status begin(const std::shared_ptr<Read>& read) const;
  void ask(const std::shared_ptr<Read>& read, Bytes cursor) const;
  Status take(const std::shared_ptr<Read>& read, const region::Response& response) const;

  const Cluster& cluster_;
  const backup::Selection selection_;
  const bool drops_field_ttls_;
  const size_t window_max_;
  const std::vector<Key> routing_keys_ = backup::own_routing_keys(cluster_);
  // The number of small reads in flight is kept between calls, because its growth costs a round trip.
  mutable size_t window_ = 0;
};

}  // namespace atolldb::tools::migration
