#include "crdt/encoding/fields.h"
#include "region/core/formats/record.h"

namespace atolldb::region {

using crdt::encode_typed;

namespace {

template <typename R>
Result<Record> decode_as(crdt::Reader& reader, size_t elements) {
  R record;
  if (!crdt::decode_typed(reader, elements, record) || !reader.done()) return reader.error("log record");
  return Record(std::move(record));
}
}  // namespace

#define X(number, Type) \
  void encode(const Type& record, Bytes& out) { encode_typed(number, record, out); }
ATOLL_LOG_RECORDS(X)
#undef X

Result<Record> decode_record(BytesView bytes) {
  crdt::Reader reader(bytes);
  const size_t elements = reader.array();
  const uint64_t type = reader.uint(255);
  if (!reader.ok()) return reader.error("log record");
#define X(number, Type) \
  if (type == (number)) return decode_as<Type>(reader, elements);
  ATOLL_LOG_RECORDS(X)
#undef X
  return {Errc::version,
          "the log holds a record of type " + std::to_string(type) + ", which this version does not know"};
}

}  // namespace atolldb::region
