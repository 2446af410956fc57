#include "tools/atoll/base/ports_in_use.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>

#include "region/io/config/settings.h"
#include "topology/resolver.h"

namespace atolldb::tools {
namespace {

// What binding to it fails with, or 0. SO_REUSEADDR as the daemon's sockets have it, so that connections in
// TIME_WAIT do not count.
int error_of_binding(const topology::Address& named) {
  const auto address = topology::find_address(named);
  if (!address) return 0;  // the daemon says why
  const int fd = ::socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (fd < 0) return 0;
  const int on = 1;
  ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const bool bound = ::bind(fd, reinterpret_cast<const sockaddr*>(&*address), sizeof *address) == 0;
  const int error = bound ? 0 : errno;
  ::close(fd);
  return error;
}

}  // namespace

std::string ports_in_use(std::span<const topology::Node* const> nodes) {
  std::string taken;
  const auto look = [&](const topology::Address& address, const char* what, const topology::Node& node) {
    if (error_of_binding(address) != EADDRINUSE) return;
    taken +=
        (taken.empty() ? "" : ", ") + std::to_string(address.port) + " (" + what + " of " + node.name + ")";
  };
  for (const topology::Node* node : nodes) {
    look(node->resp, "RESP", *node);
    look(node->http, "HTTP", *node);
    look(node->peer, "peers", *node);
    look(node->client, "clients", *node);
    look(node->ring, "ring", *node);
  }
  return taken;
}

bool has_room_for_port(const topology::Node& node, uint16_t offset) {
  return node.resp.port <= UINT16_MAX - offset;
}

bool is_port_taken(const topology::Node& node, uint16_t offset) {
  const auto port = static_cast<uint16_t>(node.resp.port + offset);
  return error_of_binding({node.resp.host, port}) == EADDRINUSE;
}

std::optional<topology::Address> announced_cluster_port(const std::string& settings,
                                                        const topology::Node& node) {
  const auto set = region::read_settings(settings);
  if (!set || !set->cluster_port) return std::nullopt;
  const auto at = region::addresses_of(*set->cluster_port, set->listen, node);
  return at ? std::optional(at->announced) : std::nullopt;
}

std::optional<topology::Address> announced_sentinel_port(const std::string& settings,
                                                         const topology::Node& node) {
  const auto set = region::read_settings(settings);
  if (!set || !set->sentinel_port) return std::nullopt;
  const auto at = region::sentinel_addresses_of(*set, set->listen, node);
  return at ? std::optional(at->sentinel.announced) : std::nullopt;
}

bool is_own_address(const std::string& host) { return error_of_binding({host, 0}) != EADDRNOTAVAIL; }

}  // namespace atolldb::tools
