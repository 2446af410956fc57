#pragma once
// A dot set in half the bytes. Each update names all that its coordinator has seen, and a clock names every
// start of every node: after a month of daily deploys that is most of a small update.

#include "crdt/causality/dot_set.h"
#include "crdt/encoding/wire.h"

namespace atolldb::crdt {

void write_packed(Writer& writer, const DotSet& set);
// On failure the reader says so and the value means nothing.
DotSet read_packed(Reader& reader);
// The set in whichever form it was written.
DotSet read_any_form(Reader& reader);

}  // namespace atolldb::crdt
