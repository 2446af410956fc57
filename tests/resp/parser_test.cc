#include "region/resp/protocol/parser.h"

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "tests/resp/encode.h"

namespace atolldb::resp {
namespace {

using Words = std::vector<Bytes>;

// All commands of a stream that arrives in pieces of these sizes; "error: ..." where it goes wrong.
std::vector<Words> parse(BytesView stream, const std::function<size_t()>& piece, ParserLimits limits = {}) {
  CommandParser parser(limits);
  std::vector<Words> out;
  Bytes buffer;
  while (true) {
    switch (parser.parse(buffer)) {
      case Parsed::command:
        out.emplace_back(parser.words().begin(), parser.words().end());
        buffer.erase(0, parser.size());
        parser.next();
        continue;
      case Parsed::refused:
        out.push_back({"refused: " + parser.error()});
        buffer.erase(0, parser.size());
        parser.next();
        continue;
      case Parsed::error:
        out.push_back({"error: " + parser.error()});
        return out;
      case Parsed::incomplete:
        buffer.erase(0, parser.pass_over());
        break;
    }
    if (stream.empty()) return out;
    const size_t size = std::min(stream.size(), piece());
    buffer += stream.substr(0, size);
    stream.remove_prefix(size);
  }
}

std::vector<Words> parse(BytesView stream) {
  return parse(stream, [&] { return stream.size(); });
}

TEST_CASE("RESP parser: any cut of the stream, the same commands", "[resp]") {
  const std::vector<Words> commands = {{"SET", "key", "value"},
                                       {"GET", Bytes("nul\0\r\n", 6)},
                                       {"PING"},
                                       {"MSET", "", "", "b", Bytes(5000, 'x')}};
  Bytes stream;
  for (const Words& command : commands) stream += encode(command);
  CHECK(parse(stream) == commands);
  CHECK(parse(stream, [] { return 1; }) == commands);
  Prng prng(1);
  for (int i = 0; i < 300; ++i) CHECK(parse(stream, [&] { return 1 + prng.below(40); }) == commands);
}

TEST_CASE("RESP parser: lines of words, quoted as in redis-cli", "[resp]") {
  CHECK(parse("PING\r\nset a \"x y\\x41\\n\"\n\r\n  get   'it\\'s' \n") ==
        std::vector<Words>{{"PING"}, {"set", "a", "x yA\n"}, {}, {"get", "it's"}});
  CHECK(parse("set a \"x\"y\r\n") ==
        std::vector<Words>{{"error: Protocol error: unbalanced quotes in request"}});
  CHECK(parse("set a 'x\r\n") == std::vector<Words>{{"error: Protocol error: unbalanced quotes in request"}});
}

TEST_CASE("RESP parser: an empty array and a negative count are no commands", "[resp]") {
  CHECK(parse("*0\r\n*-1\r\n*1\r\n$4\r\nPING\r\n") == std::vector<Words>{{}, {}, {"PING"}});
}

TEST_CASE("RESP parser: what breaks the protocol, is named and ends the stream", "[resp]") {
  const auto error_of = [](BytesView stream, ParserLimits limits = {}) {
    const auto whole = parse(
        stream, [&] { return stream.size(); }, limits);
    CHECK(parse(
              stream, [] { return 1; }, limits) == whole);
    REQUIRE(whole.size() == 1);
    return whole[0][0];
  };
  CHECK(error_of("*x\r\n") == "error: Protocol error: invalid multibulk length");
  CHECK(error_of("*2147483648\r\n") == "error: Protocol error: invalid multibulk length");
  CHECK(error_of("*1\r\nx") == "error: Protocol error: expected '$', got 'x'");
  CHECK(error_of("*1\r\n$-1\r\n") == "error: Protocol error: invalid bulk length");
  CHECK(error_of("*1\r\n$3\r\nabcde") == "error: Protocol error: invalid bulk length");
  CHECK(error_of("*1\r\n$536870913\r\n") == "error: Protocol error: invalid bulk length");
  CHECK(error_of("*1\r\n$1 \r\n") == "error: Protocol error: invalid bulk length");
  ParserLimits small;
  small.line_bytes_max = 10;
  CHECK(error_of("*11111111111111", small) == "error: Protocol error: too big mbulk count string");
  CHECK(error_of("*1\r\n$111111111111", small) == "error: Protocol error: too big bulk count string");
  small.line_bytes_believed = 15;
  CHECK(error_of("xxxxxxxxxxxxxxxx", small) == "error: Protocol error: too big inline request");
}

TEST_CASE("RESP parser: a command over a limit is refused by name, its neighbours are commands", "[resp]") {
  ParserLimits small;
  small.bulk_bytes_max = 10;
  small.command_bytes_max = 60;
  small.words_max = 5;
  small.line_bytes_max = 20;
  const auto refusal_of = [&](const Bytes& stream) {
    const Bytes among = encode({"GET", "a"}) + stream + encode({"GET", "b"});
    const auto whole = parse(
        among, [&] { return among.size(); }, small);
    for (const size_t piece : {1, 2, 7})
      CHECK(parse(
                among, [&] { return piece; }, small) == whole);
    REQUIRE(whole.size() == 3);
    CHECK(whole[0] == Words{"GET", "a"});
    CHECK(whole[2] == Words{"GET", "b"});
    return whole[1].front();
  };
  CHECK(refusal_of(encode({"SET", "k", Bytes(11, '*')})) ==
        "refused: a value of 11 bytes, at most 10 are allowed");
  CHECK(refusal_of(encode({"SET", Bytes(12, '\n'), Bytes(11, '$'), "x"})) ==
        "refused: a value of 12 bytes, at most 10 are allowed");
  const Words many{"a", "b", "c", "d", "e", "f"}, large(5, "0123456789");
  CHECK(refusal_of(encode(many)) == "refused: a command of 6 words, at most 5 are allowed");
  CHECK(refusal_of(encode(large)) ==
        "refused: a command of " + std::to_string(encode(large).size()) + " bytes, at most 60 are allowed");
  CHECK(refusal_of("x" + Bytes(20, '*') + "\n") == "refused: a line of 22 bytes, at most 20 are allowed");
}

TEST_CASE("RESP parser: what is passed over is not kept", "[resp][G9]") {
  CommandParser parser;
  const size_t size = 512u << 20;
  const Bytes begin = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$" + std::to_string(size) + "\r\n";
  CHECK(parser.parse(begin) == Parsed::incomplete);
  CHECK(parser.pass_over() == begin.size());
  const Bytes piece(1u << 20, 'x');
  for (size_t passed = 0; passed < size; passed += piece.size()) {
    REQUIRE(parser.parse(piece) == Parsed::incomplete);
    REQUIRE(parser.pass_over() == piece.size());
    REQUIRE(parser.size_at_least() <= piece.size() + 1);
  }
  CHECK(parser.parse("\r\n") == Parsed::refused);
  CHECK(parser.error() == "a value of 536870912 bytes, at most 16777216 are allowed");
}

TEST_CASE("RESP parser: what was announced costs nothing before it comes", "[resp]") {
  CommandParser parser;
  const Bytes begin = "*1000000\r\n$16777216\r\nx";
  CHECK(parser.parse(begin) == Parsed::incomplete);
  CHECK(parser.size_at_least() == 10 + 11 + 16777216 + 2);
}

TEST_CASE("RESP parser: random bytes, an end in any case", "[resp]") {
  Prng prng(3);
  const BytesView letters = "*$:+-0123456789\r\n\r\n ab\"'\\x";
  for (int i = 0; i < 20'000; ++i) {
    Bytes stream;
    for (uint64_t n = prng.below(60); n > 0; --n) stream.push_back(letters[prng.below(letters.size())]);
    const auto whole = parse(stream);
    CHECK(parse(stream, [] { return 1; }) == whole);
  }
}

}  // namespace
}  // namespace atolldb::resp
