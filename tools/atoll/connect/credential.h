#pragma once
// A credential is one line of text with which its holder and a cluster authenticate each other
// (docs/internals/formats/credential.md). It is a secret, so no message may quote it.

#include <string>
#include <string_view>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "tools/atoll/base/prompt.h"

namespace atolldb::tools {

struct CredentialKind {
  std::string_view prefix, name, printed_by;
};
inline constexpr CredentialKind kUserCredential{"atoll-user:", "a user's credential", "atoll access add"};
inline constexpr CredentialKind kJoinToken{"atoll-join:", "a join token", "atoll node invite"};

struct Credential {
  std::string cluster;      // the cluster's name
  std::string cluster_key;  // the cluster's public key, in Z85
  std::string secret_key;   // the holder's secret key, in Z85
  Bytes extra = {};         // The kind of the credential defines these bytes.
};

// Both keys must be valid.
std::string format_credential(const Credential& credential, const CredentialKind& kind = kUserCredential);
Result<Credential> parse_credential(std::string_view text, const CredentialKind& kind = kUserCredential);
// Returns whether the text contains a valid credential of any kind, up to its end.
bool holds_credential(std::string_view text);

}  // namespace atolldb::tools
