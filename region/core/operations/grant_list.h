#pragma once
// Collects the grants of one update from the operations that make it. The update itself does not show them,
// because LPOP has the same delta as LTRIM, and SET NX has the same delta as SET.

#include <optional>
#include <vector>

#include "crdt/replica/mutation.h"
#include "crdt/replica/replica.h"
#include "region/core/state/grant.h"
#include "region/request/request.h"

namespace atolldb::region {

class GrantList {
 public:
  static constexpr size_t kGrantsMax = 1'024;  // Further grants of one update are left out.

  // `stored` outlives the list, and does not have the update yet.
  explicit GrantList(const crdt::Replica& stored) : stored_(stored) {}

  void note_write(const Request& write, const crdt::Mutation& mutation, crdt::Hlc stamp);
  // Notes a SET or HSET that has found its key or field absent.
  void note_creation(const Request& write, crdt::Hlc stamp);
  // A script or transaction can build a grant from a read and a write, such as ZRANGE and ZREM.
  void note_read(const Request& read, const Response& response);
  void forget_read() { completing_op_.reset(); }

  size_t size() const { return grants_.size(); }
  void roll_back_to(size_t size) { grants_.resize(size); }
  // Returns each grant once, even if a draft has repeated its write.
  std::vector<Grant> take();

 private:
  void add_list_items(const Request& write, const crdt::Mutation& mutation, const crdt::Delta& delta);
  void add_removed_values(const crdt::Delta& delta);
  void add_claimed_entries(const crdt::Delta& delta);
  void add(Grant&& grant, BytesView name, BytesView detail);
  bool is_full() const { return grants_.size() >= kGrantsMax; }

  const crdt::Replica& stored_;
  std::vector<Grant> grants_;
  // After the program's latest read, this operation on `read_key_` is a grant.
  std::optional<Op> completing_op_;
  Key read_key_;
};

}  // namespace atolldb::region
