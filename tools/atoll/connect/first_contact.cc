#include "tools/atoll/connect/first_contact.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <memory>
#include <set>
#include <utility>

#include "client/links.h"
#include "region/request/request_codec.h"
#include "region/request/request_revision.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/names.h"

namespace atolldb::tools {
namespace {

constexpr Duration kClusterKeyWithin = Duration::seconds(3);

client::ClientKey key_pair_of(const std::string& secret_key) {
  std::array<char, topology::kPublicKeyBytes + 1> public_key{};
  if (!secret_key.empty())
    ensure(zmq_curve_public(public_key.data(), secret_key.c_str()) == 0, "a secret key was checked");
  return {secret_key, public_key.data()};
}

class ContactRound : public client::Links::Handler {
 public:
  ContactRound(const std::string& secret_key, region::Request request, bool by_slots,
               const Patience& patience)
      : links_(context_, 0, key_pair_of(secret_key)),
        request_(std::move(request)),
        by_slots_(by_slots),
        patience_(patience) {
    request_.correlation = 1;
    if (request_.deadline_ms == 0) request_.deadline_ms = region::kDeadlineDefaultMs;
  }

  std::vector<Result<region::Response>> run(const std::vector<Contact>& contacts) {
    waiting_ = contacts.size();
    links_.grow(waiting_);
    sent_.resize(waiting_);
    results_.assign(waiting_, Error{Errc::unavailable, "no connection in time"});
    end_ = monotonic_now() + Duration::millis(request_.deadline_ms);
    for (uint32_t i = 0; i < contacts.size(); ++i)
      links_.open({i}, contacts[i].address, contacts[i].public_key);
    while (waiting_ > 0 && monotonic_now() < end_) links_.poll(-1, end_ - monotonic_now(), *this);
    return std::move(results_);
  }

 private:
  void on_up(client::LinkId link) override { send(link, by_slots_); }
  void on_writable(client::LinkId /*link*/) override {}

  void on_down(client::LinkId link, const Error& why) override {
    --waiting_;
    if (sent_[link.index] > 0) return;
    const bool failed_handshake = why.code != Errc::forbidden && links_.had_connected(link);
    results_[link.index] = Error{failed_handshake ? Errc::refused : why.code, why.message};
  }

  void on_frame(client::LinkId link, BytesView frame) override {
    auto responses = region::decode_responses(frame);
    if (responses && !responses->empty()) {
      region::Response& response = responses->front();
      // A node refuses the whole frame if the caller has guessed the cluster's placement wrongly.
      if (response.correlation == 0 && response.code == Errc::version && sent_[link.index] == 1)
        return send(link, !by_slots_);
      if (patience_) end_ = std::min(end_, monotonic_now() + patience_(response));
      results_[link.index] = std::move(response);
    }
    links_.close(link);
    --waiting_;
  }

  void send(client::LinkId link, bool by_slots) {
    if (links_.stuck(link)) return;
    ++sent_[link.index];
    results_[link.index] = Error{Errc::timeout, "the request was sent, and got no answer"};
    const std::array<const region::Request*, 1> requests{&request_};
    links_.send(link, region::encode_client_requests(requests, by_slots));
  }

  zmq::context_t context_;
  client::Links links_;
  region::Request request_;
  const bool by_slots_;
  const Patience& patience_;
  std::vector<int> sent_;  // the number of frames that each contact was sent
  std::vector<Result<region::Response>> results_;
  size_t waiting_ = 0;
  Instant end_;
};

std::string explain_failed_call(const topology::Address& address, const Credential& credential,
                                const Error& error) {
  const std::string port_hint = ". Name a running node by its host and its client port, which is " +
                                std::to_string(kDefaultClientPort) + " by default";
  if (error.code == Errc::timeout) return address.text() + ": " + error.message;
  if (credential.secret_key.empty())
    return "cannot reach a node at " + address.text() + " (" + error.message + ")" + port_hint;
  if (error.code == Errc::forbidden)
    return "cluster " + credential.cluster + " refuses this credential: it was revoked, or has not reached " +
           address.text() + " yet";
  if (error.code == Errc::refused)
    return address.text() + " did not prove that it belongs to cluster " + credential.cluster +
           ". Check the address, whose port is usually 10500 for a stretched cluster. If it is right, the "
           "node hangs, is older than version 0.5, or has another token.key than the one with which the "
           "credential was made";
  return "cannot connect to " + topology::keyed_client(address).text() + ", the encrypted port of " +
         address.text() + port_hint + ". A cluster without users has no encrypted port";
}

}  // namespace

Result<topology::Address> parse_node_address(std::string_view text) {
  topology::Address address{{}, kDefaultClientPort};
  bool has_valid_port = true;
  if (const size_t colon = text.rfind(':');
      colon != std::string_view::npos && (colon == text.find(':') || text[colon - 1] == ']')) {
    const char* const end = text.data() + text.size();
    const auto [at, error] = std::from_chars(text.data() + colon + 1, end, address.port);
    has_valid_port = error == std::errc{} && at == end && address.port != 0;
    text = text.substr(0, colon);
  }
  address.host = text.starts_with('[') && text.ends_with(']') ? text.substr(1, text.size() - 2) : text;
  if (has_valid_port && topology::is_host(address.host)) return address;
  // The text is not quoted, because it may be a secret in the wrong place.
  return {Errc::invalid,
          "found an invalid address, expected a node's HOST or HOST:CLIENT_PORT, such as eu-1.example.com, "
          "10.1.0.1:10000 or [fd00::1]:10000"};
}

std::vector<Result<region::Response>> call_contacts(const std::vector<Contact>& contacts,
                                                    const std::string& secret_key, region::Request request,
                                                    bool by_slots, const Patience& patience) {
  return ContactRound(secret_key, std::move(request), by_slots, patience).run(contacts);
}

Result<region::Response> call_address(const topology::Address& address, const Credential& credential,
                                      region::Request request) {
  auto response = std::move(
      call_contacts({{address, credential.cluster_key}}, credential.secret_key, std::move(request), true)
          .front());
  if (response) return response;
  return {response.error().code, explain_failed_call(address, credential, response.error())};
}

Result<topology::Revision> fetch_revision(const topology::Address& address, const Credential& credential) {
  const auto response = call_address(address, credential, {.op = region::Op::file});
  if (!response) return response.error();
  if (response->outcome != region::Outcome::done)
    return {response->code, address.text() + ": " + response->message};
  return region::decode_revision(response->value);
}

Result<Credential> credential_for(const KnownCluster& known, const std::string& secret_key) {
  const auto cluster = Cluster::open(known);
  if (!cluster) return cluster.error();
  std::set<std::string> keys;
  Error failure;
  for (const region::Response& response :
       ask_nodes(cluster->client(), numbers_in(known.topology()), {.op = region::Op::cluster_key},
                 static_cast<uint32_t>(kClusterKeyWithin.as_millis()))) {
    if (response.outcome == region::Outcome::done)
      keys.insert(response.value);
    else if (is_from_node(response) || failure.message.empty())
      failure = {response.code, response.message};
  }
  if (keys.empty())
    return {failure.code, "no node of version 0.5 or later has told the cluster's key: " + failure.message};
  if (keys.size() > 1 || !topology::is_public_key(*keys.begin()))
    return {
        Errc::refused,
        "all nodes need the same token.key, from which they derive the cluster's key. `atoll status` names "
        "the nodes that differ (docs/operations/nodes.md#replacing-the-session-token-secret)"};
  return Credential{known.topology().cluster, *keys.begin(), secret_key};
}

}  // namespace atolldb::tools
