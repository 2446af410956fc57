// A Redis server, the primary that a Sentinel names, or a Redis Cluster as the target of an export. A small
// key is replaced by one RESTORE. A large collection is deleted and then built up by ordinary commands, so
// that neither a limit on requests nor this program's memory bounds its size.

#include <algorithm>
#include <bitset>
#include <set>
#include <utility>

#include "region/rdb/input.h"
#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::migration {
namespace {

// No server can be set to refuse a request of this size.
constexpr uint64_t kPayloadBytesMax = 900U << 10;
constexpr uint64_t kDefaultArgumentBytesMax = 512U << 20;
constexpr size_t kPipelineBytes = 512U << 10, kPipelineCommands = 1000;
constexpr Duration kLayoutCheckEvery = Duration::seconds(2);

using Command = std::vector<Bytes>;

Command command_to_add(const crdt::Piece& piece) {
  using enum crdt::Piece::Kind;
  const crdt::Piece::Kind kind = piece.kind;
  Command words{kind == set    ? "SADD"
                : kind == map  ? "HSET"
                : kind == zset ? "ZADD"
                               : "RPUSH",
                piece.key.bytes()};
  for (const crdt::PieceItem& item : piece.items) {
    if (kind == set || kind == map) words.push_back(item.name);
    if (kind != set) words.push_back(item.values.front().value);
    if (kind == zset) words.push_back(item.name);
  }
  return words;
}

Result<Reply> call_server(Server& server, std::initializer_list<BytesView> words) {
  auto replies = server.ask([words](Connection& connection) { connection.queue(words); });
  if (!replies) return replies.error();
  return std::move(replies->front());
}

Status check_usable(const Server& server) {
  const Info& info = server.info();
  const std::string name = server.address().text();
  if (info.is_of_atoll())
    return {Errc::invalid, "found a node of Atoll at " + name +
                               ", expected Redis: to export into another cluster, pass its topology file"};
  if (info.is_replica())
    return {Errc::behind, name + " is a replica: pass the URL of its primary, or of a Sentinel"};
  if (info.number("redis_version") >= 7 && info.number("server_time_usec") != 0 && !server.has_exact_times())
    return {Errc::refused, "the clock of " + name +
                               " differs from this machine's clock by more than 2 s, so keys would expire at "
                               "the wrong time: correct the clocks"};
  return ok();
}

class RedisTarget final : public Target {
 public:
  RedisTarget(RedisSource redis, const ExportOptions& options)
      : redis_(std::move(redis)), options_(options) {}

  std::string name() const override { return redis_.name(); }
  const backup::Selection& selection() const override { return redis_.selection(); }
  Slack slack() const override { return redis_.has_exact_times() ? Slack::of_clocks : Slack::of_ttls; }

  Status connect() override {
    if (Status connected = redis_.connect(); !connected) return connected;
    links_.assign(redis_.servers().size(), {});
    for (size_t i = 0; i < links_.size(); ++i) {
      links_[i].server = &redis_.servers()[i];
      if (Status usable = check_usable(*links_[i].server); !usable) return usable;
      if (Status learnt = learn_limit(links_[i]); !learnt) return learnt;
    }
    auto history = redis_.ask_history();
    if (!history) return history.error();
    history_ = std::move(*history);
    return ok();
  }

  Result<std::vector<Key>> check() override {
    const auto evicted = redis_.count_evictions();
    if (!evicted) return evicted.error();
    if (*evicted > 0)
      return {Errc::refused, name() + " has evicted " + counted(*evicted, "key") + ": raise its maxmemory"};
    const auto history = redis_.ask_history();
    if (!history) return history.error();
    if (*history != history_) return {Errc::behind, name() + " has been flushed, or has changed its role"};
    if (monotonic_now() >= next_layout_check_) {
      if (Status same = redis_.watch_layout(); !same) return same.error();
      next_layout_check_ = monotonic_now() + kLayoutCheckEvery;
    }
    return std::vector<Key>();
  }

  Result<std::vector<std::string>> confirm() override { return redis_.confirm(); }

  Result<std::vector<uint64_t>> ends(Keys keys) override { return look_up(redis_, keys); }

  Status list(const PageVisitor& visit) override {
    return list_names([&](Keys keys) -> Status {
      const auto found = ends(keys);
      return found ? visit(keys, *found) : found.error();
    });
  }

  Status list_names(const KeysVisitor& visit) override {
    return redis_.scan([&](uint64_t database, Names names) -> Status {
      if (database >= kDatabases) return ok();
      std::vector<Key> keys;
      for (const BytesView name : std::set<BytesView>(names.begin(), names.end()))
        keys.emplace_back(Bytes(name), static_cast<uint8_t>(database));
      return visit(keys);
    });
  }

  Result<std::vector<Fingerprint>> fingerprints(Keys keys) override {
    std::vector<Fingerprint> prints(keys.size());
    const auto fetch = [&](uint8_t database, Names names, std::span<const size_t> indexes) {
      const auto take = [&](size_t at, const rdb::Entry& entry, BytesView payload) -> Status {
        auto print = fingerprint_of_payload(keys[indexes[at]], entry.until_ms, payload);
        if (!print) return print.error();
        prints[indexes[at]] = std::move(*print);
        return ok();
      };
      return redis_.fetch(database, names, take);
    };
    if (Status fetched = split_by_database(keys, fetch); !fetched) return fetched.error();
    return prints;
  }

  Result<Bytes> read_string(const Key& key, size_t bytes) override {
    if (Status checked = check_database(key); !checked) return checked.error();
    const auto replies = link_of(key).server->ask([&](Connection& connection) {
      connection.queue({"SELECT", std::to_string(key.database())});
      connection.queue({"GETRANGE", key.bytes(), "0", std::to_string(bytes)});
    });
    if (!replies) return replies.error();
    return replies->back().text;
  }

  Status update_string(const Key& key, const Bytes& value) override {
    const Status queued = queue(key, {"SET", key.bytes(), value, "XX"});
    return queued ? flush() : queued;
  }

  Status fit(KeyContent& key) override {
    if (Status learnt = key.needs_size_form() ? learn_size_form(key.key()) : ok(); !learnt) return learnt;
    if (Status fitted = key.fit_to_redis(options_.skips_unsupported, link_of(key.key()).size_form);
        !fitted || !key.exists())
      return fitted;
    if (Status checked = check_database(key.key()); !checked) return checked;
    if (!key.stream_payload().empty() && link_of(key.key()).server->info().number("redis_version") < 7)
      return cannot_hold(key.key(), "streams can be exported only to Redis 7.0 or later");
    return key.outline().has_field_ttls() ? check_field_ttls(key.key()) : ok();
  }

  Status write(KeyContent& content) override {
    const Key& key = content.key();
    const rdb::Outline& outline = content.outline();
    if (Status checked = check_database(key); !checked)
      return content.exists() || checked.error().code != Errc::refused ? checked : ok();
    if (!content.exists()) return queue(key, {"UNLINK", key.bytes()});
    const bool is_indivisible =
        outline.kind == crdt::Piece::Kind::string || outline.kind >= crdt::Piece::Kind::stream;
    // Redis and Valkey share the command for the TTLs of fields, but not the payload.
    if (!is_indivisible && (content.bytes() > kPayloadBytesMax || outline.has_field_ttls()))
      return write_in_portions(content);
    auto payload = content.drain_to_payload();
    if (!payload) return payload.error();
    Command restore{"RESTORE", key.bytes(), std::to_string(outline.until_ms), "", "REPLACE", "ABSTTL"};
    restore[3] = std::move(*payload);
    return queue(key, std::move(restore));
  }

  Status flush() override {
    for (Link& link : links_)
      if (Status sent = send(link); !sent) return sent;
    return ok();
  }

 private:
  // One server, with what it is known to accept, and with the commands that wait for it.
  struct Link {
    Server* server = nullptr;
    uint64_t argument_bytes_max = UINT64_MAX;
    std::bitset<kDatabases> databases;
    bool has_field_ttls = false;
    std::optional<rdb::SizeForm> size_form;

    std::vector<Command> commands;
    size_t bytes = 0;
    uint8_t database = 0;  // The last waiting command has this database.
  };

  Link& link_of(const Key& key) { return links_[redis_.layout().server_of(key.bytes())]; }
  Error cannot_hold(const Key& key, const std::string& reason) const {
    return {Errc::refused, name() + " cannot hold the key " + backup::key_text(key) + ": " + reason};
  }

  // A server closes the connection instead of answering a request beyond these limits.
  static Status learn_limit(Link& link) {
    for (const BytesView setting : {"proto-max-bulk-len", "client-query-buffer-limit"}) {
      const auto reply = call_server(*link.server, {"CONFIG", "GET", setting});
      if (!reply && reply.error().code != Errc::refused) return reply.error();
      const BytesView text = reply && !reply->items.empty() ? reply->items.back().text : BytesView();
      link.argument_bytes_max =
          std::min<uint64_t>(link.argument_bytes_max, parse_integer(text).value_or(kDefaultArgumentBytesMax));
    }
    return ok();
  }

  // If a SELECT failed in a pipeline, the commands behind it would change another database.
  Status check_database(const Key& key) {
    Link& link = link_of(key);
    if (link.databases[key.database()]) return ok();
    const auto reply = call_server(*link.server, {"SELECT", std::to_string(key.database())});
    link.databases[key.database()] = reply.has_value();
    if (reply || reply.error().code != Errc::refused) return reply ? ok() : reply.error();
    return cannot_hold(key, reply.error().message + ". Pass --database to export only one database");
  }

  Status check_field_ttls(const Key& key) {
    Link& link = link_of(key);
    if (link.has_field_ttls) return ok();
    const auto reply = call_server(*link.server, {"COMMAND", "INFO", "HPEXPIREAT"});
    if (!reply) return reply.error();
    link.has_field_ttls = !reply->items.empty() && !reply->items.front().is_null();
    if (link.has_field_ttls) return ok();
    return cannot_hold(key,
                       "its fields have TTLs. Use Redis 7.4, Valkey 9 or later, or pass --drop-field-ttls");
  }

  // The key's server packs a text of a disputed length into a temporary stream, and so shows its form.
  Status learn_size_form(const Key& key) {
    Link& link = link_of(key);
    if (Status checked = check_database(key); !checked || link.size_form) return checked;
    Bytes probe;
    for (uint64_t tag = wall_now_ms(); probe.empty() || &link_of(probe) != &link; ++tag)
      probe = key.bytes() + ":atoll:export:" + std::to_string(tag);
    const auto replies = link.server->ask([&](Connection& connection) {
      connection.queue({"SELECT", std::to_string(key.database())});
      connection.queue({"XADD", probe, "1-1", "f", Bytes(rdb::kDisputedLengths.front(), 'v')});
      connection.queue({"DUMP", probe});
      connection.queue({"UNLINK", probe});
    });
    if (!replies) return replies.error();
    rdb::Input payload((*replies)[2].text);
    payload.skip(2);        // These are the type and the number of nodes.
    payload.skip_string();  // This is the node's id.
    Bytes node;
    payload.string(node, kPayloadBytesMax);
    if (!payload.is_ok()) return strange_reply(link.server->address(), "DUMP");
    link.size_form = node.find("v\x7f\xff") == Bytes::npos ? rdb::SizeForm::padded : rdb::SizeForm::shortest;
    return ok();
  }

  Status write_in_portions(KeyContent& content) {
    const Key& key = content.key();
    if (Status queued = queue(key, {"UNLINK", key.bytes()}); !queued) return queued;
    Status status = content.drain([&](crdt::Piece&& piece) {
      Status queued = queue(key, command_to_add(piece));
      for (const crdt::PieceItem& item : piece.items)
        if (queued && item.until_ms != 0)
          queued = queue(
              key, {"HPEXPIREAT", key.bytes(), std::to_string(item.until_ms), "FIELDS", "1", item.name});
      return queued;
    });
    if (!status || content.outline().until_ms == 0) return status;
    return queue(key, {"PEXPIREAT", key.bytes(), std::to_string(content.outline().until_ms)});
  }

  Status queue(const Key& key, Command&& command) {
    Link& link = link_of(key);
    for (const Bytes& word : command) {
      link.bytes += word.size();
      if (word.size() > link.argument_bytes_max)
        return cannot_hold(key, "found a value of " + std::to_string(word.size()) +
                                    " bytes, expected at most " + std::to_string(link.argument_bytes_max) +
                                    ". Raise proto-max-bulk-len and client-query-buffer-limit, or use --rdb");
    }
    if (std::exchange(link.database, key.database()) != key.database() || link.commands.empty())
      link.commands.push_back({"SELECT", std::to_string(key.database())});
    link.commands.push_back(std::move(command));
    return link.bytes < kPipelineBytes && link.commands.size() < kPipelineCommands ? ok() : send(link);
  }

  // The commands are never sent twice, because that would double the items of a list.
  static Status send(Link& link) {
    if (link.commands.empty()) return ok();
    link.bytes = 0;
    const auto replies = link.server->ask([&link](Connection& connection) {
      for (const Command& command : std::exchange(link.commands, {}))
        connection.queue_words(std::vector<BytesView>(command.begin(), command.end()));
    });
    return replies ? ok() : replies.error();
  }

  RedisSource redis_;  // It has no retry limit, so each failure reaches the caller.
  const ExportOptions& options_;
  std::vector<Link> links_;  // These are in the order of the layout's servers.
  std::string history_;
  Instant next_layout_check_;
};

}  // namespace

Result<std::unique_ptr<Target>> open_redis(const backup::Arguments& arguments, const ExportOptions& options) {
  auto redis = open_server(arguments.command, options.target, options.server,
                           {.selection = arguments.target_selection(), .may_evict = true});
  if (!redis) return redis.error();
  return std::unique_ptr<Target>(std::make_unique<RedisTarget>(std::move(*redis), options));
}

}  // namespace atolldb::tools::migration
