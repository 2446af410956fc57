// Maps, which Redis calls hashes.

#include <algorithm>
#include <utility>

#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/resp/commands/zset_words.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/scan.h"

namespace atolldb::resp {
namespace {

Request request_with_field(Op op, BytesView key, BytesView field) {
  Request request = request_of(op, key);
  request.args.emplace_back(field);
  return request;
}

template <Render kRender>
void hset(Call& call) {
  if (call.words.size() % 2 != 0) return call.reply.error(wrong_arity(call.words[0]));
  plain<Op::hset, kRender>(call);
}

void hsetnx(Call& call) {
  Request request = request_with_field(Op::hset, call.words[1], call.words[2]);
  request.args.emplace_back(call.words[3]);
  request.condition = region::Condition::absent;
  call.ask(std::move(request), render_number);
}

void render_fields(Writer& reply, Response&& response, int64_t) {
  reply.array(response.values.size());
  for (const Bytes& value : response.values)
    reply.bulk_or_null(region::after_letter(region::kPresent, value));
}

void hincrby(Call& call) {
  const auto amount = parse_number(call.words[3]);
  if (!amount) return call.reply.error(kNotANumber);
  Request request = request_with_field(Op::hadd, call.words[1], call.words[2]);
  request.amount = *amount;
  call.ask(std::move(request), render_decimal);
}

void hincrbyfloat(Call& call) {
  std::optional<Bytes> amount = parse_increment_word(call.words[3]);
  if (!amount) return call.reply.error(kNotAFloat);
  if (*amount == "inf") return call.reply.error("ERR value is NaN or Infinity");
  Request request = request_with_field(Op::hadd_decimal, call.words[1], call.words[2]);
  request.value = std::move(*amount);
  call.ask(std::move(request), render_sum);
}

// -- The TTLs of fields

using region::Expiry;

constexpr int64_t kMsOfSecond = 1000;

// Returns the error for an invalid time. Redis limits the expiry times of fields to 46 bits.
std::optional<std::string> read_field_time(BytesView command, BytesView word, Expiry::Kind kind,
                                           int64_t unit_ms, Expiry& out) {
  constexpr int64_t kLatestMs = (int64_t{1} << 46) - 1, kBeforeNowMs = 1'700'000'000'000;
  const auto amount = parse_number(word);
  if (!amount) return kNotANumber;
  if (*amount < 0) return "ERR invalid expire time, must be >= 0";
  if (*amount > (kLatestMs - (kind == Expiry::Kind::in ? kBeforeNowMs : 0)) / unit_ms)
    return "ERR invalid expire time in '" + lower(command) + "' command";
  out = *amount > 0 ? Expiry{kind, static_cast<uint64_t>(*amount * unit_ms)} : Expiry{Expiry::Kind::at, 1};
  return std::nullopt;
}

// Parses the options and the list of fields of HEXPIRE, HGETEX and HSETEX, which may come in any order.
class FieldOptions {
 public:
  using Fault = std::optional<std::string>;

  FieldOptions(const Words<BytesView>& words, Request& request) : words_(words), request_(request) {}

  Fault read(size_t from) {
    for (next_ = from; next_ < words_.size();)
      if (Fault fault = take(words_[next_++])) return fault;
    return request_.args.empty() ? Fault("ERR missing FIELDS argument") : std::nullopt;
  }
  bool has_time() const { return has_time_; }

 private:
  Fault take(BytesView word) {
    constexpr std::pair<const char*, int64_t> kTests[] = {{"nx", region::kIfNone},
                                                          {"xx", region::kIfAny},
                                                          {"gt", region::kIfLater},
                                                          {"lt", region::kIfEarlier}};
    const Bytes name = lower(word);
    if (name == "fields") return take_fields();
    if (request_.op == Op::hexpire) {
      for (const auto& [option, condition] : kTests) {
        if (name != option) continue;
        if (std::exchange(has_condition_, true)) return "ERR Multiple condition flags specified";
        region::arg::TtlConditions::set(request_, condition);
        return std::nullopt;
      }
    } else if (sets() && (name == "fnx" || name == "fxx")) {
      if (std::exchange(has_condition_, true)) return "ERR Only one of FXX or FNX arguments can be specified";
      region::arg::IfNoField::set(request_, name == "fnx");
      region::arg::IfAllFields::set(request_, name == "fxx");
      return std::nullopt;
    } else if (name == "ex" || name == "px" || name == "exat" || name == "pxat" ||
               name == (sets() ? "keepttl" : "persist")) {
      return take_time(name);
    }
    return "ERR unknown argument: " + std::string(word.substr(0, kShownBytes));
  }

  Fault take_time(BytesView name) {
    if (std::exchange(has_time_, true))
      return std::string("ERR Only one of EX, PX, EXAT, PXAT or ") + (sets() ? "KEEPTTL" : "PERSIST") +
             " arguments can be specified";
    if (name == "keepttl") request_.expiry.kind = Expiry::Kind::keep;
    if (name == "keepttl" || name == "persist") return std::nullopt;
    if (next_ == words_.size()) return "ERR missing expire time";
    return read_field_time(words_[0], words_[next_++],
                           name.ends_with("at") ? Expiry::Kind::at : Expiry::Kind::in,
                           name.starts_with('e') ? kMsOfSecond : 1, request_.expiry);
  }

  Fault take_fields() {
    if (!request_.args.empty()) return "ERR FIELDS keyword specified multiple times";
    if (next_ == words_.size()) return wrong_arity(words_[0]);
    const int64_t count = parse_number(words_[next_++]).value_or(0);
    if (count <= 0)
      return request_.op == Op::hexpire ? "ERR Parameter `numFields` should be greater than 0"
                                        : "ERR invalid number of fields";
    const size_t arguments = static_cast<size_t>(count) * (sets() ? 2 : 1);
    if (arguments > words_.size() - next_) return "ERR wrong number of arguments";
    while (request_.args.size() < arguments) request_.args.emplace_back(words_[next_++]);
    return std::nullopt;
  }

  bool sets() const { return request_.op == Op::hsetex; }

  static constexpr size_t kShownBytes = 128;
  const Words<BytesView>& words_;
  Request& request_;
  size_t next_ = 0;
  bool has_time_ = false, has_condition_ = false;
};

// As in Redis, the times of fields are rounded up to `unit_ms`.
template <bool kFromNow>
void render_field_numbers(Writer& reply, Response&& response, int64_t unit_ms) {
  reply.array(response.values.size());
  for (const Bytes& value : response.values) {
    const int64_t number = parse_number(value).value_or(0);
    reply.integer(number <= 0 ? number : (number - (kFromNow ? response.number : 0) - 1) / unit_ms + 1);
  }
}

template <Expiry::Kind kKind, int64_t kUnitMs>
void hexpire(Call& call) {
  Request request = request_of(Op::hexpire, call.words[1]);
  auto fault = read_field_time(call.words[0], call.words[2], kKind, kUnitMs, request.expiry);
  if (!fault) fault = FieldOptions(call.words, request).read(3);
  if (fault) return call.reply.error(*fault);
  call.ask(std::move(request), render_field_numbers<false>, 1);
}

void hgetex(Call& call) {
  Request request = request_of(Op::hgetex, call.words[1]);
  FieldOptions options(call.words, request);
  if (const auto fault = options.read(2)) return call.reply.error(*fault);
  if (!options.has_time()) request.op = Op::hmget;
  call.ask(std::move(request), render_fields);
}

void hsetex(Call& call) {
  Request request = request_of(Op::hsetex, call.words[1]);
  if (const auto fault = FieldOptions(call.words, request).read(2)) return call.reply.error(*fault);
  call.ask(std::move(request), render_number);
}

// Handles the commands that take nothing but FIELDS, a count and the fields.
template <Op kOp, Render kRender, int64_t kUnitMs = 1>
void on_fields(Call& call) {
  if (!equals(call.words[2], "fields"))
    return call.reply.error("ERR Mandatory argument FIELDS is missing or not at the right position");
  const int64_t count = parse_number(call.words[3]).value_or(0);
  if (count <= 0) return call.reply.error("ERR Number of fields must be a positive integer");
  if (static_cast<size_t>(count) != call.words.size() - 4)
    return call.reply.error("ERR The `numfields` parameter must match the number of arguments");
  Request request = request_of(kOp, call.words[1]);
  add_args(request, call.words.from(4));
  call.ask(std::move(request), kRender, kUnitMs);
}

// -- Reading many fields

enum class Show { all, fields, values };

Task<> show(Conversation& c, Show what) {
  Response all = co_await c.ask_pages(request_of(Op::hgetall, c.words[1]));
  if (c.failed(all)) co_return;
  std::vector<Bytes>& items = all.values;
  if (what == Show::all)
    c.reply.map(items.size() / 2);
  else
    c.reply.array(items.size() / 2);
  for (size_t i = 0; i + 1 < items.size(); i += 2) {
    if (what != Show::values) c.reply.bulk(std::move(items[i]));
    if (what != Show::fields) c.reply.bulk(std::move(items[i + 1]));
  }
}

template <Show what>
Task<> show_map(Conversation& c, const Node&) {
  return show(c, what);
}

Task<> hscan(Conversation& c, const Node&) { return scan_items(c, Op::hgetall); }

Request page_of_fields(BytesView key, size_t wanted, BytesView cursor) {
  constexpr size_t kFieldsMin = 128;
  Request page = request_of(Op::hgetall, key);
  region::arg::PageSize::set(page, static_cast<int64_t>(std::max(wanted, kFieldsMin)));
  if (!cursor.empty()) page.args.emplace_back(cursor);
  return page;
}

// Returns the candidates from which HRANDFIELD draws, or a failure. A small hash supplies all of its fields.
// A large hash supplies a page or more of consecutive fields in hash order, from a random position and
// wrapping around.
Task<Response> read_candidates(Conversation& c, size_t wanted) {
  Response page = co_await c.ask(page_of_fields(c.words[1], wanted, {}));
  if (page.outcome != region::Outcome::done || page.value.empty()) co_return page;
  wanted = std::max(wanted, page.values.size() / 2);
  c.disregard_answers();
  const Bytes begin = page.value = random_place(c.random);
  Response all;
  for (bool has_wrapped = false;; has_wrapped |= page.value.empty()) {
    page = co_await c.ask(page_of_fields(c.words[1], wanted, page.value));
    if (page.outcome != region::Outcome::done) co_return page;
    c.keep(page);
    std::ranges::move(page.values, std::back_inserter(all.values));
    if (all.values.size() / 2 >= wanted || (has_wrapped && (page.value.empty() || page.value >= begin)))
      break;
  }
  // Keeping more would bias the draw against fields at a page's end.
  if (all.values.size() / 2 > wanted) all.values.resize(2 * wanted);
  co_return all;
}

// Returns the fields and their values in random order. The views point into `items`.
std::vector<std::pair<BytesView, BytesView>> shuffled_fields(const std::vector<Bytes>& items, Prng& random) {
  std::vector<std::pair<BytesView, BytesView>> out;
  for (size_t i = 0; i + 1 < items.size(); i += 2) out.emplace_back(items[i], items[i + 1]);
  // After wrapping around, the last page may pass the starting position and repeat fields.
  std::sort(out.begin(), out.end());
  const auto same = [](const auto& a, const auto& b) { return a.first == b.first; };
  out.erase(std::unique(out.begin(), out.end(), same), out.end());
  for (size_t i = out.size(); i > 1; --i) std::swap(out[i - 1], out[random.below(i)]);
  return out;
}

Task<> hrandfield(Conversation& c, const Node&) {
  const bool with_values = c.words.size() == 4;
  if (c.words.size() > 4 || (with_values && !equals(c.words[3], "withvalues"))) {
    c.reply.error(kSyntax);
    co_return;
  }
  const auto count = c.words.size() > 2 ? parse_number(c.words[2]) : std::optional<int64_t>(1);
  if (!count || *count < -kRepeatedMax || (with_values && *count > INT64_MAX / 2)) {
    c.reply.error(!count ? kNotANumber
                  : *count > 0
                      ? "ERR value is out of range"
                      : Failure(ErrorCode::too_large, region::with_key_named(kCountOutOfRange, c.words[1])));
    co_return;
  }
  const auto wanted = static_cast<size_t>(std::abs(*count));
  const Response candidates = co_await read_candidates(c, wanted);
  if (c.failed(candidates)) co_return;
  const auto fields = shuffled_fields(candidates.values, c.random);
  if (c.words.size() == 2) {
    if (fields.empty())
      c.reply.null();
    else
      c.reply.bulk(fields.front().first);
    co_return;
  }
  const size_t shown = *count < 0 && !fields.empty() ? wanted : std::min(wanted, fields.size());
  std::vector<uint32_t> places(shown);
  size_t bytes = 0;
  for (size_t i = 0; i < shown; ++i) {
    places[i] = static_cast<uint32_t>(*count < 0 ? c.random.below(fields.size()) : i);
    bytes += fields[places[i]].first.size() + (with_values ? fields[places[i]].second.size() : 0);
  }
  if (bytes > Conversation::kAnswerBytesMax) {
    c.reply.error(Failure(ErrorCode::too_large, region::with_key_named(kTooManyAgain, c.words[1])));
    co_return;
  }
  const bool pairs = with_values && c.reply.three();
  c.reply.array(with_values && !pairs ? 2 * shown : shown);
  for (const uint32_t at : places) {
    const auto& [field, value] = fields[at];
    if (pairs) c.reply.array(2);
    c.reply.bulk(field);
    if (with_values) c.reply.bulk(value);
  }
}

constexpr Command kHashCommands[] = {
    {"hdel", -3, kFastWrite | kRepeatable | kSplitsItems, one_key(kRemoves), "hash",
     "Deletes fields of a hash.", plain<Op::hdel, render_number>},
    {"hexists", 3, kRead, one_key(kInspects), "hash", "Returns whether a hash has a field.",
     plain<Op::hget, render_found>},
    {"hexpire", -6, kFastWrite, one_key(kUpdates), "hash",
     "Sets the TTL of fields in seconds: NX, XX, GT, LT.", hexpire<Expiry::Kind::in, kMsOfSecond>},
    {"hexpireat", -6, kFastWrite, one_key(kUpdates), "hash",
     "Sets the expiry time of fields as a Unix time in seconds.", hexpire<Expiry::Kind::at, kMsOfSecond>},
    {"hexpiretime", -5, kRead, one_key(kReads), "hash",
     "Returns the expiry times of fields as Unix times in seconds.",
     on_fields<Op::httl, render_field_numbers<false>, kMsOfSecond>},
    {"hget", 3, kRead | kReadsValues, one_key(kReads), "hash", "Returns the value of a field.",
     plain<Op::hget, render_value>},
    {"hgetall", 2, kReadOnly, one_key(kReads), "hash", "Returns all fields of a hash and their values.",
     nullptr, show_map<Show::all>},
    {"hgetdel", -5, kFastWrite | kReadsValues | kPops, one_key(kTakes), "hash",
     "Returns the values of fields and deletes them.", on_fields<Op::hgetdel, render_fields>},
    {"hgetex", -5, kFastWrite | kReadsValues, one_key(kChanges), "hash",
     "Returns the values of fields and changes their TTL: EX, PX, EXAT, PXAT, PERSIST.", hgetex},
    {"hincrby", 4, kFastWrite | kIncrements, one_key(kChanges), "hash", "Adds a number to a field.", hincrby},
    {"hincrbyfloat", 4, kFastWrite, one_key(kChanges), "hash", "Adds a decimal number to a field.",
     hincrbyfloat},
    {"hkeys", 2, kReadOnly, one_key(kReads), "hash", "Returns all fields of a hash.", nullptr,
     show_map<Show::fields>},
    {"hlen", 2, kRead, one_key(kInspects), "hash", "Returns how many fields a hash has.",
     plain<Op::hlen, render_number>},
    {"hmget", -3, kRead | kReadsValues, one_key(kReads), "hash", "Returns the values of several fields.",
     plain<Op::hmget, render_fields>},
    {"hmset", -4, kFastWrite | kSplitsItems, one_key(kUpdates), "hash", "Sets fields of a hash.",
     hset<render_ok>},
    {"hpersist", -5, kFastWrite, one_key(kUpdates), "hash", "Removes the TTL of fields.",
     on_fields<Op::hexpire, render_field_numbers<false>>},
    {"hpexpire", -6, kFastWrite, one_key(kUpdates), "hash", "HEXPIRE in milliseconds.",
     hexpire<Expiry::Kind::in, 1>},
    {"hpexpireat", -6, kFastWrite, one_key(kUpdates), "hash", "HEXPIREAT in milliseconds.",
     hexpire<Expiry::Kind::at, 1>},
    {"hpexpiretime", -5, kRead, one_key(kReads), "hash", "HEXPIRETIME in milliseconds.",
     on_fields<Op::httl, render_field_numbers<false>>},
    {"hpttl", -5, kRead, one_key(kReads), "hash", "HTTL in milliseconds.",
     on_fields<Op::httl, render_field_numbers<true>>},
    {"hrandfield", -2, kReadOnly | kHasCount, one_key(kReads), "hash", "Returns fields at random.", nullptr,
     hrandfield},
    {"hscan", -3, kReadOnly | kMatches, one_key(kReads), "hash", "Iterates over the fields of a hash.",
     nullptr, hscan},
    {"hset", -4, kFastWrite | kRepeatable | kSplitsItems, one_key(kUpdates), "hash",
     "Sets fields of a hash, and returns how many are new.", hset<render_number>},
    {"hsetex", -6, kFastWrite, one_key(kUpdates), "hash",
     "Sets fields and their TTL: FNX, FXX, EX, PX, EXAT, PXAT, KEEPTTL.", hsetex},
    {"hsetnx", 4, kFastWrite, one_key(kAdds), "hash", "Sets a field if it does not exist.", hsetnx},
    {"hstrlen", 3, kRead, one_key(kInspects), "hash", "Returns the length of a field's value.",
     plain<Op::hget, render_length>},
    {"httl", -5, kRead, one_key(kReads), "hash",
     "Returns the remaining TTLs of fields in seconds; -1 without a TTL, -2 for a missing field.",
     on_fields<Op::httl, render_field_numbers<true>, kMsOfSecond>},
    {"hvals", 2, kReadOnly, one_key(kReads), "hash", "Returns the values of all fields.", nullptr,
     show_map<Show::values>},
};

}  // namespace

std::span<const Command> hash_commands() { return kHashCommands; }

}  // namespace atolldb::resp
