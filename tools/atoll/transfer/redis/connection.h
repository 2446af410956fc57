#pragma once
// An authenticated connection to a Redis server, which sends commands in pipelines. It speaks RESP2 and
// RESP3. Errc::unavailable means that the same commands may succeed later, on a new connection.
// Errc::behind means that a key is on another node of a Redis Cluster, or that a replica has refused a write.

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <span>
#include <string>
#include <vector>

#include "tools/atoll/transfer/redis/info.h"
#include "tools/atoll/transfer/redis/socket.h"

namespace atolldb::tools::migration {

struct Reply {
  enum class Type : uint8_t { null, text, error, array, push };

  Type type = Type::null;
  Bytes text;                // Numbers are text, too.
  std::vector<Reply> items;  // A map is an array of names and values.

  bool is_null() const { return type == Type::null; }
};

class Connection {
 public:
  static Result<Connection> open(const Address& address);

  void queue(std::initializer_list<BytesView> words) { queue_words(words); }
  void queue_words(std::span<const BytesView> words);
  // Sends the queued commands, and returns their replies. Fails if the server refuses any of the commands.
  Result<std::vector<Reply>> run();
  Result<Reply> call(std::initializer_list<BytesView> words);

  // Whether the connection has ended while a reply was awaited.
  bool has_broken() const { return has_broken_; }

  // The visitor receives the messages that the server pushes, during run() and listen().
  void on_push(std::function<void(Reply&&)> visit) { on_push_ = std::move(visit); }
  Status listen(Duration time);
  // Ends the waits of another thread.
  void shut_down() const { socket_.shut_down(); }

 private:
  Connection(Socket socket, std::string peer) : socket_(std::move(socket)), peer_(std::move(peer)) {}

  Status greet(const Address& address);
  Result<Reply> read(int depth);
  Result<Bytes> read_line();
  Status read_bulk(uint64_t size, Bytes& out);
  Status receive_more();
  Error refusal(const std::string& command, const Bytes& text) const;
  Error strange(BytesView found) const;

  Socket socket_;
  std::string peer_;
  Duration patience_ = Duration::seconds(10);
  Bytes output_, input_;
  size_t used_ = 0;                  // of the input
  std::vector<std::string> queued_;  // The names of the commands in the output.
  std::function<void(Reply&&)> on_push_;
  bool has_broken_ = false;
};

// Asks for a section of INFO on a connection of its own.
Result<Info> ask_info_once(const Address& address, BytesView section);
Error strange_reply(const Address& address, const char* command);

}  // namespace atolldb::tools::migration
