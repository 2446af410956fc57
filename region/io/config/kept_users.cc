#include "region/io/config/kept_users.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <filesystem>
#include <fstream>
#include <future>
#include <iterator>

#include "region/io/config/kept_topology.h"
#include "storage/files/posix_files.h"

namespace atolldb::region {

namespace {
constexpr const char* kUnconfirmedMark = "/users.unconfirmed";
constexpr size_t kUsersOnLoopBytesMax = 64U << 10;

Status keep_users(const std::string& data_directory, BytesView encoded) {
  return write_with_reserve(data_directory, data_directory + "/users", encoded);
}
}  // namespace

std::function<std::optional<Status>(const UserSet&)> make_users_writer(const std::string& data_directory) {
  const auto writing = std::make_shared<std::future<Status>>();
  return [data_directory, writing](const UserSet& users) -> std::optional<Status> {
    if (!writing->valid()) {
      auto write_users = [data_directory, users] { return keep_users(data_directory, users.encode()); };
      if (users.encoded_size() <= kUsersOnLoopBytesMax) return write_users();
      // If no thread can be started, the write is deferred to get().
      *writing = std::async(std::launch::async | std::launch::deferred, write_users);
    }
    if (writing->wait_for(std::chrono::seconds(0)) == std::future_status::timeout) return std::nullopt;
    return writing->get();
  };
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
  (void)write_whole(path, present);
  return present;
}

bool is_adopted(const std::string& users_file, const std::string& cluster_digest) {
  std::ifstream note(users_file + kAdoptionSuffix);
  for (std::string digest; note >> digest;)
    if (digest == cluster_digest) return true;
  return false;
}

Status note_adoption(const std::string& users_file, const std::string& cluster_digest) {
  if (is_adopted(users_file, cluster_digest)) return ok();
  // Several nodes may share the users file. With O_APPEND, Linux ignores the offset of a write.
  const auto note = storage::PosixFile::open(users_file + kAdoptionSuffix, O_WRONLY | O_CREAT | O_APPEND);
  if (!note) return note.error();
  if (Status written = (*note)->write_at("\n" + cluster_digest + "\n", 0); !written) return written;
  return (*note)->sync_all();
}

Status mark_file_as_unconfirmed(const std::string& data_directory) {
  std::error_code ignored;
  if (std::filesystem::exists(data_directory + "/identity", ignored)) return ok();
  if (::mkdir(data_directory.c_str(), 0750) != 0 && errno != EEXIST)
    return storage::system_error("make directory " + data_directory, errno);
  return write_whole(data_directory + kUnconfirmedMark, {});
}

bool is_file_unconfirmed(const std::string& data_directory) {
  std::error_code ignored;
  return std::filesystem::exists(data_directory + kUnconfirmedMark, ignored);
}

// If the mark stays, the next start asks the peers again.
void confirm_file(const std::string& data_directory) {
  std::error_code ignored;
  std::filesystem::remove(data_directory + kUnconfirmedMark, ignored);
}

}  // namespace atolldb::region
