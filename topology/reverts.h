#pragma once
// Guards against lost updates of the topology: a file that was made from an outdated copy would silently take
// back whatever was applied since. A setting may go back to an earlier value only if the operator's own copy
// shows the value that the setting has now.

#include <string>
#include <vector>

#include "topology/revision.h"

namespace atolldb::topology {

inline constexpr size_t kReplacedMax = 512;  // the latest entries of Revision::replaced that are kept

// Records in `next.replaced` the values of `before` that `next.file` changes.
void note_replaced(const Topology& before, Revision& next);
// Returns whether `next` resets a setting of the change feed without recording the replaced value. That is
// the sign of a program that does not know the feed, and has skipped its settings in `now`.
bool drops_feed_unknowingly(const Revision& now, const Revision& next);
// Returns the same for the settings of databases.
bool drops_databases_unknowingly(const Revision& now, const Revision& next);
// Returns whether a recent change has removed a node of this name.
bool was_removed(const Revision& now, const std::string& node);

// Returns a phrase such as "changed feed_hours from 0 to 24" for each setting that both files have.
std::vector<std::string> describe_changed_settings(const Topology& before, const Topology& after);

// Names the settings that `file` would take back although `known`, the operator's copy, does not show their
// present values: "public_key of node us-1". `known` may be `file` itself, if that was edited in place; then
// only `now.replaced` can tell an outdated value from a new one.
std::vector<std::string> find_reverts(const Topology& known, const Revision& now, const Topology& file);

}  // namespace atolldb::topology
