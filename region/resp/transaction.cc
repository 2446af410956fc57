#include "region/resp/transaction.h"

#include <algorithm>
#include <array>
#include <utility>

#include "region/resp/command.h"

namespace atolldb::resp {

namespace {
constexpr size_t kCommandBytes = 64;  // beside its words

// Errors of the node and its region, and not of the command.
constexpr std::array<BytesView, 5> kNotDone = {"UNAVAILABLE", "BUSY", "FULL", "BEHIND", "TIMEOUT"};
constexpr BytesView kNobodyKnows = "UNKNOWN";
}  // namespace

std::string Transaction::queue(const std::vector<BytesView>& words) {
  size_t bytes = kCommandBytes;
  for (const BytesView word : words) bytes += sizeof(Bytes) + word.size();
  if (refused_) return {};  // it will never be asked for
  const bool too_large = hold_.bytes() + bytes > kBytesMax;
  if (!too_large && hold_.grow(bytes)) {
    commands_.emplace_back(words.begin(), words.end());
    return {};
  }
  refuse();
  return too_large ? kTooLarge + std::string("the commands between MULTI and EXEC have more than ") +
                         std::to_string(kBytesMax >> 20) + " MiB together"
                   : "BUSY commands between MULTI and EXEC fill this node's memory for them; try again soon";
}

void Transaction::refuse() {
  refused_ = true;
  commands_ = {};
  hold_.shrink_to(0);
}

std::vector<BytesView> Transaction::begin_next() {
  const std::vector<Bytes>& words = commands_[begun_++];
  return {words.begin(), words.end()};
}

bool Transaction::next_is_alike() const {
  return begun_ > 0 && !ended() && lower(commands_[begun_].front()) == lower(commands_[begun_ - 1].front());
}

void Transaction::note_reply(BytesView text) {
  ++answered_;
  if (!text.starts_with('-')) return;
  const BytesView code = text.substr(1, text.find(' ') - 1);
  const bool not_done = std::ranges::find(kNotDone, code) != kNotDone.end();
  if (not_done) ++not_done_;
  if (stopped_by_.empty() && (not_done || code == kNobodyKnows))
    stopped_by_ = text.substr(1, text.find('\r') - 1);
}

}  // namespace atolldb::resp
