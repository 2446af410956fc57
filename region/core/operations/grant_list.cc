#include "region/core/operations/grant_list.h"

#include <algorithm>

#include "crdt/replica/list_versions.h"
#include "crdt/types/streams/stream_items.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/request/request_move.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
constexpr size_t kLockTokenBytesMax = 128;
constexpr size_t kHashedEntryBytes = 128;  // The reply for an entry begins with the entry's id.

BytesView row_id_bytes(const crdt::Part& part) { return {part.name.id.data(), part.name.id.size()}; }

bool adds_no_value(const crdt::Part& part) { return std::ranges::none_of(part.live, &crdt::Live::is_added); }

// Applications also use SET NX to fill a cache, and to start a counter.
bool may_be_lock_token(BytesView value) { return value.size() <= kLockTokenBytesMax && value != "0"; }
}  // namespace

void GrantList::note_read(const Request& read, const Response& response) {
  completing_op_.reset();
  if (read.op == Op::zrange) completing_op_ = Op::zrem;
  if (read.op == Op::sismember) completing_op_ = Op::srem;
  if (read.op == Op::type && !response.found) completing_op_ = Op::set;
  if (completing_op_) read_key_ = read.key;
}

void GrantList::note_write(const Request& write, const crdt::Mutation& mutation, crdt::Hlc stamp) {
  if (!mutation.delta || is_full()) return;
  const crdt::Delta& delta = *mutation.delta;
  const bool completes_read = write.op == completing_op_ && write.key == read_key_;
  if (has_trait(write.op, op_table::kTakesCondition)) {
    if (write.condition == Condition::absent || (completes_read && write.expiry.gives_deadline()))
      note_creation(write, stamp);
  } else if (write.op == Op::lpop || write.op == Op::rpop || write.op == Op::lmove) {
    add_list_items(write, mutation, delta);
  } else if (has_trait(write.op, op_table::kPops) && removes(write)) {
    if (mutation.found || !mutation.values.empty()) add_removed_values(delta);
  } else if (completes_read || (write.op == Op::srem && move_step_of(write) == MoveStep::finish)) {
    add_removed_values(delta);
  } else if (write.op == Op::xreadgroup && write.args.size() > 2 && write.args[2] == ">") {
    for (const BytesView entry : mutation.values)
      add({Grant::Kind::delivery, write.key}, write.args[0], entry.substr(0, kHashedEntryBytes));
  } else if (write.op == Op::xclaim || write.op == Op::xautoclaim) {
    add_claimed_entries(delta);
  }
}

void GrantList::note_creation(const Request& write, crdt::Hlc stamp) {
  const bool is_field = write.op == Op::hset;
  if (is_own(write.key) || (is_field && write.args.size() != 2) ||
      !may_be_lock_token(is_field ? write.args[1] : write.value))
    return;
  const uint64_t until_ms =
      write.expiry.gives_deadline() ? expiry_time_of(write.expiry, stamp, stored_.lead()) : crdt::kNever;
  if (until_ms <= stamp.wall_ms()) return;
  add({Grant::Kind::lock, write.key, 0, stamp.wall_ms(), until_ms}, {},
      is_field ? BytesView(write.args[0]) : BytesView());
}

// Each push gives its item a new row id. A pop may also remove hidden versions of the list (rule 68).
void GrantList::add_list_items(const Request& write, const crdt::Mutation& mutation,
                               const crdt::Delta& delta) {
  const auto is_removal = [](const crdt::Part& part) {
    return part.name.tag == crdt::RowTag::item && adds_no_value(part);
  };
  const auto popped = write.op == Op::lmove ? 1 : std::ssize(mutation.values);
  std::vector<crdt::ListVersion> versions;
  if (std::ranges::count_if(delta.parts, is_removal) > popped)
    versions = crdt::versions_of(crdt::KeyRows(stored_, write.key));
  for (const crdt::Part& part : delta.parts) {
    if (is_full()) return;
    if (!is_removal(part)) continue;
    if (versions.empty() || crdt::ListVersion::of(part.name).value_or(versions.front()) == versions.front())
      add({Grant::Kind::pop, write.key}, row_id_bytes(part), {});
  }
}

// The dot tells apart equal members that two regions have added independently. Expired values are skipped.
void GrantList::add_removed_values(const crdt::Delta& delta) {
  const crdt::KeyRows key(stored_, delta.key);
  for (const crdt::Part& part : delta.parts) {
    if (is_full()) return;
    if (!crdt::is_item(part.name.tag) && part.name.tag != crdt::RowTag::string) continue;
    if (const auto row = key.get(part.name); row && !row->live.empty() && adds_no_value(part))
      add({Grant::Kind::pop, delta.key}, row_id_bytes(part), to_string(row->live.back().dot));
  }
}

void GrantList::add_claimed_entries(const crdt::Delta& delta) {
  for (const crdt::Part& part : delta.parts) {
    const auto added = std::ranges::find_if(part.live, &crdt::Live::is_added);
    if (part.name.tag != crdt::RowTag::stream_state || added == part.live.end()) continue;
    const auto item = crdt::streams::decode_item(row_id_bytes(part), added->value);
    if (item && std::holds_alternative<crdt::streams::Pending>(*item))
      add({Grant::Kind::delivery, delta.key}, row_id_bytes(part), {});
  }
}

// Nodes compare subjects, so this hash is part of the wire format.
void GrantList::add(Grant&& grant, BytesView name, BytesView detail) {
  if (is_full()) return;
  const Bytes scope{static_cast<char>(grant.kind), static_cast<char>(grant.key.database())};
  grant.subject = crdt::hash_of(scope, grant.key.bytes()).low ^ crdt::hash_of(name, detail).high;
  grants_.push_back(std::move(grant));
}

std::vector<Grant> GrantList::take() {
  std::ranges::sort(grants_, {}, &Grant::subject);
  const auto are_same = [](const Grant& a, const Grant& b) { return a.subject == b.subject; };
  grants_.erase(std::unique(grants_.begin(), grants_.end(), are_same), grants_.end());
  return std::exchange(grants_, {});
}

}  // namespace atolldb::region
