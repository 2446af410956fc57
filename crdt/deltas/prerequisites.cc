#include "crdt/deltas/prerequisites.h"

#include "crdt/encoding/fields.h"
#include "crdt/encoding/sizes.h"

namespace atolldb::crdt {

bool add_prerequisites(const Prerequisites& prerequisites, Bytes& update) {
  if (prerequisites.empty()) return true;
  Bytes head(kPrerequisitesHead);
  FieldsOut{head}(prerequisites);
  if (head.size() + update.size() > kDeltaBytesMax) return false;
  update.insert(0, head);
  return true;
}

Bytes as_unordered(BytesView update) { return Bytes(kUnorderedHead).append(without_prerequisites(update)); }

Prerequisites prerequisites_of(BytesView update) {
  Prerequisites prerequisites;
  if (!has_prerequisites(update)) return prerequisites;
  Reader reader(update.substr(kPrerequisitesHead.size()));
  FieldsIn{reader, 0}(prerequisites);
  if (!reader.ok()) prerequisites.clear();
  return prerequisites;
}

BytesView enclosed_update(BytesView envelope) {
  Reader reader(envelope.substr(kPrerequisitesHead.size()));
  reader.skip();
  return reader.ok() ? reader.rest() : BytesView();
}

}  // namespace atolldb::crdt
