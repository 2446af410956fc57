#pragma once
// Tells the cluster's audit trail what a command has done. The node adds the user, the address and the time.

#include "client/client.h"
#include "region/services/audit/event.h"

namespace atolldb::tools {

// A failure is only a warning on standard error, because the command's work stands. Nodes of older versions
// have no audit trail, and cause no warning.
void report_event(client::Client& client, const audit::Report& report);

}  // namespace atolldb::tools
