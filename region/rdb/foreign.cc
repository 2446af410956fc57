#include "region/rdb/foreign.h"

namespace atolldb::rdb {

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
std::string read_module_name(Input& in) {
  constexpr BytesView kLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  const uint64_t id = in.number();
  std::string name;
  for (int shift = 58; shift >= 10; shift -= 6) name += kLetters[id >> shift & 63];
  return name;
}

std::string skip_module_value(Input& in) {
  std::string name = read_module_name(in);
  skip_module_fields(in);
  return name;
}

}  // namespace atolldb::rdb
