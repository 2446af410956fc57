#include "region/resp/connection/connection.h"

#include <algorithm>
#include <utility>

#include "region/resp/cluster/sentinel_commands.h"
#include "region/resp/transactions/forwarded_commits.h"

namespace atolldb::resp {

namespace {
// Before authentication, a command may only be as large as AUTH and HELLO need.
constexpr ParserLimits kBeforeSignIn{10, 16U << 10, 16U << 10, 160U << 10};
// Libraries subscribe to a Sentinel's channels with one command.
constexpr ParserLimits kAtOpenSentinel{64, 16U << 10, 16U << 10, 160U << 10};
}  // namespace

// If the user is at its limit of connections, the error is sent in reply to the first command.
void Connection::sign_in(region::Who who) {
  Session& state = pipeline_.session();
  state.who = state.shown = who;
  state.seat.take(node_.access->allowance_of(who));
}

void Connection::run_alone(const region::Request& options, const std::vector<BytesView>& words,
                           region::Who who, std::vector<Asked>& asked) {
  Session& state = pipeline_.session();
  state.protocol = Protocol::resp3;
  state.who = who;
  state.database = options.key.database();
  state.r = options.local ? 1 : options.r;
  state.w = options.w;
  state.regions = options.regions;
  state.timeout_ms = options.deadline_ms;
  state.seen = options.seen;
  state.continued = !options.seen.empty();
  state.on_behind = options.on_behind;
  pipeline_.end_input();
  pipeline_.note_command(0, 0, true);
  const Command* command = find_command(words.front());
  if (options.by_user && command != nullptr && command->has(Command::kWrite | Command::kPublishes))
    state.write_checks = options.value;
  ++commands_;
  admission_.submit(command, words, pipeline_, asked);
  go_on(asked);
}

void Connection::run_forwarded(region::Request&& transaction, std::vector<Asked>& asked) {
  pipeline_.end_input();
  pipeline_.begin_own([&](Conversation& c) { return commit_forwarded(c, node_, std::move(transaction)); },
                      asked);
  go_on(asked);
}

// Returns how much input to buffer: enough for an incomplete command, or else the limit for waiting commands.
// Many clients send everything before they read, so more is buffered while unread replies block progress.
size_t Connection::input_wanted() const {
  const ConnectionLimits& limits = pipeline_.replies().limits();
  if (pipeline_.is_unread()) return pipeline_.is_known() ? limits.input_bytes_unread_max : 0;
  return blocked() ? limits.input_bytes_max
                   : std::max(limits.input_bytes_max, input_.parser.size_at_least() + 1);
}

void Connection::receive(BytesView bytes, std::vector<Asked>& asked) {
  if (closing()) return;
  const bool follows_buffered = !input_.buffered().empty();
  pipeline_.note_input(bytes.size(), follows_buffered);
  if (session().tracking && !follows_buffered) caching_.note_new_input(*session().tracking);
  // If nothing is buffered, the commands are parsed in place without a copy.
  if (!follows_buffered) bytes.remove_prefix(begin_commands(bytes, asked));
  if (!bytes.empty()) input_.append(bytes);
  follows_buffered || session().tracking ? go_on(asked) : pipeline_.release(asked);
}

void Connection::go_on(std::vector<Asked>& asked) {
  if (session().tracking) caching_.note_asked(asked);
  pipeline_.advance(asked);
  if (session().tracking) caching_.deliver(pipeline_);
  if (session().subscriber && !holds_messages()) pipeline_.replies().release_messages(pipeline_.session());
  if (!input_.buffered().empty() && !blocked()) input_.consume(begin_commands(input_.buffered(), asked));
  pipeline_.release(asked);
  if (session().tracking) caching_.hold_requests(pipeline_, asked);
}

// The target of a redirection gets its Tracking here.
bool Connection::wake(std::vector<Asked>& asked) {
  if (Tracking::open(pipeline_.session(), node_).cache.why_dropped != nullptr && !closing()) stop();
  for (Caching::Answer& one : caching_.resume(pipeline_, asked))
    accept(one.slot, one.number, std::move(one.response), asked);
  go_on(asked);
  return !caching_.is_stuck();
}

size_t Connection::begin_commands(BytesView bytes, std::vector<Asked>& asked) {
  CommandParser& parser = input_.parser;
  ReadAhead& read_ahead = pipeline_.read_ahead();
  size_t begun = 0;
  const uint64_t first_at = pipeline_.received() - bytes.size();
  while ((!closing() || read_ahead.covers(first_at + begun)) && !blocked()) {
    if (!node_.access->is_open())
      parser.set_limits(pipeline_.is_known()                ? pipeline_.replies().limits().parser
                        : session().endpoint.admits_anybody ? kAtOpenSentinel
                                                            : kBeforeSignIn);
    const Parsed parsed = parser.parse(bytes.substr(begun));
    if (parsed == Parsed::incomplete) {
      begun += parser.pass_over();
      break;
    }
    pipeline_.replies().is_muted = session().replies != Replies::on;
    if (parsed == Parsed::error) {
      pipeline_.reply_error("ERR " + parser.error());
      pipeline_.session().closing = true;
      return bytes.size();
    }
    if (parsed == Parsed::refused) {
      ++commands_;
      if (session().tracking) session().tracking->begin(nullptr, {}, session(), node_);
      Admission::apply_reply_mode(nullptr, {}, pipeline_);
      pipeline_.refuse(Failure(ErrorCode::too_large, parser.error()));
    } else if (is_interrupted() && !parser.words().empty() && !read_ahead.covers(first_at + begun)) {
      Admission::apply_reply_mode(find_command(parser.words().front()), parser.words(), pipeline_);
      pipeline_.refuse(Failure(ErrorCode::unavailable, "not carried out, because this node is stopping"));
    } else if (const std::vector<BytesView>& words = parser.words(); !words.empty()) {
      const Command* command = find_command_of(session(), words.front());
      const bool waits = admission_.await_earlier(command, words, pipeline_) ||
                         (session().tracking && caching_.await_earlier(command, words, pipeline_, asked));
      const uint64_t at = first_at + begun;
      read_ahead.note_command(at, parser, session().database);
      if (waits || (pipeline_.empty() && try_read_ahead(command, bytes.substr(begun), asked)) ||
          (!node_.access->is_open() && !admission_.charge(command, words, parser.size(), pipeline_))) {
        parser.next();  // The command is parsed again when it may begin.
        break;
      }
      Admission::apply_reply_mode(command, words, pipeline_);
      pipeline_.note_command(at, parser.size(), begun + parser.size() == bytes.size());
      ++commands_;
      if (session().tracking) caching_.begin(command, pipeline_);
      admission_.submit(command, words, pipeline_, asked);
    }
    begun += parser.size();
    parser.next();
  }
  return closing() ? bytes.size() : begun;
}

// The request is the node's own, because it may name any keys. ReadAhead has checked the user's rights.
bool Connection::try_read_ahead(const Command* command, BytesView input, std::vector<Asked>& asked) {
  if (command == nullptr || !pipeline_.read_ahead().may_begin_with(*command)) return false;
  auto request = pipeline_.read_ahead().try_begin({input, pipeline_.received() - input.size(), input_.parser},
                                                  pipeline_.replies().pipeline_max(), session());
  if (!request) return false;
  request->key.move_to(session().database);
  pipeline_.prepare(*request);
  asked.emplace_back(first_slot(), ReadAhead::kNumber, std::move(*request), region::kNodeItself);
  return true;
}

void Connection::answer(uint32_t slot, uint32_t number, region::Response&& response,
                        std::vector<Asked>& asked) {
  if (!session().tracking || !caching_.try_defer(slot, number, response, pipeline_))
    accept(slot, number, std::move(response), asked);
}

// All answers are delivered before further commands begin, so that these commands can share a bundle.
void Connection::accept(uint32_t slot, uint32_t number, region::Response&& response,
                        std::vector<Asked>& asked) {
  Session& state = pipeline_.session();
  if (state.tracking) Caching::note_answer(*state.tracking);
  if (number == ReadAhead::kNumber) {
    if (!pipeline_.read_ahead().is_waiting()) return;
    if (!state.has_lost_history) region::join(state.seen, {node_.region_id, response.seen});
    pipeline_.read_ahead().begin_delivery(response);
    go_on(asked);
    return pipeline_.read_ahead().end_delivery();
  }
  if (HeldReplies::is_wait(number)) {
    ReplyQueue& replies = pipeline_.replies();
    if (!replies.held.answer(number, response, !pipeline_.has_input_ended() && !state.closing,
                             pipeline_.has_commands(), node_, replies.output()))
      stop();
    replies.recount();
    return go_on(asked);
  }
  if (state.tracking) caching_.note_asked(asked);
  pipeline_.answer(slot, number, std::move(response), asked);
  if (pipeline_.has_hung_up()) stop();
  go_on(asked);
}

void Connection::tick(Instant now, std::vector<Asked>& asked) {
  if (session().subscriber && !holds_messages()) pipeline_.replies().release_messages(pipeline_.session());
  if (pipeline_.tick(now, asked)) go_on(asked);
}

void Connection::resume(std::vector<Asked>& asked) {
  pipeline_.gathers_until() ? pipeline_.end_gathering() : admission_.resume();
  go_on(asked);
}

// The reply to EXEC is written in pieces, and no message may stand between them.
bool Connection::holds_messages() const {
  const region::Allowance* limits = session().seat.limits();
  return pipeline_.streams_reply() || !pipeline_.replies().held.empty() ||
         session().subscriber->is_confirming ||
         (limits != nullptr && limits->owes_bytes(node_.statistics->now()));
}

bool Connection::push(BytesView message) {
  return !session().subscriber || closing() ||
         pipeline_.replies().push(message, pipeline_.session(), holds_messages());
}

bool Connection::show(Monitor& monitor) {
  ReplyQueue& replies = pipeline_.replies();
  if (monitor.lines.size() + replies.readable_bytes() > Monitor::kBytesMax) return false;
  if (pipeline_.has_work()) return true;
  replies.output().append(std::exchange(monitor.lines, {}));
  replies.recount();
  return true;
}

size_t Connection::unread_message_bytes() const {
  return session().subscriber ? session().subscriber->unread_bytes(pipeline_.replies().readable_bytes()) : 0;
}

std::vector<Bytes> Connection::take_output() {
  if (closing()) pipeline_.session().subscriber.reset();
  if (region::Allowance* limits = session().seat.limits())
    admission_.charge_output(pipeline_.replies().output().size(), *limits);
  return pipeline_.replies().take_output();
}

void Connection::set_unwritten(size_t bytes, bool pressed, std::vector<Asked>& asked) {
  pipeline_.replies().unwritten = bytes;
  pipeline_.replies().is_pressed = pressed;
  go_on(asked);
}

void Connection::end(BytesView why) {
  if (closing()) return;
  pipeline_.read_ahead().cancel();
  pipeline_.reply_error(Bytes(why));
  stop();
}

// Cancels an abandoned wait of a blocking pop. The response to this request is dropped, and the pop continues
// when the response to its own wait arrives.
void Connection::end_abandoned_wait(std::vector<Asked>& asked) {
  if (!pipeline_.barrier()->blocking.is_abandoned || caching_.holds_requests()) return;
  pipeline_.barrier()->blocking.is_waiting = false;
  region::Request request = request_to_end_wait(session().id, region::WaitEnd::abandoned);
  request.key.move_to(session().database);
  pipeline_.prepare(request);
  asked.emplace_back(first_slot() - 1, 0, std::move(request), region::kNodeItself);
}

void Connection::interrupt() {
  if (!pipeline_.try_interrupt(!input_.empty())) stop();
}

void Connection::stop() {
  pipeline_.abandon_wait();
  admission_.cancel(session());
  pipeline_.session().closing = true;
  // The commands of a read-ahead count as begun, and are still in the input.
  if (!pipeline_.read_ahead().is_waiting()) input_.discard();
}

}  // namespace atolldb::resp
