// Parses the options --prefix and --database of restores, imports and exports.

#include "tools/atoll/base/database_choice.h"
#include "tools/atoll/transfer/cluster/backup_command.h"

namespace atolldb::tools {
namespace {

uint8_t database_in_option(const std::string& number, const std::string& word) {
  if (const auto parsed = parse_database_number(number)) return *parsed;
  throw CLI::ValidationError(
      "--database", "found \"" + printable(word) + "\", expected a number from 0 to 15, or two as in 0:1");
}

void select_databases(const std::vector<std::string>& words, backup::Arguments& arguments) {
  backup::DatabaseSet sources, targets;
  for (const std::string& word : words) {
    const size_t colon = word.find(':');
    const uint8_t source = database_in_option(word.substr(0, colon), word);
    const uint8_t target =
        colon == std::string::npos ? source : database_in_option(word.substr(colon + 1), word);
    if (sources[source])
      throw CLI::ValidationError("--database", "found the source's database " + std::to_string(source) +
                                                   " twice, expected each database once");
    if (targets[target])
      throw CLI::ValidationError(
          "--database",
          "found database " + std::to_string(target) + " as the target of both " +
              std::to_string(arguments.map.source_of(target)) + " and " + std::to_string(source) +
              ", expected a separate target for each, because keys of the same name would collide");
    sources.set(source);
    targets.set(target);
    arguments.map.add(source, target);
  }
  arguments.selection = backup::Selection::of(arguments.selection.prefixes(), sources);
}

// CLI11 would split a value such as "[a,b]" for a vector, and would take "{}" for an empty vector.
CLI::Option* add_repeatable(CLI::App& app, const std::string& name, const std::string& about,
                            std::function<void(const std::vector<std::string>&)> take) {
  const CLI::callback_t callback = [take = std::move(take)](const CLI::results_t& words) {
    take(words);
    return true;
  };
  return app.add_option(name, callback, about)->take_all();
}

}  // namespace

void BackupCommand::add_selection_options(Selects selects) {
  backup::Arguments& into = arguments();
  if (selects == Selects::one) {
    app.add_option("--prefix", into.selection.prefix, "Only keys with this prefix");
    return add_database_filter(app, into.selection.database);
  }
  add_repeatable(app, "--prefix", "Only keys with this prefix; may be repeated", [&into](const auto& words) {
    std::vector<Bytes> prefixes = words;
    if (prefixes == std::vector<Bytes>{"{}", "%%"}) prefixes.pop_back();  // CLI11 appends this separator.
    into.selection = backup::Selection::of(std::move(prefixes), into.selection.databases());
  })->type_name("TEXT");
  add_repeatable(
      app, "--database",
      "Only keys of database N, which are written to database M; may be repeated (default: all databases)",
      [&into](const auto& words) { select_databases(words, into); })
      ->type_name("N[:M]");
}

}  // namespace atolldb::tools
