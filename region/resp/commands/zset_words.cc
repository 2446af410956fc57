#include "region/resp/commands/zset_words.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdlib>

#include "crdt/base/decimal.h"
#include "region/request/arguments.h"
#include "region/resp/protocol/double_text.h"

namespace atolldb::resp {

namespace {

// This many members fit a page, or else are long members, for which arg::InOnePage enlarges the page.
constexpr int64_t kShortRange = region::kRangePageBytes / kShortElementBytesMax - 1;

// Returns nothing unless the whole argument is a number. `convert` is strtod or a similar function.
template <typename Number>
std::optional<Number> convert_word(BytesView word, Number (*convert)(const char*, char**), bool is_strict) {
  const std::string text(word);
  char* end = nullptr;
  errno = 0;
  const Number number = convert(text.c_str(), &end);
  if (end != text.c_str() + text.size() || std::isnan(number)) return std::nullopt;
  const bool is_out_of_range = errno == ERANGE && (number == 0 || std::isinf(number));
  if (is_strict &&
      (text.empty() || std::isspace(static_cast<unsigned char>(text[0])) != 0 || is_out_of_range))
    return std::nullopt;
  return number;
}

// Redis is more lenient with the bounds of a range than with scores.
std::optional<Bytes> score_bound(BytesView word) {
  const bool excluded = word.starts_with('(');
  const std::optional<double> score = convert_word<double>(word.substr(excluded ? 1 : 0), std::strtod, false);
  if (!score) return std::nullopt;
  return (excluded ? "(" : "") + score_text(*score);
}

bool is_lex_bound(BytesView word) {
  return word == "-" || word == "+" || word.starts_with('[') || word.starts_with('(');
}

// Whether the ranks count from the same end, and lie close together.
bool are_close(BytesView low, BytesView high) {
  const int64_t first = parse_number(low).value_or(0), last = parse_number(high).value_or(0);
  return (first < 0) == (last < 0) && last - first < kShortRange;
}

}  // namespace

std::optional<double> parse_score_word(BytesView word) {
  if (const std::optional<double> usual = parse_score(word)) return usual;
  return convert_word<double>(word, std::strtod, true);
}

// A decimal argument keeps all of its digits. Other notations, such as hexadecimal, are converted.
std::optional<Bytes> parse_increment_word(BytesView word) {
  if (Decimal::parse(word)) return Bytes(word);
  const std::optional<long double> number = convert_word<long double>(word, std::strtold, true);
  if (!number || word.size() > Decimal::kTextBytesMax) return std::nullopt;
  if (std::isinf(*number)) return "inf";
  // A long double is more precise on arm64 than on x86-64, so both round to the precision of x86-64.
  constexpr int kBits = 64, kDigits = 40;
  int exponent = 0;
  const long double mantissa = std::nearbyint(std::ldexp(std::frexp(*number, &exponent), kBits));
  const long double rounded = std::ldexp(mantissa, exponent - kBits);
  std::array<char, 64> text{};
  return Bytes(text.data(), std::to_chars(text.data(), text.data() + text.size(), rounded,
                                          std::chars_format::general, kDigits)
                                .ptr);
}

const char* add_range(region::Request& request, const char* kind, BytesView low, BytesView high) {
  request.args.emplace_back(kind);
  for (const BytesView bound : {low, high}) {
    if (BytesView(kind) == region::kByScore) {
      std::optional<Bytes> score = score_bound(bound);
      if (!score) return "ERR min or max is not a float";
      request.args.push_back(std::move(*score));
      continue;
    }
    if (BytesView(kind) == region::kByRank && !parse_number(bound)) return kNotANumber;
    if (BytesView(kind) == region::kByLex && !is_lex_bound(bound))
      return "ERR min or max not valid string range item";
    request.args.emplace_back(bound);
  }
  return nullptr;
}

std::optional<RangeQuery> parse_range_query(const Words<Bytes>& words, RangeForm form, Writer& reply) {
  const auto refuse = [&](const char* error) {
    reply.error(error);
    return std::optional<RangeQuery>();
  };
  const bool takes_kind = form.kind == nullptr;
  RangeQuery query{request_of(region::Op::zrange, words[0])};
  int64_t offset = 0, count = -1;
  for (size_t i = 3; i < words.size(); ++i) {
    if (form.takes_with_scores && equals(words[i], "withscores")) {
      query.with_scores = true;
    } else if (equals(words[i], "limit") && i + 2 < words.size()) {
      const std::optional<int64_t> skipped = parse_number(words[i + 1]), kept = parse_number(words[i + 2]);
      if (!skipped || !kept) return refuse(kNotANumber);
      offset = *skipped;
      count = *kept;
      i += 2;
    } else if (takes_kind && !form.descending && equals(words[i], "rev")) {
      form.descending = true;
    } else if (form.kind == nullptr && (equals(words[i], "byscore") || equals(words[i], "bylex"))) {
      form.kind = equals(words[i], "bylex") ? region::kByLex : region::kByScore;
    } else {
      return refuse(kSyntax);
    }
  }
  const char* kind = form.kind != nullptr ? form.kind : region::kByRank;
  const bool by_rank = BytesView(kind) == region::kByRank;
  if (by_rank && count != -1)
    return refuse("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  if (query.with_scores && BytesView(kind) == region::kByLex)
    return refuse("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  const bool high_first = form.descending && !by_rank;
  if (const char* error =
          add_range(query.request, kind, words[high_first ? 2 : 1], words[high_first ? 1 : 2]))
    return refuse(error);
  if (!by_rank) {
    query.request.args.insert(query.request.args.end(), {std::to_string(offset), std::to_string(count)});
    query.offset = offset;
    query.count = count;
  }
  region::arg::Descending::set(query.request, form.descending);
  query.is_short = by_rank ? are_close(words[1], words[2]) : count >= 0 && count <= kShortRange;
  region::arg::InOnePage::set(query.request, query.is_short);
  return query;
}

Bytes redis_score(BytesView score) {
  constexpr size_t kExactDigitsMax = 15;  // A double holds such integers exactly, so their text stays.
  const auto is_digit = [](char c) { return c >= '0' && c <= '9'; };
  if (!score.empty() && score.size() <= kExactDigitsMax && score.front() != '0' &&
      std::ranges::all_of(score, is_digit))
    return Bytes(score);
  return double_text(parse_score(score).value_or(0));
}

void write_score(Writer& reply, BytesView score) { reply.real(redis_score(score)); }

void write_members(Writer& reply, std::vector<Bytes>&& pairs, bool with_scores) {
  const bool is_nested = with_scores && reply.three();
  reply.array(with_scores && !is_nested ? pairs.size() / 2 * 2 : pairs.size() / 2);
  for (size_t i = 0; i + 1 < pairs.size(); i += 2) {
    if (is_nested) reply.array(2);
    reply.bulk(std::move(pairs[i]));
    if (with_scores) write_score(reply, pairs[i + 1]);
  }
}

}  // namespace atolldb::resp
