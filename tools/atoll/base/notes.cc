#include "tools/atoll/base/notes.h"

#include <CLI/CLI.hpp>
#include <array>
#include <cstddef>
#include <sstream>
#include <string_view>

namespace atolldb::tools {
namespace {

struct HelpNote {
  std::string_view command;
  std::string_view text;
};

constexpr std::size_t kNoteColumns = 100;

constexpr std::string_view kSilentNodeNote = "The exit status is 1 if a node does not answer.";
constexpr std::string_view kNewFolderNote =
    "The command contacts no node, and never replaces the secret keys that the folder already holds. It "
    "creates at most 10 regions. The nodes are named eu-1, eu-2 and so on, and each node needs a host of its "
    "own. A region keeps three replicas of each key, or one replica for each node if it has fewer nodes.";
constexpr std::string_view kBackupTimeNote =
    "A time needs a time zone, or is Unix time in seconds or milliseconds. With --before, an age such as 30m "
    "means that long ago. --at refuses an age, because a retry of the command would then select a different "
    "time. --occurrence counts from 1.";
constexpr std::string_view kUnconfirmedKeysNote =
    "A region that does not confirm the keys causes a warning, and the exit status stays 0.";
constexpr std::string_view kMissingValueNote =
    "For a missing value, the exit status is 1, and nothing is printed if the output goes to a file or a "
    "pipe.";
constexpr std::string_view kPopNote =
    "The command never waits. The exit status is 1 if the key does not exist.";

// The notes of one command form one paragraph, in the order of this table.
constexpr auto kHelpNotes = std::to_array<HelpNote>({
    {"atoll inspect",
     "The output includes conflicting values, each node's contribution to a counter, "
     "and the stored records of EXPIRE commands. The exit status is 1 if a node does not answer, or if "
     "the replicas still differ after about a second."},
    {"atoll conflicts",
     "Wherever a command takes a conflict's id, a unique prefix of at least six characters is enough."},
    {"atoll hot", kSilentNodeNote},
    {"atoll slowlog", kSilentNodeNote},
    {"atoll node invite",
     "The command needs the permission `operate`. A cluster keeps at most 256 invitations."},
    {"atoll node forget-disk",
     "A node with replicas must first finish resyncing onto its new disk, unless `atoll status` asks you to "
     "accept a loss."},
    {"atoll topology check", "The default file is topology.toml, regardless of any context."},
    {"atoll topology init", kNewFolderNote},
    {"atoll access",
     "These commands edit a users file if you pass --file, or if the current directory contains access.toml. "
     "To change the cluster's users from such a directory, pass --cluster, --context, --topology, --region "
     "or --node. Once `atoll access adopt` has moved a file's users into the cluster, using that file "
     "requires --force."},
    {"atoll access",
     "With --json, the field `confirmed` is true if the cluster is known to have stored your change. The "
     "field `lacking` lists the nodes that have not received the change."},
    {"atoll access add", "For --replace, the secrets from --key and --credential count as one kind."},
    {"atoll access limit", "`--regions 1` turns the user's wait for other regions off."},
    {"atoll access check",
     "For a file, the command prints the file's hash. `atoll status` shows each node's hash for comparison."},
    {"atoll access adopt",
     "The command fails if a node is too old or unreachable, or if the users differ between nodes or from "
     "FILE. --force skips these checks, at the risk that revoked passwords work again."},
    {"atoll kubernetes", kNewFolderNote},
    {"atoll kubernetes",
     "When you run the command again on the same folder, the namespace and the domain cannot change. Volume "
     "sizes are in Gi or Ti. With `--spread preferred`, pods may share a machine, whose failure can then "
     "lose acknowledged writes."},
    {"atoll backup list",
     "A time needs a time zone, or is Unix time in seconds or milliseconds. With --json, "
     "`restorable_from_ms` and `restorable_until_ms` delimit each period that `atoll restore --at` can "
     "restore."},
    {"atoll backup verify",
     "With --json, `only_checksum` is true for an encrypted file that was checked without being decrypted."},
    {"atoll restore", kBackupTimeNote},
    {"atoll restore", kUnconfirmedKeysNote},
    {"atoll import", kUnconfirmedKeysNote},
    {"atoll export", kBackupTimeNote},
    {"atoll shell", "Write a byte in hexadecimal as `\\xNN`."},
    {"atoll dev up", "The command rejects options that would change an existing cluster."},
    {"atoll dev status",
     "The state `answers` means that the node responds, but does not serve clients yet. The state `silent` "
     "means that the node runs, but does not respond."},
    {"atoll dev cut", "A cut lasts across restarts."},
    {"atoll drill",
     "The drill refuses a stretched cluster. It also refuses a cluster that holds the keys of an earlier "
     "drill, or more than a million other keys. The reported latencies include retries. For a cluster that "
     "`atoll dev` did not create, pass --topology and --no-kill."},
    {"atoll drill members", "This drill needs no new cluster. The nodes that it adds remain afterwards."},
    {"atoll get", kMissingValueNote},
    {"atoll hget", kMissingValueNote},
    {"atoll zpopmin", kPopNote},
    {"atoll zpopmax", kPopNote},
    {"atoll lpop", kPopNote},
    {"atoll rpop", kPopNote},
    {"atoll redis",
     "Commands that depend on a lasting connection, such as MULTI and SUBSCRIBE, are refused. The exit "
     "status is 1 after an error or a null reply. --json prints the reply's `type` and `value` as the HTTP "
     "API does."},
});

// Breaks `text` into lines that are indented by two blanks.
std::string wrapped_note(const std::string& text) {
  std::istringstream words(text);
  std::string lines;
  std::string line = " ";
  for (std::string word; words >> word;) {
    if (line.size() + 1 + word.size() > kNoteColumns) {
      lines.append(line) += '\n';
      line = " ";
    }
    line.append(" ").append(word);
  }
  return lines + line + '\n';
}

}  // namespace

void add_notes(CLI::App& command, const std::string& path) {
  std::string text;
  for (const HelpNote& note : kHelpNotes)
    if (note.command == path) text.append(note.text) += ' ';
  if (!text.empty()) command.footer("Notes:\n" + wrapped_note(text) + "\n" + command.get_footer());
  for (CLI::App* sub : command.get_subcommands([](const CLI::App*) { return true; }))
    add_notes(*sub, path + " " + sub->get_name());
}

}  // namespace atolldb::tools
