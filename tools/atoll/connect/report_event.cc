#include "tools/atoll/connect/report_event.h"

#include <iostream>

#include "crdt/base/printable.h"
#include "region/request/refusals.h"

namespace atolldb::tools {

void report_event(client::Client& client, const audit::Report& report) {
  const region::Response response = client.call(request_for(report));
  if (response.outcome == region::Outcome::done || region::is_unknown_operation(response)) return;
  std::cerr << "warning: the audit trail may lack this " << name_of(report.kind) << ": "
            << printable(response.message) << '\n';
}

}  // namespace atolldb::tools
