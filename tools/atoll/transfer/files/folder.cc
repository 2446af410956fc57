#include "tools/atoll/transfer/files/folder.h"

#include <unistd.h>

#include <algorithm>
#include <map>
#include <mutex>
#include <ranges>
#include <span>
#include <tuple>

#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/envelope_list.h"
#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {
namespace {

constexpr std::string_view kSuffix = ".jsonl.zst", kFullSuffix = "-full.jsonl.zst",
                           kIncrementSuffix = "-incr.jsonl.zst";
constexpr std::string_view kMarkerPrefix = ".newest-", kPartialName = ".partial";
constexpr size_t kNumberDigitsMin = 6, kNumberDigitsMax = 18, kNameTimeBytes = 16;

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
  return path_in(folder, std::string(kMarkerPrefix) + digits_of(number));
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

// A backup reads its folder several times, and each envelope in a bucket costs a request or more. The
// envelopes of the last reading are therefore kept under the paths and ETags of their objects. The same
// holds for the error of an archived object.
Status read_envelopes(std::vector<Folder::Entry>& entries, const std::string& marker) {
  static std::mutex mutex;
  static std::map<std::string, Result<Envelope>> known;
  const std::lock_guard guard(mutex);
  if (known.empty() && is_in_bucket(marker)) known.insert_range(read_envelope_list(marker));
  std::map<std::string, Result<Envelope>> present;
  for (Folder::Entry& entry : entries) {
    const std::string version =
        entry.path + entry.listed.etag + (entry.listed.is_archived ? " archived" : "");
    const auto found = known.find(version);
    entry.envelope = found != known.end() ? found->second : envelope_without_cursors(entry.path);
    if (!entry.envelope && is_store_failure(entry.envelope.error())) return entry.envelope.error();
    if ((entry.envelope || entry.listed.is_archived) && !entry.listed.etag.empty())
      present.emplace(version, entry.envelope);
  }
  known = std::move(present);
  return ok();
}

bool begins_chain(const Folder::Entry& entry) {
  return entry.envelope ? entry.envelope->header.is_full() : entry.name.ends_with(kFullSuffix);
}

bool ended_before(const Folder::Entry& entry, uint64_t time_ms) {
  return entry.envelope ? entry.envelope->summary.ended_ms < time_ms
                        : time_in_name(entry.name) < name_time(time_ms);
}

// The name of an unreadable backup tells only when the backup began. It had ended when it was stored, and
// when the next backup began.
bool is_chain_end_old(const Folder::Entry& last, const Folder::Entry& next, uint64_t time_ms) {
  if (!ended_before(last, time_ms)) return false;
  return !last.is_unreadable() || time_in_name(next.name) < name_time(time_ms) ||
         static_cast<uint64_t>(Duration{last.listed.modified_ns}.as_millis()) < time_ms;
}

// Removes the newest file first, so that an interruption leaves a shorter chain, and no gap. A backup that
// these credentials may not read could belong to another cluster, so its chain stays.
Status remove_chain(std::span<const Folder::Entry> chain, size_t& removed) {
  for (const Folder::Entry& entry : chain)
    if (!entry.envelope && entry.envelope.error().code == Errc::refused) return entry.envelope.error();
  for (const Folder::Entry& entry : std::views::reverse(chain)) {
    if (Status gone = remove_file(entry.path); !gone) return gone;
    ++removed;
  }
  return ok();
}

Result<ChosenBackup> choose_entry(const Folder& folder, size_t index) {
  auto chain = folder.open_chain(index);
  if (!chain) return chain.error();
  const auto begin = folder.entries().begin();
  return ChosenBackup{std::move(*chain), {begin, begin + static_cast<std::ptrdiff_t>(index)}};
}

Result<ChosenBackup> choose_file(const std::string& path) {
  const std::string name = file_name_of(path);
  if (const auto folder = backup_number_in(name) ? Folder::read(folder_of(path)) : Error{}) {
    const auto found = std::ranges::find(folder->entries(), name, &Folder::Entry::name);
    if (found != folder->entries().end())
      return choose_entry(*folder, static_cast<size_t>(found - folder->entries().begin()));
  }
  auto chain = Chain::open({path});
  if (!chain) return chain.error();
  return ChosenBackup{std::move(*chain), {}};
}

}  // namespace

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
  const std::string name = file_name_of(path);
  return name.substr(name.find('-') + 1, kNameTimeBytes);
}

bool is_named_after(const std::string& path, uint64_t time_ms) {
  return time_in_name(path) > name_time(time_ms);
}

Status Folder::read_markers() {
  const auto files = list_files(path_, kMarkerPrefix);
  if (!files) return files.error();
  for (const ListedFile& file : *files) {
    const std::string digits = file.name.substr(kMarkerPrefix.size());
    if (digits.empty() || digits.size() > kNumberDigitsMax ||
        digits.find_first_not_of("0123456789") != std::string::npos)
      continue;
    markers_.push_back(path_in(path_, file.name));
    if (std::stoull(digits) < marked_number_) continue;
    marked_number_ = std::stoull(digits);
    marked_ns_ = file.modified_ns;
  }
  return ok();
}

// The markers are read first, because a writer may add a backup and its marker meanwhile.
Result<Folder> Folder::read(const std::string& path) {
  Folder folder;
  folder.path_ = path;
  if (Status read = folder.read_markers(); !read) return read.error();
  const auto files = list_files(path);
  if (!files) return files.error();
  for (const ListedFile& file : *files) {
    if (const auto number = backup_number_in(file.name))
      folder.entries_.push_back({file.name, path_in(path, file.name), *number, Error(), file});
    else if (file.name.ends_with(kSuffix) && !file.name.starts_with('.'))
      folder.misnamed_.push_back(path_in(path, file.name));
  }
  if (Status read = read_envelopes(folder.entries_, folder.markers_.empty() ? "" : folder.newest_marker());
      !read)
    return read.error();
  std::ranges::sort(folder.entries_, {},
                    [](const Entry& entry) { return std::tie(entry.number, entry.name); });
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

std::string Folder::next_path(uint64_t began_ms, bool is_full) const {
  return path_in(path_, numbered_name(next_number(), began_ms, is_full ? kFullSuffix : kIncrementSuffix));
}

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
  if (before->is_unreadable()) return before->envelope.error();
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

Status Folder::probe_newest_chain() const {
  if (!is_in_bucket(path_)) return ok();
  for (const Entry& entry : entries_ | std::views::reverse | std::views::take(kChainFilesMax)) {
    if (const auto byte = send_to_store({.path = entry.path, .range = "0-0", .is_probe = true}); !byte)
      return byte.error();
    if (begins_chain(entry)) break;
  }
  return ok();
}

bool Folder::is_worn_out(size_t first) const {
  uint64_t increment_bytes = 0;
  for (size_t i = first + 1; i < entries_.size(); ++i) increment_bytes += entries_[i].envelope->summary.bytes;
  return entries_.size() - first >= kChainFilesMax ||
         increment_bytes > entries_[first].envelope->summary.bytes;
}

bool Folder::was_touched(size_t first) const {
  return marked_number_ != last_number() ||
         std::any_of(entries_.begin() + static_cast<std::ptrdiff_t>(first), entries_.end(),
                     [this](const Entry& entry) { return entry.listed.changed_ns > marked_ns_; });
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
  auto lock = FolderLock::take(path);
  auto folder = lock ? Folder::read(path) : lock.error();
  if (!folder) return folder.error();
  return FolderWriter(std::move(*lock), std::move(*folder));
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
  const std::string barrier = path_in(folder_.path(), kPartialName);
  if (is_in_bucket(barrier) || is_folder(barrier)) return ok();
  ::unlink(barrier.c_str());
  if (Status created = create_folder(barrier); !created) return created;
  return store_file(
      barrier + "/README",
      "This folder stops Atoll 0.4 from adding unencrypted backups to the encrypted backups.\n");
}

// A process may stall for longer than its lease at any point, so the folder is checked as well.
Status FolderWriter::confirm_sole_writer() {
  if (Status held = lock_->confirm(); !held) return held;
  const auto files = list_files(folder_.path());
  if (!files) return files.error();
  for (const ListedFile& file : *files)
    if (backup_number_in(file.name).value_or(0) >= folder_.next_number())
      return {Errc::busy, "another program has added " + file.name + " to " + folder_.path()};
  return ok();
}

Result<Folder::Entry> FolderWriter::add(const std::function<Result<Envelope>(File&)>& write) {
  // An interrupted backup of version 0.6 leaves one of these files.
  if (!is_in_bucket(folder_.path()))
    for (const char* ending : {"", "-backup"})
      ::unlink((path_in(folder_.path(), kPartialName) + ending).c_str());
  uint64_t largest_bytes = 0;
  for (const Folder::Entry& entry : folder_.entries())
    largest_bytes = std::max(largest_bytes, entry.listed.bytes);
  auto file = File::draft(folder_.next_path(wall_now_ms(), true), largest_bytes);
  Result<Envelope> envelope = file ? write(*file) : file.error();
  if (!envelope) return envelope.error();
  const std::string path = folder_.next_path(envelope->header.began_ms, envelope->header.is_full());
  file->set_name(path);
  Status published = confirm_sole_writer();
  if (published) published = file->publish();
  if (!published) return published.error();
  return Folder::Entry{file_name_of(path), path, folder_.next_number(), std::move(envelope)};
}

Status FolderWriter::mark_newest(const std::string& content) const {
  Status status = store_file(marker_path(folder_.path(), folder_.next_number()), content);
  if (!status) return status;
  for (const std::string& marker : folder_.markers())
    if (status) status = remove_file(marker);
  return status || status.error().code == Errc::refused ? ok() : status;  // Readers use the highest number.
}

// A chain that cannot be removed, for example because it is still locked, does not hold up the other chains.
Result<size_t> FolderWriter::remove_chains_before(uint64_t time_ms) {
  const auto now = Folder::read(folder_.path());
  if (!now) return now.error();
  const std::vector<Folder::Entry>& entries = now->entries();
  size_t removed = 0;
  Status outcome = ok();
  for (size_t first = 0, next = 1; next < entries.size(); ++next) {
    if (!begins_chain(entries[next])) continue;
    const auto chain = std::span(entries).subspan(first, next - first);
    first = next;
    if (!is_chain_end_old(chain.back(), entries[next], time_ms)) continue;
    const Status gone = remove_chain(chain, removed);
    if (!gone && is_store_failure(gone.error())) return gone.error();
    if (outcome) outcome = gone;
  }
  if (outcome) return removed;
  return {outcome.error().code,
          "--keep has removed " + std::to_string(removed) +
              " of the old backups, and leaves the others for later: " + outcome.error().message};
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
