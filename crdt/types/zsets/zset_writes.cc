#include <cmath>
#include <map>

#include "crdt/base/canary.h"
#include "crdt/base/score.h"
#include "crdt/replica/replica.h"
#include "crdt/types/maps/field.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/zsets/zsets.h"

namespace atolldb::crdt::zsets {

namespace {

// The pairs as the fields of a map. `texts` keeps the scores that they refer to.
std::vector<maps::FieldValue> as_fields(const std::vector<Scored>& pairs, std::vector<Bytes>& texts) {
  std::vector<maps::FieldValue> fields;
  fields.reserve(pairs.size());
  texts.reserve(pairs.size());
  for (const Scored& pair : pairs)
    fields.emplace_back(pair.member, texts.emplace_back(score_text(pair.score)));
  return fields;
}

Result<Mutation> write_scores(Replica& replica, KeyView name, const std::vector<Scored>& pairs,
                              const Dot& dot, Hlc hlc) {
  std::vector<Bytes> texts;
  return maps::set(replica, name, as_fields(pairs, texts), dot, hlc, kTag);
}

// Totals hold only finite numbers. An infinite result therefore replaces the score, and an infinite score
// stays as it is.
Result<Mutation> add_to_score(Replica& replica, KeyView name, const Scored& amount, double before,
                              const Dot& dot, Hlc hlc) {
  double after = before + amount.score;
  if (std::isnan(after)) return {Errc::invalid, "resulting score is not a number (NaN)"};
  Result<Mutation> out = Mutation{};
  if (std::isfinite(after)) {
    const Decimal exact = Decimal::parse(score_text(amount.score)).value_or(Decimal());
    out = maps::add(replica, name, amount.member, exact, dot, hlc, kTag);
    if (out) after = score_in(out->value);
  } else if (after != before) {
    out = write_scores(replica, name, {{amount.member, after}}, dot, hlc);
  }
  if (out) out->value = score_text(after);
  return out;
}

// Changes a part that replaces a member, so that the new score includes the increments instead of removing
// them. They then still count on top of a concurrent score (rule 54 of docs/internals/replication.md).
void include_increments(const KeyState& key, Part& part) {
  if (part.name.tag != kTag || part.baselines.empty() || canary("bound_removes_increments")) return;
  const Row row = key.get(part.name).value_or(Row());
  Live score = part.live.front();
  if (!std::isfinite(score_in(score.value)) || !register_of(row).takes_increments()) return;
  for (const auto& [actor, seen] : part.baselines)
    if (row.baseline_of(actor) != seen) score.basis.push_back({{actor, seen.counter}, seen.sum});
  // A total that dwarfs the score would have too few digits for later increments, so it is removed after all.
  constexpr int kSpareDigits = 16;
  const int magnitude_max =
      std::max(0, Decimal::parse(score.value).value_or(Decimal()).magnitude()) + kSpareDigits;
  const auto is_huge = [&](const BasisWrite& total) {
    return unpack_sum(total.sum).magnitude() > magnitude_max;
  };
  if (score.basis.empty() || std::ranges::any_of(score.basis, is_huge)) return;
  part = maps::remove_siblings(key, part.name, row);
  part.baselines = key.stored(part.name).baselines;
  // A bound stays if it lacks an included increment that has not arrived, because it may yet become the
  // winner.
  for (const Live& l : row.live)
    for (const BasisWrite& included : score.basis)
      if (l.bound == score.bound && !key.clock().contains(included.dot) && !l.builds_on(included.dot))
        let_stand(part, l.dot);
  insert_sorted(part.live, std::move(score));
  part.subject = row.subject;
}

}  // namespace

void give_bound(Delta& delta, ScoreBound bound) {
  const auto give = [bound](std::vector<Part>& parts) {
    for (Part& part : parts)
      for (Live& l : part.live)
        if (part.name.tag == kTag && l.is_added() && !l.is_total()) l.bound = bound;
  };
  give(delta.parts);
  for (Section& section : delta.more) give(section.parts);
}

bool Conditions::allow(const std::optional<double>& before, double after) const {
  if (!before) return !only_existing;
  return !only_new && (!only_greater || after > *before) && (!only_less || after < *before);
}

// A score that does not change is written nevertheless, so that the member survives a concurrent removal.
Result<Mutation> set(Replica& replica, KeyView name, const std::vector<Scored>& pairs,
                     const Conditions& conditions, bool count_changed, const Dot& dot, Hlc hlc) {
  if (!conditions.any() && !count_changed) return write_scores(replica, name, pairs, dot, hlc);
  std::vector<BytesView> members;
  members.reserve(pairs.size());
  for (const Scored& pair : pairs) members.push_back(pair.member);
  const auto stored = scores(replica, name, members);
  if (!stored) return stored.error();
  std::map<BytesView, std::optional<double>> present;  // the scores after the pairs so far
  std::vector<Scored> allowed;
  int64_t counted = 0;
  for (size_t i = 0; i < pairs.size(); ++i) {
    std::optional<double>& score = present.try_emplace(pairs[i].member, (*stored)[i]).first->second;
    if (!conditions.allow(score, pairs[i].score)) continue;
    counted += !score || (count_changed && *score != pairs[i].score) ? 1 : 0;
    score = pairs[i].score;
    allowed.push_back(pairs[i]);
  }
  Result<Mutation> out = write_scores(replica, name, allowed, dot, hlc);
  if (!out) return out;
  out->count = counted;
  if (!out->delta || (!conditions.only_greater && !conditions.only_less)) return out;
  Delta& delta = out->update();
  give_bound(delta, conditions.only_greater ? ScoreBound::at_least : ScoreBound::at_most);
  const auto has_baselines = [](const Part& part) { return !part.baselines.empty(); };
  if (replica.origin().records_basis && std::ranges::any_of(delta.parts, has_baselines)) {
    const KeyState key(replica, name, KeyState::to_read);
    for (Part& part : delta.parts) include_increments(key, part);
  }
  return out;
}

Result<Mutation> add(Replica& replica, KeyView name, const Scored& amount, const Conditions& conditions,
                     const Dot& dot, Hlc hlc) {
  const auto stored = scores(replica, name, {amount.member});
  if (!stored) return stored.error();
  const std::optional<double> before = stored->front();
  if (before ? conditions.only_new : conditions.only_existing) return Mutation{};
  Result<Mutation> out = add_to_score(replica, name, amount, before.value_or(0), dot, hlc);
  if (!out) return out;
  if (!conditions.allow(before, score_in(out->value))) return Mutation{};
  out->found = true;
  out->is_change = before != score_in(out->value);
  return out;
}

Result<Mutation> remove(Replica& replica, KeyView name, const std::vector<BytesView>& members, const Dot& dot,
                        Hlc hlc) {
  return maps::remove(replica, name, members, dot, hlc, kTag);
}

Result<Mutation> replace(Replica& replica, KeyView name, const std::vector<Scored>& pairs, const Dot& dot,
                         Hlc hlc) {
  std::vector<Bytes> texts;
  return maps::replace(replica, name, as_fields(pairs, texts), dot, hlc, kTag);
}

}  // namespace atolldb::crdt::zsets
