#pragma once
// A cache of compiled scripts, by their source. It holds what follows from the source alone, so a script has
// the same outcome whether or not it is cached. The script that has not been used for longest makes room.

#include <list>
#include <map>
#include <utility>

#include "crdt/base/bytes.h"
#include "region/script/meter.h"

namespace atolldb::script {

struct CompiledScript {
  Bytes image;  // the memory of a fresh Lua state that has compiled the script (heap.h)
  CodePrices prices;
};

class CompiledScripts {
 public:
  static constexpr size_t kBytesMax = 16u << 20;  // of sources and images

  explicit CompiledScripts(size_t bytes_max = kBytesMax) : bytes_max_(bytes_max) {}

  // Returns nullptr if the script is not cached. The result lasts until the next add().
  const CompiledScript* find(BytesView source) {
    const auto at = by_source_.find(source);
    if (at == by_source_.end()) return nullptr;
    by_use_.splice(by_use_.end(), by_use_, at->second);
    return &at->second->second;
  }

  // Requires: the script is not cached.
  const CompiledScript& add(BytesView source, CompiledScript&& compiled) {
    bytes_ += source.size() + compiled.image.size();
    while (bytes_ > bytes_max_ && !by_use_.empty()) drop_oldest();
    const auto added = by_use_.emplace(by_use_.end(), source, std::move(compiled));
    by_source_.emplace(added->first, added);
    return added->second;
  }

  size_t bytes() const { return bytes_; }

 private:
  using Scripts = std::list<std::pair<Bytes, CompiledScript>>;

  void drop_oldest() {
    const auto& [source, compiled] = by_use_.front();
    bytes_ -= source.size() + compiled.image.size();
    by_source_.erase(source);
    by_use_.pop_front();
  }

  Scripts by_use_;                                    // the most recently used is last
  std::map<BytesView, Scripts::iterator> by_source_;  // the keys are views of the sources in the list
  size_t bytes_ = 0, bytes_max_;
};

}  // namespace atolldb::script
