#include "tools/atoll/connect/value_argument.h"

#include <iostream>

#include "crdt/encoding/sizes.h"
#include "tools/atoll/base/line_editor.h"
#include "tools/atoll/base/shell_state.h"

namespace atolldb::tools {

Result<Bytes> value_of_argument(const Globals& globals, const std::string& argument) {
  if (argument != "-") return argument;
  if (globals.shell != nullptr && globals.shell->lines_from_input)
    return {
        Errc::invalid,
        "found - for a value from standard input, where the shell's commands come from; expected the value "
        "itself, or a command outside the shell"};
  const WholeInput input;
  Bytes value(crdt::kValueBytesMax + 1, '\0');
  std::cin.read(value.data(), static_cast<std::streamsize>(value.size()));
  value.resize(static_cast<size_t>(std::cin.gcount()));
  if (value.size() > crdt::kValueBytesMax)
    return {Errc::too_large, "standard input is longer than a value may be, " +
                                 std::to_string(crdt::kValueBytesMax) + " bytes"};
  return value;
}

}  // namespace atolldb::tools
