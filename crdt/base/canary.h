#pragma once
// Canaries are deliberate bugs that a test build can switch on, one at a time, to prove that the checkers
// find them. Each bug is one `canary(...)` call in the code. The test build (tests/canaries) recompiles the
// files with such calls under ATOLL_CANARIES; elsewhere the call is constant false, and the compiler removes
// the bug. Headers must not call canary(), because the test build would then link both variants of their
// code. `atoll-sim-canaries --table` prints which checker catches which canary.

#include <string_view>

namespace atolldb {

// `name` is a literal that has a row in tests/canaries/hunts.def, which describes the bug.
#ifdef ATOLL_CANARIES
inline std::string_view canary_on;  // Tests change this between runs, never during a run.
inline bool canary(std::string_view name) { return name == canary_on; }
#else
constexpr bool canary(const char* /*name*/) { return false; }
#endif

}  // namespace atolldb
