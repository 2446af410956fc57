#pragma once
// Decides whether two replicas hold the same of a key, for `atoll inspect` and the console.

#include <nlohmann/json.hpp>

namespace atolldb::diagnosis {

// Returns the part of a node's answer to `inspect` that is equal on all replicas once they have converged.
// The rest of the answer, such as the clock and the epoch, describes the replica and not the key.
nlohmann::ordered_json content_of(const nlohmann::ordered_json& inspection);

}  // namespace atolldb::diagnosis
