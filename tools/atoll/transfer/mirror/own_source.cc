#include "tools/atoll/transfer/mirror/own_source.h"

#include "region/request/arguments.h"
#include "region/request/request_token.h"

namespace atolldb::tools::migration {
namespace {

// A user who may only write can ask for a page of keys too.
Result<bool> accepts_token_of(const Cluster& cluster, Connection& server) {
  region::Request request{.op = region::Op::keys, .deadline_ms = cluster.retry_limit_ms(), .session = true};
  region::arg::PageKeys::set(request, 1);
  const region::Response page = cluster.client().call(std::move(request));
  if (page.outcome != region::Outcome::done) return cluster.failure(page);
  if (page.token.empty()) return {Errc::unavailable, "the cluster has issued no session token"};
  const auto reply = server.call({"ATOLL.TOKEN", region::token_text(page.token)});
  if (reply) return true;
  if (reply.error().code == Errc::corrupt) return false;
  return reply.error();
}

}  // namespace

Server::Check refuse_nodes_of(const Cluster& target) {
  return [&target](const Address& address, Connection& connection, const Info& info) -> Status {
    if (!info.is_of_atoll()) return ok();
    const std::string cluster = "cluster " + target.topology().cluster;
    const auto is_own = accepts_token_of(target, connection);
    if (!is_own)
      return {is_own.error().code, "cannot tell whether the Atoll node at " + address.text() +
                                       " belongs to " + cluster +
                                       ", into which the import writes: " + is_own.error().message};
    if (*is_own)
      return {Errc::invalid,
              "found the target itself, " + cluster + ", at " + address.text() +
                  ", expected another source: correct the URL, or name another target with -t or --context"};
    if (!info.text("atoll_version").empty()) return ok();
    return {Errc::forbidden,
            "the Atoll node at " + address.text() +
                " hides its databases from this user: pass a user who may see the status of nodes"};
  };
}

}  // namespace atolldb::tools::migration
