#include "region/services/pubsub/script_messages.h"

#include <utility>

#include "crdt/encoding/fields.h"
#include "region/request/arguments.h"
#include "region/request/request_transaction.h"

namespace atolldb::pubsub {

namespace {
std::span<const Bytes> without_sender(const region::Request& request) {
  return std::span(request.args).first(request.args.size() - (region::names_sender(request) ? 1 : 0));
}
}  // namespace

Grant::Grant(const std::vector<region::KeyPattern>& channels) {
  crdt::Writer writer(list_);
  for (const region::KeyPattern& pattern : channels) {
    writer.bin(pattern.text);
    writer.boolean(pattern.all_that_begin_so);
  }
}

Grant Grant::anywhere() {
  Grant grant;
  grant.is_anywhere_ = true;
  return grant;
}

Grant Grant::of(const region::Request& request) {
  Grant grant;
  grant.reports_reads = region::arg::ReportsReads::of(request);
  grant.is_anywhere_ = region::arg::PublishesAnywhere::of(request);
  const std::span<const Bytes> args = without_sender(request);
  if (arguments_of(request).size() != args.size()) grant.list_ = args.back();
  return grant;
}

void Grant::add_to(region::Request& request) const {
  region::arg::ReportsReads::set(request, reports_reads);
  region::arg::PublishesAnywhere::set(request, is_anywhere_);
  region::arg::PublishesWhereListed::set(request, !list_.empty());
  if (!list_.empty()) request.args.push_back(list_);
}

// A nil and the rules stand before the channels.
void Grant::restrict_commands(BytesView rules) {
  if (rules.empty()) return;
  Bytes head;
  crdt::Writer writer(head);
  writer.nil();
  writer.bin(rules);
  list_.insert(0, head);
}

BytesView Grant::command_rules_of(const region::Request& request) {
  if (!region::arg::PublishesWhereListed::of(request) || without_sender(request).empty()) return {};
  crdt::Reader reader(without_sender(request).back());
  return reader.try_nil() ? reader.bin() : BytesView();
}

bool Grant::allows(BytesView channel) const {
  if (region::is_sentinel_channel(channel)) return false;
  crdt::Reader reader(list_);
  if (reader.try_nil()) reader.bin();
  while (reader.ok() && !reader.at_end()) {
    const BytesView text = reader.bin();
    const bool is_prefix = reader.boolean();
    if (reader.ok() && (is_prefix ? channel.starts_with(text) : channel == text)) return true;
  }
  return is_anywhere_;
}

UndeclaredReads::UndeclaredReads(const region::Request& script) {
  // The client's node tracks the declared keys only in the database in which the script has begun.
  const uint8_t first = region::arg::FirstDatabasePlusOne::of(script);
  if (first != 0 && first - 1 != script.key.database()) return;
  if (!region::uses_group(script)) known_.insert(script.key.bytes());
  for (const region::DeclaredKey& declared : region::declared_keys_of(script))
    known_.emplace(declared.key.bytes());
}

void UndeclaredReads::note(BytesView key) {
  if (list_.size() <= kListBytesMax && known_.emplace(key).second) crdt::Writer(list_).bin(key);
}

void UndeclaredReads::add_notice_to(std::vector<Message>& messages) const {
  if (!list_.empty())
    messages.push_back({Kind::pattern, "reads", list_.size() > kListBytesMax ? Bytes() : list_});
}

std::vector<std::optional<Bytes>> UndeclaredReads::keys_in(const Message& notice) {
  std::vector<std::optional<Bytes>> keys;
  crdt::Reader reader(notice.payload);
  while (reader.ok() && !reader.at_end()) keys.emplace_back(reader.bin());
  if (keys.empty() || !reader.ok()) keys.emplace_back();
  return keys;
}

std::span<const Bytes> arguments_of(const region::Request& request) {
  const std::span<const Bytes> args = without_sender(request);
  const bool has_list = region::arg::PublishesWhereListed::of(request) && !args.empty();
  return args.first(args.size() - (has_list ? 1 : 0));
}

void put_messages_before(Bytes& reply, std::vector<Message>&& messages) {
  if (messages.empty()) return;
  Bytes whole(1, '>');
  crdt::FieldsOut out(whole);
  out(std::exchange(messages, {}));
  reply = std::move(whole.append(reply));
}

std::vector<Message> take_messages(Bytes& reply) {
  std::vector<Message> messages;
  if (!has_messages(reply)) return messages;
  crdt::Reader reader(BytesView(reply).substr(1));
  crdt::FieldsIn in(reader, 0);
  in(messages);
  if (reader.ok() && !reader.at_end()) {
    reply = Bytes(reader.rest());
    return messages;
  }
  reply = "-UNKNOWN the script has run, but its messages and its reply cannot be read\r\n";
  return {};
}

}  // namespace atolldb::pubsub
