// Streams. The key's coordinator parses most arguments, because Redis checks some of them only after the key.

#include <algorithm>

#include "region/resp/commands/blocked_command.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

// The request's arguments are all words but the command's name and its key.
template <typename Word>
Request stream_request(Op op, const Words<Word>& words, size_t key_at, const Writer& reply) {
  Request request = request_of(op, words[key_at]);
  request.args.reserve(words.size());
  for (size_t i = 1; i < words.size(); ++i)
    if (i != key_at) request.args.emplace_back(words[i]);
  if (region::arg::StreamResp3::belongs_to(op)) region::arg::StreamResp3::set(request, reply.three());
  return request;
}

void render_elements(Writer& reply, Response&& response, int64_t) {
  reply.array(response.values.size());
  for (Bytes& element : response.values) reply.encoded(std::move(element));
}

void xinfo(Call& call) {
  call.ask(stream_request(Op::xinfo, call.words, 2, call.reply),
           [](Writer& reply, Response&& response, int64_t) { reply.encoded(std::move(response.value)); });
}

template <Op kOp>
Task<> read_stream_pages(Conversation& c, const Node&) {
  Request request = stream_request(kOp, c.words, 1, c.reply);
  request.args.emplace(request.args.begin());
  c.delay_pipeline(kOp == Op::xpending ? c.words.size() > 3 : c.words.size() != 6 || c.words[5] != "1");
  Response all = co_await c.ask_pages(std::move(request));
  if (c.failed(all)) co_return;
  all.found ? render_elements(c.reply, std::move(all), 0) : c.reply.null_array();
}

// Repeats a write until it has removed all that it has to.
Task<> change_stream(Conversation& c, Op op, size_t key_at, Render render) {
  if (c.words.size() <= key_at) co_return write_help(c.reply, *find_command(c.words[0]));
  for (int64_t count = 0;;) {
    Response done = co_await c.ask(stream_request(op, c.words, key_at, c.reply));
    if (portion_failed(c, done, static_cast<size_t>(count))) co_return;
    count = done.number += count;
    if (!done.found) co_return render(c.reply, std::move(done), 0);
  }
}

Task<> xtrim(Conversation& c, const Node&) {
  c.delay_pipeline(c.words[3] != "~");
  return change_stream(c, Op::xtrim, 1, render_number);
}

Task<> xgroup(Conversation& c, const Node&) {
  return change_stream(
      c, Op::xgroup, 2,
      equals(c.words[1], "create") || equals(c.words[1], "setid") ? render_ok : render_number);
}

// -- XREAD and XREADGROUP

// A read that may end early asks for no further page once its reply has reached one of these sizes.
constexpr size_t kDeliveredMax = 100'000, kDeliveredBytesMax = 16U << 20;

class StreamRead {
 public:
  StreamRead(Conversation& c, bool of_group) : c_(c), of_group_(of_group) {}

  // Returns the error for a malformed command, or nullptr.
  const char* parse() {
    for (size_t at = 1; at < c_.words.size(); ++at) {
      const size_t left = c_.words.size() - at - 1;
      if (left > 0 && equals(c_.words[at], "streams")) return parse_streams(at + 1, left);
      if (const char* fault = parse_option(at, left)) return fault;
    }
    return kSyntax;
  }

  size_t size() const { return ids_.size(); }
  bool may_wait() const { return timeout_ms_ >= 0 && c_.blocking.connection != 0; }
  bool only_waits() const {
    return may_wait() && !of_group_ && std::ranges::count(ids_, "$") == std::ssize(ids_);
  }
  int64_t timeout_ms() const { return timeout_ms_; }
  size_t index_of(BytesView wanted) const {
    size_t index = 0;
    while (index + 1 < size() && key(index) != wanted) ++index;
    return index;
  }

  // A wait needs the id for which `$` or `+` stands. A group must not read one stream if another one would
  // fail.
  std::vector<Request> position_requests() const {
    std::vector<Request> all;
    const auto is_relative = [](BytesView id) { return id == "$" || id == "+"; };
    if (of_group_ ? size() == 1 : !may_wait() || std::ranges::none_of(ids_, is_relative)) return all;
    for (size_t i = 0; i < size(); ++i) {
      all.emplace_back(request_of(Op::xposition, key(i))).args.push_back(ids_[i]);
      if (of_group_) all.back().args.push_back(c_.words[group_at_]);
    }
    return all;
  }
  void set_positions(const std::vector<Response>& positions) {
    std::ranges::transform(positions, ids_.begin(), &Response::value);
  }

  Request request(size_t index, BytesView cursor = {}) const {
    Request read = request_of(of_group_ ? Op::xreadgroup : Op::xread, key(index));
    if (of_group_)
      read.args = {c_.words[group_at_], c_.words[group_at_ + 1]};
    else
      read.args.emplace_back(cursor);
    read.args.insert(read.args.end(), {ids_[index], std::to_string(count_)});
    if (has_noack_) read.args.emplace_back("noack");
    if (of_group_) region::arg::StreamResp3::set(read, c_.reply.three());
    return read;
  }

  // A DEL of the stream waits for this read at the coordinator.
  Request woken_request(size_t index) const {
    Request read = request(index);
    region::arg::IsWoken::set(read, true);
    return read;
  }

  // A blocking reader runs in a loop. A backlog too large for one reply would stop that loop for ever.
  bool may_end_early() const { return of_group_ || timeout_ms_ >= 0; }

  // Returns the request that continues such a read of a stream, unless the read or the reply is complete.
  std::optional<Request> next_delivery(const std::vector<Response>& reads, size_t index) const {
    if (!may_end_early() || reads[index].value.empty()) return std::nullopt;
    size_t entries = 0, bytes = 0;
    for (const Response& one : reads) {
      entries += one.values.size();
      bytes += bytes_of_values(one);
    }
    if (entries >= kDeliveredMax || bytes >= kDeliveredBytesMax) return std::nullopt;
    if (!of_group_) return request(index, reads[index].value);
    Request next = request(index);
    next.args[2] = reads[index].value;
    if (count_ > 0) next.args[3] = std::to_string(count_ - std::ssize(reads[index].values));
    return next;
  }

  // Returns the arguments of the wait.
  std::vector<Bytes> arguments_of_wait() const {
    std::vector<Bytes> args;
    for (size_t i = 0; i < size(); ++i)
      args.insert(args.end(), {key(i), of_group_ ? region::kGroupReader + c_.words[group_at_]
                                                 : region::kPlainReader + ids_[i]});
    return args;
  }

  // Replies and returns true, unless the reads of the streams from `first` on have found nothing. Entries
  // that a group has delivered are returned even if the read of another stream was refused.
  bool answer(std::vector<Response>& reads, size_t first) {
    std::vector<size_t> shown;
    bool has_delivered = false;
    for (size_t i = 0; i < reads.size(); ++i) {
      const bool is_history = of_group_ && ids_[first + i] != ">";
      if (reads[i].outcome == region::Outcome::done && (is_history || !reads[i].values.empty()))
        shown.push_back(i);
      has_delivered = has_delivered || (of_group_ && !is_history && !reads[i].values.empty());
    }
    const bool is_unsure = std::ranges::count(reads, region::Outcome::unknown, &Response::outcome) > 0;
    if ((!has_delivered || is_unsure) && c_.any_failed(reads)) return true;
    if (shown.empty()) return false;
    c_.reply.three() ? c_.reply.map(shown.size()) : c_.reply.array(shown.size());
    for (const size_t i : shown) {
      if (!c_.reply.three()) c_.reply.array(2);
      c_.reply.bulk(BytesView(key(first + i)));
      render_elements(c_.reply, std::move(reads[i]), 0);
    }
    return true;
  }

  // Like answer(), for the one read after a wake-up. A plain read outwaits a key of another type.
  bool answer_woken(Response&& read, size_t index) {
    if (!of_group_ && read.outcome == region::Outcome::rejected && read.code == Errc::wrong_type)
      return false;
    std::vector<Response> reads;
    reads.push_back(std::move(read));
    return answer(reads, index);
  }

 private:
  const Bytes& key(size_t index) const { return c_.words[keys_at_ + index]; }

  const char* parse_option(size_t& at, size_t left) {
    const BytesView option = c_.words[at];
    if (left > 0 && equals(option, "block")) {
      const std::optional<int64_t> ms = parse_number(c_.words[++at]);
      timeout_ms_ = ms.value_or(0);
      return !ms       ? "ERR timeout is not an integer or out of range"
             : *ms < 0 ? "ERR timeout is negative"
                       : nullptr;
    }
    if (left > 0 && equals(option, "count")) {
      const std::optional<int64_t> count = parse_number(c_.words[++at]);
      count_ = count.value_or(0);
      return count ? nullptr : kNotANumber;
    }
    if (left > 1 && equals(option, "group")) {
      group_at_ = std::exchange(at, at + 2) + 1;
      return of_group_ ? nullptr
                       : "ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.";
    }
    if (!equals(option, "noack")) return kSyntax;
    has_noack_ = true;
    return of_group_ ? nullptr
                     : "ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.";
  }

  const char* parse_streams(size_t at, size_t words) {
    if (words % 2 != 0)
      return of_group_ ? "ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must "
                         "be specified."
                       : "ERR Unbalanced 'xread' list of streams: for each stream key an ID or '$' must be "
                         "specified.";
    if (of_group_ && group_at_ == 0) return "ERR Missing GROUP option for XREADGROUP";
    keys_at_ = at;
    ids_.assign(c_.words.from(at + words / 2).begin(), c_.words.end());
    return nullptr;
  }

  Conversation& c_;
  const bool of_group_;
  bool has_noack_ = false;
  size_t group_at_ = 0, keys_at_ = 0;
  int64_t count_ = 0, timeout_ms_ = -1;
  std::vector<Bytes> ids_;
};

Task<> read_or_wait(Conversation& c, const Node& node, bool of_group) {
  StreamRead read(c, of_group);
  if (const char* fault = read.parse()) co_return c.reply.error(fault);
  if (read.may_wait()) c.want_isolation(false);
  const bool may_find_entries = !read.only_waits();
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  const bool reads_all_at_once = c.blocking.connection != 0 &&
                                 spans_one_group(*find_command(words[0]), words, c.database, node.placement);
  if (!reads_all_at_once || !of_group) {
    const std::vector<Response> positions = co_await c.ask_all(read.position_requests());
    if (c.any_failed(positions)) co_return;
    read.set_positions(positions);
    c.disregard_answers();
  }
  if (read.may_wait() && gives_up(c)) co_return;
  if (reads_all_at_once && may_find_entries) {
    GroupCall call = call_of_command(c, node);
    Response tried = co_await c.ask_replies(call);
    if (!has_found_nothing(tried)) co_return write_last_reply(c, std::move(tried));
  } else if (may_find_entries) {
    std::vector<Request> requests;
    requests.reserve(read.size());
    for (size_t i = 0; i < read.size(); ++i) requests.push_back(read.request(i));
    std::vector<Response> reads = co_await c.ask_all(std::move(requests));
    for (const Response& one : reads) c.keep(one);
    for (size_t i = 0; i < reads.size(); ++i) {
      while (std::optional<Request> next = read.next_delivery(reads, i)) {
        Response page = co_await c.ask(std::move(*next));
        // A refusal ends the read without an error, because the earlier pages have been delivered.
        if (page.outcome == region::Outcome::unknown && c.failed(page)) co_return;
        c.is_cut_short |= page.outcome == region::Outcome::rejected;
        c.keep(page);
        reads[i].value = std::move(page.value);
        std::ranges::move(page.values, std::back_inserter(reads[i].values));
      }
      c.is_cut_short |= read.may_end_early() && !reads[i].value.empty();
      if (read.may_end_early() || reads[i].value.empty()) continue;
      Response rest = co_await c.ask_pages(read.request(i, reads[i].value));
      if (c.failed(rest)) co_return;
      std::ranges::move(rest.values, std::back_inserter(reads[i].values));
    }
    if (read.answer(reads, 0)) co_return;
  }
  if (!read.may_wait()) co_return c.reply.null_array();
  BlockedCommand blocked(c, node, region::Wait::For::stream, read.arguments_of_wait(), read.timeout_ms());
  while (!blocked.has_timed_out()) {
    const Response ended = co_await c.ask(blocked.begin_wait());
    if (!blocked.end_wait(ended)) co_return;
    const size_t index = read.index_of(ended.value);
    Response woken = co_await c.ask(read.woken_request(index));
    if (read.answer_woken(std::move(woken), index)) co_return;
  }
  c.reply.null_array();
}

Task<> xread(Conversation& c, const Node& node) { return read_or_wait(c, node, false); }
Task<> xreadgroup(Conversation& c, const Node& node) { return read_or_wait(c, node, true); }

constexpr Subcommand kOfXgroup[] = {
    {"create", -5, "<key> <group> <id>|$ [MKSTREAM] [ENTRIESREAD <count>]", nullptr, 0, kAdds},
    {"createconsumer", 5, "<key> <group> <consumer>", nullptr, 0, kAdds},
    {"delconsumer", 5, "<key> <group> <consumer>", nullptr, 0, kRemoves},
    {"destroy", 4, "<key> <group>", nullptr, 0, kRemoves},
    {"setid", -5, "<key> <group> <id>|$ [ENTRIESREAD <count>]", nullptr},
};
constexpr Subcommand kOfXinfo[] = {
    {"consumers", 4, "<key> <group>", xinfo},
    {"groups", 3, "<key>", xinfo},
    {"stream", -3, "<key> [FULL [COUNT <count>]]", xinfo},
};

constexpr uint64_t kReadsStreamPages = kReadOnly | kOneStep | kJoins;

uint64_t joins_unless_blocking(std::span<const BytesView> words) {
  return std::ranges::any_of(words, [](BytesView word) { return equals(word, "block"); }) ? kNoFlags : kJoins;
}

constexpr Command kStreamCommands[] = {
    {"xack", -4, kFastWrite | kOnConsumers, one_key(kUpdates), "stream",
     "Acknowledges pending entries of a consumer group.", plain<Op::xack, render_number>},
    since(Ability::format_15, {"xackdel", -6, kFastWrite, one_key(kRemoves), "stream",
                               "Acknowledges entries and removes them: KEEPREF, DELREF, ACKED.",
                               plain<Op::xackdel, render_elements>}),
    {"xadd", -5, kFastWrite | kEnqueues, one_key(kUpdates), "stream", "Appends an entry to a stream.",
     plain<Op::xadd, render_value>},
    {"xautoclaim", -6, kFastWrite, one_key(kRemoves), "stream", "Gives idle pending entries to a consumer.",
     plain<Op::xautoclaim, render_elements>},
    {"xclaim", -6, kFastWrite, one_key(kUpdates), "stream", "Gives the named pending entries to a consumer.",
     plain<Op::xclaim, render_elements>},
    {"xdel", -3, kFastWrite, one_key(kRemoves), "stream", "Removes entries from a stream.",
     plain<Op::xdel, render_number>},
    since(Ability::format_15,
          {"xdelex", -5, kFastWrite, one_key(kRemoves), "stream", "Removes entries: KEEPREF, DELREF, ACKED.",
           plain<Op::xdelex, render_elements>}),
    {"xgroup", -2, kWrite | kJoins, key_at(kUpdates, 2), "stream", "Manages the consumer groups of a stream.",
     nullptr, xgroup, kOfXgroup},
    {"xinfo", -2, kReadOnly, key_at(kReads, 2), "stream",
     "Describes a stream, its groups or their consumers.", run_subcommand, nullptr, kOfXinfo},
    {"xlen", 2, kRead, one_key(kInspects), "stream", "Returns the number of entries of a stream.",
     plain<Op::xlen, render_number>},
    {"xpending", -3, kReadsStreamPages, one_key(kReads), "stream",
     "Returns the pending entries of a consumer group.", nullptr, read_stream_pages<Op::xpending>},
    {"xrange", -4, kReadsStreamPages, one_key(kReads), "stream", "Returns the entries in a range of ids.",
     nullptr, read_stream_pages<Op::xrange>},
    {"xread", -4, kReadOnly | kBlocks, stream_keys(kReads, 1), "stream",
     "Returns the entries of streams behind given ids, and can wait for them.", nullptr, xread,
     kNoSubcommands, joins_unless_blocking},
    {"xreadgroup", -7, kWrite | kBlocks | kOnConsumers | kPops, stream_keys(kChanges, 4), "stream",
     "Delivers entries to a consumer of a group, and can wait for them.", nullptr, xreadgroup, kNoSubcommands,
     joins_unless_blocking},
    {"xrevrange", -4, kReadsStreamPages, one_key(kReads), "stream",
     "Returns the entries in a range of ids, the last one first.", nullptr, read_stream_pages<Op::xrevrange>},
    {"xsetid", -3, kFastWrite, one_key(kUpdates), "stream", "Sets the last id of a stream.",
     plain<Op::xsetid, render_ok>},
    {"xtrim", -4, kWrite | kOneStep | kJoins, one_key(kRemoves), "stream",
     "Removes the oldest entries of a stream.", nullptr, xtrim},
};

}  // namespace

std::span<const Command> stream_commands() { return kStreamCommands; }

}  // namespace atolldb::resp
