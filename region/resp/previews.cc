#include "region/resp/previews.h"

#include <algorithm>

#include "region/request/request_codec.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

namespace {

constexpr size_t kWindowMax = 4096;
// Moves that depend on each other end one after the other, and guessing far ahead is then wasted work.
constexpr size_t kRoundsBeforeNarrowing = 12, kNarrowing = 8;
// A hold lasts for 2 seconds, and reading other keys may take longer.
constexpr Duration kHoldsRenewedEvery = Duration::millis(500);

bool is_previewed_piece(const Piece& piece) { return piece.previewed_keys > 0; }

// A move makes a few small requests, and all its keys have groups.
bool is_move(const Command& command) {
  return (command.flags & (Command::kWrite | Command::kStores)) == Command::kWrite;
}

// Whether the failure is one of the node or its region, and not of the request.
bool is_temporary(Errc code) {
  return code == Errc::unavailable || code == Errc::busy || code == Errc::full || code == Errc::behind ||
         code == Errc::timeout;
}

}  // namespace

Routine Previews::run(Conversation& c, const Step& step, std::deque<Step>& later) {
  find_held(step, later);
  // Holding so many keys takes long, and is not needed if no key's commands would be split without it.
  if (held_.size() > kKeysMax && plan_.steps_without_previews(step.position)) {
    give_up("the transaction combines too many keys");
    co_return;
  }
  Instant renewed = node_.statistics->now();
  for (const auto& held : held_) {
    // GCC 12 corrupts an aggregate temporary inside a co_await expression, so requests are made before.
    region::Request lookup = lookup_of_texts(plan_, *held.second.group, node_);
    if (!lookup.args.empty()) co_await c.ask(std::move(lookup));
    region::Request hold = preview_of(held.first, {});
    const region::Response response = co_await c.ask(std::move(hold));
    if (!accept(response, true)) co_return;
    taken_.push_back(held.first);
  }
  needs_holds_ = std::ranges::any_of(
      step.pieces, [this](const Piece& piece) { return is_move(*plan_.commands()[piece.command].command); });
  bool is_first_round = true;
  Window window;
  size_t width = kWindowMax, rounds = 0;
  for (size_t begun = 0, ended = 0; ended < step.pieces.size(); ended += end_round(window)) {
    if (window.empty()) rounds = 0;
    if (++rounds % kRoundsBeforeNarrowing == 0 && window.size() > 1) width = narrow(window);
    if (window.empty()) fill(window, std::span(step.pieces).subspan(ended), width, c);
    for (; begun < ended + window.size() && !plan_.is_lone(); ++begun)
      node_.statistics->begin(plan_.commands()[step.pieces[begun].command].command->number);
    Round round;
    if (const Instant now = node_.statistics->now(); now - renewed >= kHoldsRenewedEvery) {
      renew_holds(round);
      renewed = now;
    }
    add_previews(window, round);
    // The first round takes a hold again if it has ended and the key is free. It does so before it reads the
    // key.
    if (!std::exchange(is_first_round, false) && needs_holds_)
      for (region::Request& request : round.requests)
        if (region::is_preview(request)) request.amount |= region::kTransactionContinues;
    if (bytes_ > kBytesMax) {
      give_up("computing the results of the commands that combine keys transfers more than " +
              std::to_string(kBytesMax >> 20) + " MiB");
      co_return;
    }
    std::vector<region::Response> responses = co_await c.ask_all(std::move(round.requests));
    for (size_t i = 0; i < responses.size(); ++i)
      if (!hand_out(round.questions[i], std::move(responses[i]))) co_return;
  }
}

// Any group ends the hold on its key, so an empty group does. A hold whose release fails ends by itself.
Routine Previews::release(Conversation& c) {
  std::vector<region::Request> requests;
  for (const KeyView key : std::exchange(taken_, {}))
    requests.emplace_back(request_of_group(key, false, {}, name_)).passes_holds = true;
  co_await c.ask_all(std::move(requests));
}

region::Request Previews::renewal_of(KeyView key) {
  region::Request renewal = preview_of(key, {});
  renewal.amount |= region::kTransactionContinues;
  renewal.passes_holds = true;
  return renewal;
}

// Finds the groups of the previewed pieces. Other keys that are written before the last of these groups are
// held too, as far as the limit allows: waiting for such a key while holding others could close a cycle.
void Previews::find_held(const Step& step, std::deque<Step>& later) {
  held_.clear();
  taken_.clear();
  recorded_.clear();
  bytes_ = 0;
  needs_holds_ = false;
  size_t pieces_left = 0;
  for (const Piece& piece : step.pieces) pieces_left += piece.previewed_keys;
  std::vector<Step*> others;
  for (auto at = later.begin(); pieces_left > 0; ++at) {
    const auto pieces = static_cast<size_t>(std::ranges::count_if(at->pieces, is_previewed_piece));
    if (pieces == 0) {
      if (at->has_key) others.push_back(&*at);
      continue;
    }
    pieces_left -= pieces;
    at->passes_holds = true;
    held_[at->key].group = &*at;
  }
  if (held_.size() + others.size() > kKeysMax) return;
  for (Step* other : others) {
    other->kind = Step::Kind::group;
    other->passes_holds = true;
    if (other->writes) held_[other->key].group = other;
  }
}

// Begins the next command, and the moves that follow it directly if it is a move itself.
void Previews::fill(Window& window, std::span<const Piece> pieces, size_t width, Conversation& c) const {
  const auto moves = [this](const Piece& piece) { return is_move(*plan_.commands()[piece.command].command); };
  for (const Piece& piece : pieces) {
    if (!window.empty() && (window.size() == width || !moves(piece) || !moves(pieces.front()))) break;
    window.emplace_back(plan_, piece.command, node_, c);
  }
}

size_t Previews::narrow(Window& window) {
  const size_t width = std::max<size_t>(1, window.size() / kNarrowing);
  while (window.size() > width) window.pop_back();
  return width;
}

// Adds the group's plain commands before `command` to `prefix`. Returns whether the command has a piece in
// the group, which is then the prefix's next piece.
bool Previews::extend(Prefix& prefix, const Step& group, uint32_t command) const {
  const std::vector<Piece>& pieces = group.pieces;
  for (; prefix.next < pieces.size() && pieces[prefix.next].command < command; ++prefix.next)
    if (const Piece& piece = pieces[prefix.next]; !is_previewed_piece(piece))
      prefix.commands.add(plan_.commands()[piece.command], piece, group.key);
  return prefix.next < pieces.size() && pieces[prefix.next].command == command;
}

region::Request Previews::preview_of(KeyView key, GroupCommands&& commands) {
  bytes_ += commands.bytes.size();
  region::Request preview = request_of_group(key, true, std::move(commands), name_);
  preview.amount = region::kTransactionPreview;
  return preview;
}

// A key that the transaction only reads, and only with commands that combine keys, is read as it is.
void Previews::add_previews(Window& window, Round& round) {
  std::map<KeyView, std::pair<Prefix, Question>, KeyLess> previews;
  for (PreviewedCommand& command : window) {
    for (size_t place = 0; place < command.exchanges().size(); ++place) {
      const region::Request& request = command.exchanges()[place].request;
      if (const auto held = held_.find(KeyView(request.key)); held != held_.end()) {
        const auto [at, is_new] = previews.try_emplace(held->first);
        auto& [prefix, question] = at->second;
        if (is_new) prefix = held->second.earlier;
        if (extend(prefix, *held->second.group, command.index())) {
          prefix.commands.add(request);
          question.askers.emplace_back(&command, place);
          continue;
        }
      }
      ensure(region::reads_key(request.op), "every key that a previewed command writes has a group");
      round.requests.push_back(request);
      round.questions.push_back({{{&command, place}}, false});
    }
  }
  for (auto& [key, preview] : previews) {
    if (preview.second.askers.empty()) continue;
    add_texts(round.requests.emplace_back(preview_of(key, std::move(preview.first.commands))), plan_,
              *held_.at(key).group, node_);
    // A script has to do the same as in the update. Its messages are dropped with its reply.
    add_grant(round.requests.back(), plan_, *held_.at(key).group, grant_);
    round.questions.push_back(std::move(preview.second));
  }
  for (region::Request& request : round.requests) request.passes_holds = true;
}

void Previews::renew_holds(Round& round) {
  for (const KeyView key : taken_) {
    round.requests.push_back(preview_of(key, {}));
    round.questions.emplace_back();
  }
}

// Returns false if the step ends with this response. A lasting error of a plain read is the command's own.
bool Previews::accept(const region::Response& response, bool of_preview) {
  if (response.outcome == region::Outcome::done) return true;
  if (!is_temporary(response.code)) return !of_preview || give_up(response.message);
  outcome_.failure = response;
  outcome_.failure->outcome = region::Outcome::rejected;  // A preview has no effect.
  // A preview that a failover has interrupted is repeated.
  if (response.outcome == region::Outcome::unknown && response.code == Errc::unavailable)
    outcome_.failure->code = Errc::busy;
  return false;
}

bool Previews::give_up(const std::string& why) {
  outcome_.gave_up = why;
  return false;
}

// Gives each request of the question its response. Returns false if the step ends.
bool Previews::hand_out(const Question& question, region::Response&& response) {
  if (!accept(response, question.is_preview)) return false;
  if (!question.is_preview) {
    const auto& [command, place] = question.askers.front();
    command->answer(place, std::move(response), {});
    return true;
  }
  if (response.values.size() != question.askers.size() || !response.value.empty())
    return give_up("the commands that combine keys read too much of one key at once");
  for (size_t i = 0; i < question.askers.size(); ++i) {
    auto decoded = region::decode_responses(response.values[i]);
    if (!decoded || decoded->size() != 1) return give_up("the key's coordinator has sent a broken preview");
    const auto& [command, place] = question.askers[i];
    command->answer(place, std::move(decoded->front()), script_digest(response.values[i]));
  }
  return true;
}

// The first command's responses are no guesses. Neither are those of a later command, if all commands before
// it have made exactly the requests of this round. Returns how many commands have ended for good.
size_t Previews::end_round(Window& window) {
  size_t ended = 0;
  bool is_certain = true;
  for (PreviewedCommand& command : window) {
    const bool was_foreseen = command.go_on();
    if (!is_certain) continue;
    is_certain = was_foreseen;
    for (const PreviewedCommand::Exchange& exchange : command.take_answered())
      if (!exchange.digest.empty()) record(command.index(), exchange);
    if (!command.has_ended()) continue;
    ++ended;
    bytes_ += outcome_.replies.emplace_back(command.index(), command.take_reply()).second.size();
  }
  for (size_t i = 0; i < ended; ++i) window.pop_front();
  return ended;
}

void Previews::record(uint32_t command, const PreviewedCommand::Exchange& exchange) {
  Held& held = held_.find(KeyView(exchange.request.key))->second;
  extend(held.earlier, *held.group, command);
  GroupCommands verified;
  verified.add(exchange.request, exchange.digest);
  recorded_[{command, held.group->pieces[held.earlier.next].key_word}].add(verified);
  if (!region::reads_key(exchange.request.op)) held.earlier.commands.add(verified);
}

}  // namespace atolldb::resp
