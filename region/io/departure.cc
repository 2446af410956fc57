#include "region/io/departure.h"

#include <poll.h>

#include <algorithm>

#include "region/io/os/clock.h"
#include "region/node/engine.h"
#include "region/request/request_codec.h"
#include "region/request/request_revision.h"
#include "topology/region_steps.h"
#include "wan/io/curve_keys.h"
#include "wan/io/socket_options.h"

namespace atolldb::region {
namespace {

constexpr size_t kAskedMax = 16;  // the most concurrent queries; each needs a connection
constexpr Duration kAnswerWithin = Duration::seconds(3);
constexpr Duration kInquireEvery = Duration::seconds(1);
constexpr Duration kLookEvery = Duration::millis(20), kLookAtGivenUpEvery = Duration::millis(500);
constexpr Duration kAskGivenUpEvery = Duration::seconds(4), kApartFor = Duration::seconds(120);
constexpr uint64_t kAskGivenUpForMs = uint64_t{30} * 86'400'000;
constexpr uint32_t kKeyFailuresMax = 3;
constexpr Duration kKeyFailuresCountFor = Duration::seconds(3600);
constexpr Duration kOwnRegionWithin = Duration::millis(150);

// Decodes the topology in a reply. Fails with Errc::forbidden if the peer requires a key.
Result<topology::Revision> file_in(BytesView frame) {
  const auto responses = decode_responses(frame);
  if (!responses) return responses.error();
  if (responses->size() != 1) return {Errc::corrupt, "expected one answer"};
  const Response& response = responses->front();
  if (response.outcome != Outcome::done) return {response.code, response.message};
  return decode_possibly_redacted(response.value);
}

}  // namespace

std::string why_it_ends(const topology::Revision& revision) {
  return "the other nodes use topology file number " + std::to_string(revision.number) +
         ", which does not have it. Its data directory is not needed any more: empty it to use the machine "
         "again, for a node with a new number";
}

void FileInquiry::adopt(const topology::Revision& revision) {
  own_ = revision;
  awaits_file_ = awaits_file_ && revision.number == 0;
}

void FileInquiry::ask_some(Instant now) {
  if (awaits_file_) return;
  for (size_t place = 0, more = 1; more > 0; ++place) {
    more = 0;
    for (const topology::Region& region : topology_.regions) {
      if (place >= region.nodes.size()) continue;
      ++more;
      if (questions_.size() < kAskedMax && region.nodes[place] != self_)
        begin(now, *topology_.find(region.nodes[place]), Reason::start);
    }
  }
}

void FileInquiry::ask(Instant now, NodeNumber node) {
  const topology::Node* const found = topology_.find(node);
  if (awaits_file_ || found == nullptr || questions_.size() >= kAskedMax || now < ask_again_) return;
  ask_again_ = now + kInquireEvery;
  begin(now, *found, Reason::refusal);
}

// Whether another node runs at the address now: a node of this cluster, or a node that has another key.
bool FileInquiry::is_reused(const topology::Node& given_up) const {
  const auto failures = key_failures_.find(given_up.number);
  return (failures != key_failures_.end() && failures->second >= kKeyFailuresMax) ||
         std::ranges::any_of(topology_.nodes, [&](const topology::Node& node) {
           return node.client.text() == given_up.client.text();
         });
}

// Queries the nodes of abandoned regions in turn, so a region of any size costs one connection at a time.
void FileInquiry::ask_given_up(Instant now) {
  if (now < ask_given_up_at_) return;
  ask_given_up_at_ = now + kAskGivenUpEvery;
  std::erase_if(apart_, [now](const auto& region) { return now - region.second > kApartFor; });
  if (now >= forget_failures_at_) key_failures_.clear();  // The network may have caused them.
  std::vector<const topology::Node*> nodes;
  for (const topology::RegionState& state : own_.regions) {
    const bool is_apart = apart_.contains(own_.file.region(state.region).name);
    if (!is_apart && system_now().wall_ms > state.given_up_ms + kAskGivenUpForMs) continue;
    for (const topology::Node& node : state.nodes)
      if (!is_reused(node)) nodes.push_back(&node);
  }
  if (!nodes.empty()) begin(now, *nodes[next_given_up_++ % nodes.size()], Reason::given_up);
}

std::vector<std::string> FileInquiry::regions_apart() const {
  std::vector<std::string> names;
  names.reserve(apart_.size());
  for (const auto& [name, answered] : apart_) names.push_back(name);
  return names;
}

void FileInquiry::begin(Instant now, const topology::Node& node, Reason reason, bool keyed) {
  Question& question = questions_.emplace_back();
  question.number = ++asked_;
  question.node = node;
  question.reason = reason;
  question.keyed = keyed;
  question.until = now + kAnswerWithin;
  const topology::Address at = keyed ? topology::keyed_client(node.client) : node.client;
  if (const auto address = resolver_.find(question.number, at)) connect(question, *address);
}

void FileInquiry::connect(Question& question, const sockaddr_storage& address) {
  auto socket = topology::open_socket(context_, zmq::socket_type::dealer);
  if (!socket) return;
  wan::set_tcp_options(*socket, kClientFrameBytesMax);
  if (question.keyed) {
    const auto own = wan::public_key_of(secret_key_);
    if (!own || !wan::is_key(question.node.public_key)) return;
    socket->set(zmq::sockopt::curve_serverkey, question.node.public_key);
    socket->set(zmq::sockopt::curve_publickey, *own);
    socket->set(zmq::sockopt::curve_secretkey, secret_key_);
  }
  const std::string endpoint = topology::endpoint_of(address);
  if (endpoint.starts_with("tcp://[")) socket->set(zmq::sockopt::ipv6, true);
  if (topology::zmq_error_of([&] { socket->connect(endpoint); }) != 0) return;
  const Request request{.correlation = 1, .op = Op::file};
  const Bytes frame =
      encode_client_requests(std::vector<const Request*>{&request}, topology_.placement.by_slots);
  if (topology::try_send(*socket, zmq::buffer(frame))) question.socket = std::move(*socket);
}

void FileInquiry::take_addresses() {
  for (const topology::FoundAddress& found : resolver_.take())
    for (Question& question : questions_)
      if (question.number == found.of && found.address) connect(question, *found.address);
}

bool FileInquiry::is_near(const topology::Node& node) const {
  const topology::Node* const self = topology_.find(self_);
  return self != nullptr && self->region == node.region;
}

void FileInquiry::note_answer(Instant now, const Question& question, topology::Revision&& revision) {
  const topology::Node* const self = topology_.find(self_);
  const bool has_left = revision.has_left(self_);
  if (self != nullptr && topology::has_split(own_, self->region, revision)) {
    if (raw(question.node.region) >= own_.file.regions.size()) return;
    const std::string& name = own_.file.region(question.node.region).name;
    if (apart_.insert_or_assign(name, now).second) newly_apart_.push_back(name);
    return;
  }
  if (question.reason == Reason::given_up) return;
  if (!latest_ || revision.number > latest_->number) latest_ = revision;
  if (has_left) {
    if (!left_) left_at_ = now;
    left_ = std::move(revision);
  } else if (is_near(question.node)) {
    if (!home_ || revision.number > home_->number) home_ = std::move(revision);
  } else if (revision.with_leaving().find(self_) == nullptr) {
    strangers_.push_back(question.node.number);
  }
}

// The node's own region may have gone on as a cluster of its own while this node was away.
bool FileInquiry::may_be_contradicted(Instant now) const {
  return now - left_at_ < kOwnRegionWithin &&
         std::ranges::any_of(questions_, [this](const Question& one) { return is_near(one.node); });
}

std::optional<topology::Revision> FileInquiry::take(Instant now) {
  ask_given_up(now);
  if (questions_.empty()) return std::nullopt;
  take_addresses();
  std::vector<std::pair<topology::Node, Reason>> want_key;
  std::erase_if(questions_, [&](Question& question) {
    zmq::message_t answer;
    const bool is_answered = question.socket && topology::try_receive(*question.socket, answer);
    if (!is_answered && now < question.until) return false;
    if (question.keyed && question.reason == Reason::given_up) {
      uint32_t& failures = key_failures_[question.node.number];
      failures = is_answered ? 0 : failures + 1;
      if (!is_answered) forget_failures_at_ = now + kKeyFailuresCountFor;
    }
    if (!is_answered) return true;
    auto revision = file_in(answer.to_string_view());
    if (!revision && revision.error().code == Errc::forbidden && !question.keyed) {
      want_key.emplace_back(question.node, question.reason);
      if (question.reason == Reason::start) guarded_.push_back(question.node.number);
      // The reply confirms that a real node refused the link. It tells unauthenticated callers no more.
      if (question.reason == Reason::refusal && !is_near(question.node))
        strangers_.push_back(question.node.number);
    }
    if (revision && revision->file.digest == topology_.digest)
      note_answer(now, question, std::move(*revision));
    return true;
  });
  for (const auto& [node, reason] : want_key) begin(now, node, reason, true);
  const topology::Node* const self = topology_.find(self_);
  if (left_ && home_ && self != nullptr && topology::has_split(*home_, self->region, *left_)) left_.reset();
  if (!left_ || may_be_contradicted(now)) return std::nullopt;
  questions_.clear();
  return std::exchange(left_, std::nullopt);
}

std::optional<topology::Revision> FileInquiry::wait(Duration most) {
  const Instant until = system_now().monotonic + most;
  while (true) {
    const Instant now = system_now().monotonic;
    auto left = take(now);
    if (left || !awaits_answers() || (now >= until && !left_)) return left;
    poll(nullptr, 0, 2);
  }
}

bool FileInquiry::awaits_answers() const {
  return std::ranges::any_of(questions_, [](const Question& one) { return one.reason != Reason::given_up; });
}

// The engine's ticks wake the loop often enough to begin questions to regions that were given up.
Instant FileInquiry::next_deadline(Instant now) const {
  if (questions_.empty()) return Instant::never();
  return now + (awaits_answers() ? kLookEvery : kLookAtGivenUpEvery);
}

std::optional<topology::Revision> ask_for_latest(const topology::Topology& file, NodeNumber self,
                                                 const std::string& secret_key, Duration most) {
  zmq::context_t context;
  FileInquiry inquiry(context, file, self, secret_key);
  inquiry.ask_some(system_now().monotonic);
  inquiry.wait(most);
  return inquiry.latest();
}

}  // namespace atolldb::region
