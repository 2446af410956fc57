#!/usr/bin/env python3
"""Executable specification of who coordinates (rule 20 of docs/internals/replication.md), where nodes hear each other
in part (hazard 92).

A state of the region says of each ordered pair whether frames get through. For every such state, and every replica
that may coordinate when it begins, the replicas judge and take over in turns, until nothing changes. Checked: that this
ends, and that replicas which work with each other are served. Epochs and promises are those of coordinator_model.py,
where safety is checked with takeovers by anybody at any moment: a judgement that is wrong costs time, and nothing else.

A replica that has returned may be catching up, which only the coordinator can see and reports. Checked: that the above
holds meanwhile, that such a replica does not take over in a region whose links all work, although its disk says that it
was the last coordinator, and that it gets its partition back afterwards.

The replicas of a home zone lead the preference list (rule 71), which only renumbers the cases above. Checked:
that a new home gets the partition by one handover, in whatever order the replicas learn of it.

The replica that matches another region's coordinator leads the list, too (rule 93). Replicas disagree on that replica
while the news of an upgrade or of a revision spreads. Checked: that the handovers end under every such disagreement,
and that the matching replica coordinates once all replicas agree.

A slow node comes last in the list. A node is slow if most of its links have a lasting delay and another node has fewer
such links. The two ends of a link notice a delay at different times. Checked: that slow nodes lose the partition by one
handover and get it back by another, that a delay of all links moves nothing, and that a delay which comes and goes
moves the partition less and less often.
"""
import argparse
import itertools
import random
import sys
from typing import Iterator, Optional

Hears = tuple[tuple[bool, ...], ...]  # hears[a][b]: what b sends reaches a
SILENT, APART = 2, 1
ROUNDS = 40
LASTING_S, PROBE_S, SETTLE_S, PROBATION_S = 8, 2, 4, 30


class Region:
    """Replicas 0 to n-1, in the order of the partition's preference list."""

    def __init__(self, hears: Hears, w: int, off: frozenset[str]) -> None:
        self.hears, self.n, self.w, self.off = hears, len(hears), w, off
        self.all = range(self.n)
        self.promised: list[tuple[int, int]] = [(0, 0)] * self.n  # number, node
        self.role: list[Optional[tuple[int, int]]] = [None] * self.n  # the epoch under which a replica coordinates
        self.takeovers = 0
        self.catching_up: dict[int, int] = {}  # Maps each such replica to the node that reports it.
        self.home: list[frozenset[int]] = [frozenset()] * self.n  # The home's replicas, by each node's revision.
        self.matching = [0] * self.n  # The matching replica as each node knows it. Older versions prefer replica 0.
        self.slow: set[int] = set()  # These nodes say that they are slow.

    def works(self, a: int, b: int) -> bool:
        return self.hears[a][b] and self.hears[b][a]

    # --- what is known
    def trouble(self, node: int, other: int) -> int:
        """What `node` has against `other`, and tells everybody."""
        if not self.hears[node][other]:
            return SILENT
        return 0 if self.hears[other][node] else APART

    def misses(self, me: int, node: int, other: int) -> bool:
        """The same, as far as `me` knows of it."""
        return (node == me or self.hears[me][node]) and self.trouble(node, other) > 0

    def linked(self, me: int, a: int, b: int) -> bool:
        return not self.misses(me, a, b) and not self.misses(me, b, a)

    def links(self, me: int, node: int) -> int:
        if "all that are heard are equal" in self.off:
            return 0
        return sum(self.linked(me, node, other) for other in self.all if other != node)

    def is_current(self, me: int, node: int) -> bool:
        """Whether `me` has heard no report that `node` is catching up."""
        if node not in self.catching_up or (node == me and "a returned node ignores reports" in self.off):
            return True
        return self.catching_up[node] != me and not self.works(me, self.catching_up[node])

    # --- who is to coordinate
    def place(self, me: int, node: int) -> int:
        """Returns the position of `node` in the order of preference that `me` uses."""
        if node in self.slow and "slow nodes keep their place" not in self.off:
            return self.n + node
        if node == self.matching[me] != 0 and "regions do not match" not in self.off:
            return -1
        return node - self.n * (node in self.home[me] and "the home is ignored" not in self.off)

    def first(self, me: int, without: Optional[int] = None) -> int:
        up = [node for node in self.all if node == me or (node != without and self.works(me, node))]
        return max(up, key=lambda node: (self.links(me, node), self.is_current(me, node), -self.place(me, node)))

    def holds(self, me: int, holder: int) -> bool:
        if "who is not heard does not serve" in self.off:
            return self.works(me, holder)
        heard = [node for node in self.all if node != holder and (node == me or self.works(me, node))]
        without = sum(not self.linked(me, node, holder) for node in heard)
        return without < len(heard) and without < max(self.n - self.w + 1, self.w)

    def may_take_over(self, me: int) -> bool:
        return sum(self.works(me, node) for node in self.all) + 1 >= self.n - self.w + 1

    def better(self, me: int) -> Optional[int]:
        best = self.first(me)
        if 0 != best == self.matching[me] != self.matching[best] and "heirs may be uninformed" not in self.off:
            best = self.first(me, without=best)
        if self.home[best] != self.home[me] and "heirs may have another revision" not in self.off:
            return None
        is_due = self.place(me, best) < self.place(me, me) and self.is_current(me, best)
        return best if (self.links(me, best), is_due) > (self.links(me, me), False) else None

    # --- epochs
    def promise(self, node: int, epoch: tuple[int, int]) -> None:
        if epoch > self.promised[node]:
            self.promised[node] = epoch
            if self.role[node] != epoch:
                self.role[node] = None

    def take_over(self, me: int) -> None:
        self.takeovers += 1
        epoch = (self.promised[me][0] + 1, me)
        self.promise(me, epoch)
        self.role[me] = epoch
        for node in self.all:
            if self.works(me, node):  # nobody else is asked
                self.promise(node, epoch)

    def turn(self, me: int) -> None:
        """What a node does once a second or sooner."""
        for node in self.all:  # it is fenced, and hears of higher epochs from coordinators
            if self.works(me, node):
                self.promise(me, self.promised[node])
        self.act(me)

    def act(self, me: int) -> None:
        if self.role[me]:
            to = self.better(me)
            if to is not None:
                self.promise(to, self.promised[me])
                self.take_over(to)
        elif self.first(me) == me and self.may_take_over(me):
            epoch = self.promised[me]
            if epoch[0] == 0 or epoch[1] == me or not self.holds(me, epoch[1]):
                self.take_over(me)

    def serves(self, asked: int) -> bool:
        """Whether a write that reaches this replica is answered: it or one it works with has W acknowledgements."""
        for node in self.all:
            if self.role[node] and (node == asked or self.works(asked, node)):
                epoch = self.role[node]
                acks = sum(self.works(node, other) and self.promised[other] == epoch for other in self.all)
                if acks + 1 >= self.w:
                    return True
        return False


def judge(region: Region, begins: int, dice: random.Random) -> Optional[str]:
    """None: it ends well."""
    region.take_over(begins)
    for _ in range(ROUNDS):
        before = region.takeovers
        for node in dice.sample(region.all, region.n):
            region.turn(node)
        if region.takeovers == before:
            break
    else:
        return "replicas take over from each other for ever"
    for quorum in itertools.combinations(region.all, max(region.w, region.n - region.w + 1)):
        if all(region.works(a, b) for a, b in itertools.combinations(quorum, 2)):
            if not any(region.serves(node) for node in quorum):
                return "%s work with each other, and none of them is served" % (quorum,)
            if region.n == 3 and not all(region.serves(node) for node in quorum):
                return "%s work with each other, and one of them is not served" % (quorum,)
    return None


def judge_return(n: int, w: int, dice: random.Random, off: frozenset[str]) -> Optional[str]:
    """Replica 0 restarts after replica 1 has succeeded it, and acts before it has heard of the successor's epoch."""
    region = Region(tuple(tuple(a != b for b in range(n)) for a in range(n)), w, off)
    region.take_over(0)
    stored = region.promised[0]
    region.take_over(1)
    region.promised[0], region.catching_up, region.takeovers = stored, {0: 1}, 0
    region.act(0)
    for node in dice.choices(region.all, k=ROUNDS):
        region.turn(node)
    if region.takeovers > 0:
        return "a replica takes over while it is catching up"
    region.catching_up = {}
    region.turn(1)
    return None if region.role[0] else "a replica that has caught up does not get its partition back"


def judge_new_home(n: int, w: int, off: frozenset[str]) -> Optional[str]:
    """The home moves from replica 0 to the last two replicas."""
    for order in itertools.permutations(range(n)):
        region = Region(tuple(tuple(a != b for b in range(n)) for a in range(n)), w, off)
        region.take_over(0)
        for informed in order:
            region.home[informed] = frozenset([n - 2, n - 1])
            for node in region.all:
                region.turn(node)
        if not region.role[n - 2]:
            return "the new home does not coordinate"
        if region.takeovers > 2:
            return "the partition goes back and forth between two homes"
    return None


def judge_matching(n: int, w: int, off: frozenset[str]) -> Optional[str]:
    """Each replica prefers any of the first three replicas, until all learn that the last replica matches."""
    dice = random.Random(n)
    for views in itertools.product(range(3), repeat=n):
        region = Region(tuple(tuple(a != b for b in range(n)) for a in range(n)), w, off)
        region.matching = list(views)
        if wrong := judge(region, dice.randrange(n), dice):
            return wrong
        region.matching = [n - 1] * n
        for node in region.all:
            region.turn(node)
        if not region.role[n - 1]:
            return "the matching replica does not coordinate"
    return None


class Delays:
    """Runs a region whose first nodes have delayed links, in steps of a second."""

    def __init__(self, n: int, w: int, dice: random.Random, off: frozenset[str]) -> None:
        self.region = Region(tuple(tuple(a != b for b in range(n)) for a in range(n)), w, off)
        self.region.take_over(0)
        self.region.takeovers, self.now, self.dice, self.off = 0, 0, dice, off
        self.worst_for, self.probation, self.slow_until = [0] * n, [PROBATION_S] * n, [-10 ** 6] * n

    def run(self, delayed: int, seconds: int) -> None:
        nodes = self.region.all
        noticed = {(a, b): self.now + LASTING_S + self.dice.randint(0, PROBE_S)
                   for a, b in itertools.permutations(nodes, 2) if min(a, b) < delayed}
        for self.now in range(self.now + 1, self.now + seconds + 1):
            reports = [{b for b in nodes if noticed.get((a, b), self.now + 1) <= self.now} for a in nodes]
            for me in nodes:
                self.judge(me, reports)
            for me in self.dice.sample(nodes, len(nodes)):
                self.region.turn(me)

    def judge(self, me: int, reports: list[set[int]]) -> None:
        links, slow = sum(me in reports[other] for other in reports[me]), self.region.slow
        is_delayed = links * 2 > self.region.n - 1
        is_worst = is_delayed and any(len(report) < links for report in reports)
        self.worst_for[me] = self.worst_for[me] + 1 if is_worst and me not in slow else 0
        if self.worst_for[me] > SETTLE_S * ("verdicts do not wait" not in self.off):
            is_relapse = self.now - self.slow_until[me] < self.probation[me] * 4
            grows = is_relapse and "probation does not grow" not in self.off
            self.probation[me] = self.probation[me] * 2 if grows else PROBATION_S
            slow.add(me)
        if me in slow and is_delayed:
            self.slow_until[me] = self.now + self.probation[me]
        elif self.now >= self.slow_until[me]:
            slow.discard(me)


def judge_delays(n: int, w: int, off: frozenset[str]) -> Optional[str]:
    dice = random.Random(n)
    for delayed in [*range(1, n - 1), *[n] * 30]:
        delays = Delays(n, w, dice, off)
        delays.run(delayed, 20)
        if delayed == n:
            if delays.region.slow:
                return "a delay of all links makes a node slow"
            continue
        if not delays.region.role[delayed]:
            return "a slow node keeps the partition"
        delays.run(0, 40)
        # The partition may pass through slow nodes that have not noticed their delay yet.
        if not delays.region.role[0] or delays.region.takeovers > delayed * 2:
            return "the partition does not return directly"
    delays = Delays(n, w, dice, off)
    for _ in range(6):
        delays.run(1, 20)
        delays.run(0, 45)
    return "the partition follows a flapping link" if delays.region.takeovers > 3 else None


def states(n: int, count: int, dice: random.Random) -> Iterator[Hears]:
    """All of them where there are no more than that, or so many drawn ones."""
    pairs = [(a, b) for a in range(n) for b in range(n) if a != b]
    for number in range(min(count, 1 << len(pairs))):
        bits = number if 1 << len(pairs) <= count else dice.getrandbits(len(pairs)) | dice.getrandbits(len(pairs))
        through = {pair: bits >> i & 1 == 0 for i, pair in enumerate(pairs)}
        yield tuple(tuple(a != b and through[a, b] for b in range(n)) for a in range(n))


def explore(n: int, w: int, count: int, off: frozenset[str]) -> tuple[int, Optional[str]]:
    dice, runs = random.Random(n * 100 + w), 1
    if wrong := (judge_return(n, w, dice, off) or judge_new_home(n, w, off) or judge_matching(n, w, off) or
                 judge_delays(n, w, off)):
        return runs, wrong
    for hears in states(n, count, dice):
        for begins in range(n):
            runs += 1
            region = Region(hears, w, off)
            if dice.random() < 0.5:
                region.catching_up = {(begins + dice.randrange(1, n)) % n: begins}
            wrong = judge(region, begins, dice)
            if wrong:
                lost = ["%d->%d" % (b, a) for a in range(n) for b in range(n) if a != b and not hears[a][b]]
                return runs, "%s; lost: %s; %d coordinated" % (wrong, " ".join(lost), begins)
    return runs, None


def main() -> int:
    parser = argparse.ArgumentParser(description="Checks who coordinates where nodes hear each other in part.")
    parser.add_argument("--states", type=int, default=5000, help="of links, for each size of region")
    count = parser.parse_args().states
    bad = 0
    for n, w in ((3, 2), (3, 3), (3, 1), (4, 3), (5, 3)):
        runs, wrong = explore(n, w, count, frozenset())
        print("N%d W%d %8d runs  %s" % (n, w, runs, wrong or "ends well"))
        bad += wrong is not None
    print("\nRules switched off, one at a time")
    for n, w, rule in ((3, 2, "all that are heard are equal"), (5, 3, "who is not heard does not serve"),
                       (3, 2, "a returned node ignores reports"), (3, 2, "the home is ignored"),
                       (3, 2, "heirs may have another revision"), (3, 2, "regions do not match"),
                       (3, 2, "heirs may be uninformed"), (3, 2, "slow nodes keep their place"),
                       (3, 2, "verdicts do not wait"), (3, 2, "probation does not grow")):
        runs, wrong = explore(n, w, count, frozenset([rule]))
        print("%-34s %8d runs  %s" % (rule, runs, wrong or "MISSED"))
        bad += wrong is None
    return 1 if bad else 0


if __name__ == "__main__":
    sys.exit(main())
