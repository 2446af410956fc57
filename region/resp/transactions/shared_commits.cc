#include "region/resp/transactions/shared_commits.h"

#include <algorithm>
#include <set>
#include <utility>

#include "region/resp/transactions/key_commands.h"

namespace atolldb::resp {

namespace {

using Member = SharedCommits::Member;
using State = Member::State;

constexpr size_t kMemberBytesMax = 256U << 10;
constexpr size_t kMembersMax = 256, kCommitBytesMax = 2U << 20;
// A commit gathers for at most this fraction of the previous commit's time.
constexpr int64_t kGatheringsInCommit = 3;
constexpr Duration kGatheringMax = Duration::millis(20);
// Forwarded transactions gather for a whole commit's time, because their clients need a round trip to return.
constexpr Duration kForwardedGatheringMax = Duration::millis(300);
// Gathering would gain little if the followers outnumber the answered transactions by more than this factor.
constexpr size_t kFollowersOfMemberMax = 16;
constexpr const char* kLeaderHasGone = "the connection that committed this transaction has been closed";

// The requests of these sessions carry something of their own, or their replies wait for something.
bool needs_own_requests(const Session& session, const Node& node) {
  if (session.forwarded) return false;
  return session.id == 0 || session.tracking || session.continued || session.timeout_ms != 0 ||
         session.regions > 1 || node.access->regions_of(session.who) > 1;
}

// Returns whether a command that combines no keys may remove data, or read items that clients can wait for.
bool may_take(const Command& command) {
  if ((key_use(command) & KeySpec::kDelete) != 0) return true;
  if (command.entry != EntryKind::none || command.is_in("string") || command.is_in("hash")) return false;
  return !command.is_in("set") && !(command.is_in("generic") && command.has(Command::kWrite));
}

void note_piece(Member::Use& use, const Command& command, const Piece& piece) {
  const bool writes = command.has(Command::kWrite);
  if (!combines_keys(command)) {
    use.feeds = use.feeds || (writes && (key_use(command) & KeySpec::kDelete) == 0);
    use.only_adds = use.only_adds && !may_take(command);
    return;
  }
  const bool spans_groups = piece.combined_keys > 0;
  const bool is_source = spans_groups && (!writes_key_at(command, piece.key_word - 1) ||
                                          (piece.key_word == 1 && moves_from_first_key(command)));
  use.feeds = use.feeds || (writes && !is_source);
  use.only_adds = use.only_adds && spans_groups && !is_source && command.entry != EntryKind::none;
}

bool feeds_any(const Member& member) { return std::ranges::any_of(member.uses, &Member::Use::feeds); }

}  // namespace

std::optional<Member> SharedCommits::try_make_member(const TransactionPlan& plan, const Step& step,
                                                     std::shared_ptr<const Transaction> transaction,
                                                     const Session& session, const Node& node) {
  if (step.checks_watches || step.groups.size() > kMemberGroupsMax ||
      transaction->bytes() > kMemberBytesMax || (plan.is_lone() && step.combining.empty()) ||
      needs_own_requests(session, node))
    return std::nullopt;
  for (const uint32_t index : step.combining)
    if (!combines_keys(*plan.commands()[index].command)) return std::nullopt;
  Member member{session.endpoint.handle,
                {session.who, session.protocol, session.database, session.r, session.w, plan.is_lone()},
                std::move(transaction)};
  for (const GroupCommands& group : step.groups) {
    Member::Use& use = member.uses.emplace_back(Member::Use{Key(plan.group_of(group.key))});
    for (const Piece& piece : group.pieces) {
      const Command& command = *plan.commands()[piece.command].command;
      if (piece.left_out != 0 || command.keys.empty() || command.has(Command::kScript) ||
          (plan.is_lone() && command.is_in("bitmap")) || is_atolls_own(command) ||
          plan.database_of(piece.command) != session.database)
        return std::nullopt;
      note_piece(use, command, piece);
      member.commands.push_back(piece.command);
    }
  }
  std::ranges::sort(member.commands);
  member.commands.erase(std::unique(member.commands.begin(), member.commands.end()), member.commands.end());
  return member;
}

// -- Tickets

SharedCommits::Ticket::Ticket(SharedCommits& commits, Member&& member, const Statistics& clock)
    : commits_(commits), clock_(clock), member_(std::make_shared<Member>(std::move(member))) {
  if (Member* leader = commits_.find_leader_for(*member_)) {
    waits_ = true;
    leader->followers.push_back(member_);
    if (leader->awaited_arrivals == 0) return;
    --leader->awaited_arrivals;
    if (leader->awaited_arrivals == 0) commits_.lead_next(*leader, clock.now());
    return;
  }
  member_->members = {member_.get()};
  commits_.lead(*member_, clock.now());
}

SharedCommits::Ticket::~Ticket() {
  if (!member_->members.empty()) commits_.end_commit(member_, clock_.now());
  // A gathering can outlast the transaction.
  if (member_->state != State::riding) member_->transaction.reset();
  member_->state = State::gone;
}

// If a commit fails, the region is probably in trouble. Transactions that went on taking turns would then
// wait for one timeout after the other.
void SharedCommits::Ticket::dismiss() const {
  for (const std::shared_ptr<Member>& rider : member_->riders)
    if (rider->state == State::riding) rider->state = State::alone;
  for (const std::shared_ptr<Member>& follower : std::exchange(member_->followers, {}))
    commits_.wake(follower, State::alone);
}

// -- Commits

Member* SharedCommits::find_leader_for(const Member& member) const {
  for (const Member::Use& use : member.uses)
    for (auto [at, end] = leaders_.equal_range(KeyView(use.group)); at != end; ++at)
      if (at->second->settings == member.settings) return at->second;
  return nullptr;
}

void SharedCommits::lead(Member& leader, Instant now) {
  leader.began = now;
  leader.state = State::leading;
  std::set<KeyView, KeyLess> groups;
  for (const Member* member : leader.members)
    for (const Member::Use& use : member->uses)
      if (groups.emplace(use.group).second) leaders_.emplace(use.group, &leader);
}

// No member may take or remove what an earlier member has added. Redis would serve blocked clients between
// the two transactions, and keyspace notifications show only a commit's net effect. Members that add nothing
// run first.
void SharedCommits::lead_next(Member& previous, Instant now) {
  for (const Member* member : std::exchange(previous.members, {}))
    for (const Member::Use& use : member->uses)
      for (auto [at, end] = leaders_.equal_range(KeyView(use.group)); at != end;)
        at = at->second == &previous ? leaders_.erase(at) : std::next(at);
  previous.riders.clear();
  std::deque<std::shared_ptr<Member>> waiting = std::exchange(previous.followers, {});
  std::erase_if(waiting, [](const auto& member) { return member->state == State::gone; });
  if (waiting.empty()) return;
  const std::shared_ptr<Member> leader = waiting.front();
  std::set<KeyView, KeyLess> fed;
  const auto overtakes = [&fed](const Member::Use& use) { return !use.only_adds && fed.contains(use.group); };
  size_t bytes = 0;
  for (std::shared_ptr<Member>& member : waiting) {
    if (leader->members.size() == kMembersMax || bytes > kCommitBytesMax ||
        (feeds_any(*member) && std::ranges::any_of(member->uses, overtakes))) {
      leader->followers.push_back(std::move(member));
      continue;
    }
    for (const Member::Use& use : member->uses)
      if (use.feeds) fed.emplace(use.group);
    bytes += member->transaction->bytes();
    member->state = State::riding;
    leader->members.push_back(member.get());
    if (member != leader) leader->riders.push_back(std::move(member));
  }
  std::stable_partition(leader->members.begin(), leader->members.end(),
                        [](const Member* member) { return !feeds_any(*member); });
  lead(*leader, now);
  woken_.push_back(leader);
}

void SharedCommits::end_commit(const std::shared_ptr<Member>& leader, Instant now) {
  for (const std::shared_ptr<Member>& rider : leader->riders) {
    if (rider->state == State::riding) {
      rider->failure = {ErrorCode::unknown, kLeaderHasGone};
      rider->replies.resize(rider->commands.size());
      for (Output& reply : rider->replies) reply = rider->failure.reply();
    }
    wake(rider, rider->state == State::alone ? State::alone : State::answered);
  }
  const bool is_busy = !leader->riders.empty() || !leader->followers.empty();
  if (!is_busy || leader->followers.size() > kFollowersOfMemberMax * leader->members.size())
    return lead_next(*leader, now);
  leader->awaited_arrivals = leader->members.size();
  const int64_t commit_ns = (now - leader->began).ns;
  const Duration time = leader->settings.busy_key
                            ? std::min(Duration{commit_ns}, kForwardedGatheringMax)
                            : std::min(Duration{commit_ns / kGatheringsInCommit}, kGatheringMax);
  gatherings_.emplace(now + time, leader);
}

void SharedCommits::tick(Instant now) {
  while (!gatherings_.empty() && gatherings_.begin()->first <= now)
    lead_next(*gatherings_.extract(gatherings_.begin()).mapped(), now);
}

void SharedCommits::wake(const std::shared_ptr<Member>& member, State state) {
  if (member->state == State::gone) return;
  member->state = state;
  woken_.push_back(member);
}

std::vector<SharedCommits::Woken> SharedCommits::take_woken() {
  std::vector<Woken> woken;
  for (const std::shared_ptr<Member>& member : std::exchange(woken_, {}))
    if (member->state != State::gone) woken.push_back({member->handle, std::move(member->cause)});
  return woken;
}

}  // namespace atolldb::resp
