#pragma once
// A node that runs on a machine of the world: the engine, its store, and what is due for it.

#include <array>
#include <functional>
#include <memory>
#include <string_view>

#include "region/services/audit/trail.h"
#include "region/services/tracking/tracker.h"
#include "tests/sim/backup_writer.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

struct World::Process final : EventLog {
  Process(World& world_in, uint32_t machine_in, uint64_t seed)
      : world(world_in),
        machine(machine_in),
        store(mount(world_in, machine_in, seed), world_in.machines_[machine_in].disk->checkpoint(),
              machine_in, *world_in.machines_[machine_in].facts,
              world_in.options_.keep_facts ? &world_in.facts_ : nullptr, world_in.probes_, world_in.now_),
        knows(world_in.revision_of(machine_in).with_leaving()),
        trail({world_in.name(machine_in), world_in.topology_.regions[world_in.region_of(machine_in)].name,
               seed, [this] { return world.now_for(machine).wall_ms; }}),
        engine(config_of(world_in, machine_in, seed, trail, backup_writer), world_in.revision_of(machine_in),
               store, *this) {
    store.delay_scans(seed);
  }
  static node::EngineConfig config_of(World& world, uint32_t machine, uint64_t seed, audit::Trail& trail,
                                      BackupWriter& writer) {
    node::EngineConfig config{world.node(machine), seed, world.options_.clears};
    config.reports_races = world.options_.reports_races;
    config.backlog_sync_bytes = world.options_.backlog_sync_bytes;
    config.host.folds = world.options_.folds;
    config.host.walked_max = world.options_.walked_max;
    config.host.key_stamp_slots = 256;  // Keys often share a slot.
    config.host.written_format_max = world.options_.written_format_max;
    config.host.guards_plain_sets = world.options_.guards_plain_sets;
    config.host.waits_for_clocks = world.options_.waits_for_clocks;
    if (world.options_.keep_facts) config.host.on_batch = std::bind_front(&Facts::note_batch, &world.facts_);
    config.host.on_changes = [&world, machine](const crdt::Replica& data, const region::Response& page) {
      Process& process = *world.machines_[machine].process;
      const uint64_t before = process.store.inner().passed();
      if (world.on_changes) world.on_changes(data, page);
      process.passed += process.store.inner().passed() - before;
    };
    // Events take no virtual time, so the seed decides whether a process counts as idle or as busy.
    if (world.options_.are_loops_idle.value_or(seed % 2 == 0))
      config.host.idle_time = [&world] { return Duration{world.now_.ns}; };
    config.host.boot_id = uint64_t{machine} << 32 | world.machines_[machine].boots;
    config.host.awaits_file = world.machines_[machine].joins;
    if (world.options_.has_cluster_ports)
      config.host.slot_map = world.machines_[machine].slot_map = std::make_shared<topology::SlotMap>(
          topology::SlotMap::Member{config.self, {"localhost", raw(config.self)}}, world.options_.partitions);
    if (world.options_.has_cluster_ports)
      config.host.sentinel_map = world.machines_[machine].sentinel_map =
          std::make_shared<topology::SentinelMap>(config.host.slot_map->members.front());
    config.host.interpreter = world.interpreter_;
    config.host.keep_file = [&kept = world.machines_[machine].kept](const topology::Revision& revision) {
      kept = std::make_shared<topology::Revision>(revision);
      return ok();
    };
    config.subscriptions = world.machines_[machine].subscriptions;
    config.tracker = world.machines_[machine].tracker = std::make_shared<tracking::Tracker>();
    config.answer_join = world.answer_join;
    config.trail = &trail;
    config.out_after = world.options_.out_after;
    Bytes& users = world.machines_[machine].users;
    if (!users.empty()) config.users.kept = region::UserSet::decode(users).value();
    config.users.keep = [&world, machine, &users](const region::UserSet& set) {
      const Bytes next = set.encode();
      if (world.on_users) world.on_users(machine, next);
      users = next;
      return ok();
    };
    Bytes& backups = world.machines_[machine].backups;
    if (!backups.empty()) config.backups.kept = backups::decode_state(backups).value();
    config.backups.keep = [&backups](const backups::State& state) {
      backups = encode_state(state);
      return ok();
    };
    config.backups.writer = &writer;
    config.vote = world.machines_[machine].vote;
    config.host.keep_vote = [&kept = world.machines_[machine].vote](const region::FileVote& vote) {
      kept = vote;
      return ok();
    };
    if (config.out_after > Duration{})
      config.disk_space = [&disk = *world.machines_[machine].disk] {
        const uint64_t bytes = disk.capacity_bytes == UINT64_MAX ? 0 : disk.capacity_bytes;
        return node::DiskSpace{bytes, bytes - std::min<uint64_t>(bytes, disk.used_bytes())};
      };
    return config;
  }
  void write(LogLevel level, std::string_view text) override { world.line(machine, level, text); }
  static std::unique_ptr<storage::VirtualStore> mount(World& world, uint32_t machine, uint64_t incarnation) {
    storage::VirtualStoreOptions options;
    options.memtable_bytes = world.options_.disk.memtable_bytes;
    options.log_segment_bytes = world.options_.disk.log_segment_bytes;
    options.log_bytes_max = world.options_.disk.log_bytes_max;
    return std::make_unique<storage::VirtualStore>(*world.machines_[machine].disk, options, incarnation);
  }

  World& world;
  uint32_t machine;
  ObservedStore store;
  topology::Topology knows;
  audit::Trail trail;
  BackupWriter backup_writer;
  node::Engine engine;
  Instant tick_at = Instant::never();  // true time of the tick that is scheduled
  uint64_t tick_generation = 0;
  Instant wake_at = Instant::never();  // of the disk
  // When what the disk has begun will be done, by job; never: nothing.
  std::array<Instant, std::size(storage::kJobs)> due{Instant::never(), Instant::never(), Instant::never()};
  bool news_coming = false;
  uint64_t passed = 0;  // by the walks of all events so far
  bool draining = false;
};

}  // namespace atolldb::sim
