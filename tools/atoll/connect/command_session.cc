#include "tools/atoll/connect/command_session.h"

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <system_error>

#include "client/session.h"
#include "crdt/base/edited_line.h"
#include "region/request/request_token.h"
#include "storage/files/replace_file.h"
#include "tools/atoll/base/shell_state.h"

namespace atolldb::tools {
namespace {

// Nothing: there is no such file, and the session begins.
Result<Bytes> load_token(const std::string& path) {
  std::error_code ignored;
  if (!std::filesystem::exists(path, ignored)) return Bytes();
  std::ifstream file(path);
  const std::string text((std::istreambuf_iterator<char>(file)), std::istreambuf_iterator<char>());
  const BytesView line = edited_line(text);
  if (line.empty()) return {Errc::io, path + ": cannot be read, expected a session's token"};
  auto token = region::token_from_text(std::string(line.substr(0, line.find_first_of(" \t\r\n"))));
  if (!token) return {Errc::corrupt, path + ": found no token, expected what --session has written there"};
  return std::move(*token);
}

Error unwritable(const std::string& path, const std::string& why) {
  return {Errc::io, path + ": the token cannot be written: " + why};
}

// Told before anything is asked: what was done is not to look like a failure. The token is written under
// another name first, so it is the directory that has to take it.
Status may_save(const std::string& path) {
  const std::string folder = std::filesystem::path(path).parent_path().string();
  if (::access(folder.empty() ? "." : folder.c_str(), W_OK | X_OK) == 0) return ok();
  return unwritable(path, std::strerror(errno) + std::string("; nothing was asked"));
}

int run_with_file(const std::string& command, const Whom& whom, client::Client& client,
                  const std::function<int(client::Caller&)>& run) {
  const auto token = load_token(whom.session_file);
  if (!token) return report(command, token.error());
  if (const auto writable = may_save(whom.session_file); !writable) return report(command, writable.error());
  client::Session session(client, whom.when_behind);
  if (const auto joined = session.join(*token); !joined) return report(command, joined.error());
  const int status = run(session);
  if (session.token().empty()) return status;
  const auto saved =
      storage::replace_file(whom.session_file, region::token_text(session.token()) + "\n", {.mode = 0666});
  return saved ? status : report(command, unwritable(whom.session_file, saved.error().message));
}

}  // namespace

int run_in_session(const std::string& command, const Globals& globals, const Whom& whom,
                   client::Client& client, const std::function<int(client::Caller&)>& run) {
  if (!whom.session_file.empty()) return run_with_file(command, whom, client, run);
  if (globals.shell == nullptr || !globals.shell->in_session) return run(client);
  client::Session session(client, whom.when_behind);
  if (const auto joined = session.join(globals.shell->token); !joined) return report(command, joined.error());
  const int status = run(session);
  globals.shell->token = session.token();
  return status;
}

}  // namespace atolldb::tools
