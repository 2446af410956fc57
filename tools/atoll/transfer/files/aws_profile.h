#pragma once
// Reads the chosen profile from the two files that AWS's tools share. No error quotes the content of a file.

#include <map>
#include <string>

#include "crdt/base/result.h"

namespace atolldb::tools::backup {

// An unset variable counts as empty.
std::string variable_text(const char* name);
// Returns the file's content without the white space at its end.
Result<std::string> read_aws_file(const std::string& path);

struct AwsProfile {
  using Values = std::map<std::string, std::string>;

  std::string name = "default";
  std::string files = {};  // This text names the files for messages.
  // A nested setting has a name such as "s3.addressing_style". The settings of the profile's section
  // `services` are included.
  Values values = {};
  Values keys = {};  // This section has the profile's access key, whose parts never come from two files.
  bool keys_precede_process = false;

  // A missing file counts as empty. Fails if AWS_PROFILE names a profile that neither file has.
  static Result<AwsProfile> read();

  std::string value(const std::string& key) const { return values.contains(key) ? values.at(key) : ""; }
  // Returns the variable, or else the setting.
  std::string value(const char* variable, const std::string& key) const;
  std::string text() const;
};

}  // namespace atolldb::tools::backup
