#!/usr/bin/env python3
"""The agreed time and the data time of regions (docs/internals/replication.md, rule 67).

Every time is given in seconds ahead of the real time. A time that the monotonic clock carries is therefore a constant,
and a TTL lasts its real duration exactly if the data time of its region does not change. A stored timestamp falls
behind as time passes. Each part of the rule is then left out, and some run must fail."""

from __future__ import annotations

import random
import sys
from dataclasses import dataclass, replace

HOUR = 3600
PARTS = ("queues are measured", "nodes that are down count", "a majority spans two regions", "any region can object",
         "a step forward needs local clocks", "a step back makes a lead", "a step forward uses the lead",
         "a region has one time", "a local time is inherited", "only a shared time is inherited", "the earliest guess",
         "the disk refutes guesses", "logged offsets count", "a region's clocks suffice", "a guess does not serve",
         "a guess follows local clocks", "the higher lead shrinks", "an outage keeps the lead",
         "watermarks wait for the time", "a clock that stays can object", "a stopped clock still objects",
         "a guess skips with all local clocks")


@dataclass
class Time:
    agreed: int = 0
    lead: int = 0
    version: int = 1
    confirmed: bool = True
    shared: bool = True

    @property
    def data(self) -> int:
        return self.agreed + self.lead


class Node:
    def __init__(self, region: int) -> None:
        self.region, self.time, self.serves = region, Time(), True
        self.clock = self.stamp = self.logged_offset = self.queue = 0
        self.needed_clocks = self.needed_local_clocks = sys.maxsize
        self.distrusted: int | None = None


class Cluster:
    def __init__(self, sizes: list[int], without: str) -> None:
        self.regions = [[Node(region) for _ in range(size)] for region, size in enumerate(sizes)]
        self.nodes, self.without = [node for region in self.regions for node in region], without

    def has(self, part: str) -> bool:
        assert part in PARTS
        return part != self.without

    def is_majority(self, voters: list[Node], up: list[Node]) -> bool:
        spans = len({one.region for one in voters}) >= min(2, len(self.regions))
        return (2 * len(voters) > len(self.nodes if self.has("nodes that are down count") else up)
                and (spans or not self.has("a majority spans two regions")))

    def read_clocks(self, node: Node, up: list[Node]) -> dict[int, list[Node]]:
        """An answer that has queued has a long round trip, and does not count."""
        clocks: dict[int, list[Node]] = {}
        for one in up:
            delay = one.queue if one.region != node.region else 0
            if delay == 0 or not self.has("queues are measured"):
                clocks.setdefault(one.clock - delay, []).append(one)
        return clocks

    def guess(self, node: Node, up: list[Node]) -> Time | None:
        local = [one for one in up if one.region == node.region]
        version = max(one.time.version for one in local) + 1
        for one in local:
            if one.serves and self.has("a local time is inherited"):
                return replace(one.time)
        for one in up:
            is_safe = one.time.confirmed and one.time.shared or not self.has("only a shared time is inherited")
            if one.serves and one.region != node.region and is_safe:
                return replace(one.time, version=version)
        clocks = self.read_clocks(node, up)
        times = [time for time, voters in clocks.items() if self.is_majority(voters, up)]
        if not times:
            shown = [{one.clock, one.clock - one.logged_offset * self.has("logged offsets count")} for one in local]
            size = len(self.regions[node.region] if self.has("a region's clocks suffice") else self.nodes)
            times = sorted({time for pair in shown for time in pair
                            if 2 * sum(time in one for one in shown) >= size or not self.has("a guess does not serve")})
        if not times:
            return None
        lead = max(local, key=lambda one: one.time.version).time.lead * self.has("an outage keeps the lead")
        reached = max(one.stamp for one in local)
        plausible = [time for time in times if time + lead >= reached or not self.has("the disk refutes guesses")]
        agreed = plausible[0] if plausible and self.has("the earliest guess") else times[-1]
        return Time(agreed, max(lead, reached - agreed), version, False, False)

    def follow_clocks(self, node: Node, up: list[Node]) -> None:
        time, clocks = node.time, self.read_clocks(node, up)
        is_unanimous = clocks.get(time.agreed) == up and self.is_majority(up, up)
        node.needed_clocks = len(up) if is_unanimous else min(max(node.needed_clocks, len(up)), len(self.nodes))
        node.needed_local_clocks = max(node.needed_local_clocks, sum(one.region == node.region for one in up))
        for target, voters in sorted(clocks.items(), key=lambda item: not self.is_majority(item[1], up)):
            by_cluster = self.is_majority(voters, up)
            by_region = 2 * sum(one.region == node.region for one in voters) > len(self.regions[node.region])
            follows = by_region and target != node.distrusted and self.has("a guess follows local clocks")
            if not by_cluster and (time.confirmed or not follows):
                continue
            unopposed = not self.has("any region can object") or all(
                2 * sum(v.region == one.region for v in voters) > sum(u.region == one.region for u in up) for one in up)
            may_skip = ((by_region or not self.has("a step forward needs local clocks"))
                        and (unopposed or by_cluster and not time.confirmed))
            if self.has("a clock that stays can object"):
                may_skip &= not any(time.confirmed or one.region == node.region for one in clocks.get(time.agreed, []))
            if time.confirmed and self.has("a stopped clock still objects"):
                may_skip &= len(up) >= node.needed_clocks
            if not time.confirmed and self.has("a guess skips with all local clocks"):
                may_skip &= sum(one.region == node.region for one in voters) >= node.needed_local_clocks
            agreed = target if may_skip else min(target, time.data)
            if agreed != time.agreed:
                time.shared &= agreed <= time.data
                if self.has("a step back makes a lead" if agreed < time.agreed else "a step forward uses the lead"):
                    time.lead = max(0, time.data - agreed)
                time.agreed, time.version = agreed, time.version + 1
            time.confirmed |= by_cluster and agreed == target
            return

    def refresh(self, node: Node, up: list[Node]) -> None:
        """`up` includes the node."""
        if not node.serves:
            guess = self.guess(node, up)
            if guess is None:
                return
            node.time, node.serves, node.needed_local_clocks = guess, True, 0
            node.distrusted = node.clock if node.clock != guess.agreed else None
        for one in up:
            is_newer = one.serves and one.region == node.region and one.time.version > node.time.version
            if is_newer and self.has("a region has one time"):
                node.time = replace(one.time)
        self.follow_clocks(node, up)
        node.time.shared |= any(one.serves and one.region != node.region and one.time.data == node.time.data
                                for one in up)
        node.logged_offset = node.clock - node.time.agreed

    def meet(self, up: list[Node], seconds: int = 1) -> list[int]:
        """After some time, these nodes hear only each other. Returns the timestamps of their writes."""
        for node in self.nodes:
            node.stamp -= seconds
        for node in up + up:
            self.refresh(node, up)
        serving = [node for node in up if node.serves]
        for node in serving:
            asked = [one.time.data for one in serving if not self.has("watermarks wait for the time")]
            node.stamp = max(node.stamp, node.time.data, *asked)
        return [node.stamp for node in serving]

    def shrink_leads(self) -> list[int]:
        """The data times of the regions that are ahead run at half speed for long enough."""
        surplus = 0
        for node in self.nodes * self.has("the higher lead shrinks"):
            lowest = min(one.time.lead for one in self.nodes if one.time.agreed == node.time.agreed)
            surplus, node.time.lead = max(surplus, node.time.lead - lowest), lowest
        return self.meet(self.nodes, 2 * surplus + 1)


def set_clocks(nodes: list[Node], clock: int) -> None:
    for node in nodes:
        node.clock = clock


def reboot(nodes: list[Node]) -> None:
    for node in nodes:
        node.serves = False


def draw_offset(dice: random.Random) -> int:
    return dice.choice((-1, 1)) * dice.choice((dice.randint(2, 60), dice.randint(1, 9) * HOUR))


def minority(cluster: Cluster, dice: random.Random) -> None:
    """A minority of each region's clocks jumps, while nodes are cut off and reboot."""
    wrong = [node for region in cluster.regions for node in region[:(len(region) - 1) // 2]]
    for _ in range(20):
        set_clocks(wrong, draw_offset(dice))
        reboot([node for node in cluster.nodes if dice.random() < 0.3])
        up = dice.sample(cluster.nodes, dice.randint(1, len(cluster.nodes)))
        knowing = {node.region for node in up if node.serves}
        assert not any(cluster.meet(up)), "a minority has moved the time"
        for node in up:
            region = cluster.regions[node.region]
            has_quorum = 2 * sum(one in up and one not in wrong for one in region) > len(region)
            assert node.serves or not (has_quorum or node.region in knowing), "a node waits without need"


def one_by_one(cluster: Cluster, dice: random.Random) -> None:
    """All clocks but one move to the same later time, one after the other."""
    clock = abs(draw_offset(dice))
    for node in cluster.nodes[1:]:
        node.clock = clock
        assert not any(cluster.meet(cluster.nodes)), "the jump of one clock has moved a data time"
    assert not any(cluster.meet(cluster.nodes[1:])), "the stop of one node has moved a data time"


def far_clocks(cluster: Cluster, dice: random.Random) -> None:
    """All clocks of all other regions jump together."""
    for clock in [draw_offset(dice) for _ in range(3)] + [0]:
        set_clocks([node for node in cluster.nodes if node.region != 0], clock)
        assert not any(cluster.meet(cluster.nodes)), "the clocks of other regions have moved a data time"


def scattered(cluster: Cluster, dice: random.Random) -> None:
    """A region reboots alone. Then its clocks fall behind, while the clocks of all other regions jump ahead."""
    local = cluster.regions[0]
    reboot(local)
    cluster.meet(local)
    set_clocks(cluster.nodes, abs(draw_offset(dice)))
    for node in local:
        node.clock = -abs(draw_offset(dice))
    assert not any(cluster.meet(cluster.nodes)), "a region has skipped to a time that none of its clocks shows"


def never_agreed(cluster: Cluster, dice: random.Random) -> None:
    """All clocks differ, and a region has the time of its median clock. That clock joins the later clocks."""
    local, step = cluster.regions[0], abs(draw_offset(dice))
    if len(local) == 3:
        for node, clock in zip(local, (-step, 0, step)):
            node.clock, node.time.confirmed, node.needed_local_clocks = clock, False, 0
        cluster.meet(local)
        local[1].clock = step
        assert not any(cluster.meet(local) + cluster.meet(local[1:])), "the jump of one clock has moved a data time"
        local[0].clock = step
        assert set(cluster.meet(local)) == {step}, "a correction of all clocks has no effect"


def lone_heir(cluster: Cluster, dice: random.Random) -> None:
    """A node has heard no other local clock since its reboot. Its clock jumps with those of the other regions."""
    node, *absent = cluster.regions[0]
    if absent:
        node.time.confirmed, node.needed_local_clocks = False, 0
        up = [one for one in cluster.nodes if one not in absent]
        set_clocks(up, abs(draw_offset(dice)))
        assert cluster.meet(up)[0] == 0, "a minority of a region's clocks has moved its data time"


def congestion(cluster: Cluster, dice: random.Random) -> None:
    queue = dice.randint(3, 60)
    for node in cluster.nodes:
        node.queue = queue
    cluster.meet(cluster.nodes)
    assert not any(node.time.agreed for node in cluster.nodes), "a queue counts as an offset"


def steady_offset(cluster: Cluster, dice: random.Random) -> None:
    """The clocks of one region are off, before and after it reboots alone."""
    if len(cluster.regions) > 1:
        set_clocks(cluster.regions[0], draw_offset(dice))
        cluster.meet(cluster.nodes)
        reboot(cluster.regions[0])
        assert set(cluster.meet(cluster.regions[0])) == {0}, "a reboot has moved the time"


def fast_regions(cluster: Cluster, dice: random.Random) -> None:
    """All regions reboot apart from each other, and only the first region has right clocks."""
    right, others = cluster.regions[0], cluster.regions[1:]
    reboot(cluster.nodes)
    ahead = abs(draw_offset(dice))
    for region in others:
        set_clocks(region, ahead)
        assert set(cluster.meet(region)) == {ahead}, "a region does not serve by its own clocks"
    if len(others) > 1:  # Two regions with the same error would convince a node that has no time yet.
        cluster.meet(right)
    if dice.random() < 0.5:
        cluster.meet(cluster.nodes)
    else:
        for region in others:
            set_clocks(region, 0)
            assert set(cluster.meet(region)) == {ahead}, "a correction has moved the data time"
            assert not any(node.time.agreed for node in region), "a correction has no effect"
    set_clocks(cluster.nodes, 0)
    assert not any(cluster.meet(cluster.nodes)[:len(right)]), "wrong clocks have expired keys in another region"
    assert not any(cluster.shrink_leads()), "the regions stay apart"


def outage(cluster: Cluster, dice: random.Random) -> None:
    set_clocks(cluster.nodes, -abs(draw_offset(dice)))
    cluster.meet(cluster.nodes)
    reboot(cluster.nodes)
    assert not any(cluster.meet(cluster.nodes, 20 * HOUR)), "an outage has moved expiry times"


def corrected(cluster: Cluster, dice: random.Random) -> None:
    """All clocks jump, and are corrected. One node of a region may miss all of that."""
    up, furthest = cluster.nodes[len(cluster.regions[0]) >= 3:], 0
    cluster.meet(up)
    for clock in [draw_offset(dice) for _ in range(3)] + [0]:
        furthest = max(furthest, clock)
        set_clocks(cluster.nodes, clock)
        assert set(cluster.meet(up)) == {furthest}, "the time has stopped, or has passed every clock"
    assert set(cluster.meet(cluster.nodes)) == {furthest}, "a failover would change TTLs"
    assert not any(node.time.agreed for node in cluster.nodes), "EXPIREAT does not mean the real time"


def first_failure(without: str) -> str:
    for seed in range(300):
        for story in (minority, one_by_one, far_clocks, scattered, congestion, steady_offset, fast_regions, outage,
                      corrected, never_agreed, lone_heir):
            dice = random.Random(seed)
            try:
                story(Cluster([dice.choice((1, 1, 2, 3, 3, 5)) for _ in range(1 + seed % 3)], without), dice)
            except AssertionError as error:
                return f"{story.__name__}, seed {seed}: {error}"
    return ""


def main() -> int:
    failures = {part: first_failure(part) for part in ("", *PARTS)}
    for part, failure in failures.items():
        print(f"without '{part}':" if part else "the whole rule:", failure or "no run fails")
    return int(any(bool(part) != bool(failure) for part, failure in failures.items()))


if __name__ == "__main__":
    sys.exit(main())
