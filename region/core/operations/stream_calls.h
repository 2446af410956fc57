#pragma once
// Stream handlers share these helpers. Their arguments are those of the Redis commands, and their nested
// results are in the Redis protocol (region/request/operations.def).

#include <span>
#include <string>

#include "crdt/types/streams/stream_update.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"

namespace atolldb::region::stream_calls {

using namespace crdt::streams;

// A page, and a read of a group, end with this many entries, or with the entry that reaches this size.
inline constexpr size_t kPageEntries = 4'096, kPageBytes = 8U << 20;

// Takes a request's arguments in their order. The first error sticks, so a caller may check once, at the end.
class Arguments {
 public:
  static constexpr const char* kSyntax = "syntax error";
  static constexpr const char* kNoNumber = "value is not an integer or out of range";
  static constexpr const char* kNoId = "Invalid stream ID specified as stream command argument";

  explicit Arguments(const Request& request) : rest_(request.args) {}

  std::span<const Bytes> rest() const { return rest_; }
  bool has_more() const { return !rest_.empty() && !has_failed(); }
  // Takes the next argument if it is this lower-case option in any case, and at least `values` arguments
  // follow.
  bool take(BytesView option, size_t values = 0);
  BytesView word();
  // Takes the name of a group or consumer.
  BytesView name();
  int64_t number(const char* otherwise = kNoNumber);
  Id id(uint64_t missing_seq = 0);
  // Also accepts - and +.
  Id id_or_end(uint64_t missing_seq = 0);
  // Also accepts an excluded id, which begins with a parenthesis.
  Id bound(bool is_last);
  void expect_end() { require(rest_.empty(), kSyntax); }

  void require(bool condition, BytesView otherwise) {
    if (!condition && !has_failed()) error_.message = otherwise;
  }
  bool has_failed() const { return !error_.message.empty(); }
  const Error& error() const { return error_; }

 private:
  std::span<const Bytes> rest_;
  Error error_;
};

// Builds one value in the client's version of the Redis protocol.
class Reply {
 public:
  explicit Reply(const Request& request) : is_resp3_(arg::StreamResp3::of(request)) {}

  Reply& array(size_t count) { return line('*', count); }
  Reply& map(size_t pairs) { return is_resp3_ ? line('%', pairs) : array(2 * pairs); }
  Reply& text(BytesView bytes) { return line('$', bytes.size()).raw(bytes).raw("\r\n"); }
  Reply& id(const Id& id) { return text(text_of(id)); }
  Reply& number(std::optional<uint64_t> value) {
    return value ? line(':', std::min<uint64_t>(*value, INT64_MAX)) : null();
  }
  Reply& signed_number(std::optional<int64_t> value) {
    return value ? raw(":").raw(std::to_string(*value)).raw("\r\n") : null();
  }
  Reply& null() { return raw(is_resp3_ ? "_\r\n" : "$-1\r\n"); }
  Reply& null_array() { return raw(is_resp3_ ? "_\r\n" : "*-1\r\n"); }
  Reply& entry(const FoundEntry& found);
  Reply& list(const std::vector<Bytes>& encoded);
  Bytes take() { return std::move(out_); }

 private:
  Reply& line(char kind, uint64_t value) { return raw({&kind, 1}).raw(std::to_string(value)).raw("\r\n"); }
  Reply& raw(BytesView bytes) {
    out_.append(bytes);
    return *this;
  }

  bool is_resp3_;
  Bytes out_;
};

// The encoded elements of an array, of which the client wants at most `wanted`.
struct Page {
  uint64_t wanted = UINT64_MAX;
  std::vector<Bytes> values = {};
  size_t bytes = 0;

  // Returns whether there is room for more.
  bool add(Reply& element) {
    bytes += values.emplace_back(element.take()).size();
    return has_room();
  }
  bool is_complete() const { return values.size() >= wanted; }
  bool has_room() const { return !is_complete() && values.size() < kPageEntries && bytes < kPageBytes; }
  // A cursor holds the next id, and the number of elements that are still wanted.
  Bytes cursor_at(const Id& next) const;
  void resume(BytesView cursor, Id& next);
};

inline uint64_t all_unless_positive(int64_t count) {
  return count > 0 ? static_cast<uint64_t>(count) : UINT64_MAX;
}
inline uint64_t idle_ms(uint64_t now_ms, uint64_t since_ms) { return now_ms - std::min(now_ms, since_ms); }

// The code is Errc::not_found if the key does not exist.
Error no_key_or_group(const Stream& stream, BytesView group, bool is_read = false);
Error no_group(const Stream& stream, BytesView group);

// These call a function on a key that is a stream or does not exist, unless the arguments have failed
// already.
Response read_stream(const crdt::Replica& data, const Request& request, const Arguments& args,
                     const std::function<Result<Response>(Stream&)>& read);
struct Writing {
  crdt::Replica& data;
  const Request& request;
  Dot dot;
  crdt::Hlc stamp;
};
using Written = Result<crdt::Mutation>;
Written write_stream(const Writing& by, const Arguments& args,
                     const std::function<Written(StreamUpdate&)>& write);

// Returns the XTRIM with the exact threshold of a valid XADD.
Request trim_before(const Request& addition);

// Takes the id behind which XREAD or XREADGROUP reads. Returns nothing for `$` and `>`.
std::optional<Id> take_read_position(Arguments& args, bool of_group);

}  // namespace atolldb::region::stream_calls
