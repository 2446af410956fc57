#pragma once
// Packs consecutive requests of one connection and group into one transaction request. Running them
// atomically is a valid order, and a failover repeats all of them or none (docs/internals/replication.md,
// rules 46 and 50). A plain request or a script travels as an encoded request, and a transaction contributes
// its commands (request_transaction.h).

#include <list>
#include <unordered_set>
#include <utility>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// A request and where its answer belongs. A connection appends these to its owner's list `asked`. RespTurns
// (region/io/ports/resp_shares.h) sends them, and the responses come back through Connection::answer().
struct Asked {
  Asked(uint32_t slot_in, uint32_t number_in, region::Request&& request_in, region::Who who_in)
      : slot(slot_in), number(number_in), request(std::move(request_in)), who(who_in) {}
  uint32_t slot, number;
  region::Request request;
  region::Who who;
};

bool can_be_bundled(const Request& request);

class Bundle {
 public:
  static constexpr size_t kRequestsMax = 512;

  // See Ability::bundled_pops.
  Bundle(const region::Access& access, bool takes_pops) : access_(access), takes_pops_(takes_pops) {}

  // Returns false if the request has to travel without the earlier ones. It outlives the bundle.
  bool try_add(const Asked& asked);
  size_t size() const { return members_.size(); }
  // With `shares_sources`, the source of a long script is an argument of the bundle, and appears only once.
  Asked encode(bool shares_sources) const;
  // Returns the response for each member.
  static std::vector<Response> split(const std::list<Asked>& members, Response&& response);

 private:
  Bytes rights_of(const Asked& asked) const;
  bool fits_beside_others(const Asked& asked) const;

  const region::Access& access_;
  const bool takes_pops_;
  Bytes rights_;  // All members have these rights to keys.
  std::vector<const Asked*> members_;
  const Asked* transaction_ = nullptr;  // The first transaction gives the bundle its flags and arguments.
  std::unordered_set<KeyView, KeyHash, KeyEqual> pushed_;
  std::unordered_set<KeyView, KeyHash, KeyEqual> deleted_;  // The transactions may delete these keys.
  size_t bytes_ = 0, items_ = 0;
};

}  // namespace atolldb::resp
