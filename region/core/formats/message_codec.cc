#include "crdt/encoding/fields.h"
#include "region/core/formats/message.h"

namespace atolldb::region {

using crdt::decode_typed;
using crdt::encode_typed;

template <typename Io>
[[gnu::flatten]] void fields(Io& io, FrameHeader& h) {
  io(h.start, h.random, h.vote, h.joining, h.leaving, h.full, h.wall_ms, h.cluster, h.synced.value, h.forgot);
  io.behind(h.sessions != crdt::Hlc{} || h.revision > 0 || h.forms > 0, h.sessions);
  io.behind(h.revision > 0 || h.forms > 0, h.revision);
  io.behind(h.forms > 0, h.forms);
  const bool hints = h.forms > 0 && (h.hint_bytes > 0 || h.disk_full || h.time.is_present),
             rows = hints || (h.forms > 0 && h.large_update_rows > 0);
  io.behind(rows || (h.forms > 0 && h.gives_notice), h.gives_notice);
  io.behind(rows, h.large_update_rows);
  io.behind(hints, h.hint_bytes);
  io.behind(hints && (h.disk_full || h.time.is_present), h.disk_full);
  io.behind(hints && h.time.is_present, h.time.is_present, h.time.agreed_ms, h.time.lead_ms,
            h.time.stalled_at_ms);
  io.behind(hints && h.time.is_present && h.time.logged_ms > 0, h.time.logged_ms);
}
template <typename Io>
[[gnu::flatten]] void fields(Io& io, Append& m) {
  io(m.partition, m.epoch, m.entries);
  io.behind(m.over != Append::Over::unsaid || !m.before.empty(), m.over, m.replaced.high, m.replaced.low);
  io.behind(m.value_of_forward != 0 || !m.before.empty(), m.value_of_forward);
  io.behind(!m.before.empty(), m.before);
}
template <typename Io>
[[gnu::flatten]] void fields(Io& io, Ack& m) {
  io(m.partition, m.epoch, m.dots);
  io.behind(!m.judged.empty(), m.judged);
}
template <typename Io>
void fields(Io& io, Fenced& m) {
  io(m.partition, m.promised);
}
template <typename Io>
void fields(Io& io, Prepare& m) {
  io(m.partition, m.epoch, m.clock);
}
template <typename Io>
void fields(Io& io, Promise& m) {
  io(m.partition, m.epoch, m.clock, m.committed, m.stamp, m.lost_epoch, m.needs_exchange);
  io.behind(m.entered.number != 0 || !m.pending.empty() || m.ids_forgotten_ms != 0, m.entered);
  io.behind(!m.pending.empty() || m.ids_forgotten_ms != 0, m.pending);
  io.behind(m.ids_forgotten_ms != 0, m.ids_forgotten_ms);
}
template <typename Io>
void fields(Io& io, Late& m) {
  io(m.partition, m.entries);
  io.behind(!m.before.empty(), m.before);
}
template <typename Io>
void fields(Io& io, Confirm& m) {
  io(m.round, m.epochs);
}
template <typename Io>
void fields(Io& io, Stands& m) {
  io(m.round, m.epochs);
}
template <typename Io>
void fields(Io& io, Progress& m) {
  io(m.partition, m.epoch, m.committed, m.confirmed, m.whole, m.number);
  io.behind(!m.covered.empty() || !m.applied.empty(), m.covered);
  io.behind(!m.applied.empty(), m.applied);
}
template <typename Io>
void fields(Io& io, Hello& m) {
  io(m.start, m.random, m.disk_start, m.disk_position.value);
}
template <typename Io>
void fields(Io& io, Position& m) {
  io(m.start, m.random, m.known_start, m.known_position.value, m.highest_start, m.running);
  io.behind(m.marked != crdt::Hlc{} || m.has_data || m.vouches, m.marked);
  io.behind(m.has_data || m.vouches, m.has_data);
  io.behind(m.vouches, m.vouches);
}
template <typename Io>
void fields(Io& io, NeedExchange& m) {
  io(m.partition, m.epoch);
}
template <typename Io>
void fields(Io& io, Offer& m) {
  io(m.partition, m.epoch, m.dots);
}
template <typename Io>
void fields(Io& io, SendAgain& m) {
  io(m.partition, m.epoch);
}
template <typename Io>
void fields(Io& io, ProgressLost& m) {
  io(m.partition, m.epoch);
}
template <typename Io>
void fields(Io& io, Pull& m) {
  io(m.partition, m.id, m.scan, m.lost_start, m.cursor);
  io.behind(!m.sums.empty(), m.sums, m.had);
}
template <typename Io>
void fields(Io& io, Chunk& m) {
  io(m.partition, m.id, m.scan, m.clock, m.cursor, m.units, m.next, m.last, m.vote, m.promised, m.committed,
     m.lost_epoch, m.ids_forgotten_ms, m.request_ids, m.entries);
  const bool equal = !m.equal.empty(), journalled = equal || !m.journalled.empty(),
             stamp = journalled || m.stamp != crdt::Hlc{};
  io.behind(stamp || m.entered.number != 0, m.entered);
  io.behind(stamp, m.stamp);
  io.behind(journalled, m.journalled);
  io.behind(equal, m.equal);
}
template <typename Io>
void fields(Io& io, PullGone& m) {
  io(m.partition, m.id);
}
template <typename Io>
[[gnu::flatten]] void fields(Io& io, Forward& m) {
  io(m.token, m.request);
  const bool omits = m.omitted_sources != 0, promised = omits || m.promised.number != 0;
  const bool weak = promised || m.weak, alone = weak || m.nobody_else;
  io.behind(alone || m.refused != 0, m.refused);
  io.behind(alone, m.nobody_else);
  io.behind(weak, m.weak);
  io.behind(promised, m.promised);
  io.behind(omits, m.omitted_sources);
}
template <typename Io>
void fields(Io& io, Hint& m) {
  io(m.partition, m.delta, m.copies);
}
template <typename Io>
void fields(Io& io, HintKept& m) {
  io(m.partition, m.dot, m.kept);
}
template <typename Io>
void fields(Io& io, Handoff& m) {
  io(m.partition, m.entries, m.dots, m.copies);
}
template <typename Io>
void fields(Io& io, HandedOff& m) {
  io(m.partition, m.done, m.lacks);
}
template <typename Io>
[[gnu::flatten]] void fields(Io& io, ForwardReply& m) {
  io(m.token, m.response);
}
template <typename Io>
void fields(Io& io, Refuse& m) {
  io(m.start);
  io.behind(m.random != 0, m.random);
}
template <typename Io>
void fields(Io& io, Relay& m) {
  io(m.partition, m.origin, m.message);
}

template <typename Io>
void fields(Io& io, Handover& m) {
  io(m.partition, m.epoch);
}
template <typename Io>
void fields(Io& io, Raise& m) {
  io(m.partition, m.epoch, m.stamp);
}
template <typename Io>
void fields(Io& io, Raised& m) {
  io(m.partition, m.epoch, m.stamp);
}
template <typename Io>
void fields(Io& io, Hearing& m) {
  io(m.troubles);
  io.behind(!m.padding.empty() || !m.catching_up.empty(), m.padding);
  io.behind(!m.catching_up.empty(), m.catching_up);
}
template <typename Io>
void fields(Io& io, AskFold& m) {
  io(m.partition, m.round, m.epoch, m.revision, m.floors, m.issued);
}
template <typename Io>
void fields(Io& io, FoldAnswer& m) {
  io(m.partition, m.round, m.obstacle);
}
template <typename Io>
void fields(Io& io, AskHorizon& m) {
  io(m.partition, m.seen);
}
template <typename Io>
void fields(Io& io, Horizon& m) {
  io(m.partition, m.seen, m.issued);
  io.behind(m.revision != 0, m.revision);
}
template <typename Io>
void fields(Io& io, AskLeaf& m) {
  io(m.partition, m.leaf);
}
template <typename Io>
void fields(Io& io, Leaf& m) {
  io(m.partition, m.leaf, m.clock, m.whole, m.rows);
}
template <typename Io>
void fields(Io& io, Configuration& m) {
  io(m.file, m.version, m.placement);
  io.behind(m.forms > 0, m.forms, m.common);
  DeclaredProtection& p = m.protection;
  const bool has_gap = m.forms > 0 && m.gap != HistoryGap{};
  io.behind(has_gap || (m.forms > 0 && p.is_said()), p.has, p.missing, p.open, p.memory.required,
            p.memory.waived);
  io.behind(has_gap, m.gap.after, m.gap.before);
}

template <typename Io>
void fields(Io& io, Revised& m) {
  io(m.revision);
}
template <typename Io>
void fields(Io& io, AskSurvey& m) {
  io(m.asked);
}
template <typename Io>
void fields(Io& io, Survey& m) {
  io(m.asked, m.revision, m.votes, m.overdue, m.back, m.arrived, m.partitions, m.data_bytes, m.free_bytes,
     m.has_proposal);
  io.behind(!m.sizes.empty(), m.sizes);
}
template <typename Io>
void fields(Io& io, AskFileVote& m) {
  io(m.ballot);
}
template <typename Io>
void fields(Io& io, FileVoted& m) {
  io(m.vote);
}
template <typename Io>
void fields(Io& io, AskReport& m) {
  io(m.token);
  io.behind(m.of_key, m.of_key, m.key);
}
template <typename Io>
void fields(Io& io, Report& m) {
  io(m.token, m.json);
}
template <typename Io>
void fields(Io& io, PartitionSum& s) {
  io(s.partition, s.clock, s.digest);
  io.behind(s.leads, s.leads);
}
template <typename Io>
void fields(Io& io, Delivered& m) {
  io(m.partition, m.dots);
}
template <typename Io>
void fields(Io& io, AskLeafVote& m) {
  io(m.partition, m.clock);
}
template <typename Io>
void fields(Io& io, LeafVote& m) {
  io(m.partition, m.clock, m.digests);
}
template <typename Io>
void fields(Io& io, Compare& m) {
  io(m.sums);
}
template <typename Io>
void fields(Io& io, AskSlowLog& m) {
  io(m.token, m.count);
}
template <typename Io>
void fields(Io& io, Waited& m) {
  io(m.explanations);
}
template <typename Io>
void fields(Io& io, ReadKeys& m) {
  io(m.token, m.mark, m.database, m.keys);
}
template <typename Io>
void fields(Io& io, KeysRead& m) {
  io(m.token, m.seen, m.findings);
}
template <typename Io>
void fields(Io& io, AskHotKeys& m) {
  io(m.token);
}
template <typename Io>
void fields(Io& io, HotAnswer& m) {
  io(m.token, m.report);
}
template <typename Io>
void fields(Io& io, AskSync& m) {
  io(m.partition, m.epoch, m.source, m.lacks);
}
template <typename Io>
void fields(Io& io, SyncState& m) {
  io(m.partition, m.epoch, m.clock, m.is_busy, m.chunks);
}
template <typename Io>
void fields(Io& io, ItemWait& m) {
  io(m.step, m.key, m.connection, m.since_us, m.for_sorted_set);
  io.behind(!m.reader.empty(), m.reader);
}
template <typename Io>
void fields(Io& io, Leads& m) {
  io(m.number, m.host, m.port, m.withdraws, m.knows_withdrawal, m.epochs);
}
template <typename Io>
void fields(Io& io, AskScripts& m) {
  io(m.token, m.digests);
}
template <typename Io>
void fields(Io& io, Scripts& m) {
  io(m.token, m.texts);
}

namespace {
template <typename Message>
bool deliver(crdt::Reader& reader, size_t elements, MessageHandler& handler) {
  Message message;
  if (!decode_typed(reader, elements, message)) return false;
  handler.on(message);
  return true;
}

// Decodes one message and passes it to the handler. Returns false if the message is malformed.
bool dispatch_one(crdt::Reader& reader, BytesView whole, MessageHandler& handler) {
  const size_t elements = reader.array();
  const uint64_t number = reader.uint(255);
  if (!reader.ok() || elements == 0) return false;
  switch (static_cast<MessageType>(number)) {
#define X(number, name, Message) \
  case MessageType::name:        \
    return deliver<Message>(reader, elements, handler);
    ATOLL_PEER_MESSAGES(X)
#undef X
  }
  // Any other type belongs to wan/core, or is from a newer version and is skipped.
  for (size_t i = 1; i < elements && reader.ok(); ++i) reader.skip();
  if (reader.ok() && number >= kWanTypesFrom && number < kWanTypesEnd)
    handler.on_wan(whole.substr(0, whole.size() - reader.rest().size()));
  return reader.ok();
}
}  // namespace

#define X(number, name, Message) \
  void encode(const Message& message, Bytes& out) { encode_typed(number, message, out); }
ATOLL_PEER_MESSAGES(X)
#undef X

Bytes encode_header(const FrameHeader& header) {
  Bytes out;
  out.reserve(64);
  crdt::Writer(out).uint(kPeerProtocolVersion);
  encode_typed(0, header, out);
  return out;
}

Result<FrameHeader> decode_header(BytesView& frame) {
  crdt::Reader reader(frame);
  const uint64_t version = reader.uint();
  if (!reader.ok()) return {Errc::corrupt, "a peer's frame does not begin with a protocol version"};
  if (version != kPeerProtocolVersion)
    return {Errc::version, "a peer speaks protocol version " + std::to_string(version) +
                               ", this node speaks " + std::to_string(kPeerProtocolVersion)};
  FrameHeader header;
  const size_t elements = reader.array();
  if (reader.uint(0) != 0 || !reader.ok() || !decode_typed(reader, elements, header))
    return reader.error("frame header");
  frame = reader.rest();
  return header;
}

Status dispatch(BytesView messages, MessageHandler& handler) {
  return dispatch_some(messages, SIZE_MAX, handler);
}

Status dispatch_some(BytesView& messages, size_t bytes, MessageHandler& handler) {
  crdt::Reader reader(messages);
  while (reader.ok() && !reader.at_end() && messages.size() - reader.rest().size() < bytes)
    if (!dispatch_one(reader, reader.rest(), handler)) return reader.error("message of a peer");
  messages = reader.ok() ? reader.rest() : BytesView();
  return ok();
}

}  // namespace atolldb::region
