#include "region/io/os/service_news.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>

namespace atolldb::region {
namespace {

constexpr int kWaitsSeen = 3;  // A wait that lasts this many checks is more than the initial leader election.
constexpr Duration kLookForService = Duration::seconds(1), kLookAgainAtService = Duration::seconds(10);
constexpr Duration kStopAfterNotice = Duration::seconds(30);  // the systemd unit's TimeoutStopSec
constexpr Duration kExtendEvery = Duration::seconds(1);

// Returns a one-line status. `known` is set if the node serves, or if the reason for its wait is known.
std::string state_of_service(const std::string& status, bool& serves, bool& known) {
  const auto report = nlohmann::json::parse(status, nullptr, false);
  if (!report.is_object()) return "";
  serves = report.value("ready", false);
  known = report.value("ready_with_any_lag", false);
  if (known) return serves ? "serves" : "returning: " + report.value("why_not_ready", "");
  if (std::string refusing = report.value("why_refusing", ""); !refusing.empty()) {
    known = true;
    return refusing;
  }
  if (const auto joining = report.find("why_joining"); joining != report.end() && joining->is_string()) {
    known = !joining->get<std::string>().empty();
    if (known) return "waits: " + joining->get<std::string>();
  }
  const auto why = report.value("why_unserved", nlohmann::json::object());
  if (why.empty()) return report.value("catching_up", false) ? "catching up on missed writes" : "starting";
  known = true;
  return "waits: partition " + why.items().begin().key() +
         " is not served: " + why.begin()->get<std::string>();
}

}  // namespace

ServiceNews::ServiceNews(const node::Engine& engine, Duration notice) : engine_(engine), notice_(notice) {
  const char* name = std::getenv("NOTIFY_SOCKET");
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (name == nullptr || (name[0] != '/' && name[0] != '@') || std::strlen(name) >= sizeof address.sun_path)
    return;
  std::memcpy(address.sun_path, name, std::strlen(name));
  if (name[0] == '@') address.sun_path[0] = '\0';  // The socket is in the abstract namespace.
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + std::strlen(name));
  socket_ = Descriptor(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (::connect(socket_.get(), reinterpret_cast<const sockaddr*>(&address), size) != 0) socket_.close();
}

void ServiceNews::tell(const std::string& news) const {
  static_cast<void>(::send(socket_.get(), news.data(), news.size(), MSG_NOSIGNAL));
}

void ServiceNews::tick(Instant now) {
  if (!socket_.valid() || stopping_ || now < next_look_) return;
  bool serves = false, known = false;
  const std::string state = state_of_service(engine_.status(), serves, known);
  next_look_ = now + (serves ? kLookAgainAtService : kLookForService);
  if (state != told_) tell("STATUS=" + state);
  told_ = state;
  waits_ = serves || !known ? 0 : waits_ + 1;
  const bool started = serves || waits_ >= kWaitsSeen;
  if (started && !started_) tell("READY=1");
  started_ |= started;
}

void ServiceNews::tell_stopping() {
  stopping_ = true;
  if (!socket_.valid()) return;
  const int64_t needed_us = (notice_ + kStopAfterNotice).as_millis() * 1000;
  tell("STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=" + std::to_string(needed_us));
}

void ServiceNews::tell_finishing(Instant now) {
  if (!next_extension_) next_extension_ = now + kExtendEvery;
  if (!socket_.valid() || now < *next_extension_) return;
  next_extension_ = now + kExtendEvery;
  tell("STATUS=stopping: waits for transactions\nEXTEND_TIMEOUT_USEC=" +
       std::to_string(kStopAfterNotice.as_millis() * 1000));
}

}  // namespace atolldb::region
