#include "region/core/operations/checked_write.h"

#include <array>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/reply_records.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/types/strings/strings.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/write_checks.h"

namespace atolldb::region {

namespace {
// A record's value consists of the request's fingerprint, one of these marks, and the reply.
constexpr char kRecordHasReply = '=', kRecordLacksReply = '-';
constexpr size_t kRecordFingerprintBytes = 16;
constexpr size_t kCheckedReplyBytesMax = kClientFrameBytesMax - (1U << 20);

Bytes context_of_one(const Dot& written, KeyView key) {
  return crdt::encode_context({{{written, std::nullopt}}}, key);
}

class CheckedWrite final : public TransactionCommands {
 public:
  explicit CheckedWrite(std::unique_ptr<TransactionCommands> commands) : commands_(std::move(commands)) {}

  Result<const Request*> next(const Request& transaction) override {
    if (step_ == Step::none) begin(transaction);
    if (step_ == Step::command) {
      Result<const Request*> asked = commands_->next(transaction);
      if (!asked || *asked != nullptr) return asked;
      std::vector<Bytes> replies = commands_->take_replies();
      write_record(replies.empty() ? Bytes() : std::move(replies.back()));
    }
    if (error_) return *error_;
    return step_ == Step::done ? nullptr : &std::as_const(asked_);
  }

  void answer(Response&& response) override {
    if (step_ == Step::command) return commands_->answer(std::move(response));
    if (step_ == Step::write) return write_record(encode_responses(std::array{&std::as_const(response)}));
    if (step_ == Step::read_target) return compare(response);
    if (response.outcome != Outcome::done) return fail(error_with_cause(response));
    if (step_ == Step::read_record) return response.values.empty() ? read_unmarked() : replay(response);
    if (step_ == Step::read_unmarked) return response.values.empty() ? read_target() : replay(response);
    step_ = Step::done;
  }

  size_t reply_bytes() const override {
    return checks_.is_command ? commands_->reply_bytes() : reply_.size();
  }
  size_t held_bytes() const override { return commands_->held_bytes(); }
  uint64_t take_steps() override { return commands_->take_steps(); }
  std::vector<Bytes> take_replies() override {
    return {Bytes(1, static_cast<char>(result_)), std::move(reply_), std::move(context_)};
  }
  std::vector<Bytes> end_part() override { return {}; }

 private:
  enum class Step : uint8_t {
    none,
    read_record,
    read_unmarked,
    read_target,
    write,
    command,
    write_record,
    done
  };

  void ask(Step step, Request&& request) {
    step_ = step;
    asked_ = std::move(request);
  }

  void fail(Error error) {
    step_ = Step::done;
    error_ = std::move(error);
  }

  void begin(const Request& transaction) {
    auto checks = decode_checks(transaction.args.empty() ? BytesView() : BytesView(transaction.args.front()));
    if (!checks) return fail(checks.error());
    checks_ = std::move(*checks);
    key_ = transaction.key;
    if (!checks_.is_command) {
      auto writes = decode_requests(transaction.value);
      if (!writes || writes->size() != 1 || writes->front().key != key_ ||
          info_of(writes->front().op).site != OpSite::value)
        return fail({Errc::invalid, "found another checked write, expected one request on the key's value"});
      write_ = std::move(writes->front());
    }
    if (checks_.record_id.empty()) return read_target();
    if (constexpr size_t kMax = kKeyBytesMax - kReplyRecordHeadBytes; key_.size() > kMax)
      return fail({Errc::too_large, "found a key of " + std::to_string(key_.size()) +
                                        " bytes, expected at most " + std::to_string(kMax) +
                                        " in a request with an Idempotency-Key"});
    ask(Step::read_record, {.op = Op::siblings, .key = reply_record_of(key_, checks_.record_id)});
  }

  // The original request may have run under format 12, which refuses keys that have the shape of a record.
  void read_unmarked() {
    if (has_record_shape(key_)) return read_target();
    ask(Step::read_unmarked, {.op = Op::siblings, .key = unmarked_record_of(key_, checks_.record_id)});
  }

  // The record has the same dot as the string that the original request has written.
  void replay(const Response& record) {
    step_ = Step::done;
    const BytesView value = after_letter(kSibling, record.values.front()).value_or(BytesView());
    result_ = CheckResult::reused;
    if (!value.starts_with(checks_.fingerprint)) return;
    const auto reply = after_letter(kRecordHasReply, value.substr(checks_.fingerprint.size()));
    result_ = reply ? CheckResult::replayed : CheckResult::reply_not_kept;
    reply_ = reply.value_or(BytesView());
    if (const auto named = crdt::decode_context(record.value, asked_.key); named && !named->dots.empty())
      context_ = context_of_one(named->dots.front().dot, key_);
  }

  void read_target() {
    if (!checks_.preconditions.any()) return write();
    ask(Step::read_target,
        {.op = checks_.field.empty() ? Op::get : Op::hget, .key = key_, .args = checks_.field});
  }

  // A key that cannot be read as a string exists, but has no entity tag.
  void compare(const Response& target) {
    const bool is_read = target.outcome == Outcome::done;
    if (!is_read && !checks_.field.empty()) return write_record(encode_responses(std::array{&target}));
    std::optional<std::string> tag;
    if (!is_read || target.found) tag = is_read ? entity_tag_of(target.value) : "";
    if (checks_.preconditions.passes_match(tag) && checks_.preconditions.passes_none_match(tag))
      return write();
    if (canary("refusal_not_recorded")) checks_.kept_ms = 0;
    write_record({});
  }

  void write() { ask(checks_.is_command ? Step::command : Step::write, std::move(write_)); }

  // A request without effect gets a record, too. Otherwise a delayed copy of it could take effect later.
  void write_record(Bytes&& reply) {
    if (reply.size() > kCheckedReplyBytesMax)
      return fail({Errc::too_large,
                   with_key_named("the reply has more than " + std::to_string(kCheckedReplyBytesMax >> 20) +
                                      " MiB, and nothing was done; take less at once",
                                  key_.bytes())});
    reply_ = std::move(reply);
    step_ = Step::done;
    if (checks_.record_id.empty() || checks_.kept_ms == 0) return;
    const bool fits = reply_.size() <= kRecordedReplyBytesMax;
    ask(Step::write_record,
        {.op = Op::set,
         .key = reply_record_of(key_, checks_.record_id),
         .value = checks_.fingerprint + (fits ? kRecordHasReply + reply_ : Bytes(1, kRecordLacksReply)),
         .expiry = {Expiry::Kind::in, checks_.kept_ms}});
  }

  std::unique_ptr<TransactionCommands> commands_;
  WriteChecks checks_;
  Key key_;
  Request write_, asked_;
  Step step_ = Step::none;
  std::optional<Error> error_;
  CheckResult result_ = CheckResult::ran;
  Bytes reply_, context_;
};
}  // namespace

std::unique_ptr<TransactionCommands> begin_checked_write(std::unique_ptr<TransactionCommands> commands) {
  return std::make_unique<CheckedWrite>(std::move(commands));
}

bool is_unmarked_record(crdt::Replica& data, KeyView key) {
  if (!has_record_shape(key)) return false;
  if (data.placement().partition_of_key(key) != data.partition()) return true;
  if (!has_random_record_id(key)) return false;
  const auto shown = crdt::strings::read(data, key);
  if (!shown || shown->until_ms == crdt::kNever || shown->value.size() <= kRecordFingerprintBytes)
    return false;
  const BytesView rest = BytesView(shown->value).substr(kRecordFingerprintBytes);
  return rest.front() == kRecordHasReply || (rest.size() == 1 && rest.front() == kRecordLacksReply);
}

Status check_not_displaced(crdt::Replica& data, KeyView key) {
  if (!has_record_shape(key) || data.placement().by_slots) return ok();
  const KeyPlace old{data.partition(), siphash24(data.placement().seed, key.bytes())};
  if (data.placement().place_stored(old.partition, key).hash == old.hash) return ok();
  const crdt::KeyBounds bounds(old, key);
  bool has_rows = false;
  data.rows().walk(bounds.prefix(), bounds.end(), [&has_rows](BytesView, BytesView) {
    has_rows = true;
    return false;
  });
  if (!has_rows) return ok();
  return {
      Errc::version,
      "found a key of version 0.4 that begins with \\xffatoll:reply:, which is now reserved; return to the "
      "data from before the upgrade, and rename the key there"};
}

void add_written_context(const Request& transaction, const Dot& update, Response& response) {
  if (check_result_of(response) == CheckResult::ran)
    response.values[kCheckedContextAt] = context_of_one(update, transaction.key);
}

std::optional<Dot> replayed_update(const Request& transaction, const Response& response) {
  if (check_result_of(response) != CheckResult::replayed) return std::nullopt;
  const auto named = crdt::decode_context(response.values[kCheckedContextAt], transaction.key);
  return named ? std::optional(named->dots.front().dot) : std::nullopt;
}

}  // namespace atolldb::region
