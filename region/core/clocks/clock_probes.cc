#include "region/core/clocks/clock_probes.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// A longer round trip says too little about a clock.
constexpr Duration kClockRoundTripMax = Duration::seconds(2);
// A reading is renewed after so many heartbeats, and is dropped after so many.
constexpr int64_t kBeatsPerReading = 20, kBeatsOfOldestReading = 50;
}  // namespace

void ClockProbes::refresh(bool is_joining) {
  if (keeper_.note_suspended(node_.host.suspended_time())) {
    probes_.clear();
    resumed_at_ = node_.now.monotonic;
  }
  take_survey();
  keeper_.refresh(node_.now, survey_,
                  {.is_joining = is_joining,
                   .waits_for_clocks = node_.host.waits_for_clocks,
                   .may_lead = node_.compatibility.has_agreed_on(Feature::agreed_time),
                   .may_shrink = node_.compatibility.has_agreed_on(Feature::clock_probes)});
  const ClockAnswer own = keeper_.answer(node_.now, 0);
  const bool has_news = own.decision != announced_.decision || own.has_time != announced_.has_time;
  announced_ = own;
  report_to_older_peers(own);
  for (const auto& [number, peer] : node_.peers.all()) {
    if (!peer.up || !has_feature(peer, Feature::clock_probes)) continue;
    Probe& probe = probes_[number];
    probe.has_news = probe.has_news || has_news;
    ask_if_due(peer, probe);
  }
}

void ClockProbes::take_survey() {
  const auto add = [this](ClockReading reading, RegionId region) {
    reading.region = region;
    reading.is_local = region == node_.region;
    survey_.readings.push_back(reading);
  };
  survey_.readings.clear();
  survey_.running.assign(1, node_.region);
  survey_.nodes = node_.peers.all().size() + 1;
  survey_.local_nodes = 1;
  add(reading_of(keeper_.answer(node_.now, work_.hlc.highest().wall_ms()), node_.now, 0), node_.region);
  for (const auto& [number, peer] : node_.peers.all()) {
    if (peer.local) ++survey_.local_nodes;
    Probe& probe = probes_[number];
    if (!peer.up || probe.process != peer.speaks ||
        node_.now.monotonic - probe.read_at > node_.peers.beat_every(peer) * kBeatsOfOldestReading)
      probe.reading.reset();
    if (!peer.up) continue;
    survey_.running.push_back(peer.region);
    if (const auto reading = has_feature(peer, Feature::clock_probes) ? probe.reading : read_older_peer(peer))
      add(*reading, peer.region);
  }
}

// The wall clock in a frame's header cannot tell a jump from a queue, but it is a reason to ask.
void ClockProbes::ask_if_due(const Peer& peer, Probe& probe) {
  const Duration beat = node_.peers.beat_every(peer);
  // On an idle link, the regular question takes the place of a heartbeat.
  const int64_t beats = kBeatsPerReading + (node_.now.monotonic - peer.said >= beat ? 0 : 1);
  const bool is_due = !probe.reading || !probe.reading->clock.shows(peer.time.clock) ||
                      probe.read_at < probe.news_at || node_.now.monotonic - probe.read_at >= beat * beats;
  const bool may_repeat =
      node_.now.monotonic - probe.asked_at >= beat + node_.peers.delay(node_.now, peer.node);
  if (probe.has_news || (is_due && may_repeat)) ask(peer.node, probe);
}

void ClockProbes::ask(NodeNumber peer, Probe& probe) {
  probe.asked_at = node_.now.monotonic;
  peers_.find(peer)->round_trips.note_question(node_.now.monotonic, node_.host.idle_time());
  work_.out.send(peer, AskClock{node_.own.random, static_cast<uint64_t>(node_.now.monotonic.ns),
                                std::exchange(probe.has_news, false)});
}

void ClockProbes::on_asked(NodeNumber from, const AskClock& question) {
  ClockAnswer answer = keeper_.answer(node_.now, work_.hlc.highest().wall_ms());
  answer.question = question;
  work_.out.send(from, answer);
  if (!question.has_news) return;
  Probe& probe = probes_[from];
  probe.news_at = node_.now.monotonic;
  ask(from, probe);
}

void ClockProbes::note_round_trip(Peer& peer, const AskClock& question) {
  if (!peer.local || !peer.up || question.process != node_.own.random) return;
  const Instant now = node_.now.monotonic;
  peer.round_trips.note_answer(now, {.asked = Instant{static_cast<int64_t>(question.asked_ns)},
                                     .idle = node_.host.idle_time(),
                                     .distance = peers_.distance(),
                                     .has_backlog = peer.delay.round_trip(now) > Duration{},
                                     .is_receiving = peer.delay.is_receiving(now)});
}

void ClockProbes::on_answer(NodeNumber from, const ClockAnswer& answer) {
  note_round_trip(*peers_.find(from), answer.question);
  Probe& probe = probes_[from];
  const Instant now = node_.now.monotonic;
  const Instant asked =
      canary("queue_counts_as_offset") ? now : Instant{static_cast<int64_t>(answer.question.asked_ns)};
  if (answer.question.process != node_.own.random || asked > now ||
      asked < std::max({now - kClockRoundTripMax, probe.read_at, resumed_at_}))
    return;
  probe.reading = reading_of(answer, node_.now, (now - asked).as_millis());
  probe.read_at = asked;
  probe.process = node_.peers.find(from)->speaks;
}

// -- Peers without format 16

// A peer without format 16 answers no AskClock, and its frames may have queued. The peer's clock therefore
// counts only before this node has a time, or if that clock agrees with this node's clock or time.
std::optional<ClockReading> ClockProbes::read_older_peer(const Peer& peer) const {
  const Now now = node_.now;
  const ClockReport& report = peer.time.report;
  ClockAnswer answer;
  answer.wall_ms = time_at(peer.time.clock, now);
  answer.has_time = has_feature(peer, Feature::agreed_time) && (!report.is_present || report.agreed_ms != 0);
  answer.agreed_ms =
      report.agreed_ms == 0 ? answer.wall_ms : answer.wall_ms + report.agreed_ms - peer.time.wall_ms;
  answer.data_ms = answer.has_time ? answer.agreed_ms + report.lead_ms : report.logged_ms;
  answer.stamp_ms = report.stalled_at_ms;
  answer.decision = {0, {report.lead_ms}, true, true};
  const ClockReading reading = reading_of(answer, now, AgreedTime::kAgreeMs);
  const ClockReading& own = survey_.own();
  if (own.has_time && !reading.clock.shows(own.clock.middle()) && !reading.clock.shows(own.agreed.middle()))
    return std::nullopt;
  return reading;
}

// These peers take the time and the lead of any node that reports them, so a region's guess is not reported.
void ClockProbes::report_to_older_peers(const ClockAnswer& own) {
  const bool is_safe = own.has_time && own.decision.is_confirmed && own.decision.is_shared;
  const uint64_t lead_ms = own.decision.lead.ms;
  const bool is_usual = is_safe && lead_ms == 0 && time_.agreed_ms(node_.now) == own.wall_ms;
  time_.for_older_peers = {};
  if (!is_usual && !node_.compatibility.has_agreed_on(Feature::clock_probes))
    time_.for_older_peers = {true, is_safe ? own.agreed_ms : 0, lead_ms, 0, own.has_time ? 0 : own.data_ms};
}

}  // namespace atolldb::region
