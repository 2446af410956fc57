// Patches, page files and restores to a point in time, without a cluster.

#include <catch2/catch.hpp>
#include <filesystem>
#include <map>

#include "crdt/base/prng.h"
#include "region/services/feed/changes.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/backup_writer.h"
#include "tools/atoll/transfer/files/change_sorter.h"
#include "tools/atoll/transfer/files/replay.h"
#include "tools/atoll/transfer/files/timeline.h"

namespace atolldb::tools::backup::point_in_time {
namespace {

using Kind = crdt::Piece::Kind;
constexpr uint64_t kZeroMs = 1'798'000'000'000, kNowMs = kZeroMs + 60'000, kDayMs = 86'400'000;

// A reader of the feed that holds everything in memory.
struct PlainCopy {
  struct Content {
    Kind kind{};
    uint64_t until_ms = 0;
    std::map<Bytes, crdt::PieceItem> items;
    bool operator==(const Content&) const = default;
  };
  std::map<Bytes, Content> keys;

  void add(const crdt::Piece& piece) {
    Content& key = keys[Bytes(piece.key.bytes())];
    key.kind = piece.kind;
    key.until_ms = piece.until_ms;
    for (const crdt::PieceItem& item : piece.items) key.items[item.name] = item;
  }
  void apply(const Line& line, uint64_t time_ms) {
    drop_expired(time_ms);
    Content& key = keys[Bytes(line.piece.key.bytes())];
    if (!line.patch || key.kind != line.piece.kind) key.items.clear();
    for (const crdt::RowId& id : line.patch.value_or(Patch()).removed)
      std::erase_if(key.items,
                    [&](const auto& item) { return region::row_id_of(key.kind, item.first) == id; });
    add(line.piece);
  }
  void drop_expired(uint64_t time_ms) {
    std::erase_if(keys, [&](const auto& key) {
      return key.second.items.empty() || is_past(key.second.until_ms, time_ms);
    });
  }
};

PlainCopy copy_of(const Chain& chain) {
  PlainCopy copy;
  bool more = false;
  REQUIRE(chain.walk([&](Line&& line) {
    CHECK((!line.patch && !line.deleted && line.piece.items.size() <= crdt::kPieceItemsMax));
    CHECK(std::exchange(more, line.more) == copy.keys.contains(Bytes(line.piece.key.bytes())));
    copy.add(line.piece);
    return ok();
  }));
  return copy;
}

Line random_change(Prng& dice, uint64_t time_ms) {
  const uint64_t number = dice.below(6), choice = dice.below(30);
  Line line{{Key(std::to_string(number)), number / 2 << 62, dice.below(20) == 0 ? Kind::set : Kind::map}};
  line.deleted = choice == 0;
  if (line.deleted) return line;
  if (dice.below(6) == 0) line.piece.until_ms = time_ms + 1 + dice.below(10);
  if (choice > 1)
    line.patch = Patch{time_ms, {region::row_id_of(line.piece.kind, std::to_string(dice.below(8)))}};
  for (uint64_t count = dice.below(3) + (line.patch ? 0 : 1); count > 0; --count) {
    crdt::PieceItem& item = line.piece.items.emplace_back(crdt::PieceItem{std::to_string(dice.below(8))});
    if (line.piece.kind == Kind::map) item.values.push_back({std::to_string(dice.next())});
  }
  return line;
}

void append_sorted(Chain& chain, ChangeSorter& sorter, uint64_t time_ms) {
  auto file = File::temporary({});
  BackupWriter writer(*file, {.parent = "parent", .from_feed = true}, {}, nullptr, {});
  REQUIRE(sorter.drain([&](Line&& line) { return writer.add(line); }));
  REQUIRE(writer.finish(0, {}, time_ms));
  chain.append(*BackupFile::adopt(std::move(*file)));
}

// A folder with two partitions. Keys in lower case belong to partition 0. Times count from kZeroMs.
class Recorded {
 public:
  Recorded() { REQUIRE(::mkdtemp(path_.data()) != nullptr); }
  ~Recorded() { std::filesystem::remove_all(path_); }
  const std::string& path() const { return path_; }

  static Line line_of(char key) {
    return {{Key(Bytes(1, key)), key >= 'a' ? 0 : UINT64_MAX, Kind::string, {}, 0, {{"", {{"v"}}}}}};
  }
  std::string back_up(std::string_view keys, uint64_t time_ms) const {
    const auto entry = FolderWriter::lock(path_)->add([&](File& file) {
      BackupWriter writer(file, {"shop", "id", "eu", kZeroMs + time_ms}, {}, nullptr, {});
      for (const char key : keys) REQUIRE(writer.add(line_of(key)));
      return writer.finish(kZeroMs + time_ms, {});
    });
    return entry->envelope->summary.sha256;
  }
  PageWriter begin_file(uint64_t time_ms, const std::string& link = {}) const {
    return *PageWriter::create(path_, {.began_ms = kZeroMs + time_ms, .parent = link, .partitions = 2});
  }
  // A letter writes that key, a digit completes that partition, and "!" resets partition 0.
  static void mark(PageWriter& pages, std::string_view steps, uint64_t time_ms) {
    for (const char step : steps) {
      if (step == '!') pages.add_reset(0);
      if (step == '0' || step == '1') pages.add_complete(step - '0');
      if (step >= 'A') REQUIRE(pages.add(line_of(step)));
    }
    REQUIRE(pages.add_mark({kZeroMs + time_ms, kZeroMs + time_ms - 100, 1}));
  }
  // Returns the names of the keys, or "refused".
  std::string at(uint64_t time_ms, uint32_t occurrence = 0) const {
    const auto chosen = choose_time(path_, kZeroMs + time_ms, occurrence, [](uint64_t, uint64_t) {});
    if (!chosen) return "refused";
    std::string keys;
    for (const auto& [key, content] : copy_of(chosen->chain).keys) keys += key;
    return keys;
  }

 private:
  std::string path_ = std::filesystem::temp_directory_path() / ("atoll-pages-" + std::string(6, 'X'));
};

TEST_CASE("patches: random changes pass through runs and increments, the chain equals a plain copy") {
  const Recorded folder;
  folder.back_up("", 0);
  Prng dice(1);
  for (const size_t held_bytes_max : {size_t{1}, size_t{4'000}, ChangeSorter::kHeldBytesMax}) {
    Chain chain = std::move(choose_backup(folder.path(), std::nullopt)->chain);
    PlainCopy copy;
    for (uint64_t time_ms = 1; chain.files().size() < 12;) {
      ChangeSorter sorter({}, held_bytes_max);
      for (uint64_t count = dice.below(40); count > 0; --count) {
        Line line = random_change(dice, ++time_ms);
        copy.apply(line, time_ms);
        REQUIRE(sorter.add(Line(line)));
      }
      append_sorted(chain, sorter, time_ms);
      copy.drop_expired(time_ms);
      REQUIRE((copy_of(chain).keys == copy.keys));
    }
  }
}

TEST_CASE("patches: partitions are reset between random changes, the chain has only the later changes") {
  const Recorded folder;
  folder.back_up("aA", 0);
  Prng dice(2);
  for (const size_t held_bytes_max : {size_t{1}, size_t{4'000}, ChangeSorter::kHeldBytesMax})
    for (int run = 0; run < 20; ++run) {
      Chain chain = std::move(choose_backup(folder.path(), std::nullopt)->chain);
      PlainCopy copy = copy_of(chain);
      ChangeSorter sorter({}, held_bytes_max);
      uint64_t time_ms = 1;
      for (uint64_t count = dice.below(60); count > 0; --count) {
        if (dice.below(15) == 0) {
          const bool is_second = dice.below(2) == 1;
          sorter.reset(is_second ? 1 : 0, 2);
          std::erase_if(copy.keys,
                        [&](const auto& key) { return Bytes("45A").contains(key.first) == is_second; });
        }
        Line line = random_change(dice, ++time_ms);
        copy.apply(line, time_ms);
        REQUIRE(sorter.add(Line(line)));
      }
      REQUIRE(sorter.append_to(chain));
      PlainCopy found = copy_of(chain);
      found.drop_expired(time_ms);
      copy.drop_expired(time_ms);
      REQUIRE((found.keys == copy.keys));
    }
}

TEST_CASE("patches: one key outweighs the sorter's memory, all of its items come back in pieces") {
  const Recorded folder;
  folder.back_up("", 0);
  Chain chain = std::move(choose_backup(folder.path(), std::nullopt)->chain);
  ChangeSorter sorter({}, 700'000);
  for (int member = 0; member < 3'000; ++member) {
    Line line{{Key("set"), 0, Kind::set, {}, 0, {{std::to_string(member)}}}};
    line.patch = Patch{1, {region::row_id_of(Kind::set, std::to_string(member - 2'500))}};
    REQUIRE(sorter.add(Line(line)));
  }
  append_sorted(chain, sorter, 1);
  CHECK(copy_of(chain).keys["set"].items.size() == 2'500);
}

TEST_CASE("point in time: pages and resets are unfinished at a mark, only complete pages count") {
  const Recorded folder;
  PageWriter pages = folder.begin_file(0);
  REQUIRE(pages.add_base(folder.back_up("aA", 0)));
  Recorded::mark(pages, "b0cB1", 1'000);
  Recorded::mark(pages, "0!dC", 2'000);
  Recorded::mark(pages, "!e01", 3'000);
  CHECK(folder.at(999) == "refused");
  CHECK(folder.at(1'999) == "ABab");
  CHECK(folder.at(2'000) == "ABabc");
  CHECK(folder.at(3'000) == "ABCe");
  CHECK(folder.at(3'001) == "refused");
}

TEST_CASE(
    "point in time: the follower stalls and its clock jumps back, no stale or later state is restored") {
  const Recorded folder;
  PageWriter pages = folder.begin_file(0);
  REQUIRE(pages.add_base(folder.back_up("", 0)));
  Recorded::mark(pages, "a0", 1'000);
  Recorded::mark(pages, "b0", 9'000);
  Recorded::mark(pages, "c0", 10'000);
  Recorded::mark(pages, "d0", 9'500);
  Recorded::mark(pages, "e0", 10'500);
  Recorded::mark(pages, "", 10'500);
  CHECK(folder.at(2'900) == "a");
  CHECK(folder.at(2'901) == "refused");
  CHECK(folder.at(9'700) == "refused");
  CHECK(folder.at(9'700, 1) == "ab");
  CHECK(folder.at(9'700, 2) == "abcd");
  CHECK(folder.at(9'700, 3) == "refused");
  CHECK(folder.at(10'500) == "abcde");
}

TEST_CASE("point in time: a backup is running, the earlier backup serves and is kept") {
  const Recorded folder;
  PageWriter pages = folder.begin_file(0);
  REQUIRE(pages.add_base(folder.back_up("a", 0)));
  Recorded::mark(pages, "b0", 1'000);
  pages = folder.begin_file(1'500, *pages.finish());
  Recorded::mark(pages, "c0", 2'000);
  REQUIRE(pages.add_base(folder.back_up("abcd", 2'500)));
  Recorded::mark(pages, "de0", 3'000);
  CHECK(*remove_pages_before(*Folder::read(folder.path()), kZeroMs + 2'999, kNowMs, true) == kZeroMs);
  CHECK(folder.at(1'999) == "ab");
  CHECK(folder.at(2'999) == "abc");
  CHECK(*remove_pages_before(*Folder::read(folder.path()), kZeroMs + 3'000, kNowMs, true) == kZeroMs + 2'500);
  CHECK(folder.at(2'999) == "refused");
  CHECK(folder.at(3'000) == "abcde");
  REQUIRE(remove_pages_before(*Folder::read(folder.path()), kZeroMs + 3'001, kNowMs, false));
  CHECK(page_files_in(folder.path())->empty());
}

TEST_CASE("point in time: the clock was ahead for one file, old files are still removed") {
  const Recorded folder;
  for (const uint64_t time_ms : {0, 9'000'000, 10'000, 20'000}) {
    PageWriter pages = folder.begin_file(time_ms);
    REQUIRE(pages.add_base(folder.back_up("a", time_ms)));
    Recorded::mark(pages, "0", time_ms + 1'000);
  }
  REQUIRE(remove_pages_before(*Folder::read(folder.path()), kZeroMs + 5'000, kNowMs, true));
  CHECK(folder.at(9'001'000) == "a");
  REQUIRE(remove_pages_before(*Folder::read(folder.path()), kZeroMs + 15'000, kNowMs, true));
  CHECK(page_files_in(folder.path())->size() == 1);
}

TEST_CASE("point in time: the clock goes back by many files, both occurrences of a time are found") {
  const Recorded folder;
  char key = 'a';
  for (const uint64_t time_ms : {0, 10'000, 20'000, 30'000, 40'000, 0}) {
    PageWriter pages = folder.begin_file(time_ms);
    REQUIRE(pages.add_base(folder.back_up(std::string(1, key++), time_ms)));
    Recorded::mark(pages, "0", time_ms + 1'000);
  }
  CHECK(folder.at(1'000) == "refused");
  CHECK(folder.at(1'000, 2) == "f");
}

TEST_CASE("page parts: they are merged in steps, and stay for a while after each step") {
  const Recorded folder;
  const uint64_t began_ms = wall_now_ms();
  PageWriter pages = folder.begin_file(0);
  REQUIRE(pages.add_base(folder.back_up("", 0)));
  for (uint64_t second = 1; second <= 130; ++second)
    Recorded::mark(pages, second == 70 ? "a0" : "0", 1'000 * second);
  const auto files_after_merge = [&](uint64_t open_from, uint64_t now_ms) {
    REQUIRE(merge_page_parts(folder.path(), open_from, now_ms));
    CHECK(folder.at(69'999).empty());
    CHECK(folder.at(130'000) == "a");
    return list_files(path_in(folder.path(), kPageFolder))->size();
  };
  CHECK(files_after_merge(1, began_ms + 290'000) == 132);
  CHECK(files_after_merge(1, wall_now_ms() + 310'000) == 2 + 12);
  CHECK(files_after_merge(2, began_ms) == 15);
  CHECK(files_after_merge(2, began_ms + kDayMs / 12) == 15);
  CHECK(files_after_merge(2, began_ms + kDayMs) == 1);
}

TEST_CASE("page parts: they are merged during a read, the reader continues in the merged file") {
  const Recorded folder;
  PageWriter pages = folder.begin_file(0);
  for (const uint64_t time_ms : {1'000, 2'000, 3'000}) Recorded::mark(pages, "a0", time_ms);
  const StoredPages stored = StoredPages::list(folder.path())->front();
  const File slow = stored.open();
  Bytes expected, found;
  REQUIRE(stored.open().read(0, stored.bytes(), expected));
  REQUIRE(slow.read(0, 1, found));
  for (int round = 0; round < 2; ++round) REQUIRE(merge_page_parts(folder.path(), 2, wall_now_ms() + kDayMs));
  REQUIRE(slow.read(0, stored.bytes(), found));
  CHECK(found == expected);
  std::filesystem::resize_file(stored.path, 1);
  CHECK(!stored.open().read(0, stored.bytes(), found));
}

TEST_CASE("page parts: a part is missing, the file ends there, and is not merged") {
  const Recorded folder;
  PageWriter pages = folder.begin_file(0);
  REQUIRE(pages.add_base(folder.back_up("", 0)));
  for (const uint64_t time_ms : {1'000, 2'000, 3'000}) Recorded::mark(pages, "a0", time_ms);
  const StoredPages stored = StoredPages::list(folder.path())->front();
  std::filesystem::remove(stored.parts[3].path);
  REQUIRE(merge_page_parts(folder.path(), 2, wall_now_ms() + kDayMs));
  CHECK(!std::filesystem::exists(stored.path));
  CHECK(folder.at(1'000) == "a");
  CHECK(folder.at(3'000) == "refused");
  const auto timeline = [&] { return Timeline(*Folder::read(folder.path()), {stored.path}); };
  CHECK((timeline().ends_with_tear() && !timeline().ends_with_problem()));
  REQUIRE(store_file(stored.path + "-003000-9000-9001.part", "x"));
  CHECK(timeline().ends_with_problem());
}

TEST_CASE("point in time: a file is cut at any byte, no time rests on the lost part") {
  const Recorded folder;
  PageWriter pages = folder.begin_file(0);
  REQUIRE(pages.add_base(folder.back_up("", 0)));
  Recorded::mark(pages, "a0", 1'000);
  const std::string first = page_files_in(folder.path())->front();
  const uint64_t with_first_mark = pages.parts().size();
  Recorded::mark(pages, "b0", 2'000);
  pages = folder.begin_file(2'500, *pages.finish());
  Recorded::mark(pages, "c0", 3'000);
  for (int round = 0; round < 2; ++round) REQUIRE(merge_page_parts(folder.path(), 2, wall_now_ms() + kDayMs));
  const auto backups = Folder::read(folder.path());
  for (uint64_t size = std::filesystem::file_size(first); size-- > 0;) {
    std::filesystem::resize_file(first, size);
    const Timeline timeline(*backups, *page_files_in(folder.path()));
    REQUIRE(timeline.problems().size() == 1);
    REQUIRE(timeline.spans().size() == (size >= with_first_mark ? 1 : 0));
    REQUIRE(timeline.find(kZeroMs + 1'001).empty());
  }
}

}  // namespace
}  // namespace atolldb::tools::backup::point_in_time
