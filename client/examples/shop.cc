// A shop whose totals stay right while nodes fail. Tills sell apples in transactions, a packer takes the
// orders from a queue, and a dashboard follows the packer through a subscription.
//
//   ./shop TOPOLOGY_FILE
//
// The shop is open until its standard input ends. It then prints its totals, and exits with 0 if they agree.

#include <atoll/client.h>
#include <atoll/subscription.h>
#include <atoll/transaction.h>

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <iostream>
#include <string>
#include <thread>

using namespace atolldb::client;
using namespace std::chrono_literals;

namespace {

constexpr int64_t kFirstStock = 1'000'000, kPriceCents = 35;
// The hash tag puts the keys into one group, so that one transaction can change them together.
constexpr const char *kStock = "{shop}:stock", *kRevenue = "{shop}:revenue", *kOrders = "{shop}:orders";
constexpr const char* kShipped =
    "shipped";  // This is a set of orders, and the channel that reports its size.

template <typename T>
T must(const Reply<T>& reply) {
  if (reply.done()) return reply.value;
  std::cerr << "shop: " << (reply.unknown() ? "unknown outcome: " : "") << reply.message << "\n";
  std::_Exit(1);
}

int64_t number_in(const Got& got) { return std::stoll(got.value.value_or("0")); }

// Each order is numbered by the stock that its till has read, so a sale that overlooked another would show.
void sell(const std::stop_token& closing, Client& client, std::atomic<int64_t>& sold) {
  Transaction sale(client);
  while (!closing.stop_requested()) {
    const auto committed = sale.run([&]() -> atolldb::Status {
      const int64_t stock = number_in(sale.read(calls::get(kStock)).value);
      if (stock == 0) return {atolldb::Errc::refused, "sold out"};
      sale.add(calls::set(kStock, std::to_string(stock - 1)));
      sale.add(calls::add(kRevenue, kPriceCents));
      sale.add(calls::rpush(kOrders, {"order " + std::to_string(stock)}));
      return atolldb::ok();
    });
    if (committed.rejected() && committed.code == atolldb::Errc::busy)
      continue;  // The other till was faster.
    must(committed);
    ++sold;
    std::this_thread::sleep_for(5ms);
  }
}

void pack(const std::stop_token& closing, Client& client) {
  for (int64_t shipped = 0;;) {
    const bool is_last_look = closing.stop_requested();
    const auto order = must(client.blpop({kOrders}, 200ms));
    if (!order && is_last_look) return;
    if (!order) continue;
    shipped += must(client.sadd(kShipped, {order->item}));
    // A message whose node has failed may be lost. Each has the whole count, so repeating it does no harm.
    while (client.run(calls::publish(kShipped, std::to_string(shipped))).unknown()) continue;
  }
}

void show(const std::stop_token& closing, Client& client, Subscription& news) {
  while (!closing.stop_requested()) {
    const Delivery next = must(news.next(200ms));
    if (next.kind == Delivery::Kind::message) std::cout << "shipped " << next.payload << "\n" << std::flush;
    if (next.kind == Delivery::Kind::gap)
      std::cout << "reloaded " << must(client.scard(kShipped)) << " after a gap: " << next.reason << "\n"
                << std::flush;
  }
}

bool report(Client& client, int64_t sold) {
  const int64_t taken = kFirstStock - number_in(must(client.get(kStock)));
  const int64_t paid = number_in(must(client.get(kRevenue))) / kPriceCents;
  const int64_t shipped = must(client.scard(kShipped));
  for (const NodeStatistics& node : client.statistics())
    std::cout << node.name << ": " << node.attempts << " attempts, " << node.retries << " retries, "
              << node.errors << " errors, median " << node.latency_p50 / 1us << " us\n";
  std::cout << "sold " << sold << ", taken from stock " << taken << ", paid " << paid << ", shipped "
            << shipped << "\n";
  return taken == sold && paid == sold && shipped == sold;
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2) {
    std::cerr << "usage: shop TOPOLOGY_FILE\n";
    return 2;
  }
  const auto opened = Client::open(std::string(argv[1]), {.deadline_ms = 30'000});
  auto news = opened ? Subscription::open(**opened, {.channels = {kShipped}}) : opened.error();
  if (!news) {
    std::cerr << "shop: " << news.error().message << "\n";
    return 1;
  }
  Client& client = **opened;
  for (const char* key : {kRevenue, kOrders, kShipped}) must(client.del(key));
  must(client.set(kStock, std::to_string(kFirstStock)));
  std::atomic<int64_t> sold = 0;
  {  // The threads end in the reverse order, so the packer outlasts the tills.
    std::jthread dashboard(show, std::ref(client), std::ref(*news));
    std::jthread packer(pack, std::ref(client));
    std::jthread first_till(sell, std::ref(client), std::ref(sold));
    std::jthread second_till(sell, std::ref(client), std::ref(sold));
    for (std::string line; std::getline(std::cin, line);) continue;
  }
  return report(client, sold) ? 0 : 1;
}
