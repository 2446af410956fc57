#include "region/core/operations/stream_calls.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/size_limits.h"
#include "crdt/types/registers/register.h"

namespace atolldb::region::stream_calls {

namespace {
// Each pending entry repeats its consumer's name, and each wait repeats its group's name.
constexpr size_t kNameBytesMax = 4'096;

std::string in_message(BytesView name) { return "'" + std::string(name.substr(0, kNameBytesMax)) + "'"; }
}  // namespace

bool Arguments::take(BytesView option, size_t values) {
  const auto to_lower = [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; };
  if (rest_.size() <= values || !std::ranges::equal(rest_.front(), option, {}, to_lower)) return false;
  word();
  return true;
}

BytesView Arguments::word() {
  require(!rest_.empty(), kSyntax);
  return rest_.empty() ? BytesView() : BytesView(std::exchange(rest_, rest_.subspan(1)).front());
}

BytesView Arguments::name() {
  const BytesView found = word();
  if (found.size() > limit_of(SizeLimit::stream_name_bytes, kNameBytesMax) && !has_failed())
    error_ = {Errc::too_large, "the name of a group or consumer has " + std::to_string(found.size()) +
                                   " bytes; at most " + std::to_string(kNameBytesMax) + " are allowed"};
  return found;
}

int64_t Arguments::number(const char* otherwise) {
  const std::optional<int64_t> found = crdt::parse_integer(word());
  require(found.has_value(), otherwise);
  return found.value_or(0);
}

Id Arguments::id(uint64_t missing_seq) {
  const std::optional<Id> found = parse_id(word(), missing_seq);
  require(found.has_value(), kNoId);
  return found.value_or(Id{});
}

Id Arguments::id_or_end(uint64_t missing_seq) {
  return take("-") ? Id{} : take("+") ? kLastId : id(missing_seq);
}

Id Arguments::bound(bool is_last) {
  const uint64_t missing_seq = is_last ? UINT64_MAX : 0;
  if (rest_.empty() || !rest_.front().starts_with('(')) return id_or_end(missing_seq);
  const std::optional<Id> excluded = parse_id(word().substr(1), missing_seq);
  require(excluded.has_value(), kNoId);
  const std::optional<Id> next = (is_last ? predecessor : successor)(excluded.value_or(Id{}));
  require(next.has_value(),
          is_last ? "invalid end ID for the interval" : "invalid start ID for the interval");
  return next.value_or(Id{});
}

std::optional<Id> take_read_position(Arguments& args, bool of_group) {
  if (args.take(of_group ? ">" : "$")) return std::nullopt;
  args.require(!args.take("$"),
               "The $ ID is meaningless in the context of XREADGROUP: use > for new entries, or an id for "
               "this consumer's pending entries");
  args.require(!args.take("+"),
               "The + ID is meaningless in the context of XREADGROUP: use > for new entries");
  args.require(
      !args.take(">"),
      "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
  return args.id();
}

Reply& Reply::entry(const FoundEntry& found) {
  const std::vector<BytesView> fields = unpack_fields(found.fields);
  array(2).id(found.id).array(fields.size());
  for (const BytesView field : fields) text(field);
  return *this;
}

Reply& Reply::list(const std::vector<Bytes>& encoded) {
  array(encoded.size());
  for (const Bytes& element : encoded) raw(element);
  return *this;
}

Bytes Page::cursor_at(const Id& next) const {
  Bytes cursor;
  for (const uint64_t number : {next.ms, next.seq, wanted - values.size()}) append_big_endian(cursor, number);
  return cursor;
}

void Page::resume(BytesView cursor, Id& next) {
  if (cursor.size() != 3 * sizeof(uint64_t)) return;
  next = {read_big_endian(cursor.substr(0, 8)), read_big_endian(cursor.substr(8, 8))};
  wanted = read_big_endian(cursor.substr(16));
}

Error no_key_or_group(const Stream& stream, BytesView group, bool is_read) {
  return {stream.exists() ? cause::kNoGroup : cause::kNoStream,
          "NOGROUP No such key " + in_message(stream.key().name().bytes()) + " or consumer group " +
              in_message(group) + (is_read ? " in XREADGROUP with GROUP option" : "")};
}

Error no_group(const Stream& stream, BytesView group) {
  return {cause::kNoGroup, "NOGROUP No such consumer group " + in_message(group) + " for key name " +
                               in_message(stream.key().name().bytes())};
}

Response read_stream(const crdt::Replica& data, const Request& request, const Arguments& args,
                     const std::function<Result<Response>(Stream&)>& read) {
  if (args.has_failed()) return rejected(args.error());
  if (const Status checked = crdt::check_key(request.key); !checked) return rejected(checked.error());
  Stream stream(data, request.key);
  if (stream.key().is_other_than(crdt::Type::stream)) return rejected(crdt::wrong_type());
  Result<Response> response = read(stream);
  if (args.has_failed()) return rejected(args.error());
  return response ? std::move(*response) : rejected(response.error());
}

Written write_stream(const Writing& by, const Arguments& args,
                     const std::function<Written(StreamUpdate&)>& write) {
  if (args.has_failed()) return args.error();
  if (const Status checked = crdt::check_key(by.request.key); !checked) return checked.error();
  StreamUpdate stream(by.data, by.request.key, by.dot, by.stamp);
  if (stream.key().is_other_than(crdt::Type::stream)) return crdt::wrong_type();
  Written written = write(stream);
  if (args.has_failed()) return args.error();
  if (!written) return written;
  return stream.finish(std::move(*written));
}

}  // namespace atolldb::region::stream_calls
