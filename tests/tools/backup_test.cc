// The parts of backups that need no cluster: lines, increments, folders and the plan of a restore.
// backup_files_test.py gives the `atoll` command damaged files, and tests/cluster/backup_test.py gives it
// clusters.

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>
#include <map>

#include "crdt/base/prng.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/cluster/plan.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "tools/atoll/transfer/files/folder.h"
#include "tools/atoll/transfer/files/import_file.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/line_parser.h"

namespace atolldb::tools::backup {
namespace {

using crdt::Piece;
using Keys = std::map<Place, std::vector<Piece>>;

constexpr uint64_t kNowMs = 1'798'000'000'000, kHourMs = 3'600'000;

class Backups {
 public:
  Backups() { REQUIRE(::mkdtemp(path_.data()) != nullptr); }
  ~Backups() { std::filesystem::remove_all(path_); }
  const std::string& path() const { return path_; }

  Folder::Entry take(const Keys& keys, bool full = false, uint64_t time_ms = kNowMs) const {
    auto writer = FolderWriter::lock(path_);
    const Result<ChosenBackup> parent = full ? Error{} : choose_backup(path_, std::nullopt);
    Folder::Entry entry = *writer->add([&](File& file) {
      BackupWriter backup(file, {"shop", "id", "eu", time_ms}, "", parent ? &parent->chain : nullptr, path_);
      for (const auto& [place, pieces] : keys)
        for (const Piece& piece : pieces) REQUIRE(backup.add({piece, &piece != &pieces.back()}));
      return backup.finish(time_ms, {});
    });
    REQUIRE(writer->mark_newest({}));
    return entry;
  }

  Keys read() const {
    Keys keys;
    const auto chosen = choose_backup(path_, std::nullopt);
    REQUIRE(chosen->chain.walk([&keys](Line&& line) {
      keys[{line.piece.hash, line.piece.key}].push_back(line.piece);
      return ok();
    }));
    return keys;
  }

  std::vector<uint64_t> numbers() const {
    std::vector<uint64_t> numbers;
    const auto folder = Folder::read(path_);
    for (const Folder::Entry& entry : folder->entries()) numbers.push_back(entry.number);
    return numbers;
  }

 private:
  std::string path_ = std::filesystem::temp_directory_path() / ("atoll-backups-" + std::string(6, 'X'));
};

Bytes random_bytes(Prng& dice) {
  const std::array<Bytes, 9> parts = {"a", "\"", "\\", "\n", "\t", "\xc3\xa4", "\xff", Bytes(1, '\0'), "}"};
  Bytes bytes;
  for (uint64_t count = dice.below(4); count > 0; --count) bytes += parts[dice.below(parts.size())];
  return bytes;
}

Piece random_piece(Prng& dice, const Place& place) {
  Piece piece{place.key, place.hash, static_cast<Piece::Kind>(1 + dice.below(5)),
              static_cast<Piece::State>(dice.below(3)), dice.below(2) * kNowMs};
  piece.items.resize(piece.kind == Piece::Kind::string ? 1 : 1 + dice.below(3));
  for (crdt::PieceItem& item : piece.items) {
    if (piece.kind != Piece::Kind::string) item.name = random_bytes(dice);
    if (piece.kind == Piece::Kind::set) continue;
    if (piece.kind == Piece::Kind::list) item.name.resize(16, '\x80');
    const auto value = [&] {
      const std::array<Bytes, 7> scores = {
          "0", "-3", "0.1", "1e+30", "-inf", "100000000000000000000", "0.1000000000000000000001"};
      return piece.kind == Piece::Kind::zset ? scores[dice.below(scores.size())] : random_bytes(dice);
    };
    item.context = random_bytes(dice);
    item.values.push_back({value(), dice.next() * dice.below(2)});
    if (dice.below(2) == 0) item.values.push_back({value(), dice.next(), dice.below(2) * kNowMs});
  }
  return piece;
}

// Few hashes and short keys make keys meet that differ only in their database, length or bytes.
void change_some_key(Prng& dice, Keys& keys) {
  Place place{dice.below(3) << 62, Key(random_bytes(dice), static_cast<uint8_t>(dice.below(2) * 15))};
  if (!keys.empty() && dice.below(3) > 0) place = std::next(keys.begin(), dice.below(keys.size()))->first;
  std::vector<Piece>& pieces = keys[place];
  if (pieces.empty() || dice.below(2) == 0)
    pieces.insert(pieces.begin() + dice.below(pieces.size() + 1), random_piece(dice, place));
  else
    pieces.erase(pieces.begin() + dice.below(pieces.size()));
  if (pieces.empty()) keys.erase(place);
}

Keys one_key(const std::string& json) {
  const Piece piece = parse_line(json)->piece;
  return {{{piece.hash, piece.key}, {piece}}};
}

TEST_CASE("backup: increments after random changes, hold the changed keys and yield the present ones") {
  Prng dice(1);
  for (int chain = 0; chain < 3; ++chain) {
    const Backups backups;
    for (Keys keys, before; backups.numbers().size() < 8; before = keys) {
      for (uint64_t changes = dice.below(40); changes > 0; --changes) change_some_key(dice, keys);
      const Summary summary = backups.take(keys).envelope->summary;
      uint64_t changed = 0, deleted = 0;
      for (const auto& [place, pieces] : keys) changed += !before.contains(place) || before[place] != pieces;
      for (const auto& [place, pieces] : before) deleted += !keys.contains(place);
      CHECK(std::pair(summary.changed, summary.deleted) == std::pair(changed, deleted));
      REQUIRE((backups.read() == keys));
    }
  }
}

TEST_CASE("backup: the last line of a key of several megabytes changes, the increment holds the whole key") {
  Keys keys = one_key(R"({"key":"large","members":[")" + Bytes(60'000, 'm') + R"("]})");
  std::vector<Piece>& pieces = keys.begin()->second;
  pieces.resize(80, pieces.front());
  for (size_t i = 0; i < pieces.size(); ++i) pieces[i].items.front().name += std::to_string(i);
  const Backups backups;
  backups.take(keys);
  CHECK(backups.take(keys).envelope->summary.bytes == 0);
  pieces.back().items.front().name = "other";
  backups.take(keys);
  CHECK((backups.read() == keys));
}

// A leading blank keeps a line from the parser of flat objects.
TEST_CASE("backup: any byte of a flat line changes, both parsers agree") {
  const std::string line = R"({"hash":"00000000000000a1","key":"k","database":12,"value":"v w","stamp":"7"})";
  for (size_t at = 0; at <= line.size(); ++at)
    for (const char* other : {"", "\"", "\\", "\\n", ",", ":", "}", "0", ".5", "e1", "-", " ", "\n", "\xff"})
      for (const bool head_only : {false, true}) {
        const std::string text = std::string(line).replace(at, 1, other);
        CAPTURE(text, head_only);
        const auto flat = head_only ? parse_head(text) : parse_line(text);
        const auto general = head_only ? parse_head(" " + text) : parse_line(" " + text);
        REQUIRE(flat.has_value() == general.has_value());
        if (flat) CHECK((flat->piece == general->piece));
      }
}

TEST_CASE("backup: any flipped bit or missing end, is refused with the file's name") {
  const Backups backups;
  const std::string path = backups.take(one_key(R"({"key":"a","value":"1"})")).path;
  Bytes whole;
  REQUIRE(File::open(path)->read(0, std::filesystem::file_size(path), whole));
  const auto is_refused = [&path](const Bytes& bytes) {
    std::filesystem::remove(path);
    std::ofstream(path, std::ios::binary) << bytes;
    const auto file = BackupFile::open(path);
    return !file && file.error().message.starts_with(path);
  };
  CHECK(!is_refused(whole));
  for (size_t bit = 0; bit < 8 * whole.size(); ++bit) {
    Bytes flipped = whole;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ 1 << bit % 8);
    if (!is_refused(flipped)) FAIL("bit " << bit);
    if (bit % 8 == 0 && !is_refused(whole.substr(0, bit / 8))) FAIL("length " << bit / 8);
  }
}

TEST_CASE("backup: increments outweigh the full backup, the chain is worn out") {
  const Backups backups;
  for (const char* const value : {"1", "2", "3"}) {
    backups.take(one_key(std::string(R"({"key":"a","value":)") + value + "}"));
    CHECK(Folder::read(backups.path())->is_worn_out(0) == (*value == '3'));
  }
}

TEST_CASE("backup: old backups are removed, whole chains go and the newest chain stays") {
  const Backups backups;
  for (uint64_t hour = 1; hour <= 6; ++hour) backups.take({}, hour % 2 == 1, kNowMs + hour * kHourMs);
  const auto left_after = [&backups](uint64_t hour) {
    REQUIRE(FolderWriter::lock(backups.path())->remove_chains_before(kNowMs + hour * kHourMs));
    return backups.numbers();
  };
  CHECK(left_after(2) == std::vector<uint64_t>{1, 2, 3, 4, 5, 6});
  CHECK(left_after(4) == std::vector<uint64_t>{3, 4, 5, 6});
  CHECK(left_after(99) == std::vector<uint64_t>{5, 6});
}

TEST_CASE("backup: the newest file is lost, the folder says so until the next backup") {
  const Backups backups;
  backups.take({}, true);
  const Folder::Entry second = backups.take({}, false, kNowMs + kHourMs);
  std::filesystem::remove(backups.take({}, false, kNowMs + 2 * kHourMs).path);
  CHECK_THAT(choose_backup(backups.path(), std::nullopt).error().message,
             Catch::Contains("number 3, is missing"));
  CHECK_FALSE(choose_backup(backups.path(), kNowMs + 3 * kHourMs));
  CHECK(choose_backup(backups.path(), kNowMs + 1));
  CHECK(choose_backup(second.path, std::nullopt));
  CHECK(backups.take({}, true).number == 4);
  CHECK(choose_backup(backups.path(), std::nullopt));
  CHECK(Folder::read(backups.path())->markers().size() == 1);
}

TEST_CASE("backup: a second writer or a failed one, leaves the folder as it was") {
  const Backups backups;
  auto writer = FolderWriter::lock(backups.path());
  CHECK(FolderWriter::lock(backups.path()).error().code == Errc::busy);
  CHECK(!writer->add([](File& file) -> Result<Envelope> {
    CHECK(file.write("half"));
    return Error{Errc::full};
  }));
  CHECK(std::distance(std::filesystem::directory_iterator(backups.path()), {}) == 1);  // the lock
}

// Returns the lines that an import of the text would write, or its error.
std::string imported(const std::string& text) {
  auto file = File::temporary({});
  REQUIRE(file->write(text));
  std::string lines;
  const Status walked = walk_import_file(*file, [&lines](Line&& line) {
    append_line(lines, line, LineForm::backup);
    return ok();
  });
  return walked ? lines : walked.error().message;
}

TEST_CASE("import: scores and items in short forms, keep their meaning and their order") {
  CHECK_THAT(
      imported(R"({"key":"z","scores":{"b":1.50,"a":"+inf","c":"1e3"}})"),
      Catch::EndsWith(
          R"("scores":[{"member":"a","score":"inf"},{"member":"b","score":1.5},{"member":"c","score":1000}]})"));
  CHECK_THAT(imported(R"({"key":"l","items":["b",1,{"base64":"YQ=="},)"
                      R"({"position":"000102030405060708090a0b0c0d0e0f","value":"b"}]})"),
             Catch::EndsWith(R"("items":[{"value":"b"},{"value":"1"},{"value":"a"},{"value":"b"}]})"));
}

TEST_CASE("import: a mistake in scores or items, is named") {
  for (const auto& [content, message] : std::vector<std::pair<std::string, std::string>>{
           {R"("scores":{"a":"nan"})", "expected a score"},
           {R"("scores":{"a":null})", "expected a score"},
           {R"("scores":{"a":{"base64":"MQ=="}})", "expected a score"},
           {R"("scores":{"a":1,"a":2})", R"(the member "a" twice)"},
           {R"("scores":["a"])", R"({"member":"a","score":1.5})"},
           {R"("scores":[{"member":"a"}])", R"(without "score")"},
           {R"("scores":[{"member":"a","value":1}])", R"(found the name "value")"},
           {R"("scores":[{"member":"a","score":1,"siblings":[{"score":"x"}]}])", "expected a score"},
           {R"("items":{"a":1})", "expected an array"},
           {R"("items":[])", "an empty key cannot exist"},
           {R"("items":[["a"]])", "found an array"},
           {R"("items":[null])", "found null"},
           {R"("items":[{"base64":"YQ==","value":"b"}])", "found an object"},
           {R"("items":[{"position":"0x","value":"b"}])", "32 hexadecimal digits"},
           {R"("items":["a"],"scores":{"a":1})", "exactly one of"}})
    CHECK_THAT(imported(R"({"key":"k",)" + content + "}"), Catch::Contains(message));
}

TEST_CASE("restore plan: lists are compared by their order, and not by their positions") {
  Plan plan(kNowMs, false);
  for (const char* const json :
       {R"({"key":"same","items":[{"position":"000102030405060708090a0b0c0d0e0f","value":"a"}],"more":true})",
        R"({"key":"same","items":["b"]})", R"({"key":"swapped","items":["a","b"]})"})
    plan.add_of_backup(*parse_line(json));
  for (const char* const json :
       {R"({"key":"same","items":["a","b"]})", R"({"key":"swapped","items":["b","a"]})"})
    REQUIRE(plan.add_of_cluster(*parse_line(json)));
  CHECK_FALSE(plan.must_send("same", true));
  CHECK(plan.must_send("swapped", true));
}

TEST_CASE("restore plan: the siblings of a string are compared by their order, hidden or not") {
  Plan plan(kNowMs, false);
  for (const char* const json : {R"({"key":"same","value":"w","siblings":[{"value":"a"},{"value":"b"}]})",
                                 R"({"key":"swapped","value":"w","siblings":[{"value":"a"},{"value":"b"}]})"})
    plan.add_of_backup(*parse_line(json));
  for (const char* const json : {R"({"key":"same","value":"w","siblings":[{"value":"a"}],"more":true})",
                                 R"({"key":"same","state":"hidden","value":"b","stamp":"1"})",
                                 R"({"key":"swapped","value":"w","siblings":[{"value":"b"},{"value":"a"}]})"})
    REQUIRE(plan.add_of_cluster(*parse_line(json)));
  CHECK_FALSE(plan.must_send("same", true));
  CHECK(plan.must_send("swapped", true));
}

TEST_CASE("import: a file as editors and jq save it, yields the same pieces") {
  const std::string a = R"({"key":"a}","value":"1"})",
                    b = R"({"key":"b","fields":[{"field":"\"","value":"2"}]})";
  const std::string expected = imported(a + "\n" + b + "\n");
  REQUIRE(expected ==
          R"({"hash":"0000000000000000",)" + a.substr(1) + R"({"hash":"0000000000000000",)" + b.substr(1));
  const std::string mark = "\xef\xbb\xbf";
  for (const std::string& text :
       {mark + a + "\r\n\r\n" + b, a + "\r" + b + "\r", a + b, " \t" + a + "\n" + mark + b + "\n\n",
        std::string("{\n \"value\": 1,\n \"key\": \"a}\"\n}\n") +
            R"({"fields":{"\"":2},"key":"b","members":null})",
        R"({"key":{"base64":"YX0="},"value":"1","context":"AA==","database":0})" + b})
    CHECK(imported(text) == expected);
}

TEST_CASE("restore plan: keys are compared by content, and equal counters are still sent") {
  Plan plan(kNowMs, true);
  for (const char* const json :
       {R"({"key":"equal","members":["a"],"more":true})", R"({"key":"equal","members":["b"]})",
        R"({"key":"missing","value":"1"})", R"({"key":"ttl","value":"1","expires_ms":1799000000000})",
        R"({"key":"sibling","value":"1","siblings":[{"value":"2"}]})", R"({"key":"counter","value":"3"})",
        R"({"key":"swapped","fields":{"a":"1","b":"2"}})",
        R"({"key":"old","value":"1","expires_ms":1700000000000})",
        R"({"key":"journal","state":"lost","value":"1"})"})
    plan.add_of_backup(*parse_line(json));
  for (const char* const json :
       {R"({"key":"equal","members":["b","a"]})", R"({"key":"missing","database":2,"value":"1"})",
        R"({"key":"ttl","value":"1"})", R"({"key":"sibling","value":"1"})",
        R"({"key":"counter","value":"3","context":"AA=="})",
        R"({"key":"swapped","fields":{"a":"2","b":"1"}})", R"({"key":"old","state":"lost","value":"1"})"})
    REQUIRE(plan.add_of_cluster(*parse_line(json)));
  const Plan::Counts& counts = plan.counts();
  CHECK(std::vector{counts.missing, counts.different, counts.equal, counts.expired, counts.extra} ==
        std::vector<uint64_t>{1, 3, 2, 1, 1});
  CHECK(std::vector{plan.must_send("equal", false), plan.must_send("counter", false),
                    plan.must_send("counter", true),
                    plan.must_send("ttl", true)} == std::vector{false, true, false, true});
  std::string extra;
  REQUIRE(plan.visit_extra_keys([&extra](KeyView key) {
    extra += key_text(key);
    return ok();
  }));
  CHECK(extra == "\"missing\" in database 2");
}

TEST_CASE("times: a time with its zone is understood, and any other is refused") {
  for (const char* const text :
       {"2026-12-25T21:40Z", "2026-12-25 21:40:00z", "2026-12-25T23:10:00.000123+01:30",
        "2026-12-25T16:40-0500", "2026-12-26T00:40+03", "2026-12-25 21:40:00.000 UTC",
        "2026-12-25 21:40:00 UTC", "20261225T214000Z", "20261225T2140Z", "2026-12-25 22:40:00 +0100",
        " 2026-12-25T21:40Z\r\n", "\"2026-12-25T21:40:00.000000Z\"", "1798234800000"})
    CHECK(parse_time(text).value_or(0) == 1'798'234'800'000);
  CHECK(parse_time("2026-12-25T21:40:01.25Z").value_or(0) == 1'798'234'801'250);
  CHECK(parse_time("1700000000").value_or(0) == 1'700'000'000'000);
  CHECK(parse_time("1700000000.040").value_or(0) == 1'700'000'000'040);
  for (const char* const text :
       {"", "2026-12-25", "2026-12-25T21:40", "2026-02-30T21:40Z", "2026-12-25T24:40Z",
        "2026-12-25T21:40.15Z", "20261225T2140.15Z", "20261225T214099Z", "2026-12-25 21:40 UTC+1",
        "2026-12-25 21:40 CET", "20261225", "2612252140", "202612252140", "20261225214000",
        "1969-12-25T21:40Z", "25.12.2026 21:40Z"})
    CHECK(!parse_time(text));
}

}  // namespace
}  // namespace atolldb::tools::backup
