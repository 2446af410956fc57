#pragma once
// The files that the daemon serves, as they were when it was built. embed.py writes their source.

#include "crdt/base/bytes.h"

namespace atolldb::http {

extern const BytesView kOpenApi;  // docs/openapi.json
// The sources in region/http/console as one page, and the policy that names the hashes of its script and
// its style sheet.
extern const BytesView kConsolePage, kConsolePolicy;

}  // namespace atolldb::http
