#include "region/resp/connection/bundle.h"

#include <algorithm>
#include <iterator>

#include "region/request/list_clearing.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_move.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_script.h"
#include "region/resp/connection/way.h"
#include "region/resp/protocol/parser.h"

namespace atolldb::resp {

namespace {

constexpr size_t kBundleBytesMax = 2U << 20, kBundleItemsMax = 8'192;
constexpr size_t kItemsOfProgram = 64;  // A script or transaction weighs as much as this many members.

// Returns the sources of a transaction's scripts, and the channels on which they may publish.
std::span<const Bytes> texts_of(const Request& transaction) {
  return std::span(transaction.args).subspan(region::kTransactionTextsFrom + region::kGroupArgs);
}

// These two undo make_patient(), because the other members must neither be overtaken nor wait for so long.
int64_t flags_in_bundle(const Request& transaction) {
  return transaction.amount & ~static_cast<int64_t>(region::TransactionFlag::yields);
}

uint32_t timeout_in_bundle(const Request& request) {
  const bool is_extended = region::is_yielding(request) && request.deadline_ms > kLonePatienceMs;
  return request.deadline_ms - (is_extended ? kLonePatienceMs : 0);
}

// Moves the script's source to the bundle's arguments, unless they already have it.
Request with_source_in(Request& bundle, Request script) {
  const Bytes& source = value_or_source(script);
  const auto texts = texts_of(bundle);
  const auto from_end = static_cast<size_t>(texts.end() - std::ranges::find(texts, source));
  region::arg::SourceIndex::set(script, static_cast<uint32_t>(bundle.args.size() - from_end));
  if (from_end == 0) bundle.args.push_back(source);
  script.value.clear();
  script.source.reset();
  return script;
}

size_t replies_to(const Request& request) {
  if (!region::is_transaction(request.op)) return 1;
  CommandParser parser;
  size_t count = 0;
  for (BytesView rest = request.value; parser.parse(rest) == Parsed::command; parser.next(), ++count)
    rest.remove_prefix(parser.size());
  return count;
}

bool may_clear_list(const Command& command, const std::vector<BytesView>& words) {
  return command.has(Command::kScript | Command::kIsolated | Command::kAllKeys | Command::kClears, words);
}

bool may_add_to_list(const Command& command, const std::vector<BytesView>&) {
  return command.has(Command::kScript) || (command.entry != EntryKind::none && command.is_in("list"));
}

// Returns the keys of a transaction if one of its commands passes the test, and otherwise none.
template <typename Test>
std::vector<KeyView> keys_if_any_command(const Request& request, const Test& test) {
  std::vector<KeyView> keys;
  if (request.op != Op::transaction) return keys;
  CommandParser parser;
  for (BytesView rest = request.value; keys.empty() && parser.parse(rest) == Parsed::command; parser.next()) {
    rest.remove_prefix(parser.size());
    const std::vector<BytesView>& words = parser.words();
    const Command* command = find_command(words.front());
    if (command == nullptr || !takes(command->arity, words.size()) || !test(*command, words)) continue;
    keys.emplace_back(request.key);
    for (const region::DeclaredKey& declared : region::declared_keys_of(request))
      keys.push_back(declared.key);
  }
  return keys;
}

Response unreadable_reply() {
  return region::uncertain(Errc::corrupt, "the coordinator has not sent one reply for each command");
}

Response response_of_member(const Request& request, std::span<Bytes> replies, const Response& whole) {
  Response own{.found = true, .number = region::reads_key(request.op) ? 0 : whole.number};
  if (region::is_transaction(request.op)) {
    own.hidden = whole.hidden;
    own.values.assign(std::make_move_iterator(replies.begin()), std::make_move_iterator(replies.end()));
  } else {
    auto decoded = region::decode_responses(replies.front());
    own = decoded && decoded->size() == 1 ? std::move(decoded->front()) : unreadable_reply();
  }
  own.seen = whole.seen;
  own.behind = whole.behind;
  own.stale = whole.stale;
  return own;
}

}  // namespace

bool can_be_bundled(const Request& request) {
  using namespace region;
  if (request.passes_holds || is_own(request.key) || has_record_shape(request.key) ||
      request.key.size() > kKeyBytesMax)
    return false;
  if (is_transaction(request.op))
    return uses_group(request) && !arg::MayBlock::of(request) && !arg::IsWoken::of(request);
  if (runs_script(request.op)) return true;
  return info_of(request.op).site == OpSite::value && request.op != Op::set_context &&
         !has_trait(request.op, op_table::kShowsSiblings) && move_step_of(request) == MoveStep::none &&
         !(arg::Count::belongs_to(request.op) && request.value == kPopMayBlock);
}

Bytes Bundle::rights_of(const Asked& asked) const {
  return asked.who == region::kNodeItself ? Bytes(region::key_rights_of(asked.request))
                                          : access_.key_rights(asked.who);
}

// A blocked client gets a pushed item before the pipeline's next pop can take it, so that pop ends a bundle.
// Between sites, the coordinator refuses the bundle instead, and only if a client is blocked.
bool Bundle::fits_beside_others(const Asked& asked) const {
  const Request &request = asked.request, &first = members_.front()->request;
  const bool takes_items = region::arg::Count::belongs_to(request.op) || request.op == Op::del;
  if (takes_items && !takes_pops_ && pushed_.contains(request.key)) return false;
  // The coordinator cannot tell two transactions apart, and would take a delete in one and a push in the
  // other for the replacement of a list (rule 68).
  const auto is_deleted = [this](KeyView key) { return deleted_.contains(key); };
  if (!deleted_.empty() && std::ranges::any_of(keys_if_any_command(request, may_add_to_list), is_deleted))
    return false;
  // A bundle has one report of effects, which belongs to its only transaction.
  if (transaction_ != nullptr && region::is_transaction(request.op) &&
      (region::arg::ReportsEffects::of(request) ||
       flags_in_bundle(request) != flags_in_bundle(transaction_->request) ||
       !std::ranges::equal(texts_of(request), texts_of(transaction_->request))))
    return false;
  return rights_of(asked) == rights_ && request.r == first.r && request.w == first.w &&
         request.on_behind == first.on_behind && request.seen.size() == first.seen.size();
}

bool Bundle::try_add(const Asked& asked) {
  const Request& request = asked.request;
  bytes_ += region::bytes_of(request);
  items_ += region::info_of(request.op).site == region::OpSite::value ? request.args.size() : kItemsOfProgram;
  if (bytes_ > kBundleBytesMax || items_ > kBundleItemsMax || !can_be_bundled(request) ||
      (!members_.empty() && !fits_beside_others(asked)))
    return false;
  if (transaction_ == nullptr && region::is_transaction(request.op)) transaction_ = &asked;
  if (region::has_trait(request.op, region::op_table::kAddsItems) || request.op == Op::xadd)
    pushed_.insert(request.key);
  for (const KeyView key : keys_if_any_command(request, may_clear_list)) deleted_.insert(key);
  if (members_.empty()) rights_ = rights_of(asked);
  members_.push_back(&asked);
  return true;
}

// The bundle names the key of its first write, because its update has a section for that key in any case.
Asked Bundle::encode(bool shares_sources) const {
  const Asked& first = *members_.front();
  GroupCall call(first.request.key, false);
  Request& bundle = call.request;
  bundle.r = first.request.r;
  bundle.w = first.request.w;
  bundle.on_behind = first.request.on_behind;
  bundle.session = bundle.by_user = true;
  region::use_group(bundle, rights_);
  std::unordered_set<KeyView, KeyHash, KeyEqual> named;
  for (const Asked* member : members_) {
    const Request& request = member->request;
    if (region::is_transaction(request.op))
      bundle.value += request.value;
    else if (shares_sources && region::arg::SourceIndex::belongs_to(request.op) &&
             region::is_worth_omitting(value_or_source(request)))
      call.add(with_source_in(bundle, request));
    else
      call.add(request);
    if (!region::uses_group(request)) region::declare_key(bundle, request.key);
    for (const region::DeclaredKey& declared : region::declared_keys_of(request))
      if (!declared.key.empty() && named.insert(declared.key).second)
        region::declare_key(bundle, declared.key);
    if (!region::reads_key(request.op) && std::exchange(bundle.op, Op::transaction) != Op::transaction)
      bundle.key = request.key;
    bundle.deadline_ms = std::max(bundle.deadline_ms, timeout_in_bundle(request));
    region::join(bundle.seen, request.seen);
  }
  if (transaction_ != nullptr) {
    std::ranges::copy(texts_of(transaction_->request), std::back_inserter(bundle.args));
    bundle.amount = flags_in_bundle(transaction_->request);
  }
  region::arg::IsBundle::set(bundle, true);
  return {first.slot, first.number, std::move(bundle), region::kNodeItself};
}

std::vector<Response> Bundle::split(const std::list<Asked>& members, Response&& response) {
  std::vector<Response> responses;
  responses.reserve(members.size());
  std::span<Bytes> replies(response.values);
  for (const Asked& member : members) {
    if (response.outcome != region::Outcome::done) {
      responses.push_back(response);
      if (region::reads_key(member.request.op)) responses.back().outcome = region::Outcome::rejected;
    } else if (const size_t count = replies_to(member.request);
               count > replies.size() || !response.value.empty()) {
      responses.push_back(unreadable_reply());
    } else {
      responses.push_back(response_of_member(member.request, replies.first(count), response));
      replies = replies.subspan(count);
    }
  }
  return responses;
}

}  // namespace atolldb::resp
