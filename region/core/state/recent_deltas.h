#pragma once
// Keeps the deltas that this node's coordinators have logged last, so that the streams to other regions need
// not read and decode the log. Work owns the object, which allocates nothing until its first delta.
//
// The deltas lie in two generations. When the newer one is full, the older one is emptied and takes its
// place.

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class RecentDeltas {
 public:
  static constexpr size_t kGenerationBytes = 2U << 20;
  // A larger delta is not kept, because it would displace many others and save little.
  static constexpr size_t kDeltaBytesMax = 64U << 10;

  // `at` is the position of the delta's log record. Requires: the positions ascend.
  void add(storage::LogPosition at, BytesView delta) {
    if (delta.size() > kDeltaBytesMax) return;
    if (newer_.bytes.size() + delta.size() + newer_.index.size() * sizeof(Place) > kGenerationBytes) {
      std::swap(newer_, older_);
      newer_.bytes.clear();
      newer_.index.clear();
    }
    if (newer_.index.empty()) newer_.bytes.reserve(kGenerationBytes);
    newer_.index.push_back(
        {at, static_cast<uint32_t>(newer_.bytes.size()), static_cast<uint32_t>(delta.size())});
    newer_.bytes.append(delta);
  }

  // Returns no bytes if the delta is not kept. The view is valid until the next add().
  BytesView find(storage::LogPosition at) const {
    const Generation& in = !newer_.index.empty() && newer_.index.front().at <= at ? newer_ : older_;
    const auto place = std::ranges::lower_bound(in.index, at, {}, &Place::at);
    if (place == in.index.end() || place->at != at) return {};
    return BytesView(in.bytes).substr(place->offset, place->size);
  }

 private:
  struct Place {
    storage::LogPosition at;
    uint32_t offset = 0, size = 0;
  };
  struct Generation {
    Bytes bytes;
    std::vector<Place> index;
  };
  Generation newer_, older_;
};

}  // namespace atolldb::region
