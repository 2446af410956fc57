#pragma once
// The ZeroMQ side of the client: one DEALER a link, opened afresh after every loss so that nothing of an old
// connection is sent on a new one (ZeroMQ would keep and repeat it). A link is up when its handshake is
// complete, and down as soon as the connection is closed or refused; a monitor socket tells.
//
// Host names are looked up elsewhere: ZeroMQ would ask for them on the thread that serves all links. While a
// name does not resolve, a link uses the address at which that name has last worked. Another server may have
// that address by now. The handshake of a client with a key rules that out, and otherwise the owner has to.
//
// One thread owns it.

#include <poll.h>

#include <cstdint>
#include <string>
#include <vector>

#include "client/client_key.h"
#include "client/core.h"
#include "crdt/base/bytes.h"
#include "crdt/base/time.h"
#include "topology/resolver.h"
#include "topology/tcp_progress.h"
#include "topology/topology.h"
#include "topology/zmq_calls.h"

namespace atolldb::client {

class Links {
 public:
  class Handler {
   public:
    virtual ~Handler() = default;
    virtual void on_up(LinkId link) = 0;
    // Errc::forbidden: the node refuses the client's key.
    virtual void on_down(LinkId link, const Error& why) = 0;
    virtual void on_frame(LinkId link, BytesView frame) = 0;
    virtual void on_writable(LinkId link) = 0;  // what was stuck has left
  };

  Links(zmq::context_t& zmq_context, size_t count, ClientKey key = {});
  ~Links();

  // More nodes are known.
  void grow(size_t count) { links_.resize(count); }

  // Requires: closed. on_up or on_down follows from poll(). `address`: for clients without a key; those with
  // one connect above it. `node_key`: the node's public key, which only they need.
  void open(LinkId link, const topology::Address& address, const std::string& node_key = {});
  // Returns whether the link has reached a last working address, and nothing has proved who listens there.
  bool is_unproven(LinkId link) const { return links_[link.index].is_unproven; }
  void note_proven(LinkId link) { links_[link.index].is_unproven = false; }
  // Returns why the open link uses a last working address, or an empty string.
  const std::string& lookup_fault(LinkId link) const { return links_[link.index].lookup_fault; }
  // Closes without an on_down.
  void close(LinkId link);
  // Keeps the frame when ZeroMQ has no room now; on_writable follows. Requires: open and not stuck.
  void send(LinkId link, Bytes&& frame);
  bool stuck(LinkId link) const;
  // Whether a link that is down had made a TCP connection.
  bool had_connected(LinkId link) const { return links_[link.index].connected; }
  // The links over which a part of a large frame has crossed since the last call. ZeroMQ shows only whole
  // frames.
  std::vector<LinkId> take_progress();

  // Waits until something happens, `wake_fd` is readable or `timeout` has passed, and hands out all that has
  // arrived. True: `wake_fd` is readable.
  bool poll(int wake_fd, Duration timeout, Handler& handler);

 private:
  // The resolver keeps an entry for each tag, so a link keeps its tag until its address changes.
  struct Lookup {
    std::string address;
    uint64_t tag = 0;
  };
  struct Link {
    uint64_t opening = 0;  // numbers the calls of open()
    Lookup lookup;         // close() keeps this value
    bool awaits_address = false;
    bool is_unproven = false;
    std::string lookup_fault;
    zmq::socket_t dealer, monitor;
    int dealer_fd = -1, monitor_fd = -1;
    bool news = true;                // the dealer may have some that its descriptor does not tell of
    int tcp_fd = -1;                 // owned by ZeroMQ, and only asked for its counters
    topology::TcpProgress progress;  // at the last take_progress()
    bool framed = true;              // a whole frame has arrived since then
    bool connected = false;          // close() sets this value
    Bytes stuck;
    std::string node_key;
    std::string failed;  // open() did not succeed; reported by the next poll()
  };

  void connect(LinkId id, const sockaddr_storage& address);
  std::string try_to_connect(Link& link, const std::string& endpoint);
  void take_addresses();
  bool look(LinkId id, Handler& handler);
  bool read_frames(LinkId id, Handler& handler);
  void read_monitor(LinkId id, Handler& handler);
  void lose(LinkId id, const Error& why, Handler& handler);
  Status sign_in(Link& link) const;
  Error meaning(int event) const;

  zmq::context_t& context_;
  const ClientKey key_;
  topology::WorkingAddresses working_;
  topology::Resolver resolver_{topology::find_address, &working_};
  std::vector<Link> links_;
  std::vector<uint32_t> open_;    // links with sockets, or that wait for their address
  std::vector<uint32_t> opened_;  // since the last poll()
  std::vector<uint32_t> polled_;
  std::vector<pollfd> fds_;
  uint64_t openings_ = 0;  // names the monitors' endpoints, too
};

}  // namespace atolldb::client
