#include "region/core/routing/shared_reads.h"

#include <algorithm>
#include <utility>

#include "region/core/routing/ways.h"
#include "region/request/findings.h"

namespace atolldb::region {

namespace {
// After this time, the keys of a silent node are declined. Ordinary reads know how to find its successor.
constexpr Duration kPartAwaitedFor = Duration::millis(250);
constexpr size_t kUsualParts = 4, kUsualSharedKeys = 16;
constexpr size_t kGuessedFindingBytesMax = 16U << 10;

// The flag `found` promises that no finding hides siblings. Older nodes do not decline such keys.
Response response_without_findings(const NodeState& node) {
  return {.found = node.compatibility.allows(Feature::shared_reads_without_siblings)};
}
}  // namespace

SharedReads::SharedReads(const NodeState& node, Work& work, const HeldPartitions& partitions,
                         Coordinators& coordinators, const KnownCoordinators& known, ReplicaReads& replica,
                         ReadBarriers& barriers, uint64_t& last_token)
    : node_(node),
      work_(work),
      partitions_(partitions),
      coordinators_(coordinators),
      known_(known),
      barriers_(barriers),
      last_token_(last_token),
      reader_(node, work, coordinators, replica,
              [this](const KeysRead& answer) { on_answer(node_.self, answer); }) {}

void SharedReads::begin(const ReplyTo& to, Request&& request, size_t room, HotKeys& hot) {
  request.op = Op::get;  // The way of a GET decides which replicas may answer.
  const bool is_weak = has_weak_quorums(node_, request) && way_of(node_, request) == Way::one_replica;
  auto owner = std::make_unique<Read>(Read{to, std::move(request.value), request.key.database(), &hot});
  Read& read = *owner;
  read.is_weak = is_weak;
  if (!try_split(read, is_weak))
    return reject(node_, work_, to, Errc::invalid,
                  "expected a list of at most " + std::to_string(kSharedKeysMax) + " keys of at most " +
                      std::to_string(kShortKeyBytesMax) + " bytes each");
  if (read.members.size() > room || request.r > 1 || !request.seen.empty() || !reader_.serves() ||
      awaits_protection(node_) || !node_.compatibility.allows(Feature::shared_reads) ||
      std::ranges::none_of(read.parts, &Part::is_awaited))
    return respond(node_, work_, to, response_without_findings(node_));

  // The findings of the other nodes have to reach the client before its timeout.
  read.deadline = node_.now.monotonic + std::min(kPartAwaitedFor + node_.peers.distance() * 2,
                                                 Duration::millis(request.deadline_ms / 2));
  read.to.trace = {.arrived = node_.now.monotonic, .cause = slow::Cause::replica};
  keys_in_flight_ += read.members.size();
  const uint64_t token = ++last_token_;
  reads_[token] = std::move(owner);
  std::optional<size_t> own;
  for (size_t i = 0; i < read.parts.size(); ++i) {
    const Part& part = read.parts[i];
    if (part.node == node_.self)
      own = i;
    else if (part.is_awaited && !try_join_barrier(token, read, i))
      work_.out.send(part.node, encode_part(token, read, i));
  }
  // This comes last, because an answer at once may end the read.
  if (own) reader_.read({.token = token}, encode_part(token, read, *own), is_weak);
}

// Returns false if the list of keys is malformed. The keys of one partition get into one part.
bool SharedReads::try_split(Read& read, bool from_own_replica) {
  read.parts.reserve(kUsualParts);
  read.members.reserve(kUsualSharedKeys);
  const bool has_barriers = !from_own_replica && barriers_.are_usable();
  for (crdt::Reader keys(read.keys); !keys.at_end();) {
    const KeyView key(keys.bin(), read.database);
    if (!keys.ok() || is_long(key) || read.members.size() == kSharedKeysMax) return false;
    const PartitionId id = from_own_replica ? PartitionId{} : node_.topology.placement.partition_of_key(key);
    NodeNumber node = has_barriers ? barriers_.choose_node(id) : NodeNumber{};
    const bool suits_barrier = node != NodeNumber{} && barriers_.suits(id, key);
    if (node == NodeNumber{})
      node = from_own_replica || coordinators_.peek(id) != nullptr
                 ? node_.self
                 : known_.next_to_ask(id).value_or(NodeNumber{});
    auto part = std::ranges::find(read.parts, node, &Part::node);
    if (part == read.parts.end()) part = read.parts.insert(part, {node, node != NodeNumber{}});
    part->suits_barrier &= suits_barrier;
    read.members.push_back({key.bytes(), id, static_cast<uint16_t>(part - read.parts.begin())});
  }
  return true;
}

bool SharedReads::try_join_barrier(uint64_t token, const Read& read, size_t part) {
  if (!read.parts[part].suits_barrier) return false;
  partitions_of_part_.clear();
  for (const Member& member : read.members)
    if (member.part == part) partitions_of_part_.push_back(member.partition);
  return barriers_.try_add_part(token, read.parts[part].node, partitions_of_part_);
}

// The message is valid until the next call.
ReadKeys SharedReads::encode_part(uint64_t token, const Read& read, size_t part) {
  const NodeNumber node = read.parts[part].node;
  keys_of_part_.clear();
  for (const Member& member : read.members) {
    if (member.part != part) continue;
    Epoch promised;
    if (node != node_.self && !node_.own.joining && partitions_.peek(member.partition) != nullptr)
      promised = partitions_.acceptor(member.partition).promise_for(node, node_.journal.durable);
    PartReader::append_key(keys_of_part_, member.key, promised);
  }
  return {token, read.to.correlation, read.database, keys_of_part_};
}

// One node reads all keys of a part, so that the findings of a group show one state.
void SharedReads::resume(uint64_t token, NodeNumber node) {
  const auto* found = reads_.find(token);
  if (found == nullptr) return;
  const Read& read = **found;
  const auto part =
      static_cast<size_t>(std::ranges::find(read.parts, node, &Part::node) - read.parts.begin());
  if (!read.parts[part].is_awaited) return;
  findings_.clear();
  uint64_t seen = 0;
  for (const Member& member : read.members) {
    if (member.part != part) continue;
    Response response = barriers_.read(member.partition, {member.key, read.database}, value_);
    if (response.outcome != Outcome::done && response.code != Errc::wrong_type)
      return work_.out.send(node, encode_part(token, read, part));
    if (!PartReader::try_append_finding(findings_, response, value_)) break;
    seen = std::max(seen, response.seen);
  }
  on_answer(node, {token, seen, findings_});
}

void SharedReads::on_asked(NodeNumber from, uint32_t process, const ReadKeys& asked, size_t room) {
  if (room < kSharedKeysMax || asked.database >= kDatabases || !reader_.serves())
    return work_.out.send(from, KeysRead{asked.token, 0, {}});
  reader_.read({.correlation = asked.mark,
                .via = from,
                .token = asked.token,
                .process = process,
                .promised_in_start = node_.peers.find(from)->start},
               asked, false);
}

void SharedReads::on_answer(NodeNumber from, const KeysRead& answer) {
  const auto* found = reads_.find(answer.token);
  if (found == nullptr) return;
  Read& read = **found;
  const auto part = std::ranges::find(read.parts, from, &Part::node);
  if (part == read.parts.end() || !std::exchange(part->is_awaited, false)) return;
  // The other parts are probably of a similar size.
  if (read.findings.empty())
    read.findings.reserve(std::min(answer.findings.size() * kUsualParts, kGuessedFindingBytesMax));
  part->next = read.findings.size();
  part->end = read.findings.append(answer.findings).size();
  read.seen = std::max(read.seen, answer.seen);
  if (std::ranges::none_of(read.parts, &Part::is_awaited)) finish(answer.token, from);
}

// The response names the node for which the read has waited longest, so that the slow log does, too.
void SharedReads::finish(uint64_t token, NodeNumber last) {
  const std::unique_ptr<Read> read = reads_.take(token);
  keys_in_flight_ -= read->members.size();
  Response response = response_without_findings(node_);
  response.node = last;
  response.seen = read->seen;
  response.stale = read->is_weak;
  response.value.reserve(read->findings.size());
  for (const Member& member : read->members) {
    Part& part = read->parts[member.part];
    crdt::Reader findings(BytesView(read->findings).substr(part.next, part.end - part.next));
    const Finding finding = Finding::read(findings);
    part.next = part.end - (findings.ok() ? findings.rest().size() : 0);
    finding.append_to(response.value);
    if (finding.is_declined()) continue;
    ++response.number;
    read->hot->count_read({member.key, read->database});
  }
  work_.out.reply(read->to, std::move(response));
}

void SharedReads::on_connection_lost(NodeNumber node) {
  for (const uint64_t token : reads_.keys_where([](const auto&) { return true; }))
    on_answer(node, {token, 0, {}});
}

void SharedReads::tick() {
  reader_.serve();
  const auto is_overdue = [this](const auto& read) { return node_.now.monotonic >= read->deadline; };
  for (const uint64_t token : reads_.keys_where(is_overdue))
    finish(token, std::ranges::find_if((*reads_.find(token))->parts, &Part::is_awaited)->node);
}

}  // namespace atolldb::region
