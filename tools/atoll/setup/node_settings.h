#pragma once
// Writes the settings file of a new node. Sections are only appended, so a section that the operator has
// written always stays as it is.

#include <string>

#include "crdt/base/result.h"
#include "region/io/config/settings.h"
#include "tools/atoll/setup/node_files.h"

namespace atolldb::tools {

inline constexpr const char* kClusterUsersSection = "[access]\nusers = \"cluster\"\n";
std::string users_file_section(const std::string& path);
std::string tls_section(const region::Settings::Tls& tls);

// Returns `own`, followed by the sections of `offered` that `own` lacks. Addresses are left out, because they
// belong to one machine. `path` names `own` in errors.
Result<std::string> with_missing_sections(const std::string& own, const std::string& offered,
                                          const std::string& path);

// Checks the text of a settings file, and the certificate that the text names.
Result<region::Settings> check_settings(const std::string& text, const NodeFiles& files);
// Also gives the node's user a certificate and a key that lie beside the settings.
Status write_settings(const std::string& text, const NodeFiles& files);
// Warns if the settings name a certificate that is not made out to `host`.
void warn_of_foreign_certificate(const std::string& text, const NodeFiles& files, const std::string& host);

}  // namespace atolldb::tools
