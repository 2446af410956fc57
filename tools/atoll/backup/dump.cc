#include "tools/atoll/backup/dump.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "region/request/request_backup.h"
#include "tools/atoll/backup/calls.h"

namespace atolldb::tools::backup {
namespace {

// Each page occupies its coordinator's event loop, so more pages in flight would delay other clients.
constexpr uint32_t kPartitionsInFlight = 3;

// Yields the pages of all partitions in order. While the caller works on a page, the next page of that
// partition and the first pages of the following partitions are already in flight.
class Pages {
 public:
  Pages(const Cluster& cluster, const Selection& selection, Meter& meter, uint32_t page_keys)
      : cluster_(cluster),
        selection_(selection),
        meter_(meter),
        page_keys_(page_keys),
        calls_(cluster.client()) {
    for (uint32_t partition = 0; partition < kPartitionsInFlight; ++partition) ask(partition, {});
  }

  bool at_end() const { return partition_ == partitions(); }
  uint32_t partitions() const { return static_cast<uint32_t>(routing_keys_.size()); }
  Bytes token() && { return std::move(token_); }

  // Requires: not at_end().
  Result<region::DumpPage> next() {
    std::optional<region::Response>& slot = slots_[partition_ % kPartitionsInFlight];
    if (Status ran = calls_.run_until([&slot] { return slot.has_value(); }); !ran) return ran.error();
    const region::Response response = std::exchange(slot, std::nullopt).value_or(region::Response());
    if (response.outcome != region::Outcome::done) return failure(response);
    auto page = region::dump_page_of(response);
    if (!page) return page;
    auto joined = region::join_tokens(token_, response.token);
    if (!joined) return joined.error();
    token_ = std::move(*joined);
    if (page->pieces.empty()) meter_.advance(partition_, partitions());
    // The keys that the selection leaves out count toward the rate, too.
    if (!selection_.is_everything() && !page->next.empty())
      meter_.admit(page_keys_ - std::min<size_t>(page_keys_, page->pieces.size()));
    if (page->next.empty())
      ask(partition_++ + kPartitionsInFlight, {});
    else
      ask(partition_, page->next);
    return page;
  }

 private:
  void ask(uint32_t partition, Bytes cursor) {
    if (partition >= partitions()) return;
    region::Request request = region::dump_request(
        routing_keys_[partition], {std::move(cursor), selection_.prefix, selection_.database, page_keys_});
    request.session = true;
    request.deadline_ms = cluster_.retry_limit_ms();
    calls_.start(std::move(request), cluster_.region().id, [this, partition](region::Response&& response) {
      slots_[partition % kPartitionsInFlight] = std::move(response);
      return ok();
    });
  }

  Error failure(const region::Response& response) const {
    Error error = cluster_.failure(response);
    if (error.code == Errc::version) return error;
    if (error.code == Errc::forbidden)
      return {error.code, "this user may not read " + Selection{selection_.prefix}.text() +
                              ": authenticate with another --key, or select fewer keys with --prefix"};
    return {error.code, "cannot read partition " + std::to_string(partition_) + " in region " +
                            cluster_.region().name + ": " + error.message};
  }

  const Cluster& cluster_;
  const Selection& selection_;
  Meter& meter_;
  const uint32_t page_keys_;
  const std::vector<Key> routing_keys_ = region::routing_keys(cluster_.topology().placement);
  Calls calls_;
  std::array<std::optional<region::Response>, kPartitionsInFlight> slots_;
  uint32_t partition_ = 0;
  Bytes token_;
};

// Turns pieces into lines. It holds one piece back, because only the next piece shows whether the key goes
// on.
class PieceJoiner {
 public:
  PieceJoiner(Meter& meter, const LineVisitor& visit) : meter_(meter), visit_(visit) {}

  Status add(crdt::Piece&& piece) {
    const bool goes_on = held_ && held_->key == piece.key;
    if (Status visited = release(goes_on); !visited) return visited;
    if (!goes_on) has_content_ = false;
    if (piece.state == crdt::Piece::State::shown) fit_to_key(piece);
    held_ = std::move(piece);
    return ok();
  }
  Status release(bool more) {
    if (!held_) return ok();
    Line line{std::move(*held_), more};
    held_.reset();
    if (!more) meter_.count_key();
    return visit_(std::move(line));
  }

 private:
  // A client may change a large key between two pages. Its first piece decides its type and expiry time.
  void fit_to_key(crdt::Piece& piece) {
    if (!std::exchange(has_content_, true)) {
      kind_ = piece.kind;
      until_ms_ = piece.until_ms;
    } else if (piece.kind == kind_ && kind_ != crdt::Piece::Kind::string) {
      piece.until_ms = until_ms_;
    } else {
      piece.state = crdt::Piece::State::hidden;
    }
  }

  Meter& meter_;
  const LineVisitor& visit_;
  std::optional<crdt::Piece> held_;
  bool has_content_ = false;
  crdt::Piece::Kind kind_{};
  uint64_t until_ms_ = 0;
};

}  // namespace

Result<Bytes> dump(const Cluster& cluster, const Selection& selection, Meter& meter, const LineVisitor& visit,
                   uint32_t page_keys) {
  Pages pages(cluster, selection, meter, page_keys);
  PieceJoiner joiner(meter, visit);
  while (!pages.at_end()) {
    auto page = pages.next();
    if (!page) return page.error();
    for (crdt::Piece& piece : page->pieces) {
      meter.admit(piece.items.size());
      meter.advance_to(piece.hash);
      if (Status added = joiner.add(std::move(piece)); !added) return added.error();
    }
  }
  if (Status released = joiner.release(false); !released) return released.error();
  meter.finish();
  return std::move(pages).token();
}

Result<bool> has_keys(const Cluster& cluster, const Selection& selection, Meter& meter) {
  for (Pages pages(cluster, selection, meter, region::kDumpKeysMax); !pages.at_end();) {
    const auto page = pages.next();
    if (!page) return page.error();
    for (const crdt::Piece& piece : page->pieces)
      if (piece.state == crdt::Piece::State::shown) return true;
  }
  return false;
}

}  // namespace atolldb::tools::backup
