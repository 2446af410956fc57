#pragma once
// Tells from the value that a read has returned which update has written it.

#include <map>
#include <set>
#include <utility>

#include "tests/sim/checkers/checker.h"

namespace atolldb::sim {

using Writers = std::map<std::pair<Bytes, Bytes>, const Update*>;  // by key and value

// A value that several SET operations have sent for one key identifies no update, and maps to nullptr.
inline Writers find_writers(const Evidence& evidence) {
  Writers writers;
  std::set<std::pair<Bytes, Bytes>> sent;
  for (const Operation& o : evidence.history)
    if (o.op == region::Op::set && !sent.emplace(o.key, o.value).second) writers[{o.key, o.value}] = nullptr;
  for (const Update& update : evidence.facts.updates()) {
    if (update.kind != UpdateKind::set) continue;
    const Update*& writer = writers.emplace(std::pair(update.key, update.value), &update).first->second;
    // A failover can cancel an attempt that was logged. The operation then belongs to its later attempt.
    if (writer != nullptr && writer->op < 0 && update.op >= 0) writer = &update;
  }
  return writers;
}

}  // namespace atolldb::sim
