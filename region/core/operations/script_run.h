#pragma once
// Runs one script on a private copy of its key, and charges the script's budget for the rows that it touches.

#include "region/core/operations/key_draft.h"
#include "region/request/request_script.h"

namespace atolldb::region {

// A script that fails leaves no trace in the draft. Response::number is 1 if the script has written. The
// script's steps are added to `steps`.
Response run_script(KeyDraft& draft, Interpreter& interpreter, const Request& script, uint64_t seed,
                    uint64_t& steps);

}  // namespace atolldb::region
