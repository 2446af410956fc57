#include "crdt/types/strings/strings.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/bits/sketch.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/folded_totals.h"
#include "crdt/types/registers/plain_rows.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt::strings {

namespace {

// Returns the value of a row that is plain, or that has only an unexpired TTL besides, and notes that TTL.
std::optional<BytesView> read_unexpired(const Replica& replica, BytesView row, uint64_t& until_ms) {
  if (const auto value = read_plain_string(row); value || !replica.dated()) return value;
  const std::optional<LoneString> lone = read_lone_string(row);
  if (!lone || lone->until_ms <= replica.time()) return std::nullopt;
  until_ms = lone->until_ms;
  return lone->value;
}

Status check_readable(const KeyState& key, const ExtentString& string) {
  if (string.length() <= kValueBytesMax) return check_appends_arrived(key);
  return {Errc::too_large, "the string has " + std::to_string(string.length()) +
                               " bytes, and a command reads at most " + std::to_string(kValueBytesMax) +
                               " bytes of a string at once: GETRANGE reads it in parts"};
}

// The fast path of a read, for a key that is absent, one unexpired string without timers, or an integer
// counter without a TTL. Returns nothing for other keys.
std::optional<Shown> show_plain(const Replica& replica, KeyView name, Bytes* memory) {
  FastPathBackoff& backoff = replica.read_time().plain_reads;
  if (!replica.is_quiet() || (replica.dated() && !backoff.take_turn())) return std::nullopt;
  const KeyBounds bounds(replica.placement().place_in(replica.partition(), name), name);
  const BytesView prefix = bounds.prefix();
  Shown out;
  std::optional<Int128> sum;
  bool plain = true;
  const auto visit = [&](BytesView row_key, BytesView row) {
    const auto tag = static_cast<RowTag>(row_key[prefix.size()]);
    if (const auto value =
            tag == RowTag::string ? read_unexpired(replica, row, out.until_ms) : std::nullopt) {
      out.type = Type::string;
      if (memory != nullptr) out.value.swap(*memory);
      out.value = *value;
      return true;
    }
    const auto total = tag == RowTag::total && out.type == Type::none ? read_total_row(row) : std::nullopt;
    if (total && total->live) sum = sum.value_or(0) + total->contribution;
    return plain = total.has_value();
  };
  replica.rows().skim(prefix, bounds.end(), std::cref(visit));
  backoff.note_outcome(plain);
  if (!plain || (sum && !fits_64_bits(*sum))) return std::nullopt;
  if (sum) {
    out.type = Type::string;
    out.value = to_decimal(*sum);
  }
  return out;
}

}  // namespace

bool repeats_winner(const Register& shown, const Live& l) {
  return !l.is_total() && &l != shown.winner && l.form == ValueForm::whole &&
         shown.winner->form == ValueForm::whole && l.value == shown.winner->value && !l.is_copied_sum &&
         !shown.winner->is_copied_sum && !canary("equal_value_is_conflict");
}

bool is_shown(const Register& shown, const Live& l) {
  return shown.shows(l) || (l.is_head() && are_of_one_family(l, *shown.winner)) ||
         (is_sketch(l.value) && is_sketch(shown.winner->value)) || repeats_winner(shown, l);
}

void unite_sketches(Row& row) {
  if (row.live.size() < 2) return;
  const Live* winner = register_of(row).winner;
  if (winner == nullptr || !is_sketch(winner->value)) return;
  Sketch all;
  Live united = *winner;
  all.merge(united.value);
  const size_t others = std::erase_if(row.live, [&](const Live& l) {
    if (l.dot == united.dot || !is_sketch(l.value)) return false;
    if (!canary("sketch_of_winner_alone")) all.merge(l.value);
    return true;
  });
  if (others == 0) return;
  united.value = all.encode();
  Live& place = *std::ranges::find(row.live, united.dot, &Live::dot);
  place = std::move(united);
}

Result<Bytes> take_value(KeyState& key) {
  if (key.is_other_than(Type::string)) return wrong_type();
  unite_sketches(key.string());
  const Register shown = register_of(key);
  if (shown.empty()) return Bytes();
  if (shown.is_sum()) return shown.value();
  std::vector<Live>& live = key.string().live;  // The value may be large, so it is moved instead of copied.
  if (!shown.winner->is_head()) return std::move(live[static_cast<size_t>(shown.winner - live.data())].value);
  const ExtentString string(key, *shown.winner);
  if (Status fits = check_readable(key, string); !fits) return fits.error();
  return string.bytes(0, string.length());
}

bool needs_extents(BytesView value, uint64_t end) {
  return std::max<uint64_t>(value.size(), end) > (is_sketch(value) ? kValueBytesMax : kWholeStringBytesMax);
}

Status open_in_extents(const KeyState& key, ExtentWriter& writer) {
  // A change would copy the zeros of a gap into its extent, which would then beat the missing append.
  if (winning_head(key.string()) != nullptr) return check_appends_arrived(key);
  KeyState copy = key;
  Result<Bytes> value = take_value(copy);
  if (!value) return value.error();
  const Live* winner = register_of(key).winner;
  writer.convert(std::move(*value), winner != nullptr ? winner->hlc : Hlc());
  return ok();
}

Result<Shown> read(Replica& replica, KeyView name, Bytes* memory) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (std::optional<Shown> plain = show_plain(replica, name, memory)) return std::move(*plain);
  KeyState key(replica, name, KeyState::to_read);
  Shown out;
  out.type = key.type();
  if (key.has_item_rows()) out.hidden += static_cast<uint32_t>(key.hidden_types().size());
  if (out.type != Type::string) return out;
  unite_sketches(key.string());
  const Register shown = register_of(key);
  if (replica.dated()) out.until_ms = key.deadline();
  out.hidden += shown.hidden();
  const auto is_head_or_repeat = [&shown](const Live& l) { return l.is_head() || repeats_winner(shown, l); };
  if (out.hidden > 0)
    out.hidden -= static_cast<uint32_t>(std::ranges::count_if(key.string().live, is_head_or_repeat) -
                                        std::ssize(leading_heads(key.string())));
  Result<Bytes> value = take_value(key);
  if (!value) return value.error();
  out.value = std::move(value).value();
  return out;
}

Result<Siblings> siblings(Replica& replica, KeyView name) {
  if (Status checked = check_key(name); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_read);
  if (key.is_other_than(Type::string)) return wrong_type();
  if (const std::optional<ExtentString> string = ExtentString::shown_by(key))
    if (Status fits = check_readable(key, *string); !fits) return fits.error();
  std::vector<Dot> heads;
  for (const Live& l : key.string().live)
    if (l.is_head()) heads.push_back(l.dot);
  if (!heads.empty()) key.string() = std::move(with_expanded_heads(key).string());
  std::erase_if(heads, [&key](const Dot& head) { return key.string().find(head) != nullptr; });
  std::vector<Type> hidden_types = key.hidden_types();
  std::optional<Bytes> added = added_to(register_of(key));
  // The first value is what a plain read returns, so a client that writes it back loses no addition.
  std::optional<Row> united;
  if (const Live* winner = register_of(key).winner; winner != nullptr && is_sketch(winner->value))
    unite_sketches(united.emplace(key.string()));
  std::vector<Live> live = std::move(key.string().live);
  for (const HeldRow& total : key.totals())
    live.insert(live.end(), total.row.live.begin(), total.row.live.end());
  Siblings out = siblings_of(std::move(live), std::move(added));
  if (united) out.values.front() = register_of(*united).winner->value;
  out.hidden_types = std::move(hidden_types);
  for (const Dot& head : heads) out.context.dots.push_back({head, std::nullopt});
  return out;
}

Result<Mutation> set(Replica& replica, KeyView name, BytesView value, const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_value(value); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  Delta delta = key.remove_value(dot);
  if (!key.clear_within_limit(dot, delta)) return needs_portions();
  insert_sorted(find_part(delta, string_row())->live, sibling(dot, hlc, value));
  replica.remember(std::move(key));
  return Mutation{std::move(delta), 1, {}};
}

Result<Mutation> set_with_context(Replica& replica, KeyView name, BytesView value, const NamedContext& named,
                                  const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  if (Status checked = check_value(value); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (Status whole = check_folded_totals(totals_of(key), named, key.clock()); !whole) return whole.error();
  Delta delta = key.begin_delta(dot);
  delta.contexts.push_back(key.clock());
  Part string = key.seen_part(string_row(), key.string());
  string.live.clear();
  string.live.push_back(sibling(dot, hlc, value));
  if (Status few = leave_standing(key.string().live, named, string); !few) return few.error();
  for (const Live& head : key.rootless_heads()) let_stand(string, head.dot);
  if (canary("context_of_the_future"))
    for (const auto& one : named.dots) string.extra.insert(one.dot);
  delta.parts.push_back(std::move(string));
  for (const HeldRow& total : key.totals()) {
    Part part;
    part.name = total.name;
    part.baseline = total.row.baseline;
    for (const Live& l : total.row.live) part.baseline = later(part.baseline, named_baseline(l, named));
    delta.parts.push_back(std::move(part));
  }
  const auto journal = [&](const Row& row) {
    for (const Live& l : row.live)
      if (goes_to_journal(l, named)) delta.parts.push_back(journal_part(dot, record_of(l, key)));
  };
  has_heads(key) ? journal(with_expanded_heads(key).string()) : journal(key.string());
  retire_layers(key, key.string(), delta);
  for (const HeldRow& total : key.totals()) journal(total.row);
  sort_parts(delta.parts);
  replica.remember(std::move(key));
  return Mutation{std::move(delta), 1, {}};
}

}  // namespace atolldb::crdt::strings
