#pragma once
// The packages can run two clusters on one machine: an ordinary cluster and a stretched one. Each has its own
// systemd units, folders and ports (tools/debian/units).

#include <array>
#include <cstdint>
#include <string>

namespace atolldb::tools {

struct Instance {
  const char* name;
  uint16_t base_port;

  std::string folder() const { return std::string("/etc/") + name; }
  std::string topology_file() const { return folder() + "/topology.toml"; }
  std::string data() const { return std::string("/var/lib/") + name; }
  std::string unit(const std::string& node) const { return name + ("@" + node); }
};

inline constexpr Instance kUsualInstance{"atoll", 7000}, kStretchedInstance{"atoll-stretched", 7500};
inline constexpr std::array kInstances{kUsualInstance, kStretchedInstance};

}  // namespace atolldb::tools
