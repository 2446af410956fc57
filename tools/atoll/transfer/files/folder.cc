#include "tools/atoll/transfer/files/folder.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <tuple>

#include "tools/atoll/base/times.h"

namespace atolldb::tools::backup {
namespace {

namespace fs = std::filesystem;

constexpr std::string_view kSuffix = ".jsonl.zst", kFullSuffix = "-full.jsonl.zst",
                           kIncrementSuffix = "-incr.jsonl.zst";
constexpr std::string_view kMarkerPrefix = ".newest-", kPartialName = ".partial", kLockName = ".lock";
constexpr size_t kNumberDigitsMin = 6, kNumberDigitsMax = 18, kNameTimeBytes = 16;
constexpr unsigned kFolderOwnerOnly = 0700;

std::string name_time(uint64_t time_ms) {
  std::string text = time_of(time_ms);
  std::erase_if(text, [](char c) { return c == '-' || c == ':'; });
  return text;
}

std::string digits_of(uint64_t number) {
  std::string digits = std::to_string(number);
  return digits.insert(0, kNumberDigitsMin - std::min(kNumberDigitsMin, digits.size()), '0');
}

std::string marker_path(const std::string& folder, uint64_t number) {
  return fs::path(folder) / (std::string(kMarkerPrefix) + digits_of(number));
}

std::optional<uint64_t> backup_number_in(const std::string& name) {
  return number_in(name, name.ends_with(kFullSuffix) ? kFullSuffix : kIncrementSuffix);
}

Result<Envelope> envelope_without_cursors(const std::string& path) {
  auto envelope = BackupFile::read_envelope(path);
  if (envelope) Bytes().swap(envelope->header.cursors);
  if (envelope) Bytes().swap(envelope->header.users);
  if (envelope) std::string().swap(envelope->header.topology);
  return envelope;
}

bool begins_chain(const Folder::Entry& entry) {
  return entry.envelope ? entry.envelope->header.is_full() : entry.name.ends_with(kFullSuffix);
}

bool ended_before(const Folder::Entry& entry, uint64_t time_ms) {
  return entry.envelope ? entry.envelope->summary.ended_ms < time_ms
                        : time_in_name(entry.name) < name_time(time_ms);
}

Result<ChosenBackup> choose_entry(const Folder& folder, size_t index) {
  auto chain = folder.open_chain(index);
  if (!chain) return chain.error();
  const auto begin = folder.entries().begin();
  return ChosenBackup{std::move(*chain), {begin, begin + static_cast<std::ptrdiff_t>(index)}};
}

Result<ChosenBackup> choose_file(const std::string& path) {
  const std::string name = fs::path(path).filename(), parent = fs::path(path).parent_path();
  if (const auto folder = backup_number_in(name) ? Folder::read(parent.empty() ? "." : parent) : Error{}) {
    const auto found = std::ranges::find(folder->entries(), name, &Folder::Entry::name);
    if (found != folder->entries().end())
      return choose_entry(*folder, static_cast<size_t>(found - folder->entries().begin()));
  }
  auto chain = Chain::open({path});
  if (!chain) return chain.error();
  return ChosenBackup{std::move(*chain), {}};
}

}  // namespace

bool is_folder(const std::string& path) {
  std::error_code ignored;
  return path != "-" && fs::is_directory(path, ignored);
}

Status create_folder(const std::string& path) {
  if (is_folder(path)) return ok();
  std::error_code ignored;
  const fs::path parent = (fs::absolute(path, ignored) / "..").lexically_normal();
  fs::create_directories(parent, ignored);
  if (::mkdir(path.c_str(), kFolderOwnerOnly) != 0) {
    const Error error = system_error("create the folder", path);
    if (!is_folder(path)) return error;
  }
  return sync_folder(parent);
}

std::string numbered_name(uint64_t number, uint64_t time_ms, std::string_view suffix) {
  return digits_of(number) + "-" + name_time(time_ms) + std::string(suffix);
}

std::optional<uint64_t> number_in(const std::string& name, std::string_view suffix) {
  const size_t digits = name.find_first_not_of("0123456789");
  const bool fits = digits >= kNumberDigitsMin && digits <= kNumberDigitsMax && name[digits] == '-' &&
                    name.size() == digits + 1 + kNameTimeBytes + suffix.size() && name.ends_with(suffix);
  return fits ? std::optional(std::stoull(name.substr(0, digits))) : std::nullopt;
}

std::string time_in_name(const std::string& path) {
  const std::string name = fs::path(path).filename();
  return name.substr(name.find('-') + 1, kNameTimeBytes);
}

bool is_named_after(const std::string& path, uint64_t time_ms) {
  return time_in_name(path) > name_time(time_ms);
}

void Folder::read_markers() {
  std::error_code error;
  for (fs::directory_iterator at(path_, error), end; !error && at != end; at.increment(error)) {
    const std::string name = at->path().filename();
    const std::string digits = name.starts_with(kMarkerPrefix) ? name.substr(kMarkerPrefix.size()) : "";
    if (digits.empty() || digits.size() > kNumberDigitsMax ||
        digits.find_first_not_of("0123456789") != std::string::npos)
      continue;
    markers_.push_back(at->path());
    marked_number_ = std::max<uint64_t>(marked_number_, std::stoull(digits));
  }
}

// The markers are read first, because a writer may add a backup and its marker meanwhile.
Result<Folder> Folder::read(const std::string& path) {
  Folder folder;
  folder.path_ = path;
  folder.read_markers();
  std::error_code error;
  for (fs::directory_iterator at(path, error), end; !error && at != end; at.increment(error)) {
    const std::string name = at->path().filename();
    if (const auto number = backup_number_in(name))
      folder.entries_.push_back({name, at->path(), *number, envelope_without_cursors(at->path())});
    else if (name.ends_with(kSuffix) && !name.starts_with('.'))
      folder.misnamed_.push_back(at->path());
  }
  if (error) return {Errc::io, "cannot read the folder " + path + ": " + error.message()};
  std::ranges::sort(folder.entries_, {},
                    [](const Entry& entry) { return std::tie(entry.number, entry.name); });
  std::ranges::sort(folder.misnamed_);
  return folder;
}

Status Folder::check() const {
  if (!misnamed_.empty())
    return {Errc::invalid, "found " + misnamed_.front() + ", expected only names that `atoll backup` has " +
                               "given: name that file instead of the folder, or move the file away"};
  if (entries_.empty()) return {Errc::not_found, "found no backup in " + path_};
  const Entry* first = nullptr;
  for (const Entry& entry : entries_) {
    if (!entry.envelope) continue;
    if (first == nullptr) first = &entry;
    const Header &ours = first->envelope->header, &theirs = entry.envelope->header;
    if (ours.cluster_id != theirs.cluster_id)
      return {Errc::invalid, entry.path + " is a backup of another cluster (" + theirs.cluster + ", id " +
                                 theirs.cluster_id + ") than " + first->name + " (" + ours.cluster + ", id " +
                                 ours.cluster_id + "): move the foreign files away"};
  }
  return ok();
}

void Folder::check_checksums() {
  for (Entry& entry : entries_)
    if (const auto file = BackupFile::open(entry.path); !file) entry.envelope = file.error();
}

std::string Folder::newest_marker() const { return marker_path(path_, marked_number_); }

Status Folder::check_newest() const {
  if (marked_number_ <= last_number()) return ok();
  return {Errc::not_found, "the newest backup in " + path_ + ", number " + std::to_string(marked_number_) +
                               ", is missing (recorded by " + marker_path(path_, marked_number_) + ")"};
}

uint64_t Folder::next_number() const { return std::max(marked_number_, last_number()) + 1; }

Status Folder::check_link(size_t index) const {
  const Entry& entry = entries_[index];
  if (!entry.envelope) return entry.envelope.error();
  if (entry.envelope->header.is_full()) return ok();
  const Entry* const before = index == 0 ? nullptr : &entries_[index - 1];
  if (before != nullptr && before->envelope &&
      before->envelope->summary.sha256 == entry.envelope->header.parent)
    return ok();
  if (before == nullptr || before->number + 1 < entry.number)
    return {Errc::not_found, entry.path + " is an increment of backup number " +
                                 std::to_string(entry.number - 1) + ", which is missing"};
  // Damage to either file may have changed the checksums that were compared.
  for (const Entry* const one : {before, &entry})
    if (const auto file = BackupFile::open(one->path); !file) return file.error();
  return {Errc::corrupt,
          entry.path + " is not an increment of " + before->name + ": one of them belongs to another chain"};
}

Result<size_t> Folder::first_of_chain(size_t index) const {
  for (size_t first = index; index - first < kChainFilesMax; --first) {
    if (Status linked = check_link(first); !linked) return linked.error();
    if (begins_chain(entries_[first])) return first;
  }
  return {Errc::corrupt,
          entries_[index].path + " has a chain of more than " + std::to_string(kChainFilesMax) + " files"};
}

Result<Chain> Folder::open_chain(size_t index) const {
  const auto first = first_of_chain(index);
  if (!first) return first.error();
  std::vector<std::string> paths;
  for (size_t i = *first; i <= index; ++i) paths.push_back(entries_[i].path);
  return Chain::open(paths);
}

bool Folder::is_worn_out(size_t first) const {
  uint64_t increment_bytes = 0;
  for (size_t i = first + 1; i < entries_.size(); ++i) increment_bytes += entries_[i].envelope->summary.bytes;
  return entries_.size() - first >= kChainFilesMax ||
         increment_bytes > entries_[first].envelope->summary.bytes;
}

// Both times come from the file system's clock. Unlike a modification time, a change time cannot be set.
bool Folder::was_touched(size_t first) const {
  struct stat marker {};
  if (::stat(marker_path(path_, last_number()).c_str(), &marker) != 0) return true;
  for (size_t i = first; i < entries_.size(); ++i) {
    struct stat file {};
    if (::stat(entries_[i].path.c_str(), &file) != 0 ||
        std::tie(file.st_ctim.tv_sec, file.st_ctim.tv_nsec) >
            std::tie(marker.st_mtim.tv_sec, marker.st_mtim.tv_nsec))
      return true;
  }
  return false;
}

Result<size_t> Folder::last_before(uint64_t time_ms) const {
  for (size_t index = entries_.size(); index-- > 0;) {
    const Entry& entry = entries_[index];
    if (!entry.envelope && !is_named_after(entry.name, time_ms)) return entry.envelope.error();
    if (!ended_before(entry, time_ms)) continue;
    // A missing successor may have ended before the time, too.
    if (index + 1 < entries_.size() && entries_[index + 1].envelope)
      if (const Status linked = check_link(index + 1); !linked)
        return {linked.error().code, linked.error().message + "; to use " + entry.name + ", name that file"};
    return index;
  }
  return {Errc::not_found, "found no backup in " + path_ + " that ended before " + time_of(time_ms) +
                               "; `atoll backup list` shows the times"};
}

Result<FolderWriter> FolderWriter::lock(const std::string& path) {
  if (Status created = create_folder(path); !created) return created.error();
  const std::string lock_path = fs::path(path) / kLockName;
  Descriptor lock(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kOwnerOnly));
  if (!lock.valid()) return system_error("create", lock_path);
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return system_error("lock", lock_path);
    return {Errc::busy, "another `atoll backup` is writing to " + path + "; wait until it has ended"};
  }
  auto folder = Folder::read(path);
  if (!folder) return folder.error();
  return FolderWriter(std::move(lock), std::move(*folder));
}

bool FolderWriter::has_lock() const {
  struct stat held {
  }, named{};
  return ::fstat(lock_.get(), &held) == 0 &&
         ::stat((fs::path(folder_.path()) / kLockName).c_str(), &named) == 0 && held.st_dev == named.st_dev &&
         held.st_ino == named.st_ino;
}

Status FolderWriter::refresh() {
  auto folder = Folder::read(folder_.path());
  if (!folder) return folder.error();
  folder_ = std::move(*folder);
  return ok();
}

// Version 0.4 takes encrypted backups for damaged files, and would add an unencrypted backup. It cannot
// create its temporary file where a folder has that name. The note also makes tools copy that folder.
Status FolderWriter::bar_older_versions() const {
  const std::string barrier = fs::path(folder_.path()) / kPartialName;
  if (is_folder(barrier)) return ok();
  ::unlink(barrier.c_str());
  if (Status created = create_folder(barrier); !created) return created;
  auto note = File::create(barrier + "/README", kOwnerOnly);
  if (!note) return note.error();
  return note->write(
      "This folder stops Atoll 0.4 from adding unencrypted backups to the encrypted backups.\n");
}

Result<Folder::Entry> FolderWriter::add(const std::function<Result<Envelope>(File&)>& write) {
  std::string partial = fs::path(folder_.path()) / kPartialName;
  if (is_folder(partial)) partial += "-backup";
  ::unlink(partial.c_str());  // An interrupted backup has left it.
  auto file = File::create(partial, kOwnerOnly);
  Result<Envelope> envelope = file ? write(*file) : file.error();
  if (!envelope) {
    ::unlink(partial.c_str());
    return envelope.error();
  }
  const uint64_t number = folder_.next_number();
  const std::string name = numbered_name(number, envelope->header.began_ms,
                                         envelope->header.is_full() ? kFullSuffix : kIncrementSuffix);
  const std::string path = fs::path(folder_.path()) / name;
  if (::rename(partial.c_str(), path.c_str()) != 0) return system_error("create", path);
  if (Status synced = sync_folder(folder_.path()); !synced) return synced.error();
  mark_newest(number);
  return Folder::Entry{name, path, number, std::move(envelope)};
}

// The backup is complete without its marker, so a failure only leaves the earlier marker in place.
void FolderWriter::mark_newest(uint64_t number) const {
  if (!File::create(marker_path(folder_.path(), number), kOwnerOnly) || !sync_folder(folder_.path())) return;
  for (const std::string& marker : folder_.markers()) ::unlink(marker.c_str());
}

// Removes the newest file of a chain first, so that an interruption leaves a shorter chain, and no gap.
Result<size_t> FolderWriter::remove_chains_before(uint64_t time_ms) {
  const auto now = Folder::read(folder_.path());
  if (!now) return now.error();
  const std::vector<Folder::Entry>& entries = now->entries();
  size_t removed = 0;
  bool is_old = false;
  for (size_t index = entries.size(); index-- > 0;) {
    const bool ends_older_chain = index + 1 < entries.size() && begins_chain(entries[index + 1]);
    if (ends_older_chain) is_old = ended_before(entries[index], time_ms);
    if (!is_old) continue;
    if (::unlink(entries[index].path.c_str()) != 0) return system_error("remove", entries[index].path);
    ++removed;
  }
  return removed;
}

Result<ChosenBackup> choose_backup(const std::string& path, std::optional<uint64_t> before_ms) {
  if (!is_folder(path)) {
    auto chosen = choose_file(path);
    if (!chosen || !before_ms) return chosen;
    const BackupFile& file = chosen->chain.newest();
    const uint64_t ended_ms = file.envelope().summary.ended_ms;
    if (ended_ms < *before_ms) return chosen;
    return {Errc::not_found, file.name() + " ended at " + time_of(ended_ms) +
                                 ", expected a backup that ended before " + time_of(*before_ms)};
  }
  const auto folder = Folder::read(path);
  if (!folder) return folder.error();
  if (Status usable = folder->check(); !usable) return usable.error();
  const Result<size_t> index = before_ms ? folder->last_before(*before_ms) : folder->entries().size() - 1;
  if (!index) return index.error();
  if (const Status whole = folder->check_newest(); !whole && *index + 1 == folder->entries().size())
    return {whole.error().code,
            whole.error().message + "; to use " + folder->entries().back().name + ", name that file"};
  return choose_entry(*folder, *index);
}

}  // namespace atolldb::tools::backup
