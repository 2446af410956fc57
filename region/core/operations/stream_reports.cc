// The handlers of XPENDING and XINFO.

#include <algorithm>

#include "crdt/base/size_limits.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/stream_calls.h"

namespace atolldb::region {

namespace stream_calls {
namespace {

using PendingCounts = std::map<Bytes, uint64_t>;

uint64_t sum_of(const PendingCounts& counts) {
  uint64_t sum = 0;
  for (const auto& [consumer, count] : counts) sum += count;
  return sum;
}

// -- XPENDING

Response summarize_pending(const Stream& stream, const Request& request, GroupNumber group) {
  const PendingCounts counts = stream.count_pending(group);
  Page page;
  page.add(Reply(request).number(sum_of(counts)));
  for (const bool descending : {false, true}) {
    if (counts.empty()) page.add(Reply(request).null());
    stream.walk_pending(group, {}, descending, [&](Pending&& one) {
      page.add(Reply(request).id(one.id));
      return false;
    });
  }
  Reply consumers(request);
  counts.empty() ? consumers.null_array() : consumers.array(counts.size());
  for (const auto& [consumer, count] : counts) consumers.array(2).text(consumer).text(std::to_string(count));
  page.add(consumers);
  return {.found = true, .values = std::move(page.values)};
}

struct PendingQuery {
  int64_t min_idle_ms = 0;
  IdRange range;
  uint64_t count = 0;
  std::optional<BytesView> consumer;
};

PendingQuery take_pending_query(Arguments& args) {
  PendingQuery query;
  args.require(args.rest().size() >= 3 && args.rest().size() <= 6, Arguments::kSyntax);
  if (args.take("idle")) query.min_idle_ms = args.number();
  args.require(args.rest().size() >= 3, Arguments::kSyntax);
  query.range = {args.bound(false), args.bound(true)};
  query.count = static_cast<uint64_t>(std::max<int64_t>(0, args.number()));
  if (args.has_more()) query.consumer = args.word();
  return query;
}

Response list_pending(const Stream& stream, const Request& request, GroupNumber group, PendingQuery query) {
  Page page{query.count};
  page.resume(request.args.front(), query.range.first);
  Response response{.found = true};
  size_t examined = 0;
  const auto add = [&](Pending&& one) {
    if (page.is_complete()) return false;
    if (!page.has_room() || examined++ == kPageEntries) {
      response.value = page.cursor_at(one.id);
      return false;
    }
    const uint64_t idle = idle_ms(stream.key().replica().real_time(), one.delivered_ms);
    if (static_cast<int64_t>(idle) >= query.min_idle_ms)
      page.add(Reply(request).array(4).id(one.id).text(one.consumer).number(idle).number(one.deliveries));
    return true;
  };
  query.consumer ? stream.walk_pending_of(group, *query.consumer, query.range, add)
                 : stream.walk_pending(group, query.range, false, add);
  response.values = std::move(page.values);
  return response;
}

// -- XINFO

class StreamReport {
 public:
  StreamReport(Stream& stream, const Request& request) : stream_(stream), request_(request), out_(request) {}

  void write_consumers(GroupNumber group) {
    PendingCounts counts = stream_.count_pending(group);
    const std::vector<Consumer> consumers = stream_.consumers(group);
    out_.array(consumers.size());
    for (const Consumer& one : consumers) {
      const uint64_t now_ms = stream_.key().replica().real_time(), active_ms = one.last_delivery_ms();
      out_.map(4).text("name").text(one.name).text("pending").number(counts[one.name]);
      out_.text("idle").number(idle_ms(now_ms, one.seen_ms));
      out_.text("inactive")
          .signed_number(active_ms == 0 ? -1 : static_cast<int64_t>(idle_ms(now_ms, active_ms)));
    }
  }

  void write_groups() {
    const std::vector<Group> groups = stream_.groups();
    out_.array(groups.size());
    for (const Group& group : groups) {
      const GroupNumber number = group_number(group.name);
      out_.map(6).text("name").text(group.name).text("consumers").number(stream_.consumers(number).size());
      out_.text("pending").number(sum_of(stream_.count_pending(number)));
      write_progress(group);
    }
  }

  void write_stream() {
    write_head(3);
    out_.text("groups").number(stream_.groups().size());
    for (const bool is_last : {false, true}) {
      out_.text(is_last ? "last-entry" : "first-entry");
      if (stream_.length() == 0) out_.null();
      stream_.walk({}, is_last, [this](const FoundEntry& entry) {
        out_.entry(entry);
        return false;
      });
    }
  }

  void write_full_stream(uint64_t count) {
    write_head(2);
    Page entries{count};
    stream_.walk({}, false,
                 [&](const FoundEntry& entry) { return add(entries, Reply(request_).entry(entry)); });
    const std::vector<Group> groups = stream_.groups();
    out_.text("entries").list(entries.values).text("groups").array(groups.size());
    for (const Group& group : groups) write_full_group(group, count);
  }

  Result<Response> finish() {
    Response response{.value = out_.take()};
    if (listed_ <= limit_of(SizeLimit::stream_entries, kListedMax) && response.value.size() <= kBytesMax)
      return response;
    return {Errc::too_large, "the reply would list more than " + std::to_string(kListedMax) +
                                 " entries, or exceed " + std::to_string(kBytesMax >> 20) +
                                 " MiB; use a lower COUNT, or XRANGE and XPENDING"};
  }

 private:
  static constexpr size_t kListedMax = 65'536, kBytesMax = 40U << 20;

  bool add(Page& list, Reply& element) {
    list.add(element);
    bytes_ += list.values.back().size();
    return ++listed_ <= kListedMax && bytes_ <= kBytesMax && !list.is_complete();
  }

  // Programs expect the size of Redis's radix tree, which has a key for about 100 entries.
  void write_head(size_t further_pairs) {
    const uint64_t length = stream_.length(), blocks = (length + 99) / 100;
    const Top totals = stream_.totals();
    out_.map(7 + further_pairs).text("length").number(length);
    out_.text("radix-tree-keys").number(blocks).text("radix-tree-nodes").number(blocks + 1);
    out_.text("last-generated-id").id(totals.last).text("max-deleted-entry-id").id(totals.max_deleted);
    out_.text("entries-added").number(totals.added).text("recorded-first-entry-id").id(stream_.end_id(false));
  }

  void write_progress(const Group& group) {
    out_.text("last-delivered-id").id(group.last).text("entries-read").number(group.entries_read);
    out_.text("lag").signed_number(stream_.lag(group));
  }

  void write_full_group(const Group& group, uint64_t count) {
    const GroupNumber number = group_number(group.name);
    PendingCounts counts = stream_.count_pending(number);
    out_.map(7).text("name").text(group.name);
    write_progress(group);
    Page all{count};
    stream_.walk_pending(number, {}, false, [&](Pending&& one) {
      return add(all, Reply(request_)
                          .array(4)
                          .id(one.id)
                          .text(one.consumer)
                          .number(one.delivered_ms)
                          .number(one.deliveries));
    });
    const std::vector<Consumer> consumers = stream_.consumers(number);
    out_.text("pel-count").number(sum_of(counts)).text("pending").list(all.values);
    out_.text("consumers").array(consumers.size());
    for (const Consumer& consumer : consumers) {
      Page own{count};
      stream_.walk_pending_of(number, consumer.name, {}, [&](Pending&& one) {
        return add(own, Reply(request_).array(3).id(one.id).number(one.delivered_ms).number(one.deliveries));
      });
      const auto active_ms = static_cast<int64_t>(consumer.last_delivery_ms());
      out_.map(5).text("name").text(consumer.name).text("seen-time").number(consumer.seen_ms);
      out_.text("active-time").signed_number(active_ms == 0 ? -1 : active_ms);
      out_.text("pel-count").number(counts[consumer.name]).text("pending").list(own.values);
    }
  }

  Stream& stream_;
  const Request& request_;
  Reply out_;
  size_t listed_ = 0, bytes_ = 0;
};

Result<Response> run_xinfo(Stream& stream, const Request& request, Arguments& args) {
  constexpr int64_t kListedByDefault = 10;
  if (!stream.exists()) return {Errc::not_found, "no such key"};
  StreamReport report(stream, request);
  if (args.take("consumers")) {
    const BytesView name = args.name();
    if (!stream.group(name)) return no_group(stream, name);
    report.write_consumers(group_number(name));
  } else if (args.take("groups")) {
    report.write_groups();
  } else if (args.take("stream") && args.take("full")) {
    const int64_t count = args.take("count", 1) ? args.number() : kListedByDefault;
    report.write_full_stream(all_unless_positive(count < 0 ? kListedByDefault : count));
  } else {
    report.write_stream();
  }
  args.require(args.rest().empty(),
               "unknown subcommand or wrong number of arguments for 'STREAM'. Try XINFO HELP.");
  return report.finish();
}

}  // namespace
}  // namespace stream_calls

Response get_pending_entries(crdt::Replica& data, const Request& request) {
  stream_calls::Arguments args(request);
  args.word();
  const BytesView name = args.name();
  const auto query = args.has_more() ? std::optional(stream_calls::take_pending_query(args)) : std::nullopt;
  return read_stream(data, request, args, [&](stream_calls::Stream& stream) -> Result<Response> {
    if (!stream.group(name)) return stream_calls::no_key_or_group(stream, name);
    const auto group = stream_calls::group_number(name);
    return query ? list_pending(stream, request, group, *query)
                 : stream_calls::summarize_pending(stream, request, group);
  });
}

Response describe_stream(crdt::Replica& data, const Request& request) {
  stream_calls::Arguments args(request);
  return read_stream(data, request, args, [&](stream_calls::Stream& stream) {
    return stream_calls::run_xinfo(stream, request, args);
  });
}

}  // namespace atolldb::region
