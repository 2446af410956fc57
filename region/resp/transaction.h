#pragma once
// The commands between MULTI and EXEC. They are kept as they came; EXEC begins them in their order,
// neighbours of one name together and each by itself, as if their client had sent them then. What EXEC
// promises stands in docs/redis.md.

#include <string>
#include <vector>

#include "crdt/base/bytes.h"
#include "region/resp/room.h"

namespace atolldb::resp {

class Transaction {
 public:
  static constexpr size_t kBytesMax = 32u << 20;

  explicit Transaction(Room& room) : hold_(room) {}

  // -- behind MULTI

  // Keeps a command. Else the answer to it: there is no room, and EXEC will do nothing. From then on commands
  // are taken and not kept, as in Redis.
  std::string queue(const std::vector<BytesView>& words);
  // A command was refused when it was to be queued: EXEC does nothing.
  void refuse();
  bool is_refused() const { return refused_; }
  size_t size() const { return commands_.size(); }

  // -- behind EXEC

  // The next command, which begins. Requires: there is one. The views last as long as this object.
  std::vector<BytesView> begin_next();
  // Whether the next command has the name of the one that began last.
  bool next_is_alike() const;
  size_t begun() const { return begun_; }
  // All that have begun have their answers.
  bool is_idle() const { return answered_ == begun_; }
  bool ended() const { return begun_ == commands_.size(); }
  // How the answer to one that has begun begins.
  void note_reply(BytesView text);
  // What keeps a command from being carried out, and would keep others: these are not begun. Empty: nothing.
  const std::string& stopped_by() const { return stopped_by_; }
  // And that was the answer to all that have begun.
  bool nothing_done() const { return begun_ > 0 && not_done_ == begun_; }

 private:
  std::vector<std::vector<Bytes>> commands_;
  Hold hold_;
  bool refused_ = false;
  size_t begun_ = 0, answered_ = 0, not_done_ = 0;
  std::string stopped_by_;
};

}  // namespace atolldb::resp
