#include "tools/atoll/transfer/redis/server_options.h"

#include <utility>

#include "tools/atoll/base/prompt.h"

namespace atolldb::tools::migration {
namespace {

Result<std::optional<std::string>> read_password(const std::string& path) {
  if (path.empty()) return std::optional<std::string>();
  const auto text = read_secret("Password: ", path);
  if (!text) return text.error();
  if (!password_in(*text).empty()) return std::optional(password_in(*text));
  return {Errc::invalid, "found no password in the first line of " + (path == "-" ? "standard input" : path)};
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
  if (const std::optional<uint8_t> database = address->database) {
    if (!selection.databases().all() && selection.database != database)
      return {Errc::invalid, "found one database in the URL and another in --database, expected one"};
    selection = backup::Selection::of(selection.prefixes(), backup::DatabaseSet().set(*database));
  }
  reading.primary_name = options.sentinel_primary;
  return RedisSource::open(*address, std::move(reading));
}

}  // namespace atolldb::tools::migration
