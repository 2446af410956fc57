#pragma once
// Runs the commands that scripts call, with the handlers and replies of the Redis port. Their requests are
// executed at once on the keys of the script's group, and on no other key.

#include <memory>
#include <optional>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/refusal_check.h"
#include "region/script/run.h"

namespace atolldb::script {

class Commands {
 public:
  Commands();
  Commands(const Commands&) = delete;
  Commands& operator=(const Commands&) = delete;

  void set_placement(const Placement& placement) { node_.placement = placement; }
  const Placement& placement() const { return node_.placement; }
  std::shared_ptr<region::LookupsByDatabase>& lookups() { return node_.statistics->lookups; }
  void set_audience(pubsub::Audience audience) { node_.audience = std::move(audience); }
  const pubsub::Audience& audience() const { return node_.audience; }
  void begin(const Run& run);
  // Returns the reply or error in the run's protocol. The result is meaningless once the budget is spent.
  // `is_tried` says that the script has written pcall(redis.call, ...), and so expects this command to fail.
  Bytes call(Run& run, const std::vector<BytesView>& words, bool is_tried);
  // Returns why the script may not call this command, or nothing if the call is allowed.
  std::optional<resp::Failure> why_not(const Run& run, const std::vector<BytesView>& words) const;

  std::unique_ptr<region::TransactionCommands> begin_transaction(uint64_t seed) const;

  // Returns a writer whose replies do not count in the statistics of clients.
  resp::Writer writer(resp::Output& output, resp::Protocol protocol) const {
    return {output, protocol, *node_.statistics};
  }

 private:
  std::optional<resp::Failure> why_not_keys(const Run& run, const resp::Command& command,
                                            const std::vector<BytesView>& words) const;
  bool begins_elsewhere(const Run& run, const std::vector<BytesView>& keys) const;
  void run_command(Run& run, const std::vector<BytesView>& words, resp::Output& out);
  void end_if_refused(Run& run, const std::vector<BytesView>& words, const resp::Output& reply,
                      bool is_tried) const;
  void publish(Run& run, const resp::Command& command, const std::vector<BytesView>& words,
               resp::Output& out) const;
  void run_on_keys(Run& run, const resp::Command& command, const std::vector<BytesView>& words,
                   resp::Output& out);
  region::Response perform(Run& run, region::Request& request, size_t passes = 0, size_t copies = 0);

  resp::Node node_;
  resp::Session session_;
  const resp::Command* command_ = nullptr;  // the present command, or nullptr if its name is unknown
  BytesView rules_;                         // the rules on the commands of the present run's user
  resp::RefusalCheck check_;
  uint64_t now_ms_ = 0;
  size_t command_bytes_ = 0;  // the size of the present command's arguments and responses
};

}  // namespace atolldb::script
