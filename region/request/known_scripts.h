#pragma once
// The texts of the scripts that a node knows, by their digests. Its Redis door and its engine share them, on
// one thread. They are a cache: nothing is on disk, and the script that has not been used for longest makes
// room.

#include <algorithm>
#include <cstdint>
#include <list>
#include <map>
#include <memory>

#include "crdt/base/bytes.h"

namespace atolldb::region {

// Says whether a script's first key has ever been outside the group of its declared keys.
enum class FirstKey : uint8_t { unknown, as_declared, elsewhere };

class KnownScripts {
 public:
  static constexpr size_t kCountMax = 10'000, kBytesMax = 16u << 20;

  using Source = std::shared_ptr<const Bytes>;

  // Returns nullptr if the script is not known.
  Source find(BytesView digest) {
    const auto at = by_digest_.find(digest);
    if (at == by_digest_.end()) return nullptr;
    by_use_.splice(by_use_.end(), by_use_, at->second);
    return at->second->source;
  }
  FirstKey first_key_of(BytesView digest) const {
    const auto at = by_digest_.find(digest);
    return at == by_digest_.end() ? FirstKey::unknown : at->second->first_key;
  }
  void note_first_key(BytesView digest, FirstKey seen) {
    if (const auto at = by_digest_.find(digest); at != by_digest_.end())
      at->second->first_key = std::max(at->second->first_key, seen);
  }
  void add(BytesView digest, BytesView text) {
    if (find(digest) != nullptr) return;
    const auto added =
        by_use_.insert(by_use_.end(), Script{Bytes(digest), std::make_shared<const Bytes>(text)});
    by_digest_.emplace(added->digest, added);
    bytes_ += text.size();
    while (by_use_.size() > kCountMax || bytes_ > kBytesMax) forget(by_use_.front().digest);
  }
  void forget(BytesView digest) {
    const auto at = by_digest_.find(digest);
    if (at == by_digest_.end()) return;
    const auto script = at->second;
    bytes_ -= script->source->size();
    by_digest_.erase(at);
    by_use_.erase(script);
  }
  void forget_all() {
    by_digest_.clear();
    by_use_.clear();
    bytes_ = 0;
  }
  size_t count() const { return by_use_.size(); }
  size_t bytes() const { return bytes_; }

 private:
  struct Script {
    Bytes digest;
    Source source;
    FirstKey first_key = FirstKey::unknown;
  };
  using Scripts = std::list<Script>;

  Scripts by_use_;                                    // the latest last
  std::map<BytesView, Scripts::iterator> by_digest_;  // views of the digests in the list
  size_t bytes_ = 0;
};

}  // namespace atolldb::region
