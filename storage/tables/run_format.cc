#include "storage/tables/run_format.h"

#include <algorithm>
#include <cstring>

namespace atolldb::storage {
namespace {

enum class Entry : uint8_t {
  row = 0,     // key, value
  erased = 1,  // key
  range = 2,   // an erased range: from, to
  rows = 3,    // behind the ranges; a part ends here
  end = 4,
};

struct EntryHead {
  Entry kind{};
  uint16_t key_bytes = 0;
  uint32_t value_bytes = 0;
};
constexpr size_t kEntryHeadBytes = 7;
constexpr uint16_t kNoneBegins = UINT16_MAX;

class Cutter {
 public:
  explicit Cutter(const std::function<int(BytesView part)>& put) : put_(put) {
    part_.reserve(kRunPartBytes);
    begin_part();
  }

  void add(Entry kind, BytesView key, BytesView value) {
    if (part_.size() == kRunPartBytes) cut();
    if (begins_ == kNoneBegins) begins_ = static_cast<uint16_t>(part_.size());
    const auto key_bytes = static_cast<uint16_t>(key.size());
    const auto value_bytes = static_cast<uint32_t>(value.size());
    char head[kEntryHeadBytes];
    head[0] = static_cast<char>(kind);
    std::memcpy(head + 1, &key_bytes, sizeof key_bytes);
    std::memcpy(head + 3, &value_bytes, sizeof value_bytes);
    write({head, sizeof head});
    write(key);
    write(value);
  }

  void cut() {
    std::memcpy(part_.data(), &begins_, sizeof begins_);
    if (result_ == 0) result_ = put_(part_);
    begin_part();
  }
  int result() const { return result_; }

 private:
  void begin_part() {
    part_.assign(kRunPartHeadBytes, '\0');
    begins_ = kNoneBegins;
  }
  void write(BytesView bytes) {
    while (!bytes.empty()) {
      if (part_.size() == kRunPartBytes) cut();
      const size_t fits = std::min(bytes.size(), kRunPartBytes - part_.size());
      part_.append(bytes.substr(0, fits));
      bytes.remove_prefix(fits);
    }
  }

  const std::function<int(BytesView part)>& put_;
  Bytes part_;
  uint16_t begins_ = kNoneBegins;  // where in the part the first entry does
  int result_ = 0;
};

}  // namespace

int write_run(const Memtable& rows, const std::function<int(BytesView part)>& put) {
  Cutter out(put);
  for (const auto& [from, to] : rows.ranges()) out.add(Entry::range, from, to);
  out.add(Entry::rows, {}, {});
  out.cut();
  for (auto at = rows.begin(); at != rows.end() && out.result() == 0; ++at) {
    at.prefetch();
    const Memtable::Entry row = *at;
    out.add(row.erased ? Entry::erased : Entry::row, row.key, row.value);
  }
  out.add(Entry::end, {}, {});
  out.cut();
  return out.result();
}

// Takes an entry off the front; false when there is no whole one.
bool RunReader::take_entry(BytesView& rest) {
  EntryHead head;
  if (rest.size() < kEntryHeadBytes) return false;
  head.kind = static_cast<Entry>(rest[0]);
  std::memcpy(&head.key_bytes, rest.data() + 1, sizeof head.key_bytes);
  std::memcpy(&head.value_bytes, rest.data() + 3, sizeof head.value_bytes);
  if (rest.size() < kEntryHeadBytes + head.key_bytes + size_t{head.value_bytes}) return false;
  const BytesView key = rest.substr(kEntryHeadBytes, head.key_bytes);
  const BytesView value = rest.substr(kEntryHeadBytes + head.key_bytes, head.value_bytes);
  rest.remove_prefix(kEntryHeadBytes + key.size() + value.size());
  const bool end = head.kind == Entry::end;
  if (std::exchange(lost_, false)) damaged_.push_back({last_key_ + '\0', Bytes(end ? kBehindRows : key)});
  switch (head.kind) {
    case Entry::row:
      rows_.change(key, Bytes(value));
      break;
    case Entry::erased:
      rows_.change(key, std::nullopt);
      break;
    case Entry::range:
      rows_.erase_range(Bytes(key), Bytes(value));
      return true;
    case Entry::rows:
      began_ = true;
      return true;
    case Entry::end:
      ended_ = true;
      return true;
  }
  last_key_.assign(key);
  return true;
}

void RunReader::lose() {
  begun_.clear();
  lost_ = astray_ = true;
  if (!began_) ranges_lost_ = true;
}

void RunReader::read(std::optional<BytesView> part) {
  if (!part || part->size() < kRunPartHeadBytes) return lose();
  uint16_t begins;
  std::memcpy(&begins, part->data(), sizeof begins);
  if (astray_ && begins == kNoneBegins) return;
  const size_t from = std::exchange(astray_, false) ? begins : kRunPartHeadBytes;
  BytesView rest = part->substr(std::min(from, part->size()));
  if (!begun_.empty()) {
    begun_.append(rest);
    rest = begun_;
  }
  const size_t held = rest.size();
  while (take_entry(rest)) continue;
  if (rest.size() < held || begun_.empty())
    begun_ = Bytes(rest);  // and a long one is not copied with each part
}

Memtable RunReader::finish(std::vector<Batch::Range>& damaged) {
  if (!began_ || ranges_lost_)  // anything may have been erased
    damaged_ = {{Bytes(), Bytes(kBehindRows)}};
  else if (!ended_)
    damaged_.push_back({last_key_ + '\0', Bytes(kBehindRows)});
  damaged.insert(damaged.end(), damaged_.begin(), damaged_.end());
  return std::move(rows_);
}

void subtract(std::vector<Batch::Range>& ranges, BytesView from, BytesView to) {
  std::vector<Batch::Range> left;
  for (Batch::Range& range : ranges) {
    if (range.to <= from || range.from >= to) {
      left.push_back(std::move(range));
      continue;
    }
    if (range.from < from) left.push_back({range.from, Bytes(from)});
    if (to < range.to) left.push_back({Bytes(to), range.to});
  }
  ranges = std::move(left);
}

}  // namespace atolldb::storage
