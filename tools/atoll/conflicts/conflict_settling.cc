#include "tools/atoll/conflicts/conflict_settling.h"

#include <algorithm>
#include <deque>
#include <iostream>
#include <map>
#include <nlohmann/json.hpp>
#include <tuple>

#include "crdt/base/printable.h"
#include "crdt/base/utf8.h"
#include "region/request/refusals.h"
#include "region/request/request_settlement.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/base/prompt.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/conflicts/conflict_merge.h"
#include "tools/atoll/conflicts/conflict_story.h"
#include "tools/atoll/conflicts/conflict_summary.h"
#include "tools/atoll/conflicts/conflict_text.h"
#include "tools/atoll/conflicts/conflict_walk.h"
#include "tools/atoll/conflicts/line_program.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/report_event.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using region::ConflictEntry;
using SettleAction = region::ConflictSettlement::Action;

constexpr size_t kSettlementsAtOnce = 64, kSettleExamples = 5, kSettleFailuresPrinted = 10;
constexpr uint32_t kSettleDeadlineMs = 10'000;
constexpr int kSettleAttempts = 3;

// The conflicts of one string, item or list, which are either all open or all lost.
struct ConflictPlace {
  std::vector<ConflictEntry> all;
  std::vector<size_t> selected;  // indexes into `all`
};

// One settlement, without its version vector.
struct SettleStep {
  SettleAction action = SettleAction::keep_winner;
  std::vector<ConflictEntry> conflicts;
  size_t count = 0;  // the selected conflicts that the step settles
  Bytes value = {};
};

SettleStep keeping_winner(const ConflictPlace& place) {
  SettleStep step{.count = place.selected.size()};
  for (const size_t i : place.selected) step.conflicts.push_back(place.all[i]);
  return step;
}

std::string step_text(const SettleStep& step) {
  constexpr size_t kShownBytes = 200;
  const ConflictEntry& entry = step.conflicts.front();
  const std::string place = place_text(entry) + ": ";
  if (step.action == SettleAction::keep_winner)
    return place + "keeps " + shown_text(entry) + ", and not " + value_text(entry);
  if (step.action == SettleAction::restore_lost) return place + "restores " + value_text(entry);
  if (step.action == SettleAction::take_loser)
    return place + "takes " + value_text(entry) + " instead of " + shown_text(entry);
  return place + "writes " +
         (is_whole_list(entry) ? "a list of " + counted(items_of_list(step.value).size(), "item")
                               : shell_word(utf8_beginning(step.value, kShownBytes)));
}

class BulkRun {
 public:
  BulkRun(const Globals& globals, const Cluster& cluster, const BulkChoice& choice)
      : globals_(globals),
        cluster_(cluster),
        choice_(choice),
        names_(cluster.latest_revision()),
        name_(choice.restores ? "conflicts restore" : "conflicts resolve"),
        verb_(choice.restores ? "restored" : "resolved"),
        calls_(cluster.client()) {}

  int run() {
    if (const Status valid = choice_.check(names_); !valid) return report(name_, valid.error());
    if (const Status counted_all = preview(); !counted_all) return report(name_, counted_all.error());
    if (selected_ == 0 || (choice_.dry_run && choice_.merge.empty())) return print_result();
    if (!choice_.yes && !choice_.dry_run)
      if (const Status agreed = ask_to_go_on(globals_.json); !agreed)
        return report(name_, {Errc::refused, "nothing was done: " + agreed.error().message});
    if (!choice_.dry_run) record_beginning();
    Status ended = settle_all();
    if (ended && !choice_.restores && !choice_.dry_run) ended = count_remaining();
    const int status = print_result(!ended);
    return ended ? status : report(name_, ended.error());
  }

 private:
  // -- Choosing

  using VisitPlace = std::function<Status(ConflictPlace&&)>;

  // A page never splits the open conflicts of a place.
  Status walk_places(const VisitPlace& visit) {
    const auto visit_page = [&](std::vector<ConflictEntry>&& page) -> Status {
      std::map<std::tuple<Key, bool, crdt::Type, Bytes>, ConflictPlace> places;
      for (ConflictEntry& entry : page) {
        if (entry.lost != choice_.restores) continue;
        ConflictPlace& place = places[{entry.key, entry.in_field, entry.item_of, entry.field}];
        if (choice_.matches(names_, entry)) place.selected.push_back(place.all.size());
        place.all.push_back(std::move(entry));
      }
      for (auto& [name, place] : places)
        if (Status visited = place.selected.empty() ? ok() : visit(std::move(place)); !visited)
          return visited;
      return ok();
    };
    return ConflictWalk::to_settle(cluster_, choice_.key, visit_page);
  }

  // Returns no step if the preferred region has written none of the values.
  std::vector<SettleStep> steps_to_resolve(const ConflictPlace& place) const {
    const Dot& winner = place.all.front().shown_dot;
    if (choice_.prefer.empty() ||
        (winner.counter > 0 && names_.region_name_of(winner.actor.node) == choice_.prefer))
      return {keeping_winner(place)};
    const ConflictEntry* latest = nullptr;
    for (const size_t i : place.selected)
      if (const ConflictEntry& one = place.all[i];
          is_from_region(names_, one, choice_.prefer) && (latest == nullptr || one.wall_ms > latest->wall_ms))
        latest = &one;
    if (latest != nullptr) return {{SettleAction::take_loser, {*latest}, place.selected.size()}};
    if (winner.counter == 0) return {keeping_winner(place)};  // A counter has increments of any region.
    return {};
  }

  // If several values would replace each other, only the latest value is restored.
  static std::vector<SettleStep> steps_to_restore(const ConflictPlace& place) {
    std::vector<SettleStep> steps;
    const ConflictEntry* latest = nullptr;
    for (const size_t i : place.selected) {
      const ConflictEntry& one = place.all[i];
      if (one.what == crdt::Hidden::added || one.what == crdt::Hidden::element ||
          one.item_of == crdt::Type::stream)
        steps.push_back({SettleAction::restore_lost, {one}, 1});
      else if (latest == nullptr || one.wall_ms > latest->wall_ms)
        latest = &one;
    }
    if (latest != nullptr) steps.insert(steps.begin(), {SettleAction::restore_lost, {*latest}, 1});
    return steps;
  }

  std::vector<SettleStep> steps_for(const ConflictPlace& place) {
    std::vector<SettleStep> steps = choice_.restores ? steps_to_restore(place) : steps_to_resolve(place);
    skipped_ += place.selected.size();
    for (const SettleStep& step : steps) skipped_ -= step.count;
    return steps;
  }

  PartitionId partition_of(const ConflictEntry& entry) const {
    return cluster_.topology().placement.place(entry.key).partition;
  }

  // -- The preview

  Status preview() {
    ConflictSummary summary({"type", "regions"});
    std::vector<std::string> examples;
    size_t taken = 0;
    Status walked = walk_places([&](ConflictPlace&& place) -> Status {
      seen_[partition_of(place.all.front())] = place.all.front().context;
      selected_ += place.selected.size();
      for (const size_t i : place.selected) summary.add(names_, place.all[i]);
      if (!choice_.merge.empty()) return ok();
      for (const SettleStep& step : steps_for(place)) {
        if (step.action == SettleAction::take_loser) ++taken;
        if (examples.size() < kSettleExamples) examples.push_back(step_text(step));
      }
      return ok();
    });
    if (!walked || selected_ == 0) return walked;
    for (const std::string& warning : cluster_.cut_off_regions())
      std::cerr << "atoll " << name_ << ": warning: " << warning << "\n";
    if (globals_.json) return ok();
    std::cout << "selected " << counted(selected_, choice_.restores ? "lost value" : "open conflict") << "\n";
    summary.print_table(std::cout);
    std::cout << plan_text() << "; " << (choice_.restores ? "replaced" : "all other")
              << " values go to the conflict journal\n";
    if (!choice_.prefer.empty()) std::cout << "changes " << counted(taken, "value") << "\n";
    for (const std::string& example : examples) std::cout << "  " << example << "\n";
    if (examples.size() == kSettleExamples) std::cout << "  ...\n";
    std::cout << std::flush;
    return ok();
  }

  std::string plan_text() const {
    if (choice_.restores) return "writes the lost values back";
    if (!choice_.merge.empty()) return "writes the values that a program merges";
    return choice_.prefer.empty() ? "keeps the winning values" : "keeps the values of " + choice_.prefer;
  }

  // The trail only counts the events of a burst, so this event has to precede those of the settlements.
  void record_beginning() {
    report_event(
        cluster_.client(),
        {.kind = audit::Kind::conflict,
         .text = "began to settle " + counted(selected_, "conflict") + " with a command that " + plan_text(),
         .prefix = choice_.key ? Bytes(choice_.key->bytes()) : choice_.filters.front().prefix});
  }

  // -- Writing

  Status settle_all() {
    skipped_ = 0;
    Status status = choice_.merge.empty() ? walk_places([this](ConflictPlace&& place) -> Status {
      for (SettleStep& step : steps_for(place))
        if (Status started = start(std::move(step)); !started) return started;
      return ok();
    })
                                          : merge_all();
    while (!calls_.is_idle())
      if (Status answered = calls_.run_until_at_most(0); status && !answered) status = std::move(answered);
    progress_.reset();
    return status;
  }

  Status start(SettleStep&& step) {
    const ConflictEntry& first = step.conflicts.front();
    const auto seen = seen_.find(partition_of(first));
    if (seen == seen_.end()) {
      changed_ += step.count;
      return ok();
    }
    if (choice_.dry_run) {
      if (!globals_.json) std::cout << "  " << step_text(step) << "\n";
      return ok();
    }
    Sent sent{region::request_on_conflicts(step.action, step.conflicts, seen->second),
              target_of(cluster_, first), place_text(first), step.count};
    sent.request.value = std::move(step.value);
    sent.request.deadline_ms = kSettleDeadlineMs;
    send(std::make_shared<Sent>(std::move(sent)));
    return calls_.run_until_at_most(kSettlementsAtOnce - 1);
  }

  struct Sent {
    region::Request request;
    client::Target target;
    std::string place;
    size_t count = 0;
    int attempts = 0;
    bool was_unknown = false;  // An earlier attempt may have settled the conflicts.
  };

  // A repeated settlement finds its conflicts gone, so a request with an unknown outcome is sent again.
  void send(const std::shared_ptr<Sent>& sent) {
    calls_.start(
        region::Request(sent->request), sent->target, [this, sent](region::Response&& reply) -> Status {
          const bool is_done = reply.outcome == region::Outcome::done;
          const bool is_passing = reply.outcome == region::Outcome::unknown || region::is_outage(reply) ||
                                  (!is_done && reply.code == Errc::busy);
          if (is_passing && ++sent->attempts < kSettleAttempts && !is_stopping_) {
            sent->was_unknown = sent->was_unknown || reply.outcome == region::Outcome::unknown;
            send(sent);
            return ok();
          }
          const bool is_settled = reply.number > 0 || (sent->was_unknown && !reply.found);
          (!is_done ? failed_ : is_settled ? settled_ : changed_) += sent->count;
          if (!progress_) progress_.emplace(stderr);
          const size_t handled = settled_ + changed_ + failed_ + skipped_;
          if (selected_ > kSettlementsAtOnce)
            progress_->update(std::min(handled, selected_), selected_, verb_);
          if (!is_done && !is_passing && ++failures_ <= kSettleFailuresPrinted)
            progress_->line("atoll " + name_ + ": " + sent->place + ": " +
                            (reply.code == Errc::wrong_type
                                 ? "another type has the key; resolve that conflict, or delete the key, first"
                                 : reply.message));
          if (!is_passing) return ok();
          is_stopping_ = true;
          return {reply.code, sent->place + ": " + reply.message + "; run the command again for the rest"};
        });
  }

  // -- Merging

  Status merge_all() {
    LineProgram program([this](std::string_view line) { return take_answer(line); });
    if (Status started = program.start(choice_.merge); !started) return started;
    Status status = walk_places([&](ConflictPlace&& place) -> Status {
      const Result<bool> is_whole = fetch_whole_values(place);
      if (!is_whole) return is_whole.error();
      if (!*is_whole) return ok();
      std::string question = merge_question(names_, place.all);
      for (ConflictEntry& entry : place.all) {
        entry.value = Bytes(utf8_beginning(entry.value, ConflictEntry::kValueBytesMax));
        entry.shown = Bytes(utf8_beginning(entry.shown, ConflictEntry::kValueBytesMax));
        entry.value.shrink_to_fit();
        entry.shown.shrink_to_fit();
      }
      asked_.push_back(std::move(place));
      return program.send(std::move(question));
    });
    if (status) status = program.finish();
    for (; status && !asked_.empty(); asked_.pop_front()) skipped_ += asked_.front().selected.size();
    return status;
  }

  // Returns false, and counts the place, if its values cannot be had.
  Result<bool> fetch_whole_values(ConflictPlace& place) {
    for (ConflictEntry& entry : place.all) {
      if (has_whole_values(entry)) continue;
      Result<ConflictEntry> whole = find_conflict_by_id(cluster_, entry.id);
      if (!whole && whole.error().code != Errc::not_found) return whole.error();
      if (whole && !whole->lost && has_whole_values(*whole)) {
        entry = std::move(*whole);
        continue;
      }
      const bool is_gone = !whole || whole->lost;
      (is_gone ? changed_ : failed_) += place.selected.size();
      if (!is_gone)
        std::cerr << "atoll " << name_ << ": " << place_text(entry)
                  << ": the values are too large to merge\n";
      return false;
    }
    return true;
  }

  Status take_answer(std::string_view line) {
    using enum MergeAnswer::Kind;
    constexpr size_t kQuotedBytes = 100;
    ++lines_;
    const auto wrong = [&](const std::string& why) -> Status {
      return {Errc::invalid, "line " + std::to_string(lines_) + " of the program's output: found '" +
                                 printable(utf8_beginning(line, kQuotedBytes)) + "', " + why};
    };
    Result<MergeAnswer> answer = parse_merge_answer(line);
    if (!answer) return wrong(answer.error().message);
    // A question without an answer is skipped.
    const auto is_answered = [&](const ConflictPlace& one) { return one.all.front().id == answer->id; };
    if (std::ranges::none_of(asked_, is_answered))
      return wrong(
          "expected the id of an input line; answer each line at most once, in the order of the input");
    for (; !is_answered(asked_.front()); asked_.pop_front()) skipped_ += asked_.front().selected.size();
    const ConflictPlace place = std::move(asked_.front());
    asked_.pop_front();

    const ConflictEntry& first = place.all.front();
    const size_t count = place.selected.size();
    if (answer->kind == skip) {
      skipped_ += count;
      return ok();
    }
    if (answer->kind == keep && answer->kept > place.all.size())
      return wrong("expected \"keep\" to be at most " + std::to_string(place.all.size()));
    if (answer->kind == keep)
      return start(answer->kept == 0
                       ? keeping_winner(place)
                       : SettleStep{SettleAction::take_loser, {place.all[answer->kept - 1]}, count});
    if (is_collection(first.what) && !is_whole_list(first))
      return wrong(R"(expected "keep" or "skip", because the values have different types)");
    if ((answer->kind == items) != is_whole_list(first))
      return wrong(is_whole_list(first) ? R"(expected "items" for a list)"
                                        : R"(expected "value" instead of "items")");
    return start({SettleAction::write_merged, {first}, count, std::move(answer->value)});
  }

  // -- The result

  Status count_remaining() {
    return walk_places([this](ConflictPlace&& place) -> Status {
      remaining_ += place.selected.size();
      return ok();
    });
  }

  int print_result(bool is_stopped = false) const {
    std::string result = verb_ + " " + std::to_string(settled_) + " of " + std::to_string(selected_);
    if (choice_.dry_run) result = "nothing was done, because of --dry-run";
    if (selected_ == 0)
      result = choice_.restores ? "nothing to restore: no lost value is selected"
                                : "nothing to resolve: no open conflict is selected";
    const bool is_complete = failed_ == 0 && (choice_.restores ? changed_ == 0 : remaining_ <= skipped_);
    if (globals_.json) {
      nlohmann::ordered_json out{{"result", result},    {"selected", selected_}, {verb_, settled_},
                                 {"skipped", skipped_}, {"changed", changed_},   {"failed", failed_}};
      if (!choice_.restores && !choice_.dry_run && !is_stopped) out["open"] = remaining_;
      std::cout << out.dump() << "\n";
      return is_complete ? 0 : kFailedStatus;
    }
    std::cout << result << "\n";
    const auto print = [](size_t count, const std::string& what) {
      if (count > 0) std::cout << count << " " << what << "\n";
    };
    print(skipped_, choice_.restores ? "skipped, because a later value of the same place is selected"
                    : choice_.merge.empty()
                        ? "skipped, because " + choice_.prefer + " has written none of the values"
                        : "skipped by the program");
    print(changed_, "left alone, because another write has arrived since the preview");
    print(failed_, "failed");
    if (remaining_ > skipped_) print(remaining_, "still open; run the command again to see them");
    return is_complete ? 0 : kFailedStatus;
  }

  const Globals& globals_;
  const Cluster& cluster_;
  const BulkChoice& choice_;
  const topology::Revision names_;
  const std::string name_, verb_;
  Calls calls_;
  std::optional<Progress> progress_;
  std::map<PartitionId, Bytes> seen_;  // the version vectors at the preview
  std::deque<ConflictPlace> asked_;    // The program has not answered these yet.
  size_t selected_ = 0, settled_ = 0, skipped_ = 0, changed_ = 0, failed_ = 0, remaining_ = 0;  // conflicts
  size_t failures_ = 0, lines_ = 0;
  bool is_stopping_ = false;
};

}  // namespace

bool BulkChoice::matches(const topology::Revision& names, const ConflictEntry& entry) const {
  return std::ranges::all_of(filters, [&](const ConflictFilter& one) { return one.matches(names, entry); });
}

Status BulkChoice::check(const topology::Revision& names) const {
  for (const ConflictFilter& filter : filters)
    if (Status valid = filter.check(names); !valid) return valid;
  return prefer.empty() ? ok() : check_region_name(names, "--prefer", prefer);
}

int settle_selected(const Globals& globals, const Cluster& cluster, const BulkChoice& choice) {
  return BulkRun(globals, cluster, choice).run();
}

client::Target target_of(const Cluster& cluster, const ConflictEntry& entry) {
  const topology::Node* counted_at = cluster.topology().find(entry.dot.actor.node);
  const bool there = entry.lost && entry.what == crdt::Hidden::added && counted_at != nullptr;
  return {std::nullopt, there ? counted_at->region : cluster.client().region()};
}

}  // namespace atolldb::tools
