// `atoll conflicts show`, `restore`, `drop` and `resolve` explain and resolve conflicts.

#include "tools/atoll/conflicts/conflict_actions.h"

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
#include "tools/atoll/conflicts/conflict_difference.h"
#include "tools/atoll/conflicts/conflict_settling.h"
#include "tools/atoll/conflicts/conflict_story.h"
#include "tools/atoll/conflicts/conflict_text.h"
#include "tools/atoll/conflicts/conflict_walk.h"
#include "tools/atoll/connect/calls.h"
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
  std::string id, key, region, prefer, merge;
  ConflictFilter filter;  // With `key`, the database and the field name one place.
  std::shared_ptr<const ConflictFilter> outer;
  std::optional<std::string> as, value;  // The value "-" means standard input.
  std::optional<std::string> context;    // This is a listed conflict's context, in base64.
  bool has_key = false, all = false, yes = false, dry_run = false, only_reads = false;

  uint8_t database() const { return has_key ? filter.database.value_or(0) : 0; }
  bool selects_many() const { return all || filter.selects_many() || (!has_key && !filter.field.empty()); }
  BulkChoice in_bulk(bool restores) const {
    return {{filter, *outer},
            has_key ? std::optional(Key(key, database())) : std::nullopt,
            restores,
            prefer,
            merge,
            yes,
            dry_run};
  }
};

// Fails unless the arguments name either one conflict or many.
Status check_id_or_filter(const Chosen& args) {
  if (args.selects_many() == args.id.empty() && (args.id.empty() || (!args.filter.database && !args.dry_run)))
    return ok();
  return {Errc::invalid,
          "expected an id; or --all or a filter such as --prefix or --older, which choose many, and "
          "--database or "
          "--dry-run with them"};
}

Result<Cluster> connect(const Globals& globals, const Chosen& args) {
  auto known = load_cluster(globals);
  if (!known) return known.error();
  if (!args.only_reads && !args.dry_run) announce_cluster(*known);
  return Cluster::open(*known, options_for({.region = args.region, .database = args.database()}));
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
  const auto entry = find_conflict_by_id(*cluster, args.id);
  if (!entry) return report("conflicts show", entry.error());
  const topology::Revision names = cluster->latest_revision();
  if (!globals.json) {
    std::cout << story_of(names, *entry) << differences_text(*entry);
    return 0;
  }
  nlohmann::ordered_json out = conflict_json(names, *entry);
  out["differences"] = differences_of(*entry);
  std::cout << out.dump() << "\n";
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

int run_restore(const Globals& globals, const Chosen& args) {
  const std::string name = "conflicts restore";
  if (const Status valid = check_id_or_filter(args); !valid) return report(name, valid.error());
  if (args.as && args.id.empty())
    return report(name, {Errc::invalid, "--as: expected the id of one conflict"});
  auto cluster = connect(globals, args);
  if (!cluster) return report(name, cluster.error());
  if (args.id.empty()) return settle_selected(globals, *cluster, args.in_bulk(true));
  const auto entry = find_conflict_by_id(*cluster, args.id);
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

// Removes the records of all lost values that the filter selects. Their ids are kept in memory, so that no
// value which was lost after the preview is dropped.
int drop_many(const Globals& globals, const Cluster& cluster, const Chosen& args) {
  const std::string name = "conflicts drop";
  std::map<Key, std::vector<Bytes>> chosen;  // Maps each key to the ids of its conflicts.
  std::set<uint8_t> databases;
  size_t all = 0;
  const BulkChoice choice = args.in_bulk(false);
  const topology::Revision names = cluster.latest_revision();
  if (const Status valid = choice.check(names); !valid) return report(name, valid.error());
  const auto whole = ConflictWalk::run(cluster.client(), cluster.topology(), cluster.client().region(),
                                       [&](ConflictEntry&& entry) {
                                         if (!entry.lost || !choice.matches(names, entry)) return;
                                         databases.insert(entry.key.database());
                                         chosen[entry.key].push_back(std::move(entry.id));
                                         ++all;
                                       });
  if (!whole) return report(name, whole.error());
  if (chosen.empty()) {
    return done(globals, "no lost value is chosen");
  }
  const std::string plan =
      "removes " + std::to_string(all) + " records of lost values for good, in " + databases_text(databases);
  if (args.dry_run) return done(globals, plan + "; nothing was done, because of --dry-run");
  if (!agreed(globals, args, plan)) return kFailedStatus;
  constexpr size_t kDropsAtOnce = 64;
  Progress progress(stderr);
  Calls calls(cluster.client());
  int64_t dropped_all = 0;
  std::optional<std::pair<Key, Response>> failure;
  for (auto next = chosen.begin(); next != chosen.end() && !failure; ++next) {
    calls.start({.op = Op::drop_lost, .key = next->first, .args = std::move(next->second)},
                [&, next](Response&& dropped) -> Status {
                  if (dropped.outcome == Outcome::done)
                    dropped_all += dropped.number;
                  else if (!failure)
                    failure.emplace(next->first, std::move(dropped));
                  progress.update(std::min(static_cast<size_t>(dropped_all), all), all, "dropped");
                  return ok();
                });
    (void)calls.run_until_at_most(kDropsAtOnce - 1);
  }
  (void)calls.run_until_at_most(0);
  if (!failure) return done(globals, "dropped " + std::to_string(dropped_all));
  const auto& [key, reply] = *failure;
  return report(name, std::to_string(dropped_all) + " are dropped, then " + shell_word(key.bytes()),
                reply.outcome, reply.code, reply.message);
}

int run_drop(const Globals& globals, const Chosen& args) {
  const std::string name = "conflicts drop";
  if (const Status valid = check_id_or_filter(args); !valid) return report(name, valid.error());
  auto cluster = connect(globals, args);
  if (!cluster) return report(name, cluster.error());
  if (args.id.empty()) return drop_many(globals, *cluster, args);
  const auto entry = find_conflict_by_id(*cluster, args.id);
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
  auto entry = find_conflict_by_id(cluster, args.id);
  if (!entry) return entry.error();
  const bool here = entry->key == KeyView(args.key, args.database()) && entry->field == args.filter.field;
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
  return region::resolution(KeyView(args.key, args.database()), siblings.context, *seen, kept);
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

// For one string or item, this writes over the values that the user has seen. Any other value stays, or goes
// to the journal.
int run_resolve(const Globals& globals, const Chosen& args) {
  const std::string name = "conflicts resolve";
  const bool in_bulk = args.selects_many() || !args.prefer.empty() || !args.merge.empty() || args.dry_run;
  const bool names_value = args.value || args.context || !args.id.empty();
  if (!args.has_key && !args.selects_many())
    return report(name, {Errc::invalid, "expected a key, or --all, or a filter such as --prefix"});
  if (in_bulk && names_value)
    return report(name, {Errc::invalid,
                         "--value, --keep and a causal --context resolve one key, and take no options that "
                         "choose many conflicts, nor --prefer, --merge or --dry-run"});
  if (in_bulk && args.has_key && args.key.empty())
    return report(name, {Errc::invalid, "found an empty key, expected the name of a key"});
  auto cluster = connect(globals, args);
  if (!cluster) return report(name, cluster.error());
  if (in_bulk) return settle_selected(globals, *cluster, args.in_bulk(false));
  Client& client = cluster->client();
  const std::string place =
      shell_word(args.key) + (args.filter.field.empty() ? "" : ", field " + shell_word(args.filter.field));
  // The key may be deleted while the user reads the plan, and must not come back as a hash then.
  const auto type = args.filter.field.empty() ? Result<crdt::Type>(crdt::Type::none)
                                              : type_of_key(client, Key(args.key, args.database()));
  if (!type) return report(name, type.error());
  const auto told =
      args.filter.field.empty() ? client.siblings(args.key) : client.siblings(args.key, args.filter.field);
  if (!told.done() && told.code == Errc::wrong_type && !names_value && args.filter.field.empty())
    return settle_selected(globals, *cluster, args.in_bulk(false));
  if (!told.done()) return report(name, place, told.outcome, told.code, told.message);
  const client::Siblings& siblings = told.value;
  if (siblings.values.empty() && !siblings.added)
    return report(name, {Errc::not_found,
                         place + (args.filter.field.empty() ? " holds no string" : " does not exist")});
  const auto choice = choose(globals, *cluster, args, siblings);
  if (!choice) return report(name, choice.error());
  if (is_settled(siblings) && !args.value)
    return done(globals, "nothing to resolve: " + place + " has one value");
  const auto resolution = resolution_of(args, siblings);
  if (!resolution) return report(name, resolution.error());
  if (!agreed(globals, args, plan_of(place, choice->value, siblings, resolution->replaces_all)))
    return kFailedStatus;
  Request write;
  write.key = Key(args.key, args.database());
  write.value = choice->value;
  write.expiry.kind = region::Expiry::Kind::keep;  // The kept value keeps its expiry time.
  Request over_types = write;
  write.op = Op::set_context;
  write.args = {resolution->context};
  if (!args.filter.field.empty()) write.args.push_back(args.filter.field);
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

void register_conflict_actions(CLI::App& conflicts, Globals& globals,
                               const std::shared_ptr<const ConflictFilter>& outer) {
  const auto add = [&](const char* name, const char* what, int (*run)(const Globals&, const Chosen&)) {
    CLI::App& command = add_command(conflicts, globals, name, what);
    auto args = std::make_shared<Chosen>();
    args->outer = outer;
    command.add_option("--region", args->region,
                       "Send the request to this region (default: the nearest region)");
    command.callback([&globals, args, run] { globals.exit_status = run(globals, *args); });
    return std::pair(&command, args);
  };
  const auto add_id = [](CLI::App& command, Chosen& args) {
    return command.add_option("ID", args.id, "The conflict's id, or a prefix of the id");
  };
  const auto add_selection = [](CLI::App& command, Chosen& args, const char* all) {
    command.add_flag("--all", args.all, all);
    add_conflict_filter(command, args.filter);
    command.add_flag("--dry-run", args.dry_run, "Only show what would be done");
    command.add_flag("-y,--yes", args.yes, "Do not ask for confirmation");
  };
  {
    const auto [command, args] =
        add("show", "Explain which writes caused a conflict, and where the values differ", run_show);
    args->only_reads = true;
    add_id(*command, *args)->required();
  }
  {
    const auto [command, args] =
        add("restore", "Restore the losing value of a conflict, or all lost values that a filter selects",
            run_restore);
    add_id(*command, *args);
    command->add_option(
        "--as", args->as,
        "Write the value to this new key in the same database, and leave the original key unchanged");
    add_selection(*command, *args, "Select all lost values");
  }
  {
    const auto [command, args] = add("drop", "Delete overwritten values from the conflict journal", run_drop);
    add_id(*command, *args);
    add_selection(*command, *args, "Select all lost values");
  }
  {
    const auto [command, args] = add("resolve",
                                     "Resolve the open conflicts of a key, or all that a filter selects "
                                     "(default: keep the winning values)",
                                     run_resolve);
    command->add_option("KEY", args->key, "The key, which is in database 0 unless you pass --database")
        ->each([chosen = args](const std::string&) { chosen->has_key = true; });
    CLI::Option* prefer =
        command->add_option("--prefer", args->prefer, "Keep the values that this region has written")
            ->type_name("REGION");
    command
        ->add_option("--merge", args->merge,
                     "Let this shell command merge the values, which it reads and answers as JSON lines")
        ->type_name("COMMAND")
        ->excludes(prefer);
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
    add_selection(*command, *args, "Select all open conflicts");
  }
}

}  // namespace atolldb::tools
