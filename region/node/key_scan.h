#pragma once
// Answers Op::scan from the rows of one node.

#include "region/core/node.h"

namespace atolldb::node {

// Lists the keys that have a value on this node, in row order, starting at the cursor (a row key).
void scan_keys(region::Node& node, const region::Request& request, region::Response& response);

}  // namespace atolldb::node
