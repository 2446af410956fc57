#include "region/resp/transactions/group_step.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

namespace {

constexpr size_t kWholeCollectionMs = 2'000;  // A command may walk or pop many members that it does not name.

bool walks_collection(const Command& command, const std::vector<BytesView>& words) {
  if (command.has(Command::kHasCount)) return words.size() > 2;
  if (command.has(Command::kWalksItems)) return true;
  return command.routine != nullptr && !command.has(Command::kOneStep | Command::kScript);
}

// Returns a pop's count. Removing a popped member takes as long as removing a member that the command names.
size_t members_popped(const Command& command, const std::vector<BytesView>& words) {
  if (words.size() != 3 || !command.has(Command::kHasCount) || !command.has(Command::kWrite)) return 0;
  return static_cast<size_t>(
      std::clamp<int64_t>(parse_number(words[2]).value_or(0), 0, region::kElementsMax));
}

// Returns the distinct keys of the group that the commands name or the transaction watches.
std::vector<KeyView> keys_to_declare(const TransactionPlan& plan, const GroupCommands& group) {
  const std::span<const KeyView> watched = plan.watched_in_group_of(group.key);
  std::vector<KeyView> keys(watched.begin(), watched.end());
  for (const Piece& piece : group.pieces) {
    const QueuedCommand& queued = plan.commands()[piece.command];
    if (piece.combined_keys == 0 && (piece.key_word != 0 || has_one_key(*queued.command))) {
      keys.emplace_back(queued.words[std::max(1U, piece.key_word)], group.key.database());
      continue;
    }
    for (const KeyView key : plan.keys_of(piece.command))
      if (plan.placement().are_in_one_group(key, group.key)) keys.push_back(key);
  }
  std::ranges::sort(keys, KeyLess());
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  return keys;
}

}  // namespace

void add_piece(GroupCall& call, const QueuedCommand& queued, const Piece& piece) {
  const std::vector<BytesView> words = words_of(queued, piece);
  const bool walks = piece.left_out == 0 && walks_collection(*queued.command, words);
  call.add(words, (words.size() + members_popped(*queued.command, words)) / GroupCall::kWordsInMillisecond +
                      (walks ? kWholeCollectionMs : GroupCall::kCommandMs));
  call.value_reads += queued.command->has(Command::kReadsValues) ? 1 : 0;
}

GroupCall call_of_group(const TransactionPlan& plan, const GroupCommands& group, BytesView name) {
  GroupCall call(group.key, group.writes, name);
  for (const Piece& piece : group.pieces) add_piece(call, plan.commands()[piece.command], piece);
  return call;
}

void open_to_group(region::Request& request, const TransactionPlan& plan, const GroupCommands& group,
                   const Bytes& rights) {
  if (!plan.placement().by_slots) return;
  Bytes allowed =
      group.confined_to.empty() ? rights : region::KeyRights(rights).confined_to(group.confined_to);
  if (has_flag(request, region::TransactionFlag::continues))
    return region::use_group(request, std::move(allowed));
  const std::vector<KeyView> keys = keys_to_declare(plan, group);
  // Only a request on one key can read from a snapshot.
  if (plan.is_lone() && keys.size() == 1 && region::reads_key(request.op) &&
      !region::arg::HasCommitStep::of(request) && !plan.commands().front().command->has(Command::kIsolated))
    return;
  region::use_group(request, std::move(allowed));
  for (const KeyView key : keys) region::declare_key(request, key);
}

// Each group declares a key, because the coordinator learns from the declared keys that the update is wide.
void open_to_groups(region::Request& request, const TransactionPlan& plan,
                    std::span<const GroupCommands* const> groups, const Bytes& rights) {
  region::arg::IsWide::set(request, true);
  region::use_group(request, rights);
  if (has_flag(request, region::TransactionFlag::continues)) return;
  for (const GroupCommands* group : groups) {
    const std::vector<KeyView> keys = keys_to_declare(plan, *group);
    if (keys.empty()) region::declare_key(request, group->key);
    for (const KeyView key : keys) region::declare_key(request, key);
  }
}

void add_group_marker(GroupCall& call, const GroupCommands& group) {
  std::vector<BytesView> words{{}, {}, group.key.bytes()};
  for (const KeyView key : group.confined_to) words.push_back(key.bytes());
  call.add(words, 0);
}

region::Request lookup_of_texts(const TransactionPlan& plan, const GroupCommands& group, const Node& node) {
  std::set<Bytes> missing;
  for (const Piece& piece : group.pieces) {
    const auto& [command, words] = plan.commands()[piece.command];
    if (!command->has(Command::kScript)) continue;
    if (!command->has(Command::kByDigest))
      node.scripts->add(script_digest(words[1]), words[1]);
    else if (Bytes digest = lower(words[1]); node.scripts->find(digest) == nullptr)
      missing.insert(std::move(digest));
  }
  region::Request lookup = request_of(region::Op::find_scripts, {});
  lookup.args.assign(missing.begin(), missing.end());
  return lookup;
}

void add_scripts(region::Request& request, const TransactionPlan& plan, std::span<const Piece> pieces,
                 const Node& node, const pubsub::Grant& grant) {
  std::set<const Bytes*> known;
  bool has_script = false;
  for (const Piece& piece : pieces) {
    const QueuedCommand& queued = plan.commands()[piece.command];
    has_script = has_script || queued.command->has(Command::kScript);
    const Bytes* text =
        queued.command->has(Command::kByDigest) ? node.scripts->find(lower(queued.words[1])).get() : nullptr;
    if (text != nullptr && known.insert(text).second) request.args.push_back(*text);
  }
  if (has_script) grant.add_to(request);
}

GroupReplies::GroupReplies(GroupCall&& call, const GroupCommands& group, const TransactionPlan& plan,
                           Statistics& statistics, TransactionReplies& replies, TransactionMessages& messages)
    : plan_(plan), statistics_(statistics), replies_(replies), messages_(messages), call_(std::move(call)) {
  pieces_.reserve(group.pieces.size());
  for (const Piece& piece : group.pieces) (piece.combined_keys > 0 ? combined_ : pieces_).push_back(piece);
}

bool GroupReplies::take(region::Response&& portion) {
  std::vector<Bytes>& values = portion.values;
  const size_t left = pieces_.size() - next_;
  if (!call_.take(portion) || (call_.has_more() ? values.size() >= left : values.size() != left))
    return false;
  for (const Piece& piece : std::exchange(combined_, {})) replies_.set(piece, Output());
  for (Bytes& reply : values) set_next(std::move(reply));
  return true;
}

void GroupReplies::set_next(Bytes&& reply) {
  const bool of_script = plan_.commands()[next_command()].command->has(Command::kScript);
  const bool had_messages = of_script && messages_.take_from_script(next_command(), reply);
  if (!of_script && reply.starts_with('-'))
    if (const Output error = decode_reply(Bytes(reply)); RefusalCheck().refusal_in(error))
      refusal_ = Failure(error);
  count_call(reply);
  const Piece& piece = pieces_[next_++];
  const bool is_large = !had_messages && reply.size() >= region::kLargeReplyBytes;
  if (is_large || (reply.empty() && large_)) {
    if (is_large) large_ = std::make_shared<const Bytes>(std::move(reply));
    return replies_.set(piece, large_);
  }
  replies_.set(piece, decode_reply(std::move(reply)));
}

void GroupReplies::fail(const Failure& error, bool reaches_client) {
  const auto shared = std::make_shared<const Bytes>(error.reply().joined());
  for (const Piece& piece : std::exchange(combined_, {})) replies_.set(piece, shared);
  for (; !is_complete(); ++next_) {
    if (reaches_client) count_call(*shared);
    replies_.set(pieces_[next_], shared);
  }
}

void GroupReplies::count_call(BytesView reply) const {
  const Piece& piece = pieces_[next_];
  if (piece.key_word <= 1 && piece.left_out == 0) count_reply(statistics_, plan_, piece.command, reply);
}

void count_reply(Statistics& statistics, const TransactionPlan& plan, uint32_t index, BytesView reply) {
  const uint16_t command = plan.commands()[index].command->number;
  plan.is_lone() ? statistics.go_on(command) : statistics.begin(command);
  if (reply.starts_with('-')) statistics.fail(reply.substr(1, reply.find('\r') - 1));
}

}  // namespace atolldb::resp
