#pragma once
// Finds credentials in the order of AWS's tools, and renews them. The source is chosen once, so a source that
// fails for a moment never makes the command act as another identity. Any thread may use the keeper.

#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>

#include "crdt/base/time.h"
#include "tools/atoll/transfer/files/aws_credentials.h"
#include "tools/atoll/transfer/files/aws_profile.h"
#include "tools/atoll/transfer/files/s3_settings.h"

namespace atolldb::tools::backup {

// Returns whether the variables have a key, or a part of a key.
bool has_key_in_variables();

class CredentialKeeper {
 public:
  CredentialKeeper(const AwsProfile& profile, const StoreSettings& settings);

  // Renews the credentials when that is due. If a renewal fails, the earlier credentials serve for as long as
  // they are valid. Errc::unavailable: the failure may pass.
  Result<AwsCredentials> get();
  // Makes get() ask the source again, unless it has already replaced these credentials.
  void note_refusal(const AwsCredentials& refused);

 private:
  std::optional<AwsCredentials> usable() const;
  void renew();

  std::function<Result<AwsCredentials>()> fetch_;
  bool runs_program_ = false;
  std::mutex renewal_mutex_, mutex_;
  // `mutex_` guards these fields.
  std::optional<AwsCredentials> held_;
  std::optional<Error> failure_;  // The latest renewal has failed with this error.
  bool is_refused_ = false;
  Instant asked_at_, due_{INT64_MIN};
};

}  // namespace atolldb::tools::backup
