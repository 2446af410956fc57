// G15: what each read of a whole bank (group_load.h) must show, in every region.
//
// - Whole and once: a transfer is in the lists of both its accounts or in neither, each balance is the sum
//   of its list, and no write shows twice. The balances therefore add up to zero. A refused write does not
//   show, and neither does a transaction whose watch has failed.
// - Order: with a write, the read shows all writes that the write's region had acknowledged or shown before.
// - The read shows all writes that its own region had acknowledged or shown before.
// - No write skew: some serial order of the transfers explains the lists, and the lengths that scripts have
//   read.
// - A transaction that goes ahead finds in all its watched keys what its client has read after WATCH.
// - The lease names the latest transfer of account 0 until its TTL ends, and never returns after that.

#include <algorithm>
#include <array>
#include <set>
#include <sstream>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/group_load.h"
#include "tests/sim/script_key.h"

namespace atolldb::sim {

namespace {

using BankReplies = std::vector<std::vector<Bytes>>;  // the strings that each key holds

BankReplies replies_of_bank(const Operation& read) {
  std::vector<Bytes> replies = read.values;
  std::istringstream of_script(read.shown);
  for (Bytes reply; std::getline(of_script, reply, ';');) replies.push_back(reply);
  BankReplies out;
  for (const Bytes& reply : replies) {
    std::vector<Bytes>& strings = out.emplace_back();
    std::istringstream words(reply);
    for (Bytes word; words >> word;)
      if (!word.starts_with('$') && !word.starts_with('*')) strings.push_back(word);
  }
  return out;
}

bool has_error_reply(const Operation& o) {
  const auto is_error = [](const Bytes& reply) { return reply.starts_with('-'); };
  return is_program(o.op) && (is_error(o.shown) || std::ranges::any_of(o.values, is_error));
}

class BankJudge {
 public:
  BankJudge(const Bytes& bank, bool has_right_clocks, Verdict& verdict)
      : is_shared_(is_shared_bank(bank)), has_right_clocks_(has_right_clocks), verdict_(verdict) {}

  void add(const Operation& o) {
    keys_.insert(o.key);
    const std::optional<Transfer> transfer = transfer_of(o.elements);
    if (o.rejected() || (transfer && transfer->fails)) return;
    if (has_error_reply(o)) return fail("a command has failed", o);
    if (transfer && transfer->watches && o.done()) {
      if (!o.found) return;
      check_watch(o);
    }
    if (transfer || !is_program(o.op)) {
      writes_[o.id] = {&o, transfer, {}};
      if (o.done()) writes_[o.id].known[o.region] = o.returned;
    } else if (region::is_read(o.op) && o.done() && !o.stale) {
      sights_.push_back({&o, replies_of_bank(o), {}});
    }
  }

  // With `may_have_holes`, only the reads of a region that has made all writes are judged.
  void judge(bool may_have_holes) {
    std::erase_if(sights_, [&](const Sight& sight) {
      return may_have_holes && std::ranges::any_of(writes_, [&](const auto& write) {
               return write.second.by->region != sight.read->region;
             });
    });
    for (Sight& sight : sights_) count_writes(sight);
    for (const Sight& sight : sights_) {
      if (verdict_.violation) return;
      ++verdict_.judged;
      check_order(sight);
      check_balances(sight);
      if (is_shared_) continue;
      check_serial(sight);
      check_lease(sight);
    }
  }

 private:
  using Id = int64_t;
  struct Write {
    const Operation* by = nullptr;
    std::optional<Transfer> transfer;
    std::map<uint32_t, Instant> known;  // by region, when it first acknowledged or showed the write

    bool is_known_to(const Operation& o) const {
      const auto since = known.find(o.region);
      return since != known.end() && since->second < o.invoked;
    }
  };
  struct Sight {
    const Operation* read = nullptr;
    BankReplies replies;
    std::map<Id, size_t> shown;  // how often each write shows

    int64_t number_at(size_t key) const {
      return replies.at(key).empty() ? 0 : std::stoll(replies[key].front());
    }
  };

  static std::string name(Id id) { return "write #" + std::to_string(id); }
  void fail(const std::string& what, const Operation& o) {
    verdict_.fail(what + ": " + describe(o), {keys_.begin(), keys_.end()});
  }

  void check_watch(const Operation& o) {
    Bytes found;
    for (size_t i = 0; i < kWatchedKeys; ++i) found += o.values.at(i);
    if (found != o.shown) fail("a transaction went ahead although a watched key had changed", o);
  }

  // The string is written first and read first, so the hash cannot have expired while the string shows.
  void check_lease(const Sight& sight) {
    constexpr Duration kDrift = Duration::millis(100);
    const Operation& read = *sight.read;
    const std::vector<Bytes>& history = sight.replies[kHistoriesAt];
    const Id latest = history.empty() ? -1 : std::stoll(history.back());
    for (const size_t key : {kLeaseAt, kLeaseAt + 1})
      if (!sight.replies.at(key).empty() && sight.number_at(key) != latest)
        return fail("the lease does not name the latest transfer", read);
    if (history.empty() || !has_right_clocks_) return;
    const Write& write = writes_.at(latest);
    const Duration ttl = write.transfer.value_or(Transfer{}).lease;
    Instant& expired = expired_.try_emplace({latest, read.region}, Instant::never()).first->second;
    const Instant written_by = write.by->done() ? write.by->returned : write.known.at(read.region);
    if (sight.replies[kLeaseAt].empty()) {
      if (read.returned + kDrift < write.by->invoked + ttl) fail("the lease has expired early", read);
      expired = std::min(expired, read.returned);
    } else if (sight.replies[kLeaseAt + 1].empty()) {
      fail("the lease shows in part", read);
    } else if (std::min(expired, written_by + ttl + kDrift) < read.invoked) {
      fail("the lease shows after its expiry", read);
    }
  }

  void count_writes(Sight& sight) {
    const Operation& read = *sight.read;
    int64_t bits = sight.number_at(kBitsAt);
    for (const auto& [id, write] : writes_)
      if ((bits & write.by->amount) != 0) {
        bits -= write.by->amount;
        ++sight.shown[id];
      }
    if (bits != 0) fail("an increment shows twice, or was refused", read);
    for (size_t key = kHistoriesAt; key < kLeaseAt; ++key)
      for (const Bytes& entry : sight.replies.at(key))
        if (key != kBitsAt) ++sight.shown[std::stoll(entry)];
    for (const auto& [id, count] : sight.shown) {
      const auto write = writes_.find(id);
      if (write == writes_.end() || read.returned < write->second.by->invoked)
        return fail(name(id) + " shows although it was refused", read);
      const size_t places = write->second.transfer ? 2 : 1;
      if (count != places) fail(name(id) + (count < places ? " shows in part" : " shows twice"), read);
      Instant& since = write->second.known.try_emplace(read.region, read.returned).first->second;
      since = std::min(since, read.returned);
    }
  }

  // An unacknowledged SET or increment may be a late write, whose coordinator was already deposed.
  void check_order(const Sight& sight) {
    std::map<uint32_t, const Operation*> latest;  // by region
    for (const auto& [id, count] : sight.shown) {
      const Operation* by = writes_.at(id).by;
      if (by->writes() && (!by->done() || by->retried)) continue;
      const Operation*& last = latest.try_emplace(by->region, by).first->second;
      if (last->invoked < by->invoked) last = by;
    }
    for (const auto& [id, write] : writes_) {
      if (sight.shown.contains(id)) continue;
      if (write.is_known_to(*sight.read)) fail(name(id) + " is missing in a region that had it", *sight.read);
      if (const auto last = latest.find(write.by->region);
          last != latest.end() && write.is_known_to(*last->second))
        fail(name(last->second->id) + " shows without the earlier " + name(id), *sight.read);
    }
  }

  // Concurrent SETs of several regions conflict, so the strings of a shared bank are not judged.
  void check_balances(const Sight& sight) {
    std::array<int64_t, kAccounts> sums{};
    for (const auto& [id, count] : sight.shown)
      if (const std::optional<Transfer>& transfer = writes_.at(id).transfer) {
        sums[transfer->from] -= transfer->amount;
        sums[transfer->to] += transfer->amount;
      }
    for (size_t account = is_shared_ ? kStringAccounts : 0; account < kAccounts; ++account)
      if (sight.number_at(account) != sums[account])
        fail("account " + std::to_string(account) + " has " + std::to_string(sight.number_at(account)) +
                 ", and its transfers add up to " + std::to_string(sums[account]),
             *sight.read);
  }

  // Takes the transfers back, from the last to the first. That fails if their dependencies have a cycle.
  void check_serial(const Sight& sight) {
    std::map<Id, std::set<Id>> followers;
    for (size_t account = 0; account < kAccounts; ++account) {
      std::optional<Id> previous;
      for (const Bytes& entry : sight.replies[kHistoriesAt + account]) {
        const Id id = std::stoll(entry);
        if (previous) followers[*previous].insert(id);
        previous = id;
        const std::optional<Transfer>& transfer = writes_.at(id).transfer;
        const size_t slash = entry.find('/');
        if (!transfer || slash == Bytes::npos) continue;
        const std::vector<Bytes>& witness = sight.replies[kHistoriesAt + transfer->witness];
        const size_t length = std::stoul(entry.substr(slash + 1));
        if (length > witness.size())
          return fail(name(id) + " shows without a write that it has read", *sight.read);
        if (length > 0) followers[std::stoll(witness[length - 1])].insert(id);
        if (length < witness.size()) followers[id].insert(std::stoll(witness[length]));
      }
    }
    const auto is_last = [&](const auto& one) {
      return std::ranges::none_of(one.second, [&](Id id) { return followers.contains(id); });
    };
    while (!followers.empty()) {
      const auto last = std::find_if(followers.rbegin(), followers.rend(), is_last);
      if (last == followers.rend())
        return fail("no serial order explains the transfers up to " + name(followers.rbegin()->first),
                    *sight.read);
      followers.erase(std::prev(last.base()));
    }
  }

  const bool is_shared_, has_right_clocks_;
  Verdict& verdict_;
  std::set<Bytes> keys_;
  std::map<Id, Write> writes_;
  std::vector<Sight> sights_;
  std::map<std::pair<Id, uint32_t>, Instant> expired_;  // when a region first showed a lease as expired
};

}  // namespace

Verdict check_groups(const Evidence& e) {
  Verdict verdict{"G15"};
  std::map<Bytes, BankJudge> judges;
  for (const Operation& o : e.expiring)
    if (is_of_bank(o.key))
      judges.try_emplace(bank_of(o.key), bank_of(o.key), e.clock_error == Duration{}, verdict)
          .first->second.add(o);
  for (auto& [bank, judge] : judges) judge.judge(e.has_recovered_region);
  return verdict;
}

}  // namespace atolldb::sim
