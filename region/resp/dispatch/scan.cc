#include "region/resp/dispatch/scan.h"

#include <algorithm>
#include <charconv>
#include <map>

#include "crdt/base/big_endian.h"
#include "crdt/base/printable.h"
#include "region/request/arguments.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {
namespace {

constexpr BytesView kScannedTypes[] = {"string", "list", "set", "zset", "hash", "stream"};
constexpr int kHashBitsLeftOut = 16;
constexpr uint64_t kItemStep = 1u << 12, kItemCursorMax = UINT64_MAX / kItemStep + 1;

Bytes big_endian(uint64_t number) {
  Bytes out;
  append_big_endian(out, number);
  return out;
}

// Parses a cursor like strtoul() in Redis: a sign is allowed, an empty string is 0, and -1 is the maximum.
std::optional<uint64_t> parse_cursor(BytesView word) {
  if (word.empty()) return 0;
  const bool negative = word.front() == '-';
  if (negative || word.front() == '+') word.remove_prefix(1);
  uint64_t cursor = 0;
  const auto [end, error] = std::from_chars(word.data(), word.data() + word.size(), cursor);
  if (word.empty() || error != std::errc() || end != word.data() + word.size()) return std::nullopt;
  return negative ? 0 - cursor : cursor;
}

// Redis lists a small hash in the order of insertion, which Atoll does not record. The order of the names is
// at least the same in every cluster.
void sort_scanned_fields(std::vector<Bytes>& pairs) {
  std::map<Bytes, Bytes> fields;
  for (size_t i = 0; i + 1 < pairs.size(); i += 2)
    fields.emplace(std::move(pairs[i]), std::move(pairs[i + 1]));
  pairs.clear();
  for (auto& [name, value] : fields) {
    pairs.push_back(name);
    pairs.push_back(std::move(value));
  }
}

}  // namespace

std::optional<ScanOptions> scan_options(Conversation& c, size_t first, Op op) {
  ScanOptions out;
  if (const auto cursor = parse_cursor(c.words[first])) {
    out.cursor = *cursor;
  } else {
    c.reply.error("ERR invalid cursor");
    return std::nullopt;
  }
  for (size_t i = first + 1; i < c.words.size(); i += 2) {
    const bool whole = i + 1 < c.words.size();
    if (whole && equals(c.words[i], "match")) {
      out.pattern = c.words[i + 1];
    } else if (whole && op == Op::keys && equals(c.words[i], "type")) {
      out.type = lower(c.words[i + 1]);
      if (std::ranges::count(kScannedTypes, *out.type) == 0) {
        c.reply.error("ERR unknown type name '" + printable(BytesView(c.words[i + 1]).substr(0, 128)) + "'");
        return std::nullopt;
      }
    } else if (whole && equals(c.words[i], "count")) {
      const auto count = parse_number(c.words[i + 1]);
      if (!count || *count < 1) {
        c.reply.error(count ? kSyntax : kNotANumber);
        return std::nullopt;
      }
      out.count = static_cast<uint64_t>(*count);
      out.page_items = *count;
    } else if (const bool of_hash = equals(c.words[i], "novalues");
               of_hash || equals(c.words[i], "noscores")) {
      if (op != (of_hash ? Op::hgetall : Op::zscan)) {
        c.reply.error(of_hash ? "ERR NOVALUES option can only be used in HSCAN"
                              : "ERR NOSCORES option can only be used in ZSCAN");
        return std::nullopt;
      }
      out.only_names = true;
      --i;  // These options have no value.
    } else {
      c.reply.error(kSyntax);
      return std::nullopt;
    }
  }
  return out;
}

Task<> scan_items(Conversation& c, Op op, Bytes (*show)(BytesView value)) {
  const auto options = scan_options(c, 2, op);
  if (!options) co_return;
  Request request = request_of(op, c.words[1]);
  region::arg::PageSize::set(request, options->page_items);
  if (options->cursor != 0) request.args.push_back(item_place(options->cursor));
  Response page = co_await c.ask(std::move(request));
  if (c.failed(page)) co_return;
  if (op == Op::hgetall && options->cursor == 0 && page.value.empty()) sort_scanned_fields(page.values);
  const size_t width = op == Op::smembers ? 1 : 2;
  std::vector<Bytes> shown;
  for (size_t i = 0; i + width <= page.values.size(); i += width) {
    if (!options->takes(page.values[i])) continue;
    shown.push_back(std::move(page.values[i]));
    if (width == 2 && !options->only_names)
      shown.push_back(show != nullptr ? show(page.values[i + 1]) : std::move(page.values[i + 1]));
  }
  c.reply.array(2);
  c.reply.bulk(std::to_string(item_cursor(page.value)));
  c.reply.strings(shown);
}

Bytes key_place(uint64_t cursor) { return big_endian(cursor << kHashBitsLeftOut); }
uint64_t key_cursor(BytesView place) {
  return place.empty()
             ? 0
             : std::max<uint64_t>(1, read_big_endian(place.substr(0, sizeof(uint64_t))) >> kHashBitsLeftOut);
}

Bytes item_place(uint64_t cursor) {
  if (cursor == 0) return {};
  const bool whole = cursor > kItemCursorMax;  // Cursors of earlier versions hold 64 bits of the row id.
  return big_endian(whole ? cursor - 1 : cursor * kItemStep - 1) + Bytes(8, '\xff');
}
uint64_t item_cursor(BytesView place) {
  return place.empty() ? 0 : read_big_endian(place.substr(0, sizeof(uint64_t))) / kItemStep + 1;
}

}  // namespace atolldb::resp
