#pragma once
// SMOVE adds the member to the destination before it removes the member from the source, so the member is in
// one of the two sets whatever fails in between (docs/internals/replication.md, rule 24). Holds keep other
// clients from taking the member meanwhile. A single command holds only its member, and a transaction holds
// its keys.

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

Routine smove(Conversation& c, const Node& node);

}  // namespace atolldb::resp
