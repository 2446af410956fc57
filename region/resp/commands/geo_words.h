#pragma once
// The arguments and replies of the GEO commands. An Error's message is the whole error reply.

#include "region/resp/commands/geometry.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp::geo {

Result<Point> parse_point(BytesView longitude, BytesView latitude);
// Returns the length of the unit in meters.
Result<double> parse_unit(BytesView word);

enum class SearchForm : uint8_t { radius, radius_by_member, search };

// The views point into the command's words.
struct Search {
  enum class Order : uint8_t { none, nearest_first, farthest_first };

  BytesView key;
  std::optional<BytesView> member = {};  // The member's position is to become the area's centre.
  Area area = {};
  double unit = 1;
  Order order = Order::none;
  size_t count = SIZE_MAX;
  bool takes_any = false, with_distance = false, with_hash = false, with_point = false;
  std::optional<BytesView> destination = {};
  bool stores_distance = false;
};
Result<Search> parse_search(const Words<Bytes>& words, SearchForm form, bool may_store);

void write_point(Writer& reply, Point point);
void write_distance(Writer& reply, double distance);

}  // namespace atolldb::resp::geo
