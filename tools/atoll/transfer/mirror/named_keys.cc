#include "tools/atoll/transfer/mirror/named_keys.h"

#include <utility>

#include "region/rdb/entry.h"

namespace atolldb::tools::migration {
namespace {

// Each read of a large key takes one of the 64 snapshots that a node keeps.
constexpr size_t kNamedReadsMax = 56;
constexpr uint32_t kNamedAttemptsMax = 5;

}  // namespace

Status NamedKeys::read(std::span<const Key> keys, const Visitor& visit) const {
  Calls calls(cluster_.client());
  for (size_t index = 0; index < keys.size(); ++index) {
    const Key& key = keys[index];
    const size_t partition = raw(cluster_.topology().placement.partition_of_key(key));
    const auto one = std::make_shared<Read>(Read{calls, visit, index, partition, {key, drops_field_ttls_}});
    const bool can_exist = !rdb::unfit_of({key.database(), key.bytes()});
    if (Status begun = can_exist ? begin(one) : visit(index, std::move(one->content)); !begun) return begun;
    if (Status ran = calls.run_until_at_most(kNamedReadsMax - 1); !ran) return ran;
  }
  return calls.run_until_at_most(0);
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
  region::Request request = region::dump_request(
      routing_keys_[read->partition], {std::move(cursor), selection_.prefix, selection_.database, 1});
  request.deadline_ms = cluster_.retry_limit_ms();
  read->calls.start(std::move(request), cluster_.region().id,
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
