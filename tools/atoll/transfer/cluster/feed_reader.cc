#include "tools/atoll/transfer/cluster/feed_reader.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "crdt/encoding/fields.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/transfer/cluster/dump.h"

namespace atolldb::tools::feed {
namespace {

constexpr uint8_t kCursorsVersion = 1;
// Each page occupies its coordinator's event loop, and the pages of a dump are always full.
constexpr size_t kPagesInFlight = 32, kDumpsInFlight = 4;
// A request that has taken this long no longer counts toward those limits, because its partition may be
// unavailable. The total number of requests bounds the memory.
constexpr Duration kSlowAfter = Duration::millis(100);
constexpr size_t kRequestsMax = 512;

}  // namespace

// The content of FeedReader::cursors() (docs/internals/formats/cursors.md).
struct SavedCursors {
  Bytes cluster_name, cluster_digest, prefix;
  uint8_t database = kDatabases;  // kDatabases selects all databases.
  std::vector<Bytes> positions;

  backup::Selection selection() const {
    return {prefix, database == kDatabases ? std::nullopt : std::optional(database)};
  }
  void fields(auto& io) { io(cluster_name, cluster_digest, prefix, database, positions); }
};

// Each partition is in `waiting_`, or in the `ready` set of a window, or has a request in flight. During a
// round of cuts or a barrier, it may also be in `paused_`.
class FeedReader::Impl {
 public:
  Impl(const Cluster& cluster, const region::ReaderOptions& options)
      : cluster_(cluster),
        selection_{options.prefix, options.database},
        skipped_(options.skipped_databases),
        calls_(cluster.client()) {
    for (Key& key : backup::own_routing_keys(cluster, options.whole_strings, options.exact)) {
      const PartitionId id{static_cast<uint16_t>(partitions_++)};
      if (!region::has_feed(cluster.topology().placement, id, options.database)) continue;
      waiting_.emplace(Instant(), followed_.size());
      followed_.push_back(
          {id, region::PartitionReader(cluster.topology().digest, id, std::move(key), options)});
    }
  }

  Status resume(BytesView bytes) {
    const Error damaged{Errc::invalid, "the cursor is damaged"};
    crdt::Reader in(region::without_checksum(bytes).value_or(BytesView()));
    const size_t elements = in.array();
    if (in.uint() != kCursorsVersion && in.ok())
      return {Errc::invalid, "the cursor is from a newer version of `atoll`"};
    SavedCursors saved;
    if (!crdt::decode_typed(in, elements, saved) || !in.done()) return damaged;
    if (saved.cluster_digest != cluster_.topology().digest)
      return {Errc::invalid, "the cursor belongs to another cluster, whose name is \"" +
                                 printable(saved.cluster_name) + "\""};
    if (saved.selection() != selection_)
      return {Errc::invalid,
              "found a cursor for " + saved.selection().text() + ", expected one for " + selection_.text()};
    if (saved.positions.size() != followed_.size()) return damaged;
    for (size_t i = 0; i < followed_.size(); ++i)
      if (!followed_[i].reader.resume(saved.positions[i])) return damaged;
    return ok();
  }

  Bytes encode(Bytes (region::PartitionReader::*position)() const) const {
    SavedCursors saved{cluster_.topology().cluster,
                       cluster_.topology().digest,
                       selection_.prefix,
                       selection_.database.value_or(kDatabases),
                       {}};
    for (const Followed& partition : followed_) saved.positions.push_back((partition.reader.*position)());
    Bytes bytes;
    crdt::encode_typed(kCursorsVersion, saved, bytes);
    return region::with_checksum(std::move(bytes));
  }

  Status poll(const FeedSink& sink, Duration wait) {
    if (Status alive = cluster_.check_alive(); !alive) return alive;
    sink_ = &sink;
    const Instant now = monotonic_now();
    if (cuts_ && cuts_->advance(now)) reschedule();
    return calls_.run_arrived(std::min(wait, ask_due(now) - now));
  }

  void hurry() {
    hurried_at_ = monotonic_now();
    reschedule();
  }

 private:
  friend class FeedReader;

  using Queue = std::set<std::pair<Instant, size_t>>;  // The number is an index of `followed_`.
  struct Window {
    size_t size;
    Queue ready = {}, recent = {};  // `recent` has the requests in flight that are not slow yet.
  };
  struct Followed {
    PartitionId id;
    region::PartitionReader reader;
    std::optional<Instant> complete_at = {}, troubled_since = {};
  };

  void reschedule() {
    for (const auto& [due, index] : std::exchange(waiting_, {})) schedule(index);
    for (const size_t index : std::exchange(paused_, {})) schedule(index);
  }

  void schedule(size_t index) {
    if (cuts_ && cuts_->is_paused(index)) return paused_.push_back(index);
    const Followed& partition = followed_[index];
    const bool hurries =
        !partition.reader.trouble() && (partition.complete_at < hurried_at_ || (cuts_ && cuts_->hurries()));
    waiting_.emplace(hurries ? std::min(partition.reader.due(), monotonic_now()) : partition.reader.due(),
                     index);
  }

  // Returns the time at which further requests can start even if no response arrives.
  Instant ask_due(Instant now) {
    while (!waiting_.empty() && waiting_.begin()->first <= now) {
      const auto [due, index] = waiting_.extract(waiting_.begin()).value();
      const region::PartitionReader& reader = followed_[index].reader;
      // Dumps go in the order of their partitions, so that few resets are unfinished at a time.
      if (reader.is_dumping())
        dumps_.ready.emplace(reader.trouble() ? due : Instant(), index);
      else
        pages_.ready.emplace(due, index);
    }
    const Instant next = std::min(fill(pages_, now), fill(dumps_, now));
    return waiting_.empty() ? next : std::min(next, waiting_.begin()->first);
  }

  Instant fill(Window& window, Instant now) {
    window.recent.erase(window.recent.begin(), window.recent.upper_bound({now - kSlowAfter, SIZE_MAX}));
    // The requests for a cut must all be at their coordinators by its time, and writes wait during a barrier.
    const bool sends_all = cuts_ && cuts_->is_urgent() && &window == &pages_;
    // The pass before a barrier has to be short even for a distant reader of thousands of partitions.
    const size_t size = cuts_ && cuts_->hurries() && &window == &pages_ ? kRequestsMax : window.size;
    while (!window.ready.empty() && (sends_all || (window.recent.size() < size && in_flight_ < kRequestsMax)))
      ask(window, window.ready.extract(window.ready.begin()).value().second, now);
    return window.ready.empty() || window.recent.empty() ? Instant::never()
                                                         : window.recent.begin()->first + kSlowAfter;
  }

  void ask(Window& window, size_t index, Instant now) {
    region::PartitionReader& reader = followed_[index].reader;
    if (!reader.trouble()) window.recent.emplace(now, index);
    ++in_flight_;
    const bool is_plain = !cuts_ || reader.is_dumping();
    const crdt::Hlc asked_cut = is_plain ? crdt::Hlc() : cuts_->cut();
    const region::HoldStep hold = is_plain ? region::HoldStep() : cuts_->hold_step(index);
    calls_.start(reader.request(now, asked_cut, hold), cluster_.region().id,
                 [this, &window, index, now, asked_cut, hold](region::Response&& response) {
                   window.recent.erase({now, index});
                   --in_flight_;
                   Status taken = ok();
                   if (hold.begins_ms != 0)
                     cuts_->note_hold(index, response);
                   else if (asked_cut == crdt::Hlc())
                     taken = take(index, now, {}, response);
                   else
                     taken = take_cut(index, now, asked_cut, std::move(response));
                   schedule(index);
                   return taken;
                 });
  }

  Status take_cut(size_t index, Instant asked_at, crdt::Hlc asked_cut, region::Response&& response) {
    for (const region::Response& page : region::split_pages(std::move(response)))
      if (Status taken = take(index, asked_at, asked_cut, page); !taken) return taken;
    return ok();
  }

  Status take(size_t index, Instant asked_at, crdt::Hlc asked_cut, const region::Response& response) {
    Followed& partition = followed_[index];
    auto received = partition.reader.receive(response, monotonic_now());
    if (!received && received.error().code == Errc::forbidden)
      return backup::dump_failure(cluster_, selection_, raw(partition.id), response);
    if (!received) return received.error();
    std::optional<region::FeedStep>& step = *received;
    if (!partition.reader.trouble())
      partition.troubled_since.reset();
    else if (!partition.troubled_since)
      partition.troubled_since = asked_at;
    if (step && !step->reset.empty()) partition.complete_at.reset();
    if (step && step->complete) partition.complete_at = asked_at;
    if (cuts_ && step && !step->reset.empty()) cuts_->note_reset(index);
    if (cuts_ && step && step->complete)
      cuts_->note_complete(index, asked_cut, region::cut_state_of(response), monotonic_now());
    if (!step) return ok();
    std::erase_if(step->changes,
                  [this](const auto& change) { return skipped_[change.piece.key.database()]; });
    return (*sink_)(std::move(*step));
  }

  std::optional<Error> trouble(Duration span, Errc code) const {
    const Instant limit = monotonic_now() - span;
    size_t count = 0;
    std::string first, why;
    for (const Followed& partition : followed_) {
      const std::optional<Error>& error = partition.reader.trouble();
      if (!error || error->code != code) continue;
      ++count;
      if (!first.empty() || partition.troubled_since > limit) continue;
      first = std::to_string(raw(partition.id));
      why = error->message;
    }
    if (first.empty()) return std::nullopt;
    return Error{code, "cannot read the changes of partition " + first +
                           (count > 1 ? " and " + std::to_string(count - 1) + " more" : "") + " in region " +
                           cluster_.region().name + ": " + why};
  }

  const Cluster& cluster_;
  const backup::Selection selection_;
  const backup::DatabaseSet skipped_;
  Calls calls_;
  std::vector<Followed> followed_;
  uint32_t partitions_ = 0;
  Queue waiting_;
  std::optional<region::CutRounds> cuts_;
  std::vector<size_t> paused_;
  Window pages_{kPagesInFlight}, dumps_{kDumpsInFlight};
  size_t in_flight_ = 0;
  Instant hurried_at_;
  const FeedSink* sink_ = nullptr;  // This is valid during poll().
};

FeedReader::FeedReader(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
FeedReader::FeedReader(FeedReader&&) noexcept = default;
FeedReader& FeedReader::operator=(FeedReader&&) noexcept = default;
FeedReader::~FeedReader() = default;

Result<FeedReader> FeedReader::open(const Cluster& cluster, const region::ReaderOptions& options,
                                    BytesView cursors) {
  auto impl = std::make_unique<Impl>(cluster, options);
  if (!cursors.empty())
    if (Status resumed = impl->resume(cursors); !resumed) return resumed.error();
  return FeedReader(std::move(impl));
}

Result<Bytes> FeedReader::present_cursors(const Cluster& cluster, region::ReaderOptions options) {
  options.starts_now = true;
  Impl impl(cluster, options);
  for (Impl::Followed& partition : impl.followed_) {
    region::Request request = partition.reader.request({});
    request.deadline_ms = cluster.retry_limit_ms();
    impl.calls_.start(std::move(request), cluster.region().id, [&](region::Response&& response) -> Status {
      const auto step = partition.reader.receive(response, {});
      if (!step && step.error().code != Errc::forbidden) return step.error();
      return step && *step ? ok()
                           : backup::dump_failure(cluster, impl.selection_, raw(partition.id), response);
    });
    if (Status ran = impl.calls_.run_until_at_most(kRequestsMax); !ran) return ran.error();
  }
  if (Status ran = impl.calls_.run_until_at_most(0); !ran) return ran.error();
  return impl.encode(&region::PartitionReader::position);
}

Status FeedReader::poll(const FeedSink& sink, Duration wait) { return impl_->poll(sink, wait); }

void FeedReader::hurry() { impl_->hurry(); }

void FeedReader::seek_whole_transactions() { impl_->cuts_.emplace(impl_->followed_.size()); }

bool FeedReader::has_whole_transactions() const { return impl_->cuts_ && impl_->cuts_->is_whole(); }

region::CutRounds& FeedReader::cuts() {
  ensure(impl_->cuts_.has_value(), "the reader seeks whole transactions");
  return *impl_->cuts_;
}

Status FeedReader::catch_up(const FeedSink& sink) {
  hurry();
  while (complete_until() < impl_->hurried_at_) {
    if (Status polled = poll(sink, Duration::seconds(1)); !polled) return polled;
    if (Status checked = check_progress(); !checked) return checked;
  }
  return ok();
}

std::optional<Instant> FeedReader::complete_until() const {
  std::optional<Instant> until = Instant::never();
  for (const Impl::Followed& partition : impl_->followed_) until = std::min(until, partition.complete_at);
  return until;
}

std::optional<Error> FeedReader::trouble(Duration span) const {
  auto unavailable = impl_->trouble(span, Errc::unavailable);
  return unavailable ? unavailable : impl_->trouble(span, Errc::behind);
}

Status FeedReader::check_progress() const {
  const auto error = impl_->trouble(Duration::millis(impl_->cluster_.retry_limit_ms()), Errc::unavailable);
  return error ? *error : ok();
}

Bytes FeedReader::cursors() const { return impl_->encode(&region::PartitionReader::position); }

Bytes FeedReader::replay_cursors() const { return impl_->encode(&region::PartitionReader::replay_position); }

void FeedReader::mark_saved() {
  for (Impl::Followed& partition : impl_->followed_) partition.reader.mark_saved();
}

uint32_t FeedReader::partitions() const { return impl_->partitions_; }

}  // namespace atolldb::tools::feed
