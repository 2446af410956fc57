#pragma once
// Implements Idempotency-Key (draft-ietf-httpapi-idempotency-key-header), entity tags with their
// preconditions (RFC 9110, sections 8.8.3 and 13), and the context of a PUT. A handler needs to know nothing
// of these: its one write travels as a checked write (region/request/write_checks.h), and it gets that
// write's original response, so it renders the same answer for every retry.

#include "region/http/protocol/exchange.h"

namespace atolldb::http {

// Runs the method's handler under the checks that the call asks for.
Answer answer_checked(const Path& path, const Path::Method& method, const Exchange& exchange);

}  // namespace atolldb::http
