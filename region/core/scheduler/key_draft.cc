#include "region/core/scheduler/key_draft.h"

#include <algorithm>
#include <iterator>

#include "crdt/base/canary.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/types/plain_items.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/limit_errors.h"
#include "region/request/value_condition.h"

namespace atolldb::region {

namespace {
// A rollback repeats at most this much of earlier writes, which takes a few milliseconds.
constexpr size_t kSharedBytesMax = 512U << 10;
constexpr size_t kJoinedPartsMax = 128;  // Each further part is compared with all of these parts.
constexpr size_t kBytesOfResultRow = 2'048;
// Storing this many bytes of the string buffer costs as much as writing a row, and scanning them as reading
// one.
constexpr size_t kBytesOfBufferRow = 256;
// A draft loads its string into the buffer only after this many short reads.
constexpr size_t kUnbufferedReadsMax = 64;

// Returns whether the request reads only single fields or a short range of its string.
bool reads_few_bits(const Request& request) {
  constexpr int64_t kShortRangeMax = 4096;
  if (!reads_key(request.op) || request.args.size() < 2) return request.op == Op::bitfield_read;
  const auto first = crdt::parse_integer(request.args[0]), last = crdt::parse_integer(request.args[1]);
  return first && last && (*first < 0) == (*last < 0) && *last - *first < kShortRangeMax;
}

// Returns whether the update sets or deletes the whole key. EXPIRE deletes the key if the time has passed.
bool replaces_key(const Request& request, const crdt::Delta& delta) {
  const auto adds_extent = [](const crdt::Part& part) {
    return part.name.tag == crdt::RowTag::extent && !part.live.empty() && !crdt::describes_layer(part.name);
  };
  if (has_trait(request.op, op_table::kAddsItems) || delta.any_part(adds_extent)) return false;
  // A DEL that spares expired values removes the other values one by one.
  if (request.op == Op::del) return delta.parts.front().name.tag == crdt::RowTag::header;
  if (!has_trait(request.op, op_table::kChangesTtl)) return has_trait(request.op, op_table::kReplacesKey);
  return std::ranges::none_of(delta.parts, &crdt::Part::adds_timer);
}

// Returns how many bytes of the stored string the write compares or hashes at most.
size_t compared_bytes(crdt::Replica& data, const Request& write) {
  if (write.op != Op::set_if || !has_right_arguments(write)) return 0;
  const auto condition = ValueCondition::parse(write.args[0], write.args[1]);
  if (!condition || !condition->is_on_digest) return write.args[1].size();
  return static_cast<size_t>(read_value(data, {.op = Op::getrange, .key = write.key}).number);
}

bool only_sets_items(const Request& write) {
  return has_trait(write.op, op_table::kSetsItems) && !has_condition(write) &&
         write.expiry.kind == Expiry::Kind::none;
}
}  // namespace

KeyDraft::KeyDraft(const crdt::Replica& stored, KeyView key, const Setting& setting)
    : stored_(stored), key_(key), setting_(setting) {
  layers_.push_back(std::make_unique<Layer>());
}

// Returns the highest layer with writes beneath the top layer, or nullptr.
KeyDraft::Layer* KeyDraft::written_beneath() const {
  const auto found = std::find_if(layers_.rbegin() + 1, layers_.rend(),
                                  [](const auto& layer) { return layer->shows_writes(); });
  return found == layers_.rend() ? nullptr : found->get();
}

// Only the top layer reports to the meter, so a request costs the same however many layers there are.
crdt::Draft& KeyDraft::rows() {
  Layer* top = layers_.back().get();
  if (top->rows) return *top->rows;
  const auto count = [this, top](BytesView row, bool written) {
    row_bytes_ += row.size();
    return meter_ == nullptr || top != layers_.back().get() || meter_->count(row, written);
  };
  Layer* beneath = written_beneath();
  crdt::Draft* base = beneath != nullptr && beneath->rows ? &*beneath->rows : nullptr;
  top->rows = std::make_unique<crdt::Draft>(base != nullptr ? base->data() : stored_, key_,
                                            base != nullptr ? base->next_dot() : setting_.first_dot,
                                            setting_.sharing, count);
  if (const auto first = take_only_write()) top->rows->apply(*first);
  return *top->rows;
}

crdt::Replica& KeyDraft::data() {
  flush_buffer();
  return setting_.direct != nullptr && !has_any_writes() ? *setting_.direct : rows().data();
}

// Charges a request on the stored replica for one row per result, and per kBytesOfResultRow bytes of results.
void KeyDraft::count_results(size_t bytes, const std::vector<Bytes>& values) {
  if (meter_ == nullptr) return;
  for (size_t left = 1 + values.size() + bytes / kBytesOfResultRow; left > 0; --left)
    meter_->count({}, false);
}

// Adds the delta's values to value_bytes(), and returns their size.
size_t KeyDraft::count_values(const crdt::Delta& delta) {
  size_t total = 0;
  for (const crdt::Part& part : delta.parts) {
    size_t bytes = part.subject.size();
    for (const crdt::Live& live : part.live) bytes += live.value.size();
    total += bytes;
    if (part.name.tag == crdt::RowTag::string) {
      string_bytes_ = std::max(string_bytes_, bytes);
    } else {
      item_bytes_ += bytes;
      largest_item_ = std::max(largest_item_, bytes);
    }
  }
  return total;
}

// The second bound applies if a few items are overwritten again and again.
size_t KeyDraft::value_bytes() const {
  if (has_buffered_changes()) return buffer_->value.size();
  return has_any_writes() ? string_bytes_ + std::min(item_bytes_, rows_changed() * largest_item_) : 0;
}

Response KeyDraft::perform(const Request& request, GrantList* grants, size_t removal_limit) {
  if (choose_buffer(request)) return perform_on_buffer(request);
  if (reads_key(request.op)) {
    crdt::Replica& shown = data();
    shown.set_origin(setting_.origin);
    const size_t row_bytes_before = row_bytes_;
    Response response = read_value(shown, request);
    // The rows of a sparse string are much smaller than its value.
    const bool is_sparse = response.value.size() > row_bytes_ - row_bytes_before + kBytesOfResultRow;
    if (&shown == &stored_ || is_sparse || has_trait(request.op, op_table::kOnStringBytes))
      count_results(response.value.size(), response.values);
    return response;
  }
  auto mutation = prepare(request, removal_limit);
  if (!mutation) return rejected(mutation.error());
  if (grants != nullptr) grants->note_write(request, *mutation, stamp());
  apply(request, *mutation);
  return response_of(request, *mutation);
}

bool KeyDraft::choose_buffer(const Request& request) {
  if (!has_trait(request.op, op_table::kOnStringBytes))
    return buffer_ && buffer_->takes_expire(request, stamp());
  if (!buffer_) {
    if (request.op == Op::getrange || (is_in_extents_ && request.op != Op::pfadd)) return false;
    if (reads_few_bits(request) && ++short_reads_ <= kUnbufferedReadsMax) return false;
    Result<StringBuffer> loaded = StringBuffer::load(data(), request);
    is_in_extents_ = loaded && loaded->is_in_extents;
    if (!loaded || (is_in_extents_ && request.op != Op::pfadd)) return false;
    buffer_ = std::make_unique<StringBuffer>(std::move(*loaded));
    loaded_bytes_ += buffer_->value.size();
    count_results(buffer_->value.size(), {});
  }
  return buffer_->takes(request, setting_.origin);
}

// A change pays in advance for the flush, which may happen when no meter is set.
Response KeyDraft::perform_on_buffer(const Request& request) {
  const uint64_t changes = buffered_changes();
  const size_t paid_rows = changes > 0 ? buffer_->value.size() / kBytesOfBufferRow : 0;
  const bool is_expire = request.op == Op::expire;
  Response response = is_expire ? buffer_->expire(request, stamp()) : buffer_->perform(request);
  if (response.code == Errc::too_large) name_key_in(response.message, request.key.bytes());
  const size_t all_rows = buffer_->value.size() / kBytesOfBufferRow;
  // An operation without a result for each field may have scanned the whole string.
  const bool scans = response.values.empty() && !is_expire && request.op != Op::getrange;
  count_results(scans ? all_rows * kBytesOfResultRow : response.value.size(), response.values);
  if (buffered_changes() == changes) return response;
  for (size_t row = paid_rows; meter_ != nullptr && row <= all_rows; ++row) meter_->count({}, true);
  layers_.back()->has_changes = true;
  record(request);
  return response;
}

void KeyDraft::flush_buffer() {
  const std::unique_ptr<StringBuffer> buffer = std::move(buffer_);
  if (!buffer || buffer->changes + buffer->ttl_changes == 0) return;
  Meter* const meter = std::exchange(meter_, nullptr);
  crdt::Replica& shown = data();
  shown.set_origin(setting_.origin);
  const Dot dot = &shown == &stored_ ? setting_.first_dot : rows().next_dot();
  Request write{.op = buffer->changes > 0 ? Op::bitfield : Op::expire, .key = key_};
  if (buffer->ttl_changes > 0) write.expiry = {Expiry::Kind::at, shown.lead().to_real(buffer->until_ms)};
  auto mutation = buffer->changes > 0 ? crdt::strings::set(shown, key_, buffer->value, dot, stamp())
                                      : mutate_value(shown, write, dot, stamp());
  if (mutation->delta) enter_delta(write, *mutation);
  shared_bytes_ += buffer->value.size();
  meter_ = meter;
}

std::optional<crdt::Delta> KeyDraft::take_only_write() {
  std::optional<crdt::Delta> only = std::exchange(layers_.back()->only_write, std::nullopt);
  if (only && layers_.back()->only_sets_items) crdt::sort_parts(only->parts);
  return only;
}

// Writes of different items do not see each other, so they can all run on the stored replica, and are merged
// only once. Returns nothing if the write may depend on the earlier writes.
std::optional<crdt::Mutation> KeyDraft::prepare_beside(const Request& write) {
  Layer& top = *layers_.back();
  if (!top.only_write || !top.only_sets_items || !only_sets_items(write) || setting_.direct == nullptr ||
      meter_ != nullptr || stored_.dated())
    return std::nullopt;
  crdt::Delta& earlier = *top.only_write;
  if (earlier.parts.size() + write.args.size() > kJoinedPartsMax) return std::nullopt;
  setting_.direct->set_origin(setting_.origin);
  Result<crdt::Mutation> mutation = mutate_value(*setting_.direct, write, setting_.first_dot, setting_.stamp);
  if (!mutation || !mutation->delta) return std::nullopt;
  const crdt::Delta& delta = mutation->update();
  const auto is_written = [&](const crdt::Part& part) { return find_part(earlier, part.name) != nullptr; };
  if (!crdt::PlainItems::are_plain(delta.parts) || delta.contexts != earlier.contexts ||
      delta.parts.front().name.tag != earlier.parts.front().name.tag || delta.any_part(is_written))
    return std::nullopt;
  return std::move(*mutation);
}

Result<crdt::Mutation> KeyDraft::prepare(const Request& write, size_t removal_limit) {
  if (std::optional<crdt::Mutation> beside = prepare_beside(write)) return std::move(*beside);
  crdt::Replica& shown = data();
  shown.set_origin(setting_.origin);
  const bool is_faulty = canary("batch_on_stored_rows") && setting_.direct != nullptr && removes(write);
  const size_t compared = meter_ != nullptr ? compared_bytes(shown, write) : 0;
  const size_t row_bytes_before = row_bytes_;
  shown.set_removal_limit(removal_limit);
  Result<crdt::Mutation> mutation =
      mutate_value(is_faulty ? *setting_.direct : shown, write,
                   &shown == &stored_ ? setting_.first_dot : rows().next_dot(), setting_.stamp);
  shown.set_removal_limit();
  // A script also pays for the zeros of a sparse string, which no row holds.
  const size_t bytes = mutation ? std::max(compared, mutation->value.size()) : 0;
  if (bytes > row_bytes_ - row_bytes_before + kBytesOfResultRow) count_results(bytes, {});
  return mutation;
}

bool KeyDraft::prepare_clear(crdt::ClearProgress& progress, size_t rows_max) {
  rows().data().set_origin(setting_.origin);
  layers_.back()->has_writes = true;
  return rows().prepare_clear(progress, rows_max);
}

void KeyDraft::apply(const Request& write, crdt::Mutation& mutation) {
  layers_.back()->has_changes |= ends_watches(write, mutation);
  if (!mutation.delta || (canary("batch_drops_guarded_write") && write.id && has_writes())) return;
  enter_delta(write, mutation);
  record(write);
}

void KeyDraft::enter_delta(const Request& write, crdt::Mutation& mutation) {
  std::optional<crdt::Delta>& only = layers_.back()->only_write;  // Only prepare_beside() leaves this set.
  crdt::Replica& shown = only ? *setting_.direct : data();
  give_deadline(shown, write, setting_.stamp, mutation);
  crdt::Delta& delta = mutation.update();
  if (replaces_key(write, delta)) {
    string_bytes_ = item_bytes_ = 0;
    is_in_extents_ = false;
  }
  if (const size_t bytes = count_values(delta); only) {
    std::ranges::move(delta.parts, std::back_inserter(only->parts));
  } else if (&shown == &stored_) {
    count_results(bytes, mutation.values);
    for (size_t left = meter_ != nullptr ? delta.rows() : 0; left > 0; --left) meter_->count({}, true);
    layers_.back()->only_sets_items = only_sets_items(write) && crdt::PlainItems::are_plain(delta.parts);
    only = std::move(delta);
  } else {
    replaces_key(write, delta) ? rows().replace(delta) : rows().apply(delta);
  }
  layers_.back()->has_writes = true;
}

void KeyDraft::record(const Request& write) {
  shares_rows_ = shares_rows_ && (shared_bytes_ += bytes_of(write)) <= kSharedBytesMax;
  if (shares_rows_ || records_writes()) layers_.back()->writes.push_back(write);
  note_siblings(write);
}

// One update can give a row only one value and one TTL. A SET with a context that leaves a sibling in place
// must therefore be the update's only write. Any SET with a context on a string must be its first write.
void KeyDraft::note_siblings(const Request& write) {
  bool leaves_sibling = false, must_be_first = false;
  if (write.op == Op::set_context) {
    const Request read{.op = Op::siblings, .key = key_, .args = {write.args.begin() + 1, write.args.end()}};
    leaves_sibling = read_value(data(), read).values.size() != 1;
    must_be_first = leaves_sibling || write.args.size() == 1;
  }
  Siblings& siblings = layers_.back()->siblings;
  if (siblings >= (must_be_first ? Siblings::written : Siblings::sealed))
    siblings = Siblings::impossible;
  else
    siblings = leaves_sibling ? Siblings::sealed : Siblings::written;
}

bool KeyDraft::is_provisional(const Response& siblings) const {
  if (siblings.outcome != Outcome::done || !has_any_writes()) return false;
  const Result<crdt::NamedContext> context = crdt::decode_context(siblings.value, key_);
  return !context || std::ranges::any_of(context->dots, [this](const crdt::NamedContext::Named& named) {
    return named.dot.actor == first_dot().actor && named.dot.counter >= first_dot().counter;
  });
}

bool KeyDraft::try_seal() {
  layers_.back()->siblings = std::max(layers_.back()->siblings, Siblings::sealed);
  return !rows().is_large();
}

void KeyDraft::savepoint() {
  flush_buffer();
  if (layers_.back()->only_write) rows();
  const Siblings siblings = layers_.back()->siblings;
  layers_.emplace_back(std::make_unique<Layer>())->siblings = siblings;
  if (!shares_rows_ || !records_writes()) return;
  // The rows report to the meter through the address of their layer, so that object has to stay on top.
  std::unique_ptr<Layer>&top = layers_.back(), &beneath = layers_[layers_.size() - 2];
  std::swap(*top, *beneath);
  std::swap(top, beneath);
  top->rows = std::move(beneath->rows);
  top->has_borrowed = true;
}

std::unique_ptr<KeyDraft::Layer> KeyDraft::pop() {
  ensure(layers_.size() > 1, "a savepoint is open");
  passed_ = passed();
  std::unique_ptr<Layer> top = std::move(layers_.back());
  layers_.pop_back();
  return top;
}

// Borrowed rows have held the earlier writes, too, so all remaining layers are built again.
void KeyDraft::roll_back() {
  buffer_.reset();
  if (!pop()->has_borrowed) return;
  shares_rows_ = false;
  string_bytes_ = item_bytes_ = 0;
  for (const std::unique_ptr<Layer>& earlier : std::exchange(layers_, {})) {
    if (layers_.empty())
      layers_.push_back(std::make_unique<Layer>());
    else
      savepoint();
    for (const Request& write : earlier->writes) perform(write);
    layers_.back()->siblings = earlier->siblings;
    layers_.back()->has_changes = earlier->has_changes;
  }
}

bool KeyDraft::prepare_roll_back(size_t rows_max) {
  Layer& top = *layers_.back();
  for (; rows_max > 0 && !top.writes.empty(); --rows_max) top.writes.pop_front();
  return top.writes.empty() && (!top.rows || top.rows->discard(rows_max));
}

// Keeps the top layer's writes by repeating them on the layer beneath, where they find the same rows as
// before. If the layer beneath has no rows of its own, the top layer simply replaces it.
void KeyDraft::release() {
  flush_buffer();
  std::unique_ptr<Layer> top = pop();
  top->has_changes = layers_.back()->has_changes = top->has_changes || has_changes();
  if (top->has_borrowed || (top->has_writes && !layers_.back()->shows_writes())) {
    top->writes.splice(top->writes.begin(), layers_.back()->writes);
    top->has_writes |= has_writes();
    top->has_borrowed = layers_.back()->has_borrowed;
    layers_.back() = std::move(top);
  } else {
    for (const Request& write : top->writes) perform(write);
  }
}

size_t KeyDraft::rows_changed() const {
  size_t count = has_buffered_changes() ? 1 : 0;
  for (const auto& layer : layers_)
    count += layer->rows ? layer->rows->rows_changed() : layer->only_write ? layer->only_write->rows() : 0;
  return count;
}

uint64_t KeyDraft::passed() const {
  uint64_t latest = passed_;
  for (const auto& layer : layers_) latest = std::max(latest, layer->rows ? layer->rows->passed() : 0);
  return latest;
}

bool KeyDraft::prepare_update(size_t rows_max) {
  flush_buffer();
  return !layers_.back()->rows || rows().prepare_update(rows_max);
}

std::optional<crdt::Delta> KeyDraft::take_update(const Dot& dot) {
  ensure(layers_.size() == 1, "the draft is complete");
  flush_buffer();
  std::optional<crdt::Delta> only = take_only_write();
  if (!only && has_writes()) {
    if (rows().is_large()) rows().prepare_update(SIZE_MAX);
    return rows().update(dot);
  }
  if (only && dot != setting_.first_dot) crdt::give_final_dot(*only, setting_.first_dot, dot);
  return only;
}

bool KeyDraft::only_removes() {
  flush_buffer();
  return !has_writes() || rows().only_removes();
}

}  // namespace atolldb::region
