#pragma once
// The member `folding` of a node's status: how large its version vectors are, and what keeps it from folding
// the entries of finished starts.

#include <nlohmann/json_fwd.hpp>

#include "region/core/node.h"

namespace atolldb::node {

nlohmann::json folding_json(const region::Node& node);

}  // namespace atolldb::node
