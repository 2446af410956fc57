// An engine for tests of the shell around it: same class, nothing of a protocol. Linked in place of the real
// one.
//   ping              is answered at once
//   get               is answered by the next storage event or tick, 50 ms later
//   set KEY VALUE     frame VALUE to the node whose number stands in KEY; what peers send is kept
//   inspect           gives what peers sent, "number:frame" each, and what links did, "number up" or "number
//                     down"
//   cut               cuts the second region; heal heals it
//   append KEY N      writes N lines into the log
//   sadd              logs "stalls", and holds the event loop for 300 ms
//   getdel            gives the monotonic time at which the engine is told that the request came
//   del               is never answered and keeps drained() false
//   status            gives up: fatal
//   digest            breaks an invariant
//   file [FILE]       goes by this topology file from now on, and drains if it has left with it; gives it
//   back

#include <chrono>
#include <map>
#include <thread>
#include <utility>

#include "region/node/engine.h"
#include "region/request/request_revision.h"

namespace atolldb::node {

class Engine::Impl {
 public:
  Impl(const EngineConfig& c, EventLog& l) : self(c.self), keep_file(c.host.keep_file), log(l) {}

  const NodeNumber self;
  const std::function<Status(const topology::Revision&)> keep_file;
  EventLog& log;
  std::vector<RegionId> cut;
  Output output;
  std::map<Instant, std::vector<ClientReply>> later;
  std::string heard;
  Bytes file;
  bool stuck = false, draining = false;

  void go_by(const topology::Revision& revision) {
    if (!keep_file(revision)) return;
    output.revision = std::make_shared<topology::Revision>(revision);
    draining = draining || revision.has_left(self);
  }
  void answer(const ClientId& client, const region::Request& request, Bytes value = {}) {
    output.replies.push_back(reply(client, request, std::move(value)));
  }
  static ClientReply reply(const ClientId& client, const region::Request& request, Bytes value) {
    region::Response response;
    response.correlation = request.correlation;
    response.value = std::move(value);
    return {client.route, std::move(response)};
  }
};

Engine::Engine(const EngineConfig& config, const topology::Revision&, storage::Store&, EventLog& log)
    : impl_(std::make_unique<Impl>(config, log)) {}
Engine::~Engine() = default;

Status Engine::start(Now) { return ok(); }

void Engine::handle_peer_portion(Now, NodeNumber from, BytesView frame, size_t& done) {
  impl_->heard += std::to_string(raw(from)) + ":" + Bytes(frame) + "\n";
  done = frame.size();
}
std::function<Bytes(uint64_t)> Engine::heartbeat() const { return {}; }
void Engine::handle_unread(Now, NodeNumber) {}
void Engine::handle_backlog(Now, NodeNumber, Duration) {}
void Engine::handle_unsent(NodeNumber, size_t) {}
bool Engine::must_defer(const region::Request&, bool) const { return false; }
void Engine::defer(Now, region::DeferredRequest&&) {}
bool Engine::has_due_deferred() const { return false; }
std::optional<region::DeferredRequest> Engine::take_deferred(Now) { return std::nullopt; }
void Engine::note_overload(Now, size_t) {}
void Engine::handle_port_reply(Now, const region::ReplyTo&, region::Response&&) {}
void Engine::handle_unread_replies(size_t) {}
void Engine::handle_refused(Now, NodeNumber) {}
void Engine::withdraw() {}
std::optional<Error> Engine::refusal_of_regions(uint32_t, bool) const { return std::nullopt; }
std::string Engine::status() const { return "{}"; }
void Engine::set_access(const region::Access&, const std::string&) {}
const region::UserSet& Engine::users() const {
  static const region::UserSet kNone;
  return kNone;
}
void Engine::handle_stranger_refused(NodeNumber) {}
void Engine::handle_link(Now, NodeNumber peer, bool up) {
  impl_->heard += std::to_string(raw(peer)) + (up ? " up\n" : " down\n");
}

void Engine::handle_request(Now now, const ClientId& client, region::Admitted&& admitted) {
  const region::Request& request = admitted.request();
  using region::Op;
  switch (request.op) {
    case Op::get:
      impl_->later[now.monotonic + Duration::millis(50)].push_back(Impl::reply(client, request, "later"));
      return;
    case Op::set:
      impl_->output.frames.push_back(
          {NodeNumber{static_cast<uint16_t>(std::stoi(request.key.bytes()))}, request.value});
      return impl_->answer(client, request);
    case Op::inspect:
      return impl_->answer(client, request, impl_->heard);
    case Op::cut:
      impl_->cut = {RegionId{1}};
      return impl_->answer(client, request);
    case Op::heal:
      impl_->cut.clear();
      return impl_->answer(client, request);
    case Op::append:
      for (int line = std::stoi(request.value); line > 0; --line)
        impl_->log.write(LogLevel::info, "one of many lines left=" + std::to_string(line));
      return impl_->answer(client, request);
    case Op::sadd:
      impl_->log.write(LogLevel::info, "stalls");
      std::this_thread::sleep_for(std::chrono::milliseconds(300));
      return impl_->answer(client, request);
    case Op::getdel:
      impl_->answer(client, request, std::to_string(now.monotonic.ns));
      impl_->output.replies.back().response.found = true;
      return;
    case Op::del:
      impl_->stuck = true;
      return;
    case Op::digest:
      ensure(false, "told to break");
      return;
    case Op::status:
      impl_->output.fatal = "told to give up";
      return;
    case Op::file:
      if (!request.value.empty()) {
        impl_->file = request.value;
        impl_->go_by(*region::decode_revision(request.value));
      }
      return impl_->answer(client, request, impl_->file);
    default:
      return impl_->answer(client, request, impl_->draining ? "draining" : "");
  }
}

void Engine::handle_storage(Now) {}
Status Engine::handle_revision(Now, const topology::Revision& revision) {
  impl_->go_by(revision);
  return ok();
}

void Engine::handle_tick(Now now) {
  while (!impl_->later.empty() && impl_->later.begin()->first <= now.monotonic) {
    for (auto& reply : impl_->later.begin()->second) impl_->output.replies.push_back(std::move(reply));
    impl_->later.erase(impl_->later.begin());
  }
}

bool Engine::takes_transactions() const { return false; }
bool Engine::allows(region::Feature) const { return false; }
uint64_t Engine::agreed_time_ms(Now now) const { return now.wall_ms; }
bool Engine::keeps_drafts_open() const { return false; }
bool Engine::predates_disks(const region::SeenIn&) const { return false; }
std::optional<Error> Engine::refusal_of_session(const region::SeenIn&) const { return std::nullopt; }
Result<int64_t> Engine::audience(pubsub::Kind, BytesView) const { return int64_t{0}; }
region::HealthSigns Engine::health() const { return {}; }
void Engine::note_token(const region::SeenIn& /*seen*/) {}
void Engine::announce_stop() {}
void Engine::begin_drain(Now) { impl_->draining = true; }
void Engine::end_notice(Now now) { begin_drain(now); }
bool Engine::drained() const { return impl_->draining && impl_->later.empty() && !impl_->stuck; }

bool Engine::has_much_output() const { return false; }

Output Engine::take_output() {
  Output output = std::exchange(impl_->output, {});
  if (!impl_->later.empty()) output.next_deadline = impl_->later.begin()->first;
  return output;
}

const std::vector<RegionId>& Engine::cut_regions() const { return impl_->cut; }
const std::vector<std::string>& Engine::cut_sites() const {
  static const std::vector<std::string> none;
  return none;
}
std::optional<Error> Engine::refusal_of_long_key(size_t) const { return std::nullopt; }

}  // namespace atolldb::node
