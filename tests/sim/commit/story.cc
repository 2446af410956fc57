#include "tests/sim/commit/story.h"

#include <algorithm>
#include <array>
#include <deque>
#include <iterator>
#include <map>
#include <set>
#include <sstream>

#include "crdt/base/transaction_records.h"
#include "region/core/replica/transaction_record.h"
#include "region/request/request_backup.h"
#include "region/request/request_receipt.h"
#include "tests/sim/commit/cut_reader.h"
#include "tests/sim/commit/redis_batch.h"
#include "tests/sim/commit/serial_order.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Outcome;

class CommitStory {
 public:
  CommitStory(World& world, const Plan& plan, const Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x74776f706861), redis_(world) {
    redis_.share_commits();
    for (int left = kRandomBursts; left > 0; --left)
      burst(kPlanBegins + below(plan.ends - kPlanBegins), any_region());
    // A transaction lasts only milliseconds, so a fault would rarely meet one by chance.
    const Duration commit_time = Duration::millis(plan.world.stretched ? 250 : 3) + plan.world.sync_time * 4 +
                                 plan.world.network.jitter_max * 8;
    for (const PlannedFault& fault : plan.faults)
      if (dice_.chance(kBurstsAtFaults, std::max<uint64_t>(kBurstsAtFaults, plan.faults.size())))
        burst(fault.at - below(commit_time),
              fault.a < world.machines() && dice_.chance(3, 4) ? world.region_of(fault.a) : any_region());
    for (const PlannedFault& fault : plan.faults)
      if (fault.kind == FaultKind::give_up_region) prepare_for_loss(fault.a, fault.at);
    if (plan.world.feed_bytes_max > 0 && !plan.world.lends_feed && has_right_clocks(plan))
      world.at(kPlanBegins, [this, at = any_region()] {
        cuts_.emplace(world_, at, kPrefix, plan_.ends, std::bind_front(&CommitStory::judge_cut, this, at));
      });
  }

  Verdict finish() {
    const auto wrong = what_fails([this] {
      await([this] { return awaited_ == 0; }, "a transaction does not end after the faults");
      await([this] { return world_.converged() && world_.serving(); }, "the replicas do not converge");
      for (uint32_t at = 0; at < plan_.world.regions; ++at) {
        if (!faults_.lost(at) && !sent_[at].empty()) audit_finally(at);
        judge(at);
      }
      expect_no_leftovers();
      for (uint32_t at = 0; at < plan_.world.regions; ++at)
        if (faults_.lost(at) && !faults_.awaits_lost_region()) judge_survivors(at);
    });
    if (wrong) verdict_.fail(*wrong);
    return verdict_;
  }

 private:
  // Tokens move between the keys of one family.
  enum Family : uint8_t { members, queues, renamed, families };
  struct Sent {
    ListTransaction lists;
    std::map<Bytes, int64_t> amounts = {};  // The transaction adds these amounts to accounts.
    std::optional<Family> token = {};       // The transaction adds its name to this family.
    bool writes_large_values = false, is_audit = false;
    std::map<Bytes, std::vector<Bytes>> reads = {};
  };
  struct Look {
    uint32_t at, in;
    Sent sent;
  };
  static constexpr int kRandomBursts = 8, kBurstsAtFaults = 16;
  static constexpr uint32_t kLists = 4, kAccounts = 3, kKeysOfFamily = 3;
  static constexpr uint8_t kOtherDatabase = 3;
  // Each region counts in a digit of its own, which may be negative.
  static constexpr uint32_t kDigitBits = 12;
  // The checkers of plain operations leave keys with this first letter alone.
  static constexpr const char* kPrefix = "g:commit:";

  // -- Keys

  static Key named(const Bytes& name, uint64_t number, uint8_t database = 0) {
    return Key(kPrefix + name + std::to_string(number), database);
  }
  // The last list is a string of one region, because GET and MGET have paths of their own.
  static Key list(uint32_t at, uint64_t number) {
    return named(number + 1 == kLists ? "list-text-" + prefix_of(at) : "list", number,
                 number == 0 ? kOtherDatabase : 0);
  }
  static bool is_text(BytesView key) { return key.find("-text-") != BytesView::npos; }
  static Key account(uint64_t number) { return named("account", number, number == 0 ? kOtherDatabase : 0); }
  static Key large_value(uint32_t at, uint64_t number) { return named("large" + prefix_of(at), number); }
  // Concurrent pops and renames of two regions would double tokens, so only the sets of SMOVE are shared.
  static Key place(Family family, uint32_t at, uint64_t number) {
    return named(family == members ? "members" : (family == queues ? "queue" : "renamed") + prefix_of(at),
                 number);
  }
  static Bytes prefix_of(uint32_t at) { return "r" + std::to_string(at) + "."; }

  // -- Clients

  Duration below(Duration limit) { return {static_cast<int64_t>(dice_.below(limit.ns))}; }
  uint32_t any_region() { return static_cast<uint32_t>(dice_.below(plan_.world.regions)); }
  // Returns some different numbers below `count`, in a random order.
  std::vector<uint64_t> some_of(uint64_t count, uint64_t wanted) {
    std::vector<uint64_t> numbers;
    while (numbers.size() < wanted)
      if (const uint64_t number = dice_.below(count); std::ranges::count(numbers, number) == 0)
        numbers.push_back(number);
    return numbers;
  }

  // Clients of one region compete, and a client of any region begins so early that its updates arrive then.
  // The clients of a crowd use one node, so that they share commits.
  void burst(Instant when, uint32_t at) {
    if (when.ns / 1'000 % 3 == 0) world_.at(when, [this, at] { begin_forwarding(at); });
    const auto crowd = dice_.chance(1, 4) ? std::optional(dice_.next()) : std::nullopt;
    for (int client = 0; client < (crowd ? 7 : 3); ++client)
      world_.at(when + below(Duration::millis(1)), [this, at, crowd] { step(at, crowd ? 0 : 1, crowd); });
    world_.at(when - below(Duration::millis(150)), [this] { step(any_region(), 0); });
  }

  // A burst is too short to make its nodes forward their transactions.
  void begin_forwarding(uint32_t at) {
    for (uint32_t node = 0; node < plan_.world.nodes; ++node)
      for (uint64_t number = 1; number < kKeysOfFamily; ++number)
        for (const Key& key :
             {list(at, number), account(number), place(members, at, number), place(queues, at, number)})
          redis_.note_meeting(world_.machine(at, node), key);
  }

  void step(uint32_t at, int further_steps, std::optional<uint64_t> crowd = std::nullopt) {
    if (faults_.absent(at) || world_.now() > plan_.ends) return;
    Sent& sent = begin(at);
    RedisBatch batch;
    const uint64_t kind = dice_.below(17);
    if (kind < 7) write_several(batch, sent, at);
    if (kind == 7) read_several(batch, at);
    if (kind == 8) audit(batch, sent, at);
    if (kind == 9) append(batch, sent, list(at, dice_.below(kLists)));
    if (kind == 10 || kind == 11) read_list(batch, list(at, dice_.below(kLists)));
    if (kind == 12) batch.add_read("MGET", list(at, kLists - 1), {named("absent", 0).bytes()});
    if (kind > 12) move_token(batch, at);
    const auto go_on = [=, this] {
      if (further_steps > 0 && dice_.chance(1, 2))
        world_.at(world_.now() + Duration::micros(1), [=, this] { step(at, further_steps - 1); });
    };
    send(at, sent, batch, go_on, crowd);
  }

  // The region makes some tokens, which the other regions look at. It then moves them until it is lost.
  void prepare_for_loss(uint32_t at, Instant lost_at) {
    const auto before_loss = [=, this](int64_t from_ms, int64_t until_ms) {
      return std::max(kPlanBegins,
                      lost_at - Duration::millis(until_ms) - below(Duration::millis(from_ms - until_ms)));
    };
    for (int left = 3; left > 0; --left) burst(before_loss(4'000, 2'000), at);
    for (uint32_t other = 0; other < plan_.world.regions; ++other)
      if (other != at) world_.at(before_loss(1'000, 300), [=, this] { look_at_tokens(at, other); });
    for (int left = 8; left > 0; --left)
      world_.at(before_loss(dice_.chance(1, 2) ? 1'000 : 200, 0), [=, this] { move_tokens(at); });
    world_.at(lost_at + Duration::millis(500), [=, this] { note_syncs_from(at); });
  }

  void move_tokens(uint32_t at) {
    if (faults_.absent(at)) return;
    Sent& sent = begin(at);
    RedisBatch batch;
    batch.begin_transaction();
    for (uint64_t left = 1 + dice_.below(3); left > 0; --left) move_token(batch, at);
    send(at, sent, batch, [] {});
  }

  // A client of the region `in` reads the keys of the region `at`.
  const Sent& look_at_tokens(uint32_t at, uint32_t in) {
    Sent& look =
        looks_.emplace_back(Look{at, in, {{prefix_of(at) + "look", world_.now(), world_.now()}}}).sent;
    RedisBatch batch;
    audit(batch, look, at);
    if (faults_.absent(in))
      look.lists.outcome = Outcome::rejected;
    else
      send(in, look, batch, [] {});
    return look;
  }

  // A sync carries no prerequisites, so it can bring a removal without its addition.
  void note_syncs_from(uint32_t at) {
    for (const Update& update : world_.facts().updates())
      for (uint32_t other = 0; other < plan_.world.regions; ++other)
        if (update.region == at && other != at && update.key.find(kPrefix) != Bytes::npos &&
            world_.facts().brought_by_syncs(other, update.partition).contains(update.dot))
          synced_from_.insert(at);
  }

  Sent& begin(uint32_t at) {
    const Bytes name = prefix_of(at) + std::to_string(sent_[at].size());
    return sent_[at].emplace_back(Sent{{name, world_.now(), world_.now()}});
  }

  static void read_list(RedisBatch& batch, const Key& key) {
    is_text(key.bytes()) ? batch.add_read("GET", key) : batch.add_read("LRANGE", key, {"0", "-1"});
  }
  static void append(RedisBatch& batch, Sent& sent, const Key& key) {
    is_text(key.bytes()) ? batch.add("APPEND", key, {sent.lists.name + " "})
                         : batch.add("RPUSH", key, {sent.lists.name});
    sent.lists.appended_to.push_back(key.bytes());
  }
  void give_long_ttl(RedisBatch& batch, const Key& key) {
    if (has_right_clocks(plan_))
      batch.add("PEXPIRE", key, {std::to_string(1'000'000'000 + dice_.below(999))});
  }

  void read_several(RedisBatch& batch, uint32_t at) {
    batch.begin_transaction();
    for (const uint64_t number : some_of(kLists, 2 + dice_.below(2))) read_list(batch, list(at, number));
  }

  // The first list is always written. The last list may be watched, and is then read before MULTI.
  void write_several(RedisBatch& batch, Sent& sent, uint32_t at) {
    std::vector<uint64_t> numbers = some_of(kLists, 2 + dice_.below(2));
    if (dice_.chance(1, 4)) {
      batch.add("WATCH", list(at, numbers.back()));
      read_list(batch, list(at, numbers.back()));
      if (dice_.chance(2, 3)) numbers.pop_back();
    }
    batch.begin_transaction();
    for (const uint64_t number : numbers)
      number == numbers.front() || dice_.chance(3, 5) ? append(batch, sent, list(at, number))
                                                      : read_list(batch, list(at, number));
    if (dice_.chance(1, 6)) give_long_ttl(batch, list(at, numbers.front()));
    if (dice_.chance(1, 6))
      batch.add("SET", named("brief", 0), {sent.lists.name, "PX", std::to_string(1 + dice_.below(3'000))});
    if (dice_.chance(1, 3)) transfer(batch, sent, at);
    if (dice_.chance(1, 2)) add_token(batch, sent, at);
    if (dice_.chance(1, 5)) move_token(batch, at);
    if (large_writes_left_ > 0 && dice_.chance(1, 8)) write_large_values(batch, sent, at);
  }

  void transfer(RedisBatch& batch, Sent& sent, uint32_t at) {
    auto amount = static_cast<int64_t>(1 + dice_.below(9));
    for (const uint64_t number : some_of(kAccounts, 2)) {
      amount = -amount;
      batch.add("INCRBY", account(number), {std::to_string(amount * (int64_t{1} << kDigitBits * at))});
      sent.amounts[account(number).bytes()] = amount;
    }
  }

  // RENAMENX needs a free key, so its family gets fewer tokens than it has keys.
  void add_token(RedisBatch& batch, Sent& sent, uint32_t at) {
    auto family = static_cast<Family>(dice_.below(families));
    if (family == renamed && std::ranges::count(sent_[at], renamed, &Sent::token) + 1 >= kKeysOfFamily)
      family = members;
    sent.token = family;
    batch.add(family == queues ? "RPUSH" : "SADD", place(family, at, 0), {sent.lists.name});
    if (family == renamed && dice_.chance(1, 2)) give_long_ttl(batch, place(family, at, 0));
  }

  void move_token(RedisBatch& batch, uint32_t at) {
    const Sent* chosen = &sent_[at].back();
    uint64_t candidates = 0;
    for (const Sent& sent : sent_[at])
      if (sent.token && dice_.chance(1, ++candidates)) chosen = &sent;
    const Family family = chosen->token.value_or(members);
    const uint64_t from = dice_.chance(1, 2) ? 0 : dice_.below(kKeysOfFamily);
    const Key source = place(family, at, from);
    const Bytes target = place(family, at, (from + 1 + dice_.below(2)) % kKeysOfFamily).bytes();
    if (family == members) batch.add("SMOVE", source, {target, chosen->lists.name});
    if (family == queues) batch.add("LMOVE", source, {target, "LEFT", "RIGHT"});
    if (family == renamed) batch.add("RENAMENX", source, {target});
  }

  // One of the two groups has to prepare its update in a record of several chunks.
  void write_large_values(RedisBatch& batch, Sent& sent, uint32_t at) {
    --large_writes_left_;
    sent.writes_large_values = true;
    for (const uint64_t number : {0, 1})
      batch.add("SET", large_value(at, number), {Bytes(region::TransactionRecord::kChunkBytes, 'x')});
  }
  // The guarantees of availability assume disks and links that keep up with the load.
  bool has_room_for_large_values() const {
    const WorldOptions& options = plan_.world;
    return options.network.far_bytes_per_second == 0 && !options.network.is_congested &&
           options.sync_time <= Duration::millis(2) && options.disk.log_bytes_max >= 4U << 20 &&
           options.regions * options.n <= 6;
  }

  static void audit(RedisBatch& batch, Sent& sent, uint32_t at, bool locks_for_writes = false) {
    sent.is_audit = true;
    batch.begin_transaction();
    for (uint64_t number = 0; number < kLists; ++number) {
      if (locks_for_writes) append(batch, sent, list(at, number));
      read_list(batch, list(at, number));
    }
    for (uint64_t number = 0; number < kAccounts; ++number) batch.add_read("GET", account(number));
    for (uint64_t number = 0; number < kKeysOfFamily; ++number) {
      batch.add_read("SMEMBERS", place(members, at, number));
      batch.add_read("SMEMBERS", place(renamed, at, number));
      read_list(batch, place(queues, at, number));
    }
    for (const uint64_t number : {0, 1}) batch.add_read("STRLEN", large_value(at, number));
  }

  // Before the nodes have agreed on their format, groups commit in turn, so no client sends anything then.
  std::optional<uint32_t> choose_machine(uint32_t at, std::optional<uint64_t> crowd) {
    std::vector<uint32_t> machines = world_.known_to_clients(at);
    std::erase_if(machines, [this](uint32_t machine) {
      return !world_.running(machine) ||
             !world_.engine(machine).allows(region::Feature::commits_across_groups);
    });
    if (machines.empty()) return std::nullopt;
    return machines[crowd ? *crowd % machines.size() : dice_.below(machines.size())];
  }

  void send(uint32_t at, Sent& sent, const RedisBatch& batch, const std::function<void()>& then,
            std::optional<uint64_t> crowd = std::nullopt) {
    const std::optional<uint32_t> machine = choose_machine(at, crowd);
    if (!machine) {
      sent.lists.outcome = Outcome::rejected;
      return;
    }
    ++awaited_;
    const Bytes bytes = batch.bytes();
    world_.on_line(world_.now(), *machine, LogLevel::info, sent.lists.name + " sends " + as_line(bytes));
    const auto take = [=, this, &sent](const RedisReply& reply) {
      --awaited_;
      world_.on_line(world_.now(), *machine, LogLevel::info,
                     sent.lists.name + " gets " + as_line(reply.bytes));
      note_result(sent, batch.interpret(reply.bytes));
      then();
    };
    // A daemon guards the writes of its Redis port, whatever the plan's own clients do.
    const auto guard = [this, machine](region::Request&& request, OnResponse&& done, BytesView connection) {
      request.by_user |= !request.id && region::should_guard(request, region::Guarding::all);
      world_.request(*machine, std::move(request), std::move(done), connection);
    };
    redis_.send(*machine, bytes, take, guard);
  }

  // Leaves out the lengths of the protocol.
  static std::string as_line(BytesView bytes) {
    constexpr size_t kWordBytesMax = 160;
    std::string line;
    for (size_t end = 0; (end = bytes.find("\r\n")) != BytesView::npos; bytes.remove_prefix(end + 2))
      if (!bytes.starts_with('$')) line += Bytes(bytes.substr(0, std::min(end, kWordBytesMax))) + " ";
    return line;
  }

  // Only the names of the transaction's own region are kept.
  void note_result(Sent& sent, RedisBatch::Result&& result) {
    const BytesView own = BytesView(sent.lists.name).substr(0, sent.lists.name.find('.') + 1);
    sent.lists.returned = world_.now();
    sent.lists.outcome = result.outcome;
    sent.reads = std::move(result.reads);
    for (auto& [key, words] : sent.reads) {
      if (is_text(key) && !words.empty()) {
        std::istringstream text(words.front());
        words.assign(std::istream_iterator<Bytes>(text), {});
      }
      std::erase_if(words,
                    [own](const Bytes& word) { return word.starts_with('r') && !word.starts_with(own); });
      if (key.starts_with(Bytes(kPrefix) + "list")) sent.lists.reads[key] = words;
    }
    if (result.outcome == Outcome::done && !sent.amounts.empty() && !world_.topology().placement.is_whole(0))
      world_.probes().hit(Probe::commit_across_groups);
  }

  // -- The judge

  void await(const std::function<bool()>& condition, const std::string& otherwise) {
    expect(world_.run_until(condition, kConvergenceBound, Duration::millis(500)), otherwise);
  }

  // This audit needs the locks of all keys. A region that was removed has left its data to the others.
  void audit_finally(uint32_t at) {
    uint32_t asked = at;
    while (faults_.absent(asked)) asked = (asked + 1) % plan_.world.regions;
    for (int attempt = 0; attempt < 60; ++attempt) {
      Sent& sent = begin(at);
      RedisBatch batch;
      audit(batch, sent, at, asked == at);
      send(asked, sent, batch, [] {});
      await([this] { return awaited_ == 0; }, "the last audit does not end");
      if (sent.lists.outcome == Outcome::done) return;
      world_.run_for(Duration::seconds(1));
    }
    expect(false, "the audit of region " + std::to_string(at) + " fails after the faults have ended");
  }

  void judge(uint32_t at) {
    std::vector<ListTransaction> history;
    for (const Sent& sent : sent_[at]) history.push_back(sent.lists);
    const std::optional<std::string> anomaly = find_anomaly(history);
    expect(!anomaly, anomaly.value_or(""));
    for (const Sent& sent : sent_[at]) {
      if (sent.lists.outcome != Outcome::done) continue;
      ++verdict_.judged;
      if (sent.is_audit) judge_audit(sent, at);
    }
  }

  static int64_t digit_in(const std::vector<Bytes>& value, uint32_t at) {
    constexpr int64_t kBase = int64_t{1} << kDigitBits;
    int64_t rest = value.empty() ? 0 : std::stoll(value.front()), digit = 0;
    for (uint32_t lower = 0; lower <= at; ++lower) {
      digit = ((rest + kBase / 2) & (kBase - 1)) - kBase / 2;
      rest = (rest - digit) / kBase;
    }
    return digit;
  }

  void judge_audit(const Sent& seen, uint32_t at) {
    std::set<Bytes> shown;
    for (const auto& [key, names] : seen.lists.reads) shown.insert(names.begin(), names.end());
    std::map<Bytes, int64_t> balances;
    std::array<std::multiset<Bytes>, families> tokens;
    bool has_large_values = false;
    for (const Sent& sent : sent_[at]) {
      if (!shown.contains(sent.lists.name)) continue;
      for (const auto& [key, amount] : sent.amounts) balances[key] += amount;
      if (sent.token) tokens[*sent.token].insert(sent.lists.name);
      has_large_values = has_large_values || sent.writes_large_values;
    }
    const auto expect_in = [&seen](bool holds, const Key& key, const char* what) {
      expect(holds, "the audit " + seen.lists.name + " finds " + what + " in " + key.bytes());
    };
    for (uint64_t number = 0; number < kAccounts; ++number) {
      const Key key = account(number);
      expect_in(digit_in(seen.reads.at(key.bytes()), at) == balances[key.bytes()], key, "a wrong balance");
    }
    for (const Family family : {members, queues, renamed}) {
      std::multiset<Bytes> found;
      for (uint64_t number = 0; number < kKeysOfFamily; ++number)
        for (const Bytes& token : seen.reads.at(place(family, at, number).bytes())) found.insert(token);
      expect_in(found == tokens[family], place(family, at, 0), "lost or doubled tokens of the family");
    }
    for (const Key& key : {large_value(at, 0), large_value(at, 1)})
      expect_in((seen.reads.at(key.bytes()).front() != "0") == has_large_values, key, "a wrong length");
  }

  void judge_cut(uint32_t at, const CutReader::Keys& keys) {
    std::map<Bytes, Bytes> names;
    for (uint64_t number = 0; number < kLists; ++number)
      for (const Bytes& words : words_of(keys, list(at, number)))
        names[list(at, number).bytes()] += " " + words + " ";
    for (const Sent& sent : sent_[at]) {
      const auto has_name = [&](const Bytes& key) {
        return names[key].contains(" " + sent.lists.name + " ");
      };
      if (std::ranges::any_of(sent.lists.appended_to, has_name) &&
          !std::ranges::all_of(sent.lists.appended_to, has_name))
        verdict_.fail("at " + std::to_string(world_.now().ns / 1'000'000) + " ms, a cut shows a part of " +
                      sent.lists.name);
    }
    world_.probes().hit(Probe::feed_cut);
  }

  static std::set<Bytes> tokens_in(const Sent& look, uint32_t at) {
    std::set<Bytes> tokens;
    for (const Family family : {members, queues, renamed})
      for (uint64_t number = 0; number < kKeysOfFamily; ++number)
        tokens.insert_range(look.reads.at(place(family, at, number).bytes()));
    return tokens;
  }

  // Returns the members and items that the command for giving up a region would write back from this machine.
  std::set<Bytes> tokens_kept_by(uint32_t machine, uint32_t origin) {
    std::set<Bytes> tokens;
    for (std::optional<Bytes> cursor = Bytes(); cursor;) {
      const auto page = std::make_shared<std::optional<region::Response>>();
      world_.request(machine,
                     {.op = region::Op::moved_data, .value = std::to_string(origin), .args = {*cursor}},
                     [page](const region::Response* response) {
                       *page = response != nullptr ? *response : region::Response();
                     });
      await([&page] { return page->has_value(); }, "a node does not hand out its moved data");
      expect((*page)->outcome == Outcome::done, "a node refuses its moved data: " + (*page)->message);
      for (const Bytes& bytes : (*page)->values)
        for (const crdt::Piece piece = region::decode_piece(bytes).value();
             const crdt::PieceItem& item : piece.items)
          tokens.insert(item.values.empty() ? item.name : item.values.front().value);
      cursor = (*page)->value.empty() ? std::nullopt : std::optional((*page)->value);
    }
    return tokens;
  }

  // If a second region is lost, it may take along what only that region had got of the first.
  void judge_survivors(uint32_t at) {
    std::set<Bytes> had;
    uint32_t survivor = 0, lost = 0;
    for (uint32_t other = 0; other < plan_.world.regions; ++other) {
      lost += faults_.lost(other) ? 1 : 0;
      if (!faults_.absent(other)) survivor = other;
    }
    for (const Look& look : looks_)
      if (look.at == at && !faults_.absent(look.in) && look.sent.lists.outcome == Outcome::done)
        had.merge(tokens_in(look.sent, at));
    // No replica fetches the copies of a repair, so lost disks can take all of them along.
    if (had.empty() || lost > 1 || (synced_from_.contains(at) && faults_.memory_was_lost())) return;
    const Sent& last = look_at_tokens(at, survivor);
    await([this] { return awaited_ == 0; }, "the look at a lost region's tokens does not end");
    expect(last.lists.outcome == Outcome::done, "the tokens of a lost region cannot be read");
    std::set<Bytes> left = tokens_in(last, at);
    for (uint32_t machine = 0; machine < world_.machines() && synced_from_.contains(at); ++machine)
      if (world_.running(machine) && world_.belongs(machine)) left.merge(tokens_kept_by(machine, at));
    for (const Bytes& token : had)
      expect(left.contains(token), "the token " + token + " is lost with its region");
    world_.probes().hit(Probe::moved_data_survived);
  }

  // The records of a lost region stay until that region is given up.
  void expect_no_leftovers() {
    if (faults_.awaits_lost_region()) return;
    for (uint32_t machine = 0; machine < world_.machines(); ++machine)
      await(
          [&] {
            return !world_.running(machine) || !world_.belongs(machine) ||
                   !stores_transaction_record(world_, machine);
          },
          world_.name(machine) + " keeps the record of a transaction");
    for (const Update& update : world_.facts().updates())
      if (const Dot reserved = region::reserved_dot_of(update.dot);
          update.key.starts_with(kPrefix) && update.decided && update.kind != UpdateKind::superseded &&
          reserved.counter > 0 && !faults_.lost(update.region))
        expect(world_.facts().find(update.partition, reserved) != nullptr,
               "no update has the reserved dot " + to_string(reserved));
  }

  World& world_;
  const Plan& plan_;
  const Faults& faults_;
  Prng dice_;
  RedisClient redis_;
  int large_writes_left_ = has_room_for_large_values() && dice_.chance(1, 3) ? 1 : 0;
  std::vector<std::deque<Sent>> sent_{plan_.world.regions};
  std::deque<Look> looks_;
  std::set<uint32_t> synced_from_;
  std::optional<CutReader> cuts_;
  size_t awaited_ = 0;
  Verdict verdict_{"two phases"};
};

}  // namespace

bool stores_transaction_record(World& world, uint32_t machine) {
  bool is_found = false;
  world.walk_rows(machine, [&](BytesView row_key, BytesView row) {
    const auto parts = crdt::parse_row_key(row_key);
    is_found = is_found || (parts && is_transaction_record(parts->key) && crdt::holds_live(row));
  });
  return is_found;
}

std::function<Verdict()> begin_commit_story(World& world, const Plan& plan, const Faults& faults) {
  return [story = std::make_shared<CommitStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim
