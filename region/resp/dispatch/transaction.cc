#include "region/resp/dispatch/transaction.h"

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

namespace {
constexpr size_t kCommandBytes = 64;  // beside its words
}  // namespace

uint8_t QueuedCommand::database_after(uint8_t before) const {
  const int64_t selected = command->control == Control::select ? parse_number(words[1]).value_or(-1) : -1;
  return selected >= 0 && selected < kDatabases ? static_cast<uint8_t>(selected) : before;
}

size_t Transaction::bytes_of(const std::vector<BytesView>& words) {
  size_t bytes = kCommandBytes;
  for (const BytesView word : words) bytes += sizeof(Bytes) + word.size();
  return bytes;
}

std::optional<Failure> Transaction::queue(const Command& command, const std::vector<BytesView>& words) {
  const size_t bytes = bytes_of(words);
  if (refused_) return {};  // it will never be asked for
  const bool too_large = hold_.bytes() + bytes > kBytesMax;
  if (!too_large && hold_.grow(bytes)) {
    commands_.push_back({&command, {words.begin(), words.end()}});
    return {};
  }
  refuse();
  return too_large
             ? Failure(ErrorCode::too_large, "the commands between MULTI and EXEC have more than " +
                                                 std::to_string(kBytesMax >> 20) + " MiB together" +
                                                 note_of_last_key(words))
             : Failure(ErrorCode::busy,
                       "commands between MULTI and EXEC fill this node's memory for them; try again soon");
}

void Transaction::refuse() {
  refused_ = true;
  commands_ = {};
  hold_.shrink_to(0);
}

}  // namespace atolldb::resp
