#include "region/resp/dispatch/portions.h"

#include <algorithm>

namespace atolldb::resp {
namespace {

using region::Outcome;

struct Kind {
  const char* name;
  Op op;
  size_t words_each;
};
constexpr Kind kKinds[] = {{"sadd", Op::sadd, 1},  {"srem", Op::srem, 1}, {"hset", Op::hset, 2},
                           {"hmset", Op::hset, 2}, {"hdel", Op::hdel, 1}, {"zrem", Op::zrem, 1}};

const Kind* kind_of(BytesView name) {
  const auto kind = std::ranges::find_if(kKinds, [&](const Kind& k) { return equals(name, k.name); });
  return kind == std::end(kKinds) ? nullptr : kind;
}

}  // namespace

bool comes_in_portions(const std::vector<BytesView>& words) {
  if (words.size() <= kElementsAtOnce + 2) return false;
  const Kind* kind = kind_of(words.front());
  return kind != nullptr && (words.size() - 2) % kind->words_each == 0 &&
         (words.size() - 2) / kind->words_each > kElementsAtOnce;
}

bool portion_failed(Conversation& c, Response& portion, size_t done_before) {
  if (portion.outcome != Outcome::done && done_before > 0 && !c.is_in_group) {
    portion.outcome = Outcome::unknown;  // The command as a whole has partly taken effect.
    portion.message = "the first " + std::to_string(done_before) + " are done, and then: " + portion.message;
  }
  return c.failed(portion);
}

std::string too_large_member(size_t bytes) {
  return kTooLarge + std::string("a member or field has ") + std::to_string(bytes) + " bytes; at most " +
         std::to_string(kElementBytesMax) + " are allowed";
}

Routine in_portions(Conversation& c, const Node&) {
  const Op op = kind_of(c.words.front())->op;
  const size_t words_each = kind_of(c.words.front())->words_each;
  const size_t step = portion_size(c) * words_each;
  for (size_t at = 2; at < c.words.size(); at += words_each)
    if (const size_t size = c.words[at].size(); size > kElementBytesMax) {
      c.reply.error(too_large_member(size));
      co_return;
    }
  int64_t count = 0;
  for (size_t at = 2; at < c.words.size(); at += step) {
    const auto first = c.words.from(at).begin();
    Request portion = request_of(op, c.words[1]);
    portion.args.assign(first, first + static_cast<ptrdiff_t>(std::min(step, c.words.size() - at)));
    Response done = co_await c.ask(std::move(portion));
    if (portion_failed(c, done, (at - 2) / words_each)) co_return;
    count += done.number;
  }
  if (equals(c.words.front(), "hmset"))
    c.reply.ok();
  else
    c.reply.integer(count);
}

}  // namespace atolldb::resp
