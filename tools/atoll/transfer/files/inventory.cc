#include "tools/atoll/transfer/files/inventory.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <tuple>

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/json_members.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {
namespace {

std::string newest_mark_path(const std::string& folder) {
  return std::filesystem::path(folder) / ".last-mark";
}

// A temporary file that comes and goes would make the programs fail that copy the folder.
Status write_in_place(const std::string& path, const std::string& text) {
  const Descriptor file(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, kOwnerOnly));
  if (file.valid() && ::write(file.get(), text.data(), text.size()) == std::ssize(text)) return ok();
  return system_error("write", path);
}

// Returns whether these files are the oldest whole chains, together with the page files that rest on them.
// An operator's own retention job removes such files, as --keep does.
bool are_pruned(const Folder& folder, const std::vector<std::filesystem::path>& missing) {
  const auto pages = page_files_in(folder.path());
  if (!pages || folder.entries().empty() || !folder.check_link(0)) return false;
  std::string backup_time;
  bool has_page_file = false;
  for (const std::filesystem::path& path : missing) {
    const bool is_page_file = path.stem().extension() == ".pages";
    has_page_file |= is_page_file;
    if (!is_page_file) backup_time = std::max(backup_time, time_in_name(path));
    if (is_page_file && pages->empty()) continue;
    const std::filesystem::path oldest = is_page_file ? pages->front() : folder.entries().front().path;
    if (path.filename() >= oldest.filename()) return false;
  }
  return !backup_time.empty() &&
         (has_page_file || pages->empty() || backup_time < time_in_name(pages->front()));
}

}  // namespace

Status record_files(const std::string& folder) {
  const auto backups = Folder::read(folder);
  auto paths = backups ? page_files_in(folder) : backups.error();
  if (!paths) return paths.error();
  if (!paths->empty()) paths->pop_back();  // A follower may still cut or remove the newest page file.
  for (const Folder::Entry& entry : backups->entries()) paths->push_back(entry.path);
  std::string text;
  for (const std::string& path : *paths) {
    std::error_code error;
    const uint64_t bytes = std::filesystem::file_size(path, error);
    if (error) continue;
    const std::string name = std::filesystem::path(path).lexically_relative(folder);
    JsonObject(text).bytes("file", name).number("bytes", bytes).close();
    text += '\n';
  }
  return write_in_place(backups->newest_marker(), text);
}

std::vector<Error> find_lost_files(const Folder& folder) {
  std::vector<Error> lost;
  std::vector<std::filesystem::path> missing;
  std::ifstream list(folder.newest_marker());
  for (std::string line; std::getline(list, line);) {
    JsonMembers members(line);
    const std::string path = std::filesystem::path(folder.path()) / members.text("file");
    std::error_code error;
    const uint64_t expected = members.number("bytes"), found = std::filesystem::file_size(path, error);
    if (!members.valid() || (!error && found >= expected)) continue;
    if (error) missing.emplace_back(path);
    lost.push_back({Errc::not_found, path + (error ? " is missing" : " is truncated") + " (recorded by " +
                                         folder.newest_marker() + ")"});
  }
  if (missing.size() == lost.size() && are_pruned(folder, missing)) lost.clear();
  return lost;
}

NewestMark NewestMark::read(const std::string& folder) {
  std::ifstream record(newest_mark_path(folder));
  std::string line;
  std::getline(record, line);
  JsonMembers members(line);
  const NewestMark mark{members.text("file"), members.number("bytes"), members.number("mark_ms")};
  return members.valid() ? mark : NewestMark();
}

Status NewestMark::write(const std::string& folder) const {
  constexpr size_t kRecordBytes = 160;
  std::string text;
  JsonObject(text).text("file", file).number("bytes", bytes).number("mark_ms", time_ms).close();
  text.resize(kRecordBytes - 1, ' ');
  return write_in_place(newest_mark_path(folder), text + '\n');
}

void NewestMark::forget(const std::string& folder) { ::unlink(newest_mark_path(folder).c_str()); }

Status NewestMark::check(const Folder& folder, const Timeline& timeline) const {
  std::string last;
  if (!timeline.spans().empty())
    last = std::filesystem::path(timeline.paths()[timeline.spans().back().file]).filename();
  if (std::tuple(last.size(), last, timeline.restorable_bytes()) >= std::tuple(file.size(), file, bytes))
    return ok();
  return {Errc::not_found, "the changes until " + precise_time_of(time_ms) +
                               " cannot be restored: " + printable(file) +
                               ", or a file on which it builds, is missing or incomplete (recorded by " +
                               newest_mark_path(folder.path()) + ")"};
}

}  // namespace atolldb::tools::backup
