#pragma once
// What a node tells `atoll topology apply` while a region is added or removed.

#include "region/core/node.h"
#include "region/request/region_progress.h"
#include "region/services/users/user_replica.h"
#include "wan/core/streams.h"

namespace atolldb::node {

region::RegionReport region_report(const region::Node& node, const wan::Streams& streams,
                                   const region::UserReplica& users);

}  // namespace atolldb::node
