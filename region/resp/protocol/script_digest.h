#pragma once
// The name of a script: the SHA-1 of its text, as 40 hexadecimal digits in lower case.

#include "crdt/base/bytes.h"

namespace atolldb::resp {

Bytes script_digest(BytesView text);

}  // namespace atolldb::resp
