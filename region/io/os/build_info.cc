#include "region/io/os/build_info.h"

namespace atolldb::region {

std::string_view build_version() { return ATOLL_VERSION; }

std::string_view profile_warning() {
#ifdef ATOLL_QUICK_PROFILE
  return "this build has the quick profile, which is too slow for measurements and production; "
         "`tools/quickstart --optimized` builds the optimized programs";
#else
  return {};
#endif
}

std::string version_text(std::string_view program) {
  std::string text = std::string(program).append(" ").append(build_version());
  if (!profile_warning().empty()) text.append("\n").append(profile_warning());
  return text;
}

}  // namespace atolldb::region
