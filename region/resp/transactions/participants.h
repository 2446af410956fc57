#pragma once
// Divides the groups of a transaction among the participants of its commit (rule 108, "One commit across
// groups", in docs/internals/replication/commit.md). A participant has one lock, one draft and one update.
//
// The order of the participants is the order in which all transactions wait for their locks.

#include <list>
#include <optional>
#include <span>
#include <vector>

#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

class Participants {
 public:
  struct Members {
    const GroupCommands* commands;  // These are the commands of all its groups, in their order.
    // These two are empty unless the participant has several groups. The second has the group of each piece.
    std::span<const GroupCommands*const> groups = {}, groups_of_pieces = {};

    bool is_wide() const { return !groups.empty(); }
  };

  // With `joins_groups`, a participant has all groups of one database in one partition, and otherwise one
  // group. `home` becomes the key of its participant's requests. The plan and the step outlive the object.
  Participants(const TransactionPlan& plan, const Step& step, bool joins_groups, std::optional<KeyView> home);
  Participants(const Participants&) = delete;
  Participants& operator=(const Participants&) = delete;

  const std::vector<Members>& all() const { return all_; }
  // Returns the index of the participant that has the key's group.
  std::optional<size_t> index_of(KeyView key) const;
  // Returns nullptr if the step lacks the key's group.
  const GroupCommands* group_with(KeyView key) const;

 private:
  struct Joined {
    GroupCommands commands;
    std::vector<const GroupCommands*> groups_of_pieces = {};
  };

  Members join(std::span<const GroupCommands* const> groups, std::optional<KeyView> home);

  const TransactionPlan& plan_;
  const Step& step_;
  std::vector<const GroupCommands*> sorted_;
  std::vector<uint32_t> indexes_;  // This has the participant of each of the step's groups.
  std::list<Joined> joined_;
  std::vector<Members> all_;
};

}  // namespace atolldb::resp
