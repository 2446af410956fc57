#include "region/io/ports/gate.h"

#include <algorithm>

#include "region/io/log/log_line.h"
#include "region/io/net/client_socket.h"
#include "region/io/ports/http_server.h"
#include "region/io/ports/resp_server.h"
#include "region/request/arguments.h"
#include "region/request/node_report.h"
#include "region/request/request_library.h"
#include "region/request/request_list.h"
#include "region/request/request_transaction.h"
#include "region/resp/dispatch/operation_rules.h"
#include "region/services/diagnosis/races.h"

namespace atolldb::region {

namespace {
constexpr Duration kAddressStaysFor = Duration::seconds(10);  // an address may move to another machine

bool returns_status(Op op) { return op == Op::status || op == Op::cluster; }

// The right to see a node's status does not include the names of keys.
void hide_in_status(const Access& access, Who who, Op op, Response& response) {
  if (access.may(who, Need::all_read)) return;
  const auto may_read = [&](BytesView key) { return access.may(who, Need::read, key); };
  if (op == Op::status) return diagnosis::hide_keys_of_races(response.value, may_read);
  for (Bytes& encoded : response.values)
    if (Result<NodeReport> report = decode_node_report(encoded)) {
      diagnosis::hide_keys_of_races(report->json, may_read);
      encoded = encode_node_report(*report);
    }
}
}  // namespace

// Only the port for C++ clients without keys says where they come from.
Status Gate::may_come(Instant now, const ClientServer::Accepted& accepted) {
  const std::string& from = accepted.from;
  if (from.empty() || access_->takes_far_plain() || (from == near_ && now < near_until_)) return ok();
  if (accepted.request.op == Op::join) return ok();  // The request has an encryption of its own.
  if (!is_this_machine(from))
    return {Errc::forbidden, "this node accepts unencrypted connections from its own machine only"};
  near_ = from;
  near_until_ = now + kAddressStaysFor;
  return ok();
}

// What a C++ client can do about a refusal.
Error Gate::with_remedy(const ClientServer::Accepted& accepted, const Error& error) const {
  if (accepted.who == Who{} && !accepted.from.empty())
    return {error.code, error.message +
                            " (authenticate with the key of a user: `key_file` of the library's options, "
                            "--key FILE of atoll; clients with keys connect to port " +
                            std::to_string(topology::keyed_client(node_.client).port) + ")"};
  const bool keyed =
      accepted.from.empty() && !RespServer::is_own(accepted.client) && !HttpServer::is_own(accepted.client);
  if (keyed && !is_node_key(accepted.who) && !access_->knows(accepted.who))
    return {error.code, "the key of this client belongs to no user any more"};
  return error;
}

std::string Gate::about(const ClientServer::Accepted& accepted, Op op) const {
  const char* door = RespServer::is_own(accepted.client)   ? "resp"
                     : HttpServer::is_own(accepted.client) ? "http"
                                                           : "client";
  const User* user = access_->user_of(accepted.who);
  return " node=" + node_.name + " door=" + door + log_field("user", user != nullptr ? user->name : "") +
         " operation=" + info_of(op).name;
}

// Scripts and transactions may contain audited operations. A script without a key may move to any database.
void Gate::audit_program(ClientServer::Accepted& accepted) {
  Request& request = accepted.request;
  if (request.op == Op::transaction)
    for (audit::Event& event : auditor_->find_resolutions(request)) {
      event.actor = actor_of(accepted);
      auditor_->record_if_done(accepted.client, std::move(event));
    }
  if (!uses_group(request)) return;
  const uint64_t databases =
      request.op == Op::script_alone ? UINT64_MAX : uint64_t{1} << request.key.database();
  name_sender(request, (databases & flushable_databases_) != 0 ? encode_actor(actor_of(accepted)) : Bytes());
}

Result<Admitted> Gate::admit(Instant now, ClientServer::Accepted& accepted) {
  const Op op = accepted.request.op;
  bool operates = false;
  Status comes = may_come(now, accepted);
  if (!access_->is_open()) {
    // A count would include the keys that the user may not read.
    if (arg::MayCount::of(accepted.request) && !access_->may(accepted.who, Need::all_read))
      arg::MayCount::set(accepted.request, false);
    // The Redis port ends the locks of ordinary transactions with Op::settle.
    operates =
        need_of(accepted.request) == Need::operate && (op != Op::settle || accepted.who != kNodeItself);
    if (!RespServer::is_own(accepted.client) && comes)
      comes = resp::check_command_rules(*access_, accepted.who, accepted.request,
                                        HttpServer::is_own(accepted.client));
  }
  auto admitted = comes ? access_->admit(accepted.who, accepted.request) : Result<Admitted>(comes.error());
  if (has_trait(op, op_table::kAudited) && admitted && auditor_)
    if (const Status begun = auditor_->begin(now, *access_, accepted, actor_of(accepted)); !begun)
      return begun.error();
  if ((is_transaction(op) || uses_group(accepted.request)) && admitted && auditor_) audit_program(accepted);
  if (!admitted) {
    admitted = with_remedy(accepted, admitted.error());
    if (const auto held_back = refused_log_.allow(now))
      log_.write(LogLevel::warn,
                 "request refused" + about(accepted, op) + " held_back=" + std::to_string(*held_back));
  } else if (operates) {
    log_.write(LogLevel::info, "an operator changes the cluster" + about(accepted, op));
  }
  // The Redis port waits once for each command, and not for each of its requests.
  if (!access_->is_open() && !RespServer::is_own(accepted.client))
    accepted.request.regions = std::max(accepted.request.regions, access_->regions_of(accepted.who));
  if (admitted && !access_->is_open() && (has_trait(op, op_table::kListsKeys) || returns_status(op)))
    lists_[accepted.client.route] = {accepted.who, op};
  return admitted;
}

// The client's Wait has an id of its own choice, and the time for which it has waited so far. A woken client
// holds up the other consumers of its key for a moment, so it needs the right to take the items.
Status Gate::adopt_wait(ClientServer::Accepted& accepted, uint64_t connection, uint64_t wall_ms) const {
  constexpr uint64_t kOfLibrary = uint64_t{1} << 63, kIdBits = 30;
  Request& request = accepted.request;
  std::optional<Wait> wait = Wait::decode(request.value);
  const size_t step = wait && wait->kind == Wait::For::stream ? 2 : 1;
  if (!wait || wait->kind > Wait::For::stream || request.args.empty() || request.args.size() % step != 0)
    return {Errc::invalid, "a wait names lists, sorted sets, or streams with their readers"};
  for (size_t i = 0; i < request.args.size(); i += step) {
    const KeyView key(request.args[i], request.key.database());
    const bool only_reads = step == 2 && request.args[i + 1].starts_with(kPlainReader);
    if (key.size() == 0 || key.size() > kKeyBytesMax ||
        (step == 2 && !only_reads && !request.args[i + 1].starts_with(kGroupReader)))
      return {Errc::invalid, "a wait has a malformed key or reader"};
    if (!access_->may(accepted.who, only_reads ? Need::read : Need::write, key))
      return {Errc::forbidden, kNoRightToKey};
  }
  wait->connection = kOfLibrary | connection << kIdBits | wait->connection % (uint64_t{1} << kIdBits);
  wait->since_us = wall_ms * 1000 - std::min(wait->since_us, wall_ms * 1000);
  request.value = wait->encode();
  arg::TimeoutMs::set(request, std::clamp<int64_t>(arg::TimeoutMs::of(request), 1, kLibraryWaitMsMax));
  request.by_user = true;
  return ok();
}

void Gate::record_in(audit::Trail& trail, SenderOf sender_of) {
  auditor_ = std::make_unique<Auditor>(trail);
  sender_of_ = std::move(sender_of);
}

audit::Actor Gate::actor_of(const ClientServer::Accepted& accepted) const {
  auto [who, address] = sender_of_(accepted);
  return actor_for(*access_, who, std::move(address));
}

void Gate::record_if_done(const ClientServer::Accepted& accepted, audit::Kind kind, std::string text) {
  auditor_->record_if_done(accepted.client,
                           {.kind = kind, .actor = actor_of(accepted), .text = std::move(text)});
}

void Gate::answered(const node::ClientId& to, Response& response) {
  if (auditor_ && auditor_->awaits_answers()) auditor_->answered(*access_, to, response);
  if (lists_.empty()) return;
  const auto asked = lists_.find(to.route);
  if (asked == lists_.end()) return;
  if (returns_status(asked->second.op))
    hide_in_status(*access_, asked->second.who, asked->second.op, response);
  else
    access_->hide(asked->second.who, asked->second.op, response);
  // The Redis port paces its walks by these counts of what was passed, and does not show them to its client.
  if (!RespServer::is_own(to) && !access_->may(asked->second.who, Need::all_read)) {
    response.hidden = 0;
    if (asked->second.op == Op::keys) response.number = 0;
  }
  lists_.erase(asked);
}

}  // namespace atolldb::region
