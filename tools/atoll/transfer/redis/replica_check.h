#pragma once
// Checks that a replica has the writes of its primary. A replica reports its link as up for a minute after
// its primary has fallen silent, so only the primary can tell.

#include <optional>
#include <string>

#include "tools/atoll/transfer/redis/address.h"

namespace atolldb::tools::migration {

// Waits a few seconds for the server to apply what its primary has now, and fails with Errc::behind
// otherwise. Returns a warning if the primary cannot be asked, and nothing for a server that is no replica.
Result<std::optional<std::string>> check_replica(const Address& server);

}  // namespace atolldb::tools::migration
