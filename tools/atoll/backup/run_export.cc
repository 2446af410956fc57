// `atoll export`: prints the keys of a cluster or of a backup as JSON lines.

#include "tools/atoll/backup/arguments.h"
#include "tools/atoll/backup/dump.h"
#include "tools/atoll/backup/format/folder.h"
#include "tools/atoll/backup/format/json_writer.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kFlushAfterBytes = 64u << 10;

Status export_cluster(const Arguments& arguments, Meter& meter, const LineVisitor& print) {
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  for (const std::string& sentence : cluster->cut_off_regions()) arguments.warn(sentence);
  const auto token =
      dump(*cluster, arguments.selection, meter, print,
           {.warn = [&arguments](const std::string& text) { arguments.warn(text); }, .keeps_groups = true});
  return token ? ok() : token.error();
}

Status export_backup(const Arguments& arguments, Meter& meter, const LineVisitor& print) {
  const auto chosen = choose_backup(arguments.path, arguments.before_ms);
  if (!chosen) return chosen.error();
  Status walked = chosen->chain.walk([&](Line&& line) {
    meter.advance_to(line.piece.hash);
    if (!arguments.selection.has(line.piece.key)) return ok();
    meter.admit(line.piece.items.size());
    if (!line.more) meter.count_key();
    return print(std::move(line));
  });
  if (walked) meter.finish();
  return walked;
}

}  // namespace

Status run_export(const Arguments& arguments) {
  auto out = File::standard_output();
  if (!out) return out.error();
  std::string text;
  const auto print = [&](Line&& line) {
    append_line(text, line, LineForm::exported);
    text += '\n';
    return text.size() < kFlushAfterBytes ? ok() : out->write(std::exchange(text, {}));
  };
  Meter meter("exporting", arguments.rate, isatty(STDOUT_FILENO) == 1 ? Meter::Shown::no : Meter::Shown::yes);
  Status status = (arguments.path.empty() ? export_cluster : export_backup)(arguments, meter, print);
  if (status) status = out->write(text);
  if (status) status = out->sync();
  if (status || out->size() == 0) return status;
  return {status.error().code, status.error().message + "; the export is incomplete"};
}

}  // namespace atolldb::tools::backup
