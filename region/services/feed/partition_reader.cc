#include "region/services/feed/partition_reader.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/causality/floors.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/fields.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"

namespace atolldb::region {
namespace {

constexpr uint8_t kPositionVersion = 1;
constexpr Duration kReaderPause = Duration::millis(250);
// A reader that has had a page outlasts a node that briefly lacks the latest topology or users file.
constexpr int kRefusalsTolerated = 12;

std::optional<FeedStep> no_step() { return std::nullopt; }

// Returns the error of a failed request unless a repetition may succeed.
std::optional<Error> final_error_of(const Response& response, bool has_cursor) {
  if (is_unknown_operation(response))
    return Error{Errc::version,
                 "found nodes of a version without a change feed: upgrade all nodes, and then set feed_hours "
                 "in the topology's [defaults]"};
  // A cursor proves that the cluster has a feed, although a node on a new disk may not know that yet.
  if (!has_cursor && response.code == Errc::unavailable && !is_outage(response))
    return Error{response.code, response.message};
  for (const Errc code : {Errc::invalid, Errc::forbidden, Errc::version, Errc::too_large})
    if (response.outcome == Outcome::rejected && response.code == code) return Error{code, response.message};
  return std::nullopt;
}

bool drops_items_for_now(const Change& change) {
  return change.kind == Change::Kind::whole && change.continues;
}

void keep_names_only(std::vector<Change>& changes) {
  std::erase_if(changes, [](const Change& change) { return change.kind != Change::Kind::whole; });
  for (Change& change : changes)
    change = {Change::Kind::named, {.key = std::move(change.piece.key), .hash = change.piece.hash}};
}

// A coordinator accepts a cursor only if its version vector covers the cursor's. That proves nothing for the
// updates beneath a floor whose fold the reader has skipped, because a floor also covers lost updates. Only
// the coordinator can vouch for those. A repair can drop rows without changing the version vector.
Status compare_cursors(BytesView previous, const ChangePage& page, FeedStep& step) {
  const auto earlier = decode_feed_cursor(previous), later = decode_feed_cursor(page.cursor);
  if (!earlier || !later) return earlier ? later.error() : earlier.error();
  const crdt::DotSet new_floors = crdt::minus(crdt::floors_of(later->done), crdt::floors_of(earlier->done));
  step.has_moved = earlier->node != later->node;
  step.has_folded = !new_floors.empty();
  step.may_hide_loss =
      page.reset == ResetCause::repaired ||
      (page.reset != ResetCause::none && !page.has_all_shown && new_floors.intersects(earlier->shown));
  return ok();
}

}  // namespace

bool has_feed(const Placement& placement, PartitionId partition, std::optional<uint8_t> database) {
  return database ? placement.may_hold(partition, *database)
                  : placement.first_database_in(partition).has_value();
}

Bytes with_checksum(Bytes bytes) {
  append_big_endian(bytes, crdt::hash_of(bytes, {}).low);
  return bytes;
}

std::optional<BytesView> without_checksum(BytesView bytes) {
  if (bytes.size() < sizeof(uint64_t)) return std::nullopt;
  const BytesView content = bytes.substr(0, bytes.size() - sizeof(uint64_t));
  if (read_big_endian(bytes.substr(content.size())) != crdt::hash_of(content, {}).low) return std::nullopt;
  return content;
}

struct PartitionReader::SavedPosition {
  uint64_t scope = 0;
  Position at;
  void fields(auto& io) {
    io(scope, at.stage, at.cursor, at.is_complete);
    io.behind(at.is_in_reset(), at.epoch, at.time_ms, at.dump_cursor, at.open_kind, at.open_until_ms);
  }
};

PartitionReader::PartitionReader(BytesView cluster_digest, PartitionId partition, Key routing_key,
                                 ReaderOptions options)
    : scope_(feed_scope(cluster_digest, partition, options.prefix, options.database)),
      partition_(partition),
      routing_key_(std::move(routing_key)),
      options_(std::move(options)) {}

Bytes PartitionReader::encode_position(const Position& position) const {
  if (position.stage == Stage::fresh) return {};
  Bytes bytes;
  crdt::encode_typed(kPositionVersion, SavedPosition{scope_, position}, bytes);
  return with_checksum(std::move(bytes));
}

Status PartitionReader::resume(BytesView position) {
  SavedPosition saved{scope_, {}};
  if (!position.empty()) {
    crdt::Reader in(without_checksum(position).value_or(BytesView()));
    const size_t elements = in.array();
    if (in.uint() != kPositionVersion || !crdt::decode_typed(in, elements, saved) || !in.done() ||
        saved.at.stage > Stage::interrupted || saved.at.open_kind < crdt::Piece::Kind::string ||
        saved.at.open_kind > crdt::Piece::Kind::extents)
      return {Errc::invalid, "found a damaged cursor, expected the cursor of the previous page"};
  }
  // The coordinator checks the scope of a feed's cursor, but not that of a dump's cursor.
  if (saved.scope != scope_)
    return {Errc::invalid,
            "found the cursor of another partition, prefix, database or cluster, expected the cursor of the "
            "previous page"};
  at_ = std::move(saved.at);
  if (at_.is_in_reset() && !(options_.resumes_resets && options_.dumps)) at_ = {Stage::interrupted};
  mark_saved();
  return ok();
}

Bytes PartitionReader::position() const { return encode_position(at_); }

// The replay must come from a coordinator that has everything that the copy may have seen. During a reset,
// the saved epoch ensures that.
Bytes PartitionReader::replay_position() const {
  if (!can_replay_) return encode_position({Stage::interrupted});
  if (saved_.stage != Stage::following || saved_.cursor == at_.cursor) return encode_position(saved_);
  auto earlier = decode_feed_cursor(saved_.cursor);
  const auto later = decode_feed_cursor(at_.cursor);
  if (!earlier || !later) return encode_position({Stage::interrupted});
  earlier->shown.join(later->shown);
  earlier->time_ms = later->time_ms;
  earlier->node = {};  // The copy does not match any coordinator's order of updates.
  return encode_position({Stage::following, encode(*earlier), saved_.is_complete});
}

void PartitionReader::mark_saved() {
  saved_ = at_;
  can_replay_ = true;
}

bool PartitionReader::is_dumping() const {
  if (at_.stage == Stage::fresh && options_.starts_now) return false;
  return options_.dumps && at_.stage != Stage::following && at_.stage != Stage::dumped;
}

Request PartitionReader::request(Instant now, crdt::Hlc cut, HoldStep hold) {
  asked_at_ = now;
  Request out =
      at_.stage == Stage::dumping
          ? dump_request(routing_key_, {at_.dump_cursor, options_.prefix, options_.database,
                                        std::min(options_.page_size, kDumpKeysMax)})
          : changes_request(routing_key_, {at_.cursor, options_.prefix, options_.database,
                                           options_.names_only, options_.page_size, cut, false,
                                           options_.borrows_index, options_.skipped_databases, hold});
  out.session = true;
  return out;
}

Result<std::optional<FeedStep>> PartitionReader::receive(const Response& response, Instant now) {
  due_ = now;
  trouble_.reset();
  if (response.outcome != Outcome::done) {
    if (auto error = final_error_of(response, at_.stage != Stage::fresh); error && refusals_left_-- <= 0)
      return std::move(*error);
    retry({Errc::unavailable, response.message}, now);
    return no_step();
  }
  refusals_left_ = kRefusalsTolerated;
  if (at_.is_in_reset() && response.epoch != at_.epoch) {
    at_ = {Stage::interrupted};
    return no_step();
  }
  return at_.stage == Stage::dumping ? take_dump(response) : take_changes(response, now);
}

Result<std::optional<FeedStep>> PartitionReader::take_changes(const Response& response, Instant now) {
  auto page = change_page_of(response);
  if (!page) return page.error();
  if (page->behind) {
    wait_for_region(now);
    return no_step();
  }
  behind_since_.reset();
  FeedStep step{.partition = partition_,
                .changes = std::move(page->changes),
                .complete = page->complete,
                .time_ms = page->time_ms,
                .token = std::move(page->token),
                .asked_at = asked_at_};
  if (!options_.dumps && !at_.cursor.empty())
    if (Status compared = compare_cursors(at_.cursor, *page, step); !compared) return compared.error();
  at_.cursor = std::move(page->cursor);
  if (at_.stage == Stage::fresh && options_.starts_now) {
    at_.stage = Stage::following;
    at_.is_complete = true;
    mark_saved();
  } else if (page->reset != ResetCause::none) {
    begin_reset(page->reset, response.epoch, step);
  } else {
    const bool is_unchanged = at_.is_complete && step.changes.empty();
    step.is_idle = step.complete && is_unchanged;
    at_ = {Stage::following, std::move(at_.cursor), step.complete || is_unchanged};
    // Another coordinator might report only some items of such a key.
    if (std::ranges::any_of(step.changes, drops_items_for_now)) can_replay_ = false;
    if (step.complete) due_ = asked_at_ + options_.interval;
  }
  return std::optional(std::move(step));
}

void PartitionReader::begin_reset(ResetCause cause, const Epoch& epoch, FeedStep& step) {
  step.reset = to_string(cause);
  if (at_.stage == Stage::behind) step.reset = "behind";
  if (at_.stage == Stage::interrupted) step.reset = "interrupted";
  step.ends_reset = !options_.dumps;
  at_ = {.stage = options_.dumps ? Stage::dumping : Stage::following,
         .cursor = std::move(at_.cursor),
         .epoch = epoch,
         .time_ms = step.time_ms};
  can_replay_ = false;
}

// Returns a change without items for the collection that the next page of the dump continues. That page may
// have no items of the collection, and must end its series nevertheless.
std::optional<Change> PartitionReader::rest_of_open_key() const {
  const auto cursor = split_dump_cursor(at_.dump_cursor);
  if (!cursor || at_.open_kind == crdt::Piece::Kind::string) return std::nullopt;
  return Change{Change::Kind::items,
                {.key = Key(cursor->first),
                 .hash = read_big_endian(BytesView(at_.dump_cursor).substr(0, sizeof(uint64_t))),
                 .kind = at_.open_kind,
                 .until_ms = at_.open_until_ms}};
}

// The pages of a key need not show one state, because the feed reports every change since the reset began.
Result<std::optional<FeedStep>> PartitionReader::take_dump(const Response& response) {
  auto page = dump_page_of(response);
  if (!page) return page.error();
  FeedStep step{.partition = partition_,
                .ends_reset = page->next.empty(),
                .time_ms = at_.time_ms,
                .token = response.token,
                .asked_at = asked_at_};
  std::vector<Change>& changes = step.changes;
  if (auto rest = rest_of_open_key()) changes.push_back(std::move(*rest));
  std::vector<Change> hidden;
  // A page has at most one shown piece of each key.
  for (crdt::Piece& piece : page->pieces) {
    if (!piece.is_restorable()) continue;
    if (piece.state == crdt::Piece::State::hidden)
      hidden.push_back({Change::Kind::items, std::move(piece)});
    else if (!changes.empty() && changes.back().piece.key == piece.key &&
             changes.back().piece.kind == piece.kind)
      changes.back().piece = std::move(piece);
    else
      changes.push_back({Change::Kind::whole, std::move(piece)});
  }
  at_.open_kind = crdt::Piece::Kind::string;
  const auto next = split_dump_cursor(page->next);
  if (next && page->ends_within_key() && !changes.empty() &&
      KeyView(changes.back().piece.key) == next->first) {
    at_.open_kind = changes.back().piece.kind;
    at_.open_until_ms = changes.back().piece.until_ms;
    changes.back().continues = at_.open_kind != crdt::Piece::Kind::string;
  }
  std::ranges::move(hidden, std::back_inserter(changes));
  at_.dump_cursor = std::move(page->next);
  if (step.ends_reset) at_.stage = Stage::dumped;
  if (options_.names_only) keep_names_only(changes);
  return std::optional(std::move(step));
}

void PartitionReader::wait_for_region(Instant now) {
  if (!behind_since_) behind_since_ = now;
  if (now - *behind_since_ >= options_.behind_limit)
    at_ = {Stage::behind};
  else
    retry({Errc::behind, "the region lacks updates that the reader has already seen"}, now);
}

void PartitionReader::retry(Error trouble, Instant now) {
  trouble_ = std::move(trouble);
  due_ = now + kReaderPause;
}

}  // namespace atolldb::region
