#include "tests/sim/delta_facts.h"

#include <algorithm>
#include <set>

#include "crdt/types/sets/sets.h"
#include "region/request/request_receipt.h"
#include "tests/sim/field_key.h"

namespace atolldb::sim {

namespace {
// Whether the part only replaces or removes the timers that it names.
bool names_timers(const crdt::Part& part) {
  return part.name == crdt::string_row() && part.context == crdt::Part::kNoContext && !part.extra.empty() &&
         part.live.empty();
}

// The write of an item may give a timer again, with another anchor. That changes no deadline.
bool gives_deadline(const crdt::Delta& delta) {
  return std::ranges::any_of(delta.parts,
                             [](const crdt::Part& part) { return part.adds_timer() && !names_timers(part); });
}

UpdateKind kind_of_write(region::Op op) {
  using region::Op;
  if (op == Op::set || op == Op::hset) return UpdateKind::set;
  if (op == Op::del || op == Op::hdel) return UpdateKind::del;
  if (op == Op::add || op == Op::hadd) return UpdateKind::add;
  if (op == Op::sadd) return UpdateKind::sadd;
  return op == Op::srem ? UpdateKind::srem : UpdateKind::journal;
}

// Requests do not tell timestamps and running totals, so these come from the delta. With `is_replaced`, a
// later write of the batch has set or deleted the key, and the delta shows nothing of this write.
void classify_in_batch(crdt::Delta delta, const region::Request& write, bool is_replaced, Update& update) {
  std::erase_if(delta.parts, [&](const crdt::Part& part) {
    return update.key != delta.key.bytes() && part.name != crdt::field_row(field_of(update.key));
  });
  for (crdt::Part& part : delta.parts) part.timers.clear();
  Update result;
  result.stamp = update.entered_with;
  if (!is_replaced) classify(delta, result);
  update.kind = kind_of_write(write.op);
  update.request_id = region::is_guarded(write) ? receipt_id_of(write) : Bytes();
  if (update.kind == UpdateKind::set) {
    update.value = write.op == region::Op::hset ? write.args.at(1) : write.value;
    update.stamp = result.stamp;
    update.condition = write.condition;
  } else if (update.kind == UpdateKind::add) {
    update.amount = write.amount;
    update.started = result.started;
    update.total = result.total;
    update.follows = result.follows;
  } else if (update.kind == UpdateKind::sadd || update.kind == UpdateKind::srem) {
    if (update.kind == UpdateKind::sadd) update.elements = write.args;
    // A removal of several elements leaves the rows of the absent elements alone.
    const bool touches_all = update.kind == UpdateKind::sadd || write.args.size() == 1 || is_replaced;
    for (const Bytes& element : write.args)
      if (const crdt::RowId row = crdt::element_row(element).id; touches_all || result.touches(row))
        update.rows.push_back(row);
  }
}
}  // namespace

void classify(const crdt::Delta& delta, Update& update) {
  if (gives_deadline(delta) || (delta.parts.size() == 1 && names_timers(delta.parts.front()))) {
    update.kind = UpdateKind::journal;
    return;
  }
  bool string = false, live = false, added = false, elements = false, element_live = false;
  for (const crdt::Part& part : delta.parts) {
    switch (part.name.tag) {
      case crdt::RowTag::string:
        if (part.adds_timer()) break;
        string = true;
        for (const crdt::Live& l : part.live)
          if (!l.standing) {
            live = true;
            update.value = l.value;
            update.stamp = l.hlc;
          }
        break;
      case crdt::RowTag::total:
        for (const crdt::Live& l : part.live) {
          added = true;
          update.started = l.started;
          update.total = l.sum;
          update.follows = part.after_add;
        }
        break;
      case crdt::RowTag::element:
        elements = true;
        update.rows.push_back(part.name.id);
        if (!part.live.empty()) {
          element_live = true;
          update.elements.push_back(part.subject);
        }
        break;
      case crdt::RowTag::field:
        string = true;
        for (const crdt::Live& l : part.live) {
          if (l.standing || l.is_closed_timer()) continue;
          if (l.is_total()) {
            string = false;
            added = true;
            update.started = l.started;
            update.total = l.sum;
            for (const Dot& before : part.after)
              if (before.actor == l.dot.actor) update.follows = before.counter;
            continue;
          }
          live = true;
          update.value = l.value;
          update.stamp = l.hlc;
        }
        break;
      case crdt::RowTag::journal:
        if (!part.live.empty())
          if (const auto mark = crdt::decode_journal_record(part.subject); mark && mark->started == 0)
            if (mark->type == crdt::RowTag::total && mark->field)
              update.brings_back = crdt::unpack_dot(BytesView(*mark->field).substr(0, crdt::kDotBytes));
        break;
      default:
        break;
    }
  }
  // An add may also delete what has expired of its key.
  if (string && live)
    update.kind = UpdateKind::set;
  else if (added)
    update.kind = UpdateKind::add;
  else if (element_live)
    update.kind = UpdateKind::sadd;
  else if (elements && !string)
    update.kind = UpdateKind::srem;
  else if (!delta.parts.empty() && std::ranges::all_of(delta.parts, [](const crdt::Part& part) {
             return part.name.tag == crdt::RowTag::journal;
           }))
    update.kind = UpdateKind::journal;
  else
    update.kind = UpdateKind::del;
}

void note_seen(const crdt::Delta& delta, const crdt::DotSet& had, Update& update) {
  if (update.kind == UpdateKind::add) return;
  update.seen = had;
  for (const crdt::Part& part : delta.parts) {
    if (part.extra.empty()) continue;
    // A field is judged as a string, but what the string row of its map has seen says nothing about it.
    if (part.name == crdt::string_row() && update.key != delta.key.bytes()) continue;
    if (part.name.tag != crdt::RowTag::field)
      update.seen_ahead[part.name] = part.extra;
    else if (field_key(delta.key.bytes(), part.name) == update.key)
      update.seen_ahead[crdt::string_row()] = part.extra;
  }
}

std::vector<Update> split_batch(const crdt::Delta& delta, const Update& common,
                                const std::vector<region::Request>& writes) {
  std::vector<Update> out(writes.size(), common);
  std::set<Bytes> replaced;
  for (size_t i = writes.size(); i-- > 0;) {
    Update& update = out[i];
    update.index += static_cast<uint32_t>(i);
    update.followers = static_cast<uint32_t>(writes.size() - 1 - i);
    update.key = delta.key.bytes();
    if (!writes[i].args.empty())
      update.key = field_key(update.key, crdt::field_row(writes[i].args.front())).value_or(update.key);
    classify_in_batch(delta, writes[i], replaced.contains(update.key), update);
    if (update.kind == UpdateKind::set || update.kind == UpdateKind::del) replaced.insert(update.key);
  }
  return out;
}

}  // namespace atolldb::sim
