#include "tools/atoll/connect/context.h"

#include <fcntl.h>
#include <sys/file.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <sstream>

#include "crdt/base/edited_line.h"
#include "region/io/os/descriptor.h"
#include "storage/files/replace_file.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/whole_file.h"
#include "topology/copies/stamped_file.h"
#include "topology/names.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

// The directory protects these files. Their owner can thus read them even after root has replaced them.
constexpr mode_t kContextFileMode = 0644;

// Returns an empty text if the user has no home directory.
std::string in_configuration(const std::string& name) {
  if (const char* folder = std::getenv("XDG_CONFIG_HOME"); folder != nullptr && *folder == '/')
    return std::string(folder) + "/atoll/" + name;
  const char* home = std::getenv("HOME");
  return home == nullptr || *home == '\0' ? "" : std::string(home) + "/.config/atoll/" + name;
}

Status remove_path(const std::string& path) {
  std::error_code error;
  fs::remove_all(path, error);
  return error ? Error{Errc::io, "cannot remove " + path + ": " + error.message()} : ok();
}

}  // namespace

Result<Context> Context::named(const std::string& name) {
  if (!topology::is_name(name))
    return {Errc::invalid,
            "found an invalid name of a context, expected up to 63 letters, digits, '-', '_' and '.'"};
  std::string folder = in_configuration("contexts/" + name);
  if (folder.empty()) return {Errc::not_found, "contexts need a directory: set HOME or XDG_CONFIG_HOME"};
  return Context(name, std::move(folder));
}

Result<Context> Context::existing(const std::string& name) {
  auto context = named(name);
  if (!context || context->exists()) return context;
  const std::string others = joined(names());
  return {Errc::not_found, "there is no context " + name + (others.empty() ? "" : ", only " + others) +
                               ". `atoll context add " + name + " ADDRESS` creates it"};
}

std::vector<std::string> Context::names() {
  std::vector<std::string> found;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator(in_configuration("contexts"), ignored))
    if (std::string name = entry.path().filename(); topology::is_name(name)) found.push_back(std::move(name));
  std::ranges::sort(found);
  return found;
}

std::string Context::current() {
  return std::string(edited_line(read_whole(in_configuration("current-context"))));
}

Status Context::set_current(const std::string& name) {
  const std::string path = in_configuration("current-context");
  return name.empty() ? remove_path(path) : replace_file(path, name + "\n", kContextFileMode);
}

bool Context::exists() const {
  std::error_code ignored;
  return fs::exists(folder_, ignored);
}

std::string Context::key_file() const {
  std::error_code ignored;
  return fs::exists(folder_ + "/user.key", ignored) ? folder_ + "/user.key" : "";
}

std::optional<Contact> Context::first_contact() const {
  std::string text, cluster_key;
  std::istringstream(read_whole(folder_ + "/contact")) >> text >> cluster_key;
  const auto address = parse_node_address(text);
  return address ? std::optional(Contact{*address, cluster_key}) : std::nullopt;
}

Status Context::save(const Contact& contact, const std::string& secret_key,
                     const topology::Revision& revision) const {
  const std::string all = fs::path(folder_).parent_path();
  std::error_code error;
  fs::create_directories(all, error);
  std::string fresh = all + "/.new-XXXXXX";
  if (error || ::mkdtemp(fresh.data()) == nullptr)
    return {Errc::io,
            "cannot create a directory in " + all + ": " + (error ? error.message() : std::strerror(errno))};
  Status saved = replace_file(fresh + "/contact", contact.address.text() + " " + contact.public_key + "\n",
                              kContextFileMode);
  if (saved)
    saved = replace_file(fresh + "/topology.toml", topology::format_stamped(revision, revision.file),
                         kContextFileMode);
  if (saved && !secret_key.empty()) saved = write_secret(fresh + "/user.key", secret_key + "\n");
  if (saved) saved = remove();
  if (saved) fs::rename(fresh, folder_, error);
  if (error) saved = Error{Errc::io, "cannot create " + folder_ + ": " + error.message()};
  fs::remove_all(fresh, error);
  return saved ? storage::sync_name(folder_) : saved;
}

void Context::remember(const topology::Revision& revision) const {
  const std::string text = topology::format_stamped(revision, revision.file);
  // Several commands may learn of the same change at once.
  const Descriptor lock(::open(folder_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) return;
  if (read_whole(topology_file()) != text) (void)replace_file(topology_file(), text, kContextFileMode);
}

// The topology goes first, because a context that had only lost its key would connect without encryption.
Status Context::remove() const {
  if (Status removed = remove_path(topology_file()); !removed) return removed;
  return remove_path(folder_);
}

}  // namespace atolldb::tools
