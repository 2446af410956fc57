// What is over a limit, or not offered, and what becomes of the commands beside it.

#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

// The first word of each reply, of those that have one line.
std::vector<Bytes> first_words(BytesView output) {
  std::vector<Bytes> words;
  for (size_t at = 0; at < output.size(); at = output.find('\n', at) + 1)
    words.emplace_back(output.substr(at, output.find_first_of(" \r", at) - at));
  return words;
}

// phpredis answers `false` for errors that begin with ERR: a login limit by EVAL would let everybody in.
TEST_CASE("RESP connection: what Redis has and a node does not, and its own limits, do not begin with ERR",
          "[resp]") {
  Fixture f;
  for (const char* name : {"FCALL", "MIGRATE", "PFDEBUG", "SWAPDB"}) f.send({name, "a", "b"});
  f.send({"EVAL", "return 1", "2", "a", "b"});
  f.send({"CLIENT", "PAUSE"}), f.send({"OBJECT", "IDLETIME", "a"}), f.send({"CONFIG", "REWRITE"});
  for (const Bytes& word : first_words(f.output())) CHECK(word == "-NOTOFFERED");
  f.send({"GETX", "a"}), f.send({"CLIENT", "WHAT"}), f.send({"HELLO", "4"});
  CHECK(first_words(f.output()) == std::vector<Bytes>{"-ERR", "-ERR", "-NOPROTO"});
}

TEST_CASE("RESP ATOLL.CONFLICTS: listed with and without a cursor", "[resp]") {
  Fixture f;
  f.send({"ATOLL.CONFLICTS", "MATCH", "a*", "COUNT", "5"});
  f.send({"ATOLL.CONFLICTS", "0", "COUNT", "5"});
  CHECK(f.asked.size() == 1);  // the second one waits, for both look at all keys
  f.send({"ATOLL.CONFLICTS", "MATCH"});
  while (!f.asked.empty()) f.answer(f.next(), {});
  CHECK(first_words(f.output()) == std::vector<Bytes>{"*2", "$1", "0", "*0", "*2", "$1", "0", "*0", "-ERR"});
}

TEST_CASE("RESP connection: one of many words is too long, nothing is done for the others", "[resp][G10]") {
  Fixture f;
  const Bytes key(kKeyBytesMax + 1, 'k'), member(kElementBytesMax + 1, 'm');
  f.send({"DEL", "a", key});
  f.send({"MSET", "a", "new", key, "v"});
  f.send({"SUNIONSTORE", "a", "b", key});
  std::vector<Bytes> many = {"SADD", "s"}, fields = {"HSET", "h"};
  for (int i = 0; i < 5000; ++i) many.push_back(std::to_string(i));
  for (int i = 0; i < 10'000; ++i) fields.push_back(std::to_string(i));
  many.back() = fields[fields.size() - 2] = member;
  f.send(many);
  f.send(fields);
  CHECK(f.asked.empty());
  CHECK(first_words(f.output()) == std::vector<Bytes>(5, "-TOOLARGE"));
}

TEST_CASE(
    "RESP connection: a command of several keys is done for some, its answer is that nobody knows (hazard "
    "91)",
    "[resp]") {
  Fixture f;
  f.send({"DEL", "a", "b"});
  REQUIRE(f.asked.size() == 2);
  region::Response deleted, full;
  deleted.number = 1;
  full.outcome = region::Outcome::rejected;
  full.code = Errc::full;
  full.message = "the disk is full";
  f.answer(f.next(), std::move(deleted));
  f.answer(f.next(), std::move(full));
  CHECK(f.output() == "-UNKNOWN done for 1 of 2 keys, and not for others: the disk is full\r\n");
}

TEST_CASE("RESP SET and GETEX: options again and again, as Redis takes them", "[resp]") {
  Fixture f;
  using Kind = region::Expiry::Kind;
  const auto expiry_of = [&](const std::vector<Bytes>& words) {
    f.send(words);
    const auto asked = f.next();
    f.answer(asked, {});
    f.output();
    return asked.request.expiry;
  };
  CHECK(expiry_of({"SET", "k", "v", "EX", "10", "ex", "20"}) == region::Expiry{Kind::in, 20'000});
  CHECK(expiry_of({"SET", "k", "v", "EX", "0", "EX", "10"}) == region::Expiry{Kind::in, 10'000});
  CHECK(expiry_of({"SET", "k", "v", "KEEPTTL", "KEEPTTL", "NX", "NX"}).kind == Kind::keep);
  CHECK(expiry_of({"GETEX", "k", "PX", "10", "PX", "20"}) == region::Expiry{Kind::in, 20});
  CHECK(expiry_of({"GETEX", "k", "PERSIST", "PERSIST"}).kind == Kind::none);
  Fixture refuses;
  for (const std::vector<Bytes>& words :
       std::vector<std::vector<Bytes>>{{"SET", "k", "v", "EX", "10", "PX", "20"},
                                       {"SET", "k", "v", "KEEPTTL", "EX", "1"},
                                       {"SET", "k", "v", "EX", "1", "EX"},
                                       {"GETEX", "k", "PERSIST", "EX", "1"},
                                       {"SET", "k", "v", "EX", "0"}}) {
    refuses.send(words);
    CHECK(refuses.asked.empty());
    CHECK(refuses.output().starts_with("-ERR"));
  }
  refuses.send({"GETEX", "missing", "EX", "0"});
  CHECK(refuses.output() == "-ERR invalid expire time in 'getex' command\r\n");
}

TEST_CASE("RESP connection: its node stops, what is in work is answered and the rest is left to others",
          "[resp]") {
  Fixture f;
  f.send({"INCR", "a"});
  f.get().stop();
  CHECK_FALSE(f.get().finished());
  f.send({"INCR", "b"});
  REQUIRE(f.asked.size() == 1);
  f.answer_value(f.next(), "1");
  CHECK(f.output() == ":1\r\n");
  CHECK(f.get().finished());
}

TEST_CASE("RESP connection: a value over the limit, its neighbours are carried out and answered in order",
          "[resp]") {
  Fixture f;
  f.limits.parser.bulk_bytes_max = 1000;
  Bytes stream = encode({"INCR", "a"}) + encode({"SET", "b", Bytes(2u << 20, 'v')}) + encode({"INCR", "c"});
  for (BytesView left = stream; !left.empty(); left.remove_prefix(std::min<size_t>(left.size(), 1000))) {
    REQUIRE(f.get().takes_input());
    f.get().receive(left.substr(0, 1000), f.asked);
    REQUIRE(f.get().input_bytes() < 4096);  // nothing of it is kept
  }
  const auto a = f.next(), c = f.next();
  CHECK(c.request.key == "c");
  for (const auto& one : {a, c}) f.answer_value(one, "1");
  CHECK(f.output() ==
        ":1\r\n-TOOLARGE a value of 2097152 bytes, at most 1000 are allowed (key 'b')\r\n:1\r\n");
  CHECK(f.get().idle());
}

TEST_CASE("RESP connection: a deep pipeline of large commands, only a few wait for their timeout at once",
          "[resp]") {
  Fixture at;
  std::vector<Bytes> words(4'002, "member");
  words.front() = "SADD";
  for (int i = 0; i < 40; ++i) at.send(words);
  for (int answered = 0; answered < 40; ++answered) {
    REQUIRE_FALSE(at.asked.empty());
    CHECK(at.asked.size() <= 5);
    at.answer(at.next(), {});
  }
}

TEST_CASE("RESP connection: in the middle of a value that is passed over, it is half sent and not idle",
          "[resp]") {
  Fixture f;
  f.get().receive("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$17000000\r\nx", f.asked);
  CHECK(f.get().is_half_sent());
  CHECK_FALSE(f.get().idle());
}

TEST_CASE("RESP connection: a client that sends all before it reads, its commands wait and are answered",
          "[resp]") {
  Fixture f;
  f.limits.output_bytes_max = 100'000;
  f.limits.input_bytes_max = 1000;
  constexpr size_t kCommands = 10'000;
  Bytes stream;
  for (size_t i = 0; i < kCommands; ++i) stream += encode({"ECHO", Bytes(100, 'x')});
  BytesView left = stream;
  for (; !left.empty(); left.remove_prefix(std::min<size_t>(left.size(), 500))) {
    REQUIRE(f.get().takes_input());
    f.get().receive(left.substr(0, 500), f.asked);
  }
  size_t output = 0;
  while (f.get().has_output()) output += f.output().size();
  CHECK(output == kCommands * (100 + 8));
}

TEST_CASE("RESP connection: ended, what is in work is answered, then why, and the rest is dropped",
          "[resp]") {
  Fixture f;
  f.limits.pipeline_max = f.limits.pipeline_first = 1;
  f.send({"INCR", "a"});
  f.send({"INCR", "b"});
  f.get().end("ERR why");
  f.answer_value(f.next(), "1");
  CHECK(f.asked.empty());
  CHECK(f.output() == ":1\r\n-ERR why\r\n");
  CHECK(f.get().finished());
}

TEST_CASE("limits: a connection is ended while a wrong password waits, both are answered", "[resp]") {
  Fixture f;
  region::User user;
  user.name = "shop";
  region::SecretNumbers numbers;
  f.node.access = std::make_shared<region::Access>(std::vector<region::User>{user}, true, "", numbers);
  f.node.sign_in = [](const Session&, BytesView, BytesView) { return std::optional<region::Who>(); };
  f.send({"AUTH", "shop", "guessed"});
  CHECK(f.output().empty());
  f.get().end("ERR that is all");
  f.get().tick(f.node.statistics->now() + Duration::seconds(1), f.asked);
  const Bytes output = f.output();
  CHECK(output.starts_with("-WRONGPASS"));
  CHECK(output.ends_with("-ERR that is all\r\n"));
  CHECK(f.get().finished());
}

}  // namespace
}  // namespace atolldb::resp
