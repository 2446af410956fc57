#pragma once
// Random histories of one list that three regions replace and change, as in
// tests/model/list_versions_model.py. Updates arrive in any order.

#include <cstdint>
#include <string>

namespace atolldb::crdt {

// Returns what has gone wrong, or an empty string.
std::string run_list_history(uint64_t seed);

}  // namespace atolldb::crdt
