// Any text as a users file is either accepted or refused with a message that names the file. An accepted file
// gives every secret to the user that has it.

#include "region/io/security/access_rules.h"
#include "tests/fuzz/input.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace atolldb;
  using fuzz::check;
  const auto rules = region::parse_access({reinterpret_cast<const char*>(data), size}, "access.toml");
  if (!rules) {
    check(rules.error().message.starts_with("access.toml"), "a refusal names the file");
    return 0;
  }
  region::SecretNumbers numbers;
  const region::Access access(std::vector(rules->users), rules->far_plain, "", numbers);
  check(!access.is_open(), "an accepted file has a user");
  for (const region::User& user : rules->users)
    for (const std::string& secret : user.secrets) {
      const auto who = access.sign_in(user.name, secret);
      check(user.disabled ? !who : who && access.user_of(*who)->name == user.name,
            "a secret authenticates its own user, unless that user is disabled");
      const int64_t expiry_s = region::expiry_of(secret);
      check(expiry_s == INT64_MAX ? region::without_expiry(secret) == secret
                                  : secret.ends_with(region::utc_text(expiry_s)),
            "an expiry time is read as it is written");
    }
  return 0;
}
