#include "region/core/scheduler/group_draft.h"

#include <algorithm>
#include <span>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/types/registers/register.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/core/scheduler/next_expiry.h"
#include "region/request/arguments.h"
#include "region/request/list_clearing.h"
#include "region/request/write_effects.h"

namespace atolldb::region {

namespace {
// This effect says that the program has read the names of keys. Only the draft itself examines it.
constexpr uint32_t kListedKeys = 1U << 30;
// This effect says that the program had not read the source of its latest COPY or RENAME before that command.
constexpr uint32_t kCopiesUnread = 1U << 29;
constexpr Op kCountingReads[] = {Op::scard, Op::hlen, Op::zcard,   Op::zcount,
                                 Op::llen,  Op::xlen, Op::bitcount};
// The meter does not see the rows that a request visits in the stored replica, so only the first requests on
// a further key run there.
constexpr size_t kDirectRequestsMax = 3;
// A key that shares its rows between savepoints keeps a copy of its writes, so only the first keys do that.
constexpr size_t kSharingKeysMax = 64;
// Freeing the draft of a key takes as long as freeing this many rows.
constexpr size_t kRowsOfKeyDraft = 3;
// A page of keys looks at about this many keys of the draft. A listing indexes at most kUnindexedKeysMax
// keys.
constexpr size_t kListedDraftKeysMax = 512, kUnindexedKeysMax = 4'096;

// Returns whether the write removes all items of a list, however many there are.
bool clears_any_list(const Request& write, crdt::Hlc stamp, crdt::Lead lead) {
  if (write.op == Op::ltrim && write.args.size() == 2)
    return is_always_empty(crdt::parse_integer(write.args[0]), crdt::parse_integer(write.args[1]));
  if (write.op == Op::expire && write.expiry.gives_deadline() && arg::TtlConditions::of(write) == 0)
    return expiry_time_of(write.expiry, stamp, lead) <= stamp.wall_ms();
  return write.op == Op::del;
}

// The options of XADD precede the id, which never begins with a letter. MAXLEN and MINID begin with an M.
bool trims_stream(const Request& write) {
  const auto begins_with = [&write](size_t index, BytesView letters) {
    return index < write.args.size() && write.args[index].find_first_of(letters) == 0;
  };
  return write.op == Op::xadd && begins_with(begins_with(0, "Nn") ? 1 : 0, "MmLl");
}

const std::vector<crdt::Part>* parts_of_key(const crdt::Delta& update, KeyView key) {
  if (update.key == key) return &update.parts;
  const auto section = std::ranges::lower_bound(update.more, key, KeyLess(), &crdt::Section::key);
  return section != update.more.end() && section->key == key ? &section->parts : nullptr;
}
}  // namespace

GroupDraft::GroupDraft(const crdt::Replica& stored, KeyView first_key, const KeyDraft::Setting& setting,
                       Gate* gate)
    : stored_(stored), setting_(setting), gate_(gate) {
  first_.draft = std::make_unique<KeyDraft>(stored, first_key, setting);
  first_.key = first_.draft->key();
  first_.time_ms = setting.stamp.wall_ms();
}

void GroupDraft::advance(const KeyDraft::Setting& setting) {
  setting_ = setting;
  has_advanced_ = true;
}

// -- Requests

GroupDraft::Used& GroupDraft::find_or_add(KeyView key) {
  if (key == first_.key) return first_;
  auto at = further_.lower_bound(key);
  if (at != further_.end() && at->first == key) return at->second;
  ensure(gate_ != nullptr, "a draft without a gate has one key");
  KeyDraft::Setting setting = setting_;
  setting.direct = &gate_->stored();
  at = further_.emplace_hint(at, Key(key), Used());
  Used& used = at->second;
  used = {at->first, std::make_unique<KeyDraft>(stored_, key, setting), setting.stamp.wall_ms()};
  if (shares_rows_ && further_.size() <= kSharingKeysMax) used.draft->expect_releases();
  in_order_.push_back(&used);
  if (in_order_.size() > by_hash_.size() + kUnindexedKeysMax) index_by_hash();
  return used;
}

void GroupDraft::set_time(uint64_t time_ms) {
  if (!has_advanced_ || stored_.time() == time_ms) return;
  passed_ = std::max(passed_, stored_.passed());
  stored_.read_time().set(time_ms);
}

// Prepares the key's draft for work that may read the stored rows.
KeyDraft& GroupDraft::enter(Used& used) {
  set_time(used.time_ms);
  used.draft->set_meter(meter_);
  return *used.draft;
}

KeyDraft* GroupDraft::use(KeyView key) {
  is_blocked_ = is_blocked_ || (gate_ != nullptr && !gate_->take(key));
  if (is_blocked_) return nullptr;
  if (latest_->key != key) {
    passed_ = passed();  // A write that has failed has not been accounted for.
    if (latest_->draft) latest_->draft->trim_buffer();
    latest_ = &find_or_add(key);
  }
  KeyDraft& draft = enter(*latest_);
  if (latest_ != &first_ && ++latest_->requests > kDirectRequestsMax) draft.end_direct_access();
  if (!shares_rows_) draft.stop_sharing();
  while (draft.savepoints() < savepoints_.size()) {
    savepoints_[draft.savepoints()].keys.push_back(latest_);
    draft.savepoint();
  }
  return &draft;
}

KeyDraft* GroupDraft::use_for(const Request& operation) {
  KeyDraft* draft = use(operation.key);
  is_blocked_ = is_blocked_ || (gate_ != nullptr && !gate_->admit(operation));
  return is_blocked_ ? nullptr : draft;
}

crdt::Type GroupDraft::peek_type(KeyView key) {
  const Used* used = find(key);
  if (used == nullptr) return gate_->stored().type(key);
  set_time(used->time_ms);
  used->draft->set_meter(nullptr);
  const crdt::Type type = used->draft->data().type(key);
  enter(*latest_);
  return type;
}

std::optional<Request> GroupDraft::as_whole_list(const Request& write) const {
  if (latest_->deleted_by != program_ || !arg::WholeList::belongs_to(write.op)) return std::nullopt;
  Request whole = write;
  arg::WholeList::set(whole, true);
  return whole;
}

Response GroupDraft::perform(const Request& request, size_t removal_limit) {
  if (request.op == Op::keys) {
    if (effects_ != nullptr) *effects_ |= kListedKeys;
    return list(request);
  }
  KeyDraft* draft = use_for(request);
  if (draft == nullptr) return rejected(Errc::busy, {});
  const std::optional<Request> whole = as_whole_list(request);
  Response response =
      draft->perform(whole ? *whole : request, collects_grants_ ? &grants_ : nullptr, removal_limit);
  if (collects_grants_ && reads_key(request.op)) grants_.note_read(request, response);
  reads_key(request.op) ? account(*latest_) : note_write(request);
  note_effects(request, response);
  return response;
}

bool GroupDraft::prepare_clear(crdt::ClearProgress& progress, size_t rows_max) {
  const bool has_ended = latest_->draft->prepare_clear(progress, rows_max);
  account(*latest_);
  return has_ended;
}

void GroupDraft::add_effects(const Request& request, const Response& response) {
  uint32_t effects = effects_of(request);
  const bool counts_new_items =
      request.op == Op::hset || (request.op == Op::zadd && arg::ZaddOptions::of(request) == 0);
  if (counts_new_items && 2 * response.number == std::ssize(request.args)) effects &= ~effect::kDestroys;
  // RENAME begins by asking for its source's type with kCopiedInPieces, and returns nothing that it reads.
  if (request.op == Op::type && !request.args.empty())
    *effects_ = (*effects_ & ~kCopiesUnread) | (latest_->read_by != program_ ? kCopiesUnread : 0);
  if (arg::OfRenamedKey::of(request) && (*effects_ & kCopiesUnread) != 0) latest_->read_by = 0;
  const bool has_data = (request.op != Op::type && bytes_of_values(response) > 0) ||
                        (response.number > 0 && std::ranges::count(kCountingReads, request.op) > 0);
  // A write that keeps the data may read it, too, as GETEX and INCR do.
  if (has_data && (effects & effect::kDestroys) == 0 && !arg::IsInternalRead::of(request))
    latest_->read_by = program_;
  if (request.expiry.gives_deadline() &&
      expiry_time_of(request.expiry, stamp(), stored_.lead()) <= stamp().wall_ms())
    effects |= effect::kDestroys;
  if ((effects & effect::kDestroys) != 0 && latest_->read_by == program_) effects |= effect::kDestroysRead;
  if (request.op == Op::del && (*effects_ & kListedKeys) != 0) effects |= effect::kDestroysRead;
  *effects_ |= effects;
}

void GroupDraft::apply(const Request& write, crdt::Mutation& mutation) {
  if (collects_grants_) grants_.note_write(write, mutation, latest_->draft->stamp());
  latest_->draft->apply(write, mutation);
  note_write(write);
}

void GroupDraft::note_write(const Request& write) {
  account(*latest_);
  const bool clears = clears_any_list(write, latest_->draft->stamp(), stored_.lead());
  if (clears) latest_->deleted_by = arg::OfRenamedKey::of(write) ? 0 : program_;
  if (!latest_->draft->has_writes()) return;
  const crdt::Hlc now = latest_->draft->stamp();
  const bool only_removes =
      clears || has_trait(write.op, op_table::kRemoves | op_table::kConsumes) ||
      (write.expiry.gives_deadline() && expiry_time_of(write.expiry, now, stored_.lead()) <= now.wall_ms());
  kinds_.removes |= only_removes || has_trait(write.op, op_table::kRemovesIfEmpty) || trims_stream(write);
  kinds_.adds |= !only_removes && write.op != Op::expire;
  (savepoints_.empty() ? has_writes_ : savepoints_.back().has_writes) = true;
}

// Updates the sums over all keys after the key's draft has changed.
void GroupDraft::account(Used& used) {
  const KeyDraft& draft = *used.draft;
  rows_ -= std::exchange(used.rows, draft.rows_changed());
  rows_ += used.rows;
  bytes_ -= std::exchange(used.bytes, draft.value_bytes());
  bytes_ += used.bytes;
  needing_several_ -= std::exchange(used.needs_several, draft.needs_several_updates()) ? 1 : 0;
  needing_several_ += used.needs_several ? 1 : 0;
  passed_ = std::max({passed_, draft.passed(), stored_.passed()});
  used.has_changes = draft.has_changes();
  if (used.has_changes && &used != &first_ && !std::exchange(used.is_listed_as_changed, true))
    changed_.push_back(&used);
}

uint64_t GroupDraft::passed() const {
  return std::max(passed_, latest_->draft ? latest_->draft->passed() : 0);
}

uint64_t GroupDraft::first_expiry(bool of_fields) {
  const auto note = [this, of_fields](const Used* used) {
    set_time(used->time_ms);
    const uint64_t until_ms = next_expiry_of(stored_, used->key, of_fields);
    expires_ms_ = std::min(expires_ms_.value_or(crdt::kNever), until_ms);
  };
  if (!expires_ms_) note(&first_);
  if (!canary("further_key_never_expires")) std::ranges::for_each(std::span(in_order_).subspan(dated_), note);
  dated_ = in_order_.size();
  return expires_ms_.value_or(crdt::kNever);
}

// -- Listings

void GroupDraft::index_by_hash() {
  const auto add = [this](Used* used) { by_hash_.emplace(stored_.place_of(used->key).hash, used); };
  if (by_hash_.empty()) add(&first_);
  std::ranges::for_each(std::span(in_order_).subspan(by_hash_.size() - 1), add);
}

// Returns a page of the stored keys, in which the draft's writes have added, changed and removed keys.
Response GroupDraft::list(const Request& keys) {
  const Placement& placement = stored_.placement();
  const Result<uint64_t> from = place_of(keys);
  if (!from) return rejected(from.error());
  if (gate_ == nullptr || placement.partition_of(*from) != stored_.partition()) return {};
  set_time(stamp().wall_ms());
  std::optional<Response> page = is_blocked_ ? std::nullopt : gate_->take_and_list(keys);
  is_blocked_ = !page;
  if (!page) return rejected(Errc::busy, {});
  passed_ = std::max(passed_, stored_.passed());
  for (int64_t rows = meter_ != nullptr ? page->number >> kDatabases : 0; rows > 0; --rows)
    meter_->count({}, false);
  // The page ends before this cursor. The cursors at the borders of partitions are rounded up.
  uint64_t end = page->value.empty() ? UINT64_MAX : read_big_endian(page->value) / kCursorStep;
  const bool is_first = *from - placement.first_hash(raw(stored_.partition())) < kCursorStep;
  const std::vector<Bytes> stored = std::exchange(page->values, {});
  index_by_hash();
  size_t seen = 0;
  for (auto at = by_hash_.lower_bound(is_first ? 0 : *from); at != by_hash_.end(); ++at) {
    const uint64_t cursor = at->first / kCursorStep;
    if (cursor >= end) break;
    if (++seen > kListedDraftKeysMax && cursor > std::prev(at)->first / kCursorStep) {
      end = cursor;
      page->value.clear();
      append_big_endian(page->value, at->first);
      break;
    }
    Used& used = *at->second;
    if (!used.draft->has_any_writes() || is_reply_record(used.key)) continue;
    const crdt::Type type = enter(used).data().type(used.key);
    if (type == crdt::Type::none && !arg::WithExpired::of(keys)) continue;
    page->values.emplace_back(used.key.bytes());
    page->values.emplace_back(name_of(type));
  }
  for (size_t i = 0; i + 1 < stored.size(); i += 2) {
    const KeyView key(stored[i], keys.key.database());
    const Used* used = find(key);
    if (used != nullptr && used->draft->has_any_writes()) continue;
    if (stored_.place_of(key).hash / kCursorStep >= end) break;
    page->values.insert(page->values.end(), {stored[i], stored[i + 1]});
  }
  return std::move(*page);
}

const GroupDraft::Used* GroupDraft::find(KeyView key) const {
  if (key == first_.key) return &first_;
  const auto at = further_.find(key);
  return at == further_.end() ? nullptr : &at->second;
}

// -- Savepoints

void GroupDraft::expect_releases() {
  shares_rows_ = true;
  first_.draft->expect_releases();
}

void GroupDraft::pop_savepoint(bool keeps) {
  const bool has_written = keeps && has_writes();
  if (!keeps) grants_.roll_back_to(savepoints_.back().grants_before);
  grants_.forget_read();
  savepoints_.pop_back();
  (savepoints_.empty() ? has_writes_ : savepoints_.back().has_writes) |= has_written;
}

void GroupDraft::end_savepoint(bool keeps) {
  for (Used* used : savepoints_.back().keys) {
    keeps ? enter(*used).release() : enter(*used).roll_back();
    if (!keeps) used->deleted_by = 0;
    account(*used);
  }
  pop_savepoint(keeps);
}

bool GroupDraft::end_savepoint(bool keeps, size_t& rows_left, std::list<Request>& repeated) {
  for (std::vector<Used*>& keys = savepoints_.back().keys; !keys.empty(); keys.pop_back()) {
    if (rows_left == 0 && keys.size() > 1) return false;
    Used& used = *keys.back();
    KeyDraft& draft = enter(used);
    const bool is_free = keeps && !(draft.has_writes() && draft.records_writes());
    const size_t rows_max = rows_left;
    rows_left -= std::min(rows_left, is_free ? 1 : kRowsOfKeyDraft + used.rows);
    if (keeps && !is_free) repeated.splice(repeated.end(), draft.take_writes());
    if (!is_free && !draft.prepare_roll_back(rows_max)) {
      rows_left = 0;
      return false;
    }
    is_free ? draft.release() : draft.roll_back();
    if (!keeps) used.deleted_by = 0;
    account(used);
  }
  pop_savepoint(keeps);
  return true;
}

// -- The update

bool GroupDraft::prepare_further(size_t rows_max) {
  sections_.reserve(in_order_.size() + 1);
  for (; prepared_ < in_order_.size(); ++prepared_) {
    Used& used = *in_order_[prepared_];
    KeyDraft& draft = enter(used);
    if (rows_max == 0 || !draft.prepare_update(rows_max)) return false;
    rows_max -= std::min(rows_max, std::max<size_t>(1, used.rows));
    std::optional<crdt::Delta> update = draft.take_update(draft.first_dot());
    used.has_update = update.has_value();
    if (update) sections_.push_back(std::move(*update));
    used.draft.reset();
  }
  return true;
}

bool GroupDraft::prepare_update(size_t rows_max) {
  return prepare_further(rows_max) && enter(first_).prepare_update(rows_max);
}

std::optional<crdt::Delta> GroupDraft::take_update(const Dot& dot, std::vector<KeyView> also) {
  std::optional<crdt::Delta> of_first = enter(first_).take_update(dot);
  if (further_.empty() && also.empty()) return of_first;
  prepare_further(SIZE_MAX);
  for (crdt::Delta& section : sections_) {
    crdt::give_final_dot(section, section.dot(), dot);
    // No update of the key has entered since its first use, so all sections can share the present context.
    for (crdt::DotSet& context : section.contexts)
      if (context != stored_.clock()) context = stored_.clock();
  }
  first_.has_update = of_first.has_value();
  if (of_first) sections_.push_back(std::move(*of_first));
  if (sections_.empty()) return std::nullopt;
  std::erase_if(also, [this](KeyView key) { return find(key) != nullptr && find(key)->has_update; });
  return join_with_empty_sections(std::move(sections_), std::move(also), dot);
}

std::unique_ptr<crdt::Draft> GroupDraft::preview(KeyView key, const crdt::Delta* update) {
  set_time(find(key)->time_ms);
  auto copy =
      std::make_unique<crdt::Draft>(stored_, key, update != nullptr ? update->dot() : setting_.first_dot,
                                    setting_.sharing, [](BytesView, bool) { return true; });
  copy->data().set_origin(setting_.origin);
  const std::vector<crdt::Part>* parts = update != nullptr ? parts_of_key(*update, key) : nullptr;
  if (parts == nullptr || parts->empty()) return copy;
  copy->apply({.key = Key(key), .dots = update->dots, .contexts = update->contexts, .parts = *parts});
  return copy;
}

bool GroupDraft::only_removes() {
  const auto of_key = [this](Used* used) { return enter(*used).only_removes(); };
  return of_key(&first_) && std::ranges::all_of(in_order_, of_key);
}

crdt::Delta join_with_empty_sections(std::vector<crdt::Delta>&& sections, std::vector<KeyView> keys,
                                     const Dot& dot) {
  std::ranges::sort(keys, KeyLess());
  keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
  for (const KeyView key : keys) sections.emplace_back(crdt::Delta{.key = Key(key)}).dots.insert(dot);
  return crdt::join_sections(std::move(sections));
}

}  // namespace atolldb::region
