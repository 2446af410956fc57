#pragma once
// A whole cluster in one thread: real engines on simulated machines, with disks, clocks and a network that
// the faults bend, in virtual time. Everything is a function of the options, the seed among them (G13).
//
// Machines are numbered in the topology's order. True time is the world's; each machine has clocks of its
// own. The world knows neither clients nor checkers: requests go in, responses come back through callbacks.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "crdt/base/prng.h"
#include "region/core/cluster/rings.h"
#include "region/node/engine.h"
#include "region/request/region_progress.h"
#include "tests/sim/clock.h"
#include "tests/sim/event_queue.h"
#include "tests/sim/facts.h"
#include "tests/sim/network.h"
#include "tests/sim/observed_store.h"
#include "tests/sim/probes.h"
#include "tests/storage/virtual_disk.h"
#include "topology/revision.h"
#include "topology/ring.h"
#include "topology/topology.h"

namespace atolldb::sim {

struct BackupWriter;

struct DiskOptions {
  size_t memtable_bytes = 1u << 20;
  uint64_t log_segment_bytes = 256u << 10;
  uint64_t log_bytes_max = uint64_t{1} << 30;
};

// At this pace, coordinators fold every finished start after half a second (rule 38).
inline constexpr region::FoldPace kFastFolds{Duration::millis(500), 1};

struct WorldOptions {
  uint64_t seed = 1;
  uint32_t regions = 3, nodes = 3;  // nodes: in each region
  uint32_t spares = 0;              // of these, the last ones: the first topology file does not have them
  uint32_t spare_regions = 0;       // likewise, the last regions
  uint32_t n = 3, r = 2, w = 2;
  uint32_t zones = 3;
  bool stretched = false;  // The zones are sites, and zone 0 is the first home.
  uint32_t partitions = 4;
  bool by_slots = false;
  uint16_t whole_databases = kUsualWholeDatabases;  // This counts only with `by_slots`.
  bool strict_disks = false;
  std::optional<bool> are_loops_idle;  // If this is empty, each process draws whether it is idle or busy.
  bool has_cluster_ports = false;
  uint64_t feed_bytes_max = 0;  // If this is 0, the change feed is off.
  bool lends_feed = false;      // The feed is off all the same, and its readers borrow the index.
  std::vector<topology::DatabaseSettings> databases = {};
  DiskOptions disk;
  NetworkOptions network;  // distances are drawn from the seed where there are none
  Duration sync_time = Duration::micros(150);
  region::ClearSteps clears;
  size_t walked_max = region::kWalkedMax;
  uint64_t backlog_sync_bytes = wan::kBacklogSyncBytes;  // A larger backlog may travel as a sync (rule 42).
  region::FoldPace folds;
  uint32_t written_format_max = UINT32_MAX;  // A lower value keeps the cluster in the middle of an upgrade.
  bool guards_plain_sets = true;             // the nodes' setting `guard_plain_sets`
  // This is the nodes' setting `wait_for_clocks`. Unless it is false, a rebooted node may need a
  // ClockOperator.
  std::optional<bool> waits_for_clocks = false;
  std::vector<int64_t> clocks_ahead_ms = {};  // A Stage starts its machines with these offsets.
  bool keep_facts = true;  // false: nothing is noted for checkers, and facts() knows nothing
  bool measure = false;    // what the engines' calls cost; see effort()
  bool clones = false;     // each machine may get a clone, see start_clone()
  Duration out_after;  // Of all nodes. If it is not zero, stewards change rings, and operators have to agree
                       // with them.
  bool has_joins = false;  // Machines present join tokens, for which nodes propose revisions (join_story.h).
  bool reports_races = false;
  bool accepts_losses = true;  // An operator accepts each loss that keeps a node from serving (rule 100).

  bool nodes_propose() const { return out_after > Duration{} || has_joins; }
};

// What one machine's engine was called for, and the processor time that it took.
struct Effort {
  uint64_t calls = 0, ticks = 0;
  int64_t cpu_ns = 0;
  uint64_t allocations = 0;
};
// Since the program began, where its operator new counts them.
inline uint64_t allocations_made = 0;

// One event of a node, and the entries of its store that walks passed for it, erased and hidden ones
// included.
struct Turn {
  uint32_t machine = 0;
  Instant at;
  std::string event;
  uint64_t passed = 0;
};

using OnResponse = std::function<void(const region::Response*)>;  // nullptr: the connection broke

class World {
 public:
  explicit World(const WorldOptions& options);
  ~World();

  // -- machines
  uint32_t machines() const { return static_cast<uint32_t>(topology_.nodes.size()); }
  NodeNumber node(uint32_t machine) const { return topology_.nodes[machine % machines()].number; }
  std::string name(uint32_t machine) const {
    return topology_.nodes[machine % machines()].name + (machine < machines() ? "" : "'");
  }
  uint32_t machine(NodeNumber node) const { return machine_of_.at(raw(node)); }
  uint32_t machine(uint32_t region, uint32_t index) const { return region * options_.nodes + index; }
  uint32_t region_of(uint32_t machine) const { return machine % machines() / options_.nodes; }
  const topology::Topology& topology() const { return topology_; }  // of all machines
  // The file that the regions have agreed on last.
  const topology::Revision& revision() const { return *revision_; }
  uint32_t least_w() const { return least_w_; }  // of all files so far
  bool belongs(uint32_t machine) const { return present_.find(node(machine)) != nullptr; }
  // An operator applies another file, as `atoll topology apply` does. False: the nodes do not take it.
  bool apply(const topology::Topology& file, uint64_t dice, const std::vector<RegionId>& dead = {});
  void take(const topology::Revision& next, uint64_t dice);  // the nodes have agreed on it
  // An operator takes these nodes out of the ring, and brings the others in. False: the nodes do not take it.
  bool set_out(const topology::OutNodes& out, uint64_t dice);
  // An operator agrees with the nodes on the next revision, in no time. That always succeeds unless nodes
  // propose revisions, too.
  bool agree(const topology::Revision& next);
  region::FileVote ask_vote(uint32_t machine, const region::FileBallot& ballot);
  // Two nodes have used different revisions with the same number.
  const std::optional<std::string>& two_revisions() const { return two_revisions_; }
  bool has_region(uint32_t region) const {
    return revision_->has_region(RegionId{static_cast<uint16_t>(region)});
  }
  region::RegionReport report_on_regions(uint32_t machine);
  void apply_again();  // hands the last file to all that run
  // Somebody says that this machine, whose process is gone, does not run: the change under way goes on
  // without it, and all others of its region hear that at once. False: they cannot, or do not take it.
  bool give_up(uint32_t machine);
  // The replicas of a partition that count, or are about to.
  std::vector<region::RingMembers> members(uint32_t region, PartitionId partition) const;
  // Every partition is known to have come to the ring of the last file.
  bool has_arrived(bool where_nobody_runs = true);
  // Ends an operator's change that is under way, if it has come so far. True: no change is under way any
  // more, and stewards have brought back all nodes that they took out.
  bool end_change();
  // The machines of a region that its clients know: those that have joined.
  std::vector<uint32_t> known_to_clients(uint32_t region);
  const WorldOptions& options() const { return options_; }

  // The topology file that the machine's next process reads, with some of this world's nodes. Who is not in a
  // node's file is refused by it.
  void give_topology(uint32_t machine, const topology::Topology& topology) {
    machines_[machine].topology = std::make_unique<topology::Topology>(topology);
  }

  // -- processes
  void start(uint32_t machine);
  void start_all();
  // SIGKILL, or the power fails: then unsynced writes may be lost, and nobody is told.
  void kill(uint32_t machine, bool power) { kill(machine, power, !power); }
  // `noticed`: its peers see their connections reset; otherwise they notice the silence.
  void kill(uint32_t machine, bool power, bool noticed);
  void pause(uint32_t machine);
  void resume(uint32_t machine);
  void drain(uint32_t machine);  // SIGTERM: it hands over and ends by itself
  // These four require `has_cluster_ports`, and a running process.
  void withdraw(uint32_t machine);
  void announce_stop(uint32_t machine);
  topology::SentinelMap& sentinel_map(uint32_t machine) const { return *machines_[machine].sentinel_map; }
  const topology::SlotMap& slot_map(uint32_t machine) const { return *machines_[machine].slot_map; }
  audit::Trail& trail(uint32_t machine);  // The process must run. It keeps its trail only in memory.
  bool running(uint32_t machine) const { return machines_[machine].process != nullptr; }
  bool paused(uint32_t machine) const { return machines_[machine].paused; }
  // This number changes whenever a process of the machine starts or ends.
  uint64_t generation(uint32_t machine) const { return machines_[machine].generation; }
  bool draining(uint32_t machine) const;
  bool serves(uint32_t machine) const { return running(machine) && !paused(machine); }
  // Why a process stopped by itself since it was last started.
  const std::optional<std::string>& fatal(uint32_t machine) const { return machines_[machine].fatal; }

  // -- disks; of machines whose process is gone, unless said otherwise
  void wipe(uint32_t machine);
  struct Image {
    storage::VirtualDisk disk;
    DiskFacts facts;
    std::shared_ptr<const topology::Revision> revision;
    region::FileVote vote;
    Bytes users, backups;
  };
  Image image(uint32_t machine) const;  // also of a running one
  void restore(uint32_t machine, const Image& image);
  const Bytes& stored_users(uint32_t machine) const { return machines_[machine].users; }
  BackupWriter& backup_writer(uint32_t machine);  // Requires: running().
  storage::VirtualDisk& disk(uint32_t machine) { return *machines_[machine].disk; }
  // What the disk has begun goes on at the new pace where that is faster.
  void set_sync_time(uint32_t machine, Duration time);

  // -- clones: a second process of a node, on a copy of its disk. Its machine has a number behind all others.
  uint32_t clone_of(uint32_t machine) const { return machine + machines(); }
  // Of a machine whose process runs or is paused. The power fails for the copy alone. What a machine whose
  // bit is set in `hears` sends to the node reaches the clone, and everything does where the original is
  // gone.
  void start_clone(uint32_t machine, uint64_t hears);
  void set_hears(uint32_t machine, uint64_t hears) { machines_[machine].hears = hears; }
  // What this process answers reaches no client any more.
  void mute(uint32_t machine) { machines_[machine].mute = true; }
  // The clone's disk, whose process is gone, is the machine's from now on.
  void adopt_clone(uint32_t machine);

  // -- clocks and network
  MachineClock& clock(uint32_t machine) { return machines_[machine].clock; }
  Network& network() { return network_; }
  void cut(uint32_t a, uint32_t b, bool both_ways = true);
  // A node hears that its connection to another one has come up, or has ended.
  void link_news(uint32_t from, uint32_t to, bool up);
  // The link has so much to send yet. Here nobody else says so: frames are on their way at once.
  void unsent_news(uint32_t from, uint32_t to, size_t bytes);
  // One direction carries so many bytes a second from now on, and loses nothing.
  void slow_down(uint32_t from, uint32_t to, uint64_t bytes_per_second);
  void join(uint32_t a, uint32_t b, bool both_ways = true);

  // -- time
  Instant now() const { return now_; }
  void at(Instant when, std::function<void()>&& call);
  void run_until(Instant when);
  void run_for(Duration duration) { run_until(now_ + duration); }
  // Runs until the condition holds, looking every `every`; false when it does not within the limit.
  bool run_until(const std::function<bool()>& condition, Duration limit,
                 Duration every = Duration::millis(100));

  // -- clients. The answer comes back unless the machine's process ends first; a machine without one refuses
  // at once.
  // `connection`: seven bytes or none; the requests of one have an order (region/io/ports/resp_server.h).
  void request(uint32_t machine, region::Request&& request, OnResponse&& done, BytesView connection = {});
  // The machine's client port gives out a token with this timestamp, unless the process is gone or paused.
  void issue_token(uint32_t machine, uint64_t stamp);
  // Serves the runs that play a client port. Requires: the machine runs.
  node::Engine& engine(uint32_t machine);
  // From now on, nodes guard the writes of request() as they guard those of Redis clients (rule 46).
  void use_current_clients() { guards_writes_ = true; }
  // From now on, requests arrive unchanged. Programs of releases 0.3 and 0.4 send such unguarded writes.
  void use_old_clients() { guards_writes_ = false; }
  // What a node says of itself, in no time: status, digest, inspect.
  std::string ask(uint32_t machine, region::Op op, const Key& key = {});
  // The subscriptions of a machine's clients, which outlast its processes, and the messages for them.
  pubsub::Subscriptions& subscriptions(uint32_t machine) { return *machines_[machine].subscriptions; }
  std::function<void(uint32_t machine, const pubsub::Message&)> on_message;
  // Each process has its own tracker. The observer is called when that tracker has woken connections.
  const std::shared_ptr<tracking::Tracker>& tracker(uint32_t machine) const {
    return machines_[machine].tracker;
  }
  std::function<void(uint32_t machine)> on_woken;
  // The Redis port of a machine takes the transactions that are forwarded to it, and answers each once.
  std::function<void(uint32_t machine, region::ForwardedTransaction&&)> on_forwarded;
  void answer_forwarded(uint32_t machine, const region::ReplyTo& to, region::Response&& response);
  // Counts the rows of all its partitions.
  size_t rows_stored(uint32_t machine);
  uint64_t rows_passed(uint32_t machine) const;  // by all walks of the running process
  size_t expiry_entries(uint32_t machine);
  // Visits the rows of all its partitions. Returns false if one of them is damaged.
  bool walk_rows(uint32_t machine, const std::function<void(BytesView row_key, BytesView row)>& visit);
  bool has_vote(uint32_t machine);
  bool serving();    // every running process votes, and every partition of every region has a coordinator
  bool equal();      // every running process has the same clocks and digests, and merges no exchange
  bool converged();  // equal, and nothing waits for acknowledgements

  // -- what happened
  Facts& facts() { return facts_; }
  const Facts& facts() const { return facts_; }
  Probes& probes() { return probes_; }
  const topology::Ring& ring(uint32_t region) const { return rings_[region]; }  // of the last file
  uint64_t trace_hash() const { return trace_hash_; }
  uint64_t events() const { return events_handled_; }
  const Effort& effort(uint32_t machine) const { return machines_[machine].effort; }
  // The event for which walks passed the most. Starts do not count, and neither do questions of the
  // simulation.
  const Turn& longest_turn() const { return longest_turn_; }
  // What a person would follow: log lines of the nodes. Called with true time.
  std::function<void(Instant, uint32_t machine, LogLevel, std::string_view)> on_line;
  // This observer is Host::on_changes of all nodes. Its reads do not count for longest_turn().
  std::function<void(const crdt::Replica&, const region::Response&)> on_changes;
  // A machine is about to replace its stored users with these.
  std::function<void(uint32_t machine, BytesView)> on_users;
  // This answers join requests in all processes that start from now on.
  node::AnswerJoin answer_join;

 private:
  struct Process;
  struct Delivery {
    uint32_t from = 0;
    Bytes frame;
  };
  struct Request {
    region::Request request;
    uint64_t correlation = 0;
    Bytes client;
  };
  struct Machine {
    std::unique_ptr<storage::VirtualDisk> disk;
    std::unique_ptr<DiskFacts> facts;
    MachineClock clock;
    std::unique_ptr<topology::Topology> topology;        // nullptr: the world's
    std::shared_ptr<const topology::Revision> revision;  // on its disk; nullptr: none
    std::shared_ptr<const topology::Revision> kept;      // the last one that its process has stored
    region::FileVote vote;                               // on its disk
    Bytes users, backups;                                // on its disk
    std::unique_ptr<Process> process;
    std::shared_ptr<topology::SlotMap> slot_map;
    std::shared_ptr<topology::SentinelMap> sentinel_map;
    std::shared_ptr<pubsub::Subscriptions> subscriptions = std::make_shared<pubsub::Subscriptions>();
    std::shared_ptr<tracking::Tracker> tracker;
    bool paused = false, mute = false;
    bool joins = false;  // it has come with a later file
    bool known = true;   // to clients
    uint64_t hears = 0;  // by sender: its frames reach the clone
    Duration sync_time;
    std::optional<std::string> fatal;
    std::deque<Delivery> inbox;    // while paused
    std::deque<Request> requests;  // likewise
    std::vector<storage::Job> disk_done;
    uint64_t generation = 0;  // of its process; events of earlier ones are void
    uint32_t boots = 1;
    Effort effort;
  };
  struct Waiting {
    uint32_t machine = 0;
    OnResponse done;
    region::Op op{};
  };

  uint32_t slots() const { return static_cast<uint32_t>(machines_.size()); }
  uint32_t receiver(uint32_t from, uint32_t machine) const;
  topology::Revision revision_of(uint32_t machine) const;
  void note_agreed(const topology::Revision& next);
  void follow_stewards(const topology::Revision& revision);
  void complete_proposal(const std::vector<RegionId>& dead);
  void settle();
  void hand_over(uint32_t machine);
  void retire(uint32_t machine);
  void welcome_back(uint32_t machine);
  void await_joining(uint32_t machine);
  void adopt(uint32_t machine, const std::shared_ptr<const topology::Revision>& revision);
  void look_at_links();
  void step();
  void handle(const Event& event);
  template <typename Call>
  auto call(uint32_t machine, Call&& call);
  void deliver(uint32_t machine, uint32_t from, BytesView frame);
  void deliver(uint32_t machine, Request&& request);
  void tick(uint32_t machine);
  void disk_done(uint32_t machine, storage::Job job);
  void work_disk(uint32_t machine);
  Duration latency(uint32_t machine, storage::Job job);
  void schedule_job(uint32_t machine, storage::Job job);
  static constexpr std::string_view kNotCounted = "";  // as an event: others do not ask so
  void flush(uint32_t machine, std::string_view event, size_t bytes = 0);
  void end_turn(uint32_t machine, std::string_view event, size_t bytes);
  void schedule_tick(uint32_t machine, Process& process, Instant truth);
  void end(uint32_t machine, bool power, bool noticed);
  void accept_loss(uint32_t machine, uint64_t process);
  void line(uint32_t machine, LogLevel level, std::string_view text);
  void note(uint64_t word) {
    trace_hash_ = (trace_hash_ ^ word) * 0x9e3779b97f4a7c15ULL + (trace_hash_ >> 29);
  }
  Now now_for(uint32_t machine) const { return machines_[machine].clock.now(now_); }

  WorldOptions options_;
  topology::Topology topology_;
  std::vector<uint32_t> region_of_;
  std::vector<topology::Ring> rings_;
  std::shared_ptr<const topology::Revision> revision_;
  topology::Topology present_;  // with the nodes that are leaving
  uint32_t least_w_ = 0;
  std::set<uint32_t> knew_;  // machines that went by the last file when the change began
  std::set<std::pair<uint32_t, uint64_t>> arrived_;  // by region: partitions under the last file
  std::map<uint64_t, Bytes> used_;                   // the revisions that nodes have used, by number
  std::optional<std::string> two_revisions_;
  std::map<uint16_t, uint32_t> machine_of_;
  Prng prng_;
  Instant now_{0};
  EventQueue queue_;
  Probes probes_;
  bool guards_writes_ = false;
  std::shared_ptr<region::Interpreter> interpreter_;  // of all nodes
  Facts facts_;
  Network network_;
  std::vector<Machine> machines_;
  const topology::Topology first_;  // the file that machines have at first
  Slots<std::function<void()>> calls_;
  std::map<uint64_t, Waiting> waiting_;  // by correlation
  uint64_t next_correlation_ = 0;
  std::optional<region::Response> asked_;
  uint64_t trace_hash_ = 0, events_handled_ = 0;
  bool has_slow_links_ = false;
  Turn longest_turn_;
};

// A cluster like that, of machines numbered as they stand in it.
topology::Topology make_topology(const WorldOptions& options);

}  // namespace atolldb::sim
