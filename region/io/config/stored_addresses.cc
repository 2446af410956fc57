#include "region/io/config/stored_addresses.h"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <sstream>
#include <utility>

#include "region/io/log/log_line.h"
#include "storage/files/replace_file.h"

namespace atolldb::region {

namespace {
constexpr std::chrono::seconds kWriteAddressesAgain{10};

topology::WorkingAddresses::Numbers read_addresses(const std::string& path,
                                                   const topology::Topology& cluster) {
  topology::WorkingAddresses::Numbers numbers;
  std::ifstream file(path);
  for (std::string line; std::getline(file, line);) {
    std::string host, number;
    const auto has_host = [&](const topology::Node& node) {
      return node.peer.host == host || node.ring.host == host;
    };
    if (std::istringstream(line) >> host >> number && std::ranges::any_of(cluster.nodes, has_host))
      numbers[host] = number;
  }
  return numbers;
}
}  // namespace

StoredAddresses::StoredAddresses(const std::string& data_directory, const topology::Topology& cluster,
                                 std::string node, EventLog& log)
    : path_(data_directory + "/addresses"),
      node_(std::move(node)),
      log_(log),
      addresses_(read_addresses(path_, cluster), [this](const Numbers& numbers) { write_soon(numbers); }) {}

void StoredAddresses::write_soon(const Numbers& numbers) {
  const std::lock_guard lock(mutex_);
  unwritten_ = numbers;
  changed_.notify_one();
  if (writer_.joinable()) return;
  writer_ = std::jthread([this](const std::stop_token& stop) { write_until(stop); });
  pthread_setname_np(writer_.native_handle(), "atoll-addresses");
}

void StoredAddresses::write_until(const std::stop_token& stop) {
  const auto has_news = [this] { return unwritten_.has_value(); };
  std::unique_lock lock(mutex_);
  std::string text;
  bool has_failed = false;
  while (has_failed ? !stop.stop_requested() : changed_.wait(lock, stop, has_news)) {
    if (const auto numbers = std::exchange(unwritten_, std::nullopt)) {
      text.clear();
      for (const auto& [host, number] : *numbers) text.append(host).append(" ").append(number).append("\n");
    }
    lock.unlock();
    const Status written = storage::replace_file(path_, text, {});
    if (!written && !has_failed)
      log_.write(LogLevel::warn, "the addresses of peers cannot be stored node=" + node_ +
                                     log_field("reason", written.error().message));
    has_failed = !written;
    lock.lock();
    if (has_failed) changed_.wait_for(lock, stop, kWriteAddressesAgain, has_news);
  }
}

}  // namespace atolldb::region
