#pragma once
// The load `groups`, which needs placement by slots. Its keys are among those of scripts (script_key.h), so
// that the checkers of plain operations leave them alone. A key is the name of its *bank*, a colon, and one
// of these:
//
//   a0 to a3   accounts: two strings, a counter, and a field of a hash
//   h0 to h3   for each account, the list of its transfers
//   j0 to j5   jobs, each written by one plain SET
//   bits       a counter to which each plain increment adds another power of two
//   queue      a list that gets plain pushes
//   taken      a list to which scripts and transactions move the items of the queue
//   l0, l1     the lease: a string and a hash with one short TTL, which name the latest transfer of account 0
//
// A bank is a hash tag, or lies in a whole database. One region writes it, unless its name ends with
// "shared". All regions read it as a whole. Every write is named by the id of its operation.

#include <map>
#include <string>
#include <vector>

#include "crdt/base/prng.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

inline constexpr size_t kAccounts = 4, kStringAccounts = 2, kJobs = 6;
// A read of a bank has one reply for each key, in the order of the list above.
inline constexpr size_t kHistoriesAt = kAccounts, kJobsAt = 2 * kAccounts, kBitsAt = kJobsAt + kJobs,
                        kLeaseAt = kBitsAt + 3, kBankKeys = kLeaseAt + 2;

inline Bytes bank_of(const Bytes& key) { return key.substr(0, key.rfind(':')); }
inline bool is_shared_bank(const Bytes& bank) { return bank.ends_with("shared"); }

// A transfer appends its name to the lists of both accounts. A script adds a slash, and the length that it
// has read of the list of the `witness`.
struct Transfer {
  size_t from = 0, to = 0, witness = 0;
  int64_t amount = 0;
  Duration lease;
  bool fails = false;  // The script raises an error after it has written the first account.
  bool watches =
      false;  // The client first watches and reads some keys, and the transaction reads them again.
};
// The argument is the field `elements` of an operation. Returns nothing if the operation is no transfer.
std::optional<Transfer> transfer_of(const std::vector<Bytes>& elements);

inline constexpr size_t kWatchedKeys = 3;
// Returns the keys that a transfer watches, and the commands that read them.
struct BankWatch {
  std::vector<Bytes> keys;
  Bytes reads;
};
BankWatch watch_of(const Bytes& bank, const Transfer& transfer);

inline bool is_program(region::Op op) { return region::runs_script(op) || region::is_transaction(op); }
// Lets a script or transaction use all keys of its key's group.
void widen_to_group(region::Request& request);

class GroupLoad {
 public:
  void draw(PlannedOperation& op, const Bytes& prefix, uint32_t banks, uint32_t regions, bool reads,
            Prng& dice);

 private:
  void draw_plain(PlannedOperation& op, const Bytes& bank, Prng& dice);

  std::map<Bytes, size_t> jobs_, bits_;  // how many each bank has got
};

}  // namespace atolldb::sim
