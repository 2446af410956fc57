// Pub/sub (docs/reference/pubsub.md). The connection keeps its subscriptions, and the node's broker carries
// messages.

#include <algorithm>
#include <memory>
#include <utility>

#include "region/resp/cluster/sentinel.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

template <pubsub::Kind kKind>
void publish(Call& call) {
  call.ask(publish_request({kKind, Bytes(call.words[1]), Bytes(call.words[2])}), render_number);
}

// `name` is absent if there was nothing to unsubscribe from.
void confirm_subscription(Conversation& c, std::optional<BytesView> name, int64_t count) {
  c.reply.push(3);
  c.reply.bulk(lower(c.words[0]));
  c.reply.bulk_or_null(name);
  c.reply.integer(count);
}

// Removes subscriptions. A connection without any subscriptions stops being a subscriber.
void drop_names(Session& session, pubsub::Kind kind, const std::vector<BytesView>& names) {
  if (!session.subscriber) return;
  for (const BytesView name : names) session.subscriber->remove(kind, name);
  if (session.subscriber->empty()) session.subscriber.reset();
}

// Subscribes to all of the names or to none. The connection may be closing when the other nodes answer.
template <pubsub::Kind kKind>
Task<> subscribe(Conversation& c, const Node& node) {
  Session& session = *c.session;
  const bool is_sentinel = session.endpoint.role == Role::sentinel;
  if (!session.subscriber)
    session.subscriber = std::make_unique<Subscriber>(
        is_sentinel ? node.sentinel->subscriptions() : node.subscriptions, session.endpoint.handle);
  std::vector<BytesView> added;
  std::vector<int64_t> counts;
  for (const Bytes& name : c.words.from(1)) {
    const Result<bool> is_new = session.subscriber->add(kKind, name);
    if (!is_new) {
      drop_names(session, kKind, added);
      c.reply.error(Failure(is_new.error()));
      co_return;
    }
    if (*is_new) added.emplace_back(name);
    counts.push_back(session.subscriber->count(kKind));
  }
  if (!is_sentinel) {  // A Sentinel's messages come only from its own node.
    session.subscriber->is_confirming = true;
    Request request = request_of(Op::announce, BytesView());
    const Response announced = co_await c.ask(std::move(request));
    if (session.subscriber) session.subscriber->is_confirming = false;
    if (c.failed(announced)) {
      drop_names(session, kKind, added);
      co_return;
    }
  }
  for (size_t i = 0; i < counts.size(); ++i) confirm_subscription(c, c.words[i + 1], counts[i]);
}

int64_t subscriptions_left(const Subscriber* subscriber, pubsub::Kind kind) {
  return subscriber != nullptr ? subscriber->count(kind) : 0;
}

// The reply waits for the other nodes only so that their subscriber counts are right. Failures are ignored.
template <pubsub::Kind kKind>
Task<> unsubscribe(Conversation& c, const Node& /*node*/) {
  Session& session = *c.session;
  Subscriber* subscriber = session.subscriber.get();
  const int64_t before = subscriptions_left(subscriber, kKind);
  std::vector<Bytes> names(c.words.begin() + 1, c.words.end());
  if (names.empty() && subscriber != nullptr)
    names.assign(subscriber->names(kKind).begin(), subscriber->names(kKind).end());
  if (names.empty()) confirm_subscription(c, std::nullopt, before);
  for (const Bytes& name : names) {
    if (subscriber != nullptr) subscriber->remove(kKind, name);
    confirm_subscription(c, name, subscriptions_left(subscriber, kKind));
  }
  if (subscriptions_left(subscriber, kKind) == before) co_return;
  if (subscriber->empty()) session.subscriber.reset();
  if (session.endpoint.role == Role::sentinel) co_return;
  Request request = request_of(Op::announce, BytesView());
  co_await c.ask(std::move(request));
}

Request question_about(Op op, pubsub::Kind kind, const Words<Bytes>& arguments) {
  Request request = request_of(op, BytesView());
  pubsub::KindArg::set(request, kind);
  request.args.assign(arguments.begin(), arguments.end());
  return request;
}

bool may_know_of(const Node& node, region::Who who, pubsub::Kind kind, BytesView name) {
  return node.access->may_subscribe(who, name, kind == pubsub::Kind::pattern) ||
         (kind != pubsub::Kind::pattern && node.access->may(who, region::Need::publish, name));
}

// Cluster clients add up the replies of all nodes, so each node reports only its own subscribers to them.
int64_t own_subscribers(const Node& node, pubsub::Kind kind, BytesView name) {
  const auto* subscribers = node.subscriptions->topics().find(kind, name);
  return subscribers != nullptr ? std::ssize(*subscribers) : 0;
}

// CHANNELS and SHARDCHANNELS list the names that the user may use, and NUMPAT counts them.
Task<> list_subscribed(Conversation& c, const Node& node, pubsub::Kind kind) {
  if (c.words.size() > 3) {
    c.reply.error("ERR unknown subcommand or wrong number of arguments for '" + c.words[1] +
                  "'. Try PUBSUB HELP.");
    co_return;
  }
  const region::Who who = std::exchange(c.who, region::kNodeItself);
  Request request = question_about(Op::channels, kind, c.words.from(2));
  Response listed = co_await c.ask(std::move(request));
  if (c.failed(listed)) co_return;
  std::erase_if(listed.values, [&](const Bytes& name) {
    return !may_know_of(node, who, kind, name) ||
           (is_at_cluster_port(c) && own_subscribers(node, kind, name) == 0);
  });
  if (kind == pubsub::Kind::pattern)
    c.reply.integer(std::ssize(listed.values));
  else
    c.reply.strings(listed.values);
}

Task<> count_subscribed(Conversation& c, const Node& node, pubsub::Kind kind) {
  const region::Who who = std::exchange(c.who, region::kNodeItself);
  const Words names = c.words.from(2);
  if (!std::ranges::all_of(names, [&](const Bytes& name) { return may_know_of(node, who, kind, name); })) {
    c.reply.error(Failure(ErrorCode::no_permission, region::kNoChannel));
    co_return;
  }
  Request request = question_about(Op::subscribers, kind, names);
  Response counted = co_await c.ask(std::move(request));
  if (c.failed(counted)) co_return;
  counted.values.resize(names.size());
  c.reply.array(2 * names.size());
  for (size_t i = 0; i < names.size(); ++i)
    c.reply.entry(names[i]).integer(is_at_cluster_port(c) ? own_subscribers(node, kind, names[i])
                                                          : parse_number(counted.values[i]).value_or(0));
}

Task<> about_subscriptions(Conversation& c, const Node& node) {
  if (equals(c.words[1], "channels")) return list_subscribed(c, node, pubsub::Kind::channel);
  if (equals(c.words[1], "shardchannels")) return list_subscribed(c, node, pubsub::Kind::shard);
  if (equals(c.words[1], "numpat")) return list_subscribed(c, node, pubsub::Kind::pattern);
  if (equals(c.words[1], "numsub")) return count_subscribed(c, node, pubsub::Kind::channel);
  return equals(c.words[1], "shardnumsub") ? count_subscribed(c, node, pubsub::Kind::shard)
                                           : reply_with_help(c);
}

constexpr Subcommand kOfPubsub[] = {{"channels", -2, "[<pattern>]", nullptr},
                                    {"numpat", 2, "", nullptr},
                                    {"numsub", -2, "[<channel> ...]", nullptr},
                                    {"shardchannels", -2, "[<pattern>]", nullptr},
                                    {"shardnumsub", -2, "[<channel> ...]", nullptr}};

constexpr uint64_t kPublishing = kPublishes | kFast;

constexpr Command kPubsubCommands[] = {
    {"psubscribe", -2, kSubscribes | kMatches, kKeyless, "pubsub",
     "Subscribes to the channels that match patterns.", nullptr, subscribe<pubsub::Kind::pattern>},
    {"publish", 3, kPublishing, kKeyless, "pubsub",
     "Sends a message to a channel's subscribers in all regions.", publish<pubsub::Kind::channel>},
    {"pubsub", -2, kReadOnly, kKeyless, "pubsub", "Lists and counts the subscriptions of all regions.",
     nullptr, about_subscriptions, kOfPubsub},
    {"punsubscribe", -1, kSubscribes | kMatches, kKeyless, "pubsub", "Ends subscriptions to patterns.",
     nullptr, unsubscribe<pubsub::Kind::pattern>},
    {"spublish", 3, kPublishing | kOnShards, kKeyless, "pubsub", "PUBLISH for a shard channel.",
     publish<pubsub::Kind::shard>},
    {"ssubscribe", -2, kSubscribes | kOnShards, kKeyless, "pubsub", "Subscribes to shard channels.", nullptr,
     subscribe<pubsub::Kind::shard>},
    {"subscribe", -2, kSubscribes, kKeyless, "pubsub", "Subscribes to channels.", nullptr,
     subscribe<pubsub::Kind::channel>},
    {"sunsubscribe", -1, kSubscribes | kOnShards, kKeyless, "pubsub", "Ends subscriptions to shard channels.",
     nullptr, unsubscribe<pubsub::Kind::shard>},
    {"unsubscribe", -1, kSubscribes, kKeyless, "pubsub", "Ends subscriptions to channels.", nullptr,
     unsubscribe<pubsub::Kind::channel>},
};

}  // namespace

std::span<const Command> pubsub_commands() { return kPubsubCommands; }

}  // namespace atolldb::resp
