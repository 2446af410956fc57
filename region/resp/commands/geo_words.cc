#include "region/resp/commands/geo_words.h"

#include <charconv>

#include "region/resp/commands/zset_words.h"

namespace atolldb::resp::geo {
namespace {

Error refusal(std::string reply) { return {Errc::invalid, std::move(reply)}; }

Bytes with_decimals(double number, int decimals) {
  char text[400];  // The largest double has 309 digits.
  return {text, std::to_chars(text, text + sizeof text, number, std::chars_format::fixed, decimals).ptr};
}

class SearchParser {
 public:
  SearchParser(const Words<Bytes>& words, SearchForm form, bool may_store)
      : words_(words), form_(form), may_store_(may_store) {}

  Result<Search> parse() {
    if (is_search() && may_store_) out_.destination = take();
    out_.key = take();
    Status status = ok();
    if (!is_search()) status = take_centre(form_ == SearchForm::radius_by_member);
    if (!is_search() && status) status = take_shape(false);
    while (status && at_ < words_.size()) status = take_option();
    if (status) status = check();
    if (!status) return status.error();
    if (out_.count != SIZE_MAX && out_.order == Search::Order::none && !out_.takes_any)
      out_.order = Search::Order::nearest_first;
    return out_;
  }

 private:
  bool is_search() const { return form_ == SearchForm::search; }
  BytesView take() { return words_[at_++]; }
  // Takes the next word if it is this option, and enough arguments follow.
  bool take_if(const char* option, size_t arguments = 0) {
    if (at_ + arguments >= words_.size() || !equals(words_[at_], option)) return false;
    ++at_;
    return true;
  }

  Status take_centre(bool is_member) {
    if (std::exchange(has_centre_, true) && is_member != out_.member.has_value()) return refusal(kSyntax);
    const BytesView first = take();
    if (is_member) {
      out_.member = first;
      return ok();
    }
    const Result<Point> point = parse_point(first, take());
    if (!point) return point.error();
    out_.area.centre = *point;
    return ok();
  }

  Status take_shape(bool is_box) {
    if (std::exchange(has_shape_, true) && is_box != out_.area.is_box) return refusal(kSyntax);
    const std::optional<double> width = parse_score_word(take());
    if (!width) return refusal(is_box ? "ERR need numeric width" : "ERR need numeric radius");
    const std::optional<double> height = is_box ? parse_score_word(take()) : width;
    if (!height) return refusal("ERR need numeric height");
    if (*width < 0 || *height < 0)
      return refusal(is_box ? "ERR height or width cannot be negative" : "ERR radius cannot be negative");
    const Result<double> unit = parse_unit(take());
    if (!unit) return unit.error();
    out_.unit = *unit;
    const double scale = is_box ? *unit / 2 : *unit;
    out_.area = {out_.area.centre, is_box, *width * scale, *height * scale};
    return ok();
  }

  Status take_count() {
    const std::optional<int64_t> count = parse_number(take());
    if (!count || *count <= 0) return refusal(count ? "ERR COUNT must be > 0" : kNotANumber);
    out_.count = static_cast<size_t>(*count);
    return ok();
  }

  bool take_store() {
    out_.stores_distance = take_if("storedist", is_search() ? 0 : 1);
    if (is_search()) return out_.stores_distance;
    if (!out_.stores_distance && !take_if("store", 1)) return false;
    out_.destination = take();
    return true;
  }

  Status take_option() {
    if (take_if("count", 1)) return take_count();
    if (is_search()) {
      if (take_if("frommember", 1)) return take_centre(true);
      if (take_if("fromlonlat", 2)) return take_centre(false);
      if (take_if("byradius", 2)) return take_shape(false);
      if (take_if("bybox", 3)) return take_shape(true);
    }
    if (take_if("withdist"))
      out_.with_distance = true;
    else if (take_if("withhash"))
      out_.with_hash = true;
    else if (take_if("withcoord"))
      out_.with_point = true;
    else if (take_if("any"))
      out_.takes_any = true;
    else if (take_if("asc"))
      out_.order = Search::Order::nearest_first;
    else if (take_if("desc"))
      out_.order = Search::Order::farthest_first;
    else if (!may_store_ || !take_store())
      return refusal(kSyntax);
    return ok();
  }

  Status check() const {
    if (out_.destination && (out_.with_distance || out_.with_hash || out_.with_point))
      return refusal(Bytes(is_search() ? "ERR GEOSEARCHSTORE" : "ERR STORE option in GEORADIUS") +
                     " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
    if (!has_centre_)
      return refusal("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + words_[0]);
    if (!has_shape_)
      return refusal("ERR exactly one of BYRADIUS and BYBOX can be specified for " + words_[0]);
    if (out_.takes_any && out_.count == SIZE_MAX)
      return refusal("ERR the ANY argument requires COUNT argument");
    return ok();
  }

  const Words<Bytes>& words_;
  const SearchForm form_;
  const bool may_store_;
  size_t at_ = 1;
  bool has_centre_ = false, has_shape_ = false;
  Search out_;
};

}  // namespace

Result<Point> parse_point(BytesView longitude, BytesView latitude) {
  const std::optional<double> east = parse_score_word(longitude), north = parse_score_word(latitude);
  if (!east || !north) return refusal(kNotAFloat);
  if (const Point point{*east, *north}; is_on_map(point)) return point;
  return refusal("ERR invalid longitude,latitude pair " + with_decimals(*east, 6) + "," +
                 with_decimals(*north, 6));
}

Result<double> parse_unit(BytesView word) {
  constexpr std::pair<const char*, double> kUnits[] = {
      {"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};
  for (const auto& [name, meters] : kUnits)
    if (equals(word, name)) return meters;
  return refusal("ERR unsupported unit provided. please use M, KM, FT, MI");
}

Result<Search> parse_search(const Words<Bytes>& words, SearchForm form, bool may_store) {
  return SearchParser(words, form, may_store).parse();
}

void write_point(Writer& reply, Point point) {
  reply.array(2);
  for (const double degrees : {point.longitude, point.latitude}) {
    Bytes text = with_decimals(degrees, 17);
    text.erase(text.find_last_not_of('0') + 1);
    if (text.back() == '.') text.pop_back();
    reply.real(text);
  }
}

void write_distance(Writer& reply, double distance) { reply.bulk(with_decimals(distance, 4)); }

}  // namespace atolldb::resp::geo
