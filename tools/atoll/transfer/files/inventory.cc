#include "tools/atoll/transfer/files/inventory.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <sstream>
#include <tuple>

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/envelope_list.h"
#include "tools/atoll/transfer/files/json_members.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {
namespace {

std::string newest_mark_path(const std::string& folder) { return path_in(folder, ".last-mark"); }

Result<Bytes> read_record(const std::string& path) {
  constexpr uint64_t kRecordBytesMax = 64U << 20;
  Bytes text;
  const auto file = File::open(path);
  const Status read = file ? file->read(0, std::min(file->size(), kRecordBytesMax), text) : file.error();
  if (!read && read.error().code != Errc::not_found) return read.error();
  return read ? text : Bytes();
}

// Returns the sizes of the backups and page files by their paths within the folder.
Result<std::map<std::string, uint64_t>> sizes_of_files(const Folder& folder) {
  const auto pages = StoredPages::list(folder.path());
  if (!pages) return pages.error();
  std::map<std::string, uint64_t> sizes;
  for (const Folder::Entry& entry : folder.entries()) sizes[entry.name] = entry.listed.bytes;
  for (const StoredPages& file : *pages)
    sizes[path_in(std::string(kPageFolder), file_name_of(file.path))] = file.bytes();
  return sizes;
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

Status record_files(const FolderWriter& writer, uint64_t keep_ms) {
  const auto folder = Folder::read(writer.folder().path());
  const auto sizes = folder ? sizes_of_files(*folder) : folder.error();
  if (!sizes) return sizes.error();
  std::string text;
  for (const auto& [name, bytes] : *sizes) {
    JsonObject(text).bytes("file", name).number("bytes", bytes).close();
    text += '\n';
  }
  if (keep_ms > 0) {
    JsonObject(text).number("keep_ms", keep_ms).close();
    text += '\n';
  }
  return writer.mark_newest(text + envelope_list_of(*folder));
}

MarkerCheck check_marker(const Folder& folder) {
  const auto record = read_record(folder.newest_marker());
  const auto sizes = record ? sizes_of_files(folder) : record.error();
  if (!sizes) return {.lost = {sizes.error()}};
  uint64_t keep_ms = 0;
  std::vector<Error> lost;
  std::vector<std::filesystem::path> missing;
  std::istringstream list(*record);
  for (std::string line; std::getline(list, line);) {
    JsonMembers members(line);
    if (line.starts_with(R"({"keep_ms":)")) keep_ms = members.number("keep_ms");
    const std::string name = members.text("file"), path = path_in(folder.path(), name);
    const uint64_t expected = members.number("bytes");
    const bool is_missing = !sizes->contains(name);
    if (!members.valid() || (!is_missing && sizes->at(name) >= expected)) continue;
    if (is_missing) missing.emplace_back(path);
    lost.push_back({Errc::not_found, path + (is_missing ? " is missing" : " is truncated") +
                                         " (recorded by " + folder.newest_marker() + ")"});
  }
  if (missing.size() == lost.size() && are_pruned(folder, missing)) lost.clear();
  return {std::move(lost), keep_ms};
}

Status remove_unused_page_file(const FolderWriter& writer) {
  const auto record = read_record(writer.folder().newest_marker());
  const auto files = record ? StoredPages::list(writer.folder().path()) : record.error();
  if (!files) return files.error();
  if (files->empty() || record->find(file_name_of(files->back().path)) != Bytes::npos) return ok();
  auto reader = PageReader::open(files->back().path);
  if (!reader) return reader.error();
  bool has_base = false;
  Status walked = reader->walk([&has_base](const PageBlock& block) {
    has_base = has_base || block.kind == PageBlock::Kind::base;
    return ok();
  });
  const bool may_have_lost_base = reader->has_parts() && reader->tear();
  if (!walked || has_base || may_have_lost_base || !reader->header().parent.empty()) return walked;
  return files->back().remove();
}

NewestMark NewestMark::read(const std::string& folder) {
  const auto record = read_record(newest_mark_path(folder));
  const std::string line = record ? record->substr(0, record->find('\n')) : "";
  JsonMembers members(line);
  const NewestMark mark{members.text("file"), members.number("bytes"), members.number("mark_ms")};
  return members.valid() ? mark : NewestMark();
}

void NewestMark::forget(const std::string& folder) {
  if (!read(folder).file.empty()) (void)remove_file(newest_mark_path(folder));
}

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
