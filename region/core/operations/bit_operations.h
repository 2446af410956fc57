#pragma once
// The operations on bitmaps and HyperLogLogs (op_table::kOnStringBytes). A KeyDraft runs any number of them
// on one copy of a string, unless that string is in extents.

#include "crdt/replica/replica.h"
#include "region/request/request.h"

namespace atolldb::region {

struct StringBuffer {
  Bytes value;
  bool exists = false, is_in_extents = false;
  uint64_t until_ms = crdt::kNever;
  crdt::Lead lead = {};
  uint64_t changes = 0,
           ttl_changes = 0;  // These count the requests that have changed the value, and the TTL.

  // Only PFADD loads the value of a string in extents, and then writes that value whole.
  static Result<StringBuffer> load(crdt::Replica& data, const Request& request);
  // Returns false if the request works on extents.
  bool takes(const Request& request, const crdt::Origin& origin) const;
  // A request that fails changes nothing.
  Response perform(const Request& request);
  // Programs often renew the TTL after each write, so the buffer also takes an EXPIRE that keeps the key.
  bool takes_expire(const Request& request, crdt::Hlc stamp) const;
  Response expire(const Request& request, crdt::Hlc stamp);
};

}  // namespace atolldb::region
