#include "region/core/routing/script_lookups.h"

#include <algorithm>

namespace atolldb::region {

namespace {
constexpr size_t kDigestLetters = 40;
constexpr size_t kTextBytesMax = KnownScripts::kBytesMax;  // limits the script source in one reply
}  // namespace

void ScriptLookups::begin(const ReplyTo& to, const Request& request) {
  if (survey_.size() >= kOpenMax)
    return reject(node_, work_, to, Errc::busy, "too many scripts are being looked for; try again soon");
  AskScripts asked{++last_token_, {}};
  const bool forgets = request.op == Op::forget_scripts;
  if (forgets) node_.host.scripts->forget_all();
  for (const Bytes& digest : request.args)
    if (!forgets && digest.size() == kDigestLetters && asked.digests.size() < kDigestsMax)
      asked.digests.push_back(digest);
  std::vector<NodeNumber> peers;
  if (forgets || !asked.digests.empty())
    for (const auto& [number, peer] : node_.peers.all())
      if (peer.local && peer.up && has_feature(peer, Feature::script_lookups)) peers.push_back(number);
  ++work_.load.waiting;
  survey_.ask(to, peers, asked, kPatience + node_.peers.distance(), asked.digests);
}

void ScriptLookups::on_asked(NodeNumber from, const AskScripts& asked) {
  if (asked.digests.empty()) node_.host.scripts->forget_all();
  Scripts answer{asked.token, {}};
  size_t bytes = 0;
  for (const Bytes& digest : asked.digests) {
    const auto text = node_.host.scripts->find(digest);
    if (text == nullptr || bytes >= kTextBytesMax) continue;
    bytes += text->size();
    answer.texts.emplace_back(digest, *text);
  }
  work_.out.send(from, answer);
}

void ScriptLookups::on_answer(NodeNumber from, const Scripts& answer) {
  survey_.collect(from, answer.token, [&](std::vector<Bytes>& missing) {
    for (const auto& [digest, text] : answer.texts)
      if (text.size() <= kScriptBytesMax && std::erase(missing, digest) > 0)
        node_.host.scripts->add(digest, text);
    return !missing.empty() || answer.texts.empty();
  });
}

}  // namespace atolldb::region
