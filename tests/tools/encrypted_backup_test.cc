// Encrypted increments and temporary files, without a cluster.

#include <catch2/catch.hpp>
#include <filesystem>
#include <map>

#include "crdt/base/prng.h"
#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/transfer/files/backup_writer.h"

namespace atolldb::tools::backup::encrypted {
namespace {

// Each key is a set with one line for each member, and is named after its hash.
using Sets = std::map<uint64_t, std::vector<Bytes>>;

Line line_of(uint64_t hash, const Bytes& member) {
  return {{Key(std::to_string(hash)), hash, crdt::Piece::Kind::set, {}, 0, {{member}}}};
}

class EncryptedChain {
 public:
  // Returns the number of keys that the new file holds.
  uint64_t take(const Sets& sets, const Bytes& secret = "secret") {
    const bool is_first = chain_.files().empty();
    auto file = File::temporary({});
    BackupWriter writer(*file, {}, {}, is_first ? nullptr : &chain_, {},
                        {{key_.public_key}, secret, is_first ? Bytes() : index()});
    for (const auto& [hash, members] : sets)
      for (const Bytes& member : members)
        writer.add({line_of(hash, member).piece, &member != &members.back()}).value();
    return finish(writer, *file);
  }
  void add_by_patch(const Sets& sets) {
    auto file = File::temporary({});
    BackupWriter writer(*file, {.parent = "parent", .from_feed = true}, {}, nullptr, {}, {{key_.public_key}});
    for (const auto& [hash, members] : sets)
      REQUIRE(writer.add({.piece = line_of(hash, members[0]).piece, .patch = Patch()}));
    finish(writer, *file);
  }
  Bytes index() const { return *chain_.newest().read_index(); }
  Sets read() {
    Sets sets;
    REQUIRE(chain_.unlock({key_}));
    REQUIRE(chain_.walk([&sets](Line&& line) {
      for (const crdt::PieceItem& item : line.piece.items) sets[line.piece.hash].push_back(item.name);
      return ok();
    }));
    return sets;
  }

 private:
  uint64_t finish(BackupWriter& writer, File& file) {
    const uint64_t changed = writer.finish(0, {})->summary.changed;
    chain_.append(*BackupFile::adopt(std::move(file)));
    return changed;
  }

  const BackupSecretKey key_ = BackupSecretKey::generate();
  Chain chain_;
};

Sets numbered_sets(uint64_t count) {
  Sets sets;
  for (uint64_t hash = 0; hash < count; ++hash) sets[hash] = {"first"};
  return sets;
}

TEST_CASE("encrypted increments: after random changes, the chain yields the last keys") {
  Prng dice(GENERATE(1U, 2U, 3U));
  Sets sets = numbered_sets(200);
  EncryptedChain chain;
  for (int round = 0; round < 15; ++round) {
    chain.take(sets);
    REQUIRE(chain.read() == sets);
    const uint64_t first = dice.below(200);
    if (dice.below(3) == 0) sets.erase(sets.lower_bound(first), sets.lower_bound(first + dice.below(50)));
    for (uint64_t count = dice.below(5); count > 0; --count)
      sets[dice.below(220)].assign(1 + dice.below(2),
                                   Bytes(dice.below(2) * 5000, 'x') + std::to_string(round));
  }
  chain.take({});
  CHECK(chain.read().empty());
}

TEST_CASE("encrypted increments: a segment is deleted between two kept segments, it stays deleted") {
  Sets sets{{1, {Bytes(5000, 'a')}}, {2, {"small"}}, {3, {Bytes(5000, 'c')}}};
  EncryptedChain chain;
  chain.take(sets);
  sets.erase(2);
  CHECK(chain.take(sets) == 0);
  CHECK(chain.read() == sets);
  chain.add_by_patch({{2, {"new"}}, {3, {"new"}}});
  CHECK(chain.read()[2] == std::vector<Bytes>{"new"});
  CHECK(chain.read()[3].size() == 2);
}

TEST_CASE("encrypted increments: one key changes, only its neighbours are saved again") {
  Sets sets = numbered_sets(1000);
  EncryptedChain chain;
  chain.take(sets);
  sets[500] = {"second"};
  CHECK(chain.take(sets) < 60);
  CHECK(chain.take(sets, "another secret") == 1000);
  CHECK(chain.read() == sets);
}

TEST_CASE("encrypted increments: a backup has few small keys, its index says nothing about them") {
  EncryptedChain chain;
  chain.take(numbered_sets(7));
  CHECK(chain.index() == Bytes(16, '\0'));
}

TEST_CASE("temporary files: text is written, the disk has other bytes") {
  auto file = File::temporary({});
  const Bytes text = Bytes(100, 'a') + "a key's name";
  for (int count = 0; count < 2; ++count) REQUIRE(file->write(text));
  Bytes bytes, stored;
  REQUIRE(file->read(70, 150, bytes));
  CHECK(bytes == (text + text).substr(70, 150));
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd"))
    if (std::filesystem::read_symlink(entry).filename().string().starts_with(".atoll-"))
      stored = read_whole(entry.path());
  REQUIRE(stored.size() == 2 * text.size());
  CHECK(stored.find("a key's name") == Bytes::npos);
  CHECK(stored.substr(0, text.size()) != stored.substr(text.size()));
}

}  // namespace
}  // namespace atolldb::tools::backup::encrypted
