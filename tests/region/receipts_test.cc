#include "region/core/replica/receipts.h"

#include <catch2/catch.hpp>

using namespace atolldb;
using region::Receipts;

namespace {

constexpr Actor kReceiptActor{NodeNumber{1}, 1, 0x12345678};

region::Request write_made_at(uint64_t ms) {
  region::Request out;
  out.key = "k";
  out.id.emplace().made_ms = ms;
  return out;
}

void add_receipts(Receipts& receipts, uint64_t first, uint64_t last, BytesView sum = {}) {
  for (uint64_t ms = first; ms <= last; ++ms)
    receipts.add(Receipts::short_receipt(write_made_at(ms), sum), {kReceiptActor, ms});
}

void check_kept_unless_forgotten(const Receipts& receipts, uint64_t last) {
  for (uint64_t ms = 1; ms <= last; ++ms) {
    const auto found = receipts.find(write_made_at(ms));
    REQUIRE((found ? found->dot.counter : 0) == (ms > receipts.forgotten().any_ms ? ms : 0));
  }
}

}  // namespace

TEST_CASE("Receipts: a checkpoint keeps the newest receipts, the others count as forgotten", "[region]") {
  Receipts receipts, restored;
  add_receipts(receipts, 1, 500);
  CHECK(receipts.bytes() < 22'000);
  const Receipts::Page page = receipts.page_for_checkpoint();
  add_receipts(receipts, 501, 600);
  receipts.forget_oldest(SIZE_MAX);
  restored.adopt(page.encode(), {});
  CHECK_FALSE(restored.find(write_made_at(501)));
  CHECK(restored.forgotten().any_ms > 0);
  CHECK(restored.forgotten().any_ms < 300);
  check_kept_unless_forgotten(restored, 500);
}

TEST_CASE("Receipts: receipts come and go between the pages of a sync, none is skipped", "[region]") {
  Receipts receipts, copy;
  add_receipts(receipts, 1, 300, Bytes(1000, '1'));
  uint64_t cursor = 0;
  copy.adopt(receipts.page_for_sync(cursor), {});
  REQUIRE(cursor != 0);
  receipts.forget_oldest(1);
  add_receipts(receipts, 301, 320);
  copy.adopt(receipts.page_for_sync(cursor), {});
  CHECK(cursor == 0);
  copy.forget_oldest(1);
  CHECK(copy.forgotten().any_ms == 1);
  check_kept_unless_forgotten(copy, 320);
}

TEST_CASE("Receipts: a minute passes, only the receipts and cancellations of that age go", "[region]") {
  Receipts receipts;
  add_receipts(receipts, 1, 2);
  receipts.add(Receipts::cancellation_of(write_made_at(3)), {kReceiptActor, 3});
  for (uint64_t second = 0; second < Receipts::kKeptSeconds; ++second) receipts.pass_second();
  CHECK(receipts.is_cancelled(write_made_at(3)));
  add_receipts(receipts, 4, 5);
  receipts.pass_second();
  CHECK_FALSE(receipts.is_cancelled(write_made_at(3)));
  CHECK(receipts.forgotten().any_ms == 3);
  CHECK(receipts.forgotten().cancelled_ms == 3);
  add_receipts(receipts, 6, 6);
  check_kept_unless_forgotten(receipts, 6);
  receipts.forget_oldest(SIZE_MAX);
  CHECK(receipts.bytes() == 0);
  CHECK(receipts.forgotten().any_ms == 6);
}
