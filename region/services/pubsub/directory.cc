#include "region/services/pubsub/directory.h"

#include <algorithm>

namespace atolldb::pubsub {

// Between two chunks, a copy may still have names whose tombstones are yet to come.
Directory::Directory(const Limits& limits)
    : bytes_max_(2 * (limits.channels_max * kEntryBytes + limits.channel_bytes_max) +
                 limits.patterns_max * kEntryBytes + limits.pattern_bytes_max + limits.tombstone_bytes_max) {}

bool Directory::set(NodeNumber node, const Interest& interest) {
  if (interest.kind > Kind::shard || interest.name.size() > kNameBytesMax) return false;
  size_t& bytes = bytes_[node];
  const size_t entry_bytes = kEntryBytes + interest.name.size();
  if (interest.subscribers > 0 && bytes > bytes_max_) return false;
  auto& names = topics_[interest.kind];
  const auto name = names.try_emplace(Bytes(interest.name)).first;
  Holders& holders = name->second;
  bytes -= entry_bytes * std::erase_if(holders, [node](const Holder& one) { return one.node == node; });
  if (interest.subscribers > 0) {
    holders.push_back({node, interest.subscribers});
    bytes += entry_bytes;
  }
  if (holders.empty()) names.erase(name);
  return true;
}

void Directory::forget(NodeNumber node) {
  const auto known = bytes_.extract(node);
  if (known.empty() || known.mapped() == 0) return;
  for (const Kind kind : kKinds)
    for (auto at = topics_[kind].begin(); at != topics_[kind].end();) {
      std::erase_if(at->second, [node](const Holder& one) { return one.node == node; });
      at = at->second.empty() ? topics_[kind].erase(at) : std::next(at);
    }
}

}  // namespace atolldb::pubsub
