#include "topology/resolver.h"

#include <netdb.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <deque>
#include <mutex>
#include <set>
#include <system_error>
#include <thread>
#include <utility>

#include "crdt/base/ensure.h"

namespace atolldb::topology {
namespace {

constexpr size_t kThreadsMax = 8;  // Slow lookups block at most this many threads.
constexpr std::chrono::seconds kLookupPatience{1};
using Clock = std::chrono::steady_clock;

Result<sockaddr_storage> ask_system(const Address& named, int flags) {
  const std::string host = named.host.starts_with('[') && named.host.ends_with(']')
                               ? named.host.substr(1, named.host.size() - 2)
                               : named.host;
  addrinfo hints{}, *found = nullptr;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags | AI_NUMERICSERV;
  const int unknown = getaddrinfo(host.c_str(), std::to_string(named.port).c_str(), &hints, &found);
  if (unknown != 0)
    return {Errc::io, "host \"" + named.host + "\" cannot be resolved: " + gai_strerror(unknown)};
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> end(found, freeaddrinfo);
  const addrinfo* chosen = found;
  while (chosen != nullptr && chosen->ai_family != AF_INET) chosen = chosen->ai_next;
  if (chosen == nullptr) chosen = found;
  sockaddr_storage out{};
  std::memcpy(&out, chosen->ai_addr, chosen->ai_addrlen);
  return out;
}

bool is_loopback(const sockaddr_storage& address) {
  if (address.ss_family == AF_INET6) {
    sockaddr_in6 ipv6{};
    std::memcpy(&ipv6, &address, sizeof ipv6);
    return IN6_IS_ADDR_LOOPBACK(&ipv6.sin6_addr);
  }
  sockaddr_in ipv4{};
  std::memcpy(&ipv4, &address, sizeof ipv4);
  return ntohl(ipv4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
}

std::string host_of(const sockaddr_storage& address) {
  const std::string endpoint = endpoint_of(address);
  const size_t begin = endpoint.rfind('/') + 1;
  return endpoint.substr(begin, endpoint.rfind(':') - begin);
}

}  // namespace

Result<sockaddr_storage> find_address(const Address& named) { return ask_system(named, 0); }

std::string endpoint_of(const sockaddr_storage& address) {
  char host[NI_MAXHOST], port[NI_MAXSERV];
  ensure(getnameinfo(reinterpret_cast<const sockaddr*>(&address), sizeof address, host, sizeof host, port,
                     sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) == 0,
         "an address can be written as numbers");
  const bool ipv6 = address.ss_family == AF_INET6;
  return std::string("tcp://") + (ipv6 ? "[" : "") + host + (ipv6 ? "]:" : ":") + port;
}

struct Resolver::Request {
  uint64_t of = 0;
  Address named;
  std::optional<sockaddr_storage> last_working;
  Clock::time_point due = Clock::time_point::max();  // when take() is to return the request
  std::optional<Result<sockaddr_storage>> answer = {};
};

struct Resolver::Shared {
  Shared(Lookup&& lookup, std::chrono::seconds lasts)
      : look_up(std::move(lookup)),
        late_answer_lasts(lasts),
        fd(timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK)) {
    ensure(fd >= 0, "the system has a descriptor for a timer");
  }
  ~Shared() { close(fd); }
  void run();
  // These two require the mutex.
  void tell(const Address& named, const Result<sockaddr_storage>& answer);
  void set_timer() const;

  const Lookup look_up;
  const std::chrono::seconds late_answer_lasts;
  const int fd;
  std::mutex mutex;  // guards what follows
  std::vector<Request> requests;
  // Requests for the same address share a lookup, so a silent name server cannot make these grow.
  std::deque<Address> wanted;
  std::set<std::string> unanswered;  // the addresses that are wanted, or are being looked up
  // These answers have come after their requests' fallback, and count until the given time.
  std::map<std::string, std::pair<sockaddr_storage, Clock::time_point>> late;
  size_t threads = 0;
};

void Resolver::Shared::run() {
  sigset_t all;  // Signals are left to the application's own threads.
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);
  std::unique_lock lock(mutex);
  while (!wanted.empty()) {
    const Address named = std::move(wanted.front());
    wanted.pop_front();
    lock.unlock();
    const auto address = look_up(named);
    lock.lock();
    tell(named, address);
  }
  --threads;
}

void Resolver::Shared::tell(const Address& named, const Result<sockaddr_storage>& answer) {
  unanswered.erase(named.text());
  bool is_awaited = false;
  for (Request& request : requests) {
    if (request.answer || request.named.host != named.host || request.named.port != named.port) continue;
    request.answer = answer;
    request.due = {};
    is_awaited = true;
  }
  if (answer && !is_awaited) late[named.text()] = {*answer, Clock::now() + late_answer_lasts};
  set_timer();
}

// Setting the timer also clears its earlier expiry.
void Resolver::Shared::set_timer() const {
  itimerspec timer{};
  const auto first = std::ranges::min_element(requests, {}, &Request::due);
  if (first != requests.end() && first->due != Clock::time_point::max()) {
    const int64_t ns = std::max<int64_t>(1, std::chrono::nanoseconds(first->due - Clock::now()).count());
    timer.it_value = {ns / 1'000'000'000, ns % 1'000'000'000};
  }
  timerfd_settime(fd, 0, &timer, nullptr);
}

Resolver::Resolver(Lookup look_up, WorkingAddresses* working, std::chrono::seconds late_answer_lasts)
    : working_(working), shared_(std::make_shared<Shared>(std::move(look_up), late_answer_lasts)) {}

Resolver::~Resolver() {
  const std::lock_guard lock(shared_->mutex);
  shared_->wanted.clear();
}

int Resolver::fd() const { return shared_->fd; }

std::optional<sockaddr_storage> Resolver::find(uint64_t of, const Address& named) {
  taken_.erase(of);
  if (const auto number = ask_system(named, AI_NUMERICHOST)) return *number;
  Request request{of, named, std::nullopt};
  if (const auto number = working_ != nullptr ? working_->find(named.host) : std::nullopt)
    if (const auto address = ask_system({*number, named.port}, AI_NUMERICHOST)) {
      request.last_working = *address;
      request.due = Clock::now() + kLookupPatience;
    }
  const std::lock_guard lock(shared_->mutex);
  shared_->requests.push_back(std::move(request));
  shared_->set_timer();
  if (const auto late = shared_->late.extract(named.text()); late && Clock::now() < late.mapped().second) {
    shared_->tell(named, late.mapped().first);
    return std::nullopt;
  }
  if (!shared_->unanswered.insert(named.text()).second) return std::nullopt;
  shared_->wanted.push_back(named);
  if (shared_->threads == kThreadsMax) return std::nullopt;
  try {
    std::thread([shared = shared_] { shared->run(); }).detach();
    ++shared_->threads;
  } catch (const std::system_error& error) {
    if (shared_->threads > 0) return std::nullopt;  // A running thread will do the lookup.
    shared_->wanted.clear();
    shared_->tell(named, {Errc::io, std::string("no thread to resolve names: ") + error.what()});
  }
  return std::nullopt;
}

std::vector<FoundAddress> Resolver::take() {
  const std::lock_guard lock(shared_->mutex);
  std::vector<FoundAddress> found;
  if (shared_->requests.empty()) return found;
  const Clock::time_point now = Clock::now();
  for (Request& request : std::exchange(shared_->requests, {})) {
    if (request.due <= now)
      found.push_back(finish(std::move(request)));
    else
      shared_->requests.push_back(std::move(request));
  }
  shared_->set_timer();
  return found;
}

FoundAddress Resolver::finish(Request&& request) {
  const std::string& host = request.named.host;
  FoundAddress found{
      request.of,
      std::move(request.answer)
          .value_or(Result<sockaddr_storage>(
              Errc::io,
              "host \"" + host + "\" cannot be resolved: no name server has answered within a second"))};
  if (!found.address && request.last_working) {
    found.fault = found.address.error().message;
    std::ranges::replace(found.fault, '"', '\'');  // The fault becomes a quoted field of a log line.
    found.address = *request.last_working;
  }
  if (found.address && working_ != nullptr) taken_[request.of] = {host, host_of(*found.address)};
  return found;
}

void Resolver::note_working(uint64_t of) {
  if (const auto taken = taken_.extract(of)) working_->note(taken.mapped().first, taken.mapped().second);
}

std::string find_stray_loopback(const Topology& topology, const Node& self, const Resolver::Lookup& look_up) {
  const auto own = look_up(self.peer);
  if (!own || !is_loopback(*own)) return {};
  std::set<std::string> looked_at{self.peer.host};
  const bool strays = std::ranges::any_of(topology.nodes, [&](const Node& node) {
    if (!looked_at.insert(node.peer.host).second) return false;
    const auto other = look_up(node.peer);
    return !other || !is_loopback(*other);  // A name that does not resolve belongs to another machine.
  });
  return strays ? host_of(*own) : std::string();
}

}  // namespace atolldb::topology
