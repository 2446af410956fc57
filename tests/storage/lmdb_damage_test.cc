// Bits that flip in LMDB's file: each of them has to be noticed or do no harm, wherever it lies. LMDB itself
// verifies nothing.

#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <filesystem>
#include <map>

#include "crdt/base/prng.h"
#include "storage/tables/lmdb_table.h"
#include "storage/tables/merged_walk.h"
#include "tests/storage/store_harness.h"

namespace atolldb::storage::testing {
namespace {

using Rows = std::map<Bytes, Bytes>;

// Keys as the data types make them: partition, hash, length, name, tag, id.
Bytes row_key(Prng& prng, int i) {
  Bytes key(10, '\0');
  key[1] = static_cast<char>(i % 4);
  for (int b = 2; b < 10; ++b) key[b] = static_cast<char>(prng.below(256));
  const Bytes name = "name:" + std::to_string(i);
  key.push_back('\0');
  key.push_back(static_cast<char>(name.size()));
  return key + name + Bytes(17, '\2');
}

Rows make_rows() {
  Prng prng(1);
  Rows rows;
  for (int i = 0; i < 300; ++i)
    rows[row_key(prng, i)] =
        Bytes(i % 30 == 0 ? 5'000 : 20 + prng.below(200), static_cast<char>('a' + i % 26));
  return rows;
}

void write_table(const std::string& directory, const Rows& rows, bool merged = true) {
  auto table = LmdbTable::open(directory, {});
  REQUIRE(table);
  for (int part = 0; part < 3; ++part) {  // several checkpoints: a tree whose pages were copied and split
    MemtablePair changes;
    int i = 0;
    for (const auto& [key, value] : rows)
      if (i++ % 3 == part) changes.rows.change(key, value);
    std::optional<Error> error;
    REQUIRE((*table)->write(changes, {static_cast<uint64_t>(part + 1)}, error) == Table::Written::done);
    if (merged) merge_all(**table);
  }
}

enum Verdict : int { harmless, noticed, refused, wrong_value, hidden_from_get, hidden_from_walk, kVerdicts };

// Every row is read by its key, and all of them in one walk. Of those that are known to be damaged nothing is
// expected.
Verdict judge(const std::string& directory, Rows rows) {
  auto table = LmdbTable::open(directory, {});
  if (!table) return refused;
  bool damage = false;
  for (const Batch::Range& range : (*table)->rows_damaged()) {
    damage = true;
    rows.erase(rows.lower_bound(range.from), rows.lower_bound(range.to));
  }
  for (const auto& [key, expected] : rows) {
    Bytes value;
    const Found found = get_row(**table, key, value);
    if (found == Found::no) return hidden_from_get;
    if (found == Found::yes && value != expected) return wrong_value;
    damage |= found == Found::damaged;
  }
  Rows walked;
  const auto cursor = (*table)->cursor(Table::Part::rows, {});
  const auto visit = [&](BytesView key, BytesView value) {
    walked[Bytes(key)] = Bytes(value);
    return true;
  };
  Steps all{SIZE_MAX, {}};
  WalkFindings findings;
  const bool intact =
      merged_walk((*table)->above(), *cursor, Bytes(1, '\0'), Bytes(1, '\xff'), visit, all, findings);
  if (!intact && (*table)->side_trees() > 0) return noticed;  // The walk may have visited older rows.
  for (const Batch::Range& range : (*table)->rows_damaged())
    walked.erase(walked.lower_bound(range.from), walked.lower_bound(range.to));
  for (const auto& [key, value] : walked)
    if (!rows.contains(key) || rows.at(key) != value) return wrong_value;
  if (intact && walked.size() != rows.size()) return hidden_from_walk;
  return damage || !intact ? noticed : harmless;
}

constexpr size_t kMetaPages = 2 * 4096;  // LMDB takes the older one of two where one makes no sense

struct Flip {
  size_t at = 0;
  unsigned bit = 0;
};

Flip flip(Prng& prng, size_t file_bytes) {
  const size_t at = kMetaPages + prng.below(file_bytes - kMetaPages);
  return {at, static_cast<unsigned>(prng.below(8))};
}

// What processes that may end at any moment have found: each element is written by one of them.
class Verdicts {
 public:
  explicit Verdicts(size_t count) : count_(count) {
    void* shared =
        ::mmap(nullptr, count * sizeof(int), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    REQUIRE(shared != MAP_FAILED);
    at_ = static_cast<int*>(shared);
    std::fill_n(at_, count, static_cast<int>(kVerdicts));
  }
  ~Verdicts() { ::munmap(at_, count_ * sizeof(int)); }
  Verdicts(const Verdicts&) = delete;
  Verdicts& operator=(const Verdicts&) = delete;
  int& operator[](size_t i) { return at_[i]; }

 private:
  size_t count_;
  int* at_ = nullptr;
};

// Judges one damaged file after the other from `next` on, in a process of its own: LMDB ends it where it
// meets what makes no sense to it. Returns where to go on.
size_t judge_apart(const std::string& directory, const Bytes& bytes, const Rows& rows,
                   const std::vector<Flip>& flips, size_t next, Verdicts& verdicts) {
  const pid_t child = ::fork();
  if (child == 0) {
    for (const int number : {SIGSEGV, SIGABRT, SIGBUS}) ::signal(number, SIG_DFL);
    if (std::freopen("/dev/null", "w", stderr) == nullptr) ::_exit(1);
    for (; next < flips.size(); ++next) {
      Bytes flipped = bytes;
      char& byte = flipped[flips[next].at];
      byte = static_cast<char>(static_cast<unsigned char>(byte) ^ (1u << flips[next].bit));
      write_whole(directory + "/data.mdb", flipped);
      std::filesystem::remove(directory + "/lock.mdb");
      verdicts[next] = refused;  // unless this process lives to say something else
      verdicts[next] = judge(directory, rows);
    }
    ::_exit(0);
  }
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return flips.size();
  while (next < flips.size() && verdicts[next] != kVerdicts) ++next;
  return next;
}

// Returns the number of flips that reads have noticed.
int check_flips(const Bytes& bytes, const Rows& rows, const std::vector<Flip>& flips) {
  const TemporaryDirectory damaged;
  Verdicts verdicts(flips.size());
  for (size_t next = 0; next < flips.size();) {
    const size_t before = next;
    next = judge_apart(damaged.path(), bytes, rows, flips, next, verdicts);
    REQUIRE(next > before);
  }
  int counts[kVerdicts + 1] = {};
  for (size_t i = 0; i < flips.size(); ++i) {
    const int verdict = verdicts[i];
    INFO("page " << flips[i].at / 4096 << ", offset " << flips[i].at % 4096 << ", bit " << flips[i].bit);
    CAPTURE(verdict);
    CHECK((verdict == harmless || verdict == noticed || verdict == refused));
    ++counts[verdict];
  }
  return counts[noticed];
}

TEST_CASE("LMDB: a bit flips anywhere, no row is hidden and nothing wrong is read", "[crash]") {
  const bool merged = GENERATE(true, false);  // into the tree, or still in runs
  CAPTURE(merged);
  const TemporaryDirectory whole;
  const Rows rows = make_rows();
  write_table(whole.path(), rows, merged);
  const Bytes bytes = read_whole(whole.path() + "/data.mdb");
  Prng prng(7);
  std::vector<Flip> flips(3000);
  for (Flip& one : flips) one = flip(prng, bytes.size());
  CHECK(check_flips(bytes, rows, flips) > 500);
}

// Each generation gives two fifths of the rows a new value.
void write_side_trees(const std::string& directory, Rows& rows) {
  auto table = LmdbTable::open(directory, {.runs_bytes = 2048, .sides = {[] { return true; }, 0, 1}});
  REQUIRE(table);
  for (int generation = 0; generation < 3; ++generation) {
    MemtablePair changes;
    int i = generation;
    for (auto& [key, value] : rows)
      if (i++ % 5 < 2) changes.rows.change(key, value = "a newer version " + std::to_string(generation));
    std::optional<Error> error;
    REQUIRE((*table)->write(changes, {}, error) == Table::Written::done);
    merge_all(**table);
  }
  REQUIRE((*table)->side_trees() > 1);
}

TEST_CASE("LMDB: a bit flips in the structure of a side tree, no older row is read", "[.large][sides]") {
  const TemporaryDirectory whole;
  Rows rows = make_rows();
  std::erase_if(rows, [](const auto& row) { return row.second.size() > 1000; });
  write_table(whole.path(), rows);
  const Bytes before = read_whole(whole.path() + "/data.mdb");
  write_side_trees(whole.path(), rows);
  const Bytes bytes = read_whole(whole.path() + "/data.mdb");
  std::vector<Flip> flips;
  const auto flip_all = [&](size_t at, size_t count) {
    for (unsigned bit = 0; bit < 8 * count; ++bit) flips.push_back({at + bit / 8, bit % 8});
  };
  for (size_t page = kMetaPages; page < bytes.size(); page += 4096) {
    if (page < before.size() && before.compare(page, 4096, bytes, page, 4096) == 0) continue;
    flip_all(page + 10, 8);  // the page's flags, its bounds, and the offset of its first entry
    if (bytes[page + 10] == 1) flip_all(page + 4096 - 8, 1);  // the first child of a branch
  }
  for (size_t at = bytes.find("side0"); at != Bytes::npos; at = bytes.find("side0", at + 1))
    flip_all(at + 5, 48);  // the table's flags, counts and root
  CHECK(check_flips(bytes, rows, flips) > 0);
}

TEST_CASE("LMDB: a key is out of order, the table says that nothing can be called absent", "[storage]") {
  TemporaryDirectory directory;
  const Rows rows = make_rows();
  write_table(directory.path(), rows);
  const Bytes key = std::next(rows.begin(), 100)->first;
  Bytes bytes = read_whole(directory.path() + "/data.mdb");
  for (size_t at = bytes.find(key); at != Bytes::npos; at = bytes.find(key, at)) bytes[at] ^= 1;
  write_whole(directory.path() + "/data.mdb", bytes);
  auto table = LmdbTable::open(directory.path(), {});
  REQUIRE(table);
  CHECK_FALSE((*table)->failed());
  Bytes value;
  CHECK((*table)->get(Table::Part::rows, key, value) == Found::damaged);
  REQUIRE((*table)->failed());
  CHECK((*table)->failed()->message.find("the order of the rows") == 0);
}

TEST_CASE("LMDB: what is not there, is absent at either end and between any two rows", "[storage]") {
  TemporaryDirectory directory;
  const Rows rows = make_rows();
  {
    auto empty = LmdbTable::open(directory.path(), {});
    REQUIRE(empty);
    Bytes value;
    CHECK((*empty)->get(Table::Part::rows, "anything", value) == Found::no);
  }
  write_table(directory.path(), rows);
  auto table = LmdbTable::open(directory.path(), {});
  REQUIRE(table);
  for (const auto& [key, value] : rows) {
    Bytes got;
    CHECK((*table)->get(Table::Part::rows, key + "x", got) == Found::no);
    CHECK((*table)->get(Table::Part::rows, key.substr(0, key.size() - 1), got) == Found::no);
    CHECK((*table)->get(Table::Part::rows, key, got) == Found::yes);
    CHECK(got == value);
  }
  CHECK_FALSE((*table)->failed());
}

}  // namespace
}  // namespace atolldb::storage::testing
