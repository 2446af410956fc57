// LCS finds a longest common subsequence of two strings. It uses the algorithm of Crochemore, Iliopoulos,
// Pinzon and Reid (2001), which computes 64 cells of the usual table at once, and keeps one bit for each
// cell.

#include <algorithm>

#include "crdt/base/printable.h"
#include "crdt/base/size_limits.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

// The search cannot pause, so its tables have at most this many words.
constexpr size_t kLcsWordsMax = 4U << 20, kByteValues = 256;

struct CommonRun {
  size_t in_first, in_second, length;
};

size_t words_of_row(BytesView second) { return (second.size() + 63) / 64; }

// Bit j of row i is 0 if second[j] lengthens the subsequence that `second` shares with i bytes of `first`.
std::vector<uint64_t> lcs_table(BytesView first, BytesView second) {
  const size_t width = words_of_row(second);
  std::vector<uint64_t> places(kByteValues * width), table((first.size() + 1) * width, UINT64_MAX);
  for (size_t j = 0; j < second.size(); ++j)
    places[static_cast<uint8_t>(second[j]) * width + j / 64] |= uint64_t{1} << j % 64;
  for (size_t i = 0; i < first.size() && width > 0; ++i) {
    const uint64_t* matches = &places[static_cast<uint8_t>(first[i]) * width];
    uint64_t* row = &table[i * width];
    uint64_t carry = 0;
    for (size_t w = 0; w < width; ++w) {
      const uint64_t partial = row[w] + (row[w] & matches[w]), sum = partial + carry;
      carry = partial < row[w] || sum < partial ? 1 : 0;
      row[width + w] = sum | (row[w] & ~matches[w]);
    }
  }
  return table;
}

// Returns the runs from last to first. Of several longest subsequences, this is the one that Redis returns.
std::vector<CommonRun> common_runs(BytesView first, BytesView second) {
  const std::vector<uint64_t> table = lcs_table(first, second);
  std::vector<CommonRun> runs;
  for (size_t i = first.size(), j = second.size(); i > 0 && j > 0;) {
    if (first[i - 1] != second[j - 1]) {
      const bool is_needed = (table[i * words_of_row(second) + (j - 1) / 64] >> (j - 1) % 64 & 1) == 0;
      --(is_needed ? i : j);
      continue;
    }
    if (runs.empty() || runs.back().in_first != i || runs.back().in_second != j) runs.push_back({i, j, 0});
    runs.back() = {--i, --j, runs.back().length + 1};
  }
  return runs;
}

struct LcsOptions {
  bool only_length = false, indexes = false, with_lengths = false;
  int64_t length_min = 0;
};

const char* parse_lcs_options(const Words<Bytes>& words, LcsOptions& out) {
  for (size_t at = 3; at < words.size(); ++at) {
    if (equals(words[at], "len")) {
      out.only_length = true;
    } else if (equals(words[at], "idx")) {
      out.indexes = true;
    } else if (equals(words[at], "withmatchlen")) {
      out.with_lengths = true;
    } else if (equals(words[at], "minmatchlen") && at + 1 < words.size()) {
      const std::optional<int64_t> length = parse_number(words[++at]);
      if (!length) return kNotANumber;
      out.length_min = *length;
    } else {
      return kSyntax;
    }
  }
  return out.only_length && out.indexes ? "ERR If you want both the length and indexes, please just use IDX."
                                        : nullptr;
}

void write_lcs(Writer& reply, BytesView first, std::vector<CommonRun>&& runs, const LcsOptions& options) {
  Bytes common;
  for (auto run = runs.rbegin(); run != runs.rend(); ++run)
    common += first.substr(run->in_first, run->length);
  if (options.only_length) return reply.integer(std::ssize(common));
  if (!options.indexes) return reply.bulk(std::move(common));
  std::erase_if(runs, [&](const CommonRun& run) { return std::cmp_less(run.length, options.length_min); });
  reply.map(2);
  reply.entry("matches").array(runs.size());
  for (const CommonRun& run : runs) {
    reply.array(options.with_lengths ? 3 : 2);
    for (const size_t start : {run.in_first, run.in_second}) {
      reply.array(2);
      reply.integer(static_cast<int64_t>(start));
      reply.integer(static_cast<int64_t>(start + run.length - 1));
    }
    if (options.with_lengths) reply.integer(static_cast<int64_t>(run.length));
  }
  reply.entry("len").integer(std::ssize(common));
}

Task<> lcs(Conversation& c, const Node&) {
  std::vector<Request> reads{request_of(Op::get, c.words[1]), request_of(Op::get, c.words[2])};
  const std::vector<Response> values = co_await c.ask_all(std::move(reads));
  if (std::ranges::count(values, Errc::wrong_type, &Response::code) > 0)
    co_return c.reply.error("ERR The specified keys must contain string values");
  if (c.any_failed(values)) co_return;
  LcsOptions options;
  if (const char* fault = parse_lcs_options(c.words, options)) co_return c.reply.error(fault);
  const BytesView first = values[0].value, second = first.empty() ? first : BytesView(values[1].value);
  const size_t words = (first.size() + kByteValues) * words_of_row(second);
  if (words > limit_of(SizeLimit::lcs_words, kLcsWordsMax))
    co_return c.reply.error(
        Failure(ErrorCode::too_large,
                "strings of " + std::to_string(first.size()) + " and " + std::to_string(second.size()) +
                    " bytes are too long for LCS, which can compare about 16000 bytes with 16000 (keys '" +
                    printable_name(c.words[1]) + "' and '" + printable_name(c.words[2]) + "')"));
  c.steps += 2 * words;
  write_lcs(c.reply, first, common_runs(first, second), options);
}

// Without Command::kOneStep, a pipeline runs one search at a time, and other clients are served in between.
constexpr Command kLcsCommands[] = {
    {"lcs", -3, kReadOnly, key_range(kReads, 1, 2), "string",
     "Finds a longest common subsequence: LEN, IDX, MINMATCHLEN, WITHMATCHLEN.", nullptr, lcs},
};

}  // namespace

std::span<const Command> lcs_commands() { return kLcsCommands; }

}  // namespace atolldb::resp
