#include "tools/atoll/conflicts/conflict_summary.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/conflicts/conflict_text.h"

namespace atolldb::tools {
namespace {

std::string summary_cell(const std::string& column, const topology::Revision& names,
                         const region::ConflictEntry& entry) {
  if (column == "database") return std::to_string(entry.key.database());
  if (column == "type") return kind_of(entry);
  // The positions of items would make a group of each conflict.
  if (column == "field") return entry.item_of >= crdt::Type::list ? "" : entry.field;
  if (column != "prefix") return names_text(regions_of(names, entry));
  const Bytes& key = entry.key.bytes();
  const size_t end = key.find_first_of(":/");
  return end == Bytes::npos ? "" : key.substr(0, end + 1);
}

// The time suits --older, which leaves out the values of that second.
std::string time_after(uint64_t wall_ms) { return time_of(wall_ms + 1000); }

}  // namespace

ConflictSummary::ConflictSummary(const std::vector<std::string>& columns) {
  for (const std::string& column : columns)
    if (!std::ranges::contains(columns_, column)) columns_.push_back(column);
  outage_at_ = static_cast<size_t>(std::ranges::find(columns_, "outage") - columns_.begin());
}

// Neither write of an open conflict had seen the other, so their regions were apart in between.
void ConflictSummary::add(const topology::Revision& names, const region::ConflictEntry& entry) {
  std::vector<std::string> cells;
  cells.reserve(columns_.size());
  for (const std::string& column : columns_) cells.push_back(summary_cell(column, names, entry));
  Period period;
  if (outage_at_ < columns_.size()) {
    const uint64_t other_ms = entry.lost || entry.shown_ms == 0 ? entry.wall_ms : entry.shown_ms;
    const uint64_t own_ms = entry.wall_ms == 0 ? other_ms : entry.wall_ms;
    period = {std::min(own_ms, other_ms), std::max(own_ms, other_ms)};
  }
  Slice& slice = slices_.try_emplace({std::move(cells), period.first_ms / kOutagePauseMs}, Slice{{}, period})
                     .first->second;
  slice.period = {std::min(slice.period.first_ms, period.first_ms),
                  std::max(slice.period.last_ms, period.last_ms)};
  ++(entry.lost ? slice.lost : slice.open);
  ++(entry.lost ? lost_ : open_);
}

std::map<ConflictSummary::Group, ConflictSummary::Counts> ConflictSummary::groups() const {
  std::map<std::string, std::vector<Period>> outages;  // by regions
  for (const auto& [name, slice] : slices_)
    if (slice.period.first_ms > 0) outages[name.first[outage_at_]].push_back(slice.period);
  for (auto& [regions, periods] : outages) {
    std::ranges::sort(periods);
    std::vector<Period> united;
    for (const Period& next : periods) {
      if (united.empty() || next.first_ms > united.back().last_ms + kOutagePauseMs) united.push_back(next);
      united.back().last_ms = std::max(united.back().last_ms, next.last_ms);
    }
    periods = std::move(united);
  }
  std::map<Group, Counts> out;
  for (const auto& [name, slice] : slices_) {
    Group group{name.first, {}};
    if (slice.period.first_ms > 0)
      group.period = *std::ranges::lower_bound(outages[name.first[outage_at_]], slice.period.first_ms, {},
                                               &Period::last_ms);
    Counts& counts = out[group];
    counts.open += slice.open;
    counts.lost += slice.lost;
  }
  return out;
}

void ConflictSummary::print_table(std::ostream& out) const {
  if (slices_.empty()) return;
  std::vector<Table::Column> head;
  head.reserve(columns_.size() + 2);
  for (const std::string& column : columns_) head.push_back({column});
  head.push_back({"open", Table::Align::right});
  head.push_back({"lost", Table::Align::right});
  Table table(std::move(head));
  for (const auto& [group, counts] : groups()) {
    std::vector<std::string> row = group.cells;
    for (size_t i = 0; i < row.size(); ++i) {
      if (columns_[i] == "prefix" || columns_[i] == "field")
        row[i] = row[i].empty() ? "(none)" : shell_word(row[i]);
      if (i != outage_at_) continue;
      const auto [first_ms, last_ms] = group.period;
      row[i] +=
          first_ms == 0 ? ", at an unknown time" : ", " + time_of(first_ms) + " to " + time_after(last_ms);
    }
    row.push_back(std::to_string(counts.open));
    row.push_back(std::to_string(counts.lost));
    table.add(std::move(row));
  }
  table.print(out);
}

nlohmann::ordered_json ConflictSummary::json() const {
  using Object = nlohmann::ordered_json;
  Object out = {{"open", open_}, {"lost", lost_}, {"by", Object::array()}};
  for (const auto& [group, counts] : groups()) {
    const auto [first_ms, last_ms] = group.period;
    Object one;
    for (size_t i = 0; i < columns_.size(); ++i) {
      if (i == outage_at_)
        one["outage"] = {{"regions", group.cells[i]},
                         {"since", first_ms == 0 ? Object() : Object(time_of(first_ms))},
                         {"until", first_ms == 0 ? Object() : Object(time_after(last_ms))}};
      else if (columns_[i] == "database")
        one["database"] = std::stoi(group.cells[i]);
      else
        put_bytes(one, columns_[i], group.cells[i]);
    }
    one["open"] = counts.open;
    one["lost"] = counts.lost;
    out["by"].push_back(std::move(one));
  }
  return out;
}

}  // namespace atolldb::tools
