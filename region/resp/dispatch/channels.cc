#include "region/resp/dispatch/channels.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/services/audit/event.h"
#include "region/services/pubsub/key_events.h"

namespace atolldb::resp {

pubsub::Kind kind_of(const Command& command) {
  if (command.has(Command::kMatches)) return pubsub::Kind::pattern;
  const bool is_sharded = command.has(Command::kOnShards);
  return is_sharded ? pubsub::Kind::shard : pubsub::Kind::channel;
}

bool may_use_channels(const region::Access& access, region::Who who, const Command& command,
                      const std::vector<BytesView>& words) {
  if ((command.flags & Command::kPublishes) != 0) return access.may(who, region::Need::publish, words[1]);
  if ((command.flags & Command::kSubscribes) == 0 || unsubscribes(command)) return true;
  const bool is_pattern = kind_of(command) == pubsub::Kind::pattern;
  return std::all_of(words.begin() + 1, words.end(),
                     [&](BytesView name) { return access.may_subscribe(who, name, is_pattern); });
}

bool may_stay_subscribed(const region::Access& access, const Session& session) {
  if (!session.subscriber || session.endpoint.role == Role::sentinel) return true;
  for (const pubsub::Kind kind : pubsub::kKinds)
    for (const Bytes& name : session.subscriber->names(kind))
      if (!access.may_subscribe(session.who, name, kind == pubsub::Kind::pattern)) return false;
  return true;
}

void end_forbidden_subscriptions(Call& call) {
  Subscriber* subscriber = call.session.subscriber.get();
  if (subscriber == nullptr || call.session.endpoint.role == Role::sentinel) return;
  for (const pubsub::Kind kind : pubsub::kKinds) {
    const bool is_pattern = kind == pubsub::Kind::pattern;
    const BytesView event = is_pattern                    ? "punsubscribe"
                            : kind == pubsub::Kind::shard ? "sunsubscribe"
                                                          : "unsubscribe";
    for (const Bytes& name : Subscriber::Names(subscriber->names(kind))) {
      if (call.node.access->may_subscribe(call.session.who, name, is_pattern)) continue;
      subscriber->remove(kind, name);
      call.reply.push(3);
      call.reply.bulk(event);
      call.reply.bulk(BytesView(name));
      call.reply.integer(subscriber->count(kind));
    }
  }
  if (subscriber->empty()) call.session.subscriber.reset();
}

bool gets_notification(const Node& node, const Session& session, const pubsub::Message& message) {
  const KeyView key = pubsub::notified_key(message);
  if (!node.access->may(session.who, region::Need::read, key)) return false;
  if (!session.endpoint.is_cluster_port || !node.notifies_own_keys) return true;
  // The coordinator reports its own events, because the nodes' slot maps differ during a handover. The slot's
  // owner stands in for a coordinator that has no cluster port.
  const topology::SlotMap& map = *node.slot_map;
  const auto is_notifier = [&](const auto& member) { return member.number == message.notifier; };
  if (is_notifier(map.members.front())) return true;
  return std::ranges::none_of(map.members, is_notifier) && std::ranges::none_of(map.absent, is_notifier) &&
         map.routes[raw(node.placement.place(key).partition)].owner == 0;
}

namespace {
pubsub::Grant grant_of_user(const Node& node, region::Who who) {
  if (node.access->is_open()) return pubsub::Grant::anywhere();
  const region::User* user = node.access->user_of(who);
  if (user == nullptr) return {};
  pubsub::Grant grant;
  if (std::ranges::count(user->may_publish(), region::KeyPattern{{}, true}) > 0)
    grant = pubsub::Grant::anywhere();
  else if (!why_no_messages(
               node))  // A node without pub/sub would take the list for an argument of the script.
    grant = pubsub::Grant(user->may_publish());
  grant.restrict_commands(user->commands);
  return grant;
}
}  // namespace

pubsub::Grant grant_of(const Node& node, region::Who who, const Session& session) {
  pubsub::Grant grant = grant_of_user(node, who);
  grant.reports_reads = session.tracks_script;
  return grant;
}

// Probes whether pub/sub is available. Using a shard channel is cheap, because no patterns are matched.
std::optional<Failure> why_no_messages(const Node& node) {
  const Result<int64_t> subscribers = node.audience(pubsub::Kind::shard, {});
  return subscribers ? std::nullopt : std::optional(Failure(subscribers.error()));
}

region::Request publish_request(pubsub::Message&& message, const Session* session) {
  if (pubsub::UndeclaredReads::is_notice(message)) {
    if (session != nullptr && session->tracking)
      for (std::optional<Bytes>& key : pubsub::UndeclaredReads::keys_in(message))
        session->tracking->note_untracked_read(std::move(key));
    return request_of(region::Op::ping, {});
  }
  if (message.kind == pubsub::Kind::pattern)  // This is a script's notice of a flush (audit/flushes.h).
    return request_for(audit::Report{audit::Kind::flush, std::move(message.payload)});
  region::Request request = request_of(region::Op::publish, message.channel);
  request.value = std::move(message.payload);
  pubsub::KindArg::set(request, message.kind);
  return request;
}

Bytes render_message(const pubsub::Message& message, const Bytes* pattern) {
  Bytes out = pattern != nullptr ? "4\r\n" : "3\r\n";
  constexpr size_t kFramingBytes = 64;
  out.reserve(kFramingBytes + (pattern != nullptr ? pattern->size() : 0) + message.channel.size() +
              message.payload.size());
  append_bulk(out, pattern != nullptr                    ? "pmessage"
                   : message.kind == pubsub::Kind::shard ? "smessage"
                                                         : "message");
  if (pattern != nullptr) append_bulk(out, *pattern);
  append_bulk(out, message.channel);
  append_bulk(out, message.payload);
  return out;
}

}  // namespace atolldb::resp
