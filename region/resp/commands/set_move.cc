#include "region/resp/commands/set_move.h"

#include <array>

#include "region/request/request_move.h"

namespace atolldb::resp {
namespace {

using region::MoveStep;

// A hold (a lock on the member) lasts for 2 seconds, and the connection renews it once a second. If taking
// the holds has lasted this long, the move first checks that it still holds the source.
constexpr Duration kHoldTrustedFor = Duration::millis(500);
constexpr int kMoveAttemptsMax = 12;
constexpr const char* kSourceWasLost =
    "the command has lost its hold on the member while it waited for the destination, and nothing was "
    "done; try again";

// One of the two sets, and its coordinator's answer to the move's SISMEMBER request.
struct Side {
  BytesView key;
  Response look = {};

  bool has_answered() const { return look.outcome == region::Outcome::done; }
  bool is_other_type() const { return !has_answered() && look.code == Errc::wrong_type; }
  bool is_held() const { return has_answered() && look.number != 0; }
};

Request step_of_move(const Conversation& c, Op op, BytesView key, MoveStep step, BytesView name = {}) {
  Request request = request_of(op, key);
  request.args.push_back(c.words[3]);
  region::MoveStepArg::set(request, step);
  request.value = name;
  return request;
}

std::vector<Request> releases_of(const Conversation& c, const std::array<Side*, 2>& sides, BytesView name) {
  std::vector<Request> requests;
  for (const Side* side : sides)
    if (side->is_held())
      requests.push_back(step_of_move(c, Op::sismember, side->key, MoveStep::release, name));
  return requests;
}

void reply_after_removal(Conversation& c, Response&& removal, bool was_held) {
  if (removal.outcome == region::Outcome::done && (removal.number != 0 || !was_held))
    return c.reply.integer(1);
  if (removal.outcome == region::Outcome::done)
    removal.message = "the command lost its hold on the member, and did not find it unchanged in the source";
  removal.outcome = region::Outcome::unknown;
  removal.message = "the member was added to the other set, and then: " + removal.message;
  c.failed(removal);
}

// Locks the member in both sets, in key order as transactions do, so that no deadlock can arise. The source's
// lock is not renewed until the destination is locked, so a busy destination does not block the source.
Routine move_under_holds(Conversation& c, const Node& node) {
  c.may_restart = false;
  const Bytes name = random_place(c.random);
  Side source{c.words[1]}, destination{c.words[2]};
  const auto sides = KeyLess()(KeyView(source.key), KeyView(destination.key))
                         ? std::array{&source, &destination}
                         : std::array{&destination, &source};
  const Request renewal = step_of_move(c, Op::sismember, source.key, MoveStep::renew, name);
  for (int attempt = 1;; ++attempt) {
    const Instant begun = node.statistics->now();
    source.look = destination.look = {};
    for (Side* side : sides) {
      const bool is_in_vain = side != sides.front() && !source.look.found;
      const MoveStep step =
          side == &source ? MoveStep::hold_if_present : (is_in_vain ? MoveStep::look : MoveStep::hold);
      // GCC 12 corrupts an aggregate temporary inside a co_await expression, so the request is built first.
      Request look = step_of_move(c, Op::sismember, side->key, step, name);
      side->look = co_await c.ask(std::move(look));
      if (!side->has_answered() && !side->is_other_type()) break;
    }
    const bool can_move = source.look.found && destination.has_answered();
    if (can_move && (!source.is_held() || node.statistics->now() - begun < kHoldTrustedFor)) break;
    if (can_move) {
      Request proof = renewal;
      if (const Response renewed = co_await c.ask(std::move(proof)); renewed.number != 0) break;
    }
    std::vector<Request> releases = releases_of(c, sides, name);
    co_await c.ask_all(std::move(releases));
    if (can_move) {
      if (attempt < kMoveAttemptsMax) continue;
      c.reply.error(Failure(ErrorCode::busy, kSourceWasLost));
    } else if (source.has_answered() && !source.look.found && destination.is_other_type()) {
      // As in Redis, the destination's type does not matter if the source does not exist.
      Request type = request_of(Op::type, source.key);
      const Response exists = co_await c.ask(std::move(type));
      if (!c.failed(exists) && !(exists.found && c.failed(destination.look))) c.reply.integer(0);
    } else if (!c.failed(source.look) && !c.failed(destination.look)) {
      c.reply.integer(0);
    }
    co_return;
  }
  // A coordinator of version 0.4 does not lock members. The move then continues without a lock.
  if (source.is_held()) c.renewal = renewal;
  Request add = step_of_move(c, Op::sadd, destination.key, MoveStep::finish, name);
  const Response added = co_await c.ask(std::move(add));
  if (c.failed(added)) {
    std::vector<Request> releases = releases_of(c, sides, name);
    co_await c.ask_all(std::move(releases));
    co_return;
  }
  // Repeating the removal is harmless, and often completes a move that a failover has interrupted.
  Response removed;
  for (int attempt = 0; attempt < 2; ++attempt) {
    Request removal = step_of_move(c, Op::srem, source.key, MoveStep::finish, name + source.look.value);
    if (!source.is_held()) region::MoveStepArg::set(removal, MoveStep::none);
    removed = co_await c.ask(std::move(removal));
    if (removed.outcome != region::Outcome::unknown || removed.code != Errc::unavailable || !source.is_held())
      break;
  }
  reply_after_removal(c, std::move(removed), source.is_held());
}

// A transaction has already locked both keys, so inside a transaction these requests are atomic.
Routine move_without_holds(Conversation& c) {
  std::vector<Request> looks;
  looks.push_back(request_of(Op::type, c.words[1]));
  looks.push_back(request_of(Op::type, c.words[2]));
  looks.push_back(step_of_move(c, Op::sismember, c.words[1], MoveStep::none));
  std::vector<Response> types = co_await c.ask_all(std::move(looks));
  const Response contained = std::move(types.back());
  types.pop_back();
  if (c.any_failed(types)) co_return;
  if (!types[0].found) {
    c.reply.integer(0);
    co_return;
  }
  for (const Response& type : types) {
    if (!type.found || type.value == "set") continue;
    c.reply.error(Failure(ErrorCode::wrong_type, "Operation against a key holding the wrong kind of value"));
    co_return;
  }
  if (c.failed(contained)) co_return;
  if (!contained.found || c.words[1] == c.words[2]) {
    c.reply.integer(contained.found ? 1 : 0);
    co_return;
  }
  Request add = step_of_move(c, Op::sadd, c.words[2], MoveStep::none);
  const Response added = co_await c.ask(std::move(add));
  if (c.failed(added)) co_return;
  Request removal = step_of_move(c, Op::srem, c.words[1], MoveStep::none);
  Response removed = co_await c.ask(std::move(removal));
  reply_after_removal(c, std::move(removed), false);
}

}  // namespace

Routine smove(Conversation& c, const Node& node) {
  return c.may_restart && c.words[1] != c.words[2] ? move_under_holds(c, node) : move_without_holds(c);
}

}  // namespace atolldb::resp
