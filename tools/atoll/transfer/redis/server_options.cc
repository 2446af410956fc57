#include "tools/atoll/transfer/redis/server_options.h"

#include <algorithm>
#include <utility>

#include "crdt/base/edited_line.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kPasswordFileBytesMax = 64u << 10;

Result<std::optional<std::string>> read_password(const std::string& path) {
  if (path.empty()) return std::optional<std::string>();
  const auto file = backup::File::open(path);
  if (!file) return file.error();
  Bytes text;
  if (Status read = file->read(0, std::min(file->size(), kPasswordFileBytesMax), text); !read)
    return read.error();
  text.resize(std::min(text.size(), text.find_first_of("\r\n")));
  if (text.starts_with(kByteOrderMark)) text.erase(0, kByteOrderMark.size());
  if (text.empty()) return {Errc::invalid, "found no password in the first line of " + file->name()};
  return std::optional(std::move(text));
}

}  // namespace

Result<RedisSource> open_server(const std::string& command, const std::string& url,
                                const ServerOptions& options, RedisSource::Options reading) {
  const auto password = read_password(options.password_file);
  if (!password) return password.error();
  auto address = parse_address(url, *password);
  if (!address) return address.error();
  address->command = command;
  address->tls = options.tls;
  if (!address->uses_tls && !(options.tls.authorities + options.tls.certificate + options.tls.name).empty())
    return {Errc::invalid, "found options for TLS, expected a URL that begins with rediss://"};
  backup::Selection& selection = reading.selection;
  if (address->database && selection.database && address->database != selection.database)
    return {Errc::invalid, "found one database in the URL and another in --database, expected one"};
  if (address->database) selection.database = address->database;
  reading.primary_name = options.sentinel_primary;
  return RedisSource::open(*address, std::move(reading));
}

}  // namespace atolldb::tools::migration
