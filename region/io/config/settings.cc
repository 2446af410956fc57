#include "region/io/config/settings.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cerrno>
#include <charconv>

#include "storage/files/error_reason.h"
#include "topology/document.h"
#include "topology/names.h"
#include "topology/section.h"
#include "topology/sentinel_map.h"
#include "topology/slot_map.h"

namespace atolldb::region {
namespace {

using topology::Section;

constexpr size_t kFileBytesMax = 1u << 20;

bool is_ip_address(const std::string& text) {
  in6_addr address{};
  return inet_pton(AF_INET, text.c_str(), &address) == 1 || inet_pton(AF_INET6, text.c_str(), &address) == 1;
}

bool is_every_address(const std::string& text) { return text == "0.0.0.0" || text == "::"; }

std::vector<std::string> ip_addresses(const Section& section, std::string_view key) {
  constexpr std::string_view kForm =
      "an IPv4 or IPv6 address of this machine without a port, or several in brackets";
  std::vector<std::string> addresses = section.texts(key, kForm);
  if (!std::ranges::all_of(addresses, is_ip_address)) section.fail_value(key, kForm);
  if (addresses.size() > 1 && std::ranges::any_of(addresses, is_every_address))
    section.fail_value(key, "\"0.0.0.0\" (every IPv4 address) or \"::\" (every address) alone");
  return addresses;
}

Settings::Listen read_listen(const Section& section) {
  section.allow({"resp", "http", "client", "peer", "ring", "cluster", "sentinel", "replica"});
  return {ip_addresses(section, "resp"),     ip_addresses(section, "http"),
          ip_addresses(section, "client"),   ip_addresses(section, "peer"),
          ip_addresses(section, "ring"),     ip_addresses(section, "cluster"),
          ip_addresses(section, "sentinel"), ip_addresses(section, "replica")};
}

constexpr std::string_view kAnnounceForm =
    R"("HOST", "HOST:PORT" or "[IPV6]:PORT" at which clients reach the node)";

// Replaces "{node}" with `node`. `port` applies if the text names none.
std::optional<topology::Address> parse_announced(std::string text, const std::string& node, uint16_t port) {
  constexpr std::string_view kNode = "{node}";
  if (const size_t at = text.find(kNode); at != std::string::npos) text.replace(at, kNode.size(), node);
  if (const size_t colon = text.rfind(':');
      colon != std::string::npos && !is_ip_address(text) && !text.ends_with(']')) {
    const char* const end = text.data() + text.size();
    const auto [rest, error] = std::from_chars(text.data() + colon + 1, end, port);
    if (error != std::errc{} || rest != end || port == 0) return std::nullopt;
    text.resize(colon);
  }
  if (text.starts_with('[') && text.ends_with(']')) text = text.substr(1, text.size() - 2);
  if (!topology::is_host(text) || is_every_address(text)) return std::nullopt;
  return topology::Address{std::move(text), port};
}

std::string read_announced(const Section& section, std::string_view key) {
  std::string text = section.required_text(key, kAnnounceForm);
  if (!parse_announced(text, "node", 1)) section.fail_value(key, kAnnounceForm);
  return text;
}

Settings::Announced read_announce(const Section& section) {
  Settings::Announced addresses;
  const topology::Value* announce = section.find("announce");
  if (announce == nullptr) return addresses;
  if (announce->kind != topology::Value::Kind::table)
    addresses[""] = read_announced(section, "announce");
  else if (const auto by_node = section.table("announce", kAnnounceForm))
    for (const topology::Entry& entry : announce->entries)
      addresses[entry.key] = read_announced(*by_node, entry.key);
  return addresses;
}

Settings::FurtherPort read_further_port(const Section& section) {
  Settings::FurtherPort set{section.number("port", {1, UINT16_MAX}), read_announce(section),
                            section.number("offset", {1, UINT16_MAX})};
  if (set.port && set.offset) section.fail_value("offset", "either port or offset");
  return set;
}

Settings::ClusterPort read_cluster_port(const Section& section) {
  section.allow({"port", "offset", "announce", "notify_own_keys"});
  return {read_further_port(section), section.flag("notify_own_keys").value_or(false)};
}

Settings::SentinelPort read_sentinel_port(const Section& section) {
  section.allow({"port", "offset", "announce", "anonymous"});
  return {read_further_port(section), section.flag("anonymous").value_or(false)};
}

Settings::FurtherPort read_replica_port(const Section& section) {
  section.allow({"port", "offset", "announce"});
  return read_further_port(section);
}

Settings::Sentinel read_sentinel(const Section& section) {
  constexpr std::string_view kNames = "service names without blanks, and their databases: { jobs = 1 }";
  section.allow({"announce", "names"});
  Settings::Sentinel set{read_announce(section), {}};
  if (const auto names = section.table("names", kNames))
    for (const topology::Entry& entry : section.find("names")->entries) {
      if (!topology::is_service_name(entry.key)) section.fail_value("names", kNames);
      set.names[entry.key] = static_cast<uint8_t>(names->number(entry.key, {0, kDatabases - 1}).value_or(0));
    }
  return set;
}

bool is_host_name(const std::string& text) {
  return !text.empty() && text.find_first_of(":/ ") == std::string::npos;
}

// Accepts an origin as browsers write it, such as "https://app.example.com". Only a port may follow the host.
bool is_origin(const std::string& text) {
  const size_t host = text.find("://");
  return host != std::string::npos && host > 0 && text.size() > host + 3 &&
         text.find_first_of("/ ", host + 3) == std::string::npos;
}

Settings::Http read_http(const Section& section) {
  constexpr std::string_view kHosts = "host names without a port, or \"*\" for any";
  constexpr std::string_view kOrigins = "sites like \"https://app.example.com\", without a slash at the end";
  section.allow({"idle_s", "hosts", "origins", "console"});
  Settings::Http http{section.number("idle_s", {1, 86'400}), section.texts("hosts", kHosts),
                      section.texts("origins", kOrigins), section.flag("console").value_or(true)};
  if (!std::ranges::all_of(http.hosts, is_host_name)) section.fail_value("hosts", kHosts);
  if (!std::ranges::all_of(http.origins, is_origin)) section.fail_value("origins", kOrigins);
  return http;
}

void read_access(const Section& section, Settings& settings) {
  constexpr std::string_view kFile = "the path of the users file, such as \"/etc/atoll/access.toml\"";
  section.allow({"file", "users"});
  if (section.find("users") != nullptr) {
    constexpr std::string_view kUsers = "\"cluster\", and no `file` beside it";
    settings.cluster_users = section.required_text("users", kUsers) == "cluster";
    if (!settings.cluster_users || section.find("file") != nullptr) section.fail_value("users", kUsers);
    return;
  }
  std::string file = section.required_text("file", kFile);
  if (file.empty()) section.fail_value("file", kFile);
  settings.access_file = std::move(file);
}

Settings::Tls read_tls(const Section& section) {
  constexpr std::string_view kCertificate =
      "the path of a certificate in PEM, such as \"/etc/atoll/tls.pem\"";
  constexpr std::string_view kKey =
      "the path of the certificate's private key, such as \"/etc/atoll/tls.key\"";
  section.allow({"certificate", "key", "min_version"});
  Settings::Tls tls{section.required_text("certificate", kCertificate), section.required_text("key", kKey)};
  if (tls.certificate.empty()) section.fail_value("certificate", kCertificate);
  if (tls.key.empty()) section.fail_value("key", kKey);
  if (section.find("min_version") == nullptr) return tls;
  constexpr std::string_view kVersion = "\"1.3\", or \"1.2\" for older clients";
  const std::string version = section.required_text("min_version", kVersion);
  if (version != "1.2" && version != "1.3") section.fail_value("min_version", kVersion);
  tls.oldest = version == "1.2" ? TlsVersion::v1_2 : TlsVersion::v1_3;
  return tls;
}

// The limit has a maximum, because the longest script should end before its request times out.
uint64_t read_scripts(const Section& section) {
  section.allow({"steps_max"});
  return section.number("steps_max", {10'000, 4'000'000'000}).value_or(kScriptStepsDefault);
}

uint64_t read_healing(const Section& section) {
  section.allow({"out_after_s"});
  return section.number("out_after_s", {0, uint64_t{30} * 86'400}).value_or(0);
}

void read_replication(const Section& section, Settings& settings) {
  section.allow({"compression", "guard_plain_sets", "wait_for_clocks"});
  settings.compresses = section.flag("compression").value_or(true);
  settings.guard_plain_sets = section.flag("guard_plain_sets").value_or(true);
  settings.wait_for_clocks = section.flag("wait_for_clocks");
}

void read_health(const Section& section, Settings& settings) {
  section.allow({"ping", "return_wait_s"});
  settings.return_wait_s = section.number("return_wait_s", {0, uint64_t{30} * 86'400});
  if (section.find("ping") == nullptr) return;
  constexpr std::string_view kModes = R"("checks", "strict" or "always")";
  const std::string mode = section.required_text("ping", kModes);
  if (mode == "strict")
    settings.ping_mode = PingMode::strict;
  else if (mode == "always")
    settings.ping_mode = PingMode::always;
  else if (mode != "checks")
    section.fail_value("ping", kModes);
}

void read_slow_log(const Section& section, Settings& settings) {
  section.allow({"threshold_us", "entries_max"});
  slow::Limits& limits = settings.slow_log;
  if (const auto us = section.number("threshold_us", {0, 3'600'000'000})) {
    limits.threshold_us = static_cast<int64_t>(*us);
    settings.has_slow_threshold = true;
  }
  if (const auto entries = section.number("entries_max", {0, slow::Limits::kEntriesMost}))
    limits.entries_max = static_cast<int64_t>(*entries);
}

Settings read_document(const Section& document) {
  Settings settings;
  document.allow({"listen", "http", "access", "tls", "scripts", "healing", "replication", "cluster_port",
                  "slowlog", "sentinel", "sentinel_port", "replica_port", "health"});
  if (const auto section = document.section("listen")) settings.listen = read_listen(*section);
  if (const auto section = document.section("http")) settings.http = read_http(*section);
  if (const auto section = document.section("access")) read_access(*section, settings);
  if (const auto section = document.section("tls")) settings.tls = read_tls(*section);
  if (const auto section = document.section("scripts")) settings.script_steps_max = read_scripts(*section);
  if (const auto section = document.section("healing")) settings.out_after_s = read_healing(*section);
  if (const auto section = document.section("health")) read_health(*section, settings);
  if (const auto section = document.section("slowlog")) read_slow_log(*section, settings);
  if (const auto section = document.section("replication")) read_replication(*section, settings);
  if (const auto section = document.section("sentinel")) settings.sentinel = read_sentinel(*section);
  if (const auto section = document.section("cluster_port"))
    settings.cluster_port = read_cluster_port(*section);
  if (const auto section = document.section("sentinel_port"))
    settings.sentinel_port = read_sentinel_port(*section);
  if (const auto section = document.section("replica_port"))
    settings.replica_port = read_replica_port(*section);
  return settings;
}

// `kind` is the first word of the port's section. `own` and `resp` are the hosts under [listen].
Result<PortAddresses> addresses_of_port(const Settings::FurtherPort& set, const std::string& kind,
                                        uint16_t offset, const std::vector<std::string>& own,
                                        const std::vector<std::string>& resp, const topology::Node& self) {
  const uint64_t port = set.port.value_or(uint64_t{self.resp.port} + set.offset.value_or(offset));
  if (port > UINT16_MAX || port == self.resp.port)
    return {Errc::invalid, "found the " + kind + " port " + std::to_string(port) +
                               ", expected a port of its own up to 65535; set port under [" + kind +
                               "_port]"};
  const topology::Address usual{self.resp.host, static_cast<uint16_t>(port)};
  const auto announced = announced_address(set.announce, kind + "_port", self, usual.port);
  if (!announced) return announced.error();
  return PortAddresses{listen_addresses(own.empty() ? resp : own, usual), *announced};
}

}  // namespace

Result<Settings> parse_settings(std::string_view toml, std::string_view file_name) {
  const auto document = topology::read_document(toml, file_name);
  if (!document) return document.error();
  try {
    Settings settings = read_document(Section(file_name, *document, "the node's settings"));
    settings.text = toml;
    return settings;
  } catch (const topology::Invalid& invalid) {
    return invalid.error;
  }
}

Result<Settings> read_settings(const std::string& path) {
  const auto text = topology::read_limited_file(path, kFileBytesMax);
  if (!text) return {Errc::io, path + ": the node's settings cannot be read: " + storage::reason_of(errno)};
  if (text->size() > kFileBytesMax)
    return topology::error_at(path, {}, "more than " + std::to_string(kFileBytesMax) + " bytes",
                              "a file of settings");
  return parse_settings(*text, path);
}

ListenAddresses listen_addresses(const std::vector<std::string>& set, const topology::Address& usual) {
  if (set.empty()) return {usual};
  ListenAddresses out;
  for (const std::string& host : set) out.push_back({host, usual.port});
  return out;
}

Result<topology::Address> announced_address(const Settings::Announced& announce, const std::string& section,
                                            const topology::Node& self, uint16_t port) {
  if (announce.empty()) return topology::Address{self.resp.host, port};
  for (const auto& [name, text] : announce)
    if (name.empty() || name == self.name)
      if (auto address = parse_announced(text, self.name, port)) return *std::move(address);
  return {Errc::invalid, "found no address for " + self.name + " in announce under [" + section +
                             "], expected " + std::string(kAnnounceForm)};
}

Result<PortAddresses> addresses_of(const Settings::ClusterPort& set, const Settings::Listen& listen,
                                   const topology::Node& self) {
  return addresses_of_port(set, "cluster", topology::kClusterPortOffset, listen.cluster, listen.resp, self);
}

// A port that announces nothing itself is announced at the host of the standalone port. A connection's role
// follows from its port number, so the numbers must differ even on different addresses.
Result<SentinelAddresses> sentinel_addresses_of(const Settings& settings, const Settings::Listen& listen,
                                                const topology::Node& self) {
  const auto standalone = announced_address(settings.sentinel.announce, "sentinel", self, self.resp.port);
  if (!standalone) return standalone.error();
  std::vector<uint16_t> taken;
  if (settings.cluster_port)
    if (const auto at = addresses_of(*settings.cluster_port, listen, self))
      taken.push_back(at->listen.front().port);
  const auto find = [&](const Settings::FurtherPort& set, const std::string& kind, uint16_t offset,
                        const std::vector<std::string>& hosts) -> Result<PortAddresses> {
    auto at = addresses_of_port(set, kind, offset, hosts, listen.resp, self);
    if (!at) return at;
    const uint16_t port = at->listen.front().port;
    if (std::ranges::count(taken, port) > 0)
      return {Errc::invalid, "found the port " + std::to_string(port) +
                                 " twice, expected a port of its own under [" + kind + "_port]"};
    taken.push_back(port);
    if (set.announce.empty()) at->announced.host = standalone->host;
    return at;
  };
  Result<PortAddresses> sentinel = PortAddresses{}, replica = PortAddresses{};
  if (settings.sentinel_port)
    sentinel = find(*settings.sentinel_port, "sentinel", topology::kSentinelPortOffset, listen.sentinel);
  if (settings.replica_port)
    replica = find(*settings.replica_port, "replica", topology::kReplicaPortOffset, listen.replica);
  if (!sentinel || !replica) return sentinel ? replica.error() : sentinel.error();
  return SentinelAddresses{*sentinel, *replica};
}

// A node that listens only on loopback addresses has only local callers, which use the topology's host names.
// Any other Host header is then DNS rebinding by a web page, and is refused. On other addresses, any name may
// belong to a load balancer or to the local network, so all are accepted unless the settings list hosts.
http::Sites sites_of(const Settings& settings, const topology::Topology& cluster,
                     const topology::Node& self) {
  const Settings::Http& set = settings.http;
  http::Sites sites;
  sites.origins = set.origins;
  sites.has_console = set.console;
  const auto is_loopback = [](const topology::Address& at) {
    return at.host.starts_with("127.") || at.host == "::1" || at.host == "localhost";
  };
  const bool local = std::ranges::all_of(listen_addresses(settings.listen.http, self.http), is_loopback);
  if (set.hosts.empty() ? !local : std::ranges::count(set.hosts, "*") > 0) return sites;
  sites.hosts = set.hosts;
  for (const topology::Node& node : cluster.nodes) sites.hosts->push_back(node.http.host);
  return sites;
}

}  // namespace atolldb::region
