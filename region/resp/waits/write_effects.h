#pragma once
// Tells from a command's text whether its reply may hold the only copy of removed data. An error must not
// replace such a reply (docs/concepts/waiting.md). In case of doubt, a command has all effects.

#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

struct WriteEffects {
  bool pops = false;     // The write takes data out, and replies with that data.
  bool removes = false;  // The write removes data, which its script or transaction may have read before.
  bool stores = false;   // The write has another effect, which only the required regions may acknowledge.

  void add(const WriteEffects& other) {
    pops |= other.pops;
    removes |= other.removes;
    stores |= other.stores;
  }
};

WriteEffects write_effects_of(const Command& command, const std::vector<BytesView>& words, const Node& node);

}  // namespace atolldb::resp
