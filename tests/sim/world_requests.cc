// What clients and the simulation ask of a world's nodes.

#include <nlohmann/json.hpp>
#include <set>

#include "region/request/arguments.h"
#include "region/request/request_receipt.h"
#include "tests/sim/world_process.h"

namespace atolldb::sim {

namespace {
// As a door names the requests of a connection: all but the last eight bytes are the same.
Bytes name_of_client(BytesView connection, uint64_t correlation) {
  if (connection.empty()) return "client";
  ensure(connection.size() == 7, "a connection's name has seven bytes");
  Bytes name(connection);
  for (int shift = 56; shift >= 0; shift -= 8) name += static_cast<char>(correlation >> shift);
  return name;
}
}  // namespace

void World::request(uint32_t i, region::Request&& request, OnResponse&& done, BytesView connection) {
  const uint64_t correlation = ++next_correlation_;
  // A stretched cluster refuses unguarded writes.
  const auto guarding = options_.stretched ? region::Guarding::all : region::Guarding::all_but_plain_sets;
  if (guards_writes_ && !request.id && region::should_guard(request, guarding)) request.by_user = true;
  // A clone's own Redis port also sends requests, for the transactions that other nodes forward to it.
  const bool has_clone = options_.clones && i < clone_of(0) && running(clone_of(i));
  if (has_clone && (correlation % 2 == 0 || !running(i))) i = clone_of(i);
  if (!running(i)) {
    at(now_ + options_.network.local_delay, [done = std::move(done)] { done(nullptr); });
    return;
  }
  waiting_.emplace(correlation, Waiting{i, std::move(done), request.op});
  at(now_ + options_.network.local_delay,
     [this, i, generation = machines_[i].generation,
      held = Request{std::move(request), correlation, name_of_client(connection, correlation)}]() mutable {
       if (!running(i) || machines_[i].generation != generation) return;  // end() has told
       if (paused(i))
         machines_[i].requests.push_back(std::move(held));
       else
         deliver(i, std::move(held));
     });
}

void World::issue_token(uint32_t i, uint64_t stamp) {
  if (serves(i)) engine(i).note_token({topology_.nodes[i % machines()].region, stamp});
}

node::Engine& World::engine(uint32_t i) { return machines_[i].process->engine; }

size_t World::rows_stored(uint32_t i) {
  size_t out = 0;
  machines_[i].process->store.walk({}, Bytes(1, '\xff'), [&](BytesView, BytesView) { return ++out > 0; });
  return out;
}

BackupWriter& World::backup_writer(uint32_t i) { return machines_[i].process->backup_writer; }

uint64_t World::rows_passed(uint32_t i) const { return machines_[i].process->store.inner().passed(); }

size_t World::expiry_entries(uint32_t i) {
  size_t count = 0;
  machines_[i].process->store.walk_meta("d", "e", [&count](BytesView, BytesView) { return ++count > 0; });
  end_turn(i, kNotCounted, 0);
  return count;
}

bool World::walk_rows(uint32_t i, const std::function<void(BytesView, BytesView)>& visit) {
  const Bytes end = crdt::partition_end(PartitionId{static_cast<uint16_t>(options_.partitions - 1)});
  const bool is_intact = machines_[i].process->store.walk({}, end, [&](BytesView row_key, BytesView row) {
    visit(row_key, row);
    return true;
  });
  end_turn(i, kNotCounted, 0);
  return is_intact;
}

std::string World::ask(uint32_t i, region::Op op, const Key& key) {
  region::Request request;
  request.op = op;
  request.key = key;
  asked_.reset();
  machines_[i].process->engine.handle_request(now_for(i), {"world"}, *region::Access().admit({}, request));
  flush(i, kNotCounted);
  ensure(asked_.has_value(), "a node answers what it is asked about itself at once");
  return std::move(asked_->value);
}

region::RegionReport World::report_on_regions(uint32_t i) {
  region::Request request;
  request.op = region::Op::file;
  region::arg::WithRegionReport::set(request, true);
  machines_[i].process->engine.handle_request(now_for(i), {"world"}, *region::Access().admit({}, request));
  flush(i, kNotCounted);
  return *region::decode_report(asked_->values.back());
}

bool World::has_vote(uint32_t i) {
  return running(i) && nlohmann::json::parse(ask(i, region::Op::status))["standing"] == "vote";
}

bool World::serving() {
  std::map<std::string, size_t> held;
  for (uint32_t i = 0; i < machines(); ++i) {
    if (!running(i)) continue;
    const auto json = nlohmann::json::parse(ask(i, region::Op::status));
    if (json["standing"] != "vote") return false;
    held[json["region"]] += json["epochs_held"].get<size_t>();
  }
  return std::all_of(held.begin(), held.end(),
                     [this](const auto& item) { return item.second == options_.partitions; });
}

bool World::converged() {
  end_change();
  for (uint32_t i = 0; i < machines(); ++i) {
    if (!running(i)) continue;
    const auto status = nlohmann::json::parse(ask(i, region::Op::status));
    if (status["unsettled"] != 0 || status["file_number"] != revision_->number || !status["moving"].empty() ||
        !status["leaving_partitions"].empty() || status["weak"]["hints"] != 0 ||
        status["repair"]["partitions"] != 0)
      return false;
  }
  return equal() && has_arrived(false);
}

bool World::equal() {
  std::map<std::string, std::set<std::string>> seen;
  for (uint32_t i = 0; i < machines(); ++i) {
    if (!running(i)) continue;
    const auto json = nlohmann::json::parse(ask(i, region::Op::digest));
    for (uint32_t p = 0; p < options_.partitions; ++p)  // its clock may be whole before it has taken the rest
      if (options_.keep_facts && facts_.ahead(i, PartitionId{static_cast<uint16_t>(p)})) return false;
    for (const auto& [partition, digest] : json["partitions"].items())
      seen[partition].insert(digest.get<std::string>() + json["clocks"][partition].get<std::string>());
  }
  return std::all_of(seen.begin(), seen.end(), [](const auto& item) { return item.second.size() == 1; });
}

}  // namespace atolldb::sim
