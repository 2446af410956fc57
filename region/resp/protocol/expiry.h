#pragma once
// The options of SET and GETEX that say when a key expires: EX, PX, EXAT, PXAT and what follows them.

#include <optional>
#include <string>

#include "region/request/request.h"
#include "region/resp/protocol/words.h"

namespace atolldb::resp {

// As Redis takes them: an option may be repeated, and the last time counts; two different ones are an error.
class ExpiryOptions {
 public:
  explicit ExpiryOptions(BytesView command) : command_(command) {}
  // Takes the option at `i`, which is at its last word then. `keep`: the one without a time. False: it is
  // none, or does not go with those before it.
  bool take(const Words<BytesView>& words, size_t& i, const char* keep);
  // The option without a time was there.
  bool keeps() const { return keeps_; }
  // The error to answer; nothing: `out` says when the key expires.
  std::optional<std::string> read(region::Expiry& out) const;

 private:
  BytesView command_, option_, amount_;
  bool keeps_ = false;
};

}  // namespace atolldb::resp
