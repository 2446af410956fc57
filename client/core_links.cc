// What the core does besides requests and answers: it notices nodes that are silent, and reads elsewhere
// what takes too long.

#include <algorithm>

#include "client/core.h"
#include "region/request/request_library.h"

namespace atolldb::client {
namespace {

constexpr Duration kSilenceMax = Duration::seconds(5);  // of a connection

}  // namespace

// ---- signs of life

// Twice what was seen: a far node's answers take their time.
Duration Core::patience_for(Duration round_trips) const {
  return std::max(config_.silence, std::min(round_trips * 2, config_.attempt_timeout));
}

void Core::hear(Instant now, uint32_t index, const region::Response& response) {
  Link& link = links_[index];
  if (response.correlation == kSignCorrelation && !link.silent)
    link.patience = patience_for((now - link.sign_asked_at) * 2);
  link.heard_at = now;
  link.silent = false;
}

void Core::handle_progress(Instant now, LinkId id) {
  Link& link = links_[id.index];
  link.heard_at = link.moved_at = now;
  link.silent = false;
}

void Core::watch(Instant now, uint32_t index) {
  Link& link = links_[index];
  if (link.watched) return;
  link.watched = true;
  link.watch_due = now + link.patience;
  watch_next_ = std::min(watch_next_, link.watch_due);
}

bool Core::owes_answers(uint32_t index) const {
  return std::any_of(slots_.begin(), slots_.end(),
                     [index](const Slot& slot) { return slot.state == State::sent && slot.link == index; });
}

void Core::check_silence(Instant now, uint32_t index) {
  Link& link = links_[index];
  if (link.state == LinkState::closed) return open(now, index);
  if (link.state == LinkState::opening) return give_up(now, index, "the connection attempt timed out");
  if (link.heard_at + link.patience > now) {
    link.watch_due = link.heard_at + link.patience;
    return;
  }
  if (!link.silent && !link.health_asked_at && !owes_answers(index)) {
    link.watched = false;
    return;
  }
  if (link.silent && std::max(link.heard_at, link.opened_at) + kSilenceMax <= now && !owes_answers(index))
    return give_up(now, index, "no sign of life");
  if (link.sign_asked_at > link.heard_at && !link.silent) go_around(now, index);
  ask_for_sign(now, index);
}

void Core::ask_for_sign(Instant now, uint32_t index) {
  Link& link = links_[index];
  link.wants_sign = true;
  link.sign_asked_at = now;
  link.watch_due = now + link.patience;
  mark_ready(index);
}

// The connection is closed, whatever it seems to be, and tried anew later.
void Core::give_up(Instant now, uint32_t index, const std::string& why) {
  closes_.push_back(LinkId{index});
  handle_link_down(now, LinkId{index}, why);
}

// The node gave no sign: what it owes is asked elsewhere, except writes that may not be repeated; they wait.
void Core::go_around(Instant now, uint32_t index) {
  links_[index].silent = true;
  note_unreachable(now, index);
  routes_.forget_coordinator(node_of(LinkId{index}));
  const std::string why = describe(node_of(LinkId{index})) + ": no sign of life";
  for (uint32_t i = 0; i < slots_.size(); ++i)
    if (slots_[i].state == State::sent && slots_[i].link == index &&
        (may_repeat(slots_[i]) || region::awaits_news(slots_[i].request)))
      handle_lost(now, i, why);
}

// ---- slow reads

void Core::measure(Instant now, const Slot& slot) {
  if (is_hedged(slot.request.op) && !slot.question) hedges_.record(slot.region, now - slot.started);
}

// Whichever of the two attempts is answered first completes the read. At another node, the read could
// overtake a write that its thread has sent before.
void Core::hedge(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  slot.may_hedge = false;
  const uint64_t tried = slot.tried;
  mark_tried(slot, node_of(LinkId{slot.link}));
  const auto link = pick(now, slot, index % config_.connections_per_node);
  if (link && !links_[*link].silent && open_writes_[raw(slot.partition)] == 0 && hedges_.spend()) {
    ++hedged_;
    return enqueue(now, index, *link);
  }
  slot.tried = tried;
  arm(index, slot.attempt_due);
}

// ---- timers of links and regions

Instant Core::upkeep_due() const { return std::min({watch_next_, regions_.next_deadline(), redirect_at_}); }

void Core::upkeep(Instant now) {
  watch_next_ = Instant::never();
  for (uint32_t index = 0; index < links_.size(); ++index) {
    Link& link = links_[index];
    if (link.watched && link.watch_due <= now) check_silence(now, index);
    if (link.watched) watch_next_ = std::min(watch_next_, link.watch_due);
  }
  watch_regions(now);
}

}  // namespace atolldb::client
