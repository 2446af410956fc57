#include "topology/mistakes.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "crdt/base/utf8.h"
#include "topology/durations.h"
#include "topology/wording.h"

namespace atolldb::topology {
namespace {

constexpr std::string_view kBlanks = " \t\r";
constexpr size_t kNamedBytesMax = 48;
constexpr std::array<std::string_view, 12> kCurlyQuotes{"“", "”", "„", "‟", "«", "»",
                                                        "‘", "’", "‚", "″", "´", "＂"};
// These characters look like a blank or like nothing: no-break, typographic and zero-width spaces.
constexpr std::array<std::string_view, 8> kOtherBlanks{"\u00a0", "\u2002", "\u2003", "\u2009",
                                                       "\u200b", "\u202f", "\u3000", "\ufeff"};
constexpr std::array<std::string_view, 6> kTruths{"yes", "no", "on", "off", "true", "false"};

std::string_view trimmed(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

std::string_view line_of(std::string_view text, uint32_t number) {
  for (uint32_t i = 1; i < number; ++i) text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1);
  return text.substr(0, text.find('\n'));
}

// Returns the rest of the line from `column` on. Columns count UTF-8 characters, starting at 1.
std::string_view from_column(std::string_view line, uint32_t column) {
  size_t at = 0;
  for (uint32_t i = 1; i < column && at < line.size(); ++i) do
      ++at;
    while (at < line.size() && (line[at] & 0xc0) == 0x80);
  return line.substr(at);
}

template <size_t N>
std::optional<std::string_view> one_of(const std::array<std::string_view, N>& characters,
                                       std::string_view text) {
  const auto found =
      std::ranges::find_if(characters, [&](std::string_view c) { return text.starts_with(c); });
  return found == characters.end() ? std::nullopt : std::optional(*found);
}

std::optional<Mistake> wrong_encoding(std::string_view text, Place stopped) {
  const std::string save = ": save the file with the encoding UTF-8";
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") || text.substr(0, 4).find('\0') < 4)
    return Mistake{{}, "a file in UTF-16", "UTF-8" + save};
  if (!is_utf8(text)) return Mistake{stopped, "bytes of another encoding than UTF-8", "UTF-8" + save};
  if (text.find('\r') != std::string_view::npos && text.find('\n') == std::string_view::npos)
    return Mistake{{}, "lines that end in CR alone", "LF or CR LF: save the file with one of these"};
  return std::nullopt;
}

std::optional<Mistake> wrong_character(std::string_view line, Place stopped) {
  const std::string_view rest = from_column(line, stopped.column);
  if (const auto quote = one_of(kCurlyQuotes, rest))
    return Mistake{stopped, "the quotation mark " + std::string(*quote), "a straight one: \""};
  if (one_of(kOtherBlanks, rest))
    return Mistake{stopped, "a no-break or typographic space", "an ordinary one"};
  if (trimmed(line).starts_with("```"))
    return Mistake{stopped, "a line of Markdown: ```", "the file's own lines alone"};
  return std::nullopt;
}

// Detects [node] written for [[node]], and likewise regions and links. The parser stops only at the second
// such header, so this searches for the first.
std::optional<Mistake> single_brackets(std::string_view text, std::string_view line) {
  const std::string_view header = trimmed(line);
  for (const std::string_view name : {"region", "node", "link"}) {
    const std::string one = "[" + std::string(name) + "]";
    if (header != one && header != "[" + one + "]") continue;
    for (uint32_t number = 1; !text.empty(); ++number) {
      if (trimmed(line_of(text, 1)) == one) return Mistake{{number, 1}, one, expected_section(name)};
      text.remove_prefix(std::min(text.find('\n'), text.size() - 1) + 1);
    }
  }
  return std::nullopt;
}

struct Unit {
  std::string_view name;
  double size;
};
constexpr std::array<Unit, 14> kByteUnits{{{"", 1},
                                           {"b", 1},
                                           {"k", 1024},
                                           {"kib", 1024},
                                           {"kb", 1000},
                                           {"m", 1 << 20},
                                           {"mib", 1 << 20},
                                           {"mb", 1e6},
                                           {"g", 1 << 30},
                                           {"gib", 1 << 30},
                                           {"gb", 1e9},
                                           {"t", 1024.0 * (1 << 30)},
                                           {"tib", 1024.0 * (1 << 30)},
                                           {"tb", 1e12}}};

// Detects a value that lacks one or both quotes, a number with a unit, or a misspelled boolean.
std::optional<Mistake> missing_quotes(std::string_view line, Place stopped) {
  const size_t equals = line.find('=');
  if (equals == std::string_view::npos) return std::nullopt;
  const size_t begin = line.find_first_not_of(kBlanks, equals + 1);
  if (begin == std::string_view::npos || line.substr(0, equals).find('#') != std::string_view::npos)
    return std::nullopt;
  const std::string_view rest = line.substr(begin);
  const std::string_view value = trimmed(rest.substr(0, rest.find('#', 1)));
  const auto plain = [](char c) { return c >= 0x20 && c < 0x7f; };
  if (value.size() > kNamedBytesMax || !std::ranges::all_of(value, plain)) return std::nullopt;
  const Place place{stopped.line, static_cast<uint32_t>(begin + 1)};
  if (const auto number = number_with_unit(trimmed(line.substr(0, equals)), value))
    return Mistake{place, std::string(value), std::to_string(*number) + ": a number without a unit"};
  if (value.starts_with('"')) {
    if (value.find('"', 1) != std::string_view::npos) return std::nullopt;
    return Mistake{place, std::string(value) + " without its closing quote", std::string(value) + "\""};
  }
  if (value.find_first_of("'[]{},") != std::string_view::npos) return std::nullopt;
  if (value.find_first_not_of("0123456789_+-") == std::string_view::npos) return std::nullopt;
  if (std::ranges::count(kTruths, lowercase(value)) > 0)
    return Mistake{place, std::string(value), "true or false"};
  const std::string bare(value.substr(0, value.find('"')));
  return Mistake{place, std::string(value) + " without quotes", "\"" + bare + "\""};
}

}  // namespace

std::string expected_section(std::string_view name) {
  return "[[" + std::string(name) + "]]: one such section for each " + std::string(name);
}

std::optional<int64_t> number_with_unit(std::string_view key, std::string_view text) {
  if (const std::optional<int64_t> duration = duration_for_key(key, text)) return duration;
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || !(number >= 0)) return std::nullopt;
  const std::string name = lowercase(trimmed(text.substr(static_cast<size_t>(end - text.data()))));
  if (name.empty() && (key.ends_with("_s") || key.ends_with("_ms")))
    return number < 1e18 ? std::optional(static_cast<int64_t>(number)) : std::nullopt;
  const auto unit = std::ranges::find(kByteUnits, std::string_view(name), &Unit::name);
  if (!key.contains("bytes") || unit == kByteUnits.end()) return std::nullopt;
  const double all = number * unit->size;
  return all < 1e18 ? std::optional(static_cast<int64_t>(all)) : std::nullopt;
}

std::optional<Mistake> find_mistake(std::string_view text, Place stopped) {
  if (auto mistake = wrong_encoding(text, stopped)) return mistake;
  const std::string_view line = line_of(text, stopped.line);
  if (auto mistake = wrong_character(line, stopped)) return mistake;
  if (auto mistake = single_brackets(text, line)) return mistake;
  return missing_quotes(line, stopped);
}

}  // namespace atolldb::topology
