#include "tests/sim/driver.h"

#include <algorithm>

#include "region/core/replica/request_ids.h"
#include "region/request/findings.h"
#include "region/request/request_conflict.h"
#include "region/request/request_transaction.h"
#include "tests/resp/encode.h"
#include "tests/sim/claim.h"
#include "tests/sim/field_key.h"
#include "tests/sim/group_load.h"
#include "tests/sim/transaction_load.h"

namespace atolldb::sim {

using region::Op;
using region::Outcome;

namespace {
// The facts know of values that are written, and of sums that are added again.
bool is_restored(const region::ConflictEntry& entry) {
  return entry.what == crdt::Hidden::value || (entry.lost && entry.what == crdt::Hidden::added);
}

bool runs_in_transaction(const Plan& plan, const Operation& operation) {
  return operation.op == Op::script && plan.scripts_in_transactions;
}

void put_into_transaction(region::Request& script) {
  std::vector<Bytes> words{"EVAL", script.value, "1", script.key.bytes()};
  words.insert(words.end(), script.args.begin(), script.args.end());
  script.op = Op::transaction;
  script.value = resp::encode(words);
  script.args.clear();
}

// Returns the keys that the client watches before the operation. Outside a bank, a plain GET reads the key.
BankWatch watch_before(const Operation& operation) {
  if (begins_with_watch(operation.op, operation.key)) return {{operation.key}, {}};
  const auto transfer = is_of_bank(operation.key) ? transfer_of(operation.elements) : std::nullopt;
  return transfer && transfer->watches ? watch_of(bank_of(operation.key), *transfer) : BankWatch{};
}

void make_step_of_watch(region::Request& request, const BankWatch& watch, size_t tokens) {
  if (tokens < watch.keys.size()) {
    request.op = Op::watch;
    request.key = key_of(watch.keys[tokens]);
  } else if (watch.reads.empty()) {
    request.op = Op::get;
  } else {
    request.op = Op::transaction_read;
    request.value = watch.reads;
    widen_to_group(request);
  }
}

// Turns the first attempt of every fourth ordinary GET into a shared read, and returns whether it did.
bool try_share(const Operation& operation, region::Request& get) {
  if (operation.op != Op::get || get.op != Op::get || operation.id % 4 != 0 || operation.attempts > 1 ||
      get.local || get.r != 0 || !get.seen.empty())
    return false;
  get.op = Op::get_many;
  get.value.clear();
  crdt::Writer(get.value).bin(get.key.bytes());
  return true;
}
}  // namespace

Driver::Driver(World& world, const Plan& plan, History& history)
    : world_(world), plan_(plan), history_(history), clients_(plan.clients) {
  history_.reserve(plan.operations.size());
  if (!plan.operations.empty()) world_.at(plan.operations[0].at, [this] { due(plan_.operations[0]); });
}

bool Driver::idle() const {
  return next_ == plan_.operations.size() &&
         std::all_of(clients_.begin(), clients_.end(),
                     [](const Client& c) { return c.current < 0 && c.queue.empty(); });
}

void Driver::due(const PlannedOperation& planned) {
  if (++next_ < plan_.operations.size())
    world_.at(plan_.operations[next_].at, [this, next = next_] { due(plan_.operations[next]); });
  Client& client = clients_[planned.client];
  if (client.current < 0)
    begin(planned.client, planned);
  else if (client.queue.size() < kQueueMax)
    client.queue.push_back(&planned);
}

void Driver::begin(uint32_t index, const PlannedOperation& planned) {
  Client& client = clients_[index];
  client.current = static_cast<int64_t>(history_.size());
  client.routed = client.may_have_happened = false;
  client.refused = 0;
  client.dice = planned.dice;
  client.restore = {};
  client.watch_tokens.clear();
  Operation operation;
  operation.id = planned.id;
  operation.client = planned.client;
  operation.region = planned.region;
  operation.op = planned.op;
  operation.key = planned.key;
  operation.value = planned.value;
  operation.elements = planned.elements;
  operation.amount = planned.amount;
  operation.local = planned.local;
  operation.r = planned.r;
  operation.w = planned.w;
  operation.condition = planned.condition;
  operation.lives_ms = planned.lives_ms;
  operation.session = planned.session;
  operation.session_number = client.session_number;
  operation.on_behind = planned.on_behind;
  for (const region::SeenIn& one : client.seen)
    if (planned.session && raw(one.region) != planned.region) operation.carries = true;
  operation.invoked = last_news_ = world_.now();
  history_.push_back(std::move(operation));
  // A lone replica names its epoch only when it refuses an id.
  if (planned.op == Op::add && history_.back().is_weak()) name_add(client, {});
  send(index);
}

// A node of the region; its dice, so that a shorter plan leaves the choices of others alone.
uint32_t Driver::choose(Client& client, uint32_t region) {
  Prng dice(client.dice);
  client.dice = dice.next();
  const std::vector<uint32_t> machines = world_.known_to_clients(region);
  return machines[dice.below(machines.size())];
}

// Some retries of what may have happened go to another region, which must not run them.
uint32_t Driver::where(Client& client, uint32_t home) {
  if (!client.may_have_happened || world_.options().regions == 1) return home;
  Prng dice(client.dice);
  client.dice = dice.next();
  if (!dice.chance(1, 8)) return home;
  const uint32_t other = static_cast<uint32_t>(dice.below(world_.options().regions - 1));
  return other < home ? other : other + 1;
}

region::Request Driver::request_of(const Client& client, const Operation& operation) const {
  region::Request request;
  request.key = walks_over_keys(operation.op) ? Key() : key_of(operation.key);
  request.deadline_ms = kDeadlineMs;
  request.by_user = !is_old_client(plan_, operation.client);
  if (operation.op == Op::add && !client.routed) {
    request.op = Op::route;
    return request;
  }
  if (operation.op == Op::restore) {
    region::Request restore = client.restore;
    restore.op = client.routed ? Op::restore : Op::conflicts;
    restore.key = std::move(request.key);
    restore.deadline_ms = kDeadlineMs;
    return restore;
  }
  const BankWatch watch = watch_before(operation);
  const bool watches = !watch.keys.empty();
  if (watches && !client.routed) {
    make_step_of_watch(request, watch, client.watch_tokens.size());
    return request;
  }
  request.op = operation.op;
  request.value = operation.value;
  request.args = watches ? std::vector<Bytes>(1) : operation.elements;
  if (runs_in_transaction(plan_, operation)) put_into_transaction(request);
  request.amount = operation.amount;
  if (is_of_bank(operation.key) && is_program(request.op)) widen_to_group(request);
  for (size_t i = 0; i < watch.keys.size(); ++i)
    region::add_watch(request, key_of(watch.keys[i]), client.watch_tokens[i]);
  request.local = operation.local;
  request.r = operation.r;
  request.w = operation.w;
  request.condition = operation.condition;
  if (operation.lives_ms > 0 && operation.op != Op::get && operation.op != Op::del)
    request.expiry = {region::Expiry::Kind::in, operation.lives_ms};
  if (operation.op == Op::expire) return request;  // of a whole map, too
  if (operation.session) {
    request.session = true;
    request.seen = client.seen;
    request.on_behind = operation.on_behind;
  }
  if (operation.op == Op::add) {
    request.id = client.id;
    request.attempt = client.may_have_happened ? 2 : 1;
  }
  if (is_field_key(operation.key)) {
    request.args = {field_of(operation.key)};
    request.expiry = {};
    if (operation.op == Op::set) request.args.push_back(std::exchange(request.value, {}));
    request.op = operation.op == Op::set   ? Op::hset
                 : operation.op == Op::get ? Op::hget
                 : operation.op == Op::del ? Op::hdel
                                           : Op::hadd;
  }
  return region::is_inquiry(request) ? region::inquiry_about(request) : request;
}

void Driver::send(uint32_t index) {
  Client& client = clients_[index];
  Operation& operation = history_[static_cast<size_t>(client.current)];
  ++operation.attempts;
  operation.machine = choose(client, where(client, operation.region));
  operation.asked |= uint64_t{1} << operation.machine % 64;
  const uint64_t attempt = client.attempt = ++attempts_;
  if (!world_.running(operation.machine)) {  // refused: certainly nothing happened
    if (++client.refused < 10) return again(index, Duration::millis(20));
    region::Response response;
    response.outcome = client.may_have_happened ? Outcome::unknown : Outcome::rejected;
    response.code = Errc::unavailable;
    return end(index, &response);
  }
  region::Request request = request_of(client, operation);
  const bool is_shared = try_share(operation, request);
  world_.request(operation.machine, std::move(request),
                 [this, index, attempt, is_shared](const region::Response* response) {
                   if (clients_[index].attempt != attempt) return;
                   is_shared ? answered_shared(index, response) : answered(index, response);
                 });
  world_.at(world_.now() + kPatience, [this, index, attempt] {
    if (clients_[index].attempt == attempt) answered(index, nullptr);
  });
}

void Driver::again(uint32_t index, Duration pause) {
  Client& client = clients_[index];
  const uint64_t attempt = client.attempt = ++attempts_;
  if (history_[static_cast<size_t>(client.current)].attempts >= kAttemptsMax) {
    region::Response response;
    response.outcome = client.may_have_happened ? Outcome::unknown : Outcome::rejected;
    return end(index, &response);
  }
  world_.at(world_.now() + pause, [this, index, attempt] {
    if (clients_[index].attempt == attempt) send(index);
  });
}

void Driver::answered(uint32_t index, const region::Response* response) {
  Client& client = clients_[index];
  const Operation& operation = history_[static_cast<size_t>(client.current)];
  if (operation.op == Op::restore && !client.routed) return answered_conflicts(index, response);
  if (!client.routed && !watch_before(operation).keys.empty()) return answered_watch(index, response);
  if (operation.op != Op::add) return end(index, response);
  if (!client.routed) return answered_route(index, response);
  const bool has_inquired =
      client.may_have_happened && !is_old_client(plan_, operation.client) && !operation.is_weak();
  if (!has_inquired || response == nullptr || !region::ends_inquiry(*response))
    return answered_add(index, response);
  if (const auto reply = region::reply_from_inquiry(region::Response(*response))) return end(index, &*reply);
  client.routed = client.may_have_happened = false;
  again(index, Duration::millis(1));
}

void Driver::answered_shared(uint32_t index, const region::Response* response) {
  if (response == nullptr) return end(index, response);
  crdt::Reader findings(response->value);
  const region::Finding finding = region::Finding::read(findings);
  if (finding.is_declined()) return send(index);
  world_.probes().hit(Probe::shared_read);
  region::Response single = *response;
  single.found = finding.kind == region::Finding::Kind::value;
  single.value = finding.value;
  single.number = 0;
  end(index, &single);
}

void Driver::answered_conflicts(uint32_t index, const region::Response* response) {
  Client& client = clients_[index];
  if (response == nullptr || response->outcome != Outcome::done) return end(index, response);
  std::vector<region::ConflictEntry> values;
  for (const Bytes& value : response->values)
    if (auto entry = region::decode_conflict(value); entry && is_restored(*entry))
      values.push_back(std::move(*entry));
  if (values.empty()) return end(index, response);  // number 0: nothing to do
  Prng dice(client.dice);
  client.dice = dice.next();
  const region::ConflictEntry& chosen = values[dice.below(values.size())];
  client.restore = region::restore(chosen, dice.chance(1, 2));
  history_[static_cast<size_t>(client.current)].value = chosen.value;
  client.routed = true;
  send(index);
}

// The client watches, reads, and thinks for a moment before it sends its transaction.
void Driver::answered_watch(uint32_t index, const region::Response* response) {
  Client& client = clients_[index];
  if (response == nullptr || response->outcome != Outcome::done) {
    region::Response nothing = response != nullptr ? *response : region::Response();
    nothing.outcome = Outcome::rejected;
    if (response == nullptr) nothing.code = Errc::timeout;
    return end(index, &nothing);
  }
  Operation& operation = history_[static_cast<size_t>(client.current)];
  if (client.watch_tokens.size() < watch_before(operation).keys.size()) {
    client.watch_tokens.push_back(response->value);
    return send(index);
  }
  operation.shown = response->value;
  if (is_of_bank(operation.key))
    for (const Bytes& reply : response->values) operation.shown += reply;
  client.routed = true;
  Prng dice(client.dice);
  client.dice = dice.next();
  again(index, Duration::millis(static_cast<int64_t>(dice.below(dice.chance(1, 4) ? 1'000 : 20))));
}

// An increment is named after the partition's present epoch and stamp.
void Driver::answered_route(uint32_t index, const region::Response* response) {
  Client& client = clients_[index];
  if (response == nullptr || response->outcome != Outcome::done) return again(index, Duration::millis(50));
  name_add(client, *response);
  send(index);
}

void Driver::name_add(Client& client, const region::Response& told) {
  Operation& operation = history_[static_cast<size_t>(client.current)];
  client.routed = true;
  client.id = {RegionId{static_cast<uint16_t>(operation.region)}, told.epoch, told.stamp_ms,
               uint64_t{operation.id} << 20 | operation.attempts};
  operation.request_id = region::RequestIds::encode(client.id);
  if (is_old_client(plan_, operation.client) || operation.is_weak()) return;
  client.id = region::make_receipt_id(client.id.region, told.node, told.stamp_ms, client.id.nonce);
  operation.request_id = receipt_id_of(request_of(client, operation));
}

void Driver::answered_add(uint32_t index, const region::Response* response) {
  Client& client = clients_[index];
  Operation& operation = history_[static_cast<size_t>(client.current)];
  if (response != nullptr && response->outcome == Outcome::done) {
    if (client.may_have_happened) world_.probes().hit(Probe::retry_found);
    return end(index, response);
  }
  if (response != nullptr && response->outcome == Outcome::rejected) {
    if (response->code == Errc::behind) world_.probes().hit(Probe::request_id_behind);
    const bool lasting = response->code == Errc::wrong_type || response->code == Errc::invalid ||
                         response->code == Errc::overflow || response->code == Errc::too_large;
    // A session that is told how far the region is behind has waited for it already.
    if (!client.may_have_happened && (lasting || response->behind)) return end(index, response);
    if (!client.may_have_happened) client.routed = false;  // nothing happened: a new name
    if (!client.may_have_happened && operation.is_weak()) name_add(client, *response);
    // What a retry is told of the type or the number says nothing of the attempt before it.
    if (client.may_have_happened && lasting) {
      region::Response open;
      return open.outcome = Outcome::unknown, end(index, &open);
    }
    return again(index, Duration::millis(50));
  }
  client.may_have_happened = operation.retried = true;
  again(index, Duration::millis(100));
}

void Driver::end(uint32_t index, const region::Response* response) {
  Client& client = clients_[index];
  Operation& operation = history_[static_cast<size_t>(client.current)];
  client.attempt = ++attempts_;
  last_news_ = world_.now();
  if (response != nullptr) {
    operation.answered = true;
    operation.returned = world_.now();
    operation.outcome = response->outcome;
    operation.code = response->code;
    operation.why = response->message;
    operation.found = response->found;
    operation.stale = response->stale;
    operation.values = response->values;
    operation.whole = operation.op == Op::smembers && response->value.empty();
    if (operation.op == Op::get || region::takes_request_id(operation.op) ||
        region::runs_script(operation.op))
      operation.shown = response->value;
    if (runs_in_transaction(plan_, operation) && !response->values.empty())
      operation.shown = response->values[0];
    operation.number = response->number;
    operation.hidden = response->hidden;
    operation.stamp = response->seen;
    operation.by = response->node;
    if (operation.session) {
      region::join(client.seen,
                   {RegionId{static_cast<uint16_t>(world_.region_of(operation.machine))}, response->seen});
      // The other clients keep their sessions on Redis connections, and fetch no tokens.
      if (operation.client % 2 == 0) world_.issue_token(operation.machine, response->seen);
      client.behinds = operation.rejected() && response->behind ? client.behinds + 1 : 0;
      if (client.behinds >= kBehindsMax) {
        client.seen.clear();
        client.behinds = 0;
        ++client.session_number;
      }
    }
    if (operation.hidden > 0) world_.probes().hit(Probe::sibling_kept);
    if (response->code == Errc::full && operation.rejected()) world_.probes().hit(Probe::write_refused_full);
    if (response->outcome != Outcome::done &&
        response->message.find("another node has taken over") != std::string::npos && operation.writes())
      world_.probes().hit(Probe::write_deposed);
    if (operation.done() && operation.writes()) claim(operation);
  }
  client.current = -1;
  if (client.queue.empty()) return;
  const PlannedOperation& next = *client.queue.front();
  client.queue.pop_front();
  begin(index, next);
}

void Driver::claim(Operation& operation) {
  const bool answers_how_many =
      operation.op == Op::del || operation.op == Op::srem || operation.op == Op::restore;
  if (answers_how_many && operation.number == 0) return;  // nothing was there
  if (operation.condition_failed() || is_judged_apart(operation.key)) return;
  Facts& facts = world_.facts();
  const uint32_t w = operation.is_weak() ? operation.weak_copies() : world_.least_w();
  const auto index = update_of(operation, facts, world_.topology(), w);
  if (!index) return;
  Update& update = facts.updates()[*index];
  update.op = static_cast<int32_t>(&operation - history_.data());
  operation.update = *index;
  operation.holders = facts.holders(update);
}

}  // namespace atolldb::sim
