// Bitmaps and bit fields. GETBIT and SETBIT use a field of one bit.

#include <algorithm>
#include <cstring>
#include <functional>

#include "crdt/bits/bitmap.h"
#include "region/request/arguments.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

using crdt::BitField;

// -- Fields. The functions that parse return an error, or nullptr.

const char* parse_bit_offset(BytesView word, int64_t unit, BitField& field) {
  const int64_t offset = parse_number(word).value_or(-1);
  if (offset < 0 || offset > UINT32_MAX / unit) return "ERR bit offset is not an integer or out of range";
  field.offset = static_cast<uint32_t>(offset * unit);
  return nullptr;
}

// `words` begin with the field's type.
const char* parse_bit_field(const Words<BytesView>& words, BitField& field) {
  field.is_signed = words[0].starts_with('i');
  const int64_t width =
      field.is_signed || words[0].starts_with('u') ? parse_number(words[0].substr(1)).value_or(0) : 0;
  field.width = static_cast<uint8_t>(std::clamp<int64_t>(width, 0, UINT8_MAX));
  if (!field.has_valid_width())
    return "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.";
  const char* fault = words[1].starts_with('#') ? parse_bit_offset(words[1].substr(1), field.width, field)
                                                : parse_bit_offset(words[1], 1, field);
  if (fault != nullptr || field.action == BitField::Action::get) return fault;
  const std::optional<int64_t> operand = parse_number(words[2]);
  field.operand = operand.value_or(0);
  return operand ? nullptr : kNotANumber;
}

const char* parse_overflow(BytesView word, BitField& field) {
  using enum BitField::Overflow;
  field.overflow = equals(word, "sat") ? saturate : equals(word, "fail") ? fail : wrap;
  return field.overflow != wrap || equals(word, "wrap") ? nullptr : "ERR Invalid OVERFLOW type specified";
}

const char* parse_bit_fields(Words<BytesView> words, Request& request) {
  using Action = BitField::Action;
  for (BitField field; words.size() > 0;) {
    if (equals(words[0], "overflow") && words.size() >= 2) {
      if (const char* fault = parse_overflow(words[1], field)) return fault;
      words = words.from(2);
      continue;
    }
    field.action = equals(words[0], "set")      ? Action::set
                   : equals(words[0], "incrby") ? Action::add
                                                : Action::get;
    const bool writes = field.action != Action::get;
    const size_t count = writes ? 4 : 3;
    if (words.size() < count || !(writes || equals(words[0], "get"))) return kSyntax;
    if (const char* fault = parse_bit_field(words.from(1), field)) return fault;
    field.append_to(request.value);
    if (writes) request.op = Op::bitfield;
    words = words.from(count);
  }
  return nullptr;
}

void render_bit_fields(Writer& reply, Response&& response, int64_t) {
  reply.array(response.values.size());
  for (const Bytes& value : response.values) {
    const std::optional<int64_t> number = parse_number(value);
    number ? reply.integer(*number) : reply.null();
  }
}

void render_bit(Writer& reply, Response&& response, int64_t) {
  reply.integer(std::ranges::count(response.values, BytesView("1")));
}

template <bool kMayWrite>
void bitfield(Call& call) {
  Request request = request_of(Op::bitfield_read, call.words[1]);
  if (const char* fault = parse_bit_fields(call.words.from(2), request)) return call.reply.error(fault);
  if (!kMayWrite && request.op == Op::bitfield)
    return call.reply.error("ERR BITFIELD_RO only supports the GET subcommand");
  call.ask(std::move(request), render_bit_fields);
}

template <Op kOp>
void single_bit(Call& call) {
  BitField field;
  if (const char* fault = parse_bit_offset(call.words[2], 1, field)) return call.reply.error(fault);
  if (kOp == Op::bitfield) {
    field.action = BitField::Action::set;
    field.operand = parse_number(call.words[3]).value_or(-1);
    if (field.operand != 0 && field.operand != 1)
      return call.reply.error("ERR bit is not an integer or out of range");
  }
  Request request = request_of(kOp, call.words[1]);
  field.append_to(request.value);
  call.ask(std::move(request), render_bit);
}

// -- Ranges

// `range` has up to three words: the first index, the last index, and their unit.
void ask_about_bits(Call& call, Request&& request, const Words<BytesView>& range) {
  const bool in_bits = range.size() == 3 && equals(range[2], "bit");
  if (range.size() > 3 || (range.size() == 3 && !in_bits && !equals(range[2], "byte")))
    return call.reply.error(kSyntax);
  region::arg::RangeInBits::set(request, in_bits);
  add_args(request, range);
  if (range.size() == 3) request.args.pop_back();
  call.ask(std::move(request), render_number);
}

void bitcount(Call& call) {
  ask_about_bits(call, request_of(Op::bitcount, call.words[1]), call.words.from(2));
}

void bitpos(Call& call) {
  const std::optional<int64_t> bit = parse_number(call.words[2]);
  if (!bit) return call.reply.error(kNotANumber);
  if (*bit != 0 && *bit != 1) return call.reply.error("ERR The bit argument must be 1 or 0.");
  Request request = request_of(Op::bitpos, call.words[1]);
  region::arg::FindsOne::set(request, *bit == 1);
  ask_about_bits(call, std::move(request), call.words.from(3));
}

// -- BITOP

// The shorter bitmap is padded with zeros.
template <typename Operator>
void combine_bitmaps(Bytes& result, Bytes&& other) {
  const size_t size = std::max(result.size(), other.size());
  result.resize(size);
  other.resize(size);
  size_t at = 0;
  for (uint64_t left = 0, right = 0; at + sizeof left <= size; at += sizeof left) {
    std::memcpy(&left, &result[at], sizeof left);
    std::memcpy(&right, &other[at], sizeof right);
    left = Operator()(left, right);
    std::memcpy(&result[at], &left, sizeof left);
  }
  for (; at < size; ++at) result[at] = static_cast<char>(Operator()(result[at], other[at]));
}

// The sources are read one by one, so any number of large bitmaps needs the memory of two.
Routine bitop(Conversation& c, const Node&) {
  const Bytes name = lower(c.words[1]);
  if (name != "and" && name != "or" && name != "xor" && name != "not") co_return c.reply.error(kSyntax);
  if (name == "not" && c.words.size() != 4)
    co_return c.reply.error("ERR BITOP NOT must be called with a single source key.");
  void (*apply)(Bytes&, Bytes &&) = combine_bitmaps<std::bit_xor<>>;
  if (name == "and") apply = combine_bitmaps<std::bit_and<>>;
  if (name == "or") apply = combine_bitmaps<std::bit_or<>>;
  Bytes result;
  for (size_t at = 3; at < c.words.size(); ++at) {
    Response source = co_await c.ask(request_of(Op::get, c.words[at]));
    if (c.failed(source)) co_return;
    if (source.value.size() > result.size()) c.keep(source.value.size() - result.size(), 0);
    at == 3 ? result.swap(source.value) : apply(result, std::move(source.value));
    c.steps += result.size() / sizeof(uint64_t);
  }
  if (name == "not") apply(result, Bytes(result.size(), '\xff'));
  const int64_t size = std::ssize(result);
  Request store = request_of(size > 0 ? Op::set : Op::del, c.words[2]);
  store.value = std::move(result);
  region::arg::SparesExpired::set(store, std::count(c.words.begin() + 3, c.words.end(), c.words[2]) > 0);
  const Response done = co_await c.ask(std::move(store));
  if (!c.failed(done)) c.reply.integer(size);
}

uint16_t key_use_of_bitfield(std::span<const BytesView> words) {
  return has_option(words.subspan(2), "set") || has_option(words.subspan(2), "incrby") ? kChanges : kReads;
}

constexpr Command kBitmapCommands[] = {
    {"bitcount", -2, kReadOnly, one_key(kReads), "bitmap", "Counts the bits that are 1.", bitcount},
    {"bitfield", -2, kWrite | kSwapsWithGet, varying_key(key_use_of_bitfield), "bitmap",
     "Reads and changes integers inside a string: GET, SET, INCRBY, OVERFLOW.", bitfield<true>},
    {"bitfield_ro", -2, kRead, one_key(kReads), "bitmap", "Reads integers inside a string.", bitfield<false>},
    {"bitop", -4, kWrite, key_at(kReplaces, 2) + key_range(kReads, 3, -1), "bitmap",
     "Stores the AND, OR, XOR or NOT of bitmaps in a key.", nullptr, bitop},
    {"bitpos", -3, kReadOnly, one_key(kReads), "bitmap", "Finds the first bit that is 1, or 0.", bitpos},
    {"getbit", 3, kRead, one_key(kReads), "bitmap", "Returns one bit.", single_bit<Op::bitfield_read>},
    {"setbit", 4, kWrite, one_key(kChanges), "bitmap", "Sets one bit, and returns its previous value.",
     single_bit<Op::bitfield>},
};

}  // namespace

std::span<const Command> bitmap_commands() { return kBitmapCommands; }

}  // namespace atolldb::resp
