#include "region/resp/connection/read_ahead.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::resp {

namespace {
constexpr size_t kLookAheadBytesMax = 128U << 10;
// Other commands wait for the response. A run that is followed by one must be long enough to pay for that.
constexpr size_t kKeysBeforeOthersMin = 16;
constexpr int kSkippedRunsMax = 63;
}  // namespace

// A user with limits must not make the nodes work before its commands have been admitted.
bool ReadAhead::suits(const Session& session) const {
  if (session.tracking && (session.tracking->covers_next(session) || session.tracking->excepts_next()))
    return false;
  if (session.queued || session.subscriber || session.continued || session.r > 1 ||
      !session.watched.tokens.empty() || !node_.cluster_has(Ability::shared_reads))
    return false;
  if (node_.access->is_open()) return true;
  const auto& allowance = node_.access->allowance_of(session.who);
  return !allowance || !allowance->has_limits();
}

bool ReadAhead::try_add(Run& run, const CommandParser& command, const Session& session) const {
  const std::span words(command.words());
  if (words.empty()) return false;
  if (words[0] != run.name) run.row = find_command(run.name.assign(words[0]));
  if (run.row == nullptr || !run.row->has(Command::kReadsAhead) || !takes(run.row->arity, words.size()))
    return false;
  const auto keys = words.subspan(1);
  const auto may_share = [&](BytesView key) {
    return !is_long(key) && node_.access->may(session.who, region::Need::read, key);
  };
  if (run.key_count + keys.size() > region::kSharedKeysMax || !std::ranges::all_of(keys, may_share))
    return false;
  for (const BytesView key : keys) crdt::Writer(run.keys).bin(key);
  run.key_count += keys.size();
  run.input_bytes += command.size();
  ++run.commands;
  return true;
}

std::optional<Request> ReadAhead::try_begin(const Input& input, size_t commands_max, const Session& session) {
  if ((input.first.words().size() == 2 && input.first.size() == input.bytes.size()) || !suits(session))
    return std::nullopt;
  if (runs_to_skip_ > 0) {
    --runs_to_skip_;
    return std::nullopt;
  }
  const BytesView window = input.bytes.substr(0, kLookAheadBytesMax);
  Run run;
  run.keys.reserve(std::min<size_t>(window.size(), 1024));
  bool meets_other = !try_add(run, input.first, session);
  for (CommandParser parser; !meets_other && run.commands < commands_max && run.input_bytes < window.size() &&
                             parser.parse(window.substr(run.input_bytes)) == Parsed::command;
       parser.next())
    meets_other = !try_add(run, parser, session);
  if (run.key_count < (meets_other ? kKeysBeforeOthersMin : 2)) return std::nullopt;

  state_ = State::waiting;
  began_ = node_.statistics->now();
  next_at_ = input.at;
  end_at_ = input.at + run.input_bytes;
  asked_keys_ = run.key_count;
  return Request{.op = Op::get_many, .value = std::move(run.keys)};
}

void ReadAhead::begin_delivery(const Response& response) {
  state_ = State::delivering;
  findings_ = crdt::Reader(response.outcome == region::Outcome::done ? response.value : BytesView());
  used_keys_ = 0;
  if (std::exchange(has_fallen_back_, false)) fallen_back_.reset();
}

void ReadAhead::end_delivery() {
  if (state_ != State::delivering) return;
  state_ = State::idle;
  reply_.reset();
  if (2 * used_keys_ >= asked_keys_)
    next_skip_ = 0;
  else
    runs_to_skip_ =
        std::exchange(next_skip_, static_cast<uint8_t>(std::min(2 * next_skip_ + 1, kSkippedRunsMax)));
}

// A command that falls back sees a later state than the findings show. No later command on one of its groups
// may show the earlier state.
void ReadAhead::take_findings(const CommandParser& command, uint8_t database) {
  const auto keys = std::span(command.words()).subspan(1);
  const auto bit_of = [&](BytesView key) {
    return raw(node_.placement.partition_of_key({key, database})) % fallen_back_.size();
  };
  next_at_ += command.size();
  reply_ = findings_.rest();
  database_ = database;
  for (const BytesView key : keys)
    if (region::Finding::read(findings_).is_declined() || (has_fallen_back_ && fallen_back_[bit_of(key)]))
      reply_.reset();
  if (reply_) {
    used_keys_ += keys.size();
  } else if (!canary("read_ahead_overtakes")) {
    has_fallen_back_ = true;
    for (const BytesView key : keys) fallen_back_.set(bit_of(key));
  }
}

void ReadAhead::write_reply(const Command& command, size_t keys, Writer out) const {
  if (!has_one_key(command)) out.array(keys);
  crdt::Reader findings(reply_.value_or(BytesView()));
  for (size_t i = 0; i < keys; ++i) {
    const region::Finding finding = region::Finding::read(findings);
    out.lookups(database_).count(finding.kind == region::Finding::Kind::value);
    finding.kind == region::Finding::Kind::value ? out.bulk(finding.value) : out.null();
  }
}

}  // namespace atolldb::resp
