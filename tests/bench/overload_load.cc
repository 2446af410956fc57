// The load generator of overload.py. It offers SETs or GETs at a fixed rate, whatever the node answers, and
// prints the outcomes as JSON. A request that finds no free connection is not sent. The generator shares the
// processors with the nodes, so it sends requests in batches, and lets the kernel discard large replies.

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "tests/command_line.h"

namespace {

struct Options {
  uint32_t port = 0, connections = 1, batch = 1, keys = 1000, value_bytes = 0;
  double rate = 0, warm_seconds = 0, seconds = 1;
  std::string prefix = "key";
};

struct Connection {
  int fd = -1;
  std::string head;         // the batch without its last value, which all connections share
  size_t sent = 0;          // the bytes of the batch that have left
  bool is_blocked = false;  // The socket is watched for room.
  uint32_t awaited = 0;     // the number of missing replies
  std::string line;         // the first line of the arriving reply
  size_t to_discard = 0;    // the missing bytes of the arriving value
  double began = 0;
};

void require(bool holds, const char* call) {
  if (holds) return;
  std::perror(call);
  std::_Exit(1);
}

double clock_seconds() {
  return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count();
}

class Load {
 public:
  explicit Load(const Options& options) : options_(options), connections_(options.connections) {
    if (options.value_bytes > 0)
      value_ =
          "$" + std::to_string(options.value_bytes) + "\r\n" + std::string(options.value_bytes, 'v') + "\r\n";
    for (Connection& connection : connections_) open(connection);
  }

  void run() {
    const double began = now_ = clock_seconds();
    counts_from_ = began + options_.warm_seconds;
    std::array<epoll_event, 256> events{};
    for (uint64_t offered = 0; now_ < counts_from_ + options_.seconds;) {
      const auto due = static_cast<uint64_t>((now_ - began) * options_.rate);
      for (; options_.rate == 0 ? !free_.empty() : offered <= due; offered += options_.batch) offer_batch();
      const int count = epoll_wait(epoll_, events.data(), events.size(), 2);
      now_ = clock_seconds();
      for (int i = 0; i < count; ++i) {
        const epoll_event& event = events.at(static_cast<size_t>(i));
        Connection& connection = *static_cast<Connection*>(event.data.ptr);
        if ((event.events & EPOLLOUT) != 0) send(connection);
        if ((event.events & ~uint32_t{EPOLLOUT}) != 0) receive(connection);
      }
    }
  }

  // Each outcome is "done" or the code of an error.
  void print() {
    std::cout << R"({"sent": {"count": )" << sent_ << "}";
    for (auto& [outcome, waits] : waits_) {
      std::ranges::sort(waits);
      std::cout << ", \"" << outcome << R"(": {"count": )" << waits.size() << R"(, "median_s": )"
                << waits[waits.size() / 2] << R"(, "longest_s": )" << waits.back() << "}";
    }
    std::cout << "}\n";
  }

 private:
  void open(Connection& connection) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(static_cast<uint16_t>(options_.port));
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    connection.fd = socket(AF_INET, SOCK_STREAM, 0);
    require(connect(connection.fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0,
            "connect");
    const int on = 1;
    setsockopt(connection.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    watch(connection, EPOLL_CTL_ADD);
    free_.push_back(&connection);
  }

  void watch(Connection& connection, int how) const {
    epoll_event event{EPOLLIN | (connection.is_blocked ? uint32_t{EPOLLOUT} : 0), {.ptr = &connection}};
    require(epoll_ctl(epoll_, how, connection.fd, &event) == 0, "epoll_ctl");
  }

  void offer_batch() {
    if (free_.empty()) return;
    if (now_ >= counts_from_) sent_ += options_.batch;
    Connection& connection = *free_.back();
    free_.pop_back();
    connection.head.clear();
    for (uint32_t i = 0; i < options_.batch; ++i) {
      const std::string key = options_.prefix + std::to_string(next_key_++ % options_.keys);
      if (i > 0) connection.head += value_;
      connection.head += value_.empty() ? "*2\r\n$3\r\nGET\r\n$" : "*3\r\n$3\r\nSET\r\n$";
      connection.head.append(std::to_string(key.size())).append("\r\n").append(key).append("\r\n");
    }
    connection.sent = 0;
    connection.awaited = options_.batch;
    connection.began = now_;
    send(connection);
  }

  void send(Connection& connection) {
    const size_t of_head = std::min(connection.sent, connection.head.size()),
                 of_value = connection.sent - of_head;
    std::array<iovec, 2> parts{{{connection.head.data() + of_head, connection.head.size() - of_head},
                                {value_.data() + of_value, value_.size() - of_value}}};
    msghdr message{};
    message.msg_iov = parts.data();
    message.msg_iovlen = parts.size();
    const ssize_t sent = sendmsg(connection.fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
    require(sent >= 0 || errno == EAGAIN, "send");
    connection.sent += static_cast<size_t>(std::max<ssize_t>(sent, 0));
    if (connection.is_blocked == (connection.sent < connection.head.size() + value_.size())) return;
    connection.is_blocked = !connection.is_blocked;
    watch(connection, EPOLL_CTL_MOD);
  }

  void receive(Connection& connection) {
    const bool discards = connection.to_discard > 0;
    const ssize_t size = recv(connection.fd, input_.data(),
                              std::min(discards ? connection.to_discard : kReadBytes, input_.size()),
                              MSG_DONTWAIT | (discards ? MSG_TRUNC : 0));
    if (size < 0 && errno == EAGAIN) return;
    require(size > 0, "the node has closed a connection");
    for (std::string_view bytes(input_.data(), static_cast<size_t>(size)); !bytes.empty();)
      bytes.remove_prefix(connection.to_discard > 0 ? take_value(connection, bytes.size())
                                                    : take_line(connection, bytes));
  }

  // Both functions return the number of bytes that they have consumed.
  size_t take_value(Connection& connection, size_t available) {
    const size_t taken = std::min(available, connection.to_discard);
    connection.to_discard -= taken;
    if (connection.to_discard == 0) finish(connection, "done");
    return taken;
  }

  size_t take_line(Connection& connection, std::string_view bytes) {
    const size_t taken = std::min(bytes.find('\n'), bytes.size() - 1) + 1;
    std::string& line = connection.line.append(bytes.substr(0, taken));
    if (line.back() != '\n') return taken;
    if (line[0] == '+')
      finish(connection, "done");
    else if (line[0] == '-')
      finish(connection, line.substr(1, line.find_first_of(" \r") - 1));
    else if (line[1] == '-')
      finish(connection, "missing");
    else
      connection.to_discard = std::strtoull(line.c_str() + 1, nullptr, 10) + 2;
    line.clear();
    return taken;
  }

  // Errors other than BUSY also count during the warm-up.
  void finish(Connection& connection, const std::string& outcome) {
    if (now_ >= counts_from_ || (outcome != "done" && outcome != "BUSY"))
      waits_[outcome].push_back(static_cast<float>(now_ - connection.began));
    if (--connection.awaited == 0) free_.push_back(&connection);
  }

  static constexpr size_t kReadBytes = 16U << 10, kDiscardedBytes = 4U << 20;

  const Options options_;
  const int epoll_ = epoll_create1(0);
  std::vector<Connection> connections_;
  std::vector<Connection*> free_;
  std::string value_, input_ = std::string(kDiscardedBytes, '\0');
  std::map<std::string, std::vector<float>> waits_;
  uint64_t next_key_ = 0, sent_ = 0;
  double now_ = 0, counts_from_ = 0;
};

}  // namespace

int main(int argc, char** argv) {
  Options options;
  atolldb::CommandLine app("Offers SETs or GETs to a Redis port of this machine, and counts the outcomes");
  app.add("--port", options.port, "the port at 127.0.0.1").within(1, 65'535);
  app.add("--connections", options.connections, "the number of connections").positive();
  app.add("--batch", options.batch, "the requests that a connection sends at a time").positive();
  app.add("--prefix", options.prefix, "the start of each key, which a number follows");
  app.add("--keys", options.keys, "the number of keys").positive();
  app.add("--value-bytes", options.value_bytes, "the size of each written value; 0 sends GETs");
  app.add("--rate", options.rate, "requests a second; 0 keeps all connections busy");
  app.add("--warm-seconds", options.warm_seconds, "the time before the counting begins");
  app.add("--seconds", options.seconds, "the time for which outcomes are counted");
  if (const auto status = app.parse(argc, argv)) return *status;
  Load load(options);
  load.run();
  load.print();
}
