#pragma once
// Performs a write that removes many items as a series of small writes on a draft, so that its Batch can
// pause between those portions (docs/internals/replication.md, rule 90). The write deletes or replaces its
// key, or is an LTRIM, an LREM or an XADD with an exact trim.
//
// Invariant: the portions so far, followed by `rest_`, have the effect of the whole write. After the portions
// have been committed, a copy of the object can therefore continue on a new draft.

#include <optional>

#include "region/core/scheduler/group_draft.h"

namespace atolldb::region {

class LargeRemoval {
 public:
  // Requires: the write has asked for portions, or forget_key() is called next.
  explicit LargeRemoval(Request write) : rest_(std::move(write)) {}

  // Performs the next portion, and returns the write's response after the last one. After an error, the draft
  // has to be dropped.
  Result<std::optional<Response>> advance(GroupDraft& draft);
  bool is_clear() const { return rest_.op != Op::ltrim && rest_.op != Op::lrem && rest_.op != Op::xadd; }
  // Returns whether the draft has as many portions as one update should carry.
  bool fills_update(const GroupDraft& draft) const;
  void begin_update();
  // The key may have changed, so the next call of advance() examines the rest of the write again.
  void forget_key();

 private:
  std::optional<Response> clear(GroupDraft& draft, KeyDraft& key);
  std::optional<Response> trim_list(GroupDraft& draft, KeyDraft& key);
  std::optional<Response> remove_equal(GroupDraft& draft);
  std::optional<Response> trim_stream(GroupDraft& draft);

  Request rest_;
  int64_t removed_ = 0;  // This counts the list items that the portions have removed.
  std::optional<crdt::ClearProgress> clear_;
  bool needs_portions_ = true;
};

}  // namespace atolldb::region
