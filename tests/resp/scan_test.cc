#include "region/resp/dispatch/scan.h"

#include <catch2/catch.hpp>

namespace atolldb::resp {
namespace {

TEST_CASE("RESP patterns: as Redis matches them", "[resp]") {
  CHECK(matches("*", ""));
  CHECK(matches("h?llo", "hello"));
  CHECK_FALSE(matches("h?llo", "hllo"));
  CHECK(matches("h*llo", "heeeello"));
  CHECK(matches("h[ae]llo", "hallo"));
  CHECK_FALSE(matches("h[^e]llo", "hello"));
  CHECK(matches("h[^e]llo", "hallo"));
  CHECK(matches("h[a-b]llo", "hbllo"));
  CHECK(matches("h[b-a]llo", "hbllo"));
  CHECK_FALSE(matches("h[a-b]llo", "hcllo"));
  CHECK(matches("\\*a", "*a"));
  CHECK_FALSE(matches("\\*a", "ba"));
  CHECK(matches("[\\]]", "]"));
  CHECK(matches("*a*b*c", "xxaxxbxxc"));
  CHECK_FALSE(matches("*a*b*c", "xxaxxcxxb"));
  CHECK_FALSE(matches("a", "ab"));
  CHECK_FALSE(matches("ab", "a"));
  CHECK_FALSE(matches("[", ""));
  // A range takes any letter for its end, and a class needs none.
  CHECK(matches("[a-]", "]"));
  CHECK(matches("[a-]", "_"));
  CHECK_FALSE(matches("[a-]", "-"));
  CHECK(matches("x[ab", "xb"));
  CHECK(matches("[\\a-c]", "-"));
  CHECK_FALSE(matches("[\\a-c]", "b"));
  CHECK_FALSE(matches("**", ""));
}

TEST_CASE("RESP patterns: many stars against a long text, no explosion", "[resp]") {
  Bytes pattern;
  for (int i = 0; i < 60; ++i) pattern += "*a";
  CHECK_FALSE(matches(pattern + "b", Bytes(20'000, 'a')));
}

TEST_CASE("RESP patterns: a segment's plain bytes also occur where it does not match", "[resp]") {
  CHECK(matches("*[xy]ab?c*d", "abzab.cyab.cdd"));
  CHECK_FALSE(matches("*?ab*", "abb"));
  CHECK_FALSE(matches("ab*ba", "aba"));
  CHECK(matches("*[*]a\\*", "*a**a*"));
}

// A matcher that tries each position in turn would need hours.
TEST_CASE("RESP patterns: a long segment almost matches everywhere in a long member", "[resp]") {
  const Bytes text = Bytes(8U << 20, 'a') + "bc", plain(1U << 20, 'a'), any(1U << 20, '?');
  for (const Bytes& pattern : {"*" + plain + "bc", "*" + plain + "b*", "*" + any + "b*", "*" + any + "[c]"}) {
    CHECK(matches(pattern, text));
    CHECK_FALSE(matches(pattern, BytesView(text).substr(0, text.size() - 2)));
  }
}

TEST_CASE("RESP cursors: places and back, in order", "[resp]") {
  CHECK(key_cursor(key_place(77)) == 77);
  CHECK(key_cursor({}) == 0);
  CHECK(key_place(5) < key_place(6));
  CHECK(item_place(0).empty());
  CHECK(item_cursor({}) == 0);
  const Bytes id = Bytes("\x01\x02\x03\x04\x05\x06\x07\x08", 8) + Bytes(8, '\x09');
  CHECK(item_place(item_cursor(id)) > id);  // goes on behind it
  const Bytes last(16, '\xff');
  CHECK(item_cursor(last) == uint64_t{1} << 52);
  CHECK(item_place(item_cursor(last)) == last);
  // From a node of an earlier version, which has 64 bits of the id in a cursor.
  CHECK(item_place(0x8102030405060709).substr(0, 8) == "\x81\x02\x03\x04\x05\x06\x07\x08");
}

}  // namespace
}  // namespace atolldb::resp
