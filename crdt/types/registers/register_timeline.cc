// Computes what a register shows from now on, while its siblings and increments expire (rule 10 of
// docs/internals/backup.md).
#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/types/registers/register_pieces.h"

namespace atolldb::crdt {
namespace {

PieceExpiry saved_expiry_of(const Live& l) {
  return {to_piece_time(l.until_ms), to_piece_time(l.field_until_ms)};
}

class RegisterTimeline {
 public:
  explicit RegisterTimeline(Row&& row) : row_(std::move(row)) {
    for (const Live& l : row_.live) {
      const PieceExpiry expiry = saved_expiry_of(l);
      ends_.emplace(expiry.end_ms(), expiry);
      for (const EarlierSum& sum : l.earlier) {
        if (sum.counter <= row_.baseline_of(l.dot.actor).value_or(Baseline{}).counter) continue;
        ends_.emplace(sum.until_ms, sum.by_field_ttl ? PieceExpiry{expiry.key_ms, sum.until_ms}
                                                     : PieceExpiry{sum.until_ms, expiry.field_ms});
      }
      has_bounds_ = has_bounds_ || l.bound != ScoreBound::none;
      if (!l.is_total()) lowest_.value = std::min(lowest_.value, l.hlc.value / 2 + 1);
    }
  }

  std::vector<SavedValue> read() && {
    for (const auto& [end_ms, expiry] : ends_) {
      note_state_until(expiry);
      expire(end_ms);
    }
    std::ranges::move(losers_, std::back_inserter(winners_));
    // Without bounds, the order of the timestamps is also the order in which the values win.
    const auto first = has_bounds_ ? winners_.end() - std::ssize(losers_) : winners_.begin();
    std::stable_sort(first, winners_.end(), [](const Step& a, const Step& b) {
      return std::tie(a.saved.stamp, a.dot) > std::tie(b.saved.stamp, b.dot);
    });
    std::vector<SavedValue> values;
    for (Step& step : winners_)
      if (!repeats(values, step.saved)) values.push_back(std::move(step.saved));
    return values;
  }

 private:
  struct Step {
    Dot dot;  // The counter is 0 if the step consists only of increments.
    SavedValue saved;
  };

  // Two regions that restore a key at the same time write the same value under the same timestamp.
  static bool repeats(const std::vector<SavedValue>& before, const SavedValue& value) {
    for (auto at = before.rbegin(); at != before.rend() && at->stamp == value.stamp; ++at)
      if (at->value == value.value && at->expiry.end_ms() >= value.expiry.end_ms()) return true;
    return false;
  }

  static Register with_winner(Register shown, const Live* l) {
    shown.winner = nullptr;
    shown.number = 0;
    if (l != nullptr) shown.count(*l, std::nullopt);
    return shown;
  }

  Step step_of(const Register& shown, PieceExpiry expiry) const {
    const Live* l = shown.winner;
    if (l == nullptr) return {{}, {shown.exact_sum().text(), lowest_, expiry, true}};
    if (saved_expiry_of(*l).end_ms() == expiry.end_ms()) expiry = saved_expiry_of(*l);
    const bool is_sum = shown.is_sum() && (winners_.empty() || !canary("saved_sibling_lacks_increments"));
    return {l->dot,
            {is_sum ? shown.exact_sum().text() : l->value, l->hlc, expiry, is_sum,
             l->is_head() ? std::optional(l->dot) : std::nullopt}};
  }

  void note_state_until(const PieceExpiry& expiry) {
    const Register shown = register_of(row_);
    Step step = step_of(shown, expiry);
    if (!winners_.empty() && winners_.back().dot == step.dot &&
        winners_.back().saved.value == step.saved.value)
      winners_.back().saved.expiry = step.saved.expiry;
    else
      winners_.push_back(std::move(step));
    bool ends_total = false;
    for (const Live& l : row_.live) {
      if (saved_expiry_of(l).end_ms() != expiry.end_ms()) continue;
      ends_total = ends_total || l.is_total();
      if (!l.is_total() && !shown.shows(l)) losers_.push_back(step_of(with_winner(shown, &l), expiry));
    }
    // Increments that count on top of no sibling are a losing value of their own.
    const auto is_number = [&](const Live& l) { return !l.is_total() && with_winner(shown, &l).is_sum(); };
    if (ends_total && !shown.is_sum() && std::ranges::none_of(row_.live, is_number))
      losers_.push_back(step_of(with_winner(shown, nullptr), expiry));
  }

  void expire(uint64_t end_ms) {
    std::erase_if(row_.live, [end_ms](const Live& l) { return saved_expiry_of(l).end_ms() <= end_ms; });
    for (const Live& l : row_.live)
      for (const EarlierSum& sum : l.earlier)
        if (sum.until_ms == end_ms) join_baseline(row_.baselines, l.dot.actor, {sum.counter, sum.sum});
  }

  Row row_;
  std::map<uint64_t, PieceExpiry> ends_;
  bool has_bounds_ = false;
  Hlc lowest_ = Hlc::from_wall(1);  // Increments without a value get this timestamp, behind all siblings.
  std::vector<Step> winners_, losers_;
};

}  // namespace

SavedValues register_values(Row&& row, KeyView key) {
  SavedValues out{.name = std::move(row.subject)};
  NamedContext totals;
  for (const Live& l : row.live) {
    if (!l.is_total()) continue;
    totals.dots.push_back({l.dot, l.started, l.sum});
    out.of_totals.push_back(saved_expiry_of(l));
  }
  if (!totals.dots.empty()) out.context = encode_context(totals, key);
  out.values = RegisterTimeline(std::move(row)).read();
  return out;
}

}  // namespace atolldb::crdt
