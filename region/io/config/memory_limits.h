#pragma once
// Makes a node live within the limits that `ulimit` or a service manager puts on its memory, or exit with a
// reason and an exit code where it cannot.

#include <cstdint>
#include <string>

#include "crdt/base/result.h"

namespace atolldb::region {

// To be called before the first thread starts. Under a limit on the address space, threads get smaller
// stacks. Errc::invalid: the limit is too low for any node.
Status fit_into_address_space();

// Returns the machine's memory, or the lowest limit of this process's control groups if that is less.
uint64_t usable_memory_bytes();

// From now on, a failed allocation or a thread that cannot start ends the process with `exit_code` and one
// log line, instead of an abort. The line is prepared here, because no memory may be left to format it.
void exit_when_out_of_memory(const std::string& node, bool log_json, int exit_code);

}  // namespace atolldb::region
