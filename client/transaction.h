#pragma once
// Runs calls on one group of keys as one atomic update (docs/reference/client.md#transactions). A group is
// the keys with the same hash tag, or a whole database. A transaction takes effect once, even in a failover.
//
//   Transaction sale(**client);
//   const auto sold = sale.run([&]() -> Status {
//     const auto stock = sale.read(calls::get("{shop}:stock"));
//     if (stock.value.value.value_or("0") == "0") return {Errc::refused, "sold out"};
//     sale.add(calls::add("{shop}:stock", -1));
//     sale.add(calls::rpush("{shop}:orders", {"apples"}));
//     return ok();
//   });
//
// One thread at a time may use a transaction. Its functions block, except for add().

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "client/client.h"

namespace atolldb::client {

class Session;

struct Committed {
  // This counts the calls that have failed with an error that Redis has too, such as Errc::wrong_type. As
  // in Redis, the other calls have taken effect.
  size_t failed_calls = 0;
};

class Transaction {
 public:
  // The client or session outlives the transaction.
  explicit Transaction(Client& client);
  explicit Transaction(Session& session);

  // Makes commit() fail if the key changes from now on. If the watch fails, so does commit().
  Reply<Unit> watch(BytesView key);
  // Watches the call's key, and runs the call at once. If the call fails, so does commit().
  template <typename T>
  Reply<T> read(Call<T> call);
  // Queues the call, whose reply commit() fills in. A call that reads in pages makes commit() fail.
  template <typename T>
  std::shared_ptr<const Reply<T>> add(Call<T> call);

  // Runs the queued calls, and leaves the transaction empty. If a watched key has changed, or has got another
  // coordinator, the reply is rejected with Errc::busy.
  Reply<Committed> commit();
  // Runs `body` and commits, and repeats both while a watched key changes. An error of `body` rejects the
  // transaction.
  Reply<Committed> run(const std::function<Status()>& body, int attempts_max = 32);

 private:
  struct Step {
    region::Request request;
    // This is called once, with the call's response. It returns whether the call is done.
    std::function<bool(region::Response&&)> finish;
  };

  Reply<Unit> watch_key_of(const region::Request& call);
  void note_failure(Errc code, const std::string& message);
  Result<region::Request> make_request();
  Reply<Committed> finish_steps(Reply<region::Response>&& first, const Key& home);
  Reply<Committed> end_without_replies(Reply<Committed> reply);

  Caller& caller_;
  Client& client_;
  std::map<Bytes, Bytes> watch_tokens_;  // by key
  std::vector<Step> steps_;
  std::optional<Error> failure_;  // This is the first error since the last commit.
  bool has_lost_watch_ = false;   // The last commit has found that a watched key has changed.
};

template <typename T>
Reply<T> Transaction::read(Call<T> call) {
  const Reply<Unit> watched = watch_key_of(call.request);
  if (!watched.done()) return {region::Outcome::rejected, T{}, watched.code, watched.message, {}, false, {}};
  Reply<T> reply = caller_.run(std::move(call));
  if (!reply.done()) note_failure(reply.code, reply.message);
  return reply;
}

template <typename T>
std::shared_ptr<const Reply<T>> Transaction::add(Call<T> call) {
  const auto reply = std::make_shared<Reply<T>>();
  reply->outcome = region::Outcome::rejected;
  reply->message = "the transaction has not been committed";
  if (call.paged)
    note_failure(Errc::invalid, "a call that reads in pages cannot be added to a transaction; use read()");
  steps_.push_back({std::move(call.request), [reply, take = call.take](region::Response&& response) {
                      if (response.outcome == region::Outcome::done) take(response, reply->value);
                      reply->outcome = response.outcome;
                      reply->code = response.code;
                      reply->message = std::move(response.message);
                      reply->node = response.node;
                      return reply->done();
                    }});
  return reply;
}

}  // namespace atolldb::client
