#pragma once
// What a node tells about itself, as JSON: `atoll status`, `digest` and `inspect` are made of it. Field names
// are an interface (docs/internals/formats/reports.md).

#include <string>

#include "region/core/node.h"
#include "region/node/backup_port.h"
#include "region/node/cuts.h"
#include "region/node/database_report.h"
#include "region/node/departures.h"
#include "region/node/health.h"
#include "region/node/races/race_records.h"
#include "region/node/readiness.h"
#include "region/node/users_port.h"
#include "region/services/pubsub/broker.h"
#include "wan/core/detours.h"
#include "wan/core/reach.h"
#include "wan/core/streams.h"

namespace atolldb::node {

std::string status_json(region::Node& node, const wan::Streams& streams, const wan::Reach& reach,
                        const wan::Detours& detours, const Health& health, Readiness& readiness,
                        Departures& departures, const Cuts& cuts, const pubsub::Broker& broker,
                        const UsersPort& users, const RaceRecords& races, const DatabaseReport& databases,
                        const std::string& wait_fault, uint64_t last_backup_ms, const BackupPort& backups);
std::string digest_json(region::Node& node);
std::string inspect_json(region::Node& node, KeyView key);
// The same with long values and collections shortened, so that the report can be sent between regions.
std::string console_inspect_json(region::Node& node, KeyView key);

}  // namespace atolldb::node
