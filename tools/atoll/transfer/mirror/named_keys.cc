#include "tools/atoll/transfer/mirror/named_keys.h"

#include <algorithm>
#include <utility>

#include "region/rdb/entry.h"

namespace atolldb::tools::migration {
namespace {

// Each read of a large key takes one of the 64 snapshots that a node keeps.
constexpr size_t kNamedReadsMax = 56;
constexpr uint32_t kNamedAttemptsMax = 5;
constexpr size_t kSmallReadsStep = 8, kPostponedReadsMax = 8;
constexpr size_t kLightPageBytes = 16U << 10;

bool is_heavy_page(const region::Response& response) {
  size_t bytes = 0;
  for (const Bytes& value : response.values) bytes += value.size();
  return bytes > kLightPageBytes;
}

region::Request page_request(const Cluster& cluster, const backup::Selection& selection,
                             const Key& routing_key, Bytes cursor) {
  region::Request request =
      region::dump_request(routing_key, {std::move(cursor), selection.prefix, selection.database, 1});
  request.deadline_ms = cluster.retry_limit_ms();
  return request;
}

}  // namespace

// Small keys need no snapshot, so their window grows, which matters if a read has to cross sites. A key that
// turns out to be large is read again in the second step. After a few large keys, that step takes the rest.
Status NamedKeys::read(std::span<const Key> keys, const Visitor& visit) const {
  Calls calls(cluster_.client());
  const auto& placement = cluster_.topology().placement;
  const auto read_of = [&](size_t index) {
    const size_t partition = raw(placement.partition_of_key(keys[index]));
    return std::make_shared<Read>(Read{calls, visit, index, partition, {keys[index], drops_field_ttls_}});
  };
  std::vector<size_t> postponed;
  window_ = std::max(window_, kNamedReadsMax);
  const auto try_small = [&](const std::shared_ptr<Read>& one) {
    calls.start(page_request(cluster_, selection_, routing_keys_[one->partition],
                             region::dump_cursor_at(placement, one->content.key())),
                cluster_.region().id, [this, &postponed, one](region::Response&& response) {
                  const bool has_snapshot = response.found;
                  window_ = has_snapshot || is_heavy_page(response)
                                ? kNamedReadsMax
                                : std::min(window_ + kSmallReadsStep, window_max_);
                  if (!has_snapshot) return take(one, response);
                  postponed.push_back(one->index);
                  return ok();
                });
    return calls.run_until_at_most(window_ - 1);
  };
  Status status = ok();
  for (size_t index = 0; status && index < keys.size(); ++index) {
    if (rdb::unfit_of({keys[index].database(), keys[index].bytes()}))
      status = visit(index, {keys[index], drops_field_ttls_});
    else if (keys.size() > kNamedReadsMax && postponed.size() < kPostponedReadsMax)
      status = try_small(read_of(index));
    else
      postponed.push_back(index);
  }
  if (status) status = calls.run_until_at_most(0);
  for (size_t i = 0; status && i < postponed.size(); ++i) {
    status = begin(read_of(postponed[i]));
    if (status) status = calls.run_until_at_most(kNamedReadsMax - 1);
  }
  return status ? calls.run_until_at_most(0) : status;
}

Status NamedKeys::begin(const std::shared_ptr<Read>& read) const {
  if (read->attempts++ == kNamedAttemptsMax)
    return {Errc::unavailable, "cannot read the key " + backup::key_text(read->content.key()) +
                                   " in one state, because its coordinator keeps losing the key's snapshot"};
  if (std::exchange(read->snapshot, 0) != 0) read->content = {read->content.key(), drops_field_ttls_};
  ask(read, region::dump_cursor_at(cluster_.topology().placement, read->content.key()));
  return ok();
}

void NamedKeys::ask(const std::shared_ptr<Read>& read, Bytes cursor) const {
  read->calls.start(page_request(cluster_, selection_, routing_keys_[read->partition], std::move(cursor)),
                    cluster_.region().id,
                    [this, read](region::Response&& response) { return take(read, response); });
}

Status NamedKeys::take(const std::shared_ptr<Read>& read, const region::Response& response) const {
  if (response.outcome != region::Outcome::done)
    return backup::dump_failure(cluster_, selection_, read->partition, response);
  auto page = region::dump_page_of(response);
  if (!page) return page.error();
  if (read->snapshot != 0 && page->snapshot != read->snapshot) return begin(read);
  KeyContent& content = read->content;
  for (crdt::Piece& piece : page->pieces)
    if (Status added = piece.key == content.key() ? content.add(std::move(piece)) : ok(); !added)
      return added;
  const auto next = region::split_dump_cursor(page->next);
  if (!next || next->first != content.key()) return read->visit(read->index, std::move(content));
  read->snapshot = page->snapshot;
  ask(read, std::move(page->next));
  return ok();
}

}  // namespace atolldb::tools::migration
