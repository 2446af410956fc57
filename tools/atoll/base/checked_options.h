#pragma once
// What the value of any option is held to before its command sees it: scripts hand over empty variables and
// numbers in other forms without knowing.

#include <string>
#include <vector>

namespace CLI {
class App;
}

namespace atolldb::tools {

// "--prefix=" as two words: CLI11 would take the next word for its value.
std::vector<std::string> with_empty_values(const std::vector<std::string>& words);

// An option that is given and empty is refused, unless its value may be: else it would mean what its absence
// means, which often is "all". Numbers are decimal.
void check_options(CLI::App& app);

}  // namespace atolldb::tools
