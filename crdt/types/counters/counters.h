#pragma once
// Counters. Each actor that has incremented a key has a row with its running total, and with the baseline
// that deletes and overwrites have observed of that total. Clients see a counter as a string: strings::read()
// adds the totals to the key's winning value.

#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

RowName total_row(const Actor& actor);

namespace counters {

extern const DataType& kType;

// Returns the update under the fresh `dot`, and the new sum. Errc::too_large, Errc::wrong_type,
// Errc::overflow, and Errc::invalid if the key's value is no number.
Result<Mutation> add(Replica& replica, KeyView name, const Amount& amount, const Dot& dot, Hlc hlc);

}  // namespace counters

}  // namespace atolldb::crdt
