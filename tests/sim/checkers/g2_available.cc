// G2: a region whose inside is undisturbed answers everything, whatever becomes of the other regions and the
// links to them. Where one machine alone is in trouble, the others answer whoever asks them. The first
// seconds after a disturbance belong to it: takeovers, and clients with a backoff.

#include <algorithm>

#include "region/core/formats/entry.h"
#include "region/core/formats/forms.h"
#include "tests/sim/checkers/checker.h"
#include "tests/sim/field_key.h"

namespace atolldb::sim {

namespace {
constexpr Duration kSettles = Duration::seconds(15);
constexpr Duration kAnswersWithin = Duration::millis(2'500);

bool inside(const Calm& calm, const Operation& o) {
  if (calm.but_for && (o.asked >> *calm.but_for % 64 & 1) != 0) return false;
  return calm.region == o.region && o.invoked >= calm.from + kSettles &&
         o.invoked + kAnswersWithin <= calm.to;
}

// A replica that has made weak writes by itself deposes the coordinator when it is heard again (rule 35).
// That happens soon after such a write, or at the election that brings the write to the other replicas.
bool meets_lone_candidate(const Evidence& e, const Calm& calm, const Operation& o) {
  constexpr Duration kStandsFor = Duration::seconds(5), kElection = Duration::seconds(1);
  const auto is_handed_on = [&](const Update& update) {
    return std::ranges::any_of(update.held_since, [&](const auto& held) {
      return held.first != update.machine && o.invoked <= held.second + kElection &&
             held.second <= o.returned + kElection;
    });
  };
  return calm.but_for && std::ranges::any_of(e.facts.updates(), [&](const Update& update) {
           return update.machine == *calm.but_for && update.epoch == region::kLoneEpoch &&
                  update.partition == e.partition_of(o.key) && update.issued <= o.returned &&
                  (o.invoked <= update.issued + kStandsFor || is_handed_on(update));
         });
}

// Nodes refuse deadlines, databases, transactions and scripts that write until every node of the cluster has
// said that it knows them. Once a region has accepted one, it has to accept them whatever nodes are away.
bool needs_all_nodes(const Operation& o) {
  const bool gives_deadline = o.lives_ms > 0 && o.op != region::Op::get && o.op != region::Op::del;
  return gives_deadline || o.op == region::Op::script || region::is_transaction(o.op) ||
         key_of(o.key).database() != 0 ||
         region::info_of(o.op).form >= region::format_of(region::Feature::ordered_types);
}

// By region, when it first accepted one of these.
std::vector<Instant> first_accepted(const Evidence& e) {
  std::vector<Instant> out(e.regions, Instant::never());
  for (const History* operations : {&e.history, &e.expiring})
    for (const Operation& o : *operations)
      if (o.done() && needs_all_nodes(o)) out[o.region] = std::min(out[o.region], o.returned);
  return out;
}

// By region, when it first served a client.
std::vector<Instant> first_served(const Evidence& e) {
  std::vector<Instant> out(e.regions, Instant::never());
  for (const Operation& o : e.history)
    if (o.done()) out[o.region] = std::min(out[o.region], o.returned);
  return out;
}

// A new region opens when the revision that opens it arrives, which a fault of other regions can delay.
bool precedes_opening(const Operation& o, Instant first_served) {
  return o.rejected() && o.why.contains("is being added") && o.invoked < first_served;
}

// What a client was told that no quorum has to do with.
bool answered_for_good(const Operation& o) {
  // A node that is out holds no replica, so it rightly refuses a read of its own replica.
  if (o.local && o.rejected() && o.why.starts_with("this node is out of the ring")) return true;
  return o.done() || (o.rejected() &&
                      (o.code == Errc::wrong_type || o.code == Errc::invalid || o.code == Errc::overflow ||
                       o.code == Errc::refused || o.code == Errc::full || o.code == Errc::busy));
}
}  // namespace

Verdict check_available(const Evidence& e) {
  Verdict verdict{"G2"};
  const std::vector<Instant> accepted = first_accepted(e), served = first_served(e);
  for (const History* operations : {&e.history, &e.expiring})
    for (const Operation& o : *operations) {
      if (o.carries) continue;  // what a session has seen elsewhere may be waited for
      if (o.session && o.why.find("has lost all of its disks") != std::string::npos) continue;
      if (o.rejected() && needs_all_nodes(o) && o.invoked < accepted[o.region]) continue;
      if (precedes_opening(o, served[o.region])) continue;
      for (const Calm& calm : e.calm) {
        if (!inside(calm, o)) continue;
        ++verdict.judged;
        const bool is_late = !answered_for_good(o) || o.returned - o.invoked > kAnswersWithin;
        if (is_late && !meets_lone_candidate(e, calm, o))
          verdict.fail("nothing disturbs the inside of region r" + std::to_string(o.region) +
                           (calm.but_for ? " but for machine " + std::to_string(*calm.but_for) : "") +
                           ", and it does not answer in time: " + describe(o),
                       {o.key});
      }
    }
  return verdict;
}

}  // namespace atolldb::sim
