#include "tests/sim/commit/redis_batch.h"

#include <algorithm>
#include <string>

namespace atolldb::sim {
namespace {

struct ParsedReply {
  char type = 0;
  bool is_null = false;
  Bytes text = {};
  std::vector<ParsedReply> items = {};

  bool is_error() const { return type == '-'; }
  std::vector<Bytes> strings() const {
    std::vector<Bytes> all;
    if (type != '*' && !is_null) all.push_back(text);
    for (const ParsedReply& item : items)
      if (!item.is_null) all.push_back(item.text);
    return all;
  }
};

ParsedReply take_reply(BytesView& rest) {
  const size_t end = rest.find("\r\n");
  ParsedReply reply{.type = rest.front(), .text = Bytes(rest.substr(1, end - 1))};
  rest.remove_prefix(end + 2);
  if (reply.type != '$' && reply.type != '*') return reply;
  reply.is_null = reply.text == "-1";
  const size_t size = reply.is_null ? 0 : std::stoul(reply.text);
  while (reply.type == '*' && reply.items.size() < size) reply.items.push_back(take_reply(rest));
  if (reply.type == '*' || reply.is_null) return reply;
  reply.text = rest.substr(0, size);
  rest.remove_prefix(size + 2);
  return reply;
}

region::Outcome outcome_of_reply(const ParsedReply& reply) {
  if (reply.is_error())
    return reply.text.starts_with("UNKNOWN") ? region::Outcome::unknown : region::Outcome::rejected;
  if (reply.type == '*' && reply.is_null) return region::Outcome::rejected;
  return std::ranges::any_of(reply.items, &ParsedReply::is_error) ? region::Outcome::unknown
                                                                  : region::Outcome::done;
}

}  // namespace

void RedisBatch::append(const std::vector<Bytes>& words) {
  bytes_ += "*" + std::to_string(words.size()) + "\r\n";
  for (const Bytes& word : words) bytes_ += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  ++commands_;
}

void RedisBatch::add(const Bytes& command, const Key& key, const std::vector<Bytes>& rest) {
  if (key.database() != database_) append({"SELECT", std::to_string(key.database())});
  database_ = key.database();
  std::vector<Bytes> words{command, key.bytes()};
  words.insert(words.end(), rest.begin(), rest.end());
  append(words);
}

void RedisBatch::add_read(const Bytes& command, const Key& key, const std::vector<Bytes>& rest) {
  add(command, key, rest);
  reads_[commands_ - 1] = key.bytes();
}

void RedisBatch::begin_transaction() {
  multi_at_ = commands_;
  append({"MULTI"});
}

Bytes RedisBatch::bytes() const { return multi_at_ ? bytes_ + "EXEC\r\n" : bytes_; }

RedisBatch::Result RedisBatch::interpret(BytesView replies) const {
  std::vector<ParsedReply> all;
  while (!replies.empty()) all.push_back(take_reply(replies));
  if (all.size() != commands_ + (multi_at_ ? 1 : 0)) return {};
  Result result{outcome_of_reply(all.back())};
  if (result.outcome != region::Outcome::done) return result;
  const bool has_errors = std::ranges::any_of(all, &ParsedReply::is_error);
  for (const auto& [at, key] : reads_)
    if (multi_at_ && at > *multi_at_)
      result.reads[key] = all.back().items.at(at - *multi_at_ - 1).strings();
    else if (!has_errors)
      result.reads[key] = all[at].strings();
  return result;
}

}  // namespace atolldb::sim
