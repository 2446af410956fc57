#pragma once
// Immutable bytes with several owners, which may be on different threads. A copy of the object copies no
// bytes, so the log, a pending write, a merge and a checkpoint can all hold one large update.

#include <memory>
#include <utility>

#include "crdt/base/bytes.h"

namespace atolldb {

class SharedBytes {
 public:
  SharedBytes() = default;
  SharedBytes(Bytes bytes) {
    auto owner = std::make_shared<const Bytes>(std::move(bytes));
    view_ = *owner;
    owner_ = std::move(owner);
  }
  // Unlike the constructor, this needs only one allocation.
  static SharedBytes copy_of(BytesView bytes) {
    auto owner = std::make_shared_for_overwrite<char[]>(bytes.size());
    const BytesView copy(owner.get(), bytes.copy(owner.get(), bytes.size()));
    return {std::move(owner), copy};
  }
  // The result keeps all bytes alive. Requires: `part` lies within this object's bytes.
  SharedBytes narrowed_to(BytesView part) const { return {owner_, part}; }

  operator BytesView() const { return view_; }
  size_t size() const { return view_.size(); }
  bool empty() const { return view_.empty(); }

 private:
  SharedBytes(std::shared_ptr<const void> owner, BytesView view) : owner_(std::move(owner)), view_(view) {}

  std::shared_ptr<const void> owner_;
  BytesView view_;
};

}  // namespace atolldb
