#include "region/io/departure.h"

#include <poll.h>
#include <zmq.h>

#include <algorithm>
#include <memory>

#include "crdt/base/ensure.h"
#include "crdt/base/retry.h"
#include "region/io/os/clock.h"
#include "region/node/engine.h"
#include "region/request/request_codec.h"
#include "region/request/request_revision.h"
#include "wan/io/curve_keys.h"
#include "wan/io/socket_options.h"
#include "wan/io/zmq_message.h"

namespace atolldb::region {
namespace {

constexpr size_t kAskedMax = 16;  // at once: each takes a connection
constexpr Duration kAnswerWithin = Duration::seconds(3);
constexpr Duration kInquireEvery = Duration::seconds(1);
constexpr Duration kLookEvery = Duration::millis(20);

Bytes question() {
  Request request;
  request.correlation = 1;
  request.op = Op::file;
  const Request* const one[] = {&request};
  return encode_requests(one);
}

// Errc::forbidden: only those with a key are told.
Result<topology::Revision> file_in(BytesView frame) {
  const auto responses = decode_responses(frame);
  if (!responses) return responses.error();
  if (responses->size() != 1) return {Errc::corrupt, "expected one answer"};
  const Response& response = responses->front();
  if (response.outcome != Outcome::done) return {response.code, response.message};
  return decode_revision(response.value);
}

}  // namespace

std::string why_it_ends(const topology::Revision& revision) {
  return "the other nodes use topology file number " + std::to_string(revision.number) +
         ", which does not have it. Its data directory is not needed any more: empty it to use the machine "
         "again, for a node with a new number";
}

void FileInquiry::ask_some(Instant now) {
  if (awaits_file_) return;
  for (size_t place = 0, more = 1; more > 0; ++place) {
    more = 0;
    for (const topology::Region& region : topology_.regions) {
      if (place >= region.nodes.size()) continue;
      ++more;
      if (questions_.size() < kAskedMax && region.nodes[place] != self_)
        begin(now, *topology_.find(region.nodes[place]));
    }
  }
}

void FileInquiry::ask(Instant now, NodeNumber node) {
  const topology::Node* const found = topology_.find(node);
  if (awaits_file_ || found == nullptr || questions_.size() >= kAskedMax || now < ask_again_) return;
  ask_again_ = now + kInquireEvery;
  begin(now, *found);
}

void FileInquiry::begin(Instant now, const topology::Node& node, bool keyed) {
  Question& question = questions_.emplace_back();
  question.number = ++asked_;
  question.node = node.number;
  question.keyed = keyed;
  question.until = now + kAnswerWithin;
  const topology::Address at = keyed ? topology::keyed_client(node.client) : node.client;
  if (const auto address = resolver_.find(question.number, at)) connect(question, *address);
}

void FileInquiry::connect(Question& question, const sockaddr_storage& address) {
  auto socket = wan::ZmqSocket::open(context_, ZMQ_DEALER);
  if (!socket) return;
  wan::set_tcp_options(*socket, kClientFrameBytesMax);
  if (question.keyed) {
    const topology::Node* const node = topology_.find(question.node);
    const auto own = wan::public_key_of(secret_key_);
    if (node == nullptr || !own || !wan::is_key(node->public_key)) return;
    socket->set(ZMQ_CURVE_SERVERKEY, node->public_key);
    socket->set(ZMQ_CURVE_PUBLICKEY, *own);
    socket->set(ZMQ_CURVE_SECRETKEY, secret_key_);
  }
  const std::string endpoint = topology::endpoint_of(address);
  if (endpoint.starts_with("tcp://[")) socket->set(ZMQ_IPV6, 1);
  if (retry([&] { return zmq_connect(socket->handle(), endpoint.c_str()); }) != 0) return;
  const Bytes frame = region::question();
  if (retry([&] { return zmq_send(socket->handle(), frame.data(), frame.size(), ZMQ_DONTWAIT); }) >= 0)
    question.socket = std::move(*socket);
}

void FileInquiry::take_addresses() {
  for (const topology::FoundAddress& found : resolver_.take())
    for (Question& question : questions_)
      if (question.number == found.of && found.address) connect(question, *found.address);
}

std::optional<topology::Revision> FileInquiry::take(Instant now) {
  if (questions_.empty()) return std::nullopt;
  take_addresses();
  std::optional<topology::Revision> left;
  std::vector<NodeNumber> want_key;
  std::erase_if(questions_, [&](Question& question) {
    wan::Message answer;
    if (!question.socket || !answer.receive(question.socket->handle())) return question.until <= now;
    auto revision = file_in(answer.bytes());
    if (!revision && revision.error().code == Errc::forbidden && !question.keyed)
      want_key.push_back(question.node);
    if (!revision || revision->file.digest != topology_.digest) return true;
    if (!latest_ || revision->number > latest_->number) latest_ = *revision;
    if (revision->has_left(self_)) left = std::move(*revision);
    return true;
  });
  for (const NodeNumber number : want_key)
    if (const topology::Node* const node = topology_.find(number)) begin(now, *node, true);
  if (left) questions_.clear();
  return left;
}

std::optional<topology::Revision> FileInquiry::wait(Duration most) {
  const Instant until = system_now().monotonic + most;
  while (true) {
    const Instant now = system_now().monotonic;
    if (auto left = take(now); left || questions_.empty() || now >= until) return left;
    poll(nullptr, 0, 2);
  }
}

Instant FileInquiry::next_deadline(Instant now) const {
  return questions_.empty() ? Instant::never() : now + kLookEvery;
}

std::optional<topology::Revision> ask_for_latest(const topology::Topology& file, NodeNumber self,
                                                 const std::string& secret_key, Duration most) {
  const std::unique_ptr<void, int (*)(void*)> context(zmq_ctx_new(), zmq_ctx_term);
  ensure(context != nullptr, "a ZeroMQ context can be made");
  FileInquiry inquiry(context.get(), file, self, secret_key);
  inquiry.ask_some(system_now().monotonic);
  inquiry.wait(most);
  return inquiry.latest();
}

}  // namespace atolldb::region
