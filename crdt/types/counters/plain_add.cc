#include "crdt/types/counters/plain_add.h"

#include <utility>

#include "crdt/encoding/codec.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/registers/folded_totals.h"

namespace atolldb::crdt::counters {

namespace {

// The encoded update has its contexts and then a single part, for a total. The part's actor follows these
// bytes.
constexpr BytesView kBeforeActor("\x91\x97\x03", 3);
static_assert(static_cast<char>(RowTag::total) == kBeforeActor.back());
// These bytes follow the actor. They say that the part has no context and no extra dots.
constexpr BytesView kBehindActor("\x00\x90", 2);
constexpr BytesView kNoBaseline("\xc0", 1);

// Returns whether all rows of the key are integer totals without expiry times, so that no TTL concerns the
// key.
bool has_only_lasting_totals(const Replica& replica, BytesView prefix) {
  bool are_lasting = true;
  const auto visit = [&](BytesView key, BytesView row) {
    are_lasting = key[prefix.size()] == static_cast<char>(RowTag::total) && read_total_row(row);
    return are_lasting;
  };
  replica.rows().skim(prefix, key_end(prefix), std::cref(visit));
  return are_lasting;
}

// Returns whether the general path has to compare the increment with the fences of its key.
bool concerns_fences(const Replica& replica, KeyView key, BytesView delta) {
  DotSet seen;
  return replica.may_have_fences(key.database()) &&
         (!decode_head(delta, &seen) || !replica.clock().covers(seen) || replica.is_fenced(key));
}

[[gnu::flatten]] void write_plain_total(Writer& writer, const PlainTotal& total) {
  writer.array(3);
  writer.uint(total.counter);
  writer.uint(total.started);
  writer.int128(total.sum);
}

}  // namespace

std::optional<PlainAdd> prepare_plain(const Replica& replica, const PlainHead& head, int64_t amount,
                                      int64_t& sum) {
  FastPathBackoff& backoff = replica.read_time().plain_increments;
  if (!replica.is_quiet(head.key) || is_long(head.key) || (replica.dated() && !backoff.take_turn()))
    return std::nullopt;
  PlainAdd out{.head = head, .place = replica.placement().place_in(replica.partition(), head.key)};
  const KeyBounds bounds(out.place, head.key);
  const BytesView prefix = bounds.prefix();
  out.row_key = row_key(prefix, total_row(head.dot.actor));
  out.total = {head.dot.counter, head.dot.counter, amount};
  out.adds_key = true;
  Int128 all = amount;
  FoldableTotals foldable(replica.stable_floors());
  bool plain = true;
  const auto visit = [&](BytesView key, BytesView row) {
    const bool is_total = key[prefix.size()] == static_cast<char>(RowTag::total);
    const std::optional<TotalRow> held = is_total ? read_total_row(row) : std::nullopt;
    if (!held) return plain = false;
    const Actor actor = unpack_actor(key.substr(prefix.size() + 1, kActorBytes));
    if (actor == head.dot.actor && !held->is_plain()) return plain = false;
    if (!held->live) return true;
    out.adds_key = false;
    const PlainTotal& total = *held->live;
    // Only the general path can combine the totals of a node's finished incarnations.
    if (foldable.add({actor, total.counter})) return plain = false;
    all += held->contribution;
    if (actor != head.dot.actor) return true;
    out.before = digest_of_plain(key, row);
    out.after_add = total.counter;
    out.total = {head.dot.counter, total.started, total.sum + amount};
    return true;
  };
  replica.rows().skim(prefix, bounds.end(), std::cref(visit));
  backoff.note_outcome(plain);
  if (!plain || !fits_64_bits(all)) return std::nullopt;
  sum = static_cast<int64_t>(all);
  return out;
}

std::optional<PlainAdd> read_plain(BytesView delta) {
  if (!delta.ends_with(kNoBaseline)) return std::nullopt;  // This rejects most other updates without parsing.
  Reader reader(delta);
  const std::optional<PlainHead> head = read_plain_head(reader);
  // A guarded increment has a context, which only elections use.
  for (size_t contexts = head ? reader.array() : 0; contexts > 0 && reader.ok(); --contexts)
    read_any_form(reader);
  if (!head || !reader.try_raw(kBeforeActor) || read_actor(reader) != head->dot.actor ||
      !reader.try_raw(kBehindActor))
    return std::nullopt;
  const uint64_t after_add = reader.uint();
  const std::optional<PlainTotal> total = read_plain_total(reader);
  if (!total || reader.rest() != kNoBaseline || total->counter != head->dot.counter ||
      after_add >= total->counter)
    return std::nullopt;
  return PlainAdd{.head = *head, .after_add = after_add, .total = *total};
}

// Prepares a replicated increment. Unlike for a SET, the follower must read its row, because the update need
// not have a context that could prove the follower's state equal to the coordinator's.
std::optional<PlainAdd> prepare_plain(const Replica& replica, BytesView delta) {
  std::optional<PlainAdd> add = replica.is_quiet() ? read_plain(delta) : std::nullopt;
  if (!add || replica.clock().contains(add->head.dot)) return std::nullopt;
  PlainAdd& out = *add;
  const uint64_t after_add = std::exchange(out.after_add, 0);
  out.place = replica.placement().place(out.head.key);
  if (out.place.partition != replica.partition() || concerns_fences(replica, out.head.key, delta))
    return std::nullopt;
  const Bytes prefix = key_prefix(out.place, out.head.key);
  if (replica.dated() && !has_only_lasting_totals(replica, prefix)) return std::nullopt;
  out.row_key = row_key(prefix, total_row(out.head.dot.actor));
  if (Bytes row; replica.rows().get(out.row_key, row)) {
    const std::optional<TotalRow> held = read_total_row(row);
    if (!held || !held->live || held->has_baseline) return std::nullopt;
    out.before = digest_of_plain(out.row_key, row);
    out.after_add = held->live->counter;
  } else if (after_add == 0) {
    out.adds_key = !has_value_row(replica.rows(), prefix);
  }
  return out.after_add == after_add ? std::optional(std::move(out)) : std::nullopt;
}

Bytes encode(const PlainAdd& add, const DotSet* context, DotForm form) {
  constexpr size_t kFixedBytesMax = 112;
  Bytes delta;
  delta.reserve(kFixedBytesMax + add.head.key.size());
  Writer writer(delta);
  write(writer, add.head);
  writer.array(context != nullptr ? 1 : 0);
  if (context != nullptr) form == DotForm::packed ? write_packed(writer, *context) : write(writer, *context);
  writer.raw(kBeforeActor);
  write(writer, add.head.dot.actor);
  writer.raw(kBehindActor);
  writer.uint(add.after_add);
  write_plain_total(writer, add.total);
  writer.raw(kNoBaseline);
  return delta;
}

PlainRow enter_plain(Replica& replica, PlainAdd&& add) {
  Bytes live;
  Writer writer(live);
  write_plain_total(writer, add.total);
  if (add.adds_key) replica.count_key(parse_row_key(add.row_key)->prefix, 1);
  return crdt::enter_plain(replica, add.place, std::move(add.row_key), add.before, live, add.head.dot);
}

}  // namespace atolldb::crdt::counters
