#pragma once
// The records of the audit trail, and the requests that read and report them. The encodings are described in
// docs/internals/formats/events.md.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "region/request/request.h"

namespace atolldb::audit {

// These numbers are stored. A node also keeps and passes on the kinds of later versions.
enum class Kind : uint8_t {
  users,
  topology,
  flush,
  backup,
  restore,
  exported,
  imported,
  bulk,  // A client reads or writes keys as backups and restores do, whatever it reports.
  conflict,
  control,  // An operator has cut a link or changed a setting.
  failover,
  automatic,
  start,
};
inline constexpr std::array kKindNames{"users",    "topology",  "flush", "backup",   "restore",
                                       "export",   "import",    "bulk",  "conflict", "control",
                                       "failover", "automatic", "start"};
const char* name_of(Kind kind);
// Parses names with commas between them. Errc::invalid lists the known names.
Result<std::vector<Kind>> parse_kinds(std::string_view names);

// Says who has caused an event. Both members are empty if the cluster has acted by itself.
struct Actor {
  std::string user = {}, address = {};
};
Bytes encode_actor(const Actor& actor);
std::optional<Actor> decode_actor(BytesView bytes);

// All texts except `key` are printable UTF-8, and none of them holds a secret or a value.
struct Event {
  uint64_t id = 0;
  uint64_t time_ms = 0;  // by the clock of the recording node
  Kind kind = Kind::users;
  Actor actor = {};
  std::string node = {}, region = {};
  std::string text = {};
  Bytes key = {};           // The event concerns this key or prefix. Only its readers may see it.
  bool is_key_cut = false;  // `key` is only the beginning of a long key.
  bool is_whole_backup = false;
  void fields(auto& io) {
    io(id, time_ms, kind, actor.user, actor.address, node, region, text, key, is_key_cut, is_whole_backup);
  }
};
inline bool is_earlier(const Event& a, const Event& b) {
  return std::pair(a.time_ms, a.id) < std::pair(b.time_ms, b.id);
}
// Returns the event's key as printable text.
std::string shown_key(const Event& event);
// Returns the JSON object that the HTTP port and `atoll events --json` show.
std::string json_of(const Event& event);

// Names a place in the order in which one process has learned of events.
struct Cursor {
  uint64_t process = 0, arrival = 0;
};

// The argument of Op::events. An empty member matches every event.
struct Query {
  uint64_t since_ms = 0;
  std::vector<Kind> kinds = {};
  std::string user = {}, region = {};
  uint32_t limit = UINT32_MAX;
  Cursor after = {};  // Another process ignores the cursor.
  void fields(auto& io) { io(since_ms, kinds, user, region, limit, after.process, after.arrival); }
};

// The reply to Op::events.
struct Page {
  std::vector<Event> events;  // These are the latest matches, the oldest first.
  bool has_earlier = false;   // The limit has left matches out.
  // Events of these kinds may have been dropped for lack of room, up to these times.
  std::vector<std::pair<Kind, uint64_t>> dropped;
  std::vector<std::string> unheard;  // These nodes may have events that the answering node lacks.
  Cursor next;
  void fields(auto& io) { io(events, has_earlier, dropped, unheard, next.process, next.arrival); }
};

// The argument of Op::report_event, by which a command says what it has done.
struct Report {
  Kind kind = Kind::backup;
  std::string text = {};
  Bytes prefix = {};
  bool is_whole_backup = false;  // A backup of all keys has been completed.
  void fields(auto& io) { io(kind, text, prefix, is_whole_backup); }
};

region::Request request_for(const Query& query);
region::Request request_for(const Report& report);
Bytes encode_page(const Page& page);
// These fail with Errc::invalid.
Result<Query> decode_query(BytesView bytes);
Result<Report> decode_report(BytesView bytes);
// Errc::corrupt, Errc::version.
Result<Page> decode_page(BytesView bytes);

}  // namespace atolldb::audit
