#include "region/resp/previews.h"

#include <algorithm>

#include "region/request/request_codec.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

namespace {

bool is_previewed_piece(const Piece& piece) { return piece.previewed_keys > 0; }

// Whether the failure is one of the node or its region, and not of the request.
bool is_temporary(Errc code) {
  return code == Errc::unavailable || code == Errc::busy || code == Errc::full || code == Errc::behind ||
         code == Errc::timeout;
}

}  // namespace

Routine Previews::run(Conversation& c, const Step& step, std::deque<Step>& later) {
  outcome_.gave_up = !find_held(step, later);
  if (outcome_.gave_up) co_return;
  for (const auto& held : held_) {
    // GCC 12 corrupts an aggregate temporary inside a co_await expression, so the request is made before.
    region::Request hold = preview_of(held.first, {});
    const region::Response response = co_await c.ask(std::move(hold));
    if (!accept(response, true)) co_return;
    taken_.push_back(held.first);
  }
  for (const Piece& piece : step.pieces) {
    const QueuedCommand& queued = plan_.commands()[piece.command];
    Conversation command(std::vector<Bytes>(queued.words), c.reply.protocol(), c.random, *node_.statistics,
                         Hold(*node_.room));
    node_.statistics->begin(queued.command->number);
    command.run(queued.command->routine(command, node_));
    while (!command.done()) {
      std::vector<Conversation::Asked> asked = command.take_asked();
      std::vector<region::Request> requests;
      for (Conversation::Asked& one : asked) {
        one.request.key.move_to(plan_.database_of(piece.command));
        requests.push_back(redirect(one.request, piece.command));
        outcome_.gave_up = bytes_ > kBytesMax;
        if (outcome_.gave_up) co_return;
      }
      std::vector<region::Response> responses = co_await c.ask_all(std::move(requests));
      node_.statistics->go_on(queued.command->number);
      for (size_t i = 0; i < asked.size(); ++i) {
        if (!record(asked[i].request, piece.command, responses[i])) co_return;
        command.answer(asked[i].number, std::move(responses[i]));
      }
    }
    bytes_ += command.output.size();
    outcome_.replies.emplace_back(piece.command, std::move(command.output));
  }
}

// Any group ends the hold on its key, so an empty group does. A hold whose release fails ends by itself.
Routine Previews::release(Conversation& c) {
  std::vector<region::Request> requests;
  for (const KeyView key : std::exchange(taken_, {}))
    requests.emplace_back(request_of_group(key, false, {}, name_)).passes_holds = true;
  co_await c.ask_all(std::move(requests));
}

// Finds the groups of the previewed pieces. Other keys that are written before the last of these groups are
// held too, as far as the limit allows: waiting for such a key while holding others could close a cycle.
bool Previews::find_held(const Step& step, std::deque<Step>& later) {
  held_.clear();
  taken_.clear();
  bytes_ = 0;
  if (step.pieces.size() > kCommandsMax) return false;
  size_t pieces_left = 0;
  for (const Piece& piece : step.pieces) pieces_left += piece.previewed_keys;
  std::vector<Step*> others;
  for (auto at = later.begin(); pieces_left > 0; ++at) {
    const auto pieces = static_cast<size_t>(std::ranges::count_if(at->pieces, is_previewed_piece));
    if (pieces == 0) {
      if (at->has_key) others.push_back(&*at);
      continue;
    }
    if (held_.size() == kKeysMax || !can_be_previewed(*at)) return false;
    pieces_left -= pieces;
    at->passes_holds = true;
    held_[at->key].group = &*at;
  }
  if (held_.size() + others.size() > kKeysMax) return true;
  for (Step* other : others) {
    other->kind = Step::Kind::group;
    other->passes_holds = true;
    if (other->writes) held_[other->key].group = other;
  }
  return true;
}

// A script can read the clock, so it may write something else in the update than in a preview.
bool Previews::can_be_previewed(const Step& group) const {
  const auto last = std::find_if(group.pieces.rbegin(), group.pieces.rend(), is_previewed_piece);
  return std::none_of(last, group.pieces.rend(), [this](const Piece& piece) {
    return (plan_.commands()[piece.command].command->flags & Command::kScript) != 0;
  });
}

// Returns nullptr if the command has no piece in a group of the request's key. Otherwise `next` is that
// piece.
Previews::Held* Previews::held_for(const region::Request& request, uint32_t command) {
  const auto at = held_.find(KeyView(request.key));
  if (at == held_.end()) return nullptr;
  Held& held = at->second;
  const std::vector<Piece>& pieces = held.group->pieces;
  for (; held.next < pieces.size() && pieces[held.next].command < command; ++held.next)
    if (const Piece& piece = pieces[held.next]; !is_previewed_piece(piece))
      held.earlier.add(plan_.commands()[piece.command], piece, at->first);
  return held.next < pieces.size() && pieces[held.next].command == command ? &held : nullptr;
}

region::Request Previews::preview_of(KeyView key, GroupCommands&& commands) {
  bytes_ += commands.bytes.size();
  region::Request preview = request_of_group(key, true, std::move(commands), name_);
  preview.amount = region::kTransactionPreview;
  return preview;
}

// A key that the transaction only reads, and only with such commands, is read as it is.
region::Request Previews::redirect(const region::Request& request, uint32_t command) {
  region::Request redirected;
  if (const Held* held = held_for(request, command)) {
    GroupCommands commands = held->earlier;
    commands.add(request);
    redirected = preview_of(request.key, std::move(commands));
  } else {
    ensure(region::reads_key(request.op), "every key that a previewed command writes has a group");
    redirected = request;
  }
  redirected.passes_holds = true;
  return redirected;
}

// Returns false if the step ends with this response. A lasting error of a plain read is the command's own.
bool Previews::accept(const region::Response& response, bool of_preview) {
  if (response.outcome == region::Outcome::done) return true;
  if (!is_temporary(response.code)) return !(outcome_.gave_up = of_preview);
  outcome_.failure = response;
  outcome_.failure->outcome = region::Outcome::rejected;  // A preview has no effect.
  return false;
}

// Turns the response to a preview into that of its request. Returns false if the step ends.
bool Previews::record(const region::Request& request, uint32_t command, region::Response& response) {
  Held* held = held_for(request, command);
  if (!accept(response, held != nullptr)) return false;
  if (held == nullptr) return true;
  const bool is_whole = response.values.size() == 1 && response.value.empty();
  auto decoded = region::decode_responses(is_whole ? BytesView(response.values.front()) : BytesView());
  outcome_.gave_up = !decoded || decoded->size() != 1;
  if (outcome_.gave_up) return false;
  GroupCommands verified;
  verified.add(request, script_digest(response.values.front()));
  recorded_[{command, held->group->pieces[held->next].key_word}].add(verified);
  if (!region::reads_key(request.op)) held->earlier.add(verified);
  response = std::move(decoded->front());
  return true;
}

}  // namespace atolldb::resp
