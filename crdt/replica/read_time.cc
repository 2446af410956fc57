#include "crdt/replica/read_time.h"

#include "crdt/base/canary.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_layers.h"

namespace atolldb::crdt {

bool ReadTime::keeps_expired() const {
  return (!keeps_expired_ || keeps_expired_()) && !canary("write_removes_expired");
}

void ReadTime::lay_over(const ReadTime& base) {
  dated_ = base.dated_;
  lead_ = base.lead_;
  keeps_expired_ = base.keeps_expired_;
  set(base.now_ms_);
}

void ReadTime::enter_key(const Replica& replica, BytesView prefix, const Row& string) {
  prefix_ = prefix;
  const auto holds_anchor = [this, &replica](const TimerScope& scope) {
    return is_anchored(replica, prefix_, scope);
  };
  of_key_ = Lifetimes(string, now_ms_, holds_anchor, heads_without_root(replica, prefix, string));
}

Lifetimes& ReadTime::lifetimes(const Replica& replica, BytesView prefix) {
  if (BytesView(prefix_) != prefix)
    enter_key(replica, prefix, stored_row(replica.rows(), prefix, string_row()));
  return of_key_;
}

bool ReadTime::strip(const Replica& replica, BytesView prefix, const RowName& name, Row& row) {
  const bool cleared = replica.sweeps().strip(prefix, name, row);
  if (!dated_) return cleared;
  Lifetimes& of_key = lifetimes(replica, prefix);
  const bool expired = of_key.strip(name, row, replica.clock());
  note_passed(of_key.passed());
  return cleared || expired;
}

}  // namespace atolldb::crdt
