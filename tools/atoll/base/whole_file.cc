#include "tools/atoll/base/whole_file.h"

#include <fstream>
#include <sstream>

#include "storage/files/replace_file.h"

namespace atolldb::tools {

Status replace_file(const std::string& path, const std::string& content, mode_t mode) {
  return storage::replace_file(path, content, {.mode = mode, .ignores_umask = true});
}

std::string read_whole(const std::string& path) {
  std::ostringstream text;
  text << std::ifstream(path).rdbuf();
  return text.str();
}

}  // namespace atolldb::tools
