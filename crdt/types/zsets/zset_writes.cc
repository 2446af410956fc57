#include <cmath>
#include <map>

#include "crdt/base/score.h"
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
  if (out->delta && (conditions.only_greater || conditions.only_less))
    give_bound(out->update(), conditions.only_greater ? ScoreBound::at_least : ScoreBound::at_most);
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
