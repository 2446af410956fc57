#pragma once
// Lists what the port may ask of coordinators only when no node is too old for it. The port chooses its
// requests by Node::cluster_has(), and the daemon maps each ability to a feature of
// region/core/formats/forms.h. The rest of this folder runs only in a cluster that lacks an ability.

#include <cstdint>

namespace atolldb::resp {

enum class Ability : uint8_t {
  transactions,      // Coordinators run a key's commands as one update, and keep watches.
  open_drafts,       // Coordinators keep a draft open for commands that combine keys.
  copies,            // Coordinators know RENAME, COPY and SORT.
  shared_reads,      // Several keys can be read with one request.
  format_15,         // All nodes know arg::StoredTimes, arg::SourceIndex and the commands of version 0.6.
  bundled_pops,      // A pop may follow a push in one bundle, because coordinators protect blocked clients.
  two_phase_commit,  // Coordinators can prepare updates, so a transaction on several groups is atomic.
  wide_updates,      // All nodes know arg::IsWide and SettleAction::renew.
  forwarded_transactions,  // All nodes know Op::forwarded_transaction.
  copied_item_sums,        // All nodes know arg::OfCopiedSum on fields and scores.
};

// A port without an engine assumes the abilities that need only plain requests.
constexpr bool is_assumed(Ability ability) {
  return ability == Ability::open_drafts || ability == Ability::copies || ability == Ability::format_15 ||
         ability == Ability::copied_item_sums;
}

}  // namespace atolldb::resp
