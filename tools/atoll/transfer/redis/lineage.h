#pragma once
// The position of a Redis server in its history of writes. Two positions can prove that no write was lost
// between them. A restart without replicas leaves no such proof, even if the server has kept all its data.

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "tools/atoll/transfer/redis/info.h"

namespace atolldb::tools::migration {

// Takes INFO replication, and returns those of its lines that describe the position.
inline std::string position_text(const std::string& run_id, const Info& replication) {
  std::string text = "run_id:" + run_id + "\n";
  for (const char* field :
       {"role", "master_replid", "master_repl_offset", "master_replid2", "second_repl_offset"})
    text.append(field).append(":").append(replication.text(field)).append("\n");
  return text;
}

inline bool descends_from(const Info& later, const Info& earlier) {
  const std::string id = earlier.text("master_replid"), former_id = later.text("master_replid2");
  const uint64_t offset = earlier.number("master_repl_offset");
  if (!id.empty() && later.text("master_replid") == id) return later.number("master_repl_offset") >= offset;
  if (!id.empty() && former_id == id) return later.number("second_repl_offset") > offset;
  // A primary also takes a new id when it gets its first replica, or has had no replica for a long time.
  return later.text("run_id") == earlier.text("run_id") && !later.is_replica() && !earlier.is_replica() &&
         former_id.find_first_not_of('0') == std::string::npos;
}

// Splits the joined results of position_text(), and ignores any text before them.
inline std::vector<Info> positions_in(std::string_view text) {
  std::vector<Info> positions;
  for (size_t at = text.rfind("run_id:"); at != std::string_view::npos; at = text.rfind("run_id:")) {
    positions.emplace_back(text.substr(at));
    text = text.substr(0, at);
  }
  return positions;
}

// Returns whether the later servers provably have all writes of the earlier servers.
inline bool continues_positions(std::string_view later, std::string_view earlier) {
  const std::vector<Info> heirs = positions_in(later), ancestors = positions_in(earlier);
  return !ancestors.empty() && std::ranges::all_of(ancestors, [&heirs](const Info& ancestor) {
    return std::ranges::any_of(heirs,
                               [&ancestor](const Info& heir) { return descends_from(heir, ancestor); });
  });
}

}  // namespace atolldb::tools::migration
