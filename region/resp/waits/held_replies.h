#pragma once
// Holds a connection's finished replies until enough regions have its writes (docs/internals/replication.md,
// rule 57). The commands themselves run as on any connection, so they keep no key locked while they wait, and
// the waits of a pipeline overlap. From the first write that needs other regions on, all replies pass through
// this class in their order.

#include <map>
#include <optional>
#include <set>
#include <string>

#include "region/request/write_effects.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Returns how many regions have to hold the session's writes. A user's setting is a minimum.
uint8_t regions_required(const Session& session, const Node& node);

class HeldReplies {
 public:
  bool is_active() const { return is_active_; }
  bool empty() const { return held_.empty(); }
  bool is_full() const { return held_.size() >= kRepliesMax; }
  size_t bytes() const { return bytes_; }
  size_t open_bytes() const { return open_.reply.size(); }
  bool has_open_reply_begun() const { return open_.has_begun; }

  // Prepares for a command that may write. Returns its error reply if the command must not run.
  std::optional<Failure> admit_write(const Command& command, const std::vector<BytesView>& words,
                                     const Session& session, const Node& node) {
    admitted_.regions = 0;
    return session.regions == 0 && node.access->is_open() ? std::nullopt
                                                          : require_regions(command, words, session, node);
  }
  // Records a request of a command that may write. Reads count, because the reply may rest on them alone.
  void note_request(uint32_t slot, Request& request, Session& session, const Node& node);
  // Records any request of a transaction that has the connection to itself, after note_request().
  void note_step(uint32_t slot, const Request& request, const Node& node);
  void note_response(uint32_t slot, const Response& response) {
    if (is_active_) add_report(slot, response);
  }

  // The connection writes the next reply here.
  Output& open_reply() { return open_.reply; }
  // Makes the open reply wait for the requests of this slot.
  void end_slot(uint32_t slot);
  // Ends the open reply. An error acknowledges nothing and need not wait, unless a script has returned it.
  void end_reply(bool of_script, Output& output);
  // Lets the beginning of a large reply pass, so that a transaction's reply need not fit into memory.
  // Requires: a further element follows, so that the client never has a complete reply too early.
  void pass_if_large(Output& output);

  struct Wait {
    uint32_t number = 0;
    Request request;
  };
  static bool is_wait(uint32_t number) { return number >> kTicketBits == 1; }
  std::optional<Wait> take_wait(const Session& session, const Node& node);
  // Returns false if the connection has to close, because the beginning of a failed reply has passed.
  // `may_go_on` says that the client can still wait beyond the timeout, and `has_commands` that later
  // commands are running.
  bool answer(uint32_t number, const Response& response, bool may_go_on, bool has_commands, const Node& node,
              Output& output);

 private:
  static constexpr size_t kRepliesMax = 1024;
  static constexpr uint32_t kTicketBits = 30, kTicketMask = (1U << kTicketBits) - 1;

  // A reply that hands out removed data is sent if the write has stored nothing, and otherwise waits on.
  enum class OnTimeout : uint8_t { fail, reply, wait };
  struct Need {
    std::set<PartitionId> partitions;
    uint8_t regions = 0;  // This is 0 if there is nothing to wait for.
    uint32_t effects = 0;
    // The effects of a script or transaction come from its requests, and those of a command from its row.
    bool is_program = false, refuses_pops = false;
    bool revisits_group = false;  // An earlier request of the transaction may have read the same keys.
    int reports_missing = 0;
  };
  struct Held {
    Output reply;
    Need need = {};
    bool has_begun = false;  // The client may have received the reply's beginning.

    OnTimeout on_timeout = OnTimeout::fail;
    std::optional<Instant> asked_at = {};  // This is set while the wait is in flight.
  };

  std::optional<Failure> require_regions(const Command& command, const std::vector<BytesView>& words,
                                         const Session& session, const Node& node);
  void add_report(uint32_t slot, const Response& response);
  void fail(Held& held, uint32_t reached, const Node& node);
  void hold(Held&& held, Output& output);
  void release(Output& output);

  bool is_active_ = false;
  bool is_relayed_ = false;  // The command comes from another port, which gets its reply after UNREPLICATED.
  Need admitted_;            // The slots of the latest write or transaction begin with this value.
  std::optional<Key> sole_group_;  // All writes of the latest transaction belong to this group.
  std::set<size_t>
      visited_groups_;  // These are the hashes of the groups that the running transaction has used.
  std::map<uint32_t, Need> needs_;  // by slot
  Held open_;
  std::map<uint64_t, Held> held_;  // by ticket
  uint64_t next_ticket_ = 0, first_unasked_ = 0;
  size_t bytes_ = 0;
};

}  // namespace atolldb::resp
