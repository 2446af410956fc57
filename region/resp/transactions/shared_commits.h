#pragma once
// Lets the transactions of a node's connections share their commits across groups (rule 108, "One commit
// across groups", in docs/internals/replication/commit.md).
//
// A commit keeps its keys locked for several round trips, so a busy key would serve only one transaction in
// that time. A transaction that needs a group of a running commit therefore waits here, without any lock.
// When that commit ends, the first waiting transaction becomes a *leader*. It commits its own commands and
// those of its *riders* as one transaction, and hands them their replies.
//
// The clients that a commit has answered would just miss the next commit. On busy groups, that commit
// therefore *gathers* for a moment, until as many transactions have arrived as were answered.

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "region/resp/dispatch/session.h"
#include "region/resp/transactions/busy_groups.h"
#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

class SharedCommits {
 public:
  // A shared commit whose replies are larger is given up, and its transactions run alone.
  static constexpr size_t kReplyBytesMax = 1U << 20;

  // A larger transaction gains little by sharing, and would delay the small ones.
  static constexpr size_t kMemberGroupsMax = 64;

  // One transaction's part in the sharing.
  struct Member {
    enum class State : uint8_t { waiting, leading, riding, answered, alone, gone };
    // The leader's connection sends the requests, so all members of a commit must agree in these settings.
    struct Settings {
      region::Who who;
      Protocol protocol;
      uint8_t database, r, w;
      bool is_lone;
      std::optional<Key> busy_key = {};  // Forwarded transactions have been sent to this key.
      bool operator==(const Settings&) const = default;
    };
    struct Use {
      Key group;
      bool feeds = false;     // The transaction may add data to the group.
      bool only_adds = true;  // It neither removes data, nor reads items that clients can wait for.
    };

    uint64_t handle;
    Settings settings;
    std::shared_ptr<const Transaction> transaction;
    std::vector<uint32_t> commands = {};  // These are the indexes of the transaction's commands on keys.
    std::vector<Use> uses = {};
    State state = State::waiting;
    region::RequestId id = {};  // A forwarded transaction has this id, and gets `response` before its commit.
    region::Response response = {};

    // A leader has these. The members of its commit, itself included, are in the order of their execution.
    std::vector<Member*> members = {};
    std::vector<std::shared_ptr<Member>> riders = {};
    std::deque<std::shared_ptr<Member>> followers = {};
    Instant began = {};
    size_t awaited_arrivals = 0;  // The next commit gathers until this many further transactions wait.

    // The leader sets these when it answers.
    std::vector<Output> replies = {};
    Failure failure = {};         // This is set if the outcome of the commit is unknown.
    region::Response cause = {};  // The connection may close instead of reporting this cause of the failure.
    region::Seen seen = {};
  };

  // A transaction has a ticket from its arrival until its commit has ended.
  class Ticket {
   public:
    // `commits` and `clock` outlive the ticket. The member then either leads, or waits until it is woken.
    Ticket(SharedCommits& commits, Member&& member, const Statistics& clock);
    Ticket(const Ticket&) = delete;
    Ticket& operator=(const Ticket&) = delete;
    ~Ticket();

    Member& member() const { return *member_; }
    bool waits() const { return waits_; }
    // Sends the unanswered riders and all waiting transactions on alone. Requires: the commit has had no
    // effect, or all riders that write are answered.
    void dismiss() const;

   private:
    SharedCommits& commits_;
    const Statistics& clock_;
    std::shared_ptr<Member> member_;
    bool waits_ = false;
  };

  // Returns the member for a step on several groups, or nothing if the transaction has to commit alone.
  static std::optional<Member> try_make_member(const TransactionPlan& plan, const Step& step,
                                               std::shared_ptr<const Transaction> transaction,
                                               const Session& session, const Node& node);

  bool has_woken() const { return !woken_.empty(); }
  // The owner passes each response to Connection::resume_transaction() of the connection with that handle.
  struct Woken {
    uint64_t handle;
    region::Response response;
  };
  std::vector<Woken> take_woken();
  // The owner calls tick() at this time.
  std::optional<Instant> next_deadline() const {
    return gatherings_.empty() ? std::nullopt : std::optional(gatherings_.begin()->first);
  }
  void tick(Instant now);

  // The node's transactions have met the locks of others at these groups.
  BusyGroups busy_groups{Duration::seconds(1)};
  // Transactions on these groups are forwarded from the time `forwards_from` on (forwarded_commits.h).
  BusyGroups meeting_groups{Duration::seconds(5)};
  Instant forwards_from{INT64_MIN};

 private:
  Member* find_leader_for(const Member& member) const;
  void lead(Member& leader, Instant now);
  void lead_next(Member& previous, Instant now);
  void end_commit(const std::shared_ptr<Member>& leader, Instant now);
  void wake(const std::shared_ptr<Member>& member, Member::State state);

  std::multimap<KeyView, Member*, KeyLess> leaders_;  // The keys point to the groups of the commits' members.
  // These leaders have ended their commits, and keep their followers waiting until the given times.
  std::multimap<Instant, std::shared_ptr<Member>> gatherings_;
  std::vector<std::shared_ptr<Member>> woken_;
};

}  // namespace atolldb::resp
