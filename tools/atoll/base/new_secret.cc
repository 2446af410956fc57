#include "tools/atoll/base/new_secret.h"

#include <fcntl.h>
#include <sys/random.h>
#include <unistd.h>
#include <zmq.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "crdt/base/printable.h"
#include "storage/files/replace_file.h"

namespace atolldb::tools {

Status fill_random(void* bytes, size_t size) {
  if (::getrandom(bytes, size, 0) == static_cast<ssize_t>(size)) return ok();
  return {Errc::io, std::string("cannot get random bytes: ") + std::strerror(errno)};
}

Result<KeyPair> make_key_pair() {
  std::array<char, 41> public_key{}, secret_key{};
  if (zmq_curve_keypair(public_key.data(), secret_key.data()) != 0)
    return {Errc::io, "cannot make a key pair: this libzmq has no CURVE (" +
                          std::string(zmq_strerror(zmq_errno())) + ")"};
  return KeyPair{public_key.data(), secret_key.data()};
}

Result<std::string> make_password() {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz234567";  // Each letter carries five bits.
  std::array<uint8_t, 32> bytes{};
  if (const Status filled = fill_random(bytes.data(), bytes.size()); !filled) return filled.error();
  std::string out;
  for (const uint8_t byte : bytes) out += kLetters[byte % kLetters.size()];
  return out;
}

Result<std::string> random_hex(size_t bytes) {
  std::string random(bytes, '\0');
  if (const Status filled = fill_random(random.data(), bytes); !filled) return filled.error();
  return hex_digits_of(random);
}

Status write_secret(const std::string& path, const std::string& text) {
  const auto failed = [&](const char* what) {
    const int error = errno;
    return Error{Errc::io, path + ": cannot " + what + ": " + std::strerror(error)};
  };
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  std::error_code error_of_folder;  // The folder may be a data directory that no node has created yet.
  if (!folder.empty()) std::filesystem::create_directories(folder, error_of_folder);
  if (error_of_folder)
    return Error{Errc::io, path + ": cannot create the directory: " + error_of_folder.message()};
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0 && errno == EEXIST)
    return Error{Errc::refused,
                 path + ": found a file of this name, expected none; a key is never overwritten"};
  if (fd < 0) return failed("create the file");
  const bool written =
      ::write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size()) && ::fsync(fd) == 0;
  const Error error = failed("write the file");
  ::close(fd);
  if (written) return storage::sync_name(path);
  ::unlink(path.c_str());
  return error;
}

}  // namespace atolldb::tools
