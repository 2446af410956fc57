#pragma once
// Tells operators which losses of a site a stretched cluster survives.

#include <string>
#include <vector>

#include "topology/revision.h"

namespace atolldb::tools {

// Returns sentences without their full stops, or nothing if the cluster is not stretched.
std::vector<std::string> describe_survival(const topology::Topology& file,
                                           const topology::OutNodes& out = {});

}  // namespace atolldb::tools
