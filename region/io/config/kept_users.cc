#include "region/io/config/kept_users.h"

#include <filesystem>
#include <fstream>
#include <iterator>

#include "region/io/config/kept_topology.h"

namespace atolldb::region {

Status keep_users(const std::string& data_directory, BytesView encoded) {
  return write_with_reserve(data_directory, data_directory + "/users", encoded);
}

Status take_first_users(const std::string& data_directory) {
  const std::string path = data_directory + "/" + kFirstUsersFile;
  std::error_code ignored;
  if (!std::filesystem::exists(path, ignored)) return ok();
  if (!std::filesystem::exists(data_directory + "/users", ignored)) {
    std::ifstream file(path, std::ios::binary);
    const Bytes encoded(std::istreambuf_iterator<char>(file), {});
    if (!UserSet::decode(encoded)) return {Errc::corrupt, path + " cannot be read, or does not hold users"};
    if (Status kept = keep_users(data_directory, encoded); !kept) return kept;
  }
  std::filesystem::remove(path, ignored);
  return ok();
}

Result<UserSet> kept_users(const std::string& data_directory) {
  const std::string path = data_directory + "/users";
  const auto body =
      read_whole(path,
                 "set users = \"cluster\" under [access] in the node's settings and remove this file; "
                 "the node then fetches the users from the other nodes");
  if (!body) return body.error();
  if (!*body) return UserSet();
  auto users = UserSet::decode(**body);
  if (!users) return {Errc::corrupt, path + ": " + users.error().message};
  return users;
}

// If the digest cannot be stored, the next start only misses an edit from before that start.
std::string pin_users_file(const std::string& data_directory, const std::string& present) {
  const std::string path = data_directory + "/users.imported";
  if (const auto pinned = read_whole(path, ""); pinned && *pinned) return **pinned;
  (void)write_whole(data_directory, path, present);
  return present;
}

}  // namespace atolldb::region
