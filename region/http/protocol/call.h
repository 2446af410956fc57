#pragma once
// One HTTP request and its answer, without sockets and without the syntax of headers.

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/placement.h"
#include "region/request/health.h"
#include "region/request/request.h"
#include "region/request/request_access.h"

namespace atolldb::http {

// Headers of calls that web pages of the sites in a node's settings may set; each means something once at
// most.
inline constexpr const char* kCallHeaders[]{"Atoll-Context", "Atoll-Session", "Atoll-Expires-In",
                                            "If-Match",      "If-None-Match", "Idempotency-Key"};

struct Call {
  std::string method;
  std::string target;  // path and query, escaped
  std::string host;    // whom the client takes this node for, and its port; empty: it does not say
  // What a browser tells of the page that calls: its site, and how near that is to this one.
  std::optional<std::string> origin, fetch_site;
  std::optional<std::string> authorization;
  std::optional<std::string> context, session, if_match, if_none_match, expires_in, idempotency_key;
  Bytes body;
  bool by_script = false;  // It has X-Requested-With, so its page asks for passwords itself.
  bool http_1_0 = false;   // the version; otherwise 1.1
  bool keep_alive = true;  // the client may send another call on this connection
};

struct Answer {
  int status = 200;
  std::string type;  // of the body; empty where there is none
  Bytes body;
  std::vector<std::pair<std::string, std::string>> headers;
};

class ListedConflicts;

// How a call reaches the node: each request is answered, by its deadline at the latest.
struct Door {
  std::function<region::Response(region::Request&&)> ask;
  std::function<std::string()> metrics;  // the text of /metrics
  std::function<std::string(RegionId)> region_name;
  std::function<std::string(NodeNumber)> region_of;  // the name of a node's region
  // Tells whether the caller has this right, to the key where it is one to a key.
  std::function<bool(region::Need, KeyView)> may = [](region::Need, KeyView) { return true; };
  // The node's state for the node's own answers, whoever calls. Without it: as `ask`.
  std::function<region::Response()> state = {};
  // Runs a function that has the node's listed conflicts to itself. Without it nothing is remembered.
  std::function<void(const std::function<void(ListedConflicts&)>&)> with_listed = {};
  // Returns a recent answer to /v1/cluster, or else the answer that its argument makes.
  std::function<Answer(const std::function<Answer()>&)> share_cluster = {};
  const region::User* user = nullptr;  // who calls; nullptr if that is nobody, or if the node has no users
  bool has_users = false;
  bool has_console = true;
  std::function<Placement()> placement = [] { return Placement(); };
  std::function<std::string()> cluster_digest = [] { return std::string(); };
  // /healthz shows this state without waiting for the node's event loop.
  region::HealthState health = region::HealthState::serving;
};

// Never throws for what came from outside.
Answer answer(const Call& call, const Door& door);

}  // namespace atolldb::http
