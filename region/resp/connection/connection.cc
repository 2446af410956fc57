#include "region/resp/connection/connection.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/connection/lone_command.h"
#include "region/resp/dispatch/flushes.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {
constexpr size_t kInputKept = 16u << 10;  // An empty input buffer keeps at most this much memory.
constexpr size_t kRoutineWordsMax = 128u << 10;
constexpr Duration kGuessEvery = Duration::seconds(1);
// A minimum wait makes commands under a high rate limit begin in batches, instead of each waking the loop.
constexpr Duration kSlowedAtLeast = Duration::millis(1);
// Before authentication, a command may only be as large as AUTH and HELLO need.
constexpr ParserLimits kBeforeSignIn{10, 16u << 10, 16u << 10, 160u << 10};
constexpr size_t kUnreadBeforeSignIn = 64u << 10;

// Estimates the memory of a multi-request command: its arguments, and a request and a response for each.
size_t routine_bytes(const std::vector<BytesView>& words) {
  size_t bytes = words.size() * (sizeof(Bytes) + sizeof(region::Request) + sizeof(region::Response));
  for (const BytesView word : words) bytes += 2 * word.size();
  return bytes;
}

size_t portions_bytes(const std::vector<BytesView>& words) {
  size_t bytes = sizeof(region::Request) + sizeof(region::Response);
  for (const BytesView word : words) bytes += 2 * (sizeof(Bytes) + word.size());
  return bytes;
}
// Sending the session's timestamp for this region lets the coordinator notice that the region has lost the
// session's history. It also forces a quorum, so a request that may use a smaller quorum omits it.
void add_own_region(region::Request& request, const Session& session, const Node& node) {
  if (!session.continued || !request.seen.empty()) return;
  const bool has_small_quorum = region::is_read(request.op)
                                    ? (session.r != 0 && session.r < node.r) || reads_weakly(session.r, node)
                                    : writes_weakly(session.w, node);
  if (!has_small_quorum || node.n == 1 || request.needs_quorum ||
      session.on_behind == region::OnBehind::stale)
    request.seen = session.seen;
}

}  // namespace

Connection::Connection(uint64_t id, Endpoint&& endpoint, const Node& node, Prng& random,
                       const ConnectionLimits& limits)
    : node_(node), random_(random), limits_(limits), parser_(limits.parser), order_(node) {
  session_.id = id;
  session_.endpoint = std::move(endpoint);
  session_.since = node.statistics->now();
  if (!session_.endpoint.is_cluster_port) return;
  redirects_ = std::make_unique<Redirects>(node);
  session_.map_version = node.slot_map->version;
}

Connection::Connection(Connection&&) noexcept = default;
Connection::~Connection() = default;

// If the user is at its limit of connections, the error is sent in reply to the first command.
void Connection::sign_in(region::Who who) {
  session_.who = session_.shown = who;
  session_.seat.take(node_.access->allowance_of(who));
}

// Returns how much input to buffer: enough for an incomplete command, or else the limit for waiting commands.
// Many clients send everything before they read, so more is buffered while unread replies block progress.
size_t Connection::input_wanted() const {
  if (is_unread()) return is_known() ? limits_.input_bytes_unread_max : 0;
  return blocked() ? limits_.input_bytes_max : std::max(limits_.input_bytes_max, parser_.size_at_least() + 1);
}

bool Connection::is_unread() const {
  if (!is_known() && output_bytes() + unwritten_ >= kUnreadBeforeSignIn) return true;
  return output_bytes() + unwritten_ >= output_bytes_max();
}

bool Connection::blocked() const {
  return wrong_password_ || barrier_ != nullptr || is_in_transaction() || (awaits_all_ && !slots_.empty()) ||
         slots_.size() >= pipeline_max() || items_in_work_ >= limits_.pipeline_items_max || is_unread() ||
         postponed_.any() || read_ahead_.is_waiting() || slowed_until_ ||
         (!held_.empty() && (held_.is_full() || session_.subscriber)) ||
         (is_muted_ == (session_.replies == Replies::on) && !slots_.empty());
}

size_t Connection::pipeline_max() const {
  const size_t fit = output_bytes_max() / reply_bytes_;
  return std::max<size_t>(1, std::min({limits_.pipeline_max, limits_.pipeline_first + answered_, fit}));
}

// Tracks the largest recent reply. The figure decays, so one large value slows a pipeline only for a while.
void Connection::note_reply(size_t bytes) {
  answered_ = std::min(answered_ + 1, limits_.pipeline_max);
  reply_bytes_ = std::max({size_t{1}, bytes, reply_bytes_ - reply_bytes_ / 16});
}

void Connection::receive(BytesView bytes, std::vector<Asked>& asked) {
  if (closing()) return;
  received_ += bytes.size();
  if (redirects_) redirects_->note_input(bytes.size());
  if (input_.size() == read_) {  // Nothing is buffered, so commands are parsed in place without a copy.
    if (!has_work() && !session_.queued && output_.empty() && unwritten_ == 0) hang_up_.note_new_pipeline();
    hang_up_.note_input(bytes.size());
    bytes.remove_prefix(begin_commands(bytes, asked));
    input_.assign(bytes);
    read_ = 0;
    return order_.release(asked);
  }
  hang_up_.note_input(bytes.size());
  input_.append(bytes);
  go_on(asked);
}

void Connection::go_on(std::vector<Asked>& asked) {
  if (const auto* read = postponed_.any() && !is_backed_up() ? postponed_.take_due(first_slot_) : nullptr)
    asked.emplace_back(first_slot_, 0, region::Request(read->request), read->who);
  if (is_in_transaction()) run_transaction(asked);
  if (awaiting_turn_ > 0) take_turn(asked);
  if (session_.subscriber && !holds_messages()) release_messages();
  if (input_.size() != read_ && !blocked()) begin_buffered(asked);
  order_.release(asked);
  if (held_.empty()) return;
  while (auto wait = held_.take_wait(session_, node_))
    asked.emplace_back(first_slot_ - 1, wait->number, std::move(wait->request), region::kNodeItself);
}

void Connection::begin_buffered(std::vector<Asked>& asked) {
  read_ += begin_commands(BytesView(input_).substr(read_), asked);
  if (read_ == input_.size()) {
    input_.clear();
    if (input_.capacity() > kInputKept) Bytes().swap(input_);
    read_ = 0;
  } else if (read_ > input_.size() / 2) {
    input_.erase(0, read_);
    read_ = 0;
  }
}

size_t Connection::begin_commands(BytesView bytes, std::vector<Asked>& asked) {
  size_t begun = 0;
  const uint64_t first_at = received_ - bytes.size();
  while ((!closing() || read_ahead_.covers(first_at + begun)) && !blocked()) {
    if (!node_.access->is_open()) parser_.set_limits(is_known() ? limits_.parser : kBeforeSignIn);
    const Parsed parsed = parser_.parse(bytes.substr(begun));
    if (parsed == Parsed::incomplete) {
      begun += parser_.pass_over();
      break;
    }
    is_muted_ = session_.replies != Replies::on;
    if (parsed == Parsed::error) {
      reply_error("ERR " + parser_.error());
      session_.closing = true;
      return bytes.size();
    }
    if (parsed == Parsed::refused) {
      ++commands_;
      apply_reply_mode(nullptr, {});
      refuse(kTooLarge + parser_.error());
    } else if (is_interrupted_ && !parser_.words().empty() && !read_ahead_.covers(first_at + begun)) {
      apply_reply_mode(find_command(parser_.words().front()), parser_.words());
      refuse("UNAVAILABLE not carried out, because this node is stopping");
    } else if (const std::vector<BytesView>& words = parser_.words(); !words.empty()) {
      const Command* command = find_command(words.front());
      awaits_all_ = !slots_.empty() && follows_all(command, words);
      const uint64_t at = first_at + begun;
      read_ahead_.note_command(at, parser_, session_.database);
      if (awaits_all_ || (slots_.empty() && try_read_ahead(command, bytes.substr(begun), asked)) ||
          (!node_.access->is_open() && !admit(command, words))) {
        parser_.next();  // The command is parsed again when it may begin.
        break;
      }
      apply_reply_mode(command, words);
      is_last_input_ = begun + parser_.size() == bytes.size();
      failed_.note_command_at(at);
      if (redirects_) redirects_->note_command(at, parser_.size(), first_slot_, next_slot());
      begin_command(command, words, asked);
      if (is_in_transaction()) run_transaction(asked);
    }
    begun += parser_.size();
    parser_.next();
  }
  return closing() ? bytes.size() : begun;
}

// Applies the user's limits to the next command. Returns false if it has to wait, or the connection has
// ended. AUTH is exempt, so the limits of `default` keep nobody from authenticating as another user.
bool Connection::admit(const Command* command, const std::vector<BytesView>& words) {
  const auto& allowance = node_.access->allowance_of(session_.who);
  if (std::exchange(paid_bytes_, std::nullopt) || !allowance) return true;
  if (allowance->has_limits() && command != nullptr && is_for_anybody(*command, words)) return true;
  if (const auto refusal = take_seat(*node_.access, session_.who, session_)) {
    reply_error(*refusal);
    return false;
  }
  if (!allowance->has_limits()) return true;
  // The expected replies of the commands in flight are charged in advance. Otherwise a pipeline of small
  // reads could exceed the byte rate limit by minutes' worth at once.
  const size_t advance = std::max(prepaid_bytes_, reply_bytes_ * slots_.size()) - prepaid_bytes_;
  prepaid_bytes_ += advance;
  const Instant now = node_.statistics->now(), begins = allowance->reserve(now, parser_.size() + advance);
  if (begins <= now) return true;
  slowed_until_ = std::max(begins, now + kSlowedAtLeast);
  paid_bytes_ = parser_.size();
  return false;
}

void Connection::resume(std::vector<Asked>& asked) {
  slowed_until_.reset();
  go_on(asked);
}

// A reply goes straight to the output if no earlier reply is pending. Otherwise it waits in its slot.
Output& Connection::output_for_new_slot(Slot& slot) {
  return slots_.empty() && !execution_ && !held_.is_active() ? replies() : slot.reply;
}

// Records a finished command, whose reply has already been written to output_for_new_slot().
void Connection::push_done(Slot&& slot) {
  slot.reply_bytes = slot.reply.size();
  ahead_bytes_ += slot.finish();
  if (!slots_.empty() || execution_ || held_.is_active()) slots_.push_back(std::move(slot));
  finish_slots();
}

// Rejects a command that can be neither run nor queued. Inside MULTI, this also makes EXEC fail.
void Connection::refuse(BytesView text) {
  if (session_.queued) session_.queued->refuse();
  reply_error(text);
}

void Connection::reply_error(BytesView text) {
  Slot slot;
  node_.statistics->leave();
  writer(output_for_new_slot(slot), session_.protocol).error(text);
  push_done(std::move(slot));
}

void Connection::queue(const Command& command, const std::vector<BytesView>& words) {
  if (const auto fault = unfit_for_transaction(command, words, session_.database, node_))
    return refuse(*fault);
  if (const std::string fault = session_.queued->queue(command, words); !fault.empty())
    return reply_error(fault);
  Slot slot;
  writer(output_for_new_slot(slot), session_.protocol).simple("QUEUED");
  push_done(std::move(slot));
}

void Connection::begin_command(const Command* command, const std::vector<BytesView>& words,
                               std::vector<Asked>& asked) {
  ++commands_;
  if (session_.subscriber) release_messages();  // The command may end the subscriptions.
  if (command == nullptr || ((command->flags & Command::kClusterPort) != 0 && !redirects_)) {
    // These words reveal a web page's HTTP request, whose body would otherwise be run as commands.
    if (equals(words.front(), "post") || equals(words.front(), "host:")) session_.closing = true;
    return refuse(unknown_command(words, session_.queued != nullptr));
  }
  const auto reject = [&](BytesView fault) {
    node_.statistics->reject(command->number);
    refuse(fault);
  };
  if (!takes(command->arity, words.size())) return reject(wrong_arity(command->name));
  if (const auto fault = subcommand_fault(*command, words)) return reject(*fault);
  if (const auto fault = unfit_key(*command, words, session_.database, &node_)) return reject(*fault);
  if (const auto fault = why_forbidden(*node_.access, session_.who, *command, words)) {
    node_.note_refused(session_, command->name);
    return reject(*fault);
  }
  if (session_.queued && command->has(Command::kMutes, words))
    return reject("NOTOFFERED 'client|reply' cannot be part of a transaction; send it before MULTI");
  if (session_.queued && (command->flags & Command::kOnCopies) != 0)
    return reject("NOTOFFERED '" + Bytes(command->name) + "' cannot be part of a transaction");
  if ((command->flags & Command::kWrite) != 0)
    if (const auto fault = held_.admit_write(*command, words, session_, node_)) return reject(*fault);
  if (session_.subscriber || session_.queued)
    if (const auto fault = why_not_with_messages(*command)) return reject(*fault);
  if (redirects_)
    if (const auto error = redirects_->turn_away(*command, words, session_, is_muted_)) return reject(*error);
  session_.is_default |=
      !node_.access->is_open() && session_.who == region::Who{} && !is_for_anybody(*command, words);
  if (session_.queued && (command->flags & Command::kAtOnce) == 0) return queue(*command, words);
  hang_up_.note_command(*command, words, session_);
  if (failed_.any() && refuse_after_failure(*command)) return;
  if (is_flush_command(*command)) note_flush(node_, session_, words);
  run_command(*command, words, session_.who, asked);
}

// Runs a command that has passed all checks. Its requests are made with the rights of `who`.
void Connection::run_command(const Command& command, const std::vector<BytesView>& words, region::Who who,
                             std::vector<Asked>& asked) {
  if (read_ahead_.has_reply()) return reply_from_read_ahead(command, words);
  if (command.routine != nullptr || comes_in_portions(command, words.size()) ||
      !session_.write_checks.empty())
    return begin_routine(command, words, who, asked);
  node_.statistics->begin(command.number);
  Slot slot;
  Call call{Words<BytesView>(words), session_, node_, random_,
            writer(output_for_new_slot(slot), session_.protocol)};
  slot.run.begin(command, call, RunsOn::port);
  if (call.executes) return begin_execution(command, asked);
  if (call.refused) {  // After a wrong password, this connection begins no command for a second.
    slot.protocol = session_.protocol;
    wrong_slot_ = next_slot();
    wrong_password_ = node_.statistics->now();
    return slots_.push_back(std::move(slot));
  }
  if (!call.request) {
    slot.later = call.later;
    slot.protocol = session_.protocol;
    if (call.later != nullptr && slots_.empty() && !execution_ && !held_.is_active()) {
      Writer reply = writer(replies(), session_.protocol);
      call.later(reply, session_, node_);
    }
    return push_done(std::move(slot));
  }
  slot.held = Hold(*node_.room);
  if (!slot.held.grow(region::bytes_of(*call.request))) return refuse_for_memory(command);
  slot.items = static_cast<uint32_t>(call.request->args.size());
  items_in_work_ += slot.items;
  slot.read = region::reads_key(call.request->op);
  slot.writes = (command.flags & Command::kWrite) != 0;
  slot.command = command.number;
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  slot.protocol = session_.protocol;
  prepare(*call.request);
  add_own_region(*call.request, session_, node_);
  const uint32_t number = next_slot();
  if (slot.writes) held_.note_request(number, *call.request, session_, node_);
  if (execution_) held_.note_step(number, *call.request, node_);
  postponed_.note_request(number, *call.request, who, node_.placement);
  asked.emplace_back(number, 0, std::move(*call.request), who);
  if (!execution_) order_.admit(asked, session_.is_bulk ? EntryKind::none : command.entry, is_last_input_);
  slots_.push_back(std::move(slot));
}

void Connection::tick(Instant now, std::vector<Asked>& asked) {
  if (session_.subscriber && !holds_messages()) release_messages();
  if (lone_ && !lone_->is_due()) {
    lone_->tick();
    go_on(asked);
  }
  renew_holds(asked);
  if (!wrong_password_ || now - *wrong_password_ < kGuessEvery) return;
  wrong_password_.reset();
  const uint32_t index = wrong_slot_ - first_slot_;
  Slot& slot = slots_[index];
  const bool direct = index == 0 && !execution_ && !held_.is_active();
  const size_t before = output_.size();
  node_.statistics->leave();
  writer(direct ? replies() : slot.reply, slot.protocol)
      .error("WRONGPASS invalid username-password pair or user is disabled.");
  slot.reply_bytes = direct ? output_.size() - before : slot.reply.size();
  ahead_bytes_ += slot.finish();
  finish_slots();
  go_on(asked);
}

// Starts the coroutine of a command that needs several requests, or that sends a large write in portions.
void Connection::begin_routine(const Command& command, const std::vector<BytesView>& words, region::Who who,
                               std::vector<Asked>& asked) {
  const bool sends_portions = command.routine == nullptr || (command.flags & Command::kPortions) != 0;
  if (!sends_portions && words.size() > kRoutineWordsMax)
    return reply_error("TOOLARGE found " + std::to_string(words.size()) + " arguments, expected at most " +
                       std::to_string(kRoutineWordsMax) + " in a command of several keys");
  const Isolation isolation = execution_ ? Isolation::none : isolation_of(command, words, session_, node_);
  if (region::Allowance* limits = session_.seat.limits(); limits != nullptr && isolation != Isolation::none)
    limits->charge(node_.statistics->now(), keys_of(command, words).size() - 1, 0);
  if (isolation == Isolation::lone_command)
    if (Slot slot; try_make_lone(command, words, output_for_new_slot(slot))) {
      node_.statistics->begin(command.number);
      return push_done(std::move(slot));
    }
  if ((command.flags & Command::kIsolated) != 0 && session_.write_checks.empty())
    return reply_error("NOTOFFERED '" + Bytes(command.name) +
                       "' needs a transaction, and cannot have one here");
  Hold hold(*node_.room);
  if (!hold.grow(sends_portions ? portions_bytes(words) : routine_bytes(words)))
    return refuse_for_memory(command);
  node_.statistics->begin(command.number);
  Slot slot = slot_for_routine(command, words, who, std::move(hold));
  Conversation& conversation = *slot.run.conversation();
  conversation.may_restart = !execution_;
  if (execution_)
    conversation.left_out = execution_->keys_left_out();
  else if ((command.flags & Command::kBlocks) != 0)
    conversation.blocking = {.connection = session_.id, .is_abandoned = ended_ && session_.id != 0};
  if ((command.flags & Command::kScript) != 0) let_publish(conversation);
  Call call{Words<BytesView>(words), session_, node_, random_, conversation.reply};
  if (isolation == Isolation::one_request)
    conversation.run(run_at_coordinator(conversation, node_));
  else
    slot.run.begin(command, call, RunsOn::port);
  if (!converse(std::move(slot), asked)) return;
  // Later commands must wait, or they would overtake the requests that this command has yet to send.
  if ((command.flags & Command::kOneStep) == 0 || conversation.has_more_to_ask() || conversation.asks_again ||
      escapes_order(command, words)) {
    barrier_ = &conversation;
    barrier_writes_ = (command.flags & Command::kWrite) != 0;
  }
}

Connection::Slot Connection::slot_for_routine(const Command& command, const std::vector<BytesView>& words,
                                              region::Who who, Hold&& hold) {
  Slot slot;
  Conversation& conversation = slot.run.open({words.begin(), words.end()}, session_.protocol,
                                             session_.database, node_, random_, std::move(hold));
  conversation.who = who;
  conversation.entry = session_.is_bulk ? EntryKind::none : command.entry;
  conversation.writes = command.has(Command::kWrite);
  conversation.watched = session_.queued ? nullptr : &session_.watched;
  conversation.session = &session_;
  slot.command = command.number;
  slot.begun = read_ahead_.start_time();
  slot.ticket = timer_.begin(command, words, session_, slot.begun);
  slot.protocol = session_.protocol;
  return slot;
}

bool Connection::converse(Slot&& slot, std::vector<Asked>& asked) {
  if (!slot.run.is_suspended()) {
    session_.closing |= slot.run.conversation()->blocking.gave_up;
    output_for_new_slot(slot).append(slot.run.take_reply());
    push_done(std::move(slot));
    return false;
  }
  const uint32_t number = next_slot();
  postponed_.note_routine(number);
  slots_.push_back(std::move(slot));
  take_asked(number, asked);
  return true;
}

// A command on many keys counts against the user's rate limit once per key. admit() has charged the first.
void Connection::take_asked(uint32_t slot, std::vector<Asked>& asked) {
  CommandRun& run = slots_[slot - first_slot_].run;
  Conversation& conversation = *run.conversation();
  region::Allowance* limits = session_.seat.limits();
  const Command& command = all_commands()[slots_[slot - first_slot_].command];
  const bool is_ordered = !execution_ && !looks_at_all_keys(command);
  std::vector<Conversation::Asked> all = run.next_requests();
  for (Conversation::Asked& one : all) {
    if (limits != nullptr && one.number > 0) limits->charge(node_.statistics->now(), 1, 0);
    prepare(one.request);
    if (execution_ && execution_->lone_command() != nullptr) make_patient(one.request, session_);
    conversation.has_read |= region::is_read(one.request.op);
    one.request.needs_quorum |= conversation.writes && conversation.has_read;
    if (conversation.writes || region::info_of(one.request.op).effect == region::OpEffect::write)
      held_.note_request(slot, one.request, session_, node_);
    if (execution_) held_.note_step(slot, one.request, node_);
    add_own_region(one.request, session_, node_);
    asked.emplace_back(slot, one.number, std::move(one.request), conversation.who);
    if (is_ordered) order_.admit(asked, conversation.entry, is_last_input_ && all.size() == 1);
  }
}

void Connection::prepare(region::Request& request) const {
  request.r = session_.r;
  request.w = session_.w;
  request.needs_quorum = execution_ || (!session_.watched.tokens.empty() && region::is_read(request.op));
  request.deadline_ms = std::max(request.deadline_ms, region::default_deadline_ms(request));
  if (session_.timeout_ms != 0) request.deadline_ms = session_.timeout_ms;
  request.session = true;
  request.by_user = true;
  request.on_behind = session_.on_behind;
  const auto is_elsewhere = [this](const region::SeenIn& seen) { return seen.region != node_.region_id; };
  if (std::ranges::any_of(session_.seen, is_elsewhere)) request.seen = session_.seen;
}

void Connection::heard(Slot& slot, const region::Response& response) {
  if (!session_.has_lost_history) region::join(session_.seen, {node_.region_id, response.seen});
  if (response.behind && (!slot.behind || slot.behind->ms < response.behind->ms))
    slot.behind = response.behind;
}

void Connection::deliver(uint32_t number, uint32_t part, region::Response&& response,
                         std::vector<Asked>& asked) {
  const uint32_t index = number - first_slot_;
  if (index >= slots_.size() || slots_[index].done) return;
  Slot& slot = slots_[index];
  Conversation* conversation = slot.run.conversation();
  if (conversation == nullptr && postpones(number, response)) return;
  heard(slot, response);
  held_.note_response(number, response);
  if (execution_) slot.check.note(all_commands()[slot.command], response);
  if (is_failure_of_region(response) && !execution_ &&
      (conversation != nullptr ? conversation->writes : slot.writes))
    failed_.note(number, conversation != nullptr ? conversation->entry : all_commands()[slot.command].entry,
                 code_after(response));
  if (hang_up_.is_safe()) hang_up_if_due(slot, response);
  node_.statistics->go_on(slot.command);
  const bool direct = index == 0 && !execution_ && !held_.is_active() &&
                      (!redirects_ || response.outcome == region::Outcome::done);
  const size_t before = output_.size();
  if (conversation != nullptr) {
    timer_.note_reply(slot.ticket);
    slot.run.answer(part, std::move(response), conversation->reply);
    if (conversation->awaits_turn) {
      ++awaiting_turn_;
      return;
    }
    if (slot.run.is_suspended() && !try_restart(slot)) return take_asked(number, asked);
    if (barrier_ == conversation) barrier_ = nullptr;
    // The connection stays open if the later commands are redirected or refused.
    if ((redirects_ || is_interrupted_) && !ended_) conversation->blocking.gave_up = false;
    session_.closing |= conversation->blocking.gave_up;
    const bool is_stopped = conversation->blocking.gave_up && hang_up_.is_safe() && !ended_;
    slot.of_script = conversation->is_scripts_reply;
    slot.reply = slot.run.take_reply();
    if ((has_hung_up_ || is_stopped) && !execution_ && &slot == &slots_.back()) slot.reply = {};
    slot.reply_bytes = slot.reply.size();
    note_reply(slot.reply_bytes);
  } else {
    if (!fits(slot, response))
      response = region::rejected(Errc::busy, "this node's buffer for unread replies is full");
    slot.held.shrink_to(0);
    if (!has_hung_up_ || &slot != &slots_.back())
      slot.run.answer(part, std::move(response), writer(direct ? replies() : slot.reply, slot.protocol));
    slot.reply_bytes = slot.reply.size();
    note_reply(direct ? output_.size() - before : slot.reply_bytes);
  }
  if (redirects_ && !execution_ && !slot.of_script && redirects_->offer_retry(slot.reply, session_, number))
    slot.reply_bytes = slot.reply.size();
  node_.statistics->end(slot.command, slot.begun);
  timer_.end(slot.ticket, session_);
  ahead_bytes_ += slot.finish();
  finish_slots();
}

std::vector<Bytes> Connection::take_output() {
  if (closing()) session_.subscriber.reset();
  if (region::Allowance* limits = session_.seat.limits()) {
    const size_t prepaid = std::min(prepaid_bytes_, output_.size());
    prepaid_bytes_ -= prepaid;
    limits->charge(node_.statistics->now(), 0, output_.size() - prepaid);
  }
  output_bytes_ = 0;
  return output_.take();
}

void Connection::set_unwritten(size_t bytes, bool pressed, std::vector<Asked>& asked) {
  unwritten_ = bytes;
  pressed_ = pressed;
  go_on(asked);
}

}  // namespace atolldb::resp
