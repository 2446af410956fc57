#pragma once
// Parts as they lie in deltas and in the units of an exchange (docs/internals/formats/delta.md).

#include "crdt/deltas/part.h"
#include "crdt/encoding/wire.h"

namespace atolldb::crdt {

void write(Writer& writer, const Part& part);
// `contexts`: how many there are to refer to.
Part read_part(Reader& reader, size_t contexts);
// Returns the bytes of a valid update from its first part on.
BytesView encoded_parts(BytesView update);

// -- The fields from which a RowType composes its parts

// The first `size` bytes of the row's id. The other bytes are zero.
void write_id(Writer& writer, const RowName& name, size_t size = sizeof(RowId));
void read_id(Reader& reader, RowName& name, size_t size = sizeof(RowId));

// The id of an item that is hashed_id() of its subject. A part with live dots has nil in place of the id.
void write_hashed_id(Writer& writer, const Part& part);
// Returns whether the part has an id. The caller passes that to finish_hashed_id() when it has read the
// subject and the live dots.
bool read_hashed_id(Reader& reader, Part& part);
void finish_hashed_id(Reader& reader, bool has_id, Part& part);

// Two fields: the index of the part's context, and the dots that the part has seen beyond that context.
void write_context(Writer& writer, const Part& part);
void read_context(Reader& reader, size_t contexts, Part& part);

}  // namespace atolldb::crdt
