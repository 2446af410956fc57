#include "tools/atoll/import/rdb/foreign.h"

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kStreamIdBytes = 16, kTimeBytes = 8;

void skip_numbers(Input& in, int count) {
  while (count-- > 0) in.number();
}

// Reads a count, and steps over that many records.
template <typename Skip>
void skip_each(Input& in, const Skip& skip) {
  for (uint64_t count = in.number(); count > 0 && in.is_ok(); --count) skip();
}

void skip_stream_ids(Input& in) {
  skip_each(in, [&] { in.skip(kStreamIdBytes); });
}

void skip_consumer_group(Input& in, int layout) {
  in.skip_string();
  skip_numbers(in, layout >= 2 ? 3 : 2);  // the last delivered id, and the number of entries read
  skip_each(in, [&] {                     // pending entries
    in.skip(kStreamIdBytes + kTimeBytes);
    in.number();
  });
  skip_each(in, [&] {  // consumers
    in.skip_string();
    in.skip(layout >= 3 ? 2 * kTimeBytes : kTimeBytes);
    skip_stream_ids(in);
  });
  if (layout >= 5) skip_stream_ids(in);  // entries that consumers have given back
}

void skip_idempotent_producers(Input& in) {
  skip_numbers(in, 2);  // settings
  skip_each(in, [&] {
    in.skip_string();
    skip_each(in, [&] {
      in.skip_string();
      skip_numbers(in, 2);
    });
  });
  skip_numbers(in, 2);  // statistics
}

}  // namespace

void skip_stream(Input& in, int layout) {
  skip_each(in, [&] {  // the first id and the listpack of each node
    in.skip_string();
    in.skip_string();
  });
  skip_numbers(in, layout >= 2 ? 8 : 3);  // counts and ids
  skip_each(in, [&] { skip_consumer_group(in, layout); });
  if (layout >= 4) skip_idempotent_producers(in);
}

void skip_array(Input& in) {
  enum : uint8_t { kLongText, kInteger, kFloat, kShortText };
  uint64_t count = in.number();
  if (in.number() != 0) in.number();  // the position of the next insertion
  for (; count > 0 && in.is_ok(); --count) {
    in.number();  // the index
    const uint64_t tag = in.number();
    if (tag == kLongText || tag == kShortText)
      in.skip_string();
    else if (tag == kInteger || tag == kFloat)
      in.skip(8);
    else
      in.fail_as_damaged("found the tag " + std::to_string(tag) + " in an array, expected 0 to 3");
  }
}

void skip_module_fields(Input& in) {
  enum : uint8_t { kEnd, kSigned, kUnsigned, kFloat, kDouble, kString };
  for (uint64_t tag = in.number(); tag != kEnd && in.is_ok(); tag = in.number()) {
    if (tag == kSigned || tag == kUnsigned)
      in.number();
    else if (tag == kFloat || tag == kDouble)
      in.skip(tag == kFloat ? 4 : 8);
    else if (tag == kString)
      in.skip_string();
    else
      in.fail_as_damaged("found the tag " + std::to_string(tag) + " in a module's data, expected 0 to 5");
  }
}

// The id holds nine letters of six bits each, and then a version of ten bits.
std::string skip_module_value(Input& in) {
  constexpr BytesView kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  const uint64_t id = in.number();
  std::string name;
  for (int shift = 58; shift >= 10; shift -= 6) name += kLetters[id >> shift & 63];
  skip_module_fields(in);
  return name;
}

}  // namespace atolldb::tools::migration
