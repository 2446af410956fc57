#pragma once
// Decides which keys the commands of a script or transaction may use at the coordinator: those of the
// request's group to which its user has the right, except the cluster's own keys. A command is checked as a
// whole before it begins. Each of its requests is checked again, because a command such as SORT computes
// further keys.

#include <optional>
#include <span>
#include <string>

#include "region/request/request_transaction.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Returns whether the command works on all keys of one database.
inline bool walks_database(const Command& command) { return command.has(Command::kWalksDatabase); }

class KeyScope {
 public:
  // `program` is the script or transaction. Both arguments outlive this object.
  KeyScope(const Placement& placement, const region::Request& program)
      : KeyScope(placement, program, program.key, region::key_rights_of(program)) {}
  // Makes the scope of a command in a wide transaction, which uses the group of `home`.
  KeyScope(const Placement& placement, const region::Request& program, KeyView home, BytesView rights)
      : placement_(placement), program_(program), home_(home), rights_(rights) {}

  KeyView home() const { return home_; }

  bool has_group() const { return placement_.by_slots && region::uses_group(program_); }
  bool contains(KeyView key) const {
    return key == home_ || (has_group() && placement_.are_in_one_group(key, home_));
  }
  bool contains_database(uint8_t database) const {
    return has_group() && placement_.is_whole(database) && database == program_.key.database();
  }
  // Returns the error for a command that may not use its `keys`, even if they belong to the group.
  std::optional<Failure> why_forbidden(const Command& command, std::span<const BytesView> keys,
                                       uint8_t database) const;
  Status check(const region::Request& request) const;
  // Removes the keys that the user may not read from a response to Op::keys.
  void hide(region::Response& page) const;

 private:
  Status check_key(KeyView key, bool writes) const;

  const Placement& placement_;
  const region::Request& program_;
  const KeyView home_;
  const region::KeyRights rights_;
};

}  // namespace atolldb::resp
