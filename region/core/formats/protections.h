#pragma once
// What protects a node's client ports, as the node tells its peers (region/core/cluster/protection.h).

#include <cstdint>

namespace atolldb::region {

// A set of the bits below. The numbers are sent over the network and stored on disk.
using Protections = uint8_t;
inline constexpr Protections kNeedsUsers = 1;      // A client has to authenticate to write every key.
inline constexpr Protections kNeedsTls = 2;        // Clients on other machines have to encrypt.
inline constexpr Protections kHasCertificate = 4;  // Redis and HTTP clients can encrypt.
inline constexpr Protections kAllProtections = kNeedsUsers | kNeedsTls | kHasCertificate;

// What a node remembers of protections across restarts.
struct ProtectionMemory {
  Protections required = 0;  // All nodes of the cluster have had these at some time.
  Protections waived = 0;    // The operator lets this node run without these.
  friend bool operator==(const ProtectionMemory&, const ProtectionMemory&) = default;
  void fields(auto& io) { io(required, waived); }
};

struct DeclaredProtection {
  Protections has = 0;
  Protections missing = 0;  // The node refuses clients because it lacks these.
  Protections open = 0;     // The node lacks these, and would serve clients nevertheless.
  ProtectionMemory memory;

  // Versions up to 0.4 declare nothing.
  bool is_said() const { return (has | missing | open) != 0; }
  friend bool operator==(const DeclaredProtection&, const DeclaredProtection&) = default;
};

}  // namespace atolldb::region
