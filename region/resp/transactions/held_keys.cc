#include "region/resp/transactions/held_keys.h"

#include <algorithm>
#include <span>

#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/resp/dispatch/command_run.h"
#include "region/resp/transactions/failed_writes.h"

namespace atolldb::resp {

namespace {

using region::TransactionFlag;

// A key's hold (lock) expires after 2 seconds unless it is renewed, and reading other keys may take longer.
constexpr Duration kHoldsRenewedEvery = Duration::millis(500);

bool is_combined(const Piece& piece) { return piece.combined_keys > 0; }
bool is_delayed_commit(const Step& step) { return step.passes_holds && step.rank == Step::Rank::delayed; }

region::Request open_request(GroupCall&& call) {
  region::Request request = call.next_request();
  set_flag(request, TransactionFlag::uncommitted);
  set_flag(request, TransactionFlag::stays_open);
  return request;
}

}  // namespace

Routine HeldKeys::run(Conversation& c, const Step& step, std::deque<Step>& later, bool may_split) {
  const Protocol protocol = c.reply.protocol();
  find_held(step, later);
  // Locking so many keys is slow, so it is skipped if each key's commands are one update even without locks.
  // Only the steps of locked keys can be delayed behind others.
  if (held_.size() > kKeysMax && !step.hides && std::ranges::none_of(later, is_delayed_commit) &&
      plan_.steps_without_holds(step.position)) {
    outcome_.gave_up = "the transaction combines too many keys";
    co_return;
  }
  // The locks are not renewed in this loop. They therefore expire while the transaction waits for a busy key,
  // and do not keep blocking the other keys.
  Instant renewed = node_.statistics->now();
  const Instant begun = renewed;
  // If no command combines keys, an unfit key is left to its own commands.
  const bool needs_drafts = !step.pieces.empty();
  for (const auto& [group, held] : held_) {
    const KeyView key = held.group->key;
    // GCC 12 corrupts an aggregate temporary inside a co_await expression, so requests are built first.
    region::Request lookup = lookup_of_texts(plan_, *held.group, node_);
    if (!lookup.args.empty()) co_await c.ask(std::move(lookup));
    region::Request hold = open_request({key, true, name_});
    open_to_group(hold, plan_, *held.group, rights_);
    const region::Response response = co_await c.ask(std::move(hold));
    taken_.push_back(key);
    if (!accept(response, needs_drafts)) co_return;
  }
  for (const Piece& piece : step.pieces) {
    const QueuedCommand& queued = plan_.commands()[piece.command];
    if (!plan_.is_lone() && !step.needs_dry_run) node_.statistics->begin(queued.command->number);
    CommandRun running;
    Conversation& command =
        running.open(std::vector<Bytes>(queued.words), protocol, plan_.database_of(piece.command), node_,
                     c.random, Hold(*node_.room));
    running.begin(*queued.command, node_, RunsOn::locked_keys);
    RefusalCheck check;
    while (running.is_suspended()) {
      std::vector<region::Request> requests;
      if (const Instant now = node_.statistics->now(); now - renewed >= kHoldsRenewedEvery) {
        for (const KeyView key : taken_) requests.push_back(part_of({key, true, name_}, protocol));
        renewed = now;
      }
      const size_t renewals = requests.size();
      std::vector<Conversation::Asked> asked = running.next_requests();
      std::vector<bool> is_part(renewals, true);
      for (Conversation::Asked& one : asked)
        is_part.push_back(
            stays_open(requests.emplace_back(route(std::move(one.request), piece.command, protocol))));
      std::vector<region::Response> responses = co_await c.ask_all(std::move(requests));
      node_.statistics->go_on(queued.command->number);
      for (size_t i = 0; i < responses.size(); ++i) {
        if (!accept(responses[i], is_part[i])) co_return;
        if (i < renewals) continue;
        if (is_part[i] && !unwrap(responses[i])) co_return;
        // A lock makes the pages of a key show one state, as a snapshot does.
        if (is_part[i] && asked[i - renewals].request.op == Op::pieces) responses[i].found = true;
        check.note(*queued.command, responses[i]);
        running.answer(asked[i - renewals].number, std::move(responses[i]), command.reply);
      }
    }
    if (!accept_reply(piece.command, command, check)) co_return;
  }
  // The remaining commands run before any key is committed, so that a refusal leaves all keys unchanged.
  // These requests also prove that the transaction still has its locks.
  const bool may_have_expired = step.hides && node_.statistics->now() - begun >= kHoldsRenewedEvery;
  std::vector<region::Request> rest;
  for (auto& [group, held] : held_)
    if (held.parts > 0)
      rest.push_back(part_of(take_pieces(held, UINT32_MAX), protocol));
    else if (may_have_expired)
      rest.push_back(part_of({held.group->key, true, name_}, protocol));
  if (step.needs_dry_run) std::ranges::for_each(rest, make_dry);
  const std::vector<region::Response> responses = co_await c.ask_all(std::move(rest));
  for (const region::Response& response : responses)
    if (!(step.needs_dry_run && has_passed_dry_run(response)) && !accept(response, needs_drafts)) co_return;
  if (!step.needs_dry_run) co_return split_groups(later, may_split);
  for (auto& [group, held] : held_) held.is_unlocked = held.parts > 0;
}

// Unlocks each key with an empty request that lacks the flag `continues`. If that fails, the lock expires.
Routine HeldKeys::release(Conversation& c) {
  std::vector<region::Request> requests;
  for (const KeyView key : std::exchange(taken_, {}))
    if (!held_.at(plan_.group_of(key)).is_unlocked)
      requests.emplace_back(GroupCall(key, false, name_).next_request()).passes_holds = true;
  held_.clear();
  hidden_.clear();
  co_await c.ask_all(std::move(requests));
}

region::Request HeldKeys::renewal_of(KeyView key) const {
  region::Request renewal = open_request({key, true, name_});
  set_flag(renewal, TransactionFlag::continues);
  renewal.passes_holds = true;
  return renewal;
}

void HeldKeys::note_committed(const Step& group) {
  const auto at = held_.find(plan_.group_of(group.key));
  if (at == held_.end() || group.is_continued) return;
  at->second.is_unlocked = !group.hides;
  if (group.hides) hidden_.push_back(group.key);
}

std::vector<region::Request> HeldKeys::renewals_of_hidden() const {
  std::vector<region::Request> renewals;
  for (const KeyView key : hidden_) {
    region::Request& renewal = renewals.emplace_back(GroupCall(key, false, name_).next_request());
    set_flag(renewal, TransactionFlag::continues);
    set_flag(renewal, TransactionFlag::goes_on);
    renewal.passes_holds = true;
  }
  return renewals;
}

bool HeldKeys::has_draft(const Step& group) const {
  const auto at =
      group.passes_holds && !group.continues ? held_.find(plan_.group_of(group.key)) : held_.end();
  return at != held_.end() && at->second.parts > 0;
}

GroupCall HeldKeys::commit_of(const Step& group) const {
  if (!has_draft(group)) return call_of_step(plan_, group, name_);
  const Held& held = held_.at(plan_.group_of(group.key));
  GroupCall commit(group.key, group.writes, name_);
  commit.extra_ms = held.extra_ms;
  set_flag(commit.request, TransactionFlag::continues);
  region::arg::PartsBefore::set(commit.request, held.parts);
  return commit;
}

// Finds the keys to lock: those of the commands that combine keys. Other keys that are written before the
// last of these keys are locked too, if kKeysMax allows, because waiting for such a key later could deadlock.
// A transaction that hides entries also locks the keys that it reads, because reads wait for hidden keys.
void HeldKeys::find_held(const Step& step, std::deque<Step>& later) {
  held_.clear();
  taken_.clear();
  size_t pieces_left = 0;
  for (const Piece& piece : step.pieces) pieces_left += piece.combined_keys;
  std::vector<Step*> others;
  for (auto at = later.begin(); step.hides ? at->kind != Step::Kind::unhold : pieces_left > 0; ++at) {
    const auto pieces = static_cast<size_t>(std::ranges::count_if(at->pieces, is_combined));
    if (pieces == 0) {
      if (at->has_key) others.push_back(&*at);
      continue;
    }
    pieces_left -= pieces;
    at->passes_holds = true;
    held_[plan_.group_of(at->key)].group = &*at;
  }
  if (held_.size() + others.size() > kKeysMax && !step.hides) return;
  for (Step* other : others) {
    other->kind = Step::Kind::group;
    other->passes_holds = true;
    if (other->writes || step.hides) held_[plan_.group_of(other->key)].group = other;
  }
}

// Returns the key's unsent commands with an index below `before`, except those that combine keys. After the
// last combining command, the result stops at an ATOLL command, which may need an update of its own.
GroupCall HeldKeys::take_pieces(Held& held, uint32_t before) const {
  GroupCall call(held.group->key, true, name_);
  const std::vector<Piece>& pieces = held.group->pieces;
  for (; held.sent < pieces.size() && pieces[held.sent].command < before; ++held.sent) {
    const Piece& piece = pieces[held.sent];
    const QueuedCommand& queued = plan_.commands()[piece.command];
    if (is_combined(piece)) continue;
    if (before == UINT32_MAX && is_atolls_own(*queued.command) &&
        std::none_of(pieces.begin() + static_cast<ptrdiff_t>(held.sent), pieces.end(), is_combined))
      break;
    add_piece(call, queued, piece);
  }
  return call;
}

// Builds the next request for the key's write buffer. Nothing has been read before the first such request, so
// that request may lock the key again if the lock has expired and the key is free.
region::Request HeldKeys::part_of(GroupCall&& call, Protocol protocol) {
  Held& held = held_.find(plan_.group_of(call.request.key))->second;
  held.extra_ms += call.extra_ms;
  region::Request part = open_request(std::move(call));
  set_flag(part, TransactionFlag::continues, held.parts > 0);
  region::arg::PartsBefore::set(part, held.parts);
  held.parts += part.value.empty() ? 0 : 1;
  part.passes_holds = true;
  open_to_group(part, plan_, *held.group, rights_);
  region::arg::Resp3::set(part, protocol == Protocol::resp3);
  if (held.sent > held.had_texts)
    add_scripts(part, plan_,
                std::span(held.group->pieces).subspan(held.had_texts, held.sent - held.had_texts), node_,
                grant_);
  held.had_texts = held.sent;
  return part;
}

// Wraps a command's request so that it runs on its key's write buffer. A key that the transaction only reads,
// and only with commands that combine keys, has no buffer, so such a read goes to the stored key.
region::Request HeldKeys::route(region::Request&& request, uint32_t command, Protocol protocol) {
  if (const auto at = held_.find(plan_.group_of(request.key)); at != held_.end()) {
    const std::vector<Piece>& pieces = at->second.group->pieces;
    if (std::ranges::binary_search(pieces, command, {}, &Piece::command)) {
      GroupCall call = take_pieces(at->second, command);
      call.add(request);
      Bytes().swap(request.value);  // The caller keeps the request until its response arrives.
      return part_of(std::move(call), protocol);
    }
  }
  ensure(region::reads_key(request.op), "every key that a combining command writes has a group");
  request.passes_holds = true;
  return std::move(request);
}

// Returns false if the response ends the run. A plain read's permanent error is left to its command.
bool HeldKeys::accept(const region::Response& response, bool of_part) {
  if (response.outcome == region::Outcome::done) {
    if (!of_part || response.number == region::kDraftIsOpen) return true;
    outcome_.failure = region::rejected(Failure(ErrorCode::not_offered, kOlderCoordinator).error());
    return false;
  }
  // Only a lone command, and commands that need several updates, may succeed without locks.
  if (!is_temporary(response.code) && (!of_part || plan_.is_lone() || response.code == Errc::refused)) {
    if (of_part) outcome_.gave_up = response.message;
    return !of_part;
  }
  outcome_.failure = response;
  outcome_.failure->outcome = region::Outcome::rejected;  // Buffered writes have had no effect.
  // A failover has interrupted the run. Errc::busy makes the caller repeat the run.
  if (response.outcome == region::Outcome::unknown && response.code == Errc::unavailable)
    outcome_.failure->code = Errc::busy;
  return false;
}

// Returns false if the reply ends the run. A lone STORE command that was refused before any write
// keeps its reply so that it is not tried again without locks. After BUSY, it is tried again with locks.
bool HeldKeys::accept_reply(uint32_t command, Conversation& ended, const RefusalCheck& check) {
  std::optional<Error> refusal = check.refusal_in(ended.output);
  const auto destroys = [](const QueuedCommand& later) { return may_destroy_unread(*later.command); };
  if (ended.is_cut_short && std::ranges::any_of(std::span(plan_.commands()).subspan(command), destroys))
    refusal = {Errc::too_large, kWriteAfterShortRead};
  if (refusal && (!plan_.is_lone() || ended.writes_portions || refusal->code == Errc::busy ||
                  plan_.commands()[command].command->has(Command::kIsolated))) {
    outcome_.failure = region::rejected(*refusal);
    return false;
  }
  outcome_.replies.emplace_back(command, std::move(ended.output));
  return true;
}

// Replaces the response to a request that route() has wrapped by the inner response. False ends the run.
bool HeldKeys::unwrap(region::Response& response) {
  const bool is_whole = response.values.size() == 1 && response.value.empty();
  auto decoded = region::decode_responses(is_whole ? BytesView(response.values.front()) : BytesView());
  if (!decoded || decoded->size() != 1) {
    outcome_.gave_up = "the commands that combine keys read too much of one key at once";
    return false;
  }
  response = std::move(decoded->front());
  return true;
}

// Turns the commands that take_pieces() has left unsent into steps that follow the commit of their key.
void HeldKeys::split_groups(std::deque<Step>& later, bool may_split) {
  const auto has_more = [this](const Step& step) {
    const auto at = step.passes_holds ? held_.find(plan_.group_of(step.key)) : held_.end();
    return at != held_.end() && at->second.group == &step && at->second.parts > 0 &&
           at->second.sent < step.pieces.size();
  };
  if (std::ranges::none_of(later, has_more)) return;
  if (!may_split) {
    outcome_.gave_up = region::kNeedsSeveralUpdates;
    return;
  }
  std::deque<Step> steps;
  for (const Step& step : later) {
    const std::vector<Step> parts =
        has_more(step) ? plan_.parts_of(step, held_.find(plan_.group_of(step.key))->second.sent)
                       : std::vector{step};
    steps.insert(steps.end(), parts.begin(), parts.end());
  }
  later = std::move(steps);
}

}  // namespace atolldb::resp
