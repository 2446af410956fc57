// Counts the bytes that checkpoints and merges write for each random write, with and without side trees, in
// two tables whose sizes are a factor of ten apart. The tables and their memory are a scale model of nodes
// with 5 and 50 million keys. The program fails if the bytes grow with the table although it has side trees.

#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <filesystem>
#include <fstream>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "crdt/base/prng.h"
#include "storage/tables/lmdb_table.h"
#include "tests/command_line.h"

using namespace atolldb;
using namespace atolldb::storage;

namespace {

constexpr uint64_t kFewKeys = 5'000'000, kMemtableBytes = 32U << 20, kReads = 200'000;
constexpr size_t kKeyBytes = 45,
                 kValueBytes = 66;  // the row of a SET with a key of 16 and a value of 32 bytes
constexpr double kGrowthMax = 1.25;

double written_bytes() {
  std::ifstream counters("/proc/self/io");
  double count = 0;
  for (std::string name; counters >> name >> count;)
    if (name == "wchar:") break;
  return count;
}

double cpu_us() { return 1e6 * static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

class ScaleModel {
 public:
  ScaleModel(std::string directory, uint64_t keys, uint64_t scale)
      : directory_(std::move(directory)), keys_(keys / scale), runs_bytes_(kMemtableBytes / scale) {
    std::filesystem::create_directory(directory_);
    open(false);
    for (uint64_t n = 0; n < keys_; ++n) write(n);
  }

  // Prints a line, and returns the bytes for each write. Side trees take two rounds of the sweep to settle.
  double measure(bool uses_sides) {
    open(uses_sides);
    const uint64_t writes = std::max<uint64_t>(uses_sides ? keys_ / 5 : 0, runs_bytes_ / 16);
    write_randomly(uses_sides ? writes * 3 / 2 : 1);
    const double bytes_before = written_bytes(), began = cpu_us();
    const auto count = static_cast<double>(write_randomly(writes));
    const double bytes = (written_bytes() - bytes_before) / count, write_us = (cpu_us() - began) / count;
    const double read_us = time_reads(), open_us = open(uses_sides);
    std::printf("%9zu %10zu %11.0f %12.1f %11.2f %11.0f\n", static_cast<size_t>(keys_), table_->side_trees(),
                bytes, write_us, read_us, open_us);
    return bytes;
  }

 private:
  double open(bool uses_sides) {
    table_.reset();
    const double began = cpu_us();
    auto opened =
        LmdbTable::open(directory_, {.runs_bytes = runs_bytes_, .sides = {[=] { return uses_sides; }}});
    ensure(static_cast<bool>(opened), "the table opens");
    table_ = std::move(*opened);
    return cpu_us() - began;
  }

  Bytes key_of(uint64_t n) const {
    Bytes key;
    append_big_endian(key, UINT64_MAX / keys_ * n, 8);
    key.resize(kKeyBytes, 'k');
    return key;
  }

  // Returns whether the write has led to a merge.
  bool write(uint64_t n) {
    Bytes value = std::to_string(prng_.next());
    value.resize(kValueBytes);
    changes_.rows.change(key_of(n), std::move(value));
    if (changes_.bytes() < runs_bytes_ / 4) return false;
    std::optional<Error> error;
    ensure(table_->write(std::exchange(changes_, {}), {}, error) == Table::Written::done,
           "a checkpoint succeeds");
    const bool merges = table_->wants_merge();
    while (table_->wants_merge()) ensure(table_->merge(error) == Table::Written::done, "a merge succeeds");
    return merges;
  }

  // Continues until the end of a merge, and returns the number of writes.
  uint64_t write_randomly(uint64_t writes_min) {
    uint64_t writes = 1;
    while (!write(prng_.below(keys_)) || writes < writes_min) ++writes;
    return writes;
  }

  double time_reads() {
    const double began = cpu_us();
    for (uint64_t i = 0; i < kReads; ++i) {
      const Bytes key = key_of(prng_.below(keys_));
      const BytesView head = BytesView(key).substr(0, kKeyHeadBytes);
      auto cursor = table_->cursor(Table::Part::rows, head);
      cursor->seek(head);
      BytesView value;
      ensure(cursor->valid() && cursor->key() == key && cursor->read(value) == Found::yes,
             "every key has a row");
      table_->recycle(Table::Part::rows, std::move(cursor));
    }
    return (cpu_us() - began) / kReads;
  }

  const std::string directory_;
  const uint64_t keys_;
  const size_t runs_bytes_;
  std::unique_ptr<LmdbTable> table_;
  MemtablePair changes_;
  Prng prng_{1};
};

}  // namespace

int main(int argc, char** argv) {
  uint64_t scale = 32;
  CommandLine app("Counts the bytes that checkpoints write for each write, at two sizes of the data");
  app.add("--scale", scale, "divides the number of keys and the memory").positive();
  if (const auto status = app.parse(argc, argv)) return *status;
  std::string directory = (std::filesystem::temp_directory_path() / "atoll-bench-XXXXXX").string();
  ensure(::mkdtemp(directory.data()) != nullptr, "a temporary directory can be created");
  std::puts("     keys side trees bytes/write CPU us/write CPU us/read CPU us/open");
  const auto measure = [&](uint64_t keys) {
    ScaleModel model(directory + "/" + std::to_string(keys), keys, scale);
    model.measure(false);
    return model.measure(true);
  };
  const double few = measure(kFewKeys), many = measure(10 * kFewKeys);
  std::filesystem::remove_all(directory);
  return many <= kGrowthMax * few ? 0 : 1;
}
