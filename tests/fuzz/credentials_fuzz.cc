// The input is read as a credential, a join token, a backup's public key and a time. An accepted secret has
// only one spelling. The input is also read as a credential's head and binary body, which get their checksum.

#include <sodium.h>

#include "crdt/base/edited_line.h"
#include "tests/fuzz/input.h"
#include "tools/atoll/base/backup_key.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/credential.h"

namespace {

using namespace atolldb;
using namespace atolldb::tools;

std::string credential_of(const std::string& head, Bytes body) {
  const Bytes checked = head + body;
  std::array<unsigned char, crypto_hash_sha256_BYTES> hash{};
  crypto_hash_sha256(hash.data(), reinterpret_cast<const unsigned char*>(checked.data()), checked.size());
  body.append(hash.begin(), hash.begin() + 4);
  std::string text(2 * body.size(), '\0');
  return head + sodium_bin2base64(text.data(), text.size(),
                                  reinterpret_cast<const unsigned char*>(body.data()), body.size(),
                                  sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

void read_credential(const std::string& text) {
  (void)holds_credential(text);
  for (const CredentialKind& kind : {kUserCredential, kJoinToken})
    if (const auto credential = parse_credential(text, kind))
      fuzz::check(format_credential(*credential, kind) == edited_line(text), "a credential has one spelling");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  fuzz::Input input(data, size);
  const std::string text(input.rest()), head(input.until('\n'));
  read_credential(text);
  read_credential(credential_of(head, Bytes(input.rest())));
  if (const auto key = BackupPublicKey::parse(text))
    fuzz::check(key->text() == edited_line(text), "a key has one spelling");
  if (const auto time = parse_time(text); time && time < parse_time("9999-01-01T00:00Z"))
    fuzz::check(parse_time(precise_time_of(*time)) == time, "a time is read as it is printed");
  return 0;
}
