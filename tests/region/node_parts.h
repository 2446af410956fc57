#pragma once
// The parts of a node that work with one another, put together as region::Node does it, for tests of one of
// them.

#include "region/core/clocks/clock_probes.h"
#include "region/core/inbox.h"
#include "region/core/repair/node_disk.h"
#include "region/core/state/node_state.h"

namespace atolldb::testing {

struct NodeParts {
  explicit NodeParts(region::NodeState& state) : node(state) { held.hold_own(); }

  region::Partition& partition(PartitionId id = {}) { return *held.wake(id); }

  region::NodeState& node;
  region::Fitness fitness{node, node.peers};
  region::HeldPartitions held{node, node.work, node.journal, node.held, [] {}};
  region::Coordinators coordinators{node, node.work, fitness, held, [this] { router.take_returned(); }};
  region::Exchanges exchanges{
      node,
      node.work,
      node.journal,
      node.held,
      [this](PartitionId id) { return held.wake(id); },
      [this](PartitionId id, const region::Entry& entry) { return coordinators.enter(id, entry); },
      [this](PartitionId id) { coordinators.count_own_log(id); },
      [this](NodeNumber peer, uint32_t start) { return memory.note_forgot(peer, start); },
      [](const region::Exchanges::Pulled&) {}};
  region::Hints hints{node, node.work, node.journal, coordinators};
  region::Memory memory{node, node.own, node.work, node.journal, node.peers, exchanges, [this] {
                          std::vector<region::Partition*> all;
                          for (const auto& [id, one] : held.all()) all.push_back(one.get());
                          return all;
                        }};
  region::Router router{node, node.work, held, coordinators};
  region::Versions versions{node,      node.configurations, node.compatibility,
                            node.work, node.journal,        node.peers};
  region::Upkeep upkeep{node,
                        node.work,
                        node.journal,
                        node.held,
                        held.all(),
                        [this] { return disk.checkpoint_runs(); },
                        [this](region::Partition& partition) { held.wake(partition); }};
  region::NodeDisk disk{node,       node.own, node.compatibility, node.work, node.journal, node.held,
                        node.peers, held,     exchanges,          memory};
  region::Moves moves{node,
                      node.work,
                      node.journal,
                      node.peers,
                      held,
                      coordinators,
                      exchanges,
                      hints,
                      [this](const topology::Revision& next) { node.adopt(next); },
                      [this] { node.leaving = true; }};
  region::ScriptLookups lookups{node, node.work};
  region::Waiters waiters{node, node.work, held};
  region::SlotOwners slots{node, node.work, node.peers, coordinators};
  region::HotSurvey hot{node, node.work, held, 1};
  region::Steward steward{node, node.work, held, coordinators,
                          [this](const topology::Revision& next) { return moves.adopt(next); }};
  region::ClusterReports reports{node, node.work};
  region::Folding folding{node, node.work, held, hints.store()};
  region::ClockProbes clocks{node, node.work, node.peers};
  region::Inbox inbox{node,
                      node.work,
                      {reports, held, coordinators, moves, exchanges, hints, folding, memory, router,
                       versions, fitness, upkeep, lookups, waiters, slots, hot, steward, clocks, [] {}}};
};

}  // namespace atolldb::testing
