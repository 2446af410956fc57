// The handlers that add, remove and read the entries of streams.

#include <algorithm>
#include <set>

#include "crdt/base/size_limits.h"
#include "crdt/replica/expiry.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/stream_calls.h"

namespace atolldb::region {

namespace stream_calls {
namespace {

constexpr uint64_t kExactTrimMax = 100'000;

void take_threshold(Arguments& args, bool is_length, Trim& trim) {
  args.require(!trim.max_length && !trim.min_id,
               "syntax error, MAXLEN and MINID options at the same time are not compatible");
  trim.is_approximate = args.take("~", 1);
  if (!trim.is_approximate) args.take("=", 1);
  if (is_length) {
    const int64_t length = args.number();
    args.require(length >= 0, "The MAXLEN argument must be >= 0.");
    trim.max_length = static_cast<uint64_t>(length);
  } else {
    trim.min_id = args.id();
  }
}

WantedId take_wanted_id(Arguments& args) {
  if (args.take("*")) return {};
  const BytesView text = args.word();
  const bool has_no_seq = text.ends_with("-*");
  const std::optional<Id> id =
      has_no_seq ? parse_id(Bytes(text.substr(0, text.size() - 1)) + '0') : parse_id(text);
  args.require(id.has_value(), Arguments::kNoId);
  return id ? WantedId{id->ms, has_no_seq ? std::nullopt : std::optional(id->seq)} : WantedId{};
}

// The arguments of XTRIM, or those of XADD before its fields.
struct AddOptions {
  Trim trim;
  bool may_create = true;
  WantedId id;
};

AddOptions take_add_options(Arguments& args, bool adds) {
  AddOptions options;
  Trim& trim = options.trim;
  std::optional<int64_t> limit;
  while (args.has_more()) {
    if (const bool is_length = args.take("maxlen", 1); is_length || args.take("minid", 1)) {
      take_threshold(args, is_length, trim);
    } else if (args.take("limit", 1)) {
      args.require(limit.emplace(args.number()) >= 0, "The LIMIT argument must be >= 0.");
    } else if (adds && args.take("nomkstream")) {
      options.may_create = false;
    } else {
      args.require(adds, Arguments::kSyntax);
      options.id = take_wanted_id(args);
      break;
    }
  }
  const bool trims = trim.max_length || trim.min_id;
  args.require(trims || limit.value_or(0) == 0,
               "syntax error, LIMIT cannot be used without specifying a trimming strategy");
  args.require(trims || adds, "syntax error, XTRIM must be called with a trimming strategy");
  args.require(!limit || trim.is_approximate,
               "syntax error, LIMIT cannot be used without the special ~ option");
  trim.limit = std::min(trim.limit, all_unless_positive(limit.value_or(0)));
  return options;
}

uint64_t exact_trim_max(const crdt::Replica& data) {
  return std::min(data.removal_limit(), limit_of(SizeLimit::stream_entries, kExactTrimMax));
}

Error too_long_for_addition(const crdt::Replica& data) {
  if (data.removal_limit() == exact_trim_max(data)) return crdt::needs_portions();
  return {Errc::too_large,
          "this XADD would remove more than " + std::to_string(kExactTrimMax) +
              " entries, and nothing was done; shorten the stream with XTRIM first, or trim with ~"};
}

// Returns false if an exact trim has to remove more than `entries_max` entries.
bool trim_after_addition(StreamUpdate& stream, Trim trim, uint64_t entries_max) {
  if (!trim.is_approximate) trim.limit = entries_max + 1;
  if (!trim.is_approximate && trim.max_length && stream.length() >= *trim.max_length + entries_max)
    return false;
  return stream.trim(trim) <= entries_max || trim.is_approximate;
}

// Returns the ids that the trim removes however long the stream is.
std::vector<IdRange> always_trimmed(const Trim& trim) {
  const auto last = trim.max_length == 0U ? kLastId : predecessor(trim.min_id.value_or(Id{}));
  if (!last || trim.is_approximate) return {};
  return {IdRange{{}, *last}};
}

// Makes the write also remove the expired entries in the ranges. Returns false if it has stopped after
// `entries_max` entries, and should be repeated.
bool discard_expired_entries(const Writing& by, const std::vector<IdRange>& ranges, uint64_t entries_max,
                             crdt::Mutation& write) {
  if (ranges.empty()) return true;
  std::set<crdt::RowName> rows;
  {
    const crdt::ReadTime::Rewound any_time(by.data.read_time());
    Stream stream(by.data, by.request.key);
    for (const IdRange& range : ranges)
      stream.walk(range, false, [&](const FoundEntry& entry) {
        rows.insert(entry.name);
        return rows.size() <= entries_max;
      });
  }
  return crdt::discard_expired({by.data, by.request.key}, {rows.begin(), rows.end()}, by.dot, write) == 0 ||
         rows.size() <= entries_max;
}

// XDELEX and XACKDEL look up at most this many pairs of an id and a group.
constexpr size_t kReferencesMax = 2 * kElementsMax;

// Runs XDELEX or XACKDEL.
class EntryRemoval {
 public:
  EntryRemoval(Arguments& args, bool acknowledges)
      : acknowledges_(acknowledges), group_name_(acknowledges ? args.name() : BytesView()) {
    for (bool has_mode = false; args.has_more();) {
      if (args.take("ids", 1)) {
        take_ids(args);
        continue;
      }
      drops_references_ = args.take("delref");
      spares_referenced_ = !drops_references_ && args.take("acked");
      args.require((sees_all_groups() || args.take("keepref")) && !std::exchange(has_mode, true),
                   Arguments::kSyntax);
    }
    args.require(!ids_.empty(), "IDS option is required");
  }

  Written run(StreamUpdate& stream, const Request& request) {
    if (acknowledges_) own_ = stream.group(group_name_);
    if (sees_all_groups()) groups_ = stream.groups();
    if (ids_.size() * groups_.size() > kReferencesMax)
      return {Errc::too_large, "the ids times the stream's groups exceed " + std::to_string(kReferencesMax) +
                                   ", and nothing was done; name fewer ids at once"};
    crdt::Mutation out;
    for (const IdRange& id : ids_)
      out.values.push_back(
          Reply(request).signed_number(stream.exists() ? remove(stream, id.first) : kNotFound).take());
    if (removed_ == 0) out.is_change = false;
    return out;
  }

  // Returns the ids whose entries go whatever the groups have read.
  std::vector<IdRange> unconditional_ids() const {
    return acknowledges_ || spares_referenced_ ? std::vector<IdRange>() : ids_;
  }

 private:
  static constexpr int64_t kNotFound = -1, kRemoved = 1, kStillNeeded = 2;

  bool sees_all_groups() const { return drops_references_ || spares_referenced_; }

  void take_ids(Arguments& args) {
    constexpr const char* kBadCount = "Number of IDs must be a positive integer";
    const int64_t count = args.number(kBadCount);
    args.require(count > 0, kBadCount);
    args.require(count <= std::ssize(args.rest()),
                 "The `numids` parameter must match the number of arguments");
    for (ids_.clear(); args.has_more() && std::ssize(ids_) < count;) {
      const Id id = args.id();
      ids_.push_back({id, id});
    }
  }

  int64_t remove(StreamUpdate& stream, const Id& id) {
    if (acknowledges_ && !(own_ && stream.acknowledge(group_number(group_name_), id))) return kNotFound;
    if (is_needed(stream, id)) return kStillNeeded;
    for (const Group& group : groups_)
      if (const GroupNumber number = group_number(group.name);
          drops_references_ && stream.awaits_ack(number, id))
        stream.remove_pending({.group = number, .id = id});
    const uint64_t removed = stream.remove_entries(id);
    removed_ += removed;
    return acknowledges_ || removed > 0 ? kRemoved : kNotFound;
  }

  // A late entry is unread although it lies below a group's last id, so the cursor of its lane decides. If
  // two regions have used one id, the acknowledgement of one entry must not remove the other entry.
  bool is_needed(StreamUpdate& stream, const Id& id) const {
    std::vector<Lane> lanes;
    stream.walk({id, id}, false, [&lanes](const FoundEntry& entry) {
      lanes.push_back(entry.lane());
      return true;
    });
    const auto needs = [&](const Group& group) {
      return stream.awaits_ack(group_number(group.name), id) || (lanes.empty() && id > group.last) ||
             std::ranges::any_of(lanes, [&](Lane lane) { return group.cursor(lane).is_unread(id); });
    };
    if (spares_referenced_) return std::ranges::any_of(groups_, needs);
    return own_ && (lanes.size() > 1 ? needs(*own_) : stream.awaits_ack(group_number(group_name_), id));
  }

  const bool acknowledges_;
  const BytesView group_name_;
  bool drops_references_ = false, spares_referenced_ = false;
  std::vector<IdRange> ids_;
  std::optional<Group> own_;
  std::vector<Group> groups_;
  uint64_t removed_ = 0;
};

// Works like take_read_position(), but also accepts the `+` with which XREAD asks for the last entry.
std::optional<Id> take_position_in(Stream& stream, Arguments& args, bool of_group) {
  if (of_group || !args.take("+")) return take_read_position(args, of_group);
  return predecessor(stream.end_id(true));
}

// Two lanes can have the same explicit id. A page does not end between such entries, where no cursor can
// point.
Response page_of_entries(Stream& stream, const Request& request, IdRange range, uint64_t wanted) {
  const bool descending = request.op == Op::xrevrange;
  Page page{wanted};
  page.resume(request.args.front(), descending ? range.last : range.first);
  Response response{.found = true};
  Id previous;
  stream.walk(range, descending, [&](const FoundEntry& entry) {
    if (std::exchange(previous, entry.id) != entry.id && !page.has_room()) {
      response.value = page.cursor_at(entry.id);
      return false;
    }
    page.add(Reply(request).entry(entry));
    return !page.is_complete();
  });
  response.values = std::move(page.values);
  return response;
}

}  // namespace
}  // namespace stream_calls

// -- Reads

Response count_entries(crdt::Replica& data, const Request& request) {
  return read_stream(data, request, stream_calls::Arguments(request), [](stream_calls::Stream& stream) {
    return Response{.number = static_cast<int64_t>(stream.length())};
  });
}

Response get_range_of_entries(crdt::Replica& data, const Request& request) {
  stream_calls::Arguments args(request);
  args.word();
  const bool descending = request.op == Op::xrevrange;
  stream_calls::IdRange range{args.bound(descending), args.bound(!descending)};
  if (descending) std::swap(range.first, range.last);
  int64_t count = INT64_MAX;
  while (args.take("count", 1)) count = args.number();
  args.expect_end();
  return read_stream(data, request, args, [&](stream_calls::Stream& stream) {
    if (count <= 0) return Response{.found = !stream.exists()};
    return stream_calls::page_of_entries(stream, request, range, static_cast<uint64_t>(count));
  });
}

Response get_later_entries(crdt::Replica& data, const Request& request) {
  stream_calls::Arguments args(request);
  args.word();
  return read_stream(data, request, args, [&](stream_calls::Stream& stream) {
    const auto first =
        successor(stream_calls::take_position_in(stream, args, false).value_or(stream_calls::kLastId));
    const uint64_t wanted = stream_calls::all_unless_positive(args.number());
    return first ? stream_calls::page_of_entries(stream, request, {*first}, wanted) : Response();
  });
}

Response get_read_position(crdt::Replica& data, const Request& request) {
  stream_calls::Arguments args(request);
  return read_stream(data, request, args, [&](stream_calls::Stream& stream) -> Result<Response> {
    const bool of_group = request.args.size() > 1;
    if (of_group && !stream.group(request.args[1]))
      return stream_calls::no_key_or_group(stream, request.args[1], true);
    const auto id = stream_calls::take_position_in(stream, args, of_group);
    return Response{.value = id ? text_of(*id) : of_group ? ">" : text_of(stream.totals().last)};
  });
}

// -- Writes

Result<crdt::Mutation> add_entry(crdt::Replica& data, const Request& request, const Dot& dot,
                                 crdt::Hlc stamp) {
  stream_calls::Arguments args(request);
  const auto options = stream_calls::take_add_options(args, true);
  args.require(!args.rest().empty() && args.rest().size() % 2 == 0,
               "wrong number of arguments for 'xadd' command");
  args.require(options.id.ms != 0U || options.id.seq != 0U,
               "The ID specified in XADD must be greater than 0-0");
  const stream_calls::Writing by{data, request, dot, stamp};
  auto out = write_stream(by, args, [&](stream_calls::StreamUpdate& stream) -> Result<crdt::Mutation> {
    if (!stream.exists() && !options.may_create) return crdt::Mutation{};
    const auto id = stream.add(options.id, stream_calls::pack_fields(args.rest()));
    if (!id) return id.error();
    if (!stream_calls::trim_after_addition(stream, options.trim, stream_calls::exact_trim_max(data)))
      return stream_calls::too_long_for_addition(data);
    return crdt::Mutation{.value = text_of(*id), .found = true};
  });
  if (out && crdt::may_hide_extended(data) &&
      !stream_calls::discard_expired_entries(by, stream_calls::always_trimmed(options.trim),
                                             stream_calls::exact_trim_max(data), *out))
    return stream_calls::too_long_for_addition(data);
  return out;
}

Request stream_calls::trim_before(const Request& addition) {
  Arguments args(addition);
  const Trim trim = take_add_options(args, true).trim;
  Request request{.op = Op::xtrim, .key = addition.key};
  request.args.emplace_back(trim.max_length ? "maxlen" : "minid");
  request.args.push_back(trim.max_length ? std::to_string(*trim.max_length)
                                         : text_of(trim.min_id.value_or(Id{})));
  return request;
}

Result<crdt::Mutation> trim_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  stream_calls::Arguments args(request);
  const stream_calls::Trim trim = stream_calls::take_add_options(args, false).trim;
  const stream_calls::Writing by{data, request, dot, stamp};
  auto out = write_stream(by, args, [&](stream_calls::StreamUpdate& stream) {
    const uint64_t removed = stream.trim(trim);
    return crdt::Mutation{.count = static_cast<int64_t>(removed),
                          .found = !trim.is_approximate && removed == trim.limit};
  });
  if (out && !out->found && crdt::may_hide_extended(data))
    out->found =
        !stream_calls::discard_expired_entries(by, stream_calls::always_trimmed(trim), trim.limit, *out);
  return out;
}

Result<crdt::Mutation> remove_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                      crdt::Hlc stamp) {
  stream_calls::Arguments args(request);
  const stream_calls::Writing by{data, request, dot, stamp};
  auto written = write_stream(by, args, [&](stream_calls::StreamUpdate& stream) {
    crdt::Mutation out;
    while (stream.exists() && args.has_more())
      out.count += static_cast<int64_t>(stream.remove_entries(args.id()));
    return out;
  });
  if (!written || !crdt::may_hide_extended(data)) return written;
  std::vector<stream_calls::IdRange> ids;
  for (const Bytes& word : request.args)
    if (const auto id = crdt::streams::parse_id(word)) ids.push_back({*id, *id});
  stream_calls::discard_expired_entries(by, ids, UINT64_MAX, *written);
  return written;
}

Result<crdt::Mutation> remove_unneeded_entries(crdt::Replica& data, const Request& request, const Dot& dot,
                                               crdt::Hlc stamp) {
  stream_calls::Arguments args(request);
  stream_calls::EntryRemoval removal(args, request.op == Op::xackdel);
  const stream_calls::Writing by{data, request, dot, stamp};
  auto written = write_stream(
      by, args, [&](stream_calls::StreamUpdate& stream) { return removal.run(stream, request); });
  if (written && crdt::may_hide_extended(data))
    stream_calls::discard_expired_entries(by, removal.unconditional_ids(), UINT64_MAX, *written);
  return written;
}

Result<crdt::Mutation> set_last_id(crdt::Replica& data, const Request& request, const Dot& dot,
                                   crdt::Hlc stamp) {
  stream_calls::Arguments args(request);
  const stream_calls::Id last = args.id();
  std::optional<uint64_t> added;
  std::optional<stream_calls::Id> max_deleted;
  while (args.has_more()) {
    if (args.take("entriesadded", 1))
      args.require(added.emplace(args.number()) <= INT64_MAX, "entries_added must be positive");
    else if (args.take("maxdeletedid", 1))
      args.require(max_deleted.emplace(args.id()) <= last,
                   "The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
    else
      args.expect_end();
  }
  if (max_deleted == stream_calls::Id{}) max_deleted.reset();
  return write_stream({data, request, dot, stamp}, args, [&](stream_calls::StreamUpdate& stream) {
    args.require(stream.exists(), "no such key");
    args.require(stream.totals().max_deleted <= last,
                 "The ID specified in XSETID is smaller than current max_deleted_entry_id");
    args.require(stream.end_id(true) <= last,
                 "The ID specified in XSETID is smaller than the target stream top item");
    args.require(!added || *added >= stream.length(),
                 "The entries_added specified in XSETID is smaller than the target stream length");
    if (!args.has_failed()) stream.set_totals(last, added, max_deleted);
    return crdt::Mutation{};
  });
}

}  // namespace atolldb::region
