#pragma once
// Decides where standard error goes. With a log file, standard error becomes that file, so that the last
// words of libraries and of the system stand there, too.

#include <string>

#include "crdt/base/result.h"

namespace atolldb::region {

// Makes standard error the end of this file, which is created where it is missing. It may block.
Status log_into(const std::string& path);

// What libraries and broken invariants write to stderr waits for its reader for a second at most, from now
// on: a process that is to end would otherwise stand still with its last words.
void bound_last_words();

}  // namespace atolldb::region
