#pragma once
// Formats the doubles of replies.

#include "crdt/base/bytes.h"

namespace atolldb::resp {

// Returns the fewest digits that identify the number, in the notation that Valkey chooses for it.
Bytes double_text(double number);

}  // namespace atolldb::resp
