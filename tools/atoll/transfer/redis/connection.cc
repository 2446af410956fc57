#include "tools/atoll/transfer/redis/connection.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "crdt/base/printable.h"
#include "crdt/base/reply_head.h"
#include "tools/atoll/base/clock.h"

namespace atolldb::tools::migration {
namespace {

// A server that serializes a key of a gigabyte is silent for many seconds.
constexpr Duration kSilenceLimit = Duration::seconds(60);
constexpr size_t kReplyLineBytesMax = 64u << 10, kShownReplyBytesMax = 200;
constexpr int kReplyDepthMax = 8;

bool begins_with_any(BytesView text, std::initializer_list<BytesView> beginnings) {
  return std::ranges::any_of(beginnings, [text](BytesView beginning) { return text.starts_with(beginning); });
}

}  // namespace

Result<Connection> Connection::open(const Address& address) {
  auto socket = Socket::connect(address);
  if (!socket) return socket.error();
  Connection connection(std::move(*socket), address.text());
  if (Status greeted = connection.greet(address); !greeted) return greeted.error();
  connection.patience_ = kSilenceLimit;
  return connection;
}

// The name is only a courtesy to the server's operator, so the user need not have the right to set it.
Status Connection::greet(const Address& address) {
  if (address.password && !address.user.empty()) queue({"AUTH", address.user, *address.password});
  if (address.password && address.user.empty()) queue({"AUTH", *address.password});
  auto replies = run();
  if (replies) {
    queue({"CLIENT", "SETNAME", "atoll-" + address.command});
    replies = run();
    if (replies || replies.error().code == Errc::refused) return ok();
  }
  Error error = replies.error();
  if (error.code == Errc::unavailable && !address.host.empty() && socket_.is_broken())
    error.message += address.uses_tls ? "; a server that requires a client certificate needs --cert"
                                      : "; a server with TLS needs rediss:// instead of redis://";
  return error;
}

void Connection::queue_words(std::span<const BytesView> words) {
  output_ += "*" + std::to_string(words.size()) + "\r\n";
  for (const BytesView word : words)
    output_.append("$").append(std::to_string(word.size())).append("\r\n").append(word).append("\r\n");
  queued_.emplace_back(*words.begin());
}

Result<std::vector<Reply>> Connection::run() {
  const std::vector<std::string> commands = std::exchange(queued_, {});
  if (Status sent = socket_.send(std::exchange(output_, {}), patience_); !sent) return sent.error();
  std::vector<Reply> replies;
  std::optional<Error> refused;
  while (replies.size() < commands.size()) {
    auto reply = read(0);
    if (!reply) return refused.value_or(reply.error());
    if (reply->type == Reply::Type::error && !refused)
      refused = refusal(commands[replies.size()], reply->text);
    if (reply->type != Reply::Type::push)
      replies.push_back(std::move(*reply));
    else if (on_push_)
      on_push_(std::move(*reply));
  }
  if (refused) return *refused;
  return replies;
}

Result<Reply> Connection::call(std::initializer_list<BytesView> words) {
  queue(words);
  auto replies = run();
  if (!replies) return replies.error();
  return std::move(replies->back());
}

Status Connection::listen(Duration time) {
  for (const Instant until = monotonic_now() + time; monotonic_now() < until;) {
    if (used_ == input_.size()) {
      input_.erase(0, std::exchange(used_, 0));
      const auto arrived = socket_.receive(input_, until - monotonic_now());
      if (!arrived || !*arrived) return arrived ? ok() : arrived.error();
    }
    auto reply = read(0);
    if (!reply) return reply.error();
    if (reply->type != Reply::Type::push) return strange(reply->text);
    on_push_(std::move(*reply));
  }
  return ok();
}

Error Connection::refusal(const std::string& command, const Bytes& text) const {
  const std::string message =
      peer_ + " has refused " + command + ": " + printable(utf8_beginning(text, kShownReplyBytesMax));
  if (begins_with_any(text, {"LOADING", "BUSY", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN", "ERR max number"}))
    return {Errc::unavailable, message};
  if (text.starts_with("READONLY")) return {Errc::behind, message};
  // Atoll's reply to another cluster's session token has no code of its own.
  if (text.starts_with("ERR token:") && text.find("no node of this cluster has made") != Bytes::npos)
    return {Errc::corrupt, message};
  if (text.starts_with("NOAUTH"))
    return {Errc::forbidden,
            peer_ + " requires a password: pass it with --password-from FILE, or in the URL"};
  if (begins_with_any(text, {"MOVED", "ASK"}))
    return {Errc::behind, "a slot of the Redis Cluster " +
                              std::string(text.starts_with("ASK") ? "is moving" : "has moved") +
                              " away from " + peer_ +
                              " (`redis-cli --cluster check` shows unfinished moves)"};
  return {command == "AUTH" || text.starts_with("DENIED") ? Errc::forbidden : Errc::refused, message};
}

Error Connection::strange(BytesView found) const {
  return {Errc::invalid, "found \"" + printable(utf8_beginning(found, 40)) + "\" in a reply from " + peer_ +
                             ", expected the Redis protocol"};
}

Status Connection::receive_more() {
  input_.erase(0, std::exchange(used_, 0));
  const auto arrived = socket_.receive(input_, patience_);
  has_broken_ = !arrived;
  if (!arrived) return arrived.error();
  if (*arrived) return ok();
  return {Errc::unavailable,
          peer_ + " has not answered for " + std::to_string(patience_.as_millis() / 1000) + " s"};
}

Result<Bytes> Connection::read_line() {
  for (;;) {
    const BytesView rest = BytesView(input_).substr(used_);
    if (const size_t end = rest.find("\r\n"); end != BytesView::npos) {
      used_ += end + 2;
      return Bytes(rest.substr(0, end));
    }
    if (rest.size() > kReplyLineBytesMax) return strange(rest);
    if (Status received = receive_more(); !received) return received.error();
  }
}

// The string grows as its bytes arrive, so an absurd size allocates nothing.
Status Connection::read_bulk(uint64_t size, Bytes& out) {
  while (out.size() < size) {
    if (Status received = used_ < input_.size() ? ok() : receive_more(); !received) return received;
    const BytesView part = BytesView(input_).substr(used_, size - out.size());
    out.append(part);
    used_ += part.size();
  }
  const auto end = read_line();
  if (!end) return end.error();
  return end->empty() ? ok() : strange(*end);
}

Result<Reply> Connection::read(int depth) {
  const auto line = read_line();
  if (!line) return line.error();
  const std::optional<ReplyHead> head = parse_reply_head(*line);
  if (!head || depth > kReplyDepthMax) return strange(*line);
  if (head->type == RedisValue::Type::null) return Reply{};
  Reply reply{head->type == RedisValue::Type::error ? Reply::Type::error : Reply::Type::text,
              Bytes(head->text)};
  if (head->type >= RedisValue::Type::array)
    reply.type = line->front() == '>' ? Reply::Type::push : Reply::Type::array;
  if (Status got = head->bytes ? read_bulk(*head->bytes, reply.text) : ok(); !got) return got.error();
  reply.text.erase(0, head->prefix);
  for (size_t left = head->items; left > 0; --left) {
    auto item = read(depth + 1);
    if (!item) return item;
    reply.items.push_back(std::move(*item));
  }
  return reply;
}

Result<Info> ask_info_once(const Address& address, BytesView section) {
  auto connection = Connection::open(address);
  if (!connection) return connection.error();
  const auto reply = connection->call({"INFO", section});
  if (!reply) return reply.error();
  return Info(reply->text);
}

Error strange_reply(const Address& address, const char* command) {
  return {Errc::invalid, address.text() + " has answered " + command + " differently than Redis does"};
}

}  // namespace atolldb::tools::migration
