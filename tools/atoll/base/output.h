#pragma once
// Standard output of the command.

#include "crdt/base/result.h"

namespace atolldb::tools {

// Hands over what was printed. Errc::io: some of it is lost, for its reader is gone or its disk is full.
Status flush_output();

}  // namespace atolldb::tools
