#pragma once
// Gets credentials from a program that prints them as a `credential_process` does. The program's words and
// output may hold secrets, so no error quotes them.

#include <string>
#include <vector>

#include "tools/atoll/transfer/files/aws_credentials.h"

namespace atolldb::tools::backup {

// Searches PATH for the first word, and uses no shell. `origin` names the program in messages.
Result<AwsCredentials> run_credential_program(std::vector<std::string> words, const std::string& origin);

}  // namespace atolldb::tools::backup
