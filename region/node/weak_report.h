#pragma once
// The member `weak` of a node's status, which describes its weak writes and its hints.

#include <nlohmann/json_fwd.hpp>

#include "region/core/node.h"

namespace atolldb::node {

nlohmann::json weak_json(const region::Node& node);

}  // namespace atolldb::node
