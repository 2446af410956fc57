#pragma once
// A context is what a user of this machine keeps about one cluster: a key, an address, and the topology that
// was last seen (docs/reference/cli.md#contexts). Each context is a directory that only its owner can read.

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "tools/atoll/connect/latest_revision.h"

namespace atolldb::tools {

class Context {
 public:
  // Checks the name. The context need not exist.
  static Result<Context> named(const std::string& name);
  static Result<Context> existing(const std::string& name);
  static std::vector<std::string> names();
  // Returns the name that `atoll context use` has chosen, or an empty text.
  static std::string current();
  static Status set_current(const std::string& name);

  const std::string& name() const { return name_; }
  bool exists() const;
  std::string topology_file() const { return folder_ + "/topology.toml"; }
  // Returns an empty text if the context has no key.
  std::string key_file() const;
  // Returns the address with which the context was added, and the cluster's key.
  std::optional<Contact> first_contact() const;

  // Creates or replaces the context. An interruption never leaves a mixture of two contexts.
  Status save(const Contact& contact, const std::string& secret_key,
              const topology::Revision& revision) const;
  // Stores a later topology. A context on a read-only file system stays as it is.
  void remember(const topology::Revision& revision) const;
  Status remove() const;

 private:
  Context(std::string name, std::string folder) : name_(std::move(name)), folder_(std::move(folder)) {}

  std::string name_, folder_;
};

}  // namespace atolldb::tools
