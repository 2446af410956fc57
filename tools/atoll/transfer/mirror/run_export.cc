// `atoll export`: prints the keys of a cluster or of a backup as JSON lines, or writes them to an RDB file.

#include <unistd.h>

#include <cstdio>
#include <filesystem>

#include "tools/atoll/transfer/backup/choose_source.h"
#include "tools/atoll/transfer/cluster/audit.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/files/downloads.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/whole_strings.h"
#include "tools/atoll/transfer/mirror/exports.h"

namespace atolldb::tools::migration {
namespace {

using backup::Arguments;
using backup::File;
using backup::Line;
using backup::LineVisitor;
using backup::Meter;

constexpr size_t kFlushAfterBytes = 64u << 10;

Status export_cluster(const Arguments& arguments, Meter& meter, bool whole_strings,
                      const LineVisitor& print) {
  const auto cluster = arguments.connect();
  if (!cluster) return cluster.error();
  for (const std::string& sentence : cluster->cut_off_regions()) arguments.warn(sentence);
  backup::KeyCounter counter;
  const auto count_and_print = [&](Line&& line) {
    counter.add(line);
    return print(std::move(line));
  };
  const auto token = dump(*cluster, arguments.selection, meter, count_and_print,
                          {.warn = [&arguments](const std::string& text) { arguments.warn(text); },
                           .keeps_groups = true,
                           .whole_strings = whole_strings});
  backup::record_deed(*cluster, arguments.selection, audit::Kind::exported,
                      "export of " + counted(counter.keys(), "key"), token);
  return token ? ok() : token.error();
}

Status export_backup(const Arguments& arguments, Meter& meter, const LineVisitor& print) {
  const backup::DownloadKeeper downloads([&arguments](const std::string& text) { arguments.warn(text); });
  const auto chosen = backup::choose_source(arguments);
  if (!chosen) return chosen.error();
  if (const auto caches = chosen->chain.left_out(); caches.any() && arguments.selection.databases().all())
    arguments.warn("this backup has left out " + backup::caches_text(caches));
  if (const auto& header = chosen->chain.newest().envelope().header; header.from_feed && !header.is_exact)
    arguments.warn(
        "this backup is from the change feed, so changed keys lack their hidden values and conflict records, "
        "and changed strings in pieces lack their siblings");
  else if (header.from_feed)
    arguments.warn("this backup is from the change feed, so changed keys lack their conflict records");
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

Status export_lines(const Arguments& arguments, Meter& meter, bool whole_strings, const LineVisitor& print) {
  bool has_keys = false;
  const LineVisitor visit = [&](Line&& line) {
    has_keys |= line.is_shown();
    arguments.map.move_to_target(line.piece.key);
    return print(std::move(line));
  };
  Status exported = arguments.path.empty() ? export_cluster(arguments, meter, whole_strings, visit)
                                           : export_backup(arguments, meter, visit);
  if (exported && !has_keys) arguments.warn("found no key to export");
  return exported;
}

// Writes one RDB file. The file gets its end mark only after all keys have been read.
class RdbExport {
 public:
  RdbExport(const Arguments& arguments, const ExportOptions& options, File& out)
      : arguments_(arguments), options_(options), out_(out), writer_(options.format) {}

  Status write() {
    Meter meter("exporting", arguments_.rate);
    const LineVisitor visit =
        join_lines(options_.drops_field_ttls, [this](KeyContent&& key) { return add(key); });
    if (Status read = export_lines(arguments_, meter, false, visit); !read) return read;
    const Status written = out_.write(writer_.finish());
    return written ? out_.sync() : written;
  }

  void report(std::ostream& to, const std::string& name) const {
    tally_.warn(arguments_);
    std::string json;
    backup::JsonObject object(json);
    tally_.describe(object).number("bytes", out_.size()).close();
    to << (arguments_.json ? json : counted(tally_.keys, "key") + " written to " + name) << "\n";
  }

 private:
  Status add(KeyContent& key) {
    if (key.outline().has_field_ttls() && options_.format == rdb::Format::redis_7_0)
      return {Errc::refused, "the hash " + backup::key_text(key.key()) +
                                 " has fields with TTLs, which Redis 7.0 lacks: pass --rdb-for redis-7.4, "
                                 "--rdb-for valkey-9 or --drop-field-ttls"};
    if (Status fitted = key.fit_to_redis(options_.skips_unsupported, options_.size_form); !fitted)
      return fitted;
    tally_.add(key);
    if (!key.exists()) return ok();
    if (key.outline().kind >= crdt::Piece::Kind::stream) {
      const Result<Bytes> payload = key.drain_to_payload();
      if (!payload) return payload.error();
      writer_.add_payload(key.key(), key.outline().until_ms, *payload);
      return flush_if_full();
    }
    writer_.begin_key(key.key(), key.outline());
    return key.drain([this](crdt::Piece&& piece) {
      const Status added = writer_.add_items(piece);
      return added ? flush_if_full() : added;
    });
  }

  Status flush_if_full() {
    if (writer_.buffered_bytes() < kFlushAfterBytes) return ok();
    out_.start_write_back();
    return out_.write(writer_.take());
  }

  const Arguments& arguments_;
  const ExportOptions& options_;
  File& out_;
  rdb::FileWriter writer_;
  Tally tally_;
};

Status check_rdb_path(const std::string& path, bool replaces) {
  std::error_code ignored;
  const auto status = std::filesystem::symlink_status(path, ignored);
  if (!std::filesystem::exists(status)) return ok();
  if (!std::filesystem::is_regular_file(status))
    return {Errc::invalid,
            path + " is not a regular file: pass the name of a file, or - for standard output"};
  return replaces ? ok() : Error{Errc::refused, path + " exists: pass --replace to overwrite it"};
}

Status print_rdb(const Arguments& arguments, const ExportOptions& options) {
  auto out = File::standard_output();
  if (!out) return out.error();
  RdbExport rdb(arguments, options, *out);
  if (const Status written = rdb.write(); !written)
    return {written.error().code, written.error().message + "\nThe export is incomplete."};
  rdb.report(std::cerr, out->name());
  return ok();
}

}  // namespace

Status run_rdb_export(const Arguments& arguments, const ExportOptions& options) {
  const std::string& path = options.rdb_path;
  if (path == "-") return print_rdb(arguments, options);
  if (Status checked = check_rdb_path(path, arguments.replace); !checked) return checked;
  const std::string partial = path + ".partial-" + std::to_string(wall_now_ms());
  auto out = File::create(partial, 0600);
  if (!out) return out.error();
  RdbExport rdb(arguments, options, *out);
  Status status = rdb.write();
  if (status) status = check_rdb_path(path, arguments.replace);
  if (status && std::rename(partial.c_str(), path.c_str()) != 0)
    status = backup::system_error("create", path);
  if (!status) {
    ::unlink(partial.c_str());
    return {status.error().code, status.error().message + "\n" + path + " was not written."};
  }
  status = backup::sync_folder(std::filesystem::path(path).replace_filename("."));
  if (status) rdb.report(std::cout, path);
  return status;
}

Status run_json_export(const Arguments& arguments, const ExportOptions& options) {
  auto out = File::standard_output();
  if (!out) return out.error();
  std::string text;
  const auto print = [&](Line&& line) {
    append_line(text, line, backup::LineForm::exported);
    text += '\n';
    return text.size() < kFlushAfterBytes ? ok() : out->write(std::exchange(text, {}));
  };
  Meter meter("exporting", arguments.rate, isatty(STDOUT_FILENO) == 1 ? Meter::Shown::no : Meter::Shown::yes);
  Status status = export_lines(arguments, meter, !options.prints_pieces,
                               options.prints_pieces ? print : backup::join_strings(print));
  if (status) status = out->write(text);
  if (status) status = out->sync();
  if (status || out->size() == 0) return status;
  return {status.error().code, status.error().message + "; the export is incomplete"};
}

}  // namespace atolldb::tools::migration
