// Keys that expire.

#include <algorithm>

#include "region/request/arguments.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/protocol/expiry.h"

namespace atolldb::resp {

using region::Expiry;

namespace {

constexpr int64_t kSecond = 1000;
constexpr auto kDeadlineMax = static_cast<int64_t>(region::kExpiryMsMax);

constexpr int64_t kEarlierThanNow =
    1'700'000'000'000;  // Redis refuses a TTL that overflows 64 bits when added to the current time.

struct TimeUnit {
  const char* option;
  Expiry::Kind kind;
  int64_t ms;
};
constexpr TimeUnit kTimeUnits[] = {{"ex", Expiry::Kind::in, kSecond},
                                   {"px", Expiry::Kind::in, 1},
                                   {"exat", Expiry::Kind::at, kSecond},
                                   {"pxat", Expiry::Kind::at, 1}};

std::string invalid_time(BytesView command) {
  return "ERR invalid expire time in '" + lower(command) + "' command";
}

// Clamps the expiry time to the largest value that can be stored.
Expiry expiry_of(const TimeUnit& unit, int64_t amount) {
  const int64_t ms = amount > kDeadlineMax / unit.ms ? kDeadlineMax : amount * unit.ms;
  return {unit.kind, static_cast<uint64_t>(ms)};
}

}  // namespace

bool ExpiryOptions::take(const Words<BytesView>& words, size_t& i, const char* keep) {
  const BytesView word = words[i];
  if (equals(word, keep)) return keeps_ = option_.empty();
  const bool known =
      std::ranges::any_of(kTimeUnits, [&](const TimeUnit& unit) { return equals(word, unit.option); });
  if (!known || keeps_ || i + 1 == words.size() || (!option_.empty() && lower(option_) != lower(word)))
    return false;
  option_ = word;
  amount_ = words[++i];
  return true;
}

std::optional<std::string> ExpiryOptions::read(Expiry& out) const {
  if (keeps_) out.kind = Expiry::Kind::keep;
  if (option_.empty()) return std::nullopt;
  const auto unit =
      std::ranges::find_if(kTimeUnits, [&](const TimeUnit& one) { return equals(option_, one.option); });
  const auto number = parse_number(amount_);
  if (!number) return kNotANumber;
  const int64_t most = unit->kind == Expiry::Kind::in ? INT64_MAX - kEarlierThanNow : INT64_MAX;
  if (*number <= 0 || *number > most / unit->ms) return invalid_time(command_);
  out = expiry_of(*unit, *number);
  return std::nullopt;
}

namespace {

void set_expiring(Call& call, const char* option) {
  Request request = request_of(Op::set, call.words[1]);
  request.value = call.words[3];
  const BytesView words[] = {option, call.words[2]};
  ExpiryOptions expiry(call.words[0]);
  size_t first = 0;
  expiry.take(Words<BytesView>(words), first, "");
  if (const auto fault = expiry.read(request.expiry)) return call.reply.error(*fault);
  call.ask(std::move(request), render_ok);
}
void setex(Call& call) { set_expiring(call, "ex"); }
void psetex(Call& call) { set_expiring(call, "px"); }

void getex(Call& call) {
  Request request = request_of(call.words.size() == 2 ? Op::get : Op::getex, call.words[1]);
  ExpiryOptions expiry(call.words[0]);
  for (size_t i = 2; i < call.words.size(); ++i)
    if (!expiry.take(call.words, i, "persist")) return call.reply.error(kSyntax);
  if (const auto fault = expiry.read(request.expiry)) return call.reply.error(*fault);
  if (expiry.keeps()) request.expiry = {};
  call.ask(std::move(request), render_value);
}

constexpr struct {
  const char* option;
  int64_t condition;
} kConditions[] = {
    {"nx", region::kIfNone}, {"xx", region::kIfAny}, {"gt", region::kIfLater}, {"lt", region::kIfEarlier}};

// Parses NX, XX, GT and LT. Returns nothing after replying with an error.
std::optional<int64_t> conditions_of(Call& call) {
  int64_t out = 0;
  for (size_t i = 3; i < call.words.size(); ++i) {
    const auto* found =
        std::ranges::find_if(kConditions, [&](const auto& one) { return equals(call.words[i], one.option); });
    if (found == std::end(kConditions)) {
      call.reply.error("ERR Unsupported option " + std::string(call.words[i]));
      return std::nullopt;
    }
    out |= found->condition;
  }
  const int64_t compared = out & (region::kIfLater | region::kIfEarlier);
  if ((out & region::kIfNone) != 0 && out != region::kIfNone) {
    call.reply.error("ERR NX and XX, GT or LT options at the same time are not compatible");
    return std::nullopt;
  }
  if (compared == (region::kIfLater | region::kIfEarlier)) {
    call.reply.error("ERR GT and LT options at the same time are not compatible");
    return std::nullopt;
  }
  return out;
}

// An expiry time in the past deletes the key.
void expire(Call& call, const TimeUnit& unit) {
  const auto amount = parse_number(call.words[2]);
  if (!amount) return call.reply.error(kNotANumber);
  const auto conditions = conditions_of(call);
  if (!conditions) return;
  const int64_t most = unit.kind == Expiry::Kind::in ? INT64_MAX - kEarlierThanNow : INT64_MAX;
  if (*amount > most / unit.ms || *amount < INT64_MIN / unit.ms)
    return call.reply.error(invalid_time(call.words[0]));
  Request request = request_of(Op::expire, call.words[1]);
  request.expiry = *amount > 0 ? expiry_of(unit, *amount) : Expiry{Expiry::Kind::at, 1};
  region::arg::TtlConditions::set(request, *conditions);
  call.ask(std::move(request), render_number);
}
void expire_in_seconds(Call& call) { expire(call, kTimeUnits[0]); }
void expire_in_ms(Call& call) { expire(call, kTimeUnits[1]); }
void expire_at_second(Call& call) { expire(call, kTimeUnits[2]); }
void expire_at_ms(Call& call) { expire(call, kTimeUnits[3]); }

// Replies with the time in units of `unit` milliseconds, rounded as in Redis.
void render_time(Writer& reply, const Response& response, std::optional<int64_t> ms, int64_t unit) {
  if (!response.found) return reply.integer(-2);
  reply.integer(ms ? (*ms + unit / 2) / unit : -1);
}
void render_left(Writer& reply, Response&& response, int64_t unit) {
  render_time(reply, response, response.number > 0 ? std::optional(response.number) : std::nullopt, unit);
}
void render_until(Writer& reply, Response&& response, int64_t unit) {
  render_time(reply, response, response.values.empty() ? std::nullopt : parse_number(response.values[0]),
              unit);
}

uint64_t flags_of_expire(std::span<const BytesView> words) {
  return parse_number(words[2]).value_or(1) <= 0 ? kClears : kNoFlags;
}

constexpr Command kExpiryCommands[] = {
    {"expire", -3, kFastWrite, one_key(kUpdates), "generic", "Sets a key's TTL in seconds: NX, XX, GT, LT.",
     expire_in_seconds, nullptr, kNoSubcommands, flags_of_expire},
    {"expireat", -3, kFastWrite | kClears, one_key(kUpdates), "generic",
     "Sets a key's expiry time as a Unix time in seconds.", expire_at_second},
    {"expiretime", 2, kRead, one_key(kReads), "generic",
     "Returns a key's expiry time as a Unix time in seconds; -1 without a TTL, -2 for a missing key.",
     plain<Op::type, render_until, kSecond>},
    {"getex", -2, kFastWrite | kReadsValues, one_key(kChanges), "string",
     "Returns a value and changes its TTL: EX, PX, EXAT, PXAT, PERSIST.", getex},
    {"persist", 2, kFastWrite, one_key(kUpdates), "generic", "Removes a key's TTL.",
     plain<Op::expire, render_number>},
    {"pexpire", -3, kFastWrite, one_key(kUpdates), "generic", "EXPIRE in milliseconds.", expire_in_ms,
     nullptr, kNoSubcommands, flags_of_expire},
    {"pexpireat", -3, kFastWrite | kClears, one_key(kUpdates), "generic", "EXPIREAT in milliseconds.",
     expire_at_ms},
    {"pexpiretime", 2, kRead, one_key(kReads), "generic", "EXPIRETIME in milliseconds.",
     plain<Op::type, render_until, 1>},
    {"psetex", 4, kWrite, one_key(kReplaces), "string", "SETEX in milliseconds.", psetex},
    {"pttl", 2, kRead, one_key(kReads), "generic", "TTL in milliseconds.", plain<Op::type, render_left, 1>},
    {"setex", 4, kWrite, one_key(kReplaces), "string", "Sets a value with a TTL in seconds.", setex},
    {"ttl", 2, kRead, one_key(kReads), "generic",
     "Returns a key's remaining TTL in seconds; -1 without a TTL, -2 for a missing key.",
     plain<Op::type, render_left, kSecond>},
};

}  // namespace

std::span<const Command> expiry_commands() { return kExpiryCommands; }

}  // namespace atolldb::resp
