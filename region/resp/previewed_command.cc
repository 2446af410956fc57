#include "region/resp/previewed_command.h"

#include <iterator>
#include <utility>

#include "region/request/request_codec.h"

namespace atolldb::resp {

namespace {
bool is_same_request(const region::Request& a, const region::Request& b) {
  const region::Request *const first[] = {&a}, *const second[] = {&b};
  return region::encode_requests(first) == region::encode_requests(second);
}
}  // namespace

PreviewedCommand::PreviewedCommand(const TransactionPlan& plan, uint32_t index, const Node& node,
                                   Conversation& outer)
    : plan_(plan), index_(index), node_(node), outer_(outer) {
  start();
  take_requests();
}

void PreviewedCommand::start() {
  const QueuedCommand& queued = plan_.commands()[index_];
  conversation_ = std::make_unique<Conversation>(std::vector<Bytes>(queued.words), outer_.reply.protocol(),
                                                 outer_.random, *node_.statistics, Hold(*node_.room));
  conversation_->run(queued.command->routine(*conversation_, node_));
  asked_ = answered_ = 0;
}

// Returns false if the routine makes a request that it has not made before in this place.
bool PreviewedCommand::take_requests() {
  bool is_known = true;
  for (Conversation::Asked& one : conversation_->take_asked()) {
    one.request.key.move_to(plan_.database_of(index_));
    if (asked_ == exchanges_.size() || !is_same_request(exchanges_[asked_].request, one.request)) {
      exchanges_.resize(asked_);
      exchanges_.push_back({std::move(one.request)});
      is_known = false;
    }
    exchanges_[asked_++].number = one.number;
  }
  return is_known;
}

void PreviewedCommand::answer(size_t place, region::Response&& response, Bytes&& digest) {
  Exchange& exchange = exchanges_[place];
  is_corrected_ = is_corrected_ || (exchange.response && exchange.digest != digest);
  exchange.response = std::move(response);
  exchange.digest = std::move(digest);
}

bool PreviewedCommand::go_on() {
  node_.statistics->go_on(plan_.commands()[index_].command->number);
  if (std::exchange(is_corrected_, false)) start();
  bool is_known = take_requests();
  for (; answered_ < asked_; ++answered_) {
    const Exchange& exchange = exchanges_[answered_];
    if (!exchange.response) break;
    conversation_->answer(exchange.number, region::Response(*exchange.response));
    is_known = take_requests() && is_known;
  }
  is_known = is_known && asked_ == exchanges_.size();
  exchanges_.resize(asked_);
  return is_known && has_ended();
}

std::vector<PreviewedCommand::Exchange> PreviewedCommand::take_answered() {
  const auto end = exchanges_.begin() + static_cast<ptrdiff_t>(answered_);
  std::vector<Exchange> out(std::make_move_iterator(exchanges_.begin()), std::make_move_iterator(end));
  exchanges_.erase(exchanges_.begin(), end);
  asked_ -= std::exchange(answered_, 0);
  return out;
}

}  // namespace atolldb::resp
