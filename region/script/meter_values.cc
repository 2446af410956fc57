// What strings and numbers cost: comparing, interning, and converting one into the other.

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdarg>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <utility>

#include "region/script/layout.h"
#include "region/script/meter.h"

namespace atolldb::script {

extern "C" int metered_memcmp(const char* left, const char* right, size_t size);
extern "C" layout::String* plain_luaS_newlstr(lua_State* lua, const char* text, size_t size);

namespace {

// Strings are compared in blocks, so that only the bytes up to their first difference are charged. Comparing
// a block costs as much as copying a quarter of it.
constexpr size_t kComparedAtOnce = 256, kComparedBlockBytes = kComparedAtOnce / 4;
constexpr uint64_t kComparisonSteps = 3;
constexpr size_t kHashedByLuaMax = 31;
// A script can choose any number of strings that share a bucket.
constexpr size_t kFreeStrings = 4, kPassedStringBytes = 32;
constexpr int kBucketsMovedAtOnce = 16'384;
constexpr uint64_t kMovedBucketSteps = 12;
constexpr uint64_t kIntegerSteps = 4, kFractionSteps = 25, kPowerSteps = 6;
constexpr size_t kDigitsInStep = 2;
constexpr int kShownDigits = 14;  // as in LUA_NUMBER_FMT

// Lua's hash skips most bytes of a long string, so similar values, such as JSON documents, would share a
// bucket. A long string is therefore moved to the bucket of a hash over all its bytes.
const layout::String* intern_long(lua_State* lua, BytesView text) {
  const layout::Strings& all = *layout::state_of(lua).strings;
  const auto hash = static_cast<uint32_t>(std::hash<BytesView>{}(text));
  for (const layout::String* known = all.bucket(hash); known != nullptr; known = known->next)
    if (known->hash == hash && known->size == text.size() &&
        metered_memcmp(known->text(), text.data(), text.size()) == 0)
      return known;
  layout::String* made = plain_luaS_newlstr(lua, text.data(), text.size());
  layout::String** link = &all.bucket(made->hash);
  while (*link != made) link = &(*link)->next;
  *link = made->next;
  made->hash = hash;
  made->next = std::exchange(all.bucket(hash), made);
  return made;
}

// Doubles the table of all strings just before Lua would, because Lua cannot pause while it moves them. If
// the budget runs out, the table loses strings, which does no harm to a script that has failed.
void enlarge_strings(lua_State* lua, layout::Strings& all) {
  const auto count = static_cast<size_t>(all.bucket_count);
  void* heap = nullptr;
  const lua_Alloc allocate = lua_getallocf(lua, &heap);
  auto* buckets = static_cast<layout::String**>(allocate(heap, nullptr, 0, 2 * count * sizeof(void*)));
  if (buckets == nullptr) return;
  const layout::Strings larger{buckets, all.count, 2 * all.bucket_count};
  for (size_t i = 0; i < count; ++i) {
    if (!charge(kMovedBucketSteps)) return;
    buckets[i] = buckets[i + count] = nullptr;
    while (layout::String* string = all.buckets[i])
      all.buckets[i] = std::exchange(string->next, std::exchange(larger.bucket(string->hash), string));
  }
  all = larger;
}

}  // namespace

extern "C" {

// The operators < and <= call this for each part of their strings that ends with a zero byte. Strings are
// ordered by their bytes, whatever the locale.
int metered_strcoll(const char* left, const char* right) {
  for (bool paid = charge(kComparisonSteps); paid; paid = charge_bytes(kComparedBlockBytes)) {
    const int order = std::strncmp(left, right, kComparedAtOnce);
    if (order != 0 || strnlen(left, kComparedAtOnce) < kComparedAtOnce) return order;
    left += kComparedAtOnce;
    right += kComparedAtOnce;
  }
  return 1;
}

// Interning compares a new string with those of the same length in its bucket. If one is equal, nothing is
// allocated, so this charge also pays for the copy that a concatenation has made.
int metered_memcmp(const char* left, const char* right, size_t size) {
  for (size_t at = 0;; at += kComparedAtOnce) {
    const int order = std::memcmp(left + at, right + at, std::min(size - at, kComparedAtOnce));
    if (order != 0 || size - at <= kComparedAtOnce) return order;
    if (!charge_bytes(kComparedBlockBytes)) return 1;
  }
}

const layout::String* metered_luaS_newlstr(lua_State* lua, const char* text, size_t size) {
  layout::Strings& all = *layout::state_of(lua).strings;
  if (all.bucket_count > kBucketsMovedAtOnce && std::cmp_equal(all.count, all.bucket_count))
    enlarge_strings(lua, all);
  const layout::String* string =
      size > kHashedByLuaMax ? intern_long(lua, {text, size}) : plain_luaS_newlstr(lua, text, size);
  size_t in_bucket = 0;
  for (const layout::String* other = all.bucket(string->hash); other != nullptr; other = other->next)
    ++in_bucket;
  if (in_bucket > kFreeStrings) charge_bytes((in_bucket - kFreeStrings) * kPassedStringBytes);
  return string;
}

// Every conversion of a string to a number comes here: those of arithmetic, and those of the arguments of all
// library functions. Only strtod() can tell how far it reads, so one pass over a string precedes its charge.
double metered_strtod(const char* text, char** end) {
  *end = const_cast<char*>(text);
  if (!charge(kIntegerSteps)) return 0;
  uint64_t integer = 0;
  const auto [behind, error] = std::from_chars(text, text + strnlen(text, kShownDigits), integer);
  if (error == std::errc() && *behind == '\0') {
    *end = const_cast<char*>(behind);
    return static_cast<double>(integer);
  }
  const double number = std::strtod(text, end);
  // Lua skips the blanks behind the number. Behind "nan(", strtod() has searched for the closing parenthesis.
  const size_t rest = std::isnan(number) ? std::strlen(*end) : std::strspn(*end, " \t\n\v\f\r");
  charge(kFractionSteps + (static_cast<size_t>(*end - text) + rest) / kDigitsInStep);
  return number;
}

// Every conversion of a number to a string comes here. The signature is that of __sprintf_chk(), the format
// is LUA_NUMBER_FMT, and the buffer has LUAI_MAXNUMBER2STR bytes.
int metered_sprintf(char* out, int, size_t, const char* format, ...) {
  va_list arguments;
  va_start(arguments, format);
  const double number = va_arg(arguments, double);
  va_end(arguments);
  const bool is_integer = std::fabs(number) < 1e14 && std::trunc(number) == number && number != 0;
  charge(is_integer || number == 0 ? kIntegerSteps : kFractionSteps);
  char* const limit = out + LUAI_MAXNUMBER2STR - 1;
  char* const end = is_integer
                        ? std::to_chars(out, limit, static_cast<int64_t>(number)).ptr
                        : std::to_chars(out, limit, number, std::chars_format::general, kShownDigits).ptr;
  *end = '\0';
  return static_cast<int>(end - out);
}

double metered_pow(double base, double exponent) {
  charge(kPowerSteps);
  return std::pow(base, exponent);
}

}  // extern "C"

}  // namespace atolldb::script
