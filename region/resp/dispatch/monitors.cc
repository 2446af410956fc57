#include "region/resp/dispatch/monitors.h"

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

namespace {
constexpr size_t kMonitorLineBytesMax = 64U << 10;

// Returns false if the line has become too long for the rest of the word.
bool append_monitored_word(Bytes& line, BytesView word) {
  constexpr BytesView kEscaped = "\\\"\n\r\t\a\b", kEscapes = "\\\"nrtab", kHexDigits = "0123456789abcdef";
  line += " \"";
  for (size_t i = 0; i < word.size() && line.size() < kMonitorLineBytesMax; ++i) {
    const auto byte = static_cast<unsigned char>(word[i]);
    if (const size_t at = kEscaped.find(word[i]); at != BytesView::npos)
      line += {'\\', kEscapes[at]};
    else if (byte < ' ' || byte > '~')
      line += {'\\', 'x', kHexDigits[byte >> 4], kHexDigits[byte & 15]};
    else
      line += word[i];
  }
  line += '"';
  return line.size() <= kMonitorLineBytesMax;
}

// All arguments of AUTH and HELLO are hidden, because a mistyped command may have its password anywhere.
Bytes monitor_line(const Node& node, const Session& session, int64_t database, const Command& command,
                   const std::vector<BytesView>& words) {
  const uint64_t us = node.wall_us();
  Bytes line = "+";
  line += std::to_string(us / 1'000'000) + "." + std::to_string(1'000'000 + us % 1'000'000).substr(1) + " [" +
          std::to_string(database) + " " + session.endpoint.peer + "]";
  for (size_t i = 0; i < words.size(); ++i)
    if (!append_monitored_word(line, i > 0 && command.has(Command::kAuthenticates) ? "(redacted)" : words[i]))
      return line + " \"(truncated)\"\r\n";
  return line + "\r\n";
}
}  // namespace

// As in Redis, administrative commands are not shown. ACL SETUSER and CONFIG SET may carry passwords.
void show_to_monitors(const Node& node, const Session& session, const Command& command,
                      const std::vector<BytesView>& words) {
  int64_t database = session.database;
  const auto show = [&](const Command& one, const std::vector<BytesView>& arguments) {
    if (one.has(Command::kAdmin, arguments)) return;
    const int64_t selected = one.control == Control::select ? parse_number(arguments[1]).value_or(-1) : -1;
    if (selected >= 0 && selected < kDatabases) database = selected;
    const Bytes line = monitor_line(node, session, database, one, arguments);
    const bool names_channels = one.is_in("pubsub");
    for (auto& [handle, monitor] : node.monitors) {
      const region::Who who = monitor.session->who;
      if (monitor.lines.size() <= Monitor::kBytesMax && node.access->may(who, region::Need::all_read) &&
          (!names_channels || node.access->may(who, region::Need::all_channels)))
        monitor.lines += line;
    }
  };
  if (session.queued && !command.has(Command::kAtOnce)) return;
  if (session.queued && command.control == Control::exec && !session.queued->is_refused())
    for (const QueuedCommand& queued : session.queued->commands()) show(*queued.command, queued.views());
  show(command, words);
}

}  // namespace atolldb::resp
