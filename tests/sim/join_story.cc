#include "tests/sim/join_story.h"

#include <zmq.h>

#include <algorithm>
#include <array>
#include <deque>

#include "region/io/joining/join_handler.h"
#include "tests/sim/feed_load.h"
#include "topology/joining/invitations.h"
#include "topology/names.h"

namespace atolldb::sim {

namespace {

// Decimal digits are valid Z85.
std::string key_from_number(uint64_t number) {
  const std::string digits = std::to_string(number);
  return std::string(topology::kPublicKeyBytes - digits.size(), '0') + digits;
}

struct DrawnKeyPair {
  explicit DrawnKeyPair(Prng& dice) : secret_key(key_from_number(dice.next())) {
    std::array<char, topology::kPublicKeyBytes + 1> text{};
    ensure(zmq_curve_public(text.data(), secret_key.c_str()) == 0, "a drawn key is well-formed");
    public_key = text.data();
  }
  std::string secret_key, public_key;
};

topology::Node with_addresses(topology::Node node) {
  auto port = static_cast<uint16_t>(10 * raw(node.number));
  for (topology::Address* address : {&node.resp, &node.http, &node.peer, &node.client, &node.ring})
    *address = {"127.0.0.1", ++port};
  node.public_key = key_from_number(raw(node.number));
  return node;
}

// The product parses the new file, which therefore needs addresses, keys and a feed of a real size meanwhile.
Result<topology::Topology> file_after_join(const World& world, const topology::Invitation& invitation) {
  const topology::Topology& all = world.topology();
  topology::Topology file = world.revision().target();
  file.feed_bytes_max = topology::kFeedBytesDefault;
  for (topology::Node& node : file.nodes) node = with_addresses(node);
  auto next = with_invited_node(file, invitation, with_addresses(*all.find(invitation.number)));
  if (!next) return next;
  next->digest = all.digest;
  next->feed_bytes_max = all.feed_bytes_max;
  for (topology::Node& node : next->nodes) {
    node.resp = node.http = node.peer = node.client = node.ring = {};
    node.public_key.clear();
  }
  return next;
}

class JoinStory {
 public:
  JoinStory(World& world, const Plan& plan, Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x6a6f696e), cluster_(dice_) {
    region::JoinHandler handler;
    handler.cluster_public_key = cluster_.public_key;
    handler.cluster_secret_key = cluster_.secret_key;
    handler.settings = [] { return region::SharedSettings{}; };
    handler.secrets = [] { return Result<region::SharedSecrets>(region::SharedSecrets{"secret", {}}); };
    world_.answer_join = handler;
    // A second invitation of the same machine replaces the first one.
    const uint64_t span_ms = std::max<int64_t>(1, (plan.ends - kPlanBegins).as_millis() / 2);
    Instant at = kPlanBegins;
    for (int left = 2; left > 0; --left) {
      at = at + up_to_ms(dice_.chance(1, 3) ? 500 : span_ms);
      world_.at(at, [this] { invite(); });
    }
  }

  Verdict finish() {
    const auto have_ended = [this] {
      world_.end_change();
      return faults_.awaits_lost_region() || std::ranges::all_of(tokens_, &Token::has_ended);
    };
    const bool in_time = world_.run_until(have_ended, Duration::seconds(180), Duration::millis(500));
    for (Token& token : tokens_) {
      if (!std::exchange(token.has_ended, true) && !in_time)
        fail(token, "admits no machine after the faults");
      judge_invitation(token);
    }
    return verdict_;
  }

 private:
  struct Token {
    uint32_t machine = 0;  // The holder that wins the claim becomes this machine.
    std::string secret;
    topology::Invitation invitation;
    std::vector<DrawnKeyPair> holders;
    std::string claimant;  // An agreed revision has had the claim of this key.
    bool is_revoked = false, has_ended = false;
    bool has_lost_region = false;  // A later invitation may then drop this invitation.
  };

  Duration up_to_ms(uint64_t most) { return Duration::millis(static_cast<int64_t>(dice_.below(most))); }
  void later(std::function<void()> step) { world_.at(world_.now() + up_to_ms(800), std::move(step)); }
  uint32_t any_region() { return static_cast<uint32_t>(dice_.below(plan_.world.regions)); }
  uint64_t true_ms() const { return MachineClock::kWallBaseMs + world_.now().ns / 1'000'000; }
  void trace(const Token& token, const std::string& what) {
    world_.on_line(world_.now(), token.machine, LogLevel::info, "join: " + what);
  }
  void fail(const Token& token, const std::string& what) {
    verdict_.fail("the token of " + token.invitation.name + " " + what);
  }

  // Region ids are the world's numbers, so only the next spare region can be founded.
  bool can_join(uint32_t machine) const {
    const topology::Revision& now = world_.revision();
    const uint32_t region = world_.region_of(machine);
    return !world_.belongs(machine) && !now.has_left(world_.node(machine)) && !faults_.lost(region) &&
           (world_.has_region(region) || region == now.file.regions.size());
  }

  // -- The operator

  topology::Invitation draw_invitation(uint32_t machine) {
    const topology::Node& node = world_.topology().nodes[machine];
    topology::Invitation invitation;
    invitation.name = node.name;
    invitation.region = world_.topology().region(node.region).name;
    invitation.zone = node.zone;
    invitation.expires_ms = true_ms() + (dice_.chance(1, 6) ? dice_.below(2'000) : 360'000'000);
    if (world_.has_region(raw(node.region)) && dice_.chance(1, 3)) {
      const std::vector<NodeNumber>& members = world_.revision().file.region(node.region).nodes;
      invitation.replaces = members[dice_.below(members.size())];
    }
    return invitation;
  }

  void invite() {
    if (world_.now() >= plan_.ends) return;
    Token token;
    token.machine = world_.machine(any_region(), plan_.world.nodes - 1);
    if (!can_join(token.machine)) return later([this] { invite(); });
    token.secret = key_from_number(dice_.next());
    token.invitation = draw_invitation(token.machine);
    token.invitation.token_key = region::public_key_of_token(token.secret);
    auto next = revision_with_invitations(world_.revision(), {token.invitation}, true_ms());
    if (!next) return fail(token, "cannot be made: " + next.error().message);
    // The world has numbered its machines in advance.
    token.invitation.number = next->invitations.back().number = world_.node(token.machine);
    if (!replace_tokens(token.machine, *next)) return later([this] { invite(); });
    trace(token, "invited");
    token.holders = {DrawnKeyPair(dice_), DrawnKeyPair(dice_)};
    hand_out(tokens_.emplace_back(std::move(token)));
  }

  void hand_out(Token& token) {
    later([this, &token] {
      for (const DrawnKeyPair& holder : token.holders) present(token, holder);
    });
    if (dice_.chance(1, 5)) world_.at(world_.now() + up_to_ms(2'000), [this, &token] { revoke(token); });
  }

  void revoke(const Token& token) {
    const auto next = revision_without_invitations(world_.revision(), {token.invitation.name});
    if (!token.has_ended && next && replace_tokens(token.machine, *next)) trace(token, "revoked");
  }

  // Applies a revision that lacks the machine's earlier tokens. Returns false if the nodes do not agree.
  bool replace_tokens(uint32_t machine, const topology::Revision& next) {
    if (faults_.needs_peace() || !world_.agree(next)) return false;
    for (Token& token : tokens_) {
      judge_invitation(token);
      token.is_revoked = token.is_revoked || token.machine == machine;
    }
    world_.take(next, dice_.next());
    return true;
  }

  // -- The machines

  // A node that lags behind refuses a valid token, so a holder tries other nodes until the token is spent.
  void present(Token& token, const DrawnKeyPair& holder) {
    if (token.has_ended) return;
    const bool has_expired = true_ms() >= token.invitation.expires_ms;
    token.has_ended = token.is_revoked || token.has_lost_region || has_expired || !can_join(token.machine);
    const Bytes request =
        sign(region::JoinRequest{holder.public_key, true, "challenge"}, token.secret, cluster_.public_key);
    world_.request(draw_machine_of(world_, any_region(), dice_), {.op = region::Op::join, .value = request},
                   [this, &token, &holder, has_expired](const region::Response* response) {
                     if (response == nullptr || !has_secrets(token, holder, *response))
                       return later([this, &token, &holder] { present(token, holder); });
                     // Each node judges the expiry time by its own clock.
                     if (has_expired && has_right_clocks(plan_)) fail(token, "works after its expiry");
                     later([this, &token, &holder] { add_node(token, holder); });
                   });
  }

  bool has_secrets(Token& token, const DrawnKeyPair& holder, const region::Response& response) {
    judge_invitation(token);
    if (response.outcome != region::Outcome::done) {
      trace(token, response.message);
      return false;
    }
    const region::JoinReply reply =
        open_join_reply(region::decode_join_envelope(response.value).value(), holder.secret_key).value();
    trace(token, reply.secrets.token_secret.empty() ? "waits " + reply.obstacle : "gets the secrets");
    // A region that was given up and still runs is a cluster of its own (rule 29).
    if (reply.secrets.token_secret.empty() || faults_.lost(world_.region_of(world_.machine(response.node))))
      return false;
    if (token.claimant != holder.public_key) fail(token, "yields the secrets to a machine without the claim");
    ++verdict_.judged;
    return true;
  }

  void add_node(Token& token, const DrawnKeyPair& holder) {
    if (!can_join(token.machine) ||
        !check_token(world_.revision(), token.invitation.token_key, holder.public_key, true_ms()))
      token.has_ended = true;
    if (token.has_ended) return;
    const auto file = file_after_join(world_, token.invitation);
    if (!file) return fail(token, "gives no topology: " + file.error().message);
    if (!faults_.admit(world_.region_of(token.machine), *file, dice_.next()))
      return later([this, &token, &holder] { add_node(token, holder); });
    trace(token, "added");
    token.has_ended = true;
    await_vote(token.machine);
  }

  void await_vote(uint32_t machine) {
    if (world_.serves(machine) && world_.has_vote(machine)) return world_.probes().hit(Probe::machine_joined);
    if (world_.belongs(machine)) later([this, machine] { await_vote(machine); });
  }

  // -- The judge

  void judge_invitation(Token& token) {
    const topology::Invitation* agreed = find_invitation(world_.revision(), token.invitation.token_key);
    if (agreed == nullptr && token.has_lost_region) return;
    if (token.is_revoked != (agreed == nullptr))
      fail(token, token.is_revoked ? "is back after its revocation" : "has lost its invitation");
    if (agreed == nullptr) return;
    if (std::exchange(token.has_lost_region, agreed->expires_ms == 0) && !token.has_lost_region)
      fail(token, "is back after the removal of its region");
    if (!token.claimant.empty() && token.claimant != agreed->node_key)
      fail(token, "has changed its claimant");
    token.claimant = agreed->node_key;
  }

  World& world_;
  const Plan& plan_;
  Faults& faults_;
  Prng dice_;
  const DrawnKeyPair cluster_;
  std::deque<Token> tokens_;
  Verdict verdict_{"joins"};
};

}  // namespace

std::function<Verdict()> begin_join_story(World& world, const Plan& plan, Faults& faults) {
  ensure(plan.world.spares > 0, "a plan with joins has spare machines");
  return [story = std::make_shared<JoinStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim
