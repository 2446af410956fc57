#pragma once
// Decides how long a node keeps the data that a repair has removed from moved keys, and hands that data to
// the command that gives a region up (rule 117 of docs/internals/replication/moves.md, "Repairs").

#include "region/core/node.h"
#include "wan/core/shipments.h"

namespace atolldb::node {

// Ends the repairs that can no longer lose data, and erases their copies in steps.
void tend_moved_data(region::Node& node, const wan::Shipments& shipments);

// These two are the handlers of Op::moved_data and Op::drop_moved_data.
region::Response read_moved_data(const region::Node& node, const region::Request& request);
void drop_moved_data(region::Node& node, const region::Request& request);

}  // namespace atolldb::node
