#include <bit>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

Lines find_cross_slot_clients(const Placement& placement, const Reports& nodes) {
  constexpr size_t kClientsShown = 8;
  std::set<std::string> clients;
  for (const Json& node : nodes)
    for (const Json& client : node.value("cross_slot_clients", Json::array()))
      if (client.is_string() && clients.size() < kClientsShown) clients.insert(client.get<std::string>());
  if (clients.empty()) return {};
  std::string line = "commands or scripts were refused with CROSSSLOT in the last ten minutes, for ";
  for (const std::string& client : clients) line += client + (client == *clients.rbegin() ? ": " : ", ");
  if (placement.by_slots) line += "give their keys one hash tag, or ";
  if (placement.whole_databases == 0)
    return {line + "move the application to a cluster that was created with --whole"};
  return {line + "move the application and its keys to a whole database, such as /" +
          std::to_string(std::countr_zero(placement.whole_databases)) + " in its URL"};
}

}  // namespace atolldb::diagnosis
