#include "tools/atoll/joining/join.h"

#include <netdb.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <functional>
#include <random>

#include "client/client_key.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/joining/join_files.h"
#include "tools/atoll/joining/token_holder.h"
#include "tools/atoll/setup/node_settings.h"
#include "topology/format.h"
#include "topology/joining/invitations.h"
#include "topology/resolver.h"

namespace atolldb::tools {
namespace {

using topology::Revision;
using topology::Topology;

constexpr Duration kOwnNodeStartsWithin = Duration::seconds(600), kAskOwnNodeEvery = Duration::millis(200);
constexpr int kEditFailuresMax = 4;
constexpr int64_t kEditPauseMs = 1000;

// Connecting a UDP socket chooses a route, and sends nothing.
Result<std::string> own_address_towards(const topology::Address& contact) {
  const Error unknown{Errc::invalid, "cannot tell the address of this machine: pass --address HOST"};
  auto address = topology::find_address(contact);
  if (!address) return unknown;
  auto* const generic = reinterpret_cast<sockaddr*>(&*address);
  socklen_t size = sizeof *address;
  const Descriptor probe(::socket(address->ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  std::array<char, NI_MAXHOST> host{};
  if (::connect(probe.get(), generic, size) != 0 || ::getsockname(probe.get(), generic, &size) != 0 ||
      ::getnameinfo(generic, size, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) != 0)
    return unknown;
  return std::string(host.data());
}

Result<KeyPair> stored_or_new_key(const NodeFiles& files) {
  if (std::error_code ignored; !std::filesystem::exists(files.key(), ignored)) return make_key_pair();
  const auto key = client::read_client_key(files.key());
  if (!key) return key.error();
  return KeyPair{key->public_key, key->secret_key};
}

std::string section_of_node(const Topology& file, const std::string& name) {
  const topology::Node* node = file.find(name);
  return node == nullptr ? "" : file.digest + topology::format(file.region(node->region), *node);
}

bool is_connected(const nlohmann::ordered_json& status) {
  const auto peers = status.value("peers", nlohmann::ordered_json::object());
  return status.value("standing", "") != "joining" &&
         std::any_of(peers.begin(), peers.end(), [](const auto& peer) { return peer.value("up", false); });
}

class Join {
 public:
  Join(const JoinOptions& options, KeyPair key, Progress& progress)
      : options_(options), holder_{options.contact, options.token, std::move(key)}, progress_(progress) {}

  Result<Revision> run() {
    if (Status prepared = prepare(); !prepared) return prepared.error();
    auto joined = start_and_add();
    if (joined || is_final_) return joined;
    return {joined.error().code,
            joined.error().message +
                "\nRepeat this command with the same token to continue. To give up, see " +
                "docs/operations/nodes.md#when-a-join-fails"};
  }

 private:
  Status prepare() {
    const auto preview = holder_.preview();
    if (!preview) return preview.error();
    const Revision& now = preview->revision;
    const topology::Invitation* invitation = find_invitation(now, holder_.token_key());
    if (invitation == nullptr || invitation->name != service_.name)
      return {Errc::invalid, "the token was altered. Make a new token with `atoll node invite`"};
    if (preview->settings.users != region::JoinUsers::none) key_.file = files_.key();
    // An unauthenticated answer must not stand in for a node that is silent at its encrypted port.
    key_.requires_encryption = preview->settings.users == region::JoinUsers::cluster;
    if (const topology::Node* member = now.file.find(invitation->number)) {
      progress_.line(member->name + " is already a member of cluster " + now.file.cluster);
      node_ = *member;
      cluster_ = with_node_ = now.file;
      return ok();
    }
    cluster_ = now.with_leaving();
    if (Status unused = check_machine(); !unused) return unused;
    if (Status described = describe_node(now, *invitation); !described) return described;
    const auto settings = settings_for_join(service_, preview->settings);
    if (!settings) return settings.error();
    warn_of_foreign_certificate(*settings, files_, node_.resp.host);
    if (Status free = make_room(); !free) return free;

    if (Status kept = store_node_key(files_, holder_.node_key.secret_key); !kept) return kept;
    progress_.line("asking cluster " + cluster_.cluster + " to admit " + node_.name + " at " +
                   node_.resp.host);
    const auto reply = holder_.claim();
    if (!reply) return reply.error();
    // Another command may have completed the change that an interrupted join had proposed.
    if (reply->secrets.token_secret.empty()) return ok();
    return write_join_files(files_, *settings, *reply, with_node_);
  }

  Status check_machine() const {
    if (std::error_code ignored; std::filesystem::exists(files_.topology, ignored)) {
      const auto own = topology::load(files_.topology);
      if (!own) return own.error();
      if (own->digest != cluster_.digest)
        return {Errc::refused, "this machine belongs to another cluster, which is named " + own->cluster +
                                   ". `atoll node init` is only for the first machine of a cluster. If the "
                                   "other cluster is not needed, stop and disable its node, move " +
                                   files_.topology + ", " + files_.token() + ", " + files_.settings() +
                                   " and the node's directory in " + service_.data +
                                   " away, and repeat this command"};
    }
    if (!has_been_member(files_)) return ok();
    return {Errc::refused,
            files_.data +
                " holds the data of a node that is or was a member of a cluster. If that node has left its "
                "cluster, stop it, move the directory away, and repeat this command"};
  }

  Status describe_node(const Revision& now, const topology::Invitation& invitation) {
    const auto address = options_.address.empty() ? own_address_towards(options_.contact)
                                                  : Result<std::string>(options_.address);
    if (!address) return address.error();
    node_ = node_at(invitation.name, *address, service_.base_port);
    node_.number = invitation.number;
    node_.public_key = holder_.node_key.public_key;
    for (const topology::Node& member : cluster_.nodes) {
      if (member.client.text() == node_.client.text())
        return {Errc::refused,
                member.name + " at " + member.resp.text() +
                    " is already a member. Use the token on another " +
                    "machine, or pass another --address or --base-port. If " + member.name +
                    " is lost for good, first run `atoll node remove " + member.name +
                    " --dead` on another machine (docs/operations/nodes.md#replacing-a-dead-machine)"};
      if (has_loopback_address(member) != has_loopback_address(node_))
        return {Errc::refused, member.name + " at " + member.resp.host + " and " + node_.name + " at " +
                                   *address +
                                   " could not reach each other. Pass another --address, or see "
                                   "docs/operations/nodes.md#changing-an-address"};
    }
    auto file = topology::with_invited_node(now.target(), invitation, node_);
    if (!file) return file.error();
    with_node_ = *std::move(file);
    return ok();
  }

  // An unfinished join is continued if it describes the same node, and is discarded otherwise.
  Status make_room() const {
    const auto earlier = topology::load(files_.joining());
    if (!earlier) return service_.check_ports(node_);
    if (section_of_node(*earlier, node_.name) == section_of_node(with_node_, node_.name)) return ok();
    service_.stop();
    if (const topology::Node* old = earlier->find(node_.name); old != nullptr && is_listening(*old))
      return {Errc::refused, "the node of an earlier attempt is running: stop it, and repeat this command"};
    const Status free = service_.check_ports(node_);
    return free ? clear_unfinished_join(files_) : free;
  }

  Result<Revision> start_and_add() {
    if (service_.has_unit() || !is_listening(node_))
      if (Status started = service_.start(); !started) return started.error();
    if (!await_own_status(kOwnNodeStartsWithin, "waiting for the node to start",
                          [](const auto&) { return true; }))
      return {Errc::unavailable, node_.name + " does not answer at " + node_.client.text()};
    ApplyOptions begin = options_.apply;
    begin.no_wait = true;
    auto begun = edit_with_retries(cluster_, begin);
    if (!begun) return begun;
    if (is_being_added(*begun) && !await_peers(*begun)) return withdraw(*begun);
    // A forwarding node holds no partitions, so the cluster does not depend on it.
    if (begun->is_out(node_.number) && !await_peers(*begun)) return {Errc::unavailable, why_unconnected()};
    auto own = KnownCluster(begun->file, key_).ask_revision({.nodes = {node_.number}});
    if (!own) return own;
    if (own->number == 0) return {Errc::unavailable, node_.name + " has not stored the cluster's topology"};
    if (Status finished = finish_join_files(files_, *own); !finished) return finished.error();
    if (!is_being_added(*begun)) return begun;
    return edit_with_retries(begun->file, {});
  }

  // Other joins may outbid this command's ballots, and a node refuses this machine's key until the node has
  // heard of the claim. Only the failures since the cluster's latest revision count.
  Result<Revision> edit_with_retries(const Topology& known, const ApplyOptions& how) {
    std::random_device entropy;
    uint64_t number = 0;
    for (int failures = 1;; ++failures) {
      auto edited = edit_topology({known, key_}, std::bind_front(&Join::add_node, this), how, progress_);
      if (edited || is_final_ || failures == kEditFailuresMax) return edited;
      sleep_for(Duration::millis(kEditPauseMs + entropy() % kEditPauseMs));
      const auto latest = holder_.preview();
      if (!latest) {
        is_final_ = latest.error().code == Errc::forbidden || latest.error().code == Errc::not_found;
        return is_final_ ? latest.error() : edited.error();
      }
      const uint64_t before = std::exchange(number, latest->revision.number);
      if (before != 0 && before != number) failures = 0;
      progress_.line("trying again, because: " + edited.error().message);
    }
  }

  // The token is checked against the revision that the change follows, so a revocation cannot be overtaken.
  Status add_node(const Revision& now, Topology& file) {
    const topology::Node* listed = file.find(node_.number);
    if (listed != nullptr && listed->public_key == node_.public_key) return ok();
    const auto state = check_token(now, holder_.token_key(), node_.public_key, wall_now_ms());
    is_final_ = !state;
    if (!state) return state.error();
    auto next = with_invited_node(file, *find_invitation(now, holder_.token_key()), node_);
    if (!next) return next.error();
    file = *std::move(next);
    return ok();
  }

  bool is_being_added(const Revision& now) const {
    const topology::Node* node = now.file.find(node_.number);
    return node != nullptr && (now.step_of(node->region) == topology::RegionStep::arriving ||
                               (now.moves() && now.other.find(node_.number) == nullptr));
  }

  bool await_own_status(Duration limit, const std::string& text,
                        const std::function<bool(const nlohmann::ordered_json&)>& holds) {
    for (const Instant end = monotonic_now() + limit; monotonic_now() < end; sleep_for(kAskOwnNodeEvery)) {
      for (const auto& [node, status] : KnownCluster(with_node_, key_).statuses({node_.number}))
        if (holds(status)) return true;
      progress_.update(0, 1, text);
    }
    return false;
  }

  bool await_peers(const Revision& now) {
    with_node_ = now.file;
    return await_own_status(Duration::millis(static_cast<int64_t>(options_.connect_within_ms)),
                            "waiting for the other nodes to connect", is_connected);
  }

  std::string why_unconnected() const {
    return node_.name + " and the other nodes did not connect within " +
           span_text(options_.connect_within_ms) + ". Check the address " + node_.peer.host +
           " and the firewall rules for the ports " + std::to_string(node_.peer.port) + " and " +
           std::to_string(node_.ring.port) + " (docs/operations/ports.md)";
  }

  Error withdraw(const Revision& begun) {
    is_final_ = true;
    const std::string cause = why_unconnected();
    progress_.line("no other node answers " + node_.name + "; taking the change back");
    auto now = KnownCluster(begun.file, key_).ask_revision();
    if (now && is_being_added(*now))
      now = apply_topology({now->file, key_}, {.undo = true, .dead = options_.apply.dead}, progress_);
    if (!now || now->file.find(node_.number) != nullptr)
      return {Errc::unavailable, cause + ". Then repeat this command, or run `atoll topology apply --undo`" +
                                     (now ? "" : ", which has just failed: " + now.error().message)};
    service_.stop();
    return {Errc::unavailable, cause + ". The cluster is as it was. Remove " + files_.data +
                                   ", and join with a new token from `atoll node invite`"};
  }

  const JoinOptions& options_;
  const NodeService& service_ = options_.service;
  const NodeFiles files_ = service_.files();
  const TokenHolder holder_;
  Progress& progress_;
  topology::Node node_;
  Topology cluster_, with_node_;
  ClusterKey key_;
  bool is_final_ = false;  // Repeating the command with the same token cannot help.
};

}  // namespace

Result<Revision> join_cluster(const JoinOptions& options, Progress& progress) {
  const auto lock = options.service.lock();
  if (!lock) return lock.error();
  auto key = stored_or_new_key(options.service.files());
  if (!key) return key.error();
  return Join(options, *std::move(key), progress).run();
}

}  // namespace atolldb::tools
