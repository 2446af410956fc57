#include "tools/atoll/transfer/cluster/loader.h"

#include <algorithm>
#include <random>
#include <utility>

#include "crdt/base/causes.h"
#include "crdt/causality/hlc.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/list_ids.h"
#include "crdt/types/streams/stream_items.h"
#include "region/request/request_backup.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::backup {
namespace {

using crdt::PutBackMode;
using crdt::PutBackResult;

// A coordinator that works through many more rows at once seems dead to its peers.
constexpr size_t kJobsMax = 1024, kRowsMax = 4096, kBytesMax = 8u << 20;
constexpr size_t kWarningsMax = 100;
// Nodes refuse a timestamp that is more than a day ahead of their clock.
constexpr uint64_t kStampAheadMsMax = 3'600'000;
constexpr Duration kAttemptMin = Duration::millis(50);

// Replaces unusable timestamps with ones that keep the values' order. A person may have left the timestamps
// out, and a node with a wrong clock may have made one that lies far in the future.
void repair_stamps(std::vector<crdt::PieceValue>& values, uint64_t time_ms, uint64_t stamp_ms_max) {
  bool usable = true;
  for (size_t i = 0; i < values.size(); ++i) {
    const uint64_t stamp = values[i].stamp, winner = values.front().stamp;
    usable = usable && crdt::Hlc{stamp}.wall_ms() <= stamp_ms_max &&
             (i == 0 || (stamp != 0 && (winner == 0 || stamp <= winner)));
  }
  if (usable) return;
  for (size_t i = 0; i < values.size(); ++i) values[i].stamp = crdt::Hlc::from_wall(time_ms).value - i;
}

// Gives the items of a list positions if they have none. `before` counts the items of the list's earlier
// pieces. Returns that count for the next piece, or 0 if nothing was numbered.
uint64_t number_items(crdt::Piece& piece, uint64_t before) {
  if (piece.kind != crdt::Piece::Kind::list || piece.items.empty() || !piece.items.front().name.empty())
    return 0;
  for (crdt::PieceItem& item : piece.items) {
    const crdt::RowId id = crdt::imported_list_id(before++);
    item.name.assign(id.data(), id.size());
  }
  return before;
}

// Counts the items that add to the collection's size, and cannot expire by themselves.
uint64_t count_lasting_items(const crdt::Piece& piece) {
  return static_cast<uint64_t>(std::ranges::count_if(piece.items, [&piece](const crdt::PieceItem& item) {
    if (piece.has_own_times &&
        (piece.state != crdt::Piece::State::shown || expiry_of(piece, item, 0).key_ms != 0))
      return false;
    if (piece.kind != crdt::Piece::Kind::stream) return item.until_ms == 0;
    crdt::RowId row{};
    return item.name.copy(row.data(), row.size()) == row.size() && crdt::streams::is_entry(row);
  }));
}

bool continues_extents(const crdt::Piece& piece) {
  return piece.kind == crdt::Piece::Kind::extents && !piece.items.empty() &&
         !crdt::is_length_item(piece.items.front());
}

region::Op size_operation(crdt::Piece::Kind kind) {
  if (kind == crdt::Piece::Kind::set) return region::Op::scard;
  if (kind == crdt::Piece::Kind::map) return region::Op::hlen;
  if (kind == crdt::Piece::Kind::zset) return region::Op::zcard;
  return kind == crdt::Piece::Kind::list ? region::Op::llen : region::Op::xlen;
}

Fate fate_of(PutBackResult result) {
  if (result == PutBackResult::equal) return Fate::equal;
  if (result == PutBackResult::differs || result == PutBackResult::other_list) return Fate::kept;
  return result == PutBackResult::expired ? Fate::expired : Fate::written;
}

bool concerns_one_key(Errc code) {
  return code == Errc::invalid || code == Errc::wrong_type || code == Errc::overflow ||
         code == Errc::too_large;
}

}  // namespace

bool may_pass(Errc code) {
  return code == Errc::busy || code == Errc::full || code == Errc::unavailable || code == Errc::behind ||
         code == Errc::timeout;
}

Loader::Loader(const Cluster& cluster, Options options, Meter& meter)
    : cluster_(cluster),
      options_(std::move(options)),
      stamp_ms_max_(wall_now_ms() + kStampAheadMsMax),
      meter_(meter),
      calls_(cluster.client()) {}

PutBackMode Loader::adding_mode(const Job& job) const {
  if (job.numbered > 0) return PutBackMode::same_list;
  return options_.trusts_contexts[job.put.piece.key.database()] || options_.is_rebuilt
             ? PutBackMode::beneath_increments
             : PutBackMode::missing;
}

Status Loader::put(crdt::Piece&& piece, std::vector<crdt::PieceItem> context_items) {
  if (piece.state == crdt::Piece::State::hidden && !continues_extents(piece))
    if (Status ended = put_held(true); !ended) return ended;
  if (piece.kind != crdt::Piece::Kind::extents) return put_now(std::move(piece), std::move(context_items));
  if (held_.items.empty())
    portion_ = {context_items.empty()
                    ? std::to_string(wall_now_ms()) + ":" + std::to_string(std::random_device()())
                    : std::move(context_items.front().name)};
  if (piece.state == crdt::Piece::State::hidden || piece.is_bitmap) {
    uint64_t& stamp = piece.items.front().values.front().stamp;
    if (held_.items.empty()) portion_.string += std::to_string(string_stamp_ = stamp);
    stamp = string_stamp_;
  }
  Status sent = put_held(false);
  held_ = std::move(piece);
  return sent;
}

bool Loader::is_cached(const Job& job) const {
  return cluster_.topology().cache_bytes_max(job.put.piece.key.database()) > 0;
}

Status Loader::end_key() {
  if (!held_.items.empty()) return put_held(true);
  if (!last_ || last_->items_before == 0 || last_->put.piece.is_string() || !is_cached(*last_)) return ok();
  if (Status ran = calls_.run_until([this] { return last_->is_done; }); !ran) return ran;
  const JobPointer last = std::exchange(last_, nullptr);
  return last->counted == Fate::written ? remove_remnant(*last) : ok();
}

Status Loader::remove_remnant(const Job& last) {
  const Key& key = last.put.piece.key;
  const auto ask = [&](region::Op op) {
    return cluster_.client().call({.op = op, .key = key, .deadline_ms = cluster_.retry_limit_ms()},
                                  {std::nullopt, cluster_.region().id});
  };
  region::Response response = ask(size_operation(last.put.piece.kind));
  if (response.outcome == region::Outcome::done && std::cmp_less(response.number, last.size_min)) {
    warn(last, "has lost items while it was loaded into a cache, so the rest of it is deleted");
    response = ask(region::Op::del);
  }
  if (response.outcome == region::Outcome::done || response.code == Errc::wrong_type) return ok();
  const Error error = cluster_.failure(response);
  return {error.code, "the cache may have evicted a part of the key " + key_text(key) + ": " + error.message};
}

Status Loader::put_held(bool is_last) {
  if (held_.items.empty()) return ok();
  portion_.is_last = is_last;
  std::vector context_items{portion_.item()};
  portion_.items_before += held_.items.size();
  return put_now(std::exchange(held_, {}), std::move(context_items));
}

Status Loader::put_now(crdt::Piece&& piece, std::vector<crdt::PieceItem> context_items) {
  const auto job = std::make_shared<Job>();
  const bool continues = last_ && last_->put.piece.key == piece.key;
  job->numbered = number_items(piece, continues ? last_->numbered : 0);
  job->put = {std::move(piece), PutBackMode::replace, options_.time_ms, std::move(context_items)};
  if (!options_.replaces) job->put.mode = adding_mode(*job);
  job->rows = job->put.piece.items.size();
  job->bytes = job->put.piece.key.size();
  job->size_min = (continues ? last_->size_min : 0) + count_lasting_items(job->put.piece);
  for (const crdt::PieceItem& item : job->put.context_items) job->bytes += value_bytes(item);
  job->newest_ms = continues ? last_->newest_ms : options_.time_ms;
  for (crdt::PieceItem& item : job->put.piece.items) {
    if (!options_.trusts_contexts[job->put.piece.key.database()]) item.context.clear();
    repair_stamps(item.values, options_.time_ms, stamp_ms_max_);
    for (const crdt::PieceValue& value : item.values)
      job->newest_ms = std::max(job->newest_ms, crdt::Hlc{value.stamp}.wall_ms());
    job->has_context |= !item.context.empty();
    job->bytes += item.name.size() + value_bytes(item);
  }
  if (continues) {
    if (Status ran = calls_.run_until([this] { return last_->is_done; }); !ran) return ran;
    // Writing the items that follow a refused piece would leave a gap in the list.
    if (last_->is_other_list || (job->numbered > 0 && last_->counted == Fate::refused)) return ok();
    if (last_->may_replace_late)
      warn(*job,
           "was being replaced when a node stopped answering. If that node was only paused, its late write "
           "may still remove items of the key: run the command again when all nodes are up");
    job->counted = last_->counted;
    job->items_before = last_->items_before + last_->rows;
    job->front = last_->front;
    if (last_->has_further_items && job->put.piece.state == crdt::Piece::State::shown) {
      --tally_[Fate::kept];
      ++tally_[job->counted.emplace(Fate::equal)];
    }
    job->put.mode = continues_extents(job->put.piece) ? last_->put.mode : adding_mode(*job);
  }
  return job->put.piece.state != crdt::Piece::State::hidden || place_hidden(*job, continues) ? start(job)
                                                                                             : ok();
}

// Returns false if the hidden piece is left out, because the key has kept other content.
bool Loader::place_hidden(Job& job, bool continues) const {
  crdt::Piece& piece = job.put.piece;
  const bool follows_uncovered = continues && last_->is_uncovered && last_->put.piece.kind == piece.kind;
  job.is_uncovered = job.front == Front::expired ||
                     (follows_uncovered && (job.front == Front::refused || continues_extents(piece)));
  if (job.is_uncovered) piece.state = crdt::Piece::State::shown;
  job.put.time_ms = job.newest_ms;
  return job.is_uncovered || job.front == Front::present;
}

Status Loader::remove(KeyView key) {
  const auto job = std::make_shared<Job>();
  job->put.piece.key = Key(key);
  return start(job);
}

Status Loader::finish() { return calls_.run_until_at_most(0); }

Status Loader::start(const JobPointer& job) {
  const auto has_room = [&] {
    return jobs_ == 0 ||
           (jobs_ < kJobsMax && rows_ + job->rows <= kRowsMax && bytes_ + job->bytes <= kBytesMax);
  };
  meter_.admit(job->rows);
  if (Status ran = calls_.run_until(has_room); !ran) return ran;
  ++jobs_;
  rows_ += job->rows;
  bytes_ += job->bytes;
  last_ = job;
  send(job);
  return ok();
}

void Loader::send(const JobPointer& job) {
  region::Request request = job->deletes() ? region::Request{.op = region::Op::del, .key = job->put.piece.key}
                                           : region::put_back_request(job->put);
  if (options_.on_unanswered && !job->deletes()) request.op = region::Op::put_back_conditionally;
  if (job->has_context && !job->deletes()) request.token = options_.token;
  request.deadline_ms = region::default_deadline_ms(request);
  job->attempt_began = monotonic_now();
  job->attempt_ends = job->attempt_began + Duration::millis(request.deadline_ms);
  calls_.start(std::move(request), cluster_.region().id, [this, job](region::Response&& response) {
    return response.outcome == region::Outcome::done ? take_result(job, response)
                                                     : take_failure(job, response);
  });
}

Status Loader::take_result(const JobPointer& job, const region::Response& response) {
  if (job->deletes()) {
    // If the key was absent already, the expired replacement has changed nothing.
    const bool was_absent = job->put.mode == PutBackMode::replace && response.number == 0;
    if (response.number > 0 && options_.on_update) options_.on_update(job->put.piece.key);
    return end(*job, was_absent ? Fate::expired : Fate::deleted);
  }
  const auto result = region::put_back_result_of(response);
  if (!result) return result.error();
  if ((*result == PutBackResult::written || *result == PutBackResult::again) && options_.on_update)
    options_.on_update(job->put.piece.key);
  job->is_other_list = *result == PutBackResult::other_list;
  if (*result == PutBackResult::again) {
    if (++job->sibling_rounds > 2 * crdt::kSiblingsMax) return refuse(*job, "clients keep overwriting it");
    job->put.mode = adding_mode(*job);
  } else if (*result == PutBackResult::expired && job->put.mode == PutBackMode::replace) {
    job->put.piece.items.clear();  // The replacement of the key has expired, so the key must be gone.
  } else if (options_.is_rebuilt && drop_contexts(*job, response.values)) {
    job->sibling_rounds += *result == PutBackResult::written ? 1 : 0;
  } else {
    return end_with(*job, *result, response);
  }
  send(job);
  return ok();
}

// Without a context, existing increments are added to the whole saved sum. Returns whether anything changed.
bool Loader::drop_contexts(Job& job, const std::vector<Bytes>& names) {
  bool has_changed = false;
  for (crdt::PieceItem& item : job.put.piece.items)
    if (std::ranges::count(names, item.name) > 0) has_changed |= !std::exchange(item.context, {}).empty();
  return has_changed;
}

Status Loader::end_with(Job& job, PutBackResult result, const region::Response& response) {
  if (!response.values.empty()) {
    const bool is_string = job.put.piece.kind == crdt::Piece::Kind::string;
    return refuse(
        job, "the saved number" + (is_string ? "" : " of \"" + printable(response.values.front()) + "\"") +
                 " cannot be added to the increments that the cluster has. The sum would not be a "
                 "valid integer, or the node cannot tell which of those increments the backup includes. " +
                 (options_.is_rebuilt ? ""
                                      : "If all regions have lost their disks since the backup, run the same "
                                        "command with --rebuilt. ") +
                 "`atoll export --from` prints the saved number, and --replace restores it without the later "
                 "increments");
  }
  const Fate fate = job.sibling_rounds > 0 ? Fate::written : fate_of(result);
  if (fate == Fate::equal) job.front = Front::present;
  job.has_further_items = fate == Fate::equal && !job.is_uncovered && job.counted.value_or(fate) <= fate &&
                          region::collection_size_of(response).value_or(0) > job.items_before + job.rows;
  return end(job, job.has_further_items ? Fate::kept : fate);
}

Status Loader::take_failure(const JobPointer& job, const region::Response& response) {
  const Error error = cluster_.failure(response);
  const bool is_unknown = response.outcome == region::Outcome::unknown;
  // A node refuses a further piece of a string whose staged pieces are gone. No part of that string is
  // visible.
  const bool lacks_room = response.cause == cause::kOutOfMemory;
  const bool lacks_pieces = !lacks_room && error.code == Errc::invalid && job->items_before > 0 &&
                            job->put.piece.kind == crdt::Piece::Kind::extents;
  // A cache that spares keys must not lose them, so its lack of room ends the load.
  const bool may_lose_key = !cluster_.topology().spares_keys_without_ttl(job->put.piece.key.database());
  if (is_cached(*job) && (lacks_pieces || (lacks_room && may_lose_key))) {
    warn(*job, "counts as evicted from its cache: " + error.message);
    return end(*job, Fate::written);
  }
  if (!is_unknown && !lacks_room && concerns_one_key(error.code)) return refuse(*job, error.message);
  if (is_unknown && options_.on_unanswered) options_.on_unanswered(job->put.piece.key);
  const Instant now = monotonic_now();
  job->gives_up = std::min(job->gives_up, now + Duration::millis(cluster_.retry_limit_ms()));
  if ((!is_unknown && !may_pass(error.code)) || now >= job->gives_up)
    return {error.code, "cannot write the key " + key_text(job->put.piece.key) + " in region " +
                            cluster_.region().name + ": " + error.message};
  // An unanswered replacement may still be waiting at some node. If it overtook the key's later pieces, it
  // would delete them. The retry therefore waits until the attempt has timed out.
  const bool may_come_late = is_unknown && job->put.mode == PutBackMode::replace;
  job->may_replace_late |= may_come_late && !options_.on_unanswered;
  const Instant due = may_come_late ? job->attempt_ends : job->attempt_began + kAttemptMin;
  if (due > now) sleep_for(due - now);
  send(job);
  return ok();
}

void Loader::warn(const Job& job, const std::string& problem) {
  if (tally_.warnings.size() < kWarningsMax)
    tally_.warnings.push_back("the key " + key_text(job.put.piece.key) + " " + problem);
}

Status Loader::refuse(Job& job, const std::string& reason) {
  if (job.counted != Fate::refused) warn(job, "was refused: " + reason);
  return end(job, Fate::refused);
}

Status Loader::end(Job& job, Fate fate) {
  if (fate != Fate::expired && fate != Fate::deleted)
    job.front = std::max(job.front, fate == Fate::written ? Front::present : Front::refused);
  if (job.counted) {
    --tally_[*job.counted];
    // The earlier pieces of a string have only been staged.
    const bool is_void = job.is_other_list && job.put.piece.kind == crdt::Piece::Kind::extents;
    if (!is_void && (*job.counted != Fate::deleted || fate != Fate::written))
      fate = std::max(fate, *job.counted);
  }
  ++tally_[fate];
  job.counted = fate;
  job.is_done = true;
  --jobs_;
  rows_ -= job.rows;
  bytes_ -= job.bytes;
  return ok();
}

}  // namespace atolldb::tools::backup
