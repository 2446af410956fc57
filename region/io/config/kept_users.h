#pragma once
// The node's copy of the cluster's users in its data directory (docs/internals/users.md).

#include <functional>
#include <optional>
#include <string>

#include "region/services/users/user_set.h"

namespace atolldb::region {

// `atoll node init` and `atoll node join` leave an encoded UserSet under this name for the node's first
// start.
inline constexpr const char* kFirstUsersFile = "users.first";
// Makes that file the node's copy, unless the node has a copy, and deletes the file.
Status take_first_users(const std::string& data_directory);

// Returns the function for UsersHost::keep. A large set is encoded and written on another thread, for which
// the destruction of the function's last copy waits.
std::function<std::optional<Status>(const UserSet&)> make_users_writer(const std::string& data_directory);
// Returns a set that is not founded if the node has no copy.
Result<UserSet> kept_users(const std::string& data_directory);

// Returns the digest that the users file had when the node began to ignore it. The first call stores
// `present`.
std::string pin_users_file(const std::string& data_directory, const std::string& present);

// A file with this suffix lies beside a users file, and lists the digests of the clusters that have stopped
// using it. That note outlives the data directory, so a node with an empty disk admits no revoked password.
inline constexpr const char* kAdoptionSuffix = ".adopted";
bool is_adopted(const std::string& users_file, const std::string& cluster_digest);
Status note_adoption(const std::string& users_file, const std::string& cluster_digest);

// The note may be missing, so a node with an empty disk also asks its peers before it trusts its users file.
// A mark in the data directory keeps that question open across restarts. mark_file_as_unconfirmed() does
// nothing if a store has used the directory.
Status mark_file_as_unconfirmed(const std::string& data_directory);
bool is_file_unconfirmed(const std::string& data_directory);
void confirm_file(const std::string& data_directory);

}  // namespace atolldb::region
