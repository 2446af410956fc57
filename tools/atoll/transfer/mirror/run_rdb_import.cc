// `atoll import dump.rdb`: checks a whole RDB file, and then writes its keys.

#include <set>
#include <utility>

#include "region/rdb/rdb_file.h"
#include "tools/atoll/transfer/backup/run_import.h"
#include "tools/atoll/transfer/mirror/imports.h"
#include "tools/atoll/transfer/mirror/key_content.h"
#include "tools/atoll/transfer/redis/findings.h"

namespace atolldb::tools::migration {
namespace {

class RdbImport {
 public:
  RdbImport(const backup::Arguments& arguments, const ImportOptions& options, const backup::File& file)
      : arguments_(arguments), options_(options), file_(file) {}

  Status run() {
    if (Status checked = check(); !checked) return backup::unwritten(checked.error());
    const auto cluster = arguments_.connect();
    if (!cluster) return backup::unwritten(cluster.error());
    if (const size_t share = limits_of(*cluster).value_bytes_max; share < limits_.value_bytes_max) {
      limits_.value_bytes_max = share;
      if (Status checked = check(); !checked) return backup::unwritten(checked.error());
    }
    // A file does not record commands. Most programs that keep queues in lists use scripts or moves.
    if (!facts_.is_cluster_node)
      warn_if_spread(
          arguments_,
          file_.name() + (facts_.has_scripts ? " has scripts for EVAL"
                                             : " has lists, on which programs often run EVAL or LMOVE"),
          facts_.has_scripts ? databases_ : databases_with_lists_, cluster->topology().placement);
    const backup::Source source = [this](const backup::LineVisitor& visit) { return walk_lines(visit); };
    return backup::import_lines(arguments_, *cluster, file_.name(), source,
                                [this] { return Result<uint64_t>(skipped_); });
  }

 private:
  rdb::Input open() const {
    return {file_.size(),
            [this](uint64_t offset, size_t bytes, Bytes& out) { return file_.read(offset, bytes, out); }};
  }

  bool selects(const rdb::Entry& entry) const {
    const backup::Selection& selection = arguments_.selection;
    return selection.has_name(entry.name) && selection.has_database(entry.database);
  }

  void note_database(const crdt::Piece& piece) {
    databases_.insert(piece.key.database());
    if (piece.kind == crdt::Piece::Kind::list) databases_with_lists_.insert(piece.key.database());
  }

  Status check() {
    Findings findings;
    const auto facts = find(findings);
    if (!facts) return {facts.error().code, file_.name() + ": " + facts.error().message};
    if (!facts->has_checksum)
      arguments_.warn(file_.name() +
                      " has no checksum, so damage inside its keys and values would go unnoticed");
    if (facts->is_aof_base)
      arguments_.warn(file_.name() +
                      " is only the base of an append-only log, and lacks the later writes in the "
                      "log's .aof files; the file that SAVE writes has all data");
    if (facts->is_cluster_node)
      arguments_.warn(file_.name() +
                      " comes from one node of a Redis Cluster; import the file of every primary");
    facts_ = *facts;
    skipped_ = findings.keys();
    return findings.judge(arguments_, file_.name(), options_.skips_unsupported);
  }

  Result<rdb::RdbFacts> find(Findings& findings) {
    rdb::Input in = open();
    backup::Meter meter("checking");
    uint64_t key_offset = 0;
    bool has_pieces = false;
    const rdb::RdbVisitor visitor{.wants =
                                      [&](const rdb::Entry& entry) {
                                        key_offset = in.offset();
                                        has_pieces = false;
                                        meter.count_key();
                                        meter.advance(key_offset, file_.size());
                                        return selects(entry);
                                      },
                                  .piece =
                                      [&](crdt::Piece&& piece, bool) {
                                        note_database(piece);
                                        has_pieces = true;
                                        return ok();
                                      },
                                  .unfit =
                                      [&](const rdb::Entry* entry, const rdb::Unfit& unfit) {
                                        if (entry != nullptr || arguments_.selection.is_everything())
                                          findings.add(entry, unfit);
                                        if (entry != nullptr && has_pieces) partly_fit_.insert(key_offset);
                                      }};
    auto facts = rdb::walk_rdb(in, limits_, visitor);
    if (facts) meter.finish();
    return facts;
  }

  Status walk_lines(const backup::LineVisitor& visit) const {
    rdb::Input in = open();
    const rdb::RdbVisitor visitor{
        .wants =
            [&](const rdb::Entry& entry) { return selects(entry) && !partly_fit_.contains(in.offset()); },
        .piece =
            [&](crdt::Piece&& piece, bool more) {
              return visit({std::move(piece), more});
            },
        .unfit = [](const rdb::Entry*, const rdb::Unfit&) {}};
    const auto facts = rdb::walk_rdb(in, limits_, visitor);
    return facts ? ok() : facts.error();
  }

  const backup::Arguments& arguments_;
  const ImportOptions& options_;
  const backup::File& file_;
  rdb::Limits limits_{wall_now_ms()};  // The time stays the same, so that every walk yields the same lines.
  // The offsets of large keys whose first pieces Atoll could hold. Such a key is skipped whole.
  std::set<uint64_t> partly_fit_;
  uint64_t skipped_ = 0;
  rdb::RdbFacts facts_;
  std::set<uint64_t> databases_, databases_with_lists_;
};

}  // namespace

Status run_rdb_import(const backup::Arguments& arguments, const ImportOptions& options,
                      const backup::File& file) {
  return RdbImport(arguments, options, file).run();
}

}  // namespace atolldb::tools::migration
