// Adds the options of a DatabaseChoice to a command line.

#include <CLI/CLI.hpp>

#include "tools/atoll/base/database_choice.h"

namespace atolldb::tools {

void DatabaseChoice::add_options(CLI::App& command) {
  command
      .add_option(
          "--cache", caches,
          "Make database N, by default 0, a cache of this size, such as 20GiB or 1=512mb (repeatable)")
      ->type_name("[N=]SIZE")
      ->allow_extra_args(false);
  command
      .add_option("--deletes-win", deletes_win,
                  "Let no concurrent write undo a delete in this database (repeatable)")
      ->type_name("N")
      ->delimiter(',')
      ->allow_extra_args(false);
}

}  // namespace atolldb::tools
