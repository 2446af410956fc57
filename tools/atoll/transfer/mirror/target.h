#pragma once
// The Redis or the cluster that a mirror writes to. After any error, only connect() may
// be called. An error for which backup::may_pass() holds means that all keys have to be compared again.

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/mirror/exports.h"
#include "tools/atoll/transfer/mirror/side.h"

namespace atolldb::tools::migration {

class Target : public Side {
 public:
  using PageVisitor = std::function<Status(Keys keys, std::span<const uint64_t> ends)>;

  virtual const backup::Selection& selection() const = 0;
  // Forgets unfinished writes, and finds the target's servers again.
  virtual Status connect() = 0;
  // Fails if the target may have lost data since connect(). Returns the keys to write again, because an older
  // write of them may have arrived late.
  virtual Result<std::vector<Key>> check() = 0;
  // Waits after the cut-over for the target's other regions. Returns whether they all have the keys.
  virtual bool await_replication() { return true; }

  // Visits every selected key that exists throughout the call. The visitor may use the target.
  virtual Status list(const PageVisitor& visit) = 0;
  // Visits the same keys without their ends, which is faster.
  virtual Status list_names(const KeysVisitor& visit) = 0;
  virtual Result<std::vector<Fingerprint>> fingerprints(Keys keys) = 0;
  // Returns at least the first `bytes` of the string, or an empty text if the key is absent.
  virtual Result<Bytes> read_string(const Key& key, size_t bytes) = 0;
  // Overwrites the string if it exists.
  virtual Status update_string(const Key& key, const Bytes& value) = 0;

  // Gives the content the form in which the target holds it, or fails if the target cannot hold the key.
  virtual Status fit(KeyContent&) { return ok(); }
  // Starts to replace the key, or to delete it if it is absent. Writes of one key keep their order.
  virtual Status write(KeyContent& key) = 0;
  virtual Status flush() = 0;
};

// All references must outlive the target.
Result<std::unique_ptr<Target>> open_redis(const backup::Arguments& arguments, const ExportOptions& options);
std::unique_ptr<Target> open_cluster(const Cluster& cluster, std::string name,
                                     const backup::Arguments& arguments, const backup::Selection& selection,
                                     backup::Meter& meter);
// Returns a view of the target that takes and returns keys with the source's database numbers.
std::unique_ptr<Target> map_databases(Target& real, const backup::DatabaseMap& map);
backup::Selection selection_in_source(const Target& real, const backup::DatabaseMap& map);

}  // namespace atolldb::tools::migration
