#pragma once
// Positions on a sphere, and their scores in a sorted set. A score is a geohash: it interleaves 26 bits of
// the longitude with 26 bits of the latitude. Each prefix of a score is thus a cell of the map, and a range
// of scores.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace atolldb::resp::geo {

struct Point {
  double longitude = 0, latitude = 0;  // in degrees
};

bool is_on_map(Point point);
// Requires: is_on_map(point).
uint64_t score_of(Point point);
// Returns the centre of the score's cell. Any score yields a point on the map.
Point point_of(double score);
// Returns the 11 characters of a standard geohash, whose map reaches the poles.
std::string geohash_of(Point point);
double meters_between(Point from, Point to);

struct ScoreRange {
  uint64_t first = 0, end = 0;
  friend bool operator==(const ScoreRange&, const ScoreRange&) = default;
};

// A circle, or a box whose width is measured at the latitude of each point.
struct Area {
  Point centre;
  bool is_box = false;
  double half_width = 0, half_height = 0;  // in meters; both are the radius of a circle

  // Returns the point's distance from the centre, or nothing if the point lies outside.
  std::optional<double> meters_to(Point point) const;
  // Returns a few disjoint ranges that contain all points of the area. The centre's cell comes first.
  std::vector<ScoreRange> cover() const;
};

}  // namespace atolldb::resp::geo
