#include "tools/atoll/transfer/cluster/load_steps.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "crdt/base/edited_line.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/sizes.h"
#include "crdt/types/streams/stream_items.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/prompt.h"
#include "tools/atoll/transfer/cluster/list_pieces.h"
#include "tools/atoll/transfer/cluster/plan.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kProbesInFlightMax = 1024;
// A cluster that has just started needs a moment to agree on its format version.
constexpr uint32_t kTypeProbeMsMax = 10'000;

// Removing no members changes nothing, and needs the right to write the key.
region::Request write_probe(const Cluster& cluster, Key key) {
  return {.op = region::Op::srem, .key = std::move(key), .deadline_ms = cluster.retry_limit_ms()};
}

// Fails unless a node has evaluated the probe. Any result but `forbidden` means that the user has the right.
Status check_judged(const Cluster& cluster, const region::Response& response) {
  const bool judged = response.outcome == region::Outcome::done || response.code == Errc::forbidden ||
                      response.code == Errc::invalid || response.code == Errc::wrong_type;
  if (judged) return ok();
  return {response.code, "cannot write in region " + cluster.region().name + ": " + response.message};
}

bool is_forbidden(const region::Response& response) {
  return response.outcome != region::Outcome::done && response.code == Errc::forbidden;
}

// A right names one key, or all keys with some prefix. Only a right to the whole prefix covers this key.
Result<bool> may_write_prefix(const Cluster& cluster, const Bytes& prefix) {
  const Bytes key = (prefix +
                     "\xff\x01"
                     "atoll")
                        .substr(0, is_long(prefix) ? kKeyBytesMax : kShortKeyBytesMax);
  const region::Response response = cluster.client().call(write_probe(cluster, key));
  if (Status judged = check_judged(cluster, response); !judged) return judged.error();
  return !is_forbidden(response);
}

// Nodes refuse sorted sets and lists until every node of all regions reads them.
Status check_ordered_types(const Cluster& cluster, const Key& key) {
  const region::Response response =
      cluster.client().call({.op = region::Op::zrem,
                             .key = key,
                             .deadline_ms = std::min(cluster.retry_limit_ms(), kTypeProbeMsMax)});
  if (check_judged(cluster, response)) return ok();
  return {response.code, "cannot write the sorted set or list " + key_text(key) + ": " + response.message};
}

// A node that does not know the operation says that it is invalid.
Status check_newer_types(const Cluster& cluster, const Key& key, region::Op probe, const char* what) {
  const region::Response response = cluster.client().call(
      {.op = probe, .key = key, .deadline_ms = std::min(cluster.retry_limit_ms(), kTypeProbeMsMax)});
  if (response.outcome == region::Outcome::done || is_forbidden(response)) return ok();
  return {response.code, "cannot write " + key_text(key) + ", which needs nodes that support " + what + ": " +
                             response.message};
}

// Long members come with the same format as long keys, so the probe's key is padded if it is short.
Status check_long_names(const Cluster& cluster, const Key& key) {
  Bytes padded = key.bytes();
  padded.resize(std::max(key.size(), kShortKeyBytesMax + 1));
  region::Request probe = write_probe(cluster, Key(std::move(padded), key.database()));
  probe.deadline_ms = std::min(probe.deadline_ms, kTypeProbeMsMax);
  const region::Response response = cluster.client().call(std::move(probe));
  if (response.outcome == region::Outcome::done || response.code != Errc::too_large)
    return check_judged(cluster, response);
  return {response.code, "cannot write " + key_text(key) +
                             ": keys of more than 480 bytes, and members or field names of more than 64 KiB, "
                             "can be used" +
                             region::kOnceAllSupport};
}

Status check_exact_form(const Cluster& cluster, const Key& key) {
  const Instant gives_up =
      monotonic_now() + Duration::millis(std::min(cluster.retry_limit_ms(), kTypeProbeMsMax));
  while (!has_exact_backups(cluster, key.bytes())) {
    if (monotonic_now() >= gives_up)
      return {Errc::version, "cannot write " + key_text(key) +
                                 ", whose conflicting values need version 0.7 on all nodes: start or upgrade "
                                 "the remaining nodes, or import the output of `atoll export --from`"};
    sleep_for(Duration::millis(100));
  }
  return ok();
}

bool is_saved_group(const crdt::PieceItem& item) {
  if (item.values.empty()) return false;
  const auto decoded = crdt::streams::decode_item(item.name, item.values.front().value);
  return decoded && std::holds_alternative<crdt::streams::Group>(*decoded);
}

// Returns an item whose name tells the version of the piece's items. The name is empty if they have none.
crdt::PieceItem item_of_version(const crdt::Piece& piece) {
  const std::optional<crdt::ListVersion> version = list_version_in(piece);
  if (!version) return {};
  const crdt::RowId id = version->row_at(version->middle()).id;
  return {.name = Bytes(id.data(), id.size())};
}

void print_tally(const Tally& tally) {
  std::cout << counted(tally[Fate::written], "key") << " written";
  for (const auto& [fate, text] :
       {std::pair(Fate::equal, "already equal"), std::pair(Fate::kept, "kept with other content"),
        std::pair(Fate::expired, "expired"), std::pair(Fate::deleted, "deleted"),
        std::pair(Fate::refused, "refused")})
    if (tally[fate] > 0) std::cout << ", " << tally[fate] << " " << text;
  std::cout << std::endl;
}

}  // namespace

bool await_other_regions(const Arguments& arguments, const Cluster& cluster, const Survey& survey) {
  if (cluster.topology().regions.size() == 1) return true;
  if (arguments.wait_seconds == 0) return false;
  const auto lagging = survey.witnesses.await_replication(1000 * arguments.wait_seconds);
  if (!lagging) {
    arguments.warn("cannot tell whether the other regions have the keys: " + lagging.error().message);
    return false;
  }
  for (const std::string& name : *lagging)
    arguments.warn("region " + name + " has not confirmed the keys within " +
                   std::to_string(arguments.wait_seconds) + " s; the keys are stored in region " +
                   cluster.region().name + ", and replicate without further help");
  if (lagging->empty() && !arguments.json) std::cout << "all regions have the keys\n";
  return lagging->empty();
}

bool Survey::add(const Line& line) {
  const crdt::Piece& piece = line.piece;
  const bool is_first = counter_.add(line);
  if (!line.is_restorable()) {
    ++(piece.state == crdt::Piece::State::hidden ? hidden : lost);
    return false;
  }
  const auto has_long_name = [](const crdt::PieceItem& item) {
    return item.name.size() > kShortElementBytesMax;
  };
  if (!long_name_key && (is_long(piece.key) || std::ranges::any_of(piece.items, has_long_name)))
    long_name_key = piece.key;
  if (!newer_key && (piece.kind == crdt::Piece::Kind::stream || has_field_ttls(piece))) newer_key = piece.key;
  if (!exact_key && needs_exact_form(piece)) exact_key = piece.key;
  if ((!is_first || line.more) && !piece.is_string() && needs_own_times(piece))
    with_own_times_.insert(piece.key);
  if (!is_first && is_key_expired_) --expired;
  is_key_expired_ = (is_first || is_key_expired_) && has_expired(piece, now_ms_);
  if (is_key_expired_) ++expired;
  const bool has_outlived_winner = is_past(piece.until_ms, now_ms_) && !has_expired(piece, now_ms_);
  expired_conflicts += std::ranges::count_if(piece.items, [&](const crdt::PieceItem& item) {
    return item.values.size() > 1 && item.expiries.empty() &&
           (is_past(item.until_ms, now_ms_) || (has_outlived_winner && !item.context.empty()));
  });
  if (!expired_conflict_key && expired_conflicts > 0) expired_conflict_key = piece.key;
  if (!is_first && piece.kind == crdt::Piece::Kind::stream)
    for (const crdt::PieceItem& item : piece.items)
      if (is_saved_group(item)) context_items_[{piece.key, piece.kind}].push_back(item);
  if ((!is_first || line.more) && line.is_shown() && list_version_in(piece))
    context_items_[{piece.key, piece.kind}] = {item_of_version(piece)};
  if (piece.kind == crdt::Piece::Kind::extents) {
    if (!extents_key) extents_key = piece.key;
    Bytes& hash = context_items_.try_emplace({piece.key, piece.kind}, 1).first->second.front().name;
    for (const crdt::PieceItem& item : piece.items)
      hash = crdt::to_hex(crdt::hash_of(hash + item.name, item.values.front().value));
  }
  if (!is_first) return false;
  if (!ordered_key && piece.kind >= crdt::Piece::Kind::zset) ordered_key = piece.key;
  if (keys() == 1) common_prefix = piece.key.bytes();
  common_prefix.erase(std::ranges::mismatch(common_prefix, piece.key.bytes()).in1, common_prefix.end());
  witnesses.add(piece.key);
  return true;
}

std::vector<crdt::PieceItem> Survey::context_items_for(const crdt::Piece& piece) const {
  if (const auto hash = context_items_.find({piece.key, piece.kind});
      piece.kind == crdt::Piece::Kind::extents && hash != context_items_.end())
    return hash->second;
  if (piece.kind == crdt::Piece::Kind::list && piece.state == crdt::Piece::State::shown) {
    const auto known = context_items_.find({piece.key, piece.kind});
    return known != context_items_.end() ? known->second : std::vector{item_of_version(piece)};
  }
  std::vector<crdt::PieceItem> groups;
  if (piece.kind != crdt::Piece::Kind::stream) return groups;
  std::ranges::copy_if(piece.items, std::back_inserter(groups), is_saved_group);
  if (const auto later = context_items_.find({piece.key, piece.kind}); later != context_items_.end())
    for (const crdt::PieceItem& group : later->second)
      if (groups.size() < crdt::kPieceItemsMax && std::ranges::count(groups, group) == 0)
        groups.push_back(group);
  return groups;
}

bool has_exact_backups(const Cluster& cluster, const Bytes& prefix) {
  region::Request probe = region::dump_request(Bytes(region::kExactReader), {.prefix = prefix});
  region::arg::DatabasePlusOne::set(probe, region::kAsksForExactForm);
  probe.deadline_ms = std::min(cluster.retry_limit_ms(), kTypeProbeMsMax);
  const region::Response response =
      cluster.client().call(std::move(probe), {std::nullopt, cluster.region().id});
  return response.outcome != region::Outcome::rejected || response.code != Errc::invalid;
}

size_t value_bytes_max(const Cluster& cluster) {
  return std::min(crdt::kValueBytesMax, crdt::kRowValuesBytesMax / cluster.topology().regions.size());
}

Status check_right_to_delete(const Cluster& cluster, const Bytes& prefix, const std::string& option) {
  const auto may = may_write_prefix(cluster, prefix);
  if (!may || *may) return may ? ok() : may.error();
  return {Errc::forbidden, "this user may not write " + Selection{prefix}.text() + ", which " + option +
                               " requires: authenticate with another --key, or use --prefix"};
}

Status check_write_rights(const Cluster& cluster, const Survey& survey, const Source& source) {
  if (survey.long_name_key)
    if (Status stored = check_long_names(cluster, *survey.long_name_key); !stored) return stored;
  const auto may = may_write_prefix(cluster, survey.common_prefix);
  if (!may) return may.error();
  if (survey.newer_key)
    if (Status stored = check_newer_types(cluster, *survey.newer_key, region::Op::add_piece,
                                          "streams and TTLs of fields");
        !stored)
      return stored;
  if (survey.extents_key)
    if (Status stored =
            check_newer_types(cluster, *survey.extents_key, region::Op::store_extents, "strings in pieces");
        !stored)
      return stored;
  if (survey.ordered_key)
    if (Status stored = check_ordered_types(cluster, *survey.ordered_key); !stored) return stored;
  if (survey.exact_key)
    if (Status stored = check_exact_form(cluster, *survey.exact_key); !stored) return stored;
  if (*may) return ok();
  Calls calls(cluster.client());
  Status walked = source([&](Line&& line) {
    if (!line.is_restorable()) return ok();
    const auto judge = [&cluster, key = line.piece.key](region::Response&& response) -> Status {
      if (!is_forbidden(response)) return check_judged(cluster, response);
      return {Errc::forbidden, "this user may not write the key " + key_text(key) +
                                   ": authenticate with another --key, or select fewer keys with --prefix"};
    };
    calls.start(write_probe(cluster, line.piece.key), cluster.region().id, judge);
    return calls.run_until_at_most(kProbesInFlightMax / key_weight(line.piece.key));
  });
  return walked ? calls.run_until_at_most(0) : walked;
}

void warn_of_unwritten(const Arguments& arguments, const Survey& survey) {
  if (survey.lost > 0)
    arguments.warn("skipping " + counted(survey.lost, "line") +
                   R"( with "state":"lost": records of the conflict journal are not written back)");
  if (survey.hidden > 0)
    arguments.warn(
        "skipping " + counted(survey.hidden, "line") +
        R"( with "state":"hidden": only a backup of format 4 can restore values that a conflict hides)");
  if (survey.expired_conflict_key)
    arguments.warn(
        "found " + counted(survey.expired_conflicts, "conflict") +
        " in hash fields or counters whose winning value has expired, first in the key " +
        key_text(*survey.expired_conflict_key) +
        ": other values or increments may have had longer TTLs, which older formats lack, so they are "
        "not written back; `atoll export --from` prints the saved values");
}

Status confirm(const Arguments& arguments) { return arguments.yes ? ok() : ask_to_go_on(arguments.json); }

Result<uint64_t> load(const Source& source, const Survey& survey, Loader& loader, Meter& meter,
                      const std::function<bool(KeyView)>& wanted) {
  KeyCounter counter;
  uint64_t skipped = 0;
  bool is_wanted = false;
  Status walked = source([&](Line&& line) {
    if (counter.add(line)) {
      if (Status ended = loader.end_key(); !ended) return ended;
      is_wanted = wanted(line.piece.key);
      skipped += is_wanted ? 0 : 1;
      meter.count_key();
    }
    meter.advance(counter.keys(), survey.keys());
    if (!line.is_restorable() || !is_wanted) return ok();
    line.piece.has_own_times |= !line.piece.is_string() && survey.has_own_times(line.piece.key);
    std::vector<crdt::PieceItem> context_items = survey.context_items_for(line.piece);
    return loader.put(std::move(line.piece), std::move(context_items));
  });
  if (walked) walked = loader.end_key();
  if (const Status finished = walked ? loader.finish() : walked; !finished) return finished.error();
  return skipped;
}

Error unwritten(const Error& error) { return {error.code, error.message + "\nNothing was written."}; }

Error interrupted(const Arguments& arguments, const Error& error) {
  return {error.code, error.message + "\nThe " + arguments.command +
                          " is incomplete. It is safe to run the same command again."};
}

void report_tally(const Arguments& arguments, const Tally& tally) {
  for (const std::string& warning : tally.warnings) arguments.warn(warning);
  if (!arguments.json) print_tally(tally);
}

Status end_load(const Arguments& arguments, const Survey& survey, const Tally& tally, bool replicated,
                JsonObject& object, const std::string& json) {
  object.number("written", tally[Fate::written]).number("equal", tally[Fate::equal]);
  object.number("kept", tally[Fate::kept]).number("expired", tally[Fate::expired]);
  object.number("deleted", tally[Fate::deleted]).number("refused", tally[Fate::refused]);
  object.number("hidden", survey.hidden).number("lost", survey.lost).flag("replicated", replicated).close();
  if (arguments.json) std::cout << json << "\n";
  if (tally[Fate::refused] == 0) return ok();
  return {Errc::refused, "the nodes have refused " + counted(tally[Fate::refused], "key")};
}

}  // namespace atolldb::tools::backup
