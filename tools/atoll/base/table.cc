#include "tools/atoll/base/table.h"

#include <algorithm>

#include "crdt/base/printable.h"

namespace atolldb::tools {
namespace {

// Characters, not bytes, of UTF-8 text.
size_t width_of(const std::string& text) {
  return static_cast<size_t>(std::count_if(text.begin(), text.end(),
                                           [](char c) { return (static_cast<uint8_t>(c) & 0xc0) != 0x80; }));
}

void print_line(std::ostream& out, const std::vector<std::string>& cells,
                const std::vector<Table::Column>& columns, const std::vector<size_t>& widths) {
  std::string line;
  for (size_t i = 0; i < columns.size(); ++i) {
    const std::string& cell = i < cells.size() ? cells[i] : std::string();
    const std::string padding(widths[i] - width_of(cell), ' ');
    if (i > 0) line += "  ";
    line += columns[i].align == Table::Align::right ? padding + cell : cell + padding;
  }
  line.erase(line.find_last_not_of(' ') + 1);
  out << line << "\n";
}

}  // namespace

void Table::add(std::vector<std::string> cells) {
  cells.resize(columns_.size());
  for (std::string& cell : cells)
    if (has_character(cell, alters_display)) cell = printable(cell);
  rows_.push_back(std::move(cells));
}

void Table::print(std::ostream& out) const {
  std::vector<std::string> names;
  std::vector<size_t> widths;
  for (const Column& column : columns_) {
    names.push_back(column.name);
    widths.push_back(width_of(column.name));
  }
  for (const auto& row : rows_)
    for (size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], width_of(row[i]));
  print_line(out, names, columns_, widths);
  for (const auto& row : rows_) print_line(out, row, columns_, widths);
}

}  // namespace atolldb::tools
