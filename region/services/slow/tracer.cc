#include "region/services/slow/tracer.h"

namespace atolldb::slow {
namespace {
// Replies leave partition by partition, so the marks of a few iterations alternate.
constexpr size_t kAlternatingMarks = 8;
}  // namespace

void Tracer::note_answered(uint64_t mark, NodeNumber via, NodeNumber served_by, const Trace& trace) {
  const bool is_own = via == NodeNumber{};
  std::vector<Answered>& all = is_own ? own_ : forwarded_;
  const NodeNumber node = is_own ? served_by : via;
  for (size_t i = all.size(); i > 0 && i + kAlternatingMarks > all.size(); --i)
    if (all[i - 1].mark == mark && all[i - 1].node == node) return;
  if (trace.arrived != Instant{} && (is_own || all.size() < kExplainedMax))
    all.push_back({mark, node, trace});
}

Bytes& Tracer::message_for(NodeNumber to) {
  const auto found = std::ranges::find(messages_, to, &Message::first);
  return found != messages_.end() ? found->second : messages_.emplace_back(to, Bytes()).second;
}

std::span<const Observer::Message> Tracer::note_output(uint64_t log_end, uint64_t log_synced) {
  timeline_.note_log(log_end, log_synced);
  if (forwarded_.empty()) return {};
  for (Message& message : messages_) message.second.clear();
  for (const Answered& one : forwarded_) {
    const Instant unread_since = timeline_.busy_since(one.trace.arrived);
    if (now_ - unread_since < kExplainedFrom) continue;
    crdt::Writer out(message_for(one.node));
    out.uint(one.mark);
    explain(one.trace, nullptr).write(out);
    timeline_.wait_for_loop(unread_since, one.trace.arrived).write(out);
  }
  forwarded_.clear();
  return messages_;
}

void Tracer::handle_message(NodeNumber from, BytesView message) {
  Heard& heard = heard_[from];
  heard.outdated = heard.remotes.size();
  has_heard_ = true;
  crdt::Reader in(message);
  for (size_t i = 0; i < kExplainedMax && in.ok() && !in.at_end(); ++i) {
    const Remote remote{in.uint(), Waits::read(in), Waits::read(in)};
    if (in.ok()) heard.remotes.push_back(remote);
  }
}

void Tracer::end_output() {
  own_.clear();
  found_ = 0;
  if (!std::exchange(has_heard_, false)) return;
  for (auto& [node, heard] : heard_)
    heard.remotes.erase(heard.remotes.begin(),
                        heard.remotes.begin() + static_cast<ptrdiff_t>(std::exchange(heard.outdated, 0)));
}

const Tracer::Remote* Tracer::find_remote(uint64_t mark, NodeNumber from) const {
  const auto heard = heard_.find(from);
  if (heard == heard_.end()) return nullptr;
  const std::vector<Remote>& all = heard->second.remotes;
  const auto latest = std::ranges::find(all.rbegin(), all.rend(), mark, &Remote::mark);
  return latest != all.rend() ? &*latest : nullptr;
}

Waits Tracer::explain_reply(uint64_t mark, NodeNumber served_by, const Trace& untraced) {
  size_t at = found_ - std::min(found_, kAlternatingMarks);
  for (size_t left = own_.size(); left > 0; --left, at = (at + 1) % own_.size()) {
    Answered& one = own_[at];
    if (one.mark != mark || one.node != served_by) continue;
    found_ = at;
    if (!one.waits) one.waits = explain(one.trace, find_remote(mark, served_by));
    return *one.waits;
  }
  return explain(untraced, nullptr);
}

// Measured waits come first, and estimates get only the time that is left. A busy loop has delayed the last
// wait only at its two ends: before the request's records left, and after the awaited event had arrived.
Waits Tracer::explain(const Trace& trace, const Remote* remote) const {
  const Instant since = std::min(trace.since(), now_);
  const Duration earlier = since - trace.arrived, whole = now_ - trace.arrived;
  Waits waits;
  if (earlier.ns > 0) {
    for (size_t i = 0; i < trace.ended_us.size(); ++i)
      waits.add(Waits::of(static_cast<Cause>(i), Duration::micros(trace.ended_us[i])), earlier);
    waits.add(timeline_.wait_for_loop(trace.arrived, since), earlier);
  }
  if (remote != nullptr) waits.add(remote->waits, whole);
  const Instant sent = trace.cause == Cause::queue ? now_ : std::min(timeline_.busy_until(since), now_);
  const Instant over = std::max(sent, timeline_.busy_since(now_));
  waits.add(timeline_.wait_for_loop(since, sent), whole);
  waits.add(timeline_.wait_for_loop(over, now_), whole);
  if (remote != nullptr) waits.add(remote->unread, whole);
  if (trace.cause == Cause::log_sync) {
    const Instant synced = std::min(timeline_.synced_at(since), now_);
    waits.add(Waits::of(Cause::log_sync, timeline_.busy_since(synced) - sent), whole);
  }
  waits.fill(trace.cause == Cause::log_sync ? Cause::replica : trace.cause, whole);
  return waits;
}

}  // namespace atolldb::slow
