#pragma once
// Commands whose second word says what is wanted: CLIENT, COMMAND, CONFIG and OBJECT. A connection begins one
// of them only with a subcommand that it has, and with as many words as that takes.

#include <optional>
#include <string>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// HELP, which every such command has. Its handler writes the forms of the others.
extern const Subcommand kHelp;

// nullptr: there is none of that name, in any case.
const Subcommand* find_subcommand(const Command& command, BytesView name);
// Why the subcommand that these words name cannot be done with so many of them. Nothing: it can, or the
// command has no subcommands, or the words name none.
std::optional<Failure> subcommand_fault(const Command& command, const std::vector<BytesView>& words);
// Answers with the subcommand that the call names.
void run_subcommand(Call& call);
void write_help(Writer& reply, const Command& command);
Task<> reply_with_help(Conversation& c);

}  // namespace atolldb::resp
