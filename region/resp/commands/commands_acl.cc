// The ACL command, which reports a connection's user. A file defines the users (docs/operations/users.md).

#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

void who_am_i(Call& call) {
  const region::User* user = call.node.access->user_of(call.session.who);
  call.reply.bulk(BytesView(user != nullptr ? user->name : region::kDefaultUser));
}

constexpr Subcommand kOfAcl[] = {{"whoami", 2, "", who_am_i}};

constexpr Command kAclCommands[] = {
    {"acl", -2, Command::kConnection, 0, 0, 0, "server", "Tells who the connection is: WHOAMI.",
     run_subcommand, nullptr, kOfAcl},
};

}  // namespace

std::span<const Command> acl_commands() { return kAclCommands; }

}  // namespace atolldb::resp
