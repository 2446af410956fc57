#pragma once
// A topology file that Atoll prints or keeps begins with comments that say which revision it was made from.
// They are comments because older programs refuse unknown keys.

#include <cstdint>
#include <string>
#include <string_view>

#include "topology/revision.h"

namespace atolldb::topology {

// Each node keeps its current topology under this name in its data directory.
inline constexpr const char* kCurrentTopologyFile = "current-topology.toml";

// `file` is the revision's file or its target. `notes` holds further lines of comments.
std::string format_stamped(const Revision& revision, const Topology& file, const std::string& notes = {});
// Returns the revision number in the comments, or 0.
uint64_t stamped_number(std::string_view text);
// Returns whether the text was printed from `file`. The text may have been edited since.
bool is_stamped_from(std::string_view text, const Topology& file);

}  // namespace atolldb::topology
