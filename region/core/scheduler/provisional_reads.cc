#include "region/core/scheduler/provisional_reads.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "region/core/operations/reads.h"
#include "region/request/refusals.h"

namespace atolldb::region {

Status ProvisionalReads::repeat(GroupDraft& draft, const crdt::Delta* update, TransactionCommands& commands,
                                std::vector<Bytes>& replies) {
  std::ranges::sort(reads_, KeyLess(), [](const Read& read) { return KeyView(read.request.key); });
  const Key* key = nullptr;
  std::unique_ptr<crdt::Draft> merged;
  for (const auto& [request, reply] : reads_) {
    if (key == nullptr || *key != request.key) merged = draft.preview(request.key, update);
    key = &request.key;
    Response response = read_value(merged->data(), request);
    if (response.outcome != Outcome::done) return error_with_cause(response);
    replies.at(reply) = commands.rewrite_reply(reply, std::move(response));
  }
  return ok();
}

}  // namespace atolldb::region
