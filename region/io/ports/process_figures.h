#pragma once
// Asks the system about this process, for INFO and metrics.

#include "region/resp/dispatch/info.h"

namespace atolldb::region {

// Memory and processor time.
void add_process_figures(resp::NodeFigures& figures);

}  // namespace atolldb::region
