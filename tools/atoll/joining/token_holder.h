#pragma once
// Presents a join token to one node of the cluster, and accepts only replies that the cluster's key has made.

#include <string>

#include "region/io/joining/join_messages.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/connect/credential.h"

namespace atolldb::tools {

struct TokenHolder {
  topology::Address contact;
  Credential token;
  KeyPair node_key;

  // Returns the public half of the token.
  std::string token_key() const;
  // Fetches the topology and the settings. The token stays unused.
  Result<region::JoinReply> preview() const;
  // Binds the token to the node's key, and fetches the secrets too. The call is safe to repeat.
  Result<region::JoinReply> claim() const;
};

}  // namespace atolldb::tools
