#pragma once
// Asks a server for the temporary credentials of a role. Each function reads its token's file again, because
// the platform replaces that file. Errc::unavailable: the failure may pass.

#include "tools/atoll/transfer/files/aws_credentials.h"
#include "tools/atoll/transfer/files/aws_profile.h"
#include "tools/atoll/transfer/files/s3_settings.h"

namespace atolldb::tools::backup {

// Exchanges the token of a Kubernetes service account, or another web identity, at STS.
Result<AwsCredentials> assume_web_identity(const AwsProfile& profile, const StoreSettings& settings);

// ECS and EKS Pod Identity name their endpoint in variables.
bool has_container_role();
Result<AwsCredentials> fetch_container_role(const StoreSettings& settings);

// Asks the instance metadata service of EC2. Errc::not_found: the machine has no role, or no such service.
Result<AwsCredentials> fetch_machine_role(const AwsProfile& profile);

}  // namespace atolldb::tools::backup
