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
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/conflicts/conflict_story.h"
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
using Json = nlohmann::ordered_json;

constexpr size_t kIdWidth = 12;
constexpr size_t kListedMax = 50;
constexpr size_t kValueWatched = 60;  // --watch prints at most this many characters of a value.
constexpr std::chrono::seconds kWatchEvery{2};
constexpr size_t kWidthElsewhere = 160;  // the table's width if the output is not a terminal

struct Filter {
  bool open = false, lost = false, count = false, watch = false;
  std::string prefix, region;
  std::optional<uint8_t> database;  // If this is empty, all databases match.
  std::vector<std::string> between;
  std::optional<uint64_t> since_ms;  // Values that were written before this time are left out.
  size_t limit = 0;                  // 0 means that --limit was not given.
};

bool is_wanted(const Revision& names, const Filter& args, const ConflictEntry& entry) {
  if (args.open != args.lost && args.lost != entry.lost) return false;
  if (args.database.value_or(entry.key.database()) != entry.key.database()) return false;
  if (!entry.key.starts_with(args.prefix)) return false;
  // Most types record no time.
  if (entry.wall_ms > 0 && entry.wall_ms < args.since_ms.value_or(0)) return false;
  if (args.between.empty()) return true;
  const std::set<std::string> regions = regions_of(names, entry);
  return std::all_of(args.between.begin(), args.between.end(),
                     [&](const std::string& name) { return regions.contains(name); });
}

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

void print_table(const Revision& names, const std::vector<ConflictEntry>& entries) {
  constexpr size_t kFixed = kIdWidth + 4 + 9 + 20 + 14;  // the widths of id, state, type, when, and the gaps
  size_t regions = 7;
  for (const ConflictEntry& entry : entries)
    regions = std::max(regions, names_text(regions_of(names, entry)).size());
  const size_t rest = std::max<size_t>(30, width() - std::min(width(), kFixed + regions)) / 3;
  Table table({{"id"}, {"state"}, {"type"}, {"when"}, {"regions"}, {"key"}, {"shown"}, {"not shown"}});
  for (const ConflictEntry& entry : entries) {
    std::string key = shell_word(entry.key.bytes());
    if (entry.in_field && entry.item_of != crdt::Type::extents) key += " " + shell_word(entry.field);
    key += database_option(entry.key.database());
    table.add({entry.id, entry.lost ? "lost" : "open", kind_of(entry), time_of(entry.wall_ms),
               names_text(regions_of(names, entry)), cut(key, rest), cut(shown_cell(entry), rest),
               cut(value_cell(entry), rest)});
  }
  table.print(std::cout);
}

// Counts conflicts by key prefix, which ends at the first ':' or '/', and by the regions involved.
class Totals {
 public:
  void add(const Revision& names, const ConflictEntry& entry) {
    const Bytes& key = entry.key.bytes();
    const size_t end = key.find_first_of(":/");
    const std::string prefix = end == Bytes::npos ? "" : key.substr(0, end + 1);
    auto& [open, lost] = totals_[{prefix, names_text(regions_of(names, entry))}];
    ++(entry.lost ? lost : open);
    ++(entry.lost ? lost_ : open_);
  }
  // `open` and `lost` select the totals in the first line of text. If neither is set, both are printed.
  void print(bool json, bool open, bool lost) const {
    if (json) {
      Json out = {{"open", open_}, {"lost", lost_}, {"by", Json::array()}};
      for (const auto& [name, count] : totals_) {
        Json one;
        put_bytes(one, "prefix", name.first);
        one["regions"] = name.second;
        one["open"] = count.first;
        one["lost"] = count.second;
        out["by"].push_back(std::move(one));
      }
      std::cout << out.dump() << "\n";
      return;
    }
    const std::string both = open == lost ? ", " : "";
    std::cout << (open || !lost ? std::to_string(open_) + " open" : "") << both
              << (lost || !open ? std::to_string(lost_) + " lost" : "") << "\n";
    if (totals_.empty()) return;
    using Align = Table::Align;
    Table table({{"prefix"}, {"regions"}, {"open", Align::right}, {"lost", Align::right}});
    for (const auto& [name, count] : totals_)
      table.add({name.first.empty() ? "(none)" : shell_word(name.first), name.second,
                 std::to_string(count.first), std::to_string(count.second)});
    table.print(std::cout);
  }

 private:
  std::map<std::pair<std::string, std::string>, std::pair<size_t, size_t>> totals_;
  size_t open_ = 0, lost_ = 0;
};

// Returns an error message if --between names an unknown region, and "" otherwise.
std::string check_regions(const Revision& names, const Filter& args) {
  const std::vector<topology::Region>& regions = names.file.regions;  // This includes removed regions.
  const std::string known = joined(regions, &topology::Region::name);
  for (const std::string& name : args.between)
    if (std::ranges::count(regions, name, &topology::Region::name) == 0)
      return "--between: found \"" + name + "\", expected two of " + known;
  return "";
}

int list(const Globals& globals, const Filter& args, const Cluster& cluster, const Revision& names) {
  client::Client& client = cluster.client();
  const bool streams = globals.json && !args.count && args.limit == 0;
  const size_t limit = args.limit > 0 ? args.limit : kListedMax;
  Newest newest(limit, args.limit == 0);
  Totals totals;
  const auto whole = ConflictWalk::run(client, names.file, client.region(), [&](ConflictEntry&& entry) {
    if (!is_wanted(names, args, entry)) return;
    if (args.count)
      totals.add(names, entry);
    else if (streams)
      std::cout << conflict_json(names, entry).dump() << "\n";
    else
      newest.add(std::move(entry));
  });
  if (!whole) return report("conflicts", whole.error());
  if (args.count) {
    totals.print(globals.json, args.open, args.lost);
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
          if (!is_wanted(names, args, entry)) return;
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
  if (const std::string wrong = check_regions(names, args); !wrong.empty())
    return report("conflicts", {Errc::invalid, wrong});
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
  command.add_option("--prefix", args->prefix, "Only keys with this prefix");
  add_database_filter(command, args->database);
  command.add_option("--between", args->between, "Only conflicts between writes of these two regions")
      ->expected(2)
      ->type_name("REGION");
  add_time_option(command, "--since", args->since_ms,
                  "Only values written since this age or time, or at an unknown time");
  command
      .add_option(
          "--limit", args->limit,
          "Show this many of the newest conflicts (default: 50; with --json, all conflicts, unsorted)")
      ->check(CLI::Range(size_t{1}, size_t{1'000'000}));
  command.add_flag("--count", args->count, "Print counts by key prefix and by regions");
  command.add_flag("--watch", args->watch, "Print new conflicts as they occur, until Ctrl-C");
  command.add_option("--region", args->region,
                     "Send the request to this region (default: the nearest region)");
  register_conflict_actions(command, globals);
  command.callback([&command, &globals, args] {
    if (command.get_subcommands().empty()) globals.exit_status = run_conflicts(globals, *args);
  });
}

}  // namespace atolldb::tools
