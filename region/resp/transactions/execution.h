#pragma once
// Runs one EXEC from its first step to its last reply (transaction_plan.h defines the steps). The connection
// begins the steps one after the other, and sends their requests. It runs every step even if its client is
// gone or the node is stopping.
//
// Only a refusal (refusal_check.h) or a failure in the region ends an execution early: if a step cannot be
// executed, no further step begins. The reply to EXEC is held back for as long as it may still become an
// error (nothing was done) or null (a watched key has changed).
//
// An execution can also be one attempt of a lone command, which is a command outside MULTI that runs as a
// transaction (lone_command.h). It then writes that command's reply, or none if it failed without an effect.

#include <deque>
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
  // Takes the session's queued commands and watched keys. Both arguments outlive the execution.
  Execution(Session& session, const Node& node);
  // Makes an attempt of a lone command, with the conversation's protocol, database and user. The session's
  // watched keys are not affected.
  Execution(std::shared_ptr<const Transaction> lone, const Conversation& c, const Node& node);
  Execution(const Execution&) = delete;
  Execution& operator=(const Execution&) = delete;

  // Runs the conversation's command once as a lone command, for a blocked client that may go on waiting.
  // `woken_for` is the key for which the client has been woken.
  static Task<> run_within(Conversation& c, const Node& node, std::optional<KeyView> woken_for,
                           Output& reply);
  // Runs all steps of a lone command, and writes its reply. Requires: has_no_group() is false.
  Task<> run_steps(Conversation& c, Output& reply);
  // Returns whether the command names a key that no transaction may use, and has to get its own error.
  bool has_no_group() const {
    return !steps_.empty() && steps_.front().kind == Step::Kind::command && steps_.front().groups.empty();
  }

  bool can_begin() const;
  // Requires: can_begin(). Returns the command that the connection is to run, or nullptr if the step is
  // executed by routine(). With `needs_coroutine`, that holds even for a single command on one key.
  const QueuedCommand* begin_step(bool needs_coroutine = false);
  Task<> routine(Conversation& conversation);
  // Returns the sorted keys that the running step's command on all keys, such as DBSIZE, must skip because
  // another step handles them (left_out.h). The span is valid until that step ends.
  std::span<const KeyView> keys_left_out() const { return running_.left_out; }
  // Returns the channels on which the transaction's scripts may publish.
  const pubsub::Grant& grant() const { return grant_; }
  // Ends the running step with its command's reply.
  void end_step(Output&& reply, bool of_script, const RefusalCheck& check);

  // Writes the next part of EXEC's reply. Returns false if that part is not known yet, or all is written.
  bool write_next(Output& output);
  bool is_written() const { return is_written_; }
  // Returns whether the execution was stopped before it had changed anything. error() then says why.
  bool has_failed_without_effect() const { return !has_changed_ && is_stopped(); }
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
  // Describes the connection at the time at which it began the transaction.
  struct Caller {
    const Session& session;
    Protocol protocol = session.protocol;
    uint8_t database = session.database;
    region::Who who = session.who;
  };

  Execution(std::shared_ptr<const Transaction> transaction, WatchedKeys&& watched, bool is_lone,
            bool is_atomic, const Caller& caller, const Node& node);

  bool has_ended() const { return steps_.empty() && !is_running_ && messages_.empty(); }
  Task<> probe_scripts(Conversation& c);
  void plan_steps();
  bool is_fetch_due() const;
  bool replies_must_wait(const GroupCommands& group) const;
  void note_reply(const Output& reply, bool changes, const RefusalCheck& check, bool of_script = false);
  void note_done(bool changes);
  void cache_scripts_behind(uint32_t flush) const;
  void stop(const Failure& why);
  Failure error_of_skipped() const;
  void skip_steps();
  bool write_head(Output& output);
  bool write_lone_reply(Output& output);

  Task<> run_group(Conversation& c);
  bool postpone_sibling_reads(Prng& random);
  Task<> run_groups(Conversation& c);
  Task<> run_trial(Conversation& c);
  Task<> commit_groups(Conversation& c, std::optional<LockedGroups>& locked, bool counts_commands,
                       bool (*may_commit)(const LockedGroups&) = nullptr);
  Task<> lead_commit(Conversation& c, const SharedCommits::Member& leader);
  void take_shared_replies(SharedCommits::Member& member, Session& session);
  void end_groups(LockedGroups& locked);
  void take_replies(GroupReplies&& replies, Response&& response);
  void fail_group(GroupReplies& replies, const Failure& why);
  void end_portion(GroupReplies&& replies);
  Task<> fetch_replies(Conversation& c);
  Task<> publish_messages(Conversation& c);

  const Node& node_;
  const Protocol protocol_;  // the connection's protocol at EXEC
  const bool is_atomic_;
  const std::shared_ptr<const Transaction> transaction_;
  const WatchedKeys watched_;
  TransactionPlan plan_;
  std::deque<Step> steps_;  // the steps that have not begun
  Step running_;
  bool is_running_ = false;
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
  Session* session_ = nullptr;  // This is null for a lone command and for a shared commit.
  // This is set once a step has changed the session's settings. A null reply restores these earlier settings.
  std::optional<SessionSettings> settings_at_exec_;
  std::optional<Consistency> before_early_steps_;  // The commit anticipates its settings from here.
  bool retries_commit_;       // A commit across groups that has failed with BUSY is repeated within its step.
  bool may_share_ = true;     // Such a commit may be shared with other connections.
  bool any_done_ = false;     // A command was executed, or may have been.
  bool has_changed_ = false;  // A command may have changed something, so the reply cannot be null.
  bool has_checked_watches_ = false, watch_failed_ = false, has_skipped_ = false;
  Failure stopped_by_;  // the error of the first step that was not executed
  bool has_head_ = false, is_written_ = false;
};

}  // namespace atolldb::resp
