#include "region/core/versions.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace atolldb::region {

namespace {
constexpr Duration kTellConfigurationEvery = Duration::seconds(30);
// For this long after a peer comes up, this node sends it the configuration more often, because frames may be
// lost. A peer that has sent no configuration by then runs a version without that message.
constexpr Duration kConfigurationWithin = Duration::seconds(3), kTellNewPeerEvery = Duration::millis(800);
// The error is logged late, because a starting node may refuse clients for only a moment: it may hear from a
// protected peer just before it hears from an unprotected peer.
constexpr Duration kLogRefusalAfter = Duration::seconds(1);

bool is_new(const Peer& peer, Instant now) { return now - peer.up_since <= kConfigurationWithin; }

// Returns the newest format that the node's last Configuration named, or 0 if none has arrived.
uint32_t forms_of(const Configurations& configurations, NodeNumber node) {
  const Configurations::Other* other = configurations.find(node);
  return other == nullptr ? 0 : other->forms;
}
}  // namespace

void Versions::tell() {
  agree();
  if (std::exchange(told_as_, node_.own.random) != node_.own.random) tell_again();
  const Instant now = node_.now.monotonic;
  std::optional<Configuration> own;
  for (auto& [node, peer] : peers_.all()) {
    const Duration every = is_new(peer, now) ? kTellNewPeerEvery : kTellConfigurationEvery;
    if (!peer.up || now - peer.told_configuration < every) continue;
    peer.told_configuration = now;
    if (!own) own = node_.configuration();
    work_.out.send(node, *own);
  }
}

void Versions::tell_again() {
  for (auto& [node, peer] : peers_.all()) peer.told_configuration = Instant{INT64_MIN / 2};
}

void Versions::look_who_is_older() {
  compatibility_.awaited.clear();
  compatibility_.lowest_up = std::min<uint32_t>(kForms, node_.host.written_format_max);
  for (const auto& [node, peer] : peers_.all()) {
    if (peer.up) compatibility_.lowest_up = std::min(compatibility_.lowest_up, peer.forms);
    if (compatibility_.agreed == 0 && forms_of(configurations_, node) == 0)
      compatibility_.awaited.push_back(node);
  }
}

// Returns the newest format that every node has reported it can read, or 0 until all nodes have reported.
uint32_t Versions::read_by_all() const {
  uint32_t lowest = kForms;
  for (const auto& [node, peer] : peers_.all()) lowest = std::min(lowest, forms_of(configurations_, node));
  return lowest;
}

void Versions::make_final() {
  const uint32_t form = compatibility_.logged;
  if (form < kFormsFinalFrom || form <= compatibility_.required || !node_.host.refuse_older(form)) return;
  compatibility_.required = form;
}

// Logs each newly agreed data format once. The format is the newest that all nodes can read, or comes from a
// peer that knows the agreement. Peers are notified before this node sends them any key in the new format.
void Versions::agree() {
  look_who_is_older();
  make_final();
  if (compatibility_.logged >= kForms || node_.own.joining || !node_.store.has_reserve()) return;
  const uint32_t agreed = std::max(compatibility_.agreed, read_by_all());
  if (agreed <= compatibility_.logged) return;
  journal_.commit_from_reserve(
      {.records = {to_bytes(StandingRecord{static_cast<uint8_t>(node_.own.logged.standing), agreed})}});
  compatibility_.agreed = compatibility_.logged = agreed;
  look_who_is_older();
  tell_again();
}

// Warns if TTLs and databases other than 0 stay refused. The delay lets a new cluster agree on a format.
void Versions::tell_if_some_wait() {
  constexpr uint32_t kSeconds = 10;
  if (node_.own.joining) return;
  if (compatibility_.awaited.empty()) {
    if (std::exchange(wait_seconds_, 0) >= kSeconds)
      node_.note(LogLevel::info, "deadlines and databases other than 0 are taken again");
    return;
  }
  if (++wait_seconds_ == kSeconds)
    node_.note(LogLevel::warn,
               "deadlines and databases other than 0 are refused: not every node has said "
               "that it knows them; start or upgrade it peer=" +
                   node_.name_of(compatibility_.awaited.front()));
}

void Versions::judge_protection() {
  Protection& protection = configurations_.protection();
  std::vector<NodeNumber> peers;
  for (const auto& [node, peer] : peers_.all()) peers.push_back(node);
  const DeclaredProtection& own = protection.declared();
  const Protections was_required = own.memory.required;
  protection.judge(peers);
  const auto ended = static_cast<Protections>(was_required & ~own.memory.required & ~own.memory.waived);
  for (const std::string& name : names_of_protections(ended))
    node_.note(LogLevel::warn, "no node has this protection any more protection=" + name);
  if (std::exchange(told_protection_, own) != own) tell_again();
  if (kept_protection_ != own.memory && node_.host.keep_protection(own.memory)) kept_protection_ = own.memory;
  log_refusal_of_clients();
}

void Versions::log_refusal_of_clients() {
  const Protection& protection = configurations_.protection();
  if (!protection.refuses_clients()) {
    refusing_since_.reset();
    if (std::exchange(has_logged_refusal_, false))
      node_.note(LogLevel::info, "this node serves clients again");
    return;
  }
  if (!refusing_since_) refusing_since_ = node_.now.monotonic;
  if (node_.now.monotonic - *refusing_since_ < kLogRefusalAfter || std::exchange(has_logged_refusal_, true))
    return;
  node_.note(LogLevel::error,
             "this node is less protected than its cluster reason=\"" + protection.why_refusing() + "\"");
}

void Versions::on_configuration(NodeNumber from, uint32_t process, const Configuration& m) {
  const Configuration& own = configurations_.own();
  if (m.common > kForms) {
    work_.fatal = "the cluster writes data format " + std::to_string(m.common) + ", and version " +
                  own.version + " reads formats up to " + std::to_string(kForms) + ": install version " +
                  m.version + ", which " + node_.name_of(from) + " runs";
    return;
  }
  const bool same = peers_.find(from)->revision == node_.revision.number;
  const auto news = configurations_.hear(from, process, m, same);
  judge_protection();
  compatibility_.agreed = std::max(compatibility_.agreed, m.common);
  agree();  // The format must be logged before the node receives a key in that format.
  const std::string who = " peer=" + node_.name_of(from);
  if (news.version)
    node_.note(LogLevel::info, "a peer runs version " + m.version + ", this node " + own.version + who);
  if (!news.file || !same) return;
  const std::string& elsewhere = configurations_.find(from)->elsewhere;
  if (!elsewhere.empty()) return tell_of_other_file(from, elsewhere);
  if (m.file == own.file)
    node_.note(LogLevel::info, "a peer has the same topology file as this node again" + who);
  else
    node_.note(LogLevel::warn, "a peer has another topology file, which places partitions alike" + who);
}

bool Versions::refuse_if_too_old(NodeNumber from, const FrameHeader& header) {
  if (header.forms >= std::max(compatibility_.required, kFormsOfOldestPeer)) return false;
  if (!std::exchange(peers_.find(from)->too_old, true))
    node_.note(LogLevel::error, "a peer runs a version that is too old for this cluster peer=" +
                                    node_.name_of(from) + " remedy=\"install version " +
                                    configurations_.own().version + " on that node, and restart it\"");
  work_.out.send(from, node_.configuration());
  // Versions up to 0.3 exit only when they are told that another process has their node's number. Refuse
  // names the old process's incarnation, so a delayed Refuse cannot make its upgraded successor exit.
  if (!header.joining && compatibility_.required > 0)
    work_.out.send(from, Refuse{header.start, ~header.random});
  return true;
}

void Versions::disagree(NodeNumber peer, const std::string& why) {
  if (configurations_.note_elsewhere(peer, why)) tell_of_other_file(peer, why);
}

void Versions::tell_of_other_file(NodeNumber peer, const std::string& why) {
  node_.note(LogLevel::error,
             std::string("a peer has another topology file, which places partitions elsewhere") +
                 (node_.own.joining ? "; this node may not join before both have the same one" : "") +
                 " peer=" + node_.name_of(peer) + " why=\"" + why + "\"");
}

}  // namespace atolldb::region
