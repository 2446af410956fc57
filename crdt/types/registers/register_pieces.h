#pragma once
// Dumps and put-backs of a register (docs/internals/backup.md). Each function takes the whole register as one
// row, as a field stores it.

#include "crdt/replica/piece_type.h"
#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

// Errc::invalid, Errc::too_large.
Status check_register(const PieceItem& item);

// `has_own_times`: the losing siblings keep their expiry times, as those of a string do.
ItemContent register_content(Row&& row, KeyView key, bool has_own_times);
// Implements PieceType::values_over_time().
SavedValues register_values(Row&& row, KeyView key);

// Rules 2 to 4: the wanted values that a register is to get.
struct MissingValues {
  size_t first = 0;  // index into WantedItem::values
  size_t count = 0;
  std::optional<Hlc> replaces;  // The first value supersedes the remainders, which have this timestamp.
};
// If the first value has to be written as a remainder, `wanted` gets that remainder, and no totals.
MissingValues missing_values(const Row& held, const DotSet& clock, WantedItem& wanted);

// Adds the first missing value to a part that has seen the register, and keeps the register's siblings.
void add_beside_siblings(const Row& held, WantedItem& wanted, const MissingValues& missing, Part& part);

}  // namespace atolldb::crdt
