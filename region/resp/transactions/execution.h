#pragma once
// Runs one EXEC from its first step to its last reply (transaction_plan.h defines the steps). Every step
// runs, even if the client is gone or the node is stopping.
//
// Only a refusal (refusal_check.h) or a failure in the region ends an execution early: if a step cannot be
// executed, no further step begins. The reply to EXEC is held back for as long as it may still become an
// error (nothing was done) or null (a watched key has changed).
//
// An execution can also be one attempt of a lone command, which is a command outside MULTI that runs as a
// transaction (lone_command.h). It then writes that command's reply, or none if it failed without an effect.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/transactions/commit_settings.h"
#include "region/resp/transactions/group_step.h"
#include "region/resp/transactions/locked_groups.h"
#include "region/resp/transactions/shared_commits.h"
#include "region/resp/transactions/transaction_messages.h"
#include "region/resp/transactions/transaction_replies.h"

namespace atolldb::resp {

class Execution {
 public:
  enum class Kind : uint8_t {
    exec,
    joined_exec,   // An EXEC on one group makes a call even for a single command, so that it can be bundled.
    lone,          // The owner repeats an attempt that has failed with BUSY.
    blocked_move,  // This lone command repeats its commit by itself, and shares it with nobody.
    shared,        // These are the commands of several transactions, which only commit.
  };
  // The conversation has the protocol, the database and the user of the transaction. A shared commit takes
  // them from the session, and an EXEC takes the watched keys from there. The session and `node` outlive the
  // execution.
  Execution(Kind kind, std::shared_ptr<const Transaction> transaction, const Conversation& c,
            const Node& node);
  Execution(const Execution&) = delete;
  Execution& operator=(const Execution&) = delete;

  // Runs all steps. Requires: `reply` is the conversation's output, unless this is a lone command.
  Task<> run(Conversation& c, Output& reply);
  // Commits the transaction for another node, and returns the response (forwarded_commits.h).
  Task<Response> run_forwarded(Conversation& c, const Request& forwarded);
  // A blocked client has been woken for the items of this key.
  void note_woken_for(std::optional<KeyView> key) { woken_for_ = key; }
  // Returns whether the command names a key that no transaction may use, and has to get its own error.
  bool has_no_group() const {
    return !steps_.empty() && steps_.front().kind == Step::Kind::command && steps_.front().groups.empty();
  }

  // Returns whether the execution was stopped before it had changed anything. error() then says why.
  bool has_failed_without_effect() const { return !has_changed_ && is_stopped(); }
  bool has_run_any() const { return any_done_; }
  bool is_aborted() const { return watch_failed_ || has_failed_without_effect(); }
  const Transaction& transaction() const { return *transaction_; }
  // Returns whether the execution was stopped, and has writes that may not have taken effect.
  bool has_lost_writes() const;
  const Failure& error() const { return stopped_by_; }
  bool is_stopped() const { return stopped_by_.code != ErrorCode::none; }
  // Returns whether the latest step was a commit across groups that could not have ended halfway.
  bool has_two_phases() const {
    return running_.kind == Step::Kind::groups && node_.cluster_has(Ability::two_phase_commit);
  }

 private:
  static constexpr const char* kChangedDuringFlush =
      "a watched key has changed while the transaction was flushing; its commands on keys have had no effect";
  static constexpr const char* kNoRoomForReplies =
      "replies that wait for earlier ones fill this node's memory for them; read less in one transaction";
  using Member = SharedCommits::Member;
  // Returns false if the locked groups must not commit.
  using CommitCheck = std::function<bool(LockedGroups&)>;

  bool is_exec() const { return kind_ == Kind::exec || kind_ == Kind::joined_exec; }
  // An earlier step may have changed the protocol.
  Protocol present_protocol() const { return is_exec() ? session_.protocol : protocol_; }
  bool has_ended() const { return steps_.empty() && messages_.empty(); }
  Task<> probe_scripts(Conversation& c);
  void plan_steps();
  Task<> begin_step(Conversation& c);
  Task<> run_command(Conversation& c);
  void end_step();
  Task<> write_replies(Conversation& c, Output& output);
  bool write_next(Output& output);
  bool is_fetch_due() const;
  bool replies_must_wait(const GroupCommands& group) const;
  void note_reply(const Output& reply, bool changes, const RefusalCheck& check, bool of_script = false);
  void note_done(bool changes);
  void cache_scripts_behind(uint32_t flush) const;
  void stop(const Failure& why);
  static Failure failure_of_commit(const Response& response);
  Failure error_of_skipped() const;
  void skip_steps();
  bool write_head(Output& output);
  bool write_lone_reply(Output& output);

  Task<> run_group(Conversation& c);
  bool postpone_sibling_reads(Prng& random);
  Task<> run_groups(Conversation& c);
  Task<> run_trial(Conversation& c);
  Task<> commit_groups(Conversation& c, std::optional<LockedGroups>& locked, bool counts_commands,
                       CommitCheck may_commit = nullptr);
  Task<> share_commit(Conversation& c, const SharedCommits::Ticket& ticket);
  Task<> lead_commit(Conversation& c, const Member& leader);
  void take_shared_replies(Member& member);
  void end_groups(LockedGroups& locked);
  void take_replies(GroupReplies&& replies, Response&& response);
  void fail_group(GroupReplies& replies, const Failure& why);
  void end_portion(GroupReplies&& replies);
  Task<> fetch_replies(Conversation& c);
  Task<> publish_messages(Conversation& c);

  const Node& node_;
  const Kind kind_;
  Session& session_;
  const Protocol protocol_;  // the connection's protocol at EXEC
  const bool is_atomic_;
  const std::shared_ptr<const Transaction> transaction_;
  const WatchedKeys watched_;
  TransactionPlan plan_;
  std::deque<Step> steps_;  // the steps that have not begun
  Step running_;
  TransactionReplies replies_;
  TransactionMessages messages_;
  const pubsub::Grant grant_;
  const Bytes rights_;  // the user's rights to keys at EXEC
  // The keys that have further replies waiting at their coordinators, by the next command that they answer.
  std::multimap<uint32_t, GroupReplies> incomplete_;
  // While reads of siblings are postponed, the keys of all these commands stay locked under this name.
  GroupCommands locked_group_;
  Bytes name_;
  std::optional<KeyView> woken_for_;
  // This is set once a step has changed the session's settings. A null reply restores these earlier settings.
  std::optional<SessionSettings> settings_at_exec_;
  std::optional<Consistency> before_early_steps_;  // The commit anticipates its settings from here.
  bool needs_probes_ = false;  // The steps are planned when the groups of the scripts are known.
  bool any_done_ = false;      // A command was executed, or may have been.
  bool has_changed_ = false;   // A command may have changed something, so the reply cannot be null.
  bool has_checked_watches_ = false, watch_failed_ = false, has_skipped_ = false;
  Failure stopped_by_;  // the error of the first step that was not executed
  bool has_head_ = false, is_written_ = false;
};

}  // namespace atolldb::resp
