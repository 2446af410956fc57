#pragma once
// The Redis or the other cluster that `atoll export --follow` writes to. After any error, only connect() may
// be called. An error for which backup::may_pass() holds means that all keys have to be compared again.

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "tools/atoll/transfer/mirror/exports.h"

namespace atolldb::tools::exporting {

class Target {
 public:
  virtual ~Target() = default;

  virtual std::string name() const = 0;
  virtual const backup::Selection& selection() const = 0;
  // Forgets unfinished writes, and finds the target's servers again.
  virtual Status connect() = 0;
  // Fails if the target may have lost data since connect(). Returns the keys to write again, because an older
  // write of them may have arrived late.
  virtual Result<std::vector<Key>> check() = 0;
  // Checks before the cut-over that the right servers were written. Returns warnings.
  virtual Result<std::vector<std::string>> confirm() = 0;
  // Waits after the cut-over for the target's other regions, and warns of those that lag.
  virtual void await_replication() {}

  // Visits every selected key that exists throughout the call. The visitor may use the target.
  virtual Status list(const migration::NamesVisitor& visit) = 0;
  virtual Result<std::vector<migration::Fingerprint>> fingerprints(std::span<const Key> keys) = 0;
  // Says how exactly the fingerprints tell expiry times.
  virtual migration::Slack slack() const { return migration::Slack::of_clocks; }
  // Returns an empty text if the key is absent.
  virtual Result<Bytes> read_string(const Key& key) = 0;

  // Gives the content the form in which the target holds it, or fails if the target cannot hold the key.
  virtual Status fit(KeyContent&) { return ok(); }
  // Starts to replace the key, or to delete it if it is absent. A key may come once between two flushes.
  virtual Status write(KeyContent& key) = 0;
  virtual Status flush() = 0;
};

// The arguments and options must outlive the target.
Result<std::unique_ptr<Target>> open_redis(const backup::Arguments& arguments, const ExportOptions& options);
Result<std::unique_ptr<Target>> open_cluster(const backup::Arguments& arguments, const ExportOptions& options,
                                             const Cluster& source);

// The import's Backlog, LargeKeys and Doubts hold plain names, so these names begin with the database.
inline Bytes full_name_of(KeyView key) { return static_cast<char>(key.database()) + Bytes(key.bytes()); }
inline Key key_named(const Bytes& full_name) {
  return {full_name.substr(1), static_cast<uint8_t>(full_name.front())};
}

}  // namespace atolldb::tools::exporting
