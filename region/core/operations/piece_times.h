#pragma once
// Translates the expiry times of pieces. Rows hold data times, while backups, the change feed and the
// payloads of DUMP hold real times (docs/internals/replication.md, rule 67).

#include "crdt/deltas/piece.h"
#include "crdt/replica/replica.h"

namespace atolldb::region {

template <typename Translate>
void translate_times(crdt::Piece& piece, const Translate& translate) {
  piece.until_ms = translate(piece.until_ms);
  for (crdt::PieceItem& item : piece.items) {
    item.until_ms = translate(item.until_ms);
    for (crdt::PieceValue& value : item.values) value.until_ms = translate(value.until_ms);
    for (crdt::PieceExpiry& one : item.expiries) one = {translate(one.key_ms), translate(one.field_ms)};
  }
}

inline void to_real_times(const crdt::Replica& data, crdt::Piece& piece) {
  translate_times(piece, [lead = data.lead()](uint64_t ms) { return lead.to_real(ms); });
}

inline void to_data_times(const crdt::Replica& data, crdt::Piece& piece) {
  translate_times(piece, [lead = data.lead()](uint64_t ms) { return lead.to_data(ms); });
}

}  // namespace atolldb::region
