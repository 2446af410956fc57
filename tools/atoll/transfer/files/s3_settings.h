#pragma once
// The store's address and options (docs/operations/object-storage.md#settings). A variable overrides the
// profile.

#include <cstdint>
#include <string>

#include "tools/atoll/transfer/files/aws_profile.h"
#include "tools/atoll/transfer/files/http_exchange.h"

namespace atolldb::tools::backup {

struct StoreSettings {
  std::string region = "us-east-1";
  // An empty text stands for the default.
  std::string endpoint, authorities, addressing, encryption, encryption_key, part_mib;

  static Result<StoreSettings> read(const AwsProfile& profile);

  // The path of the result has no slash at its end.
  UrlParts url_of(const std::string& bucket) const;
  Result<std::string> sts_url(const AwsProfile& profile) const;
  // Returns 0 unless the operator has chosen the size of an upload's parts.
  uint64_t part_bytes() const;
};

}  // namespace atolldb::tools::backup
