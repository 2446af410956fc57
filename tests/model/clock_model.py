#!/usr/bin/env python3
"""The agreed time and its lead (docs/internals/replication.md, rule 67).

Every time is given in seconds ahead of the real time. A time that the monotonic clock carries is therefore a constant,
and a stored timestamp falls behind as time passes. Each part of the rule is then left out, and some run must fail."""

import random
import sys

AGREE, OWN, STALL, HOUR = 10, 20, 60, 3600
PARTS = ("nodes that are down count", "restarts keep the time", "a confirmed time is inherited", "the earliest guess",
         "the disk refutes guesses", "a step back makes a lead", "a step forward uses the lead", "leads spread",
         "timestamps everywhere make a lead", "other timestamps make none", "one node makes no lead",
         "a guess does not serve", "half of the clocks suffice", "an outage keeps the lead", "the latest lead counts")


class Node:
    def __init__(self) -> None:
        self.clock = self.agreed = self.lead = self.stamp = self.logged = 0
        self.confirmed = True

    def time(self) -> int:
        return (self.clock if abs(self.clock - self.agreed) <= OWN else self.agreed) + self.lead

    def write(self) -> int:
        self.stamp = self.logged = max(self.stamp, self.time())
        return self.stamp


class Cluster:
    def __init__(self, size: int, without: str) -> None:
        self.nodes, self.without = [Node() for _ in range(size)], without

    def has(self, part: str) -> bool:
        assert part in PARTS
        return part != self.without

    def is_backed(self, time: int, clocks: list[int]) -> bool:
        return 2 * sum(abs(clock - time) <= AGREE for clock in clocks) >= len(self.nodes)

    def guess(self, node: Node, clocks: list[int]) -> int:
        clocks = [c for c in clocks if self.is_backed(c, clocks)] or clocks
        plausible = [c for c in clocks if c >= node.stamp - STALL or not self.has("the disk refutes guesses")]
        return plausible[0] if plausible and self.has("the earliest guess") else clocks[-1]

    def refresh(self, node: Node, up: list[Node]) -> None:
        """`up` includes the node."""
        clocks, sure = sorted(one.clock for one in up), [one for one in up if one.confirmed and one is not node]
        before = node.agreed + node.lead if node.confirmed else None
        inherits = bool(sure) and self.has("a confirmed time is inherited")
        if not node.confirmed:
            node.confirmed = inherits
            node.agreed = max(one.agreed for one in sure) if node.confirmed else self.guess(node, clocks)
        majority = len(self.nodes if self.has("nodes that are down count") else up) // 2 + 1
        if len(up) >= majority:
            low, high = clocks[-majority], clocks[majority - 1]
            node.agreed = min(max(node.agreed, low), high)
            node.confirmed |= high - low <= AGREE
        if self.has("half of the clocks suffice"):
            node.confirmed |= self.is_backed(node.agreed, clocks)
        if not node.confirmed:
            return
        there = [one for one in sure if abs(one.agreed - node.agreed) <= AGREE]
        if before is None and not inherits:
            latest = max(up, key=lambda one: one.logged) if self.has("the latest lead counts") else node
            node.lead = latest.lead if self.has("an outage keeps the lead") else 0
        elif before is None or (there and before > node.agreed + node.lead and self.has("one node makes no lead")):
            node.lead = 0
        elif (node.lead or before - node.agreed > STALL) and self.has("a step back makes a lead"):
            node.lead = max(before - node.agreed, 0 if self.has("a step forward uses the lead") else node.lead)
        if self.has("leads spread"):
            node.lead = max([node.lead] + [one.agreed + one.lead - node.agreed for one in there if one.lead])
        stamp = min(one.stamp for one in up) if self.has("other timestamps make none") else node.stamp
        if len(up) == len(self.nodes) and self.has("timestamps everywhere make a lead"):
            self.repair(node, stamp)

    def repair(self, node: Node, stamp: int) -> None:
        if stamp > node.time() + STALL:
            node.lead = stamp - node.agreed

    def meet(self, up: list[Node]) -> list[int]:
        """These nodes hear only each other for a second. Returns the timestamps of their writes."""
        for node in self.nodes:
            node.stamp -= 1
            node.logged -= 1
        for node in up + up:
            self.refresh(node, up)
        return [node.write() for node in up if node.confirmed or not self.has("a guess does not serve")]

    def set_all(self, clock: int) -> list[int]:
        for node in self.nodes:
            node.clock = clock
        return self.meet(self.nodes)

    def check_real_speed(self) -> None:
        stamps = self.meet(self.nodes)
        assert len(set(stamps)) == 1 and stamps == self.meet(self.nodes), "TTLs do not run at their real speed"
        assert all(node.stamp == node.lead for node in self.nodes), "EXPIREAT does not mean the real time"


def minority(cluster: Cluster, dice: random.Random) -> None:
    wrong = cluster.nodes[:(len(cluster.nodes) - 1) // 2]
    for _ in range(30):
        for node in wrong:
            node.clock = dice.choice((0, dice.randint(-90, 90), dice.randint(-9 * HOUR, 9 * HOUR)))
        up = dice.sample(cluster.nodes, dice.randint(1, len(cluster.nodes)))
        for node in cluster.nodes:
            node.confirmed &= dice.random() < 0.7
        is_known = any(node.confirmed for node in up) or 2 * sum(n not in wrong for n in up) >= len(cluster.nodes)
        up[0].confirmed &= cluster.has("restarts keep the time")
        stamps = cluster.meet(up)
        assert all(abs(stamp) <= 30 for stamp in stamps), "a minority has moved the time"
        assert len(stamps) == len(up) or not is_known, "a node waits although the time can be known"


def blackout(cluster: Cluster, dice: random.Random) -> None:
    for node in cluster.nodes:
        node.confirmed = False
    clock = dice.choice((-HOUR, HOUR))
    for node in cluster.nodes[:len(cluster.nodes) // 2]:
        node.clock = clock
    assert not any(cluster.meet(cluster.nodes)), "the wrong half of the clocks was believed"


def outage(cluster: Cluster, dice: random.Random) -> None:
    """A minority misses the last correction of the clocks. Then all machines are off for longer than the lead."""
    cluster.set_all(-2 * HOUR)
    clock = dice.choice((-3 * HOUR, -HOUR, 0))
    for node in cluster.nodes:
        node.clock = clock
    cluster.meet(cluster.nodes[(len(cluster.nodes) - 1) // 2:])
    for node in cluster.nodes:
        node.stamp, node.logged, node.confirmed = node.stamp - 9 * HOUR, node.logged - 9 * HOUR, False
    assert not any(cluster.meet(cluster.nodes)), "an outage has moved expiry times"


def fast_monotonic_clock(cluster: Cluster, dice: random.Random) -> None:
    if len(cluster.nodes) >= 3:
        dice.choice(cluster.nodes).agreed += HOUR
        assert not any(cluster.meet(cluster.nodes)), "one monotonic clock has moved the time"


def corrected(cluster: Cluster, dice: random.Random) -> None:
    furthest = 0
    for clock in [dice.randint(-5, 5) * HOUR for _ in range(3)] + [0]:
        furthest = max(furthest, clock)
        assert set(cluster.set_all(clock)) == {furthest}, "the time has stopped, or has passed every clock"
    cluster.check_real_speed()


def future_stamps(cluster: Cluster, dice: random.Random) -> None:
    count = dice.randint(1, len(cluster.nodes))
    for node in cluster.nodes[:count]:
        node.stamp = HOUR
    assert not any(cluster.meet(cluster.nodes)[count:]), "a timestamp in the future has spread"
    if count < len(cluster.nodes):
        cluster.repair(cluster.nodes[0], cluster.nodes[0].stamp)
    cluster.check_real_speed()


def first_failure(without: str) -> str:
    for seed in range(300):
        for story in (minority, blackout, outage, fast_monotonic_clock, corrected, future_stamps):
            try:
                story(Cluster(1 + seed % 6, without), random.Random(seed))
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
