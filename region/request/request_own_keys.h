#pragma once
// Keys reserved for the cluster: they hold the topology files that its nodes agree on, each under its number
// (docs/internals/formats/topology.md). They lie among the keys of database 0, where older nodes and older
// `atoll` look for them. Users neither see nor touch them: whoever wrote one could plant a node.
// Reply records are reserved in the same way, in all databases.

#include <string>

#include "crdt/base/own_keys.h"
#include "region/request/request.h"

namespace atolldb::region {

using atolldb::is_own;
using atolldb::is_transfer_claim;
using atolldb::kOwnKeys;

inline constexpr const char* kWhyOwn = "keys that begin with atoll:topology: belong to the cluster itself";

// Why such a key is not to be had. Empty: it is, since the key is a user's, or `atoll topology apply` asks.
std::string why_own(const Request& request);

}  // namespace atolldb::region
