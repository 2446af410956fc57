// The commands that wait for copies of a connection's writes, in other regions or on this region's replicas.

#include <algorithm>

#include "region/request/quorums.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/waits/held_replies.h"

namespace atolldb::resp {
namespace {

// A longer wait begins again after this time, so that it ends if its client has gone.
constexpr int64_t kWaitStepMs = 60'000;

enum class WaitCommand : uint8_t { regions, replicas, logs };

// A cluster client writes on other connections too. So does a client whose connection has no writes: its
// library has taken another connection from a pool, or repeats the wait after it has reconnected.
bool covers_whole_region(const Conversation& c, WaitCommand command) {
  return is_at_cluster_port(c) || (command == WaitCommand::regions && c.session->written.empty());
}

// Returns the error reply for a wait that cannot begin, or nullptr.
std::optional<Failure> fault_of_wait(const Conversation& c, const Node& node, WaitCommand command) {
  const auto timeout = parse_number(c.words.back());
  for (size_t i = 1; i + 1 < c.words.size(); ++i)
    if (!parse_number(c.words[i])) return kNotANumber;
  if (!timeout) return "ERR timeout is not an integer or out of range";
  if (*timeout < 0) return "ERR timeout is negative";
  if (c.session == nullptr)
    return Failure(ErrorCode::not_offered, "a wait cannot be part of a script or transaction");
  if (command == WaitCommand::logs && c.words[1] != "0" && c.words[1] != "1")
    return "ERR value is out of range, value must between 0 and 1";
  if (command == WaitCommand::logs && !node.strict)
    return Failure(ErrorCode::not_offered, R"(WAITAOF needs durability = "strict" in the topology file)");
  if (covers_whole_region(c, command) && region::writes_weakly(0, node))
    return Failure(ErrorCode::not_offered,
                   "this region's quorums make writes weak, so their copies cannot be counted; give the "
                   "user a number of regions with `atoll access limit NAME --regions 2`");
  if (!c.session->written.has_weak_writes) return std::nullopt;
  return Failure(ErrorCode::not_offered,
                 "this connection has made weak writes, whose copies cannot be counted; use ATOLL.REGIONS "
                 "or a larger quorum before you write");
}

// As in Redis, the coordinator does not count as a replica.
template <WaitCommand kCommand>
Task<> wait_for_copies(Conversation& c, const Node& node) {
  constexpr bool kOfReplicas = kCommand != WaitCommand::regions;
  constexpr int64_t kUncounted = kOfReplicas ? 1 : 0;
  if (const auto fault = fault_of_wait(c, node, kCommand)) co_return c.reply.error(*fault);
  const int64_t named = parse_number(c.words[c.words.size() - 2]).value_or(0);
  const auto wanted = static_cast<uint8_t>(std::clamp<int64_t>(named, 0, UINT8_MAX - 1) + kUncounted);
  int64_t left_ms = parse_number(c.words.back()).value_or(0);
  if (left_ms == 0) left_ms = INT64_MAX;
  const bool covers_all = covers_whole_region(c, kCommand);
  WrittenPartitions all;
  WrittenPartitions& written = covers_all ? all : c.session->written;
  for (uint32_t i = 0; covers_all && i < node.placement.partitions; ++i)
    written.add(PartitionId{static_cast<uint16_t>(i)}, node.placement.partitions);
  int64_t copies = kOfReplicas ? node.w : 1;
  for (bool goes_on = copies < wanted; goes_on;) {
    const std::vector<PartitionId> partitions = written.lacking(kOfReplicas, wanted);
    const auto ms = static_cast<uint32_t>(std::min(left_ms, kWaitStepMs));
    const Instant due = node.statistics->now() + Duration::millis(ms / 2);
    const Response response = co_await c.ask(request_to_await(partitions, kOfReplicas, wanted, ms));
    if (c.failed(response)) co_return;
    copies = written.confirm(kOfReplicas, wanted,
                             static_cast<uint8_t>(std::min<int64_t>(response.number, UINT8_MAX)));
    left_ms -= ms;
    // An early answer means that there is nothing to wait for, or that the node is stopping.
    goes_on = copies < wanted && left_ms > 0 && !c.blocking.is_abandoned && node.statistics->now() >= due;
  }
  if (kCommand == WaitCommand::logs) {
    c.reply.array(2);
    c.reply.integer(1);
  }
  c.reply.integer(copies - kUncounted);
}

void set_regions(Call& call) {
  if (call.words.size() > 3) return call.reply.error(wrong_arity(call.words[0]));
  if (call.words.size() == 1) {
    call.reply.array(2);
    call.reply.integer(regions_required(call.session, call.node));
    return call.reply.integer(call.session.regions_timeout_ms);
  }
  if (call.session.endpoint.is_cluster_port)
    return call.reply.error(
        Failure(ErrorCode::not_offered,
                "the setting would not reach a cluster client's other connections; give its user "
                "a number of regions with `atoll access limit NAME --regions 2`, or use ATOLL.WAIT"));
  const int64_t regions = parse_number(call.words[1]).value_or(0);
  const int64_t ms =
      call.words.size() == 3 ? parse_number(call.words[2]).value_or(0) : region::kDeadlineDefaultMs;
  if (regions < 1 || regions > UINT8_MAX || ms < 1 || ms > kWaitStepMs)
    return call.reply.error("ERR expected 1 to 255 regions, and a timeout of 1 to 60000 milliseconds");
  // The number is not checked against the cluster, or the writes behind a refusal would run unprotected.
  call.session.regions = static_cast<uint8_t>(regions);
  call.session.regions_timeout_ms = static_cast<uint32_t>(ms);
  call.reply.ok();
}

constexpr Command kWaitCommands[] = {
    {"atoll.regions", -1, kOnCopies | kSetsQuorum, kKeyless, "atoll",
     "Acknowledges this connection's writes only once so many regions hold them: regions [timeout].",
     set_regions},
    {"atoll.wait", 3, kOnCopies, kKeyless, "atoll",
     "Waits until so many regions hold this connection's earlier writes: regions timeout.", nullptr,
     wait_for_copies<WaitCommand::regions>},
    {"wait", 3, kOnCopies, kKeyless, "generic",
     "Waits until so many further replicas of this region hold this connection's earlier writes.", nullptr,
     wait_for_copies<WaitCommand::replicas>},
    {"waitaof", 4, kOnCopies, kKeyless, "generic",
     "Waits until so many further replicas of this region have synced this connection's earlier writes.",
     nullptr, wait_for_copies<WaitCommand::logs>},
};

}  // namespace

std::span<const Command> wait_commands() { return kWaitCommands; }

}  // namespace atolldb::resp
