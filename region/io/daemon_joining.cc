// Gives the JoinHandler the settings and secrets that a new machine gets from this node.

#include <filesystem>

#include "region/io/daemon_state.h"
#include "region/io/joining/join_handler.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

SharedSettings shared_settings_of(const Daemon& daemon) {
  const UsersSource source = daemon.access->source();
  if (source == UsersSource::none) return {daemon.settings.text, JoinUsers::none};
  return {daemon.settings.text, source == UsersSource::file ? JoinUsers::file : JoinUsers::cluster};
}

Result<SharedSecrets> shared_secrets_of(const Daemon& daemon) {
  const UsersSource source = daemon.access->source();
  SharedSecrets secrets{daemon.token_secret, {}};
  if (source == UsersSource::cluster) secrets.users = daemon.engine->users().encode();
  if (source != UsersSource::file) return secrets;
  const std::string& path = daemon.settings.access_file;
  if (std::error_code ignored; std::filesystem::is_regular_file(path, ignored))
    secrets.users = topology::read_limited_file(path, kAccessBytesMax).value_or("");
  if (access_digest(secrets.users) == daemon.access->latest()->digest()) return secrets;
  return {Errc::unavailable,
          "the users file of this node is not in effect: see `atoll status`, and repeat this command"};
}

}  // namespace

node::AnswerJoin join_handler_of(const Daemon& daemon) {
  return JoinHandler{daemon.tokens->cluster_public_key(),
                     daemon.tokens->cluster_secret_key(),
                     [&daemon] { return shared_settings_of(daemon); },
                     [&daemon] { return shared_secrets_of(daemon); },
                     [&daemon](BytesView inviter) { return daemon.access->may_invite(inviter); },
                     [&daemon](BytesView inviter) { return daemon.access->lags_behind(inviter); }};
}

}  // namespace atolldb::region
