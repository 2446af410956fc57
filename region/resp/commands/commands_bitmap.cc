// Bitmaps and bit fields. GETBIT and SETBIT use a field of one bit.

#include <algorithm>
#include <functional>
#include <map>

#include "crdt/bits/bitmap.h"
#include "crdt/deltas/extent_items.h"
#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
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

// The result of BITOP so far. It holds only the extents that are not all zeros, in their packed form.
class CombinedBitmap {
 public:
  size_t bytes() const { return bytes_; }
  uint64_t length() const { return length_; }

  // `source` answers Op::get, or Op::getrange with InExtents.
  Status add(BytesView operation, const Response& source) {
    const auto piece = source.values.empty() ? crdt::piece_in_extents(source.value)
                                             : region::decode_piece(source.values.front());
    if (!piece) return piece.error();
    has_extents_ = has_extents_ || !source.values.empty();
    length_ = std::max(length_, crdt::length_in(piece->items.front()));
    std::map<uint64_t, Bytes> before = std::exchange(extents_, {});
    bytes_ = 0;
    for (const crdt::PieceItem& item : std::span(piece->items).subspan(1)) {
      crdt::BitPlane bits = take(before, crdt::slot_of_item(item));
      const crdt::BitPlane other = crdt::plane_in(item);
      const auto apply = [&](auto combine) {
        std::ranges::transform(bits.words, other.words, bits.words.begin(), combine);
      };
      operation == "and"  ? apply(std::bit_and())
      : operation == "or" ? apply(std::bit_or())
                          : apply(std::bit_xor());
      put(crdt::slot_of_item(item), bits);
    }
    if (operation == "and") before.clear();
    for (const auto& [slot, packed] : before) bytes_ += crdt::kBytesOfExtentItem + packed.size();
    extents_.merge(before);
    return check_size();
  }

  Status invert() {
    std::map<uint64_t, Bytes> before = std::exchange(extents_, {});
    bytes_ = 0;
    for (uint64_t at = 0; at < length_ && check_size(); at += crdt::kExtentBytes) {
      crdt::BitPlane bits = take(before, crdt::slot_at(at));
      for (uint64_t& word : bits.words) word = ~word;
      put(crdt::slot_at(at), crdt::BitPlane::of(bits.bytes().substr(0, length_ - at)));
    }
    return check_size();
  }

  // The result is stored in extents if any source is.
  Request take_write(BytesView key) {
    Request write = request_of(has_extents_ ? Op::store_extents : length_ > 0 ? Op::set : Op::del, key);
    if (has_extents_) {
      crdt::Piece piece{.kind = crdt::Piece::Kind::extents, .items = {crdt::length_item(length_)}};
      for (auto& [slot, packed] : std::exchange(extents_, {}))
        piece.items.push_back(crdt::item_in_slot(slot, std::move(packed)));
      write.args.push_back(region::encode(piece));
      return write;
    }
    write.value.resize(length_);
    for (const auto& [slot, packed] : std::exchange(extents_, {})) {
      const uint64_t at = crdt::offset_of_slot(slot);
      crdt::BitPlane::unpack(packed).bytes().copy(&write.value[at], length_ - at);
    }
    return write;
  }

 private:
  static crdt::BitPlane take(std::map<uint64_t, Bytes>& extents, uint64_t slot) {
    const auto found = extents.extract(slot);
    return found ? crdt::BitPlane::unpack(found.mapped()) : crdt::BitPlane();
  }
  void put(uint64_t slot, const crdt::BitPlane& bits) {
    if (!bits.is_zero())
      bytes_ +=
          crdt::kBytesOfExtentItem + extents_.emplace_hint(extents_.end(), slot, bits.pack())->second.size();
  }
  Status check_size() const {
    return bytes_ <= crdt::kPackedStringBytesMax ? ok() : crdt::too_many_extents();
  }

  std::map<uint64_t, Bytes> extents_;
  uint64_t length_ = 0;
  size_t bytes_ = 0;
  bool has_extents_ = false;
};

// The sources are read one by one, so any number of large bitmaps needs the memory of two.
Routine bitop(Conversation& c, const Node& node) {
  const Bytes name = lower(c.words[1]);
  if (name != "and" && name != "or" && name != "xor" && name != "not") co_return c.reply.error(kSyntax);
  if (name == "not" && c.words.size() != 4)
    co_return c.reply.error("ERR BITOP NOT must be called with a single source key.");
  CombinedBitmap result;
  for (size_t at = 3, kept = 0; at < c.words.size(); ++at) {
    Request read = request_of(node.has_format_15() ? Op::getrange : Op::get, c.words[at]);
    if (read.op == Op::getrange) region::arg::InExtents::set(read, true);
    const Response source = co_await c.ask(std::move(read));
    if (c.failed(source)) co_return;
    Status added = result.add(at == 3 ? "or" : name, source);
    if (added && name == "not") added = result.invert();
    if (!added)
      co_return static_cast<void>(c.failed(
          region::rejected(added.error().code, region::with_key_named(added.error().message, c.words[at]))));
    if (result.bytes() > kept) c.keep(result.bytes() - std::exchange(kept, result.bytes()), 0);
    c.steps += std::max(result.bytes(), region::bytes_of_values(source)) / sizeof(uint64_t);
  }
  const auto size = static_cast<int64_t>(result.length());
  Request store = result.take_write(c.words[2]);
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
