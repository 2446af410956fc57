#pragma once
// The version and the profile of this build. Only build_info.cc sees the build's macros, so a new version
// recompiles one small file.

#include <string>
#include <string_view>

namespace atolldb::region {

std::string_view build_version();

// Returns a warning for users of the quick profile's slower programs. It is empty in an optimized build.
std::string_view profile_warning();

// Returns the output of `program --version`. Its first line is the same in every profile.
std::string version_text(std::string_view program);

}  // namespace atolldb::region
