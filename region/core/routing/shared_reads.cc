#include "region/core/routing/shared_reads.h"

#include <algorithm>
#include <utility>

#include "region/core/routing/ways.h"
#include "region/request/findings.h"

namespace atolldb::region {

namespace {
// After this time, the keys of a silent node are declined. Ordinary reads know how to find its successor.
constexpr Duration kPartAwaitedFor = Duration::millis(250);
constexpr size_t kUsualParts = 4;
}  // namespace

SharedReads::SharedReads(const NodeState& node, Work& work, const HeldPartitions& partitions,
                         Coordinators& coordinators, const KnownCoordinators& known, ReplicaReads& replica,
                         uint64_t& last_token)
    : node_(node),
      work_(work),
      partitions_(partitions),
      coordinators_(coordinators),
      known_(known),
      last_token_(last_token),
      reader_(node, work, coordinators, replica,
              [this](const KeysRead& answer) { on_answer(node_.self, answer); }) {}

void SharedReads::begin(const ReplyTo& to, Request&& request, size_t room, HotKeys& hot) {
  request.op = Op::get;  // The way of a GET decides which replicas may answer.
  const bool is_weak = has_weak_quorums(node_, request) && way_of(node_, request) == Way::one_replica;
  auto owner = std::make_unique<Read>(Read{to, std::move(request.value), request.key.database(), &hot});
  Read& read = *owner;
  if (!try_split(read, is_weak))
    return reject(node_, work_, to, Errc::invalid,
                  "expected a list of at most " + std::to_string(kSharedKeysMax) + " keys of at most " +
                      std::to_string(kShortKeyBytesMax) + " bytes each");
  if (read.part_of_key.size() > room || request.r > 1 || !request.seen.empty() || !reader_.serves() ||
      awaits_protection(node_) || !node_.compatibility.allows(Feature::shared_reads) ||
      std::ranges::none_of(read.parts, &Part::is_awaited))
    return respond(node_, work_, to, {});

  read.deadline = node_.now.monotonic + kPartAwaitedFor + node_.peers.distance() * 2;
  read.to.trace = {.arrived = node_.now.monotonic, .cause = slow::Cause::replica};
  keys_in_flight_ += read.part_of_key.size();
  ReadKeys message{++last_token_, to.correlation, read.database, {}};
  reads_[message.token] = std::move(owner);
  Bytes own_keys;
  for (Part& part : read.parts) {
    message.keys = part.bytes;
    if (part.node == node_.self)
      own_keys.swap(part.bytes);
    else if (part.is_awaited)
      work_.out.send(part.node, message);
    part.bytes.clear();
  }
  message.keys = own_keys;
  // This comes last, because an answer at once may end the read.
  if (!own_keys.empty()) reader_.read({.token = message.token}, message, is_weak);
}

// Returns false if the list of keys is malformed. The keys of one partition get into one part.
bool SharedReads::try_split(Read& read, bool from_own_replica) const {
  read.parts.reserve(kUsualParts);
  read.part_of_key.reserve(std::min(kSharedKeysMax, read.keys.size() / 2));
  for (crdt::Reader keys(read.keys); !keys.at_end();) {
    const KeyView key(keys.bin(), read.database);
    if (!keys.ok() || is_long(key) || read.part_of_key.size() == kSharedKeysMax) return false;
    NodeNumber node = node_.self;
    Epoch promised;
    if (!from_own_replica) {
      const PartitionId id = node_.topology.placement.partition_of_key(key);
      if (coordinators_.peek(id) == nullptr) node = known_.next_to_ask(id).value_or(NodeNumber{});
      if (node != node_.self && partitions_.peek(id) != nullptr)
        promised = partitions_.acceptor(id).promise_for(node, node_.journal.durable);
    }
    auto part = std::ranges::find(read.parts, node, &Part::node);
    if (part == read.parts.end()) {
      part = read.parts.insert(part, {node, node != NodeNumber{}});
      part->bytes.reserve(read.keys.size() / read.parts.size());
    }
    read.part_of_key.push_back(static_cast<uint16_t>(part - read.parts.begin()));
    PartReader::append_key(part->bytes, key.bytes(), promised);
  }
  return true;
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
  part->bytes = answer.findings;
  read.seen = std::max(read.seen, answer.seen);
  if (std::ranges::none_of(read.parts, &Part::is_awaited)) finish(answer.token, from);
}

// The response names the node for which the read has waited longest, so that the slow log does, too.
void SharedReads::finish(uint64_t token, NodeNumber last) {
  const std::unique_ptr<Read> read = reads_.take(token);
  keys_in_flight_ -= read->part_of_key.size();
  std::vector<crdt::Reader> findings;
  findings.reserve(read->parts.size());
  size_t bytes = 0;
  for (const Part& part : read->parts) bytes += findings.emplace_back(part.bytes).rest().size();
  Response response{.node = last, .seen = read->seen};
  response.value.reserve(bytes);
  crdt::Reader keys(read->keys);
  for (const uint16_t part : read->part_of_key) {
    const KeyView key(keys.bin(), read->database);
    const Finding finding = Finding::read(findings[part]);
    finding.append_to(response.value);
    if (finding.is_declined()) continue;
    ++response.number;
    read->hot->count_read(key);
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
