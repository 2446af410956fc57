#pragma once
// The operations on bitmaps and HyperLogLogs (op_table::kOnStringBytes). They need only the bytes of a
// string, and change them in place. A KeyDraft therefore runs any number of them on one copy of a large
// value.

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

struct StringBuffer {
  Bytes value;
  bool exists = false;
  uint64_t until_ms = crdt::kNever;
  crdt::Lead lead = {};
  uint64_t changes = 0,
           ttl_changes = 0;  // These count the requests that have changed the value, and the TTL.

  static Result<StringBuffer> load(crdt::Replica& data, KeyView key);
  // A request that fails changes nothing.
  Response perform(const Request& request);
  // Programs often renew the TTL after each write, so the buffer also takes an EXPIRE that keeps the key.
  bool takes_expire(const Request& request, crdt::Hlc stamp) const;
  Response expire(const Request& request, crdt::Hlc stamp);
};

}  // namespace atolldb::region
