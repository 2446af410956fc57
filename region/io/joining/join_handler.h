#pragma once
// Answers machines that present a join token (docs/internals/replication.md, rule 62). The handler keeps no
// state. It encrypts the cluster's secrets only to the key that an agreed revision names as the claimant.

#include <functional>
#include <string>

#include "region/io/joining/join_messages.h"

namespace atolldb::region {

struct JoinHandler {
  std::string cluster_public_key, cluster_secret_key;  // These are empty if the node has no token.key.
  std::function<SharedSettings()> settings;
  std::function<Result<SharedSecrets>()> secrets;
  std::function<bool(BytesView inviter)> may_invite = [](BytesView) { return true; };
  std::function<bool(BytesView inviter)> lags_behind = [](BytesView) { return false; };

  // Implements node::AnswerJoin.
  Result<Bytes> operator()(BytesView message, const topology::Revision& now, uint64_t wall_ms,
                           const std::function<std::string(topology::Revision)>& propose) const;
};

}  // namespace atolldb::region
