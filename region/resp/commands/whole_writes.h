#pragma once
// A key that has expired here may have got a longer TTL in another region. A command that overwrites the key
// discards such values, as SET does. A command that has read the key, or that requires it to be absent,
// leaves them in place, as APPEND and SET NX do.

#include "region/request/arguments.h"

namespace atolldb::resp {

// Returns the write in a form that leaves expired values in place. Requires: the key lacks the written items.
inline region::Request sparing_expired(region::Request write) {
  if (region::arg::SparesExpired::belongs_to(write.op)) region::arg::SparesExpired::set(write, true);
  if (write.op != region::Op::zadd) return write;
  write.op = region::Op::zadd_if;
  region::arg::ZaddOptions::set(write, region::kOnlyNew);
  return write;
}

inline region::Request before_rewrite(region::Request deletion) {
  region::arg::BeforeRewrite::set(deletion, true);
  return deletion;
}

}  // namespace atolldb::resp
