#include "region/core/routing/forwarded_scripts.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "region/request/request_script.h"

namespace atolldb::region {

namespace {

// Calls `visit` with each string that may be a source, and with its bit in Forward::omitted_sources.
template <typename Visit>
void for_each_source(Request& request, const Visit& visit) {
  if (runs_script(request.op)) return visit(request.value, uint64_t{1});
  if (!is_transaction(request.op) || arg::HasChecks::of(request)) return;
  const size_t end = std::min<size_t>(request.args.size(), std::numeric_limits<uint64_t>::digits);
  for (size_t i = kTransactionTextsFrom + (uses_group(request) ? kGroupArgs : 0); i < end; ++i)
    visit(request.args[i], uint64_t{1} << i);
}

// `place` is a string that for_each_source() has visited.
const Bytes& source_at(const Request& request, const Bytes& place) {
  return runs_script(request.op) ? value_or_source(request) : place;
}

}  // namespace

ForwardedScripts::Sent& ForwardedScripts::record_of(const Bytes& source) {
  if (const auto found = sent_.find(source); found != sent_.end()) return found->second;
  if (sent_.size() == KnownScripts::kCountMax || sent_bytes_ + source.size() > KnownScripts::kBytesMax) {
    sent_.clear();
    sent_bytes_ = 0;
  }
  sent_bytes_ += source.size();
  return sent_.emplace(source, Sent{node_.host.interpreter->digest_of(source), {}}).first->second;
}

void ForwardedScripts::forward(NodeNumber to, Forward message, Request& request) {
  std::vector<std::pair<Bytes*, Bytes>> omitted;
  // The receiver does not keep the order behind a client's retry, so a retry must not be sent back.
  if (request.attempt <= 1 && node_.compatibility.allows(Feature::omitted_sources))
    for_each_source(request, [&](Bytes& place, uint64_t bit) {
      const Bytes& source = source_at(request, place);
      if (!is_worth_omitting(source)) return;
      Sent& sent = record_of(source);
      if (sent.receivers.insert(to).second) return;
      message.omitted_sources |= bit;
      omitted.emplace_back(&place, std::exchange(place, sent.digest));
    });
  KnownScripts::Source shared = omitted.empty() ? nullptr : std::exchange(request.source, nullptr);
  work_.out.forward(to, message, request);
  if (shared) request.source = std::move(shared);
  for (auto& [place, source] : omitted) *place = std::move(source);
}

void ForwardedScripts::note_returned(NodeNumber from, Request& request) {
  for_each_source(request, [&](const Bytes& place, uint64_t) {
    if (const auto found = sent_.find(source_at(request, place)); found != sent_.end())
      found->second.receivers.erase(from);
  });
}

bool ForwardedScripts::restore(uint64_t omitted, Request& request) {
  const Interpreter* const interpreter = node_.host.interpreter.get();
  const bool caches = interpreter != nullptr && node_.compatibility.has_agreed_on(Feature::omitted_sources);
  for_each_source(request, [&](Bytes& text, uint64_t bit) {
    if ((omitted & bit) == 0) {
      if (caches && is_worth_omitting(text)) received_.add(interpreter->digest_of(text), text);
    } else if (KnownScripts::Source source = received_.find(text)) {
      text = runs_script(request.op) ? BytesView() : *source;
      if (runs_script(request.op)) request.source = std::move(source);
      omitted &= ~bit;
    }
  });
  return omitted == 0;
}

}  // namespace atolldb::region
