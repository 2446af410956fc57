// Drives one PartitionReader for each partition. A response reaches its reader only inside next(), so the
// readers' positions never run ahead of the pages that the program has got.

#include "client/feed.h"

#include <condition_variable>
#include <deque>
#include <mutex>

#include "client/internals.h"
#include "crdt/base/big_endian.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/types/streams/stream_items.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
#include "region/services/feed/partition_reader.h"

namespace atolldb::client {
namespace {

constexpr size_t kFeedPagesMax = 32;  // So many pages may be in flight, or wait for next().

Instant instant_of(std::chrono::steady_clock::time_point time) {
  return {std::chrono::nanoseconds(time.time_since_epoch()).count()};
}

// Returns false for the metadata of a stream.
bool fill_stream_entry(const crdt::PieceItem& item, FeedItem& out) {
  const auto decoded = crdt::streams::decode_item(item.name, out.value);
  const auto* entry = decoded ? std::get_if<crdt::streams::Entry>(&*decoded) : nullptr;
  if (entry == nullptr) return false;
  out.name = text_of(entry->id);
  out.value.clear();
  const std::vector<BytesView> words = crdt::streams::unpack_fields(entry->fields);
  for (size_t i = 0; i + 1 < words.size(); i += 2) out.fields.emplace_back(words[i], words[i + 1]);
  return true;
}

void add_feed_item(crdt::Piece::Kind kind, crdt::PieceItem&& item, FeedChange& change) {
  using enum crdt::Piece::Kind;
  const crdt::RowId id = region::row_id_of(kind, item.name);
  FeedItem out{.id = Bytes(id.data(), id.size()), .expires_ms = item.until_ms};
  if (kind == extents && crdt::is_length_item(item)) {
    change.length = crdt::length_in(item);
    return;
  }
  if (kind == extents) {
    out.offset = crdt::offset_of_slot(crdt::slot_of_item(item));
    out.value = crdt::plane_in(item).bytes();
  } else if (!item.values.empty()) {
    out.value = std::move(item.values.front().value);
  }
  if (kind == stream && !fill_stream_entry(item, out)) return;
  if (kind == set || kind == map || kind == zset) out.name = std::move(item.name);
  change.items.push_back(std::move(out));
}

// The public enumerators have the numbers that the feed sends.
FeedChange feed_change_of(region::Change&& change) {
  crdt::Piece& piece = change.piece;
  FeedChange out{.kind = static_cast<FeedChange::Kind>(change.kind),
                 .database = piece.key.database(),
                 .key = std::move(piece.key).bytes()};
  if (out.kind == FeedChange::Kind::deleted || out.kind == FeedChange::Kind::changed) return out;
  out.type = static_cast<FeedChange::Type>(piece.kind);
  out.expires_ms = piece.until_ms;
  out.has_more = change.continues;
  for (const crdt::RowId& id : change.removed) out.removed.emplace_back(id.data(), id.size());
  for (crdt::PieceItem& item : piece.items) {
    if (piece.kind != crdt::Piece::Kind::string) {
      add_feed_item(piece.kind, std::move(item), out);
    } else if (!item.values.empty()) {
      out.value = std::move(item.values.front().value);
      for (size_t i = 1; i < item.values.size(); ++i)
        out.siblings.push_back({std::move(item.values[i].value), item.values[i].until_ms});
    }
  }
  return out;
}

std::optional<FeedPage> feed_page_of(region::FeedStep&& step) {
  if (step.reset.empty() && step.changes.empty() && (!step.complete || step.is_idle)) return std::nullopt;
  FeedPage page{raw(step.partition), std::string(step.reset), {}, step.complete, step.time_ms};
  for (region::Change& change : step.changes) page.changes.push_back(feed_change_of(std::move(change)));
  return page;
}

}  // namespace

class Feed::State {
 public:
  using Time = std::chrono::steady_clock::time_point;
  struct Partition {
    region::PartitionReader reader;
    bool is_asked = false, is_paused = false;
  };

  State(Client& client, const FeedOptions& options) : client_(client) {
    const topology::Topology& cluster = Internals::topology_of(client);
    const region::ReaderOptions wanted{.prefix = options.prefix,
                                       .database = options.database,
                                       .names_only = options.names_only,
                                       .whole_strings = true,
                                       .starts_now = options.from_now,
                                       .interval = Duration::millis(options.interval.count())};
    for (const Key& key : region::routing_keys(cluster.placement, entropy() >> 32, true))
      if (const PartitionId id = cluster.placement.partition_of_key(key);
          region::has_feed(cluster.placement, id, options.database))
        partitions.push_back({region::PartitionReader(cluster.digest, id, key, wanted)});
  }

  // Each partition's position follows its length.
  Status resume(BytesView position) {
    const Error misfit{Errc::invalid, "the position is damaged, or belongs to another cluster or database"};
    for (Partition& one : partitions) {
      if (position.size() < sizeof(uint64_t)) return misfit;
      const uint64_t size = read_big_endian(position.substr(0, sizeof size));
      position.remove_prefix(sizeof size);
      if (size > position.size()) return misfit;
      if (Status resumed = size == 0 ? ok() : one.reader.resume(position.substr(0, size)); !resumed)
        return resumed;
      position.remove_prefix(size);
    }
    return position.empty() ? ok() : misfit;
  }

  // Gives every partition the position of the present, so that no later change is skipped.
  Status start_now() {
    const Time end = end_of_wait(std::chrono::milliseconds(2 * client_.deadline_ms()));
    const auto pause_if_started = [](Partition& one) {
      return one.is_paused = one.is_paused || !one.reader.position().empty();
    };
    while (std::ranges::count_if(partitions, pause_if_started) < std::ssize(partitions)) {
      if (const auto stepped = step(end); !stepped) return stepped.error();
      if (std::chrono::steady_clock::now() >= end)
        return trouble().value_or(Error{Errc::timeout, "a partition has not answered in time"});
    }
    for (Partition& one : partitions) one.is_paused = false;
    return ok();
  }

  // Handles at most one response, and returns by `end`.
  Result<std::optional<FeedPage>> step(Time end) {
    Internals::check_may_wait(client_);
    const Time due = ask_due(std::chrono::steady_clock::now());
    std::unique_lock lock(inbox_->mutex);
    if (!inbox_->filled.wait_until(lock, std::min(due, end), [this] { return !inbox_->responses.empty(); }))
      return std::optional<FeedPage>();
    const auto [index, response] = std::move(inbox_->responses.front());
    inbox_->responses.pop_front();
    lock.unlock();
    --asked_;
    partitions[index].is_asked = false;
    auto received = partitions[index].reader.receive(response, instant_of(std::chrono::steady_clock::now()));
    if (!received) return received.error();
    std::optional<region::FeedStep>& found = *received;
    return found ? feed_page_of(*std::move(found)) : std::nullopt;
  }

  std::optional<Error> trouble() const {
    for (const Partition& one : partitions)
      if (one.reader.trouble()) return one.reader.trouble();
    return std::nullopt;
  }

  std::vector<Partition> partitions;

 private:
  // The callbacks share this, because they may outlive the feed.
  struct Inbox {
    std::mutex mutex;
    std::condition_variable filled;
    std::deque<std::pair<size_t, region::Response>> responses;  // by index of the partition
  };

  // Asks the partitions in turn, and returns when the next request is due.
  Time ask_due(Time now) {
    Time next = Time::max();
    for (size_t left = partitions.size(); left > 0 && asked_ < kFeedPagesMax; --left) {
      turn_ = (turn_ + 1) % partitions.size();
      const Partition& one = partitions[turn_];
      if (one.is_asked || one.is_paused) continue;
      if (one.reader.due() <= instant_of(now))
        ask(turn_, instant_of(now));
      else
        next = std::min(next, Time(std::chrono::nanoseconds(one.reader.due().ns)));
    }
    return next;
  }

  void ask(size_t index, Instant now) {
    region::Request request = partitions[index].reader.request(now);
    request.deadline_ms = client_.deadline_ms();
    partitions[index].is_asked = true;
    ++asked_;
    const Callback done = [inbox = inbox_, index](region::Response&& response) {
      const std::lock_guard lock(inbox->mutex);
      inbox->responses.emplace_back(index, std::move(response));
      inbox->filled.notify_one();
    };
    if (!client_.send(std::move(request), done))
      done(region::rejected(Errc::busy, "the client has reached its limit of requests in flight"));
  }

  Client& client_;
  const std::shared_ptr<Inbox> inbox_ = std::make_shared<Inbox>();
  size_t asked_ = 0, turn_ = 0;
};

Feed::Feed(std::unique_ptr<State> state) : state_(std::move(state)) {}
Feed::Feed(Feed&& other) noexcept = default;
Feed& Feed::operator=(Feed&& other) noexcept = default;
Feed::~Feed() = default;

Result<Feed> Feed::open(Client& client, const FeedOptions& options, BytesView position) {
  if (options.database >= kDatabases) return {Errc::invalid, "found another database, expected 0 to 15"};
  auto state = std::make_unique<State>(client, options);
  if (const Status resumed = position.empty() ? ok() : state->resume(position); !resumed)
    return resumed.error();
  if (const Status started = options.from_now ? state->start_now() : ok(); !started) return started.error();
  return Feed(std::move(state));
}

Reply<std::optional<FeedPage>> Feed::next(std::chrono::milliseconds timeout) {
  for (const auto end = end_of_wait(timeout);;) {
    auto page = state_->step(end);
    if (!page) return rejection<std::optional<FeedPage>>(page.error());
    if (*page || std::chrono::steady_clock::now() >= end) return {.value = *std::move(page)};
  }
}

Bytes Feed::position() const {
  Bytes out;
  for (const State::Partition& one : state_->partitions) {
    const Bytes position = one.reader.position();
    append_big_endian(out, uint64_t{position.size()});
    out += position;
  }
  return out;
}

std::optional<Error> Feed::trouble() const { return state_->trouble(); }

}  // namespace atolldb::client
