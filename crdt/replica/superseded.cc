#include "crdt/deltas/delta.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

Delta superseded(const Delta& delta) {
  Delta out;
  out.key = delta.key;
  out.dots = delta.dots;
  for (const Part& part : delta.parts) {
    if (part.name.tag != RowTag::string && part.name.tag != RowTag::field) continue;
    for (const Live& l : part.live) {
      if (l.standing) continue;
      const bool of_field = part.name.tag == RowTag::field;
      out.parts.push_back(journal_part(
          l.dot, of_field ? field_record(l, part.live, part.subject) : record_of(l, std::nullopt)));
    }
  }
  sort_parts(out.parts);
  return out;
}

}  // namespace atolldb::crdt
