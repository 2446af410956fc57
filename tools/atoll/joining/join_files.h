#pragma once
// The files of a machine that joins a cluster. Each file is replaced atomically, and the settings are written
// before any topology, so that an interrupted join never leaves a node that starts without its protections.

#include <string>

#include "region/io/joining/join_messages.h"
#include "tools/atoll/setup/node_service.h"

namespace atolldb::tools {

// Returns the text of the machine's settings with those of the cluster. Writes nothing.
Result<std::string> settings_for_join(const NodeService& service, const region::SharedSettings& shared);

// `with_node` is the cluster's topology with the new node.
Status write_join_files(const NodeFiles& files, const std::string& settings, const region::JoinReply& reply,
                        const topology::Topology& with_node);
// Makes the node start with the machine's topology file from now on, which becomes `agreed`.
Status finish_join_files(const NodeFiles& files, const topology::Revision& agreed);

// Returns whether the data directory belongs to a node that is or was a member of some cluster.
bool has_been_member(const NodeFiles& files);
// Empties the data directory of a node that has never been a member, except for the node's key.
Status clear_unfinished_join(const NodeFiles& files);

}  // namespace atolldb::tools
