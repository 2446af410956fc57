#pragma once
// The web console (docs/operations/console.md), and the paths that it reads besides those of conflicts and
// hot keys.

#include "region/http/protocol/exchange.h"

namespace atolldb::http {

// /v1/keys and /v1/inspect, which take the parameters of requests for keys.
std::span<const Path> browsing_paths();

Answer get_console(const Exchange& exchange);
Answer get_me(const Exchange& exchange);
Answer get_duration(const Exchange& exchange);
Answer get_cluster(const Exchange& exchange);
Answer get_events(const Exchange& exchange);
Answer get_slow_log(const Exchange& exchange);
Answer list_keys(const Exchange& exchange);
Answer inspect_key(const Exchange& exchange);

}  // namespace atolldb::http
