#pragma once
// Encodes replies in the connection's protocol version. Types that RESP2 lacks use their traditional
// encoding: a map becomes an array of twice the length, and null becomes a null bulk string.

#include <cstdint>
#include <optional>

#include "crdt/base/bytes.h"
#include "region/resp/dispatch/failure.h"
#include "region/resp/dispatch/statistics.h"
#include "region/resp/protocol/output.h"

namespace atolldb::resp {

enum class Protocol : uint8_t { resp2 = 2, resp3 = 3 };

inline void append_bulk(Bytes& out, BytesView text) {
  out.append("$").append(std::to_string(text.size())).append("\r\n").append(text).append("\r\n");
}

class Writer {
 public:
  // `statistics` counts the errors that are written, and outlives the writer.
  Writer(Output& out, Protocol protocol, Statistics& statistics)
      : out_(&out), statistics_(&statistics), protocol_(protocol) {}

  void simple(BytesView text);  // `text` must not contain line breaks.
  void ok() { out_->append(BytesView("+OK\r\n")); }
  void error(const char* text);  // This overload keeps the many calls with literals small.
  void error(const Failure& failure);
  void integer(int64_t number) { line(':', number); }
  void bulk(BytesView value);
  void bulk(Bytes&& value);
  void bulk_or_null(std::optional<BytesView> value) { value ? bulk(*value) : null(); }
  // Writes an array of strings. The strings of a mutable container are moved out of it.
  void strings(auto&& values) {
    array(values.size());
    for (auto& value : values) bulk(std::move(value));
  }
  // Writes the name of a map's entry. The next reply is the entry's value.
  Writer& entry(BytesView name) {
    bulk(name);
    return *this;
  }
  void real(BytesView digits);    // a double
  void verbatim(BytesView text);  // text for people
  void encoded(Bytes&& reply) { out_->append(std::move(reply)); }
  void null();
  void null_array() { out_->append(three() ? BytesView("_\r\n") : BytesView("*-1\r\n")); }
  void boolean(bool value);
  // These write the header of an aggregate. The caller then writes its elements.
  void array(size_t count) { line('*', static_cast<int64_t>(count)); }
  void set(size_t count) { line(three() ? '~' : '*', static_cast<int64_t>(count)); }
  void push(size_t count) { line(push_mark(protocol_), static_cast<int64_t>(count)); }
  static char push_mark(Protocol protocol) { return protocol == Protocol::resp3 ? '>' : '*'; }
  void map(size_t pairs) { line(three() ? '%' : '*', static_cast<int64_t>(three() ? pairs : 2 * pairs)); }

  Lookups& lookups(uint8_t database) const { return (*statistics_->lookups)[database]; }
  void set_protocol(Protocol protocol) { protocol_ = protocol; }
  Protocol protocol() const { return protocol_; }
  bool three() const { return protocol_ == Protocol::resp3; }

 private:
  void line(char kind, int64_t number);

  Output* out_;
  Statistics* statistics_;
  Protocol protocol_;
};

}  // namespace atolldb::resp
