#include "topology/copies/stamped_file.h"

#include <charconv>

#include "topology/format.h"

namespace atolldb::topology {
namespace {

constexpr std::string_view kNumberStamp = "# File number ";

std::string origin_stamp(const Topology& file) {
  return "# Made from topology " + without_empty_places(file).file_digest();
}

}  // namespace

std::string format_stamped(const Revision& revision, const Topology& file, const std::string& notes) {
  const bool lacks_numbers = !revision.left.empty() ||
                             revision.with_leaving().nodes.size() > file.nodes.size() ||
                             revision.highest_number() > file.nodes.back().number;
  return std::string(kNumberStamp) + std::to_string(revision.number) + " of cluster " + file.cluster +
         ", as its nodes use it.\n" + origin_stamp(file) + ". Keep this line when you edit the file.\n" +
         notes + (lacks_numbers ? format_highest_number(revision.highest_number()) : "") +
         format_to_edit(without_empty_places(file));
}

uint64_t stamped_number(std::string_view text) {
  uint64_t number = 0;
  if (text.starts_with(kNumberStamp))
    std::from_chars(text.data() + kNumberStamp.size(), text.data() + text.size(), number);
  return number;
}

bool is_stamped_from(std::string_view text, const Topology& file) {
  return text.find(origin_stamp(file)) != std::string_view::npos;
}

}  // namespace atolldb::topology
