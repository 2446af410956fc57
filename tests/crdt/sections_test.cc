// Updates of several keys (rule 47 of docs/internals/replication.md).

#include "tests/crdt/site.h"

namespace atolldb::crdt {

namespace {
// The origin has made an update of six keys, and has not applied it. The copy has all earlier updates but
// `add`.
struct SixKeys {
  explicit SixKeys(size_t cleared_at_once_max = kClearedAtOnceMax) : origin(1), copy(2, cleared_at_once_max) {
    copy.take(origin.sadd("gone", {"a", "b", "c"}));
    add = origin.add("sum", 1);
    const Dot dot = origin.dot();
    const Hlc hlc = origin.hlc();
    Replica& data = origin.replica;
    std::vector<Delta> of_keys{strings::set(data, "text", "value", dot, hlc)->update(),
                               counters::add(data, "sum", 2, dot, hlc)->update(),
                               sets::add(data, "words", {"x", "y", "z"}, dot, hlc)->update(),
                               maps::set(data, "hash", {{"f", "1"}, {"g", "2"}}, dot, hlc)->update(),
                               data.del("gone", dot, hlc)->update()};
    of_keys.push_back({.key = "empty", .dots = of_keys.front().dots});
    update = join_sections(std::move(of_keys));
    bytes = encode(update);
  }

  Site origin, copy;
  Mutation add;
  Delta update;
  Bytes bytes;
};
}  // namespace

TEST_CASE("sections: an update of several keys, all change under one dot (G15)", "[crdt]") {
  SixKeys s;
  const Delta decoded = decode_update(s.bytes).value();
  CHECK(encode(decoded) == s.bytes);
  CHECK(decoded.contexts.size() == 1);
  CHECK(decode_head(s.bytes)->rows == s.update.rows());
  CHECK_FALSE(only_removes(decode_outline(s.bytes, 0).value()));
  CHECK_FALSE(s.copy.replica.ready(decoded));
  s.copy.take(s.add);
  REQUIRE(s.copy.replica.apply(decoded));
  CHECK(s.copy.get("text") == "value");
  CHECK(s.copy.get("sum") == "3");
  CHECK(s.copy.fields("hash").size() == 2);
  CHECK(s.copy.replica.type("gone") == Type::none);
  CHECK_FALSE(s.copy.replica.apply(decoded));
}

TEST_CASE("sections: a merge in steps, hides all keys and ends like a single merge (G15)", "[crdt]") {
  SixKeys s(GENERATE(1, 100));
  const size_t rows_max = GENERATE(1, 2, 5, 100);
  s.copy.take(s.add);
  s.origin.replica.apply(s.update);
  Replica& data = s.copy.replica;
  size_t merged = 0;
  const auto count = [&merged](const SectionView& section, bool) { merged += section.parts.size(); };
  data.begin_steps(decode_outline(s.bytes, 0).value(), s.bytes, count);
  while (data.is_half_merged()) {
    for (const auto& section : s.update.sections()) CHECK(data.is_half_merged(section.key));
    CHECK_FALSE(data.is_half_merged("other"));
    s.origin.take(s.copy.set("other", "meanwhile"));
    const Replica::UnfinishedMerge saved = data.unfinished_merge();
    if (rows_max < 5) REQUIRE(data.resume_steps(Bytes(saved.update), saved.section, saved.left));
    data.take_step(rows_max, count);
  }
  while (data.sweeping()) data.sweep(10);
  CHECK(merged == s.update.rows());
  CHECK(s.copy.everything() == s.origin.everything());
}

TEST_CASE("sections: a merge in portions after later removals, ends like a single merge (G6)", "[crdt]") {
  SixKeys s;
  s.copy.take(s.add);
  s.origin.replica.apply(s.update);
  s.copy.take(s.origin.del("words"));
  s.copy.take(s.origin.hdel("hash", {"f"}));
  REQUIRE_FALSE(s.copy.replica.may_merge_in_steps(s.update));
  CHECK(s.copy.replica.apply_in_portions(decode_outline(s.bytes, 0).value(), s.bytes, 1,
                                         [](const SectionView&, bool) {}));
  CHECK(s.copy.everything() == s.origin.everything());
}

TEST_CASE("sections: a delete of a later key arrives first, the key stays deleted (G6)", "[crdt]") {
  SixKeys s;
  s.copy.take(s.add);
  s.origin.replica.apply(s.update);
  s.copy.take(s.origin.del("text"));
  CHECK_FALSE(s.copy.replica.may_merge_in_steps(s.update));
  s.copy.replica.apply(s.update);
  CHECK(s.copy.everything() == s.origin.everything());
}

TEST_CASE("sections: a superseded update, journals the values of all its keys (G4)", "[crdt]") {
  SixKeys s;
  s.origin.replica.apply(decode_update(encode(superseded(s.update))).value());
  CHECK(s.origin.journal("text") == std::vector<Bytes>{"value"});
  CHECK(s.origin.get("sum") == "1");
  CHECK(s.origin.replica.type("gone") != Type::none);
}

TEST_CASE("sections: one key, keeps its bytes (G14)", "[crdt]") {
  const Delta alone = Site(1).set("k", "v").update();
  CHECK(encode(join_sections({alone})) == encode(alone));
}

TEST_CASE("sections: wrong keys, counts or dots, the delta is refused (G10)", "[crdt]") {
  SixKeys s;
  for (size_t size = 0; size < s.bytes.size(); ++size)
    REQUIRE_FALSE(decode_delta(BytesView(s.bytes).substr(0, size)));
  ++s.bytes[s.bytes.find("text") + 4];
  CHECK_THAT(decode_delta(s.bytes).error().message, Catch::Contains("do not add up"));
  SECTION("a key comes twice") { s.update.more[1].key = s.update.more[0].key; }
  SECTION("keys descend") { std::swap(s.update.more[0], s.update.more[1]); }
  SECTION("a key is too long") { s.update.more.back().key = Bytes(kKeyBytesMax + 1, 'z'); }
  SECTION("it has two dots") { s.update.dots.insert(s.origin.dot()); }
  SECTION("a value has another dot") { ++s.update.more.back().parts.back().live.at(0).dot.counter; }
  CHECK_FALSE(decode_delta(encode(s.update)));
}

}  // namespace atolldb::crdt
