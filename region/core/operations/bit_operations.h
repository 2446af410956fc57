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
  uint64_t changes = 0;  // the number of requests that have changed the value

  static Result<StringBuffer> load(crdt::Replica& data, KeyView key);
  // A request that fails changes nothing.
  Response perform(const Request& request);
};

}  // namespace atolldb::region
