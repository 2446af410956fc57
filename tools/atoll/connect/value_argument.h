#pragma once
// A value on the command line.

#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "tools/atoll/base/command.h"

namespace atolldb::tools {

// "-" reads it from standard input. Errc::too_large; Errc::invalid: a shell reads its commands there.
Result<Bytes> value_of_argument(const Globals& globals, const std::string& argument);

}  // namespace atolldb::tools
