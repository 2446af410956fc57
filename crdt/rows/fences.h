#pragma once
// The fences of a string row, which only an upgrade from version 0.7 needs. They hide concurrent strings.
// From format 17 on, deletes leave the fences of key_fences.h instead.
//
// Invariant of a stored row: Row::live has the siblings that follow every fence, and Row::hidden has the
// other siblings. Reads and mutators look only at Row::live, so only merges and syncs have to know about
// fences.

#include <functional>
#include <vector>

#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

// Returns whether an encoded row has fences, without decoding the row.
constexpr bool is_fenced(BytesView row) { return is_dated(row) && row[2] == '\x94'; }

// Returns the time of the row's oldest fence, or 0 if the row has no fence.
uint32_t first_fence_s(const Row& row);

// Moves the hidden siblings to Row::live, so that a merge treats all siblings alike.
void reveal_hidden(Row& row);
// Restores the invariant after reveal_hidden().
void apply_fences(Row& row);

// Merges a part's fences into the row, calls apply_fences(), and returns whether the fences have changed.
// `is_removed` says whether the part ends a fence that it does not carry. `is_gone` says whether an earlier
// merge has removed a dot.
using DotTest = std::function<bool(const Dot&)>;
bool merge_fences(Row& row, const std::vector<Fence>& carried, const DotTest& is_removed,
                  const DotTest& is_gone);

// A row or part with fences has this array in place of its deadlines (docs/internals/formats/row.md).
void write_fenced(Writer& writer, const Deadlines& deadlines, const std::vector<Fence>& fences,
                  const std::vector<Live>& hidden);
constexpr bool holds_fences(BytesView deadlines) { return deadlines.starts_with('\x94'); }
// Reads such an array, and returns the enclosed deadlines, which may be empty. Makes `outer` fail on an
// error.
BytesView read_fenced(Reader& outer, BytesView bytes, RowTag tag, std::vector<Fence>& fences,
                      std::vector<Live>& hidden);

}  // namespace atolldb::crdt
