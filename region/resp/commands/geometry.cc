#include "region/resp/commands/geometry.h"

#include <algorithm>
#include <cmath>
#include <numbers>

namespace atolldb::resp::geo {
namespace {

// Scores and distances agree with those of Redis only with these constants.
constexpr double kLongitudeMax = 180, kLatitudeMax = 85.05112878, kEarthRadius = 6372797.560856;
constexpr double kRadiansInDegree = std::numbers::pi / 180, kRightAngle = std::numbers::pi / 2;
constexpr int kLevels = 26;

// An axis runs from -limit to limit, and has 2^level cells.
int64_t cell_of(double degrees, double limit, int level = kLevels) {
  return static_cast<int64_t>(std::floor(std::ldexp((degrees + limit) / (2 * limit), level)));
}

double middle_of(uint64_t cell, double limit) {
  const auto border = [limit](uint64_t at) {
    // The product is stored, because a fused multiply-add would change the last digits.
    const volatile double offset = std::ldexp(static_cast<double>(at), -kLevels) * (2 * limit);
    return offset - limit;
  };
  return std::min((border(cell) + border(cell + 1)) / 2, limit);
}

uint64_t interleave(int64_t column, int64_t row) {
  uint64_t bits = 0;
  for (int i = kLevels; i >= 0; --i)
    bits = bits << 2 | static_cast<uint64_t>((column >> i & 1) << 1 | (row >> i & 1));
  return bits;
}

uint64_t even_bits(uint64_t bits) {
  uint64_t out = 0;
  for (int i = 0; bits != 0; ++i, bits >>= 2) out |= (bits & 1) << i;
  return out;
}

// Returns how many degrees the area extends from its centre, with a margin for rounding errors.
Point extent_of(const Area& area) {
  constexpr double kMargin = 1e-5;
  const double north = std::min(area.half_height / kEarthRadius, std::numbers::pi);
  double latitude = std::abs(area.centre.latitude) * kRadiansInDegree;
  // A box spans the most degrees at its edge towards the pole.
  if (area.is_box) latitude = std::min(latitude + north, kLatitudeMax * kRadiansInDegree);
  const double parts = area.is_box ? 2 : 1;
  const double sine =
      std::sin(std::min(area.half_width / kEarthRadius / parts, kRightAngle)) / std::cos(latitude);
  const double east = sine < 1 ? parts * std::asin(sine) : std::numbers::pi;
  return {east / kRadiansInDegree + kMargin, north / kRadiansInDegree + kMargin};
}

}  // namespace

bool is_on_map(Point point) {
  return std::abs(point.longitude) <= kLongitudeMax && std::abs(point.latitude) <= kLatitudeMax;
}

uint64_t score_of(Point point) {
  return interleave(cell_of(point.longitude, kLongitudeMax), cell_of(point.latitude, kLatitudeMax));
}

Point point_of(double score) {
  const auto bits = static_cast<uint64_t>(static_cast<int64_t>(std::clamp(score, -0x1p62, 0x1p62)));
  return {middle_of(even_bits(bits >> 1), kLongitudeMax), middle_of(even_bits(bits), kLatitudeMax)};
}

// A score has too few bits for the last character, which is always 0.
std::string geohash_of(Point point) {
  const uint64_t bits = interleave(cell_of(point.longitude, kLongitudeMax), cell_of(point.latitude, 90));
  std::string out;
  for (int shift = 2 * kLevels - 5; shift >= 0; shift -= 5)
    out += "0123456789bcdefghjkmnpqrstuvwxyz"[bits >> shift & 31];
  return out + '0';
}

// This is the haversine formula.
double meters_between(Point from, Point to) {
  const double from_latitude = from.latitude * kRadiansInDegree, to_latitude = to.latitude * kRadiansInDegree;
  const double east = std::sin((to.longitude * kRadiansInDegree - from.longitude * kRadiansInDegree) / 2);
  if (from.longitude == to.longitude)
    return kEarthRadius * std::abs(to.latitude - from.latitude) * kRadiansInDegree;
  const double north = std::sin((to_latitude - from_latitude) / 2);
  const double haversine = north * north + std::cos(from_latitude) * std::cos(to_latitude) * east * east;
  return 2 * kEarthRadius * std::asin(std::sqrt(std::min(haversine, 1.0)));
}

std::optional<double> Area::meters_to(Point point) const {
  const Point corner{centre.longitude, point.latitude};
  if (is_box && (meters_between(centre, corner) > half_height || meters_between(point, corner) > half_width))
    return std::nullopt;
  const double meters = meters_between(centre, point);
  return is_box || meters <= half_width ? std::optional(meters) : std::nullopt;
}

// The cells are at least as large as the area's extent, so the centre's cell and its neighbours suffice.
std::vector<ScoreRange> Area::cover() const {
  const Point extent = extent_of(*this);
  const double cells_max = std::min(2 * kLongitudeMax / extent.longitude, 2 * kLatitudeMax / extent.latitude);
  const int level = std::clamp(std::ilogb(cells_max), 1, kLevels), shift = 2 * (kLevels - level);
  const int64_t cells = int64_t{1} << level;
  const auto column_at = [&](int side) {
    return cell_of(centre.longitude + side * extent.longitude, kLongitudeMax, level);
  };
  const auto row_at = [&](int side) {
    return cell_of(centre.latitude + side * extent.latitude, kLatitudeMax, level);
  };
  constexpr int kSides[][2] = {{0, 0}, {0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};
  std::vector<ScoreRange> out;
  for (const auto& [east, north] : kSides) {
    const uint64_t cell =
        interleave(column_at(east) & (cells - 1), std::clamp<int64_t>(row_at(north), 0, cells - 1));
    const ScoreRange range{cell << shift, (cell + 1) << shift};
    if (std::ranges::count(out, range) == 0) out.push_back(range);
  }
  // A point exactly on the eastern or northern edge of the map has a 27th bit.
  if (column_at(-1) < 0 || column_at(1) >= cells || row_at(1) >= cells)
    out.push_back({uint64_t{1} << 2 * kLevels, uint64_t{4} << 2 * kLevels});
  return out;
}

}  // namespace atolldb::resp::geo
