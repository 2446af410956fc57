#pragma once
// The parameters of CONFIG that belong to the slow log.

#include <string>
#include <utility>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

std::vector<std::pair<const char*, std::string>> slowlog_parameters(const Node& node);
// Answers a CONFIG SET that names only parameters of the slow log. Returns false for any other CONFIG SET.
bool try_set_slowlog_parameters(Conversation& c, const Node& node);

}  // namespace atolldb::resp
