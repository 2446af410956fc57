// The checker of groups passes good histories and fails bad ones, and the scripted runs of groups pass.

#include <catch2/catch.hpp>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/group_load.h"
#include "tests/sim/group_runs.h"

namespace atolldb::sim {

namespace {
// Transfer 0 moves 5 from account 0 to account 1, and then transfer 1 moves 7 from account 2 to account 3.
// Each reads the list of the other's first account. Returns the finding about a later read in the region.
std::string judge_bank_read(uint32_t in_region, std::vector<Bytes> replies,
                            const std::vector<Bytes>& lease = {"0", "0"}, Duration later = {}) {
  const History history;
  Probes probes;
  const topology::Topology topology;
  const Facts facts(topology, {}, probes);
  Evidence evidence{history, facts};
  for (uint32_t id = 0; id < 3; ++id)
    evidence.expiring.push_back({.id = id,
                                 .op = region::Op::script,
                                 .key = "eg{0}r0:h0",
                                 .invoked = Instant{id},
                                 .returned = Instant{id},
                                 .answered = true,
                                 .outcome = region::Outcome::done});
  evidence.expiring[0].elements = {"0", "1", "2", "5", "0", "0", "500", "go"};
  evidence.expiring[1].elements = {"2", "3", "0", "7", "1", "0", "500", "go"};
  Operation& read = evidence.expiring.back();
  read.op = region::Op::transaction_read;
  read.region = in_region;
  read.invoked = read.returned = read.invoked + later;
  evidence.clock_error = Duration{};
  replies.resize(kLeaseAt);
  replies.insert(replies.end(), lease.begin(), lease.end());
  for (const Bytes& reply : replies) read.values.push_back("$ " + reply);
  const Verdict verdict = check_groups(evidence);
  return verdict.violation ? verdict.violation->what : "judged " + std::to_string(verdict.judged);
}
}  // namespace

TEST_CASE("checker of groups: a read is torn, out of order or skewed, it is reported (G15)", "[sim]") {
  using Catch::Contains;
  CHECK(judge_bank_read(0, {"-5", "5", "-7", "7", "0/0", "0/0", "1/1", "1/1"}) == "judged 1");
  CHECK(judge_bank_read(1, {"-5", "5", "", "", "0/0", "0/0"}) == "judged 1");
  CHECK_THAT(judge_bank_read(0, {"-5", "5", "", "", "0/0", "0/0"}), Contains("is missing"));
  CHECK_THAT(judge_bank_read(1, {"-5", "", "", "", "0/0", "0/0"}), Contains("add up to 5"));
  CHECK_THAT(judge_bank_read(1, {"-5", "", "", "", "0/0"}), Contains("in part"));
  CHECK_THAT(judge_bank_read(1, {"-10", "10", "", "", "0/0 0/0", "0/0 0/0"}), Contains("twice"));
  CHECK_THAT(judge_bank_read(1, {"", "", "", "", "9", "9"}), Contains("was refused"));
  CHECK_THAT(judge_bank_read(1, {"", "", "-7", "7", "", "", "1", "1"}), Contains("without the earlier"));
  CHECK_THAT(judge_bank_read(0, {"-5", "5", "-7", "7", "0/0", "0/0", "1/0", "1/0"}),
             Contains("no serial order"));
}

TEST_CASE("checker of groups: a lease is wrong, torn, early or late, it is reported (G15)", "[sim]") {
  using Catch::Contains;
  const std::vector<Bytes> bank{"-5", "5", "", "", "0/0", "0/0"};
  CHECK(judge_bank_read(1, bank, {"", ""}, Duration::seconds(1)) == "judged 1");
  CHECK_THAT(judge_bank_read(1, bank, {"0", "1"}), Contains("does not name"));
  CHECK_THAT(judge_bank_read(1, bank, {"0", ""}), Contains("lease shows in part"));
  CHECK_THAT(judge_bank_read(1, bank, {"", ""}), Contains("expired early"));
  CHECK_THAT(judge_bank_read(1, bank, {"0", "0"}, Duration::seconds(1)), Contains("after its expiry"));
}

TEST_CASE("groups: coordinators fail and updates are lost, groups stay isolated and ordered (G15)", "[sim]") {
  const std::string name = GENERATE(from_range(group_runs()));
  const uint64_t seed = GENERATE(1, 2);
  INFO(name << ", seed " << seed);
  CHECK(run_group(name, seed).value_or("") == "");
}

}  // namespace atolldb::sim
