// Bitmaps and bit fields. GETBIT and SETBIT use a field of one bit.

#include <algorithm>
#include <utility>

#include "crdt/bits/bitmap.h"
#include "crdt/deltas/extent_items.h"
#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
#include "region/resp/commands/combined_bitmap.h"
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

// Up to this many extents, a source is read and a result is written with one request, which needs no lock.
constexpr size_t kExtentsAtOnce = 4'096;

Request read_at_once(const Node& node, BytesView key) {
  Request read = request_of(node.cluster_has(Ability::format_15) ? Op::getrange : Op::get, key);
  region::arg::InExtents::set(read, read.op == Op::getrange);
  return read;
}

// The items of a source that one response has brought.
struct BitmapPage {
  crdt::Piece piece;
  bool is_in_extents = false;
  Bytes next = {};  // This cursor is empty after the last page.

  static Result<BitmapPage> of(Op read, const Response& response) {
    Bytes cursor = read == Op::pieces ? response.value : Bytes();
    if (response.values.empty())
      return BitmapPage{crdt::piece_in_extents(read == Op::pieces ? BytesView() : BytesView(response.value)),
                        false, std::move(cursor)};
    Result<crdt::Piece> found = region::decode_piece(response.values.front());
    if (!found) return found.error();
    if (found->kind == crdt::Piece::Kind::extents)
      return BitmapPage{std::move(*found), true, std::move(cursor)};
    if (found->kind != crdt::Piece::Kind::string)
      return {Errc::wrong_type, "Operation against a key holding the wrong kind of value"};
    return BitmapPage{crdt::piece_in_extents(found->items.front().values.front().value)};
  }
};

// Replies with the refusal, and returns true, if the result has become too large. `kept` is its reserved
// memory.
bool refuse_to_grow(Conversation& c, const CombinedBitmap& result, BytesView source, size_t& kept) {
  if (result.bytes() > kept) c.keep(result.bytes() - std::exchange(kept, result.bytes()), 0);
  return result.bytes() > crdt::kPackedStringBytesMax &&
         c.failed(region::rejected(Errc::too_large,
                                   region::with_key_named(crdt::too_many_extents().message, source)));
}

// Reads one source in pages, which show one state if they come from a draft or from one snapshot.
class SourcePages {
 public:
  enum class Verdict : uint8_t { counts, is_read_again, is_torn };

  SourcePages(Conversation& c, const Node& node, BytesView key, bool in_pages)
      : c_(c), next_(in_pages ? request_of(Op::pieces, key) : read_at_once(node, key)) {
    if (in_pages && c.has_draft() && !c.is_at_coordinator()) ask_for_snapshot();
  }

  const Request& next() const { return next_; }

  Verdict advance(const Response& response, const BitmapPage& page) {
    const bool is_first = next_.args.empty();
    if (is_first && page.next.empty()) return Verdict::counts;
    // The command restarts before it opens a snapshot, which it would otherwise leave behind.
    if (!c_.is_at_coordinator() && next_.value.empty()) {
      if (crdt::length_in(page.piece.items.front()) > kExtentsAtOnce * crdt::kExtentBytes)
        c_.want_isolation();
      ask_for_snapshot();
      return Verdict::is_read_again;
    }
    if (is_first) snapshot_ = response.number;
    next_.args = {page.next};
    return c_.is_at_coordinator() || (response.found && response.number == snapshot_) ? Verdict::counts
                                                                                      : Verdict::is_torn;
  }

 private:
  void ask_for_snapshot() { next_.value = "bitop " + std::to_string(c_.random.next()); }

  Conversation& c_;
  Request next_;
  int64_t snapshot_ = 0;
};

// The sources are read one by one. If a coordinator has no snapshot, the command begins again, and reads each
// source with one request. Portions need a draft, so a command that meets a large bitmap asks to be restarted
// as a transaction. If the driver cannot do that, one request writes the result.
Task<> bitop(Conversation& c, const Node& node) {
  using enum CombinedBitmap::Operation;
  const Bytes name = lower(c.words[1]);
  if (name != "and" && name != "or" && name != "xor" && name != "not") co_return c.reply.error(kSyntax);
  if (name == "not" && c.words.size() != 4)
    co_return c.reply.error("ERR BITOP NOT must be called with a single source key.");
  bool reads_pages = node.cluster_has(Ability::format_15);
  CombinedBitmap result;
  bool has_extents = false;
  size_t kept = 0;
  for (size_t at = 3; at < c.words.size(); ++at) {
    const auto operation = at == 3 || name == "or" ? any : name == "and" ? both : odd;
    for (SourcePages pages(c, node, c.words[at], reads_pages);;) {
      Request sent = pages.next();
      const Response response = co_await c.ask(std::move(sent));
      if (c.failed(response)) co_return;
      Result<BitmapPage> page = BitmapPage::of(pages.next().op, response);
      if (!page) co_return static_cast<void>(c.failed(region::rejected(page.error())));
      const SourcePages::Verdict verdict = pages.advance(response, *page);
      if (verdict == SourcePages::Verdict::is_read_again) continue;
      if (verdict == SourcePages::Verdict::is_torn) {
        result = {};
        reads_pages = has_extents = false;
        at = 2;
        break;
      }
      has_extents |= page->is_in_extents;
      result.add(operation, page->piece);
      c.steps += (region::bytes_of_values(response) + crdt::kBytesOfExtentItem * page->piece.items.size()) /
                 sizeof(uint64_t);
      if (refuse_to_grow(c, result, c.words[at], kept)) co_return;
      if (page->next.empty()) break;
    }
    result.end_source(operation);
  }
  for (bool is_complete = name != "not"; !is_complete;) {
    is_complete = result.invert(kExtentsAtOnce);
    c.steps += std::min<uint64_t>(result.length(), kExtentsAtOnce * crdt::kExtentBytes) / sizeof(uint64_t);
    if (refuse_to_grow(c, result, c.words[3], kept)) co_return;
    if (Request pause = request_of(Op::type, c.words[3]); !is_complete) co_await c.ask(std::move(pause));
  }

  // The result is stored in extents if any source is.
  const bool is_large = has_extents && result.extents() > kExtentsAtOnce;
  if (is_large) co_await c.isolate();
  const size_t portion = is_large && c.has_draft() ? crdt::kPieceItemsMax : SIZE_MAX;
  Request store = request_of(has_extents           ? Op::store_extents
                             : result.length() > 0 ? Op::set
                                                   : Op::del,
                             c.words[2]);
  if (store.op == Op::set) store.value = result.whole();
  region::arg::SparesExpired::set(store, std::count(c.words.begin() + 3, c.words.end(), c.words[2]) > 0);
  do {
    if (has_extents) store.args.push_back(region::encode(result.take_items(portion)));
    if (const Response done = co_await c.ask(std::move(store)); c.failed(done)) co_return;
    store = request_of(Op::add_piece, c.words[2]);
  } while (has_extents && result.extents() > 0);
  c.reply.integer(static_cast<int64_t>(result.length()));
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
