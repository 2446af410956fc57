#pragma once
// Where a Redis server is, and how to authenticate to it.

#include <cstdint>
#include <optional>
#include <string>

#include "crdt/base/result.h"
#include "crdt/base/time.h"

namespace atolldb::tools::migration {

struct TlsFiles {
  std::string authorities;       // Empty: The system's certificate authorities are trusted.
  std::string certificate, key;  // of the client
  std::string name;              // The name in the server's certificate. Empty: the host.
};

struct Address {
  std::string host;  // Empty for a Unix socket.
  uint16_t port = 6379;
  std::string socket_path;
  bool uses_tls = false;
  TlsFiles tls;
  std::string user;
  std::optional<std::string> password;
  std::optional<uint8_t> database;
  Duration connect_limit = Duration::seconds(10);
  std::string command = "import";  // The command of `atoll` that connects.

  // Returns "HOST:PORT" or the socket's path, and never the password.
  std::string text() const;
  // Returns the address of another server of the same source, which takes the same credentials.
  Address at(const std::string& other_host, const std::string& other_port) const;
  // Returns this address for a question that can do without an answer. A firewall may hide such a server, and
  // must not hold up a cut-over for long.
  Address impatient() const;
};

// Whether the argument begins with a scheme and "://", and therefore is no file name.
bool is_url(const std::string& argument);

// Parses redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE], its variants for TLS and Valkey, and unix://PATH.
// A single word before "@" is the password, as for redis-cli, unless `password` is given. Errors never quote
// the URL, because it may hold a password.
Result<Address> parse_address(const std::string& url, const std::optional<std::string>& password);

// Parses a whole text as a decimal number.
std::optional<int64_t> parse_integer(std::string_view text);

}  // namespace atolldb::tools::migration
