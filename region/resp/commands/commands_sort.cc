// SORT and SORT_RO. The elements enter an ordered set page by page, so no single step sorts all of them. The
// coordinator checks the user's rights to each key that a pattern yields.

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <set>

#include "crdt/base/printable.h"
#include "region/request/arguments.h"
#include "region/resp/commands/item_pages.h"
#include "region/resp/commands/result_store.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

constexpr size_t kStoredBytesAtOnce = 1U << 20;
constexpr uint64_t kStepsOfSortedElement = 50;

// The argument of BY or GET. Its first asterisk stands for an element, and "->" may precede a hash's field.
class SortPattern {
 public:
  explicit SortPattern(BytesView text) : text_(text), star_(text.find('*')), arrow_(text.find("->", star_)) {
    if (arrow_ + 2 == text.size()) arrow_ = BytesView::npos;
  }

  bool is_element() const { return text_ == "#"; }
  bool names_keys() const { return star_ != BytesView::npos; }
  // Outside a whole database, the hash tag has to be complete before the asterisk.
  bool stays_in_group_of(KeyView key, const Placement& placement) const {
    const BytesView prefix = text_.substr(0, star_);
    return !names_keys() || placement.is_whole(key.database()) ||
           (placement.by_slots && tag_of(prefix) != prefix && tag_of(prefix) == tag_of(key.bytes()));
  }
  // Requires: names_keys().
  Request lookup_of(BytesView element) const {
    Request lookup = request_of(arrow_ == BytesView::npos ? Op::get : Op::hget,
                                Bytes(text_.substr(0, arrow_)).replace(star_, 1, element));
    if (lookup.op == Op::hget) lookup.args.emplace_back(text_.substr(arrow_ + 2));
    return lookup;
  }

 private:
  BytesView text_;
  size_t star_, arrow_;
};

struct SortOptions {
  bool is_descending = false, is_alpha = false, keeps_order = false;
  int64_t offset = 0, count = -1;
  std::optional<SortPattern> by;
  std::vector<SortPattern> gets;
  std::optional<BytesView> destination;
};

std::optional<Failure> parse_sort(const Conversation& c, const Placement& placement, SortOptions& out) {
  for (size_t at = 2; at < c.words.size(); ++at) {
    const BytesView word = c.words[at];
    const size_t left = c.words.size() - at - 1;
    if (equals(word, "asc") || equals(word, "desc")) {
      out.is_descending = equals(word, "desc");
    } else if (equals(word, "alpha")) {
      out.is_alpha = true;
    } else if (equals(word, "limit") && left >= 2) {
      const auto offset = parse_number(c.words[++at]), count = parse_number(c.words[++at]);
      if (!offset || !count) return kNotANumber;
      out.offset = *offset;
      out.count = *count;
    } else if (equals(word, "store") && left >= 1 && equals(c.words[0], "sort")) {
      out.destination = c.words[++at];
    } else if ((equals(word, "by") || equals(word, "get")) && left >= 1) {
      const BytesView text = c.words[++at];
      const SortPattern& pattern = equals(word, "by") ? out.by.emplace(text) : out.gets.emplace_back(text);
      if (!pattern.stays_in_group_of({c.words[1], c.database}, placement))
        return across_groups("'sort' and its patterns", placement);
      out.keeps_order = out.keeps_order || (out.by && !out.by->names_keys());
    } else {
      return kSyntax;
    }
  }
  if (out.keeps_order) out.by.reset();
  if (out.gets.empty()) out.gets.emplace_back("#");
  return {};
}

class SortedElements {
 public:
  explicit SortedElements(const SortOptions& options) : options_(options) {}

  // `weight` is what BY has found, or nullptr. Returns false if a number is needed and not found.
  bool add(Bytes&& element, const Bytes* weight) {
    Ranked ranked;
    if (options_.keeps_order) {
      ranked.score = static_cast<double>(all_.size());
    } else if (options_.is_alpha) {
      if (weight != nullptr) ranked.text = *weight;
    } else if (const Bytes* digits = options_.by ? weight : &element) {
      char* end = nullptr;
      errno = 0;
      ranked.score = std::strtod(digits->c_str(), &end);
      if (*end != '\0' || errno == ERANGE || std::isnan(ranked.score)) return false;
    }
    // As in Redis, elements whose weights are equal texts keep their order in both directions.
    if (options_.is_alpha && options_.by) ranked.place = std::ssize(all_) * (options_.is_descending ? -1 : 1);
    ranked.element = std::move(element);
    all_.insert(std::move(ranked));
    return true;
  }
  bool empty() const { return all_.empty(); }
  Bytes take_next() {
    return std::move(
        all_.extract(options_.is_descending ? std::prev(all_.end()) : all_.begin()).value().element);
  }

 private:
  struct Ranked {
    double score = 0;
    std::optional<Bytes> text;
    int64_t place = 0;
    Bytes element;
    // NOLINTNEXTLINE(modernize-use-nullptr): the check mistakes the generated comparison with 0.
    friend auto operator<=>(const Ranked&, const Ranked&) = default;
  };

  const SortOptions& options_;
  std::multiset<Ranked> all_;
};

// If the elements keep their order, only those within the LIMIT are read, and no offset remains.
ItemPages take_sorted_range(const Conversation& c, Op read, SortOptions& options) {
  constexpr int64_t kBeyondAnyKey = int64_t{1} << 48;
  ItemPages pages(c, read, c.words[1]);
  if (!options.keeps_order) return pages;
  const int64_t first = std::clamp<int64_t>(std::exchange(options.offset, 0), 0, kBeyondAnyKey);
  const int64_t last = first + (options.count < 0 ? kBeyondAnyKey : std::min(options.count, kBeyondAnyKey));
  options.is_descending ? pages.restrict_to(-1 - last, -1 - first) : pages.restrict_to(first, last);
  return pages;
}

// Returns true after refusing a command whose source has too many elements, however short they are.
bool refuse_large_sort(Conversation& c, const SortOptions& options, int64_t offset, int64_t elements) {
  const size_t taken = items_within(elements, offset, options.count);
  return (options.destination && refuse_items(c, *options.destination, taken * options.gets.size())) ||
         c.refuse_to_keep(options.keeps_order ? taken : static_cast<size_t>(elements), c.words[1]);
}

// A key of another type counts as absent.
bool lookup_failed(Conversation& c, const Response& found) {
  c.keep(found.value.size(), 1);
  return found.code != Errc::wrong_type && c.failed(found);
}

using SortResult = std::deque<std::optional<Bytes>>;

Request push_of_portion(BytesView key, SortResult& result, size_t items_max) {
  Request push = request_of(Op::rpush, key);
  for (size_t bytes = 0; !result.empty() && push.args.size() < items_max && bytes < kStoredBytesAtOnce;
       result.pop_front())
    bytes += push.args.emplace_back(std::move(result.front()).value_or(Bytes())).size();
  return push;
}

Task<> sort_elements(Conversation& c, const Node& node) {
  SortOptions options;
  if (const auto fault = parse_sort(c, node.placement, options)) co_return c.reply.error(*fault);
  c.stores_result = options.destination.has_value();
  const Response type = co_await c.ask(request_of(Op::type, c.words[1]));
  if (c.failed(type)) co_return;
  const Op read = type.value == "set" ? Op::smembers : type.value == "zset" ? Op::zrange : Op::lrange;
  // A set has no order of its own.
  if (read == Op::smembers && std::exchange(options.keeps_order, false)) options.is_alpha = true;
  SortedElements sorted(options);
  const int64_t offset = options.offset;
  for (ItemPages pages = take_sorted_range(c, read, options); !pages.has_ended();) {
    Response page = co_await c.ask(pages.next());
    if (c.failed(page)) co_return;
    pages.advance(page);
    c.keep(bytes_of_values(page), page.values.size() / (read == Op::zrange ? 2 : 1));
    if (sorted.empty() && !pages.has_ended()) {
      const Op count = read == Op::smembers ? Op::scard : read == Op::zrange ? Op::zcard : Op::llen;
      const Response all = co_await c.ask(request_of(count, c.words[1]));
      if (c.failed(all) || refuse_large_sort(c, options, offset, all.number)) co_return;
    }
    c.steps += page.values.size() * kStepsOfSortedElement;
    for (size_t at = 0; at < page.values.size(); at += read == Op::zrange ? 2 : 1) {
      if (at > 0 && at % (2 * kElementsAtOnce) == 0) co_await c.ask(cheap_read_of(c.words[1]));
      Response weight;
      if (options.by) weight = co_await c.ask(options.by->lookup_of(page.values[at]));
      if (options.by && lookup_failed(c, weight)) co_return;
      if (!sorted.add(std::move(page.values[at]), weight.found ? &weight.value : nullptr))
        co_return c.reply.error("ERR One or more scores can't be converted into double");
    }
  }
  for (int64_t skipped = 0; skipped < options.offset && !sorted.empty(); ++skipped) sorted.take_next();
  SortResult result;
  KeySize size;
  for (int64_t taken = 0; taken != options.count && !sorted.empty(); ++taken) {
    if (static_cast<size_t>(taken + 1) % kElementsAtOnce == 0) {
      c.steps += kElementsAtOnce * kStepsOfSortedElement;
      co_await c.ask(cheap_read_of(c.words[1]));
    }
    const Bytes element = sorted.take_next();
    for (const SortPattern& get : options.gets) {
      Response got{.found = get.is_element(), .value = get.is_element() ? element : Bytes()};
      if (get.names_keys()) got = co_await c.ask(get.lookup_of(element));
      if (get.names_keys() && lookup_failed(c, got)) co_return;
      size = {size.items + 1, size.bytes + got.value.size()};
      if (options.destination)
        if (const auto fault = size.fault(*options.destination)) co_return c.reply.error(*fault);
      if (!options.destination && size.bytes + size.items * sizeof(Bytes) > Conversation::kAnswerBytesMax)
        co_return c.reply.error(Failure(
            ErrorCode::too_large,
            "the result is larger than 64 MiB; use LIMIT (key '" + printable_name(c.words[1]) + "')"));
      result.push_back(got.found ? std::optional(std::move(got.value)) : std::nullopt);
    }
  }
  if (!options.destination) {
    c.reply.array(result.size());
    for (const std::optional<Bytes>& value : result) c.reply.bulk_or_null(value);
    co_return;
  }
  const BytesView destination = *options.destination;
  Request deletion = request_of(Op::del, destination);
  region::arg::BeforeRewrite::set(deletion, !result.empty());
  region::arg::SparesExpired::set(deletion, destination == c.words[1]);
  Response written = co_await c.ask(std::move(deletion));
  while (!result.empty() && written.outcome == region::Outcome::done)
    written = co_await c.ask(push_of_portion(destination, result, portion_size(c)));
  if (!c.failed(written)) c.reply.integer(static_cast<int64_t>(size.items));
}

constexpr Command kSortCommands[] = {
    {"sort", -2, kWrite | kIsolated | kComputesKeys, key_at(kReads, 1) + key_after("STORE", kReplaces, 2),
     "generic", "Sorts a list, a set or a sorted set: BY, GET, LIMIT, ALPHA, STORE.", nullptr, sort_elements},
    {"sort_ro", -2, kReadOnly | kIsolated | kComputesKeys, one_key(kReads), "generic", "SORT without STORE.",
     nullptr, sort_elements},
};

}  // namespace

std::span<const Command> sort_commands() { return kSortCommands; }

}  // namespace atolldb::resp
