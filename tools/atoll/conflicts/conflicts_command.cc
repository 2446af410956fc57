// `atoll conflicts` lists the conflicts that concurrent writes have left in a cluster's data.

#include <sys/ioctl.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/key_family.h"
#include "crdt/base/utf8.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/conflicts/conflict_actions.h"
#include "tools/atoll/conflicts/conflict_difference.h"
#include "tools/atoll/conflicts/conflict_filter.h"
#include "tools/atoll/conflicts/conflict_story.h"
#include "tools/atoll/conflicts/conflict_summary.h"
#include "tools/atoll/conflicts/conflict_text.h"
#include "tools/atoll/conflicts/conflict_walk.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using crdt::Hidden;
using region::ConflictEntry;
using topology::Revision;

constexpr size_t kIdWidth = 12;
constexpr size_t kListedMax = 50;
constexpr size_t kValueWatched = 60;  // --watch prints at most this many characters of a value.
constexpr std::chrono::seconds kWatchEvery{2};
constexpr size_t kWidthElsewhere = 160;  // the table's width if the output is not a terminal

struct Filter : ConflictFilter {
  bool count = false, watch = false;
  std::string region;
  std::vector<std::string> by;
  size_t limit = 0;  // 0 means that --limit was not given.
};

// Sorts the newest conflicts first, and conflicts without a time last.
bool is_before(const ConflictEntry& a, const ConflictEntry& b) {
  if (a.wall_ms != b.wall_ms) return a.wall_ms > b.wall_ms;
  return std::tie(a.key, a.field, a.dot) < std::tie(b.key, b.field, b.dot);
}

// Keeps the newest `limit` conflicts among all that are added. With `takes_turns`, the newest conflict of
// each family of keys is preferred to further conflicts of other families.
class Newest {
 public:
  Newest(size_t limit, bool takes_turns) : limit_(limit), takes_turns_(takes_turns) {}
  void add(ConflictEntry&& entry) {
    ++all_;
    heap_.push_back(std::move(entry));
    std::push_heap(heap_.begin(), heap_.end(), is_before);
    if (heap_.size() <= limit_) return;
    std::pop_heap(heap_.begin(), heap_.end(), is_before);
    if (takes_turns_) set_aside(std::move(heap_.back()));
    heap_.pop_back();
  }
  size_t all() const { return all_; }
  std::vector<ConflictEntry> take() {
    std::sort_heap(heap_.begin(), heap_.end(), is_before);
    if (older_.empty()) return std::move(heap_);
    for (auto& [database, by_family] : older_)
      for (auto& [family, entry] : by_family) heap_.push_back(std::move(entry));
    std::ranges::sort(heap_, is_before);
    std::vector<KeyFamily> families(heap_.size());
    std::ranges::transform(heap_, families.begin(), family_of);
    std::vector<ConflictEntry> chosen;
    for (const size_t i : choose_in_turns(families, limit_)) chosen.push_back(std::move(heap_[i]));
    return chosen;
  }

 private:
  static KeyFamily family_of(const ConflictEntry& entry) {
    return KeyFamily::of(entry.key.database(), entry.key.bytes());
  }
  void set_aside(ConflictEntry&& entry) {
    auto& by_family = older_[entry.key.database()];
    const KeyFamily family = family_of(entry);
    const auto held = by_family.find(family);
    if (held == by_family.end() ? by_family.size() < limit_ : is_before(entry, held->second))
      by_family[family] = std::move(entry);
  }

  const size_t limit_;
  const bool takes_turns_;
  size_t all_ = 0;
  std::vector<ConflictEntry> heap_;
  std::map<uint8_t, std::map<KeyFamily, ConflictEntry>> older_;  // by database
};

size_t width() {
  winsize size{};
  const bool terminal = ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0;
  return terminal ? size.ws_col : kWidthElsewhere;
}

// Shortens UTF-8 text to at most `characters` characters. A shortened text ends with an ellipsis.
std::string cut(const std::string& text, size_t characters) {
  size_t at = 0, seen = 0;
  for (; at < text.size(); ++at) {
    if ((static_cast<uint8_t>(text[at]) & 0xc0) == 0x80) continue;
    if (seen == characters - 1 && at + 1 < text.size()) return text.substr(0, at) + "…";
    ++seen;
  }
  return text;
}

std::string value_cell(const ConflictEntry& entry) {
  if (is_collection(entry.what)) return "(a whole " + std::string(kind_of(entry)) + ")";
  return shell_word(entry.value) + (entry.value_bytes > entry.value.size() ? "…" : "");
}

std::string shown_cell(const ConflictEntry& entry) {
  if (shown_collection(entry) != crdt::Type::none) return "(" + shown_text(entry) + ")";
  if (entry.lost && entry.shown_dot.counter == 0) return "-";
  return shell_word(entry.shown) + (entry.shown_bytes > entry.shown.size() ? "…" : "");
}

// Leaves out the common beginning of two values, if a cell of this width would end before they differ.
ConflictEntry from_difference(ConflictEntry entry, size_t characters) {
  const size_t at = first_difference(entry.shown, entry.value), before = characters / 3;
  if (entry.what != Hidden::value || at + before < characters || entry.shown == entry.value) return entry;
  const size_t skipped = utf8_beginning(entry.value, at - before).size();
  for (auto [text, bytes] :
       {std::pair(&entry.value, &entry.value_bytes), {&entry.shown, &entry.shown_bytes}}) {
    text->replace(0, skipped, "...");
    *bytes = *bytes + 3 - skipped;
  }
  return entry;
}

void print_table(const Revision& names, const std::vector<ConflictEntry>& entries) {
  constexpr size_t kFixed = kIdWidth + 4 + 9 + 20 + 14;  // the widths of id, state, type, when, and the gaps
  size_t regions = 7;
  for (const ConflictEntry& entry : entries)
    regions = std::max(regions, names_text(regions_of(names, entry)).size());
  const size_t rest = std::max<size_t>(30, width() - std::min(width(), kFixed + regions)) / 3;
  Table table({{"id"}, {"state"}, {"type"}, {"when"}, {"regions"}, {"key"}, {"shown"}, {"not shown"}});
  for (const ConflictEntry& listed : entries) {
    const ConflictEntry entry = from_difference(listed, rest);
    std::string key = shell_word(entry.key.bytes());
    if (entry.in_field && entry.item_of != crdt::Type::extents) key += " " + shell_word(entry.field);
    key += database_option(entry.key.database());
    table.add({entry.id, entry.lost ? "lost" : "open", kind_of(entry), time_of(entry.wall_ms),
               names_text(regions_of(names, entry)), cut(key, rest), cut(shown_cell(entry), rest),
               cut(value_cell(entry), rest)});
  }
  table.print(std::cout);
}

// --open and --lost select the totals in the first line of text. Without them, both totals are printed.
void print_counts(const Globals& globals, const Filter& args, const ConflictSummary& summary) {
  if (globals.json) {
    std::cout << summary.json().dump() << "\n";
    return;
  }
  std::cout << (args.open || !args.lost ? std::to_string(summary.open()) + " open" : "")
            << (args.open == args.lost ? ", " : "")
            << (args.lost || !args.open ? std::to_string(summary.lost()) + " lost" : "") << "\n";
  summary.print_table(std::cout);
}

int list(const Globals& globals, const Filter& args, const Cluster& cluster, const Revision& names) {
  client::Client& client = cluster.client();
  const bool streams = globals.json && !args.count && args.limit == 0;
  const size_t limit = args.limit > 0 ? args.limit : kListedMax;
  Newest newest(limit, args.limit == 0);
  ConflictSummary totals(args.by.empty() ? std::vector<std::string>{"prefix", "regions"} : args.by);
  const auto whole = ConflictWalk::run(client, names.file, client.region(), [&](ConflictEntry&& entry) {
    if (!args.matches(names, entry)) return;
    if (args.count)
      totals.add(names, entry);
    else if (streams)
      std::cout << conflict_json(names, entry).dump() << "\n";
    else
      newest.add(std::move(entry));
  });
  if (!whole) return report("conflicts", whole.error());
  if (args.count) {
    print_counts(globals, args, totals);
  } else if (!streams) {
    const size_t all = newest.all();
    const std::vector<ConflictEntry> entries = newest.take();
    if (globals.json)
      for (const ConflictEntry& entry : entries) std::cout << conflict_json(names, entry).dump() << "\n";
    else if (entries.empty())
      std::cout << (cluster.key().file.empty() ? "no conflicts\n"
                                               : "no conflicts of keys that this user may read\n");
    else
      print_table(names, entries);
    if (!globals.json && all > entries.size())
      std::cout << "... and " << all - entries.size() << " others; --limit shows more\n";
  }
  if (!*whole)
    std::cerr
        << "atoll conflicts: the index of conflicts is being built; some may be missing, ask again soon\n";
  return 0;
}

// Polls for conflicts and prints the new ones, until the user interrupts it. If the region does not answer,
// the nearest other region is asked, unless --region was given. A refusal or a long outage ends the command.
int watch(const Globals& globals, const Filter& args, Cluster cluster) {
  Instant answered_at = monotonic_now();
  std::set<std::string> known;
  for (bool first = true;;) {
    const Revision names = cluster.latest_revision();
    std::set<std::string> now;
    const auto whole = ConflictWalk::run(
        cluster.client(), names.file, cluster.client().region(), [&](ConflictEntry&& entry) {
          if (!args.matches(names, entry)) return;
          const std::string name = entry.id + (entry.lost ? " lost" : " open");
          now.insert(name);
          if (first || known.contains(name)) return;
          if (globals.json)
            std::cout << conflict_json(names, entry).dump() << "\n";
          else
            std::cout << name << "  " << kind_of(entry) << "  " << names_text(regions_of(names, entry))
                      << "  " << shell_word(entry.key.bytes()) << database_option(entry.key.database())
                      << "  " << cut(value_cell(entry), kValueWatched) << "\n";
        });
    if (!whole) {
      if (whole.error().code == Errc::forbidden ||
          monotonic_now() - answered_at > Duration::millis(cluster.retry_limit_ms()))
        return report("conflicts", whole.error());
      std::cerr << "atoll conflicts: region " << cluster.region().name
                << " does not answer, trying again: " << whole.error().message << "\n";
      auto current = cluster.current();
      if (!current) return report("conflicts", current.error());
      cluster = std::move(*current);
      std::this_thread::sleep_for(kWatchEvery);
      continue;
    }
    if (first && !globals.json) std::cout << now.size() << " conflicts; new ones appear below\n";
    if (!std::cout.flush()) return kFailedStatus;
    known = std::move(now);
    first = false;
    answered_at = monotonic_now();
    std::this_thread::sleep_for(kWatchEvery);
  }
}

int run_conflicts(const Globals& globals, const Filter& args) {
  const auto known = load_cluster(globals);
  if (!known) return report("conflicts", known.error());
  auto cluster = Cluster::open(*known, options_for({.region = args.region}));
  if (!cluster) return report("conflicts", cluster.error());
  const Revision names = cluster->latest_revision();
  if (const Status valid = args.check(names); !valid) return report("conflicts", valid.error());
  if (args.watch) return watch(globals, args, std::move(*cluster));
  return list(globals, args, *cluster, names);
}

}  // namespace

void register_conflicts(CLI::App& app, Globals& globals) {
  CLI::App& command = add_command(
      app, globals, "conflicts",
      "List conflicts: siblings of a winning value (open), and values that were overwritten unseen (lost)");
  auto args = std::make_shared<Filter>();
  command.add_flag("--open", args->open, "Only unresolved siblings");
  command.add_flag("--lost", args->lost, "Only values that were overwritten unseen");
  add_conflict_filter(command, *args);
  command
      .add_option(
          "--limit", args->limit,
          "Show this many of the newest conflicts (default: 50; with --json, all conflicts, unsorted)")
      ->check(CLI::Range(size_t{1}, size_t{1'000'000}));
  command.add_flag("--count", args->count, "Print counts by key prefix and by regions");
  command.add_option("--by", args->by, "Print counts by these columns: " + joined(ConflictSummary::kColumns))
      ->delimiter(',')
      ->allow_extra_args(false)
      ->type_name("COLUMNS")
      ->check([](const std::string& column) {
        return std::ranges::contains(ConflictSummary::kColumns, column)
                   ? std::string()
                   : "found \"" + column + "\", expected some of " + joined(ConflictSummary::kColumns);
      });
  command.add_flag("--watch", args->watch, "Print new conflicts as they occur, until Ctrl-C");
  command.add_option("--region", args->region,
                     "Send the request to this region (default: the nearest region)");
  register_conflict_actions(command, globals, args);
  command.callback([&command, &globals, args] {
    args->count = args->count || !args->by.empty();
    if (command.get_subcommands().empty()) globals.exit_status = run_conflicts(globals, *args);
  });
}

}  // namespace atolldb::tools
