#pragma once
// Lets a test choose what the other nodes of a port's cluster can do.

#include <utility>

#include "region/resp/dispatch/session.h"

namespace atolldb::resp {

inline void set_ability(Node& node, Ability changed, bool is_present) {
  node.cluster_has = [others = std::move(node.cluster_has), changed, is_present](Ability ability) {
    return ability == changed ? is_present : others(ability);
  };
}

}  // namespace atolldb::resp
