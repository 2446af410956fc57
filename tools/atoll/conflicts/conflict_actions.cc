// `atoll conflicts show`, `restore`, `drop` and `resolve` explain and resolve conflicts.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <iostream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "crdt/base/base64.h"
#include "crdt/base/utf8.h"
#include "region/request/arguments.h"
#include "region/request/request_resolve.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/progress.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/conflicts/conflict_story.h"
#include "tools/atoll/conflicts/conflict_text.h"
#include "tools/atoll/conflicts/conflict_walk.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/value_argument.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using client::Client;
using crdt::Hidden;
using region::ConflictEntry;
using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

struct Chosen {
  std::string id, key, field, region, prefix;
  uint8_t database = 0;                  // This is the database of `key`.
  std::optional<uint8_t> only_in;        // Limits --prefix and --older to one database.
  std::optional<std::string> as, value;  // The value "-" means standard input.
  std::optional<std::string> context;    // This is a listed conflict's context, in base64.
  std::optional<uint64_t> before_ms;
  bool yes = false, only_reads = false;
};

Result<Cluster> connect(const Globals& globals, const Chosen& args) {
  auto known = load_cluster(globals);
  if (!known) return known.error();
  if (!args.only_reads) announce_cluster(*known);
  return Cluster::open(*known, options_for({.region = args.region, .database = args.database}));
}

// Fetches the conflict whose id begins with `id`, including its whole value.
Result<ConflictEntry> find(const Cluster& cluster, const std::string& id) {
  auto request = region::find_conflict(id);
  if (!request) return request.error();
  std::vector<ConflictEntry> found;
  bool whole = true;
  for (Bytes next = request->args[0]; !next.empty();) {
    request->args[0] = std::move(next);
    Response page = cluster.client().call(Request(*request));
    if (page.outcome != Outcome::done) return Error{page.code, page.message};
    whole = whole && page.found;
    for (const Bytes& value : page.values) {
      auto entry = region::decode_conflict(value);
      if (!entry) return entry.error();
      found.push_back(std::move(*entry));
    }
    next = std::move(page.value);
  }
  if (found.size() > 1)
    return {Errc::invalid, "several conflicts begin with " + id + "; give more of the id"};
  if (found.size() == 1) return std::move(found.front());
  return {Errc::not_found,
          "there is no conflict " + id +
              (whole ? ": somebody has resolved it, or its journal has dropped it; atoll conflicts lists them"
                     : " yet: the index is being built, ask again soon")};
}

// Returns whether the user confirms the action. Without a terminal, only --yes confirms it.
bool agreed(const Globals& globals, const Chosen& args, const std::string& what) {
  if (!globals.json) std::cout << what << "\n";
  if (args.yes) return true;
  if (isatty(STDIN_FILENO) != 1 || globals.json) {
    std::cerr << "nothing was done: there is no terminal to ask for confirmation; pass --yes to proceed\n";
    return false;
  }
  std::cout << "Go on? [y/N] " << std::flush;
  std::string answer;
  std::getline(std::cin, answer);
  return answer == "y" || answer == "Y" || answer == "yes";
}

// With --yes nobody checks the values that are printed, and they may be newer than the user's list.
bool to_journal(const Chosen& args) { return args.yes && !args.context; }

int done(const Globals& globals, const std::string& result) {
  if (globals.json)
    std::cout << nlohmann::json{{"result", result}}.dump() << "\n";
  else
    std::cout << result << "\n";
  return 0;
}

int run_show(const Globals& globals, const Chosen& args) {
  auto cluster = connect(globals, args);
  if (!cluster) return report("conflicts show", cluster.error());
  const auto entry = find(*cluster, args.id);
  if (!entry) return report("conflicts show", entry.error());
  const topology::Revision names = cluster->latest_revision();
  if (globals.json)
    std::cout << conflict_json(names, *entry).dump() << "\n";
  else
    std::cout << story_of(names, *entry);
  return 0;
}

// Returns the request that writes the conflict's value to another key, with the value's expiry time.
Result<Request> write_to(Client& client, const ConflictEntry& entry, const std::string& key) {
  Request request;
  request.key = Key(key, entry.key.database());
  if (entry.until_ms != 0) request.expiry = {region::Expiry::Kind::at, entry.until_ms};
  if (is_collection(entry.what))
    return {Errc::invalid, "a whole " + value_text(entry).substr(2) +
                               " is not copied to another key; without --as it is shown again where it is"};
  if (entry.value.size() < entry.value_bytes)
    return {Errc::too_large, "the key has more in conflict than fits an answer; resolve others first"};
  if (entry.what == Hidden::element) {
    // A member of an existing set expires with that set.
    const Response target = client.call({.op = Op::type, .key = request.key});
    if (target.outcome != Outcome::done) return Error{target.code, target.message};
    if (target.found) request.expiry = {};
    request.op = Op::sadd;
    request.args = {entry.value};
    return request;
  }
  request.op = Op::set;
  request.condition = region::Condition::absent;
  request.value = entry.value;
  return request;
}

std::string plan_of(const ConflictEntry& entry, const std::string& as) {
  const std::string what = value_text(entry);
  if (!as.empty()) return "writes " + what + " to " + shell_word(as);
  const std::string at = place_text(entry);
  if (entry.what == Hidden::element || entry.item_of == crdt::Type::stream ||
      (entry.lost && entry.what == Hidden::added))
    return "adds " + what + " to " + at;
  const bool known = entry.shown_dot.counter > 0 || entry.shown_bytes > 0;
  const std::string over = known ? ", over " + shown_text(entry) : "";
  if (entry.what != Hidden::value) return "shows " + what + " at " + at + over;
  return "writes " + what + " to " + at + over;
}

// Lost increments must be restored in the region that counted them. Any region can restore other values.
client::Target target_of(const Cluster& cluster, const ConflictEntry& entry) {
  const topology::Node* counted = cluster.topology().find(entry.dot.actor.node);
  const bool there = entry.lost && entry.what == Hidden::added && counted != nullptr;
  return {std::nullopt, there ? counted->region : cluster.client().region()};
}

int run_restore(const Globals& globals, const Chosen& args) {
  const std::string name = "conflicts restore";
  auto cluster = connect(globals, args);
  if (!cluster) return report(name, cluster.error());
  const auto entry = find(*cluster, args.id);
  if (!entry) return report(name, entry.error());
  Request request = region::restore(*entry, true);
  region::arg::JournalLaterValues::set(request, to_journal(args));
  if (args.as) {
    if (args.as->empty() || *args.as == entry->key.bytes())
      return report(name, {Errc::invalid, "--as: found " + shell_word(*args.as) + ", expected another key"});
    auto elsewhere = write_to(cluster->client(), *entry, *args.as);
    if (!elsewhere) return report(name, elsewhere.error());
    request = std::move(*elsewhere);
  }
  if (!agreed(globals, args, plan_of(*entry, args.as.value_or("")))) return kFailedStatus;
  const bool back = request.op == Op::restore, sets = request.op == Op::set;
  const Response written = cluster->client().call(std::move(request), target_of(*cluster, *entry));
  if (written.outcome != Outcome::done)
    return report(name, place_text(*entry), written.outcome, written.code, written.message);
  if (sets && written.number == 0)
    return report(name,
                  {Errc::invalid, "the key " + shell_word(*args.as) + " is there already: name another one"});
  return done(globals,
              back && written.number == 0 ? "nothing to do: somebody has just put it right" : "restored");
}

Response drop(Client& client, const Key& key, std::vector<Bytes>&& ids) {
  return client.call({.op = Op::drop_lost, .key = key, .args = std::move(ids)});
}

// Returns a text such as "database 0" or "databases 0, 3".
std::string databases_text(const std::set<uint8_t>& databases) {
  return (databases.size() == 1 ? "database " : "databases ") +
         joined(databases, [](uint8_t database) { return std::to_string(database); });
}

// Removes the records of all lost values that are chosen by prefix and age.
int drop_many(const Globals& globals, const Cluster& cluster, const Chosen& args) {
  const std::string name = "conflicts drop";
  std::map<Key, std::vector<Bytes>> chosen;  // Maps each key to the ids of its conflicts.
  std::set<uint8_t> databases;
  size_t all = 0;
  const auto whole = ConflictWalk::run(
      cluster.client(), cluster.topology(), cluster.client().region(), [&](ConflictEntry&& entry) {
        const bool old = !args.before_ms || (entry.wall_ms > 0 && entry.wall_ms < *args.before_ms);
        const bool here = args.only_in.value_or(entry.key.database()) == entry.key.database();
        if (!entry.lost || !old || !here || !entry.key.starts_with(args.prefix)) return;
        databases.insert(entry.key.database());
        chosen[entry.key].push_back(std::move(entry.id));
        ++all;
      });
  if (!whole) return report(name, whole.error());
  if (chosen.empty()) {
    return done(globals, "no lost value is chosen");
  }
  if (!agreed(globals, args,
              "removes " + std::to_string(all) + " records of lost values for good, in " +
                  databases_text(databases)))
    return kFailedStatus;
  Progress progress(stderr);
  int64_t dropped_all = 0;
  for (auto& [key, ids] : chosen) {
    const Response dropped = drop(cluster.client(), key, std::move(ids));
    if (dropped.outcome != Outcome::done)
      return report(name, std::to_string(dropped_all) + " are dropped, then " + shell_word(key.bytes()),
                    dropped.outcome, dropped.code, dropped.message);
    dropped_all += dropped.number;
    progress.update(static_cast<size_t>(dropped_all), all, "dropped");
  }
  return done(globals, "dropped " + std::to_string(dropped_all));
}

int run_drop(const Globals& globals, const Chosen& args) {
  const std::string name = "conflicts drop";
  const bool many = !args.prefix.empty() || args.before_ms;
  if (many != args.id.empty() || (args.only_in && !many))
    return report(name,
                  {Errc::invalid,
                   "expected an id; or --prefix or --older, which choose many, and --database with them"});
  auto cluster = connect(globals, args);
  if (!cluster) return report(name, cluster.error());
  if (many) return drop_many(globals, *cluster, args);
  const auto entry = find(*cluster, args.id);
  if (!entry) return report(name, entry.error());
  if (!entry->lost)
    return report(name, {Errc::invalid,
                         "the conflict is open: its value is a sibling, not a journal record; remove it with "
                         "atoll conflicts resolve " +
                             shell_word(entry->key.bytes()) +
                             (entry->in_field ? " --field " + shell_word(entry->field) : "") +
                             database_option(entry->key.database())});
  if (!agreed(globals, args, "removes the record of " + value_text(*entry) + " for good"))
    return kFailedStatus;
  const Response dropped = drop(cluster->client(), entry->key, {entry->id});
  if (dropped.outcome != Outcome::done)
    return report(name, place_text(*entry), dropped.outcome, dropped.code, dropped.message);
  return done(globals, "dropped");
}

struct Choice {
  Bytes value;
  std::optional<ConflictEntry> kept;  // This is set if the value comes from a conflict.
};

// Returns the value to keep: that of --value, that of the conflict in --keep, or else the winning value.
Result<Choice> choose(const Globals& globals, const Cluster& cluster, const Chosen& args,
                      const client::Siblings& siblings) {
  if (args.value) {
    auto value = value_of_argument(globals, *args.value);
    if (!value) return value.error();
    return Choice{std::move(*value), {}};
  }
  if (args.id.empty())
    return Choice{region::with_added(siblings.values.empty() ? "0" : siblings.values[0], siblings.added), {}};
  auto entry = find(cluster, args.id);
  if (!entry) return entry.error();
  const bool here = entry->key == KeyView(args.key, args.database) && entry->field == args.field;
  if (entry->lost || !here || (entry->what != Hidden::value && entry->what != Hidden::added))
    return {Errc::invalid, args.id + " is no open value of " + shell_word(args.key) +
                               "; atoll conflicts restore brings back all others"};
  return Choice{entry->value, std::move(*entry)};
}

// Returns a text such as "2 values and increments of 5".
std::string contents_of(const client::Siblings& siblings) {
  const size_t values = siblings.values.size();
  std::string out = values == 0 ? "" : std::to_string(values) + (values == 1 ? " value" : " values");
  if (siblings.added) out += (out.empty() ? "" : " and ") + ("increments of " + *siblings.added);
  for (const Bytes& type : siblings.behind) out += " and a " + type;
  return out;
}

bool is_settled(const client::Siblings& siblings) {
  if (siblings.values.size() > 1 || !siblings.behind.empty()) return false;
  return siblings.values.empty() || !siblings.added ||
         region::kept_by_shown(siblings.values[0], siblings.added) == region::Kept::sibling_and_increments;
}

// Decides which siblings are replaced: those that --context names, or else all that were read.
Result<region::Resolution> resolution_of(const Chosen& args, const client::Siblings& siblings) {
  const std::optional<Bytes> seen = args.context ? base64_decoded(*args.context) : siblings.context;
  if (!seen)
    return {Errc::invalid, "--context: found no base64, expected the context from atoll conflicts --json"};
  const region::Kept kept =
      args.value || !args.id.empty()
          ? region::Kept::nothing
          : region::kept_by_shown(siblings.values.empty() ? "0" : siblings.values[0], siblings.added);
  return region::resolution(KeyView(args.key, args.database), siblings.context, *seen, kept);
}

// Lists the values that will be replaced, because they may differ from those in an earlier listing.
std::string plan_of(const std::string& place, const Bytes& value, const client::Siblings& siblings,
                    bool replaces_all) {
  constexpr size_t kShownBytes = 200;
  std::string out = "sets " + place + " to " + shell_word(utf8_beginning(value, kShownBytes)) + ", over ";
  if (!replaces_all) return out + "what --context names; later values and increments stay";
  out += contents_of(siblings);
  for (const Bytes& one : siblings.values) out += "\n  " + shell_word(utf8_beginning(one, kShownBytes));
  return out;
}

// Returns Type::none unless the key is a collection.
Result<crdt::Type> type_of_key(Client& client, const Key& key) {
  const Response type = client.call({.op = Op::type, .key = key});
  if (type.outcome != Outcome::done) return Error{type.code, type.message};
  for (const crdt::Collection& collection : crdt::kCollections)
    if (type.value == collection.name) return collection.type;
  return crdt::Type::none;
}

// Writes over the values that the user has seen. Any other value stays, or goes to the journal.
int run_resolve(const Globals& globals, const Chosen& args) {
  const std::string name = "conflicts resolve";
  auto cluster = connect(globals, args);
  if (!cluster) return report(name, cluster.error());
  Client& client = cluster->client();
  const std::string place =
      shell_word(args.key) + (args.field.empty() ? "" : ", field " + shell_word(args.field));
  // The key may be deleted while the user reads the plan, and must not come back as a hash then.
  const auto type = args.field.empty() ? Result<crdt::Type>(crdt::Type::none)
                                       : type_of_key(client, Key(args.key, args.database));
  if (!type) return report(name, type.error());
  const auto told = args.field.empty() ? client.siblings(args.key) : client.siblings(args.key, args.field);
  if (!told.done()) return report(name, place, told.outcome, told.code, told.message);
  const client::Siblings& siblings = told.value;
  if (siblings.values.empty() && !siblings.added)
    return report(name,
                  {Errc::not_found, place + (args.field.empty() ? " holds no string" : " does not exist")});
  const auto choice = choose(globals, *cluster, args, siblings);
  if (!choice) return report(name, choice.error());
  if (is_settled(siblings) && !args.value)
    return done(globals, "nothing to resolve: " + place + " has one value");
  const auto resolution = resolution_of(args, siblings);
  if (!resolution) return report(name, resolution.error());
  if (!agreed(globals, args, plan_of(place, choice->value, siblings, resolution->replaces_all)))
    return kFailedStatus;
  Request write;
  write.key = Key(args.key, args.database);
  write.value = choice->value;
  write.expiry.kind = region::Expiry::Kind::keep;  // The kept value keeps its expiry time.
  Request over_types = write;
  write.op = Op::set_context;
  write.args = {resolution->context};
  if (!args.field.empty()) write.args.push_back(args.field);
  // A losing sibling has its own expiry time, which is restored with it.
  const bool comes_back = choice->kept && choice->kept->what == Hidden::value;
  if (comes_back)
    write = region::restore(*choice->kept, region::names_shown(*choice->kept, resolution->context));
  region::arg::JournalLaterValues::set(write, to_journal(args));
  if (!comes_back) region::set_type_of_field(write, *type);
  Response set = client.call(std::move(write));
  // The context does not cover siblings of other types. A plain SET moves those to the conflict journal.
  over_types.op = Op::set;
  if (set.outcome == Outcome::done && !siblings.behind.empty() && !comes_back && resolution->replaces_all)
    set = client.call(std::move(over_types));
  if (set.outcome != Outcome::done) return report(name, place, set.outcome, set.code, set.message);
  return done(globals, "resolved");
}

}  // namespace

void register_conflict_actions(CLI::App& conflicts, Globals& globals) {
  const auto add = [&](const char* name, const char* what, int (*run)(const Globals&, const Chosen&)) {
    CLI::App& command = add_command(conflicts, globals, name, what);
    auto args = std::make_shared<Chosen>();
    command.add_option("--region", args->region,
                       "Send the request to this region (default: the nearest region)");
    command.callback([&globals, args, run] { globals.exit_status = run(globals, *args); });
    return std::pair(&command, args);
  };
  const auto add_id = [](CLI::App& command, Chosen& args) {
    command.add_option("ID", args.id, "The conflict's id, or a prefix of the id")->required();
  };
  const auto add_yes = [](CLI::App& command, Chosen& args) {
    command.add_flag("-y,--yes", args.yes, "Do not ask for confirmation");
  };
  {
    const auto [command, args] = add("show", "Explain which writes caused a conflict", run_show);
    args->only_reads = true;
    add_id(*command, *args);
  }
  {
    const auto [command, args] = add("restore", "Restore the losing value of a conflict", run_restore);
    add_id(*command, *args);
    command->add_option(
        "--as", args->as,
        "Write the value to this new key in the same database, and leave the original key unchanged");
    add_yes(*command, *args);
  }
  {
    const auto [command, args] = add("drop", "Delete overwritten values from the conflict journal", run_drop);
    command->add_option("ID", args->id, "The conflict's id, or a prefix of the id");
    command->add_option("--prefix", args->prefix, "All records whose key has this prefix");
    add_database_filter(*command, args->only_in);
    add_time_option(*command, "--older", args->before_ms,
                    "All records whose value is older than this time or age, such as 7d");
    add_yes(*command, *args);
  }
  {
    const auto [command, args] = add(
        "resolve",
        "Replace all siblings of a string, field, score or item with one value (default: the winning value)",
        run_resolve);
    command->add_option("KEY", args->key, "The key")->required();
    command->add_option("--field", args->field,
                        "Resolve this field of a hash, member of a sorted set, or position in a list");
    command->add_option("--database", args->database, "The key's database number")
        ->check(CLI::Range(0, kDatabases - 1));
    CLI::Option* keep =
        command->add_option("--keep", args->id, "Keep the value of the conflict with this id");
    command
        ->add_option("--value", args->value,
                     "Write this value instead; - reads the value from standard input")
        ->excludes(keep);
    accept_causal_context(
        *command, globals,
        "a causal context from `atoll conflicts --json`, to replace only the listed siblings",
        [chosen = args](const std::string& text) { chosen->context = text; });
    add_yes(*command, *args);
  }
}

}  // namespace atolldb::tools
