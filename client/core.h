#pragma once
// The client without its input and output: which node is asked, when it is asked again, and what the caller
// is told. Requests, responses, link changes and ticks go in; frames to send, links to open and completions
// come out. One thread drives it (client.h does, tests do).
//
// A request leaves as one or more attempts, each with a correlation number of its own. What is repeated:
//
// - Reads: always, at the next node, after a lost link, a timeout or a rejection that may pass.
// - Everything, after `rejected` with busy, full, unavailable, behind or timeout: certainly nothing happened.
//   With backoff, until the deadline.
// - Reads of a session that a region is behind of: each attempt waits at the node and ends in time to be
//   told so, and the next one waits on. At the deadline the caller hears what was told last, by whichever
//   attempt, so that no answer has to arrive at the last moment.
// - Guarded writes, after a lost link, a silent node or `unknown`: an inquiry in the same region finds their
//   replies, or cancels them so that they can be sent again (request_receipt.h). A region says in its reply
//   to a ping which writes it guards.
// - Other increments, after a lost link, a timeout or `unknown`: by request id, in the same region, so that
// they
//   count exactly once. An id names the epoch of its partition as the client knew it; a coordinator of
//   another epoch rejects a first attempt with `behind` and its own epoch, and a new id is made under that.
// - Other writes, after a lost link, a timeout or `unknown`: only with `retry_unknown_writes`, because a
//   repeated SET is a new write that may overwrite a later one of somebody else. Otherwise: unknown.
// - Waits for items and messages: never. They end as soon as their node is lost or silent, and their callers
//   begin new ones.
// - Reads that take longer than nearly all others: a second time, elsewhere in the region (hedges.h).
//
// A request goes to its partition's coordinator. The exception is a read whose thread waits for nothing else:
// it joins a frame that is about to leave for another replica, which reads behind a barrier (rule 73).
//
// A node that is silent while it owes answers is asked for a sign of life; one that gives none within the
// same time again is left, long before the system notices that a machine is gone. A connection that stays
// silent is replaced by a new one, until the node is heard again. With any_region, the core also probes the
// health of the nodes, and region_watch.h decides which region gets the calls.
//
// Bounds: in_flight_max requests; timers are a small multiple of that.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/hedges.h"
#include "client/histogram.h"
#include "client/region_watch.h"
#include "client/routes.h"
#include "client/statistics.h"
#include "client/target.h"
#include "crdt/base/bytes.h"
#include "crdt/base/prng.h"
#include "crdt/base/time.h"
#include "region/request/request.h"
#include "region/request/request_receipt.h"
#include "topology/topology.h"

namespace atolldb::client {

inline constexpr uint32_t kSlotBits = 20;  // of a correlation number; the rest is the slot's sequence
inline constexpr uint32_t kSlotsMax = 1u << kSlotBits;

// A pop with this value follows a wake-up, and leaves with Request::passes_holds.
inline constexpr BytesView kPopIsWoken = "woken";

inline bool is_hedged(region::Op op) { return region::reads_key(op) || op == region::Op::get_many; }

struct CoreConfig {
  // These regions are preferred in this order, and the first one is the home region. If the list is empty,
  // set_round_trips() chooses the home region.
  std::vector<RegionId> regions;
  bool any_region = false;     // with every node of a region failing, go on in the next
  bool wait_for_nodes = true;  // false: rejected at once when no node can be reached
  bool retry_unknown_writes = false;
  Duration attempt_timeout = Duration::millis(1'000);
  Duration backoff_min = Duration::millis(2);
  Duration backoff_max = Duration::millis(200);
  Duration silence = Duration::millis(150);  // then a node is asked for a sign of life
  bool hedge_reads = true;
  uint32_t in_flight_max = 65'536;    // at most kSlotsMax
  uint32_t connections_per_node = 1;  // lanes; a request keeps to one
  uint64_t seed = 0;                  // of nonces and jitter; from the system's entropy
  // In a stretched cluster, only this site's nodes are asked. With any_region, they are asked first.
  std::string site = {};
};

// One DEALER: a lane to a node.
struct LinkId {
  uint32_t index = 0;
  friend bool operator==(LinkId, LinkId) = default;
};

struct Completion {
  Callback callback;
  region::Response response;
};

class Core {
 public:
  // The core's own pings ask for a sign of life, for the writes that a region guards, or for health.
  static constexpr uint64_t kSignCorrelation = UINT64_MAX, kGuardingCorrelation = UINT64_MAX - 1,
                            kHealthCorrelation = UINT64_MAX - 2;

  // `topology` outlives the core, or its next adopt().
  Core(const CoreConfig& config, const topology::Topology& topology);

  // ---- inputs
  // Every request that is taken is completed exactly once. False: in_flight_max are under way, nothing was
  // taken. With `is_alone`, the sending thread makes no further request until this one is completed.
  [[nodiscard]] bool submit(Instant now, region::Request&& request, const Target& target, Callback&& callback,
                            bool is_alone = false);
  void handle_response(Instant now, LinkId link, region::Response&& response);
  // A large frame is crossing the link, in either direction: the node is not silent, and answers behind it
  // are not late.
  void handle_progress(Instant now, LinkId link);
  void handle_link_up(Instant now, LinkId link);
  // The link is closed and what was sent on it is lost; `why` is for people. Errc::forbidden: the node
  // refuses this client.
  void handle_link_down(Instant now, LinkId link, const std::string& why, Errc code = Errc::unavailable);
  void handle_tick(Instant now);
  void set_round_trips(Instant now, const RoundTrips& round_trips) { regions_.start_with(now, round_trips); }
  // The cluster uses another file. `topology` comes from learned_topology(), and the previous one still
  // exists.
  void adopt(const topology::Topology& topology);
  // Completes all that is under way: rejected where nothing was sent, otherwise unknown.
  void close();

  // ---- outputs; poll all of them after every input
  std::vector<LinkId> take_closes();           // links to close, before the next ones are opened
  std::vector<LinkId> take_opens();            // links to open; each answers with up or down
  std::vector<LinkId> take_ready();            // links that are up and have something to send
  Bytes take_frame(Instant now, LinkId link);  // the next frame for a ready link; empty: nothing more
  std::vector<Completion> take_completions();
  std::vector<Move> take_moves() { return regions_.take_moves(); }
  Instant next_deadline();

  // An answer has named a node that is not in the topology, or one of its nodes is not where it says.
  bool take_doubt() { return std::exchange(doubts_topology_, false); }

  // ---- getters
  NodeNumber node_of(LinkId link) const;
  size_t links() const { return links_.size(); }
  size_t in_flight() const { return slots_.size() - free_.size() - questions_; }
  uint64_t retries() const { return retries_; }  // attempts beyond the first, since the start
  uint64_t hedges() const { return hedged_; }    // those of them that were reads waiting elsewhere
  std::vector<NodeStatistics> statistics() const;
  bool is_away(RegionId region) const { return regions_.has_left(region); }

 private:
  enum class State : uint8_t { unused, queued, sent, waiting };
  enum class LinkState : uint8_t { closed, opening, up };

  struct Slot {
    State state = State::unused;
    bool maybe_happened = false;  // an attempt left whose fate is open
    bool question = false;        // This is the core's own trial read of a region.
    bool may_hedge = false;       // its timer is not the attempt's end but a hedge's begin
    bool suits_follower = false;  // This is a plain read that no later request of its thread can overtake.
    bool is_open_write = false;   // The slot counts in open_writes_.
    uint8_t behinds = 0;          // in a row
    uint32_t link = 0;            // queued, sent
    uint32_t tries = 0;           // attempts that left
    uint32_t failures = 0;        // for the backoff
    RegionId region{};
    PartitionId partition{};
    uint64_t tried = 0;           // nodes that failed in this round, by place in the region
    uint64_t sequence = 0;        // of the last attempt; never goes back, so late answers are told apart
    uint64_t first_sequence = 0;  // the first one of the present request id
    uint64_t timer = 0;           // number of the live timer
    Instant called_at, deadline;
    Instant attempt_due;  // end of the present attempt
    Instant started;      // the first attempt left
    Instant sent_at;      // the present attempt left
    Target target;
    region::Request request;
    Callback callback;
    Errc last_code = Errc::unavailable;
    std::string last_error;
    std::unique_ptr<region::Response> behind;  // the last answer that said so of a region
    std::unique_ptr<region::Request> inquiry;  // This is sent in place of a guarded write whose fate is open.
  };
  struct Link {
    LinkState state = LinkState::closed;
    bool ready = false;              // listed in ready_
    uint32_t failures = 0;           // in a row
    Instant retry_at{INT64_MIN};     // closed: not before
    Instant avoid_until{INT64_MIN};  // it did not answer; ask others first
    // Whether the node gives a sign of life while it owes answers.
    bool watched = false;
    bool silent = false;                     // it gave none; ask others first until it does
    bool wants_sign = false;                 // the next frame asks for one
    bool wants_health = false;               // The next frame probes the node's health.
    bool lacks_quorum = false;               // The node reports `down`, so other nodes are asked first.
    std::optional<Instant> health_asked_at;  // This is set while a probe is unanswered.
    Instant guarding_asked_at{INT64_MIN / 2};
    Instant opened_at;  // when it began to connect
    Instant heard_at{INT64_MIN / 2};
    Instant moved_at{INT64_MIN / 2};       // when a part of a large frame was last seen to cross
    Instant sign_asked_at{INT64_MIN / 2};  // since it was heard last, if later than that
    Instant watch_due;
    Duration patience;            // silence that is no news: by the round trips that were seen
    std::vector<uint32_t> queue;  // slots in order
  };
  // Records what the nodes of a region have reported about guarded writes.
  struct Guards {
    std::optional<region::Guarding> guarding;
    uint64_t stamp_ms = 0;  // the region's time at `heard_at`
    Instant heard_at;
  };
  struct Tally {
    NodeStatistics counted;  // Its latencies are not filled in.
    BasicHistogram<4> latencies = {};
  };
  struct Timer {
    Instant due;
    uint32_t slot = 0;
    uint64_t number = 0;
    friend bool operator<(const Timer& a, const Timer& b) { return a.due > b.due; }  // earliest on top
  };

  uint32_t take_slot();
  void prepare(Instant now, Slot& slot, region::Request&& request, const Target& target);
  void release(uint32_t index);
  void complete(uint32_t index, region::Response&& response);
  void fail(uint32_t index, Errc code, std::string message);
  void expire(uint32_t index);
  std::string last_words(const Slot& slot) const;
  std::string describe(NodeNumber node) const;

  void prefer_site();
  void prefer_waiting_frame(RegionId region, uint32_t lane);
  std::optional<uint32_t> pick(Instant now, const Slot& slot, uint32_t lane);
  void route(Instant now, uint32_t index);
  void end_round(Instant now, uint32_t index);
  void enqueue(Instant now, uint32_t index, uint32_t link);
  void wait(Instant now, uint32_t index);
  void open(Instant now, uint32_t link);
  void mark_ready(uint32_t link);
  void mark_tried(Slot& slot, NodeNumber node);
  void begin_attempt(Instant now, uint32_t index);
  uint32_t first_link_of(NodeNumber node) const;

  void arm(uint32_t index, Instant due);
  bool is_live(const Timer& timer) const;
  void drop_stale_timers();
  void pop_timer();
  Instant next_timer();

  void handle_rejected(Instant now, uint32_t index, LinkId link, region::Response&& response);
  bool go_elsewhere(Instant now, uint32_t index);
  void handle_unknown(Instant now, uint32_t index, region::Response&& response);
  // ---- core_receipts.cc: guarded writes
  bool may_guard(const Slot& slot, region::Guarding guarding) const;
  bool ask_what_is_guarded(Instant now, Link& link, const Slot& slot);
  void learn_guarding(Instant now, LinkId link, const region::Response& response);
  bool guard_attempt(Instant now, Slot& slot);
  void end_inquiry(Instant now, uint32_t index, region::Response&& response);
  // ---- core_links.cc: signs of life and hedges
  Duration patience_for(Duration round_trips) const;
  void hear(Instant now, uint32_t index, const region::Response& response);
  void watch(Instant now, uint32_t index);
  void check_silence(Instant now, uint32_t index);
  void ask_for_sign(Instant now, uint32_t index);
  void give_up(Instant now, uint32_t index, const std::string& why);
  void go_around(Instant now, uint32_t index);
  bool owes_answers(uint32_t index) const;
  void measure(Instant now, const Slot& slot);
  void hedge(Instant now, uint32_t index);
  void upkeep(Instant now);
  Instant upkeep_due() const;
  // ---- core_statistics.cc
  Tally& tally_of(uint32_t link) { return tallies_[link / config_.connections_per_node]; }
  void count_error(uint32_t link, const std::string& why);
  void count_answer(Instant now, const Slot& slot, const region::Response& response);
  // ---- core_regions.cc: probes, and the region of each call
  void watch_regions(Instant now);
  void probe(Instant now, NodeNumber node);
  void note_unreachable(Instant now, uint32_t link);
  void learn_health(Instant now, LinkId id, const region::Response& response);
  void begin_trial_read(Instant now, RegionWatch::TrialRead&& read);
  void end_trial_read(const Slot& slot, const region::Response& response);
  bool is_lost(RegionId region) const;
  bool has_failed(RegionId region) const;
  void blame_region(Instant now, const Slot& slot);
  bool may_move(const Slot& slot) const;
  bool may_ask(const Slot& slot, RegionId id) const;
  RegionId first_region(const Slot& slot) const;
  bool leave_closed_region(Slot& slot);
  bool to_next_region(Slot& slot);
  bool is_held(const Slot& slot) const;
  void redirect_calls(Instant now);
  bool give_up_open_write(Instant now, uint32_t index);

  void handle_refused_frame(Instant now, LinkId link, const region::Response& response);
  void handle_lost(Instant now, uint32_t index, const std::string& why, Errc code = Errc::unavailable);
  void handle_timeout(Instant now, uint32_t index);
  bool repeats_blindly(const Slot& slot) const;
  bool may_repeat(const Slot& slot) const;
  bool may_wait_on(const Slot& slot) const;
  bool may_yet_answer(const Slot& slot) const;
  void leave_open(Slot& slot);

  CoreConfig config_;
  const topology::Topology* topology_;
  bool doubts_topology_ = false;
  Routes routes_;
  Prng dice_;
  Hedges hedges_;
  RegionWatch regions_;
  region::Request sign_;  // what asks for a sign of life
  region::Request ask_guarding_{.correlation = kGuardingCorrelation};
  region::Request ask_health_{.correlation = kHealthCorrelation};
  std::vector<Guards> guards_;              // by region
  size_t questions_ = 0;                    // slots of our own
  Instant now_;                             // of the last input
  Instant watch_next_ = Instant::never();   // not after the first watch_due of all links
  Instant redirect_at_ = Instant::never();  // This is set while writes remain in a region that was left.
  // For each partition, so many writes are in flight that a read of the same thread may follow.
  std::vector<uint32_t> open_writes_;
  Instant asks_followers_from_{INT64_MIN};
  std::vector<Slot> slots_;
  std::vector<uint32_t> free_;
  std::vector<NodeNumber> nodes_;  // in the order in which they became known
  std::vector<Tally> tallies_;     // in that order
  std::vector<Link> links_;        // in that order, then by lane
  std::vector<Timer> timers_;      // a heap; those whose number is not their slot's are stale
  uint64_t timer_number_ = 0;
  uint64_t retries_ = 0, hedged_ = 0;
  std::vector<LinkId> closes_, opens_, ready_;
  std::vector<Completion> completions_;
  std::vector<NodeNumber> order_;                 // scratch of pick()
  std::vector<const region::Request*> outgoing_;  // scratch of take_frame()
  std::vector<uint32_t> places_, first_links_;    // by node number
};

}  // namespace atolldb::client
