#pragma once
// Finds the version of a list (rule 68) in the pieces of a backup or dump.

#include <optional>

#include "crdt/deltas/piece.h"
#include "crdt/replica/list_versions.h"

namespace atolldb::tools::backup {

inline std::optional<crdt::ListVersion> list_version_in(const crdt::Piece& piece) {
  if (piece.kind != crdt::Piece::Kind::list) return std::nullopt;
  for (const crdt::PieceItem& item : piece.items) {
    crdt::RowName row{crdt::RowTag::item, {}};
    item.name.copy(row.id.data(), row.id.size());
    if (const auto version = crdt::ListVersion::of(row)) return version;
  }
  return std::nullopt;
}

}  // namespace atolldb::tools::backup
