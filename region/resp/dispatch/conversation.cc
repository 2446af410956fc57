#include "region/resp/dispatch/conversation.h"

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/render.h"

namespace atolldb::resp {

void Conversation::run(Task<>&& task) {
  task_.emplace(std::move(task));
  task_->begin();
}

namespace {

constexpr size_t kApartBytes = 80;  // the memory overhead of a value in a vector or a tree
constexpr size_t kValueHeaderBytesMax = 24;

// Most requests are sent without keeping a copy of their key, so their error names the command's first key.
[[gnu::cold]] Response with_first_key(Response refusal, const std::vector<Bytes>& words) {
  if (const Command* command = words.empty() ? nullptr : find_command(words.front())) {
    const std::vector<BytesView> views(words.begin(), words.end()), keys = keys_of(*command, views);
    if (!keys.empty()) region::name_key_in(refusal.message, keys.front());
  }
  return refusal;
}

}  // namespace

void Conversation::keep(size_t bytes, size_t values) {
  kept_bytes_ += bytes;
  kept_ += bytes + values * kApartBytes;
}

void Conversation::release(size_t bytes, size_t values) {
  kept_bytes_ -= bytes;
  kept_ -= bytes + values * kApartBytes;
}

void Conversation::keep(const region::Response& answer) {
  keep(bytes_of_values(answer), answer.values.size());
}

void Conversation::begin(std::vector<region::Request>&& requests) {
  asked_ = std::move(requests);
  ++questions_;
  answers_.clear();
  answers_.resize(asked_.size());
  sent_ = answered_ = 0;
  answer_bytes_ = kept_bytes_;
  hold_.shrink_to(command_bytes_ + kept_);
}

std::vector<Conversation::Asked> Conversation::take_asked() {
  if (nested_ != nullptr) return nested_->take_asked();
  std::vector<Asked> out;
  for (; sent_ < asked_.size() && sent_ - answered_ < asked_at_once; ++sent_) {
    out.push_back({static_cast<uint32_t>(sent_), std::move(asked_[sent_])});
    if (!names_databases) out.back().request.key.move_to(database);
    // A command that collects pages keeps their key for the error of bound().
    if (kept_ > 0) asked_[sent_].key = out.back().request.key;
  }
  return out;
}

void Conversation::answer(uint32_t number, region::Response&& response) {
  if (response.behind) behind = response.behind;
  if (nested_ != nullptr) {
    note_nested_(response);
    nested_->answer(number, std::move(response));
    if (!nested_->done()) return;
    nested_ = nullptr;
    return asking_.resume();
  }
  const bool is_first_round = std::exchange(pause_, Pause::none) == Pause::none && questions_ == 1;
  if (!left_out.empty() && asked_[number].op == region::Op::keys) remove_left_out(asked_[number], response);
  if (region::reads_key(asked_[number].op)) bound(asked_[number], response);
  if (counts_lookups && is_first_round) count_lookup(reply.lookups(database), asked_[number].op, response);
  if (paging_ && ask_next_page(response)) return;
  answers_[number] = std::move(response);
  if (++answered_ < asked_.size()) return;
  asked_.clear();
  sent_ = answered_ = 0;
  asking_.resume();
}

// Returns false after the last page, which then gets the values of all pages.
bool Conversation::ask_next_page(Response& page) {
  keep(page);
  GroupCall* const call = paging_->call;
  if (call != nullptr && !call->take(page))
    page = region::uncertain(Errc::corrupt, kReplyLost + page.message);
  std::ranges::move(page.values, std::back_inserter(paging_->values));
  if (page.outcome != region::Outcome::done || page.value.empty()) {
    page.values = std::move(paging_->values);
    paging_.reset();
    return false;
  }
  // The cursor of a range is in `value`, and any other cursor is the first argument.
  Request& next = paging_->next;
  if (next.args.empty()) next.args.emplace_back();
  (next.op == Op::lrange || next.op == Op::zrange ? next.value : next.args.front()) = std::move(page.value);
  begin({call != nullptr ? call->next_request() : next});
  return true;
}

// Keys and their types alternate in a page.
void Conversation::remove_left_out(const region::Request& request, region::Response& page) const {
  const uint8_t of_page = names_databases ? request.key.database() : database;
  std::vector<Bytes> all = std::exchange(page.values, {});
  for (size_t i = 0; i + 1 < all.size(); i += 2) {
    if (std::ranges::binary_search(left_out, KeyView(all[i], of_page), KeyLess())) continue;
    page.values.push_back(std::move(all[i]));
    page.values.push_back(std::move(all[i + 1]));
  }
}

std::string Conversation::why_too_large() const {
  return "the values that this command reads are larger than " + std::to_string(read_bytes_max() >> 20) +
         " MiB together, or too many for " + std::to_string(held_bytes_max() >> 20) +
         " MiB of memory; read fewer at once";
}

bool Conversation::refuse_to_keep(size_t values, BytesView key) {
  if (values <= held_bytes_max() / kApartBytes) return false;
  reply.error(Failure(ErrorCode::too_large, region::with_key_named(why_too_large(), key)));
  return true;
}

bool Conversation::try_hold(size_t bytes) {
  constexpr size_t kSmallResultBytesMax = 1U << 20;
  Room* const room = hold_.room();
  if (!stores_result || kept_ <= kSmallResultBytesMax || reserve_ || is_at_coordinator() || room == nullptr ||
      !room->is_half_full())
    return hold_.grow(bytes);
  // The command restarts as a transaction first, because a later restart would lose the reserve.
  want_isolation();
  if (isolation != Isolation::never) return hold_.grow(bytes);
  reserve_ = room->try_take_reserve();
  if (!reserve_) return false;
  Hold moved(*reserve_);
  if (!moved.grow(hold_.bytes() + bytes)) return false;
  hold_ = std::move(moved);
  return true;
}

void Conversation::bound(const region::Request& request, region::Response& response) {
  const size_t bytes = bytes_of_values(response), held = bytes + response.values.size() * kApartBytes;
  answer_bytes_ += bytes;
  // The reply of a group has a header for each value, which is no part of the limit.
  const size_t header_bytes = attempt == Attempt::each_group ? kValueHeaderBytesMax * words.size() : 0;
  if (answer_bytes_ > limit_of(SizeLimit::read_bytes, read_bytes_max()) + header_bytes ||
      hold_.bytes() - command_bytes_ + held > held_bytes_max()) {
    response = region::rejected(Errc::too_large, why_too_large());
    has_read_too_much_ = true;
    size_error_lacks_key_ = kept_ == 0 || request.key.bytes().empty();
    if (!size_error_lacks_key_) region::name_key_in(response.message, request.key.bytes());
  } else if (!try_hold(held)) {
    response = region::rejected(
        Errc::busy, "this node's buffer for values that commands are reading is full; try again soon");
  }
  // Assigning a refusal empties the value, but does not free its memory.
  if (response.outcome != region::Outcome::done) response.value.shrink_to_fit();
}

bool Conversation::failed(const region::Response& response) {
  if (response.outcome == region::Outcome::done) return false;
  if (response.code == Errc::too_large && size_error_lacks_key_)
    render_failure(reply, with_first_key(response, command_));
  else
    render_failure(reply, response);
  return true;
}

bool Conversation::any_failed(const std::vector<region::Response>& responses) {
  // An unknown outcome takes precedence over a rejection, because that request may have taken effect.
  const auto worst = std::max_element(responses.begin(), responses.end(), [](const auto& a, const auto& b) {
    return static_cast<int>(a.outcome) < static_cast<int>(b.outcome);
  });
  return worst != responses.end() && failed(*worst);
}

bool Conversation::any_write_failed(const std::vector<region::Response>& responses, bool some_done_before) {
  const auto is_done = [](const auto& one) { return one.outcome == region::Outcome::done; };
  const auto done = std::count_if(responses.begin(), responses.end(),
                                  [&](const auto& one) { return is_done(one) && one.number != 0; });
  const auto failed = std::find_if_not(responses.begin(), responses.end(), is_done);
  if (failed == responses.end() || has_draft() || (done == 0 && !some_done_before))
    return any_failed(responses);
  const std::string partly = "done for " + std::to_string(done) + " of " + std::to_string(responses.size());
  return this->failed(
      region::uncertain(failed->code, partly + " keys, and not for others: " + failed->message));
}

}  // namespace atolldb::resp
