#pragma once
// The subcommands of CLIENT for client-side caching (docs/reference/caching.md).

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

void client_tracking(Call& call);
void client_caching(Call& call);
void client_getredir(Call& call);
void client_trackinginfo(Call& call);

// These functions return fields of CLIENT LIST. The id is -1 without tracking, and 0 without a redirection.
int64_t redirect_id_of(const Session& session);
std::string tracking_flags_of(const Session& session);

}  // namespace atolldb::resp
