#include "tools/atoll/setup/node_settings.h"

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <nlohmann/json.hpp>

#include "tools/atoll/base/whole_file.h"
#include "topology/document.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

// A JSON string is also a TOML string.
std::string toml_string(const std::string& text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string toml_path(const std::string& path) { return toml_string(std::filesystem::absolute(path)); }

std::string toml_value(const topology::Value& value) {
  using Kind = topology::Value::Kind;
  if (value.kind == Kind::integer) return std::to_string(value.integer);
  if (value.kind == Kind::boolean) return value.boolean ? "true" : "false";
  if (value.kind == Kind::array) return "[" + joined(value.items, toml_value) + "]";
  return toml_string(value.text);
}

bool announces_one_machine(const topology::Entry& entry) {
  return entry.key == "announce" && entry.value.text.find("{node}") == std::string::npos;
}

}  // namespace

std::string users_file_section(const std::string& path) {
  return "[access]\nfile = " + toml_path(path) + "\n";
}

std::string tls_section(const region::Settings::Tls& tls) {
  return "[tls]\ncertificate = " + toml_path(tls.certificate) + "\nkey = " + toml_path(tls.key) + "\n" +
         (tls.oldest == region::TlsVersion::v1_2 ? "min_version = \"1.2\"\n" : "");
}

Result<std::string> with_missing_sections(const std::string& own, const std::string& offered,
                                          const std::string& path) {
  const auto present = topology::read_document(own, path);
  if (!present) return present.error();
  const auto sections = topology::read_document(offered, "the cluster's settings");
  if (!sections) return sections.error();
  std::string text = own;
  for (const topology::Entry& section : sections->entries) {
    if (section.key == "listen" ||
        std::ranges::count(present->entries, section.key, &topology::Entry::key) > 0)
      continue;
    text += (text.empty() ? "[" : "\n[") + section.key + "]\n";
    for (const topology::Entry& entry : section.value.entries)
      if (!announces_one_machine(entry)) text += entry.key + " = " + toml_value(entry.value) + "\n";
  }
  return text;
}

Result<region::Settings> check_settings(const std::string& text, const NodeFiles& files) {
  auto settings = region::parse_settings(text, files.settings());
  if (!settings || settings->tls.certificate.empty()) return settings;
  const region::Settings::Tls& tls = settings->tls;
  const auto certificate = region::read_certificate(tls.certificate, tls.key);
  if (certificate) return settings;
  return {certificate.error().code,
          certificate.error().message + ". Install this machine's TLS certificate as " + tls.certificate +
              " and its key as " + tls.key + ", or pass --tls-certificate and --tls-key"};
}

void warn_of_foreign_certificate(const std::string& text, const NodeFiles& files, const std::string& host) {
  const auto settings = region::parse_settings(text, files.settings());
  if (!settings || settings->tls.certificate.empty()) return;
  const auto file = region::read_pem(settings->tls.certificate, "certificate");
  const auto chain = file ? region::parse_chain(*file) : file.error();
  if (!chain || region::names_host(chain->certificates.front().get(), host)) return;
  std::cerr << "warning: the certificate " << file->path << " does not name " << host
            << ", so TLS clients that connect to this address will refuse the node. Unless they use a name "
               "that the certificate has, install this machine's own certificate.\n";
}

Status write_settings(const std::string& text, const NodeFiles& files) {
  const auto settings = region::parse_settings(text, files.settings());
  if (!settings) return settings.error();
  const std::filesystem::path folder = std::filesystem::absolute(files.settings()).parent_path();
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (error) return {Errc::io, "cannot create " + folder.string() + ": " + error.message()};
  for (const std::string& path : {settings->tls.certificate, settings->tls.key})
    if (std::filesystem::path(path).parent_path() == folder)
      if (Status given = give_to_node(path, files); !given) return given;
  return text == read_whole(files.settings()) ? ok() : replace_file(files.settings(), text, 0644);
}

}  // namespace atolldb::tools
