#pragma once
// What the TCP connections of clients have in common, whichever door of a node they came in by.

#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/time.h"

namespace atolldb::region {

// Answers leave at once, and a connection whose other end has gone without a word ends within two minutes: a
// machine that was switched off or fell asleep, a balancer that forgot it. What was sent and is not
// acknowledged, or finds no room at the other end, counts from its sending; a silent connection is asked once
// a minute, which also keeps the balancers and firewalls in between from forgetting it (the hastiest of them
// do after four).
//
// `fd`: a connected TCP socket, the caller's. What the system refuses stays as it is.
void set_client_socket_options(int fd);
// Of a connection between two nodes of a region: one whose host is gone is noticed within four seconds.
void set_ring_socket_options(int fd);

// When the kernel last transmitted data; long ago if it cannot tell. It wakes a writer only when a third of
// the socket's buffer is free, so a client on a slow link may be reading although no write has succeeded for
// long.
Instant last_transmission(int fd);

// Ends connections of clients whose last answers are on their way. A socket that is closed with input that
// was not read resets its connection, and takes those answers along: what still comes is read and thrown away
// until each client's system has acknowledged all that was written, or `most` has passed. The sockets stay
// the caller's.
void let_answers_arrive(std::vector<int> sockets, Duration most);

// "HOST:PORT" of this end of a connection; empty where the system does not tell.
std::string local_address(int fd);
std::string peer_address(int fd);  // of the other end

// Whether both ends of a connection, each "HOST:PORT", are on this machine.
bool is_local(std::string_view peer, std::string_view local);
// Whether an IP address is this machine's own.
bool is_this_machine(std::string address);

// Clients that may wait to be accepted.
inline constexpr int kBacklog = 4096;  // Linux's default limit (somaxconn); pools connect all at once

}  // namespace atolldb::region
