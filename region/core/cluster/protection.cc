#include "region/core/cluster/protection.h"

#include "region/request/refusals.h"

namespace atolldb::region {
namespace {

constexpr Protections kOfUsersFile = kNeedsUsers | kNeedsTls;

constexpr Protections except(Protections some, Protections others) {
  return static_cast<Protections>(some & ~others & kAllProtections);
}

}  // namespace

std::vector<std::string> names_of_protections(Protections protections) {
  std::vector<std::string> names;
  if ((protections & kNeedsUsers) != 0) names.emplace_back("users");
  if ((protections & kNeedsTls) != 0) names.emplace_back("tls_only");
  if ((protections & kHasCertificate) != 0) names.emplace_back("certificate");
  return names;
}

void Protection::begin(const Start& start) {
  is_active_ = true;
  has_users_file_ = start.has_users_file;
  own_.has = start.has;
  own_.memory = start.memory;
  if (start.allows_unprotected) own_.memory.waived = except(kAllProtections, start.has);
}

void Protection::set_users_file(Protections of_file) {
  const auto has = static_cast<Protections>(except(own_.has, kOfUsersFile) | of_file);
  own_.memory.waived |= except(own_.has, has);
  own_.has = has;
}

void Protection::hear(NodeNumber peer, const DeclaredProtection& declared) {
  Other& other = others_[peer];
  other.declared = declared;
  other.was_open |=
      declared.is_said() ? declared.open : except(kAllProtections, other.refuses_strangers ? kNeedsUsers : 0);
}

// A users file that admits everybody may refuse strangers for their lack of encryption, so the refusal says
// nothing to a node that may have the same file.
void Protection::note_refuses_strangers(NodeNumber peer) {
  if (has_users_file_) return;
  Other& other = others_[peer];
  other.refuses_strangers = true;
  other.was_open = except(other.was_open, kNeedsUsers);
}

Protection::Survey Protection::survey(const std::vector<NodeNumber>& peers) {
  Survey found;
  for (const NodeNumber peer : peers) {
    const Other& other = others_[peer];
    DeclaredProtection declared = other.declared.value_or(DeclaredProtection{});
    found.is_complete = found.is_complete && declared.is_said();
    found.all_have &= declared.has;
    if (!declared.is_said() && other.refuses_strangers) declared.has = kNeedsUsers;
    found.some_have |= declared.has;
    found.required |= declared.memory.required;
  }
  return found;
}

void Protection::judge(const std::vector<NodeNumber>& peers) {
  if (!is_active_) return;
  const Survey found = survey(peers);
  const Protections lacks = except(kAllProtections, own_.has);
  ProtectionMemory& memory = own_.memory;
  const Protections abandoned = found.is_complete ? except(lacks, found.some_have) : 0;
  memory.waived &= lacks;
  memory.required |= found.required;
  memory.required |= own_.has & found.all_have;
  memory.required = except(memory.required, memory.waived | abandoned);

  if (peers.empty()) was_alone_ = kAllProtections;
  unproven_ = except(lacks, memory.waived | was_alone_ | abandoned);
  for (const auto& [peer, other] : others_) unproven_ = except(unproven_, other.was_open);
  own_.missing = lacks & (memory.required | (found.some_have & unproven_));
  own_.open = except(lacks, own_.missing);
}

bool Protection::is_known_to_be_open(NodeNumber peer) const {
  const auto found = others_.find(peer);
  return !is_active_ || (found != others_.end() &&
                         (found->second.declared.value_or(DeclaredProtection{}).open & kNeedsUsers) != 0);
}

std::string Protection::why_refusing() const {
  if (!refuses_clients()) return {};
  std::string why = kRefusesClients;
  if (!has_users_file_ && (own_.missing & kOfUsersFile) != 0)
    why +=
        "it has no users file and its cluster requires users: name the file under [access] in the node's "
        "settings, and restart the node";
  else if ((own_.missing & kNeedsUsers) != 0)
    why +=
        "its users file admits everybody and its cluster requires users: copy the cluster's users file to "
        "the node";
  else if ((own_.missing & kNeedsTls) != 0)
    why +=
        "its users file allows unencrypted connections and its cluster requires TLS: copy the cluster's "
        "users file to the node";
  else
    why +=
        "it has no TLS certificate and its cluster uses TLS: name a certificate under [tls] in the node's "
        "settings, and restart the node";
  return why + ". To run the node with less protection on purpose, start atolld with --allow-unprotected";
}

}  // namespace atolldb::region
