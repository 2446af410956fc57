#include "region/resp/connection/entry_gates.h"

#include <algorithm>

namespace atolldb::resp {

void EntryGates::resize(size_t size) {
  std::vector<Record> resized(size);
  for (Ticket ticket = first_; ticket < end_; ++ticket) resized[ticket & (size - 1)] = (*this)[ticket];
  records_ = std::move(resized);
  mask_ = size - 1;
}

void EntryGates::gate_entry(Record& added) {
  if (end_ - first_ == 1) return;
  advance(added.kind);
  Gate& gate = gate_of(added.kind);
  added.is_gated = gate.write < end_ && (gate.other_group < end_ || (*this)[gate.write].group != added.group);
  if (!added.is_gated) return;
  ++gate.gated;
  ++gated_;
}

void EntryGates::open(std::vector<uint64_t>& groups) {
  for (size_t kind = 0; kind < kEntryKinds; ++kind)
    if (gates_.at(kind).gated > 0) advance(static_cast<EntryKind>(kind));
  groups.insert(groups.end(), opened_.begin(), opened_.end());
  opened_.clear();
}

bool EntryGates::holds_up(Ticket ticket, EntryKind kind) {
  const Record& record = (*this)[ticket];
  return record.writes && !record.is_answered && record.kind != kind;
}

void EntryGates::advance(EntryKind kind) {
  Gate& gate = gate_of(kind);
  const auto let_pass = [&](Record& record) {
    if (record.is_gated && record.kind == kind) ungate(record);
  };
  for (gate.write = std::max(gate.write, first_); gate.write < end_ && !holds_up(gate.write, kind);
       ++gate.write)
    let_pass((*this)[gate.write]);
  for (gate.other_group = std::max(gate.other_group, gate.write); gate.other_group < end_;
       ++gate.other_group) {
    if (Record& record = (*this)[gate.other_group]; record.group == (*this)[gate.write].group)
      let_pass(record);
    else if (holds_up(gate.other_group, kind))
      break;
  }
}

void EntryGates::ungate(Record& record) {
  record.is_gated = false;
  --gate_of(record.kind).gated;
  --gated_;
  opened_.push_back(record.group);
}

}  // namespace atolldb::resp
