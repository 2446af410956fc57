#include "region/io/security/tls_stream.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "crdt/base/ensure.h"

namespace atolldb::region {
namespace {

constexpr uint64_t kRecordsMax = uint64_t{1} << 24;  // under one key (RFC 8446, 5.5)
constexpr size_t kRecordBytesMax = SSL3_RT_MAX_PLAIN_LENGTH;
constexpr size_t kRecordOverheadMax = 32;  // of the AEAD cipher suites

// SSL_get_error() takes an earlier error of the thread for its own. Clearing costs as much as decrypting
// does.
void forget_errors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

// Before 3.0.14, 3.1.6, 3.2.2 and 3.3.1, SSL_free_buffers() frees a record that has arrived in part
// (CVE-2024-4741). With those versions, idle connections keep their buffers.
bool frees_buffers_safely(unsigned minor, unsigned patch) {
  constexpr std::array<unsigned, 4> kFixedInPatch{14, 6, 2, 1};
  return OPENSSL_version_major() > 3 || minor >= kFixedInPatch.size() || patch >= kFixedInPatch[minor];
}

}  // namespace

// How OpenSSL gets and leaves a stream's bytes.
struct TlsBytes {
  static int take(BIO* bio, const char* bytes, int size) {
    BIO_clear_retry_flags(bio);
    static_cast<TlsStream*>(BIO_get_data(bio))->output_.append(bytes, static_cast<size_t>(size));
    return size;
  }

  static int give(BIO* bio, char* to, int size) {
    BytesView& input = static_cast<TlsStream*>(BIO_get_data(bio))->input_;
    BIO_clear_retry_flags(bio);
    if (input.empty()) {
      BIO_set_retry_read(bio);
      return -1;
    }
    const size_t count = std::min(input.size(), static_cast<size_t>(size));
    std::memcpy(to, input.data(), count);
    input.remove_prefix(count);
    return static_cast<int>(count);
  }

  static long control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

  static BIO* of(TlsStream& stream) {
    static BIO_METHOD* const kMethod = [] {
      BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "stream in memory");
      ensure(method != nullptr && BIO_meth_set_write(method, take) && BIO_meth_set_read(method, give) &&
                 BIO_meth_set_ctrl(method, control),
             "OpenSSL takes a way to read and write");
      return method;
    }();
    BIO* bio = BIO_new(kMethod);
    ensure(bio != nullptr, "OpenSSL has memory");
    BIO_set_data(bio, &stream);
    BIO_set_init(bio, 1);
    return bio;
  }
};

void TlsStream::End::operator()(ssl_st* session) const { SSL_free(session); }

TlsStream::TlsStream(ssl_ctx_st* context, Part part) : session_(SSL_new(context)) {
  SSL* const session = session_.get();
  ensure(session != nullptr, "OpenSSL has memory");
  BIO* const bio = TlsBytes::of(*this);
  SSL_set_bio(session, bio, bio);  // which owns it
  if (part == Part::connects)
    SSL_set_connect_state(session);
  else
    SSL_set_accept_state(session);
}

TlsStream::~TlsStream() = default;

void TlsStream::note(int result) {
  const int error = SSL_get_error(session_.get(), result);
  ended_ |= error == SSL_ERROR_ZERO_RETURN;
  failed_ |= error != SSL_ERROR_WANT_READ && error != SSL_ERROR_ZERO_RETURN;
}

bool TlsStream::shake() {
  forget_errors();
  const int result = SSL_do_handshake(session_.get());
  if (result != 1) note(result);
  return result == 1;
}

size_t TlsStream::read(char* to, size_t size) {
  forget_errors();
  size_t got = 0;
  const int result = SSL_read_ex(session_.get(), to, size, &got);
  if (result != 1) note(result);
  return got;
}

bool TlsStream::may_have_more() const { return !input_.empty() || SSL_has_pending(session_.get()) == 1; }

void TlsStream::rest() {
  static const bool kIsSafe = frees_buffers_safely(OPENSSL_version_minor(), OPENSSL_version_patch());
  if (kIsSafe) SSL_free_buffers(session_.get());
}

Bytes TlsStream::read_all() {
  Bytes out;
  while (may_have_more()) {
    const size_t before = out.size();
    // Plain text is shorter than its records, and one of them may have been kept from before.
    out.resize(before + std::max(input_.size(), size_t{1024}));
    const size_t got = read(out.data() + before, out.size() - before);
    out.resize(before + got);
    if (got == 0) break;
  }
  return out;
}

void TlsStream::change_keys() {
  records_ = 0;
  if (SSL_version(session_.get()) < TLS1_3_VERSION) return;  // TLS 1.2 has no key update.
  ensure(SSL_key_update(session_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1, "OpenSSL changes keys");
}

void TlsStream::write(BytesView plain) {
  if (plain.empty() || failed_) return;
  forget_errors();
  records_ += 1 + plain.size() / kRecordBytesMax;
  if (records_ > kRecordsMax) change_keys();
  if (plain.size() > kRecordBytesMax)  // The output grows once, and not record by record.
    output_.reserve(output_.size() + plain.size() +
                    (1 + plain.size() / kRecordBytesMax) * kRecordOverheadMax);
  size_t written = 0;
  const int result = SSL_write_ex(session_.get(), plain.data(), plain.size(), &written);
  if (result != 1) note(result);
}

void TlsStream::end() {
  forget_errors();
  if (!failed_) SSL_shutdown(session_.get());
}

const char* tls_problem() {
  const unsigned long error = ERR_peek_last_error();
  const char* reason = error == 0 ? nullptr : ERR_reason_error_string(error);
  return reason == nullptr ? "" : reason;
}

}  // namespace atolldb::region
