// The handlers that change the consumer groups of streams. As in Redis, these changes do not end a WATCH.

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/stream_calls.h"

namespace atolldb::region {

namespace stream_calls {
namespace {

// A consumer that gets no entries writes its time of contact at most this often.
constexpr uint64_t kContactEveryMs = 10'000;
constexpr size_t kClaimedBytesMax = 24U << 20;

crdt::Mutation with_values(std::vector<Bytes>&& values) {
  return {.values = std::move(values), .is_change = false};
}
crdt::Mutation with_count(size_t count, bool goes_on = false) {
  return {.count = static_cast<int64_t>(count), .found = goes_on, .is_change = false};
}

// Returns the first pending entries of a group, or of one of its consumers.
std::vector<Pending> first_pending(const Stream& stream, GroupNumber group, std::optional<BytesView> consumer,
                                   const Id& from, uint64_t count) {
  std::vector<Pending> found;
  const auto take = [&](Pending&& one) {
    found.push_back(std::move(one));
    return found.size() < count;
  };
  consumer ? stream.walk_pending_of(group, *consumer, {from}, take)
           : stream.walk_pending(group, {from}, false, take);
  return found;
}

// Creates the consumer of a command that has delivered nothing, or records that the consumer is still there.
void note_contact(StreamUpdate& stream, Consumer consumer) {
  const std::optional<Consumer> known = stream.consumer(consumer.group, consumer.name);
  if (known && idle_ms(consumer.seen_ms, known->seen_ms) < kContactEveryMs) return;
  if (stream.key().replica().origin().records_activity)
    consumer.active_ms = known ? known->last_delivery_ms() : 0;
  stream.put(std::move(consumer));
}

// -- XGROUP

constexpr const char* kGroupNeedsKey =
    "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM "
    "option "
    "to create an empty stream automatically.";

Written position_group(const Writing& by, Arguments& args, bool creates) {
  const BytesView name = args.name();
  Arguments position = args;
  args.word();
  bool may_create_key = false;
  int64_t read = -1;
  while (args.has_more()) {
    if (creates && args.take("mkstream")) {
      may_create_key = true;
    } else if (args.take("entriesread", 1)) {
      read = args.number();
      args.require(read >= -1, "value for ENTRIESREAD must be positive or -1");
    } else {
      args.require(false, "unknown subcommand or wrong number of arguments for '" + by.request.args[0] +
                              "'. Try XGROUP HELP.");
    }
  }
  return write_stream(by, args, [&](StreamUpdate& stream) -> Written {
    if (!stream.exists() && !may_create_key) return {Errc::invalid, kGroupNeedsKey};
    if (!creates && !stream.group(name)) return no_group(stream, name);
    const auto id =
        position.take("$") ? std::nullopt : std::optional(creates ? position.id() : position.id_or_end());
    if (position.has_failed()) return position.error();
    if (creates && stream.group(name))
      return {cause::kBusyGroup, "BUSYGROUP Consumer Group name already exists"};
    if (!stream.exists()) stream.create();
    const Status started =
        stream.start_group(name, id, read < 0 ? std::nullopt : std::optional<uint64_t>(read));
    if (!started) return started.error();
    return crdt::Mutation{.is_change = !stream.exists()};
  });
}

// The group's own row goes last, so that a command that is interrupted can be repeated.
crdt::Mutation destroy_group(StreamUpdate& stream, const Group& group) {
  const GroupNumber number = group_number(group.name);
  const std::vector<Pending> pending = first_pending(stream, number, std::nullopt, {}, kPageEntries);
  for (const Pending& one : pending) stream.remove(one);
  if (pending.size() == kPageEntries) return with_count(0, true);
  const std::vector<Consumer> consumers = stream.consumers(number, kPageEntries);
  for (const Consumer& one : consumers) stream.remove(one);
  if (consumers.size() == kPageEntries) return with_count(0, true);
  stream.remove(group);
  return with_count(1);
}

crdt::Mutation remove_consumer(StreamUpdate& stream, const Consumer& consumer) {
  const std::vector<Pending> pending = first_pending(stream, consumer.group, consumer.name, {}, kPageEntries);
  for (const Pending& one : pending) stream.remove(one);
  const bool goes_on = pending.size() == kPageEntries;
  if (!goes_on && stream.consumer(consumer.group, consumer.name)) stream.remove(consumer);
  return with_count(pending.size(), goes_on);
}

// -- Delivering pending entries again

// Gives pending entries to one consumer, and collects the reply.
struct Claim {
  using Found = StreamUpdate::Found;

  Claim(StreamUpdate& update, const Request& asked, BytesView group, BytesView name)
      : stream(update),
        request(asked),
        consumer{group_number(group), Bytes(name), update.now_ms()},
        time_ms(update.now_ms()) {}

  // Claims the pending entry if its entry exists, and if it has been idle for long enough.
  Found take(Pending& pending) {
    const Found found = stream.prepare_claim(pending);
    const bool is_due = static_cast<int64_t>(idle_ms(stream.now_ms(), pending.delivered_ms)) >= min_idle_ms;
    if (found != Found::entry || !is_due) return found;
    stream.walk({pending.id, pending.id}, false, [&](const FoundEntry& entry) {
      page.add(only_ids ? Reply(request).id(entry.id) : Reply(request).entry(entry));
      return true;
    });
    pending.consumer = consumer.name;
    pending.delivered_ms = time_ms;
    pending.deliveries =
        deliveries >= 0 ? static_cast<uint64_t>(deliveries) : pending.deliveries + (only_ids ? 0 : 1);
    stream.put_pending(pending);
    if (!std::exchange(has_claimed, true)) stream.put(consumer);
    return Found::entry;
  }

  StreamUpdate& stream;
  const Request& request;
  const Consumer consumer;
  uint64_t time_ms;
  int64_t min_idle_ms = 0, deliveries = -1;
  bool only_ids = false, has_claimed = false;
  Page page;
};

// An entry that is still on its way is left out, because a client would acknowledge it as a deleted one.
// Returns the last id that was examined.
Id read_history(Claim& claim, Id after) {
  const Consumer& consumer = claim.consumer;
  std::optional<Id> next = successor(after);
  for (size_t seen = 0; next && claim.page.has_room() && seen < 2 * kPageEntries;) {
    const Id from = *next;
    next.reset();
    const uint64_t count = std::min<uint64_t>(claim.page.wanted + seen, kPageEntries);
    for (Pending& one : first_pending(claim.stream, consumer.group, consumer.name, from, count)) {
      if (!claim.page.has_room()) break;
      after = one.id;
      if (claim.take(one) == Claim::Found::deleted)
        claim.page.add(Reply(claim.request).array(2).id(one.id).null_array());
      next = successor(one.id);
      ++seen;
    }
  }
  return after;
}

// Returns whether FORCE is among the options of XCLAIM.
bool take_claim_options(Arguments& args, Claim& claim, Id& last_id) {
  const uint64_t now_ms = claim.stream.now_ms();
  bool forces = false;
  while (args.has_more()) {
    if (args.take("force"))
      forces = true;
    else if (args.take("justid"))
      claim.only_ids = true;
    else if (args.take("idle", 1))
      claim.time_ms = now_ms - static_cast<uint64_t>(args.number("Invalid IDLE option argument for XCLAIM"));
    else if (args.take("time", 1))
      claim.time_ms = static_cast<uint64_t>(args.number("Invalid TIME option argument for XCLAIM"));
    else if (args.take("retrycount", 1))
      claim.deliveries = args.number("Invalid RETRYCOUNT option argument for XCLAIM");
    else if (args.take("lastid", 1))
      last_id = args.id();
    else
      args.require(false, "Unrecognized XCLAIM option '" + Bytes(args.word().substr(0, 128)) + "'");
  }
  claim.time_ms =
      std::min(claim.time_ms, now_ms);  // A negative time has wrapped around, and becomes the present.
  return forces;
}

Written claim_ids(Claim& claim, const std::vector<Id>& ids, bool forces) {
  std::map<Id, std::optional<Pending>> named;  // A command may name an id twice.
  for (const Id& id : ids) {
    auto& pending = named.try_emplace(id, claim.stream.pending(claim.consumer.group, id)).first->second;
    const bool is_forced = forces && !pending;
    if (is_forced) pending = Pending{.group = claim.consumer.group, .id = id, .deliveries = 1};
    if (pending && claim.take(*pending) == Claim::Found::deleted) {
      if (!is_forced) claim.stream.remove_pending(*pending);
      pending.reset();
    }
    if (claim.page.bytes > limit_of(SizeLimit::taken_bytes, kClaimedBytesMax))
      return {Errc::too_large, "the claimed entries have more than " +
                                   std::to_string(kClaimedBytesMax >> 20) +
                                   " MiB together, and nothing was done; claim fewer at once"};
  }
  if (!claim.has_claimed) note_contact(claim.stream, claim.consumer);
  return with_values(std::move(claim.page.values));
}

// XAUTOCLAIM examines at most ten pending entries for each one that it may claim.
crdt::Mutation claim_from(Claim& claim, const Id& first, uint64_t count) {
  uint64_t attempts = std::min<uint64_t>(10 * count, kPageEntries);
  Id next;
  std::vector<Bytes> deleted;
  for (Pending& one : first_pending(claim.stream, claim.consumer.group, std::nullopt, first, attempts + 1)) {
    if (attempts-- == 0 || !claim.page.has_room() || claim.page.values.size() + deleted.size() >= count) {
      next = one.id;
      break;
    }
    if (claim.take(one) != Claim::Found::deleted) continue;
    claim.stream.remove_pending(one);
    deleted.push_back(Reply(claim.request).id(one.id).take());
  }
  if (!claim.has_claimed) note_contact(claim.stream, claim.consumer);
  return with_values({Reply(claim.request).id(next).take(),
                      Reply(claim.request).list(claim.page.values).take(),
                      Reply(claim.request).list(deleted).take()});
}

// -- XREADGROUP and XCLAIM

Written read_group(Claim& claim, BytesView name, Arguments& args) {
  std::optional<Group> group = claim.stream.group(name);
  if (!group) return no_key_or_group(claim.stream, name, true);
  const std::optional<Id> after = take_read_position(args, true);
  claim.page.wanted = std::min<uint64_t>(all_unless_positive(args.number()), kPageEntries + 1);
  const auto add = [&](const FoundEntry& entry) { return claim.page.add(Reply(claim.request).entry(entry)); };
  Bytes position = after ? text_of(read_history(claim, *after)) : ">";
  if (!after) claim.stream.deliver(std::move(*group), claim.consumer.name, !args.take("noack"), add);
  if (after ? !claim.has_claimed : claim.page.values.empty()) note_contact(claim.stream, claim.consumer);
  if (claim.page.has_room() || claim.page.is_complete()) position.clear();
  crdt::Mutation read = with_values(std::move(claim.page.values));
  read.value = std::move(position);
  return read;
}

Written claim_named(Claim& claim, BytesView name, Arguments& args) {
  const std::optional<Group> group = claim.stream.group(name);
  if (!group) return no_key_or_group(claim.stream, name);
  claim.min_idle_ms = args.number("Invalid min-idle-time argument for XCLAIM");
  std::vector<Id> ids;
  while (args.has_more() && parse_id(args.rest().front())) ids.push_back(args.id());
  Id last_id;
  const bool forces = take_claim_options(args, claim, last_id);
  if (last_id > group->last)
    if (const Status moved = claim.stream.start_group(name, last_id, group->entries_read); !moved)
      return moved.error();
  return claim_ids(claim, ids, forces);
}

// Runs a command whose arguments begin with the names of a group and a consumer.
Written serve_consumer(const Writing& by, Written (*serve)(Claim&, BytesView group, Arguments&)) {
  Arguments args(by.request);
  const BytesView group = args.name(), consumer = args.name();
  return write_stream(by, args, [&](StreamUpdate& stream) {
    Claim claim(stream, by.request, group, consumer);
    return serve(claim, group, args);
  });
}

}  // namespace
}  // namespace stream_calls

// -- The handlers

Result<crdt::Mutation> change_group(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  using namespace stream_calls;
  Arguments args(request);
  if (const bool creates = args.take("create"); creates || args.take("setid"))
    return position_group({data, request, dot, stamp}, args, creates);
  const bool destroys = args.take("destroy"), adds = !destroys && args.take("createconsumer");
  args.require(destroys || adds || args.take("delconsumer"), Arguments::kSyntax);
  const BytesView name = args.name();
  return write_stream({data, request, dot, stamp}, args, [&](StreamUpdate& stream) -> Written {
    if (!stream.exists()) return {Errc::invalid, kGroupNeedsKey};
    const std::optional<Group> group = stream.group(name);
    if (destroys) return group ? destroy_group(stream, *group) : with_count(0);
    if (!group) return no_group(stream, name);
    const Consumer consumer{group_number(name), Bytes(args.name()), stream.now_ms()};
    if (!adds) return remove_consumer(stream, consumer);
    if (stream.consumer(consumer.group, consumer.name)) return with_count(0);
    note_contact(stream, consumer);
    return with_count(1);
  });
}

Result<crdt::Mutation> deliver_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                       crdt::Hlc stamp) {
  return stream_calls::serve_consumer({data, request, dot, stamp}, stream_calls::read_group);
}

Result<crdt::Mutation> claim_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp) {
  return stream_calls::serve_consumer({data, request, dot, stamp}, stream_calls::claim_named);
}

Result<crdt::Mutation> claim_idle_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  using namespace stream_calls;
  constexpr const char* kBadCount = "COUNT must be > 0";
  Arguments args(request);
  const BytesView name = args.name(), consumer = args.name();
  const int64_t min_idle_ms = args.number("Invalid min-idle-time argument for XAUTOCLAIM");
  const Id first = args.bound(false);
  int64_t count = 100;
  bool only_ids = false;
  while (args.has_more()) {
    if (args.take("count", 1))
      count = args.number(kBadCount);
    else if (args.take("justid"))
      only_ids = true;
    else
      args.expect_end();
    args.require(count > 0 && count <= INT64_MAX / 16, kBadCount);
  }
  return write_stream({data, request, dot, stamp}, args, [&](StreamUpdate& stream) -> Written {
    if (!stream.group(name)) return no_key_or_group(stream, name);
    Claim claim(stream, request, name, consumer);
    claim.min_idle_ms = min_idle_ms;
    claim.only_ids = only_ids;
    return claim_from(claim, first, static_cast<uint64_t>(count));
  });
}

Result<crdt::Mutation> acknowledge_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                           crdt::Hlc stamp) {
  using namespace stream_calls;
  Arguments args(request);
  const BytesView name = args.name();
  return write_stream({data, request, dot, stamp}, args, [&](StreamUpdate& stream) {
    if (!stream.group(name)) return with_count(0);
    size_t count = 0;
    while (args.has_more()) count += stream.acknowledge(group_number(name), args.id()) ? 1 : 0;
    return with_count(count);
  });
}

}  // namespace atolldb::region
