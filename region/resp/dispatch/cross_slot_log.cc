#include "region/resp/dispatch/cross_slot_log.h"

#include "crdt/base/printable.h"
#include "region/resp/dispatch/session.h"

namespace atolldb::resp {

// The port number is left out, so that the connections of one pool share an entry.
void CrossSlotLog::record(const Session& session, const Node& node) {
  constexpr size_t kClientsMax = 8, kNameBytesShown = 64;
  lacks_client_ = false;
  const std::string& peer = session.endpoint.peer;
  std::string client = peer.empty() ? "a client" : peer.substr(0, peer.rfind(':'));
  if (const std::string& name = session.name.empty() ? session.lib_name : session.name; !name.empty())
    client += " (" + name.substr(0, kNameBytesShown) + ")";
  if (const region::User* user = node.access->user_of(session.who))
    client += " as user " + printable(user->name);
  client += " in database " + std::to_string(session.database);
  std::erase_if(refused_, [&](const Refused& one) { return one.client == client; });
  if (refused_.size() == kClientsMax) refused_.erase(refused_.begin());
  refused_.push_back({std::move(client), node.statistics->now()});
}

std::vector<std::string> CrossSlotLog::recent_clients(Instant now) const {
  constexpr Duration kRecentFor = Duration::seconds(600);
  std::vector<std::string> clients;
  for (const Refused& one : refused_)
    if (now - one.at < kRecentFor) clients.push_back(one.client);
  return clients;
}

}  // namespace atolldb::resp
