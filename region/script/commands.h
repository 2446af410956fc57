#pragma once
// The commands that scripts give. They are those of the Redis door, with its handlers and its replies; their
// requests are carried out at once on the script's key, and on no other.

#include <memory>
#include <optional>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/script/run.h"

namespace atolldb::script {

class Commands {
 public:
  Commands();
  Commands(const Commands&) = delete;
  Commands& operator=(const Commands&) = delete;

  void set_audience(pubsub::Audience audience) { node_.audience = std::move(audience); }
  void begin(const Run& run);
  // The reply in the run's protocol, errors included. It counts for nothing once the budget is spent.
  Bytes call(Run& run, const std::vector<BytesView>& words);
  // Why the script may not give this command. Nothing: it may.
  std::optional<std::string> why_not(const Run& run, const std::vector<BytesView>& words) const;

  std::unique_ptr<region::TransactionCommands> begin_transaction(uint64_t seed) const;

  // For replies that no client's statistics count.
  resp::Writer writer(resp::Output& output, resp::Protocol protocol) const {
    return {output, protocol, *node_.statistics};
  }

 private:
  void publish(Run& run, const resp::Command& command, const std::vector<BytesView>& words,
               resp::Output& out) const;
  void run_handler(Run& run, const resp::Command& command, const std::vector<BytesView>& words,
                   resp::Output& out);
  void run_routine(Run& run, const resp::Command& command, const std::vector<BytesView>& words,
                   resp::Output& out);
  region::Response perform(Run& run, region::Request& request, size_t passes) const;

  resp::Node node_;
  resp::Session session_;
  uint64_t now_ms_ = 0;
};

}  // namespace atolldb::script
