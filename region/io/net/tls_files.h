#pragma once
// The node's certificate, which is read again whenever its files have changed. Open connections keep the
// certificate of their handshake. A new pair is used as soon as the two files belong together, the whole
// chain is valid, and the certificate has a name of its predecessor or the node's own address. Until then the
// previous pair stays in use, the files are tried again every few seconds, and fault() says why.

#include <memory>
#include <mutex>
#include <string>

#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "region/io/os/file_watch.h"
#include "region/io/security/certificate.h"

namespace atolldb::region {

class TlsFiles {
 public:
  struct Owner {
    std::string node, host;  // the node's name and its address for clients in the topology
  };

  // Errc::io, Errc::invalid: the files cannot be used.
  static Result<std::unique_ptr<TlsFiles>> open(const std::string& chain, const std::string& key,
                                                TlsVersion oldest, Owner owner, EventLog& log);

  // For a handshake that begins now.
  std::shared_ptr<ssl_ctx_st> context(TlsDoor door) const;
  // These three describe the chain in use.
  int64_t ends_s() const;
  bool has_expired() const;
  bool is_valid() const;
  // Why the files are not in use, or why clients refuse the certificate; empty if nothing is wrong.
  std::string fault() const;

 private:
  TlsFiles(std::string chain, std::string key, TlsVersion oldest, Owner owner, EventLog& log);
  // These run on the thread of `watch_`.
  void look(bool changed);
  void read_again(bool changed, int64_t now_s);
  std::string why_refused(const Certificate& next, int64_t now_s) const;
  void warn_of_end(int64_t now_s);

  const std::string chain_, key_, node_, host_;
  const TlsVersion oldest_;
  EventLog& log_;
  int64_t warned_s_ = 0, tried_s_ = 0;
  // Only the thread of `watch_` writes the fields that the mutex protects, so it reads them without the lock.
  mutable std::mutex mutex_;
  Certificate certificate_;
  std::string refusal_;  // why the files are not in use
  FileWatch watch_;
};

}  // namespace atolldb::region
