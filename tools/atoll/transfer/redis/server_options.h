#pragma once
// Declares the options, other than the URL, with which an import or export connects to a Redis server.

#include <string>

#include "tools/atoll/transfer/redis/redis_source.h"

namespace atolldb::tools::migration {

struct ServerOptions {
  std::string password_file, sentinel_primary;
  TlsFiles tls;
};

// A database in the URL narrows the selection.
Result<RedisSource> open_server(const std::string& command, const std::string& url,
                                const ServerOptions& options, RedisSource::Options reading);

}  // namespace atolldb::tools::migration
