#pragma once
// The settings that only this node needs, from the file that --config names. What all nodes and clients have
// to agree on stands in the topology; nothing that has a flag stands here, so that no two places contradict
// each other.
//
// A new setting is a field here with its default, a key in settings.cc, a row in docs/operations/install.md
// and a line in docs/examples/atolld.toml, which a test reads.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/http/protocol/sites.h"
#include "region/io/security/certificate.h"
#include "region/request/request_script.h"
#include "topology/topology.h"

namespace atolldb::region {

// The addresses that one of the node's ports listens on.
using ListenAddresses = std::vector<topology::Address>;

struct Settings {
  // IPv4 and IPv6 addresses. Empty: the address that the topology gives the node.
  struct Listen {
    std::vector<std::string> resp, http, client, peer, ring;
  } listen;
  struct Http {
    std::optional<uint64_t> idle_s;
    // Names of the node that clients may use, "*" for any; none: see sites_of().
    std::vector<std::string> hosts;
    std::vector<std::string> origins;  // other sites whose pages may write
    bool console = true;
  } http;
  std::string access_file;  // of users; empty: everybody may do everything
  // Of the ports for Redis and HTTP clients; empty: they take no encrypted connections.
  struct Tls {
    std::string certificate, key;
    TlsVersion oldest = TlsVersion::v1_3;
  } tls;
  uint64_t script_steps_max = kScriptStepsDefault;
  uint64_t out_after_s = 0;  // 0: this node does not take part in automatic re-replication
  bool compresses = true;    // the traffic with other regions
};

// Errc::invalid: "FILE:LINE:COLUMN: found ..., expected ...".
Result<Settings> parse_settings(std::string_view toml, std::string_view file_name);
// Errc::io: the file cannot be read.
Result<Settings> read_settings(const std::string& path);

// The topology's address, or the port of it at the addresses that are set.
ListenAddresses listen_addresses(const std::vector<std::string>& set, const topology::Address& usual);

// Which web pages may call the HTTP port of the node `self`.
http::Sites sites_of(const Settings& settings, const topology::Topology& cluster, const topology::Node& self);

}  // namespace atolldb::region
